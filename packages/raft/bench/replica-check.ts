// The CPU time of a write with and without the comparison of replicas, in pairs of runs, with three servers in this
// process: `npm run bench -- replica-check [PAIRS]`. Exit code 8: the comparison costs more than 5 %.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@grp/testkit/free-ports';
import { digestOf } from '../src/check/digest.ts';
import { ReplicaCheck } from '../src/check/replica-check.ts';
import { openRaft } from '../src/nodejs/index.ts';

const [pairs = 9] = process.argv.slice(2).map(Number);
const [clients, writesEach] = [64, 400];
const methods = Object.getOwnPropertyDescriptors(ReplicaCheck.prototype);
const cpuUs = (): number => process.cpuUsage().user + process.cpuUsage().system;

async function openGroup(isChecked: boolean) {
  const folder = mkdtempSync(join(tmpdir(), 'grp-bench-'));
  const servers = Object.fromEntries((await freePorts(3)).map((port, at) => [`s${at}`, `127.0.0.1:${port}`]));
  Object.defineProperties(ReplicaCheck.prototype, methods);
  if (!isChecked) Object.assign(ReplicaCheck.prototype, { watch: (machine: unknown) => machine, start() {} });
  const opened = await Promise.all(
    Object.keys(servers).map((id) => {
      const counters = new Map<string, number>();
      const apply = (name: string) => ({ name, value: counters.set(name, (counters.get(name) ?? 0) + 1).get(name) });
      const stateMachine = { version: 1, apply, snapshot: () => counters, restore() {} };
      return openRaft({ id, servers, dataDir: join(folder, id), stateMachine, timeoutMs: 60_000 });
    }),
  );
  const write = async (client: number): Promise<void> => {
    for (let count = 0; count < writesEach; count++) await opened[0]?.propose(`counter-${client}`);
  };
  return {
    async usPerWrite(): Promise<number> {
      const before = cpuUs();
      await Promise.all(Array.from({ length: clients }, (_, client) => write(client)));
      return (cpuUs() - before) / (clients * writesEach);
    },
    async close(): Promise<void> {
      await Promise.all(opened.map((server) => server.close()));
      rmSync(folder, { recursive: true });
    },
  };
}

/** Both groups calculate the digests of their answers, so this part is measured alone. */
function digestUs(): number {
  const before = cpuUs();
  for (let value = 0; value < 1e6; value++) digestOf({ name: 'counter-12', value }, false);
  return (3 * (cpuUs() - before)) / 1e6;
}

const [plain, checked] = [await openGroup(false), await openGroup(true)];
const answersUs = digestUs();
const ratios: number[] = [];
for (let pair = -1; pair < pairs; pair++) {
  const times = new Map<object, number>();
  for (const group of pair % 2 === 0 ? [plain, checked] : [checked, plain]) times.set(group, await group.usPerWrite());
  const [without, within] = [(times.get(plain) ?? 0) - answersUs, times.get(checked) ?? 0];
  if (pair >= 0) ratios.push(within / without);
  console.log(`${pair < 0 ? 'warm-up' : 'pair'}: ${without.toFixed(1)} µs without, ${within.toFixed(1)} µs with`);
}
await Promise.all([plain.close(), checked.close()]);
const share = (ratios.toSorted((a, b) => a - b)[pairs >> 1] ?? 0) - 1;
console.log(
  `The median cost is ${(100 * share).toFixed(1)} %. The digests of the answers take ${answersUs.toFixed(2)} µs.`,
);
process.exitCode = share > 0.05 ? 8 : 0;
