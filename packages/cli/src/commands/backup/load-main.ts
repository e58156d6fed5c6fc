// The child process in which load.ts tries to load the backup of a Raft group. It prints the result as JSON.
// Usage: node load-main.js FILE
import { writeFile } from 'node:fs/promises';
import { loadBackup } from '@grp/host/internal/recovery';
import { builtIn } from '@grp/node/internal';

// If memory runs out, make Linux kill this process rather than a node on the same host. On other systems, the file does
// not exist and the write fails.
await writeFile('/proc/self/oom_score_adj', '1000').catch(() => {});

const verdict = await loadBackup(process.argv[2] ?? '', Object.values(builtIn));
process.stdout.write(`${JSON.stringify(verdict)}\n`);
