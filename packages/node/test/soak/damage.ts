// Damages each file of each role, with one server and with three: npm run soak -- damage [--roles kv,dfs] [--servers 1] [--files seg]
// The result must be the whole data, or a refusal that names the file. Then all files of a running node are removed or replaced.
import { copyFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { causeText } from '@grp/core/internal';
import { DamagedCluster, type Outcome } from '../support/damage-sweep.ts';
import { storedData, type StoringRole } from '../support/damaged-roles.ts';

const { values } = parseArgs({
  options: {
    roles: { type: 'string', default: Object.keys(storedData).join(',') },
    servers: { type: 'string', default: '1,3' },
    files: { type: 'string', default: '' },
  },
});
/** A node looks for its files every 10 s. */
const checkIntervalMs = 13_000;
const counts: Record<string, Record<string, number>> = {};
const failures: string[] = [];

function note(scene: string, what: string, outcome: Outcome): void {
  const [own, kind] = [(counts[scene] ??= {}), typeof outcome === 'string' ? outcome : 'wrong'];
  own[kind] = (own[kind] ?? 0) + 1;
  if (typeof outcome === 'string') return;
  failures.push(`${scene}: ${what}: ${outcome.wrong}`);
  console.error(failures.at(-1));
}

async function whileStopped(role: StoringRole, count: 1 | 3): Promise<void> {
  await using cluster = await DamagedCluster.open(role, count);
  for (const harm of await cluster.harms()) {
    if (new RegExp(values.files).test(harm.file)) {
      note(`${role} × ${count}`, `${harm.file} ${harm.what}`, await cluster.outcomeOf(harm));
    }
  }
}

async function whileRunning(role: StoringRole, count: 1 | 3, how: 'removed' | 'replaced'): Promise<Outcome> {
  await using cluster = await DamagedCluster.open(role, count);
  // A large blob is not open, so only another server can bring it back.
  const files = (await cluster.files()).filter(
    (file) => !file.startsWith('lock') && (count > 1 || !file.endsWith('.blob')),
  );
  for (const path of files.map((file) => join(cluster.folder, file))) {
    if (how === 'removed') await rm(path, { force: true });
    else await copyFile(path, `${path}.copy`).then(() => rename(`${path}.copy`, path));
  }
  await cluster.write(3);
  await pause(checkIntervalMs);
  const warnings = cluster.nodes[0]?.status().warnings ?? [];
  if (role !== 'tracker' && !warnings.some(({ code }) => code === 'damage')) return { wrong: 'it has no warning' };
  await cluster.write(3);
  await cluster.stop();
  await cluster.start();
  const outcome = await cluster.outcome();
  return outcome === 'unreadable' ? { wrong: 'it has lost files' } : outcome;
}

const roles = values.roles.split(',') as StoringRole[];
for (const count of values.servers.split(',').map(Number) as (1 | 3)[]) {
  await Promise.all(
    roles
      .filter((role) => role !== 'tracker' || count === 1)
      .map(async (role) => {
        await whileStopped(role, count);
        for (const how of ['removed', 'replaced'] as const) {
          const outcome = await whileRunning(role, count, how).catch((cause: unknown) => ({ wrong: causeText(cause) }));
          note(`${role} × ${count}, running`, `all files ${how}`, outcome);
        }
      }),
  );
}
console.log(JSON.stringify({ schema: 'grp.soak.damage/1', counts, failures }));
process.exitCode = failures.length === 0 ? 0 : 8;
