// The process that loads the backup of a Raft group. It prints the verdict as JSON.
// Usage: node load-main.js FILE
import { writeFile } from 'node:fs/promises';
import { loadBackup } from '@grp/host/recovery';
import { builtIn } from '@grp/node/internal';

// If the memory runs out, Linux then ends this process, and not a node on the same host. Other systems have no such file.
await writeFile('/proc/self/oom_score_adj', '1000').catch(() => {});

const verdict = await loadBackup(process.argv[2] ?? '', Object.values(builtIn));
process.stdout.write(`${JSON.stringify(verdict)}\n`);
