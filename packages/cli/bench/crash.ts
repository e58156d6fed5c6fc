// How long a crash takes to reach all member lists, beside Serf, in turns: `npm run bench -- crash [--turns 5] [--alone] [--json]`.
// Each turn starts five members and kills one. `npm run bench -- swim` measures much more.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { figureOf, inTurns, tableText, turnOptions } from '@grp/testkit/bench/turns';
import { grpDriver, measureSize, planOf, serfDriver, serfVersion, type Driver } from './swim-measure.ts';

const { values } = parseArgs({ options: turnOptions });
const members = 5;
const plan = { ...planOf({ quick: true, runs: 1, steadyMs: 0 }), moves: 0, quietMs: 500 };
const serf = values.alone ? undefined : serfVersion();

async function measureSeconds(driver: Driver): Promise<number> {
  const { signal } = new AbortController();
  const { kills } = await measureSize({ driver, members, plan, signal, onProgress: () => {} });
  const lastMs = kills[0]?.lastMs;
  if (typeof lastMs !== 'number') throw new Error(`a member of ${driver.system} did not notice the crash`);
  return lastMs / 1_000;
}

const folder = mkdtempSync(join(tmpdir(), 'grp-bench-crash-'));
try {
  const turns = await inTurns(Number(values.turns), {
    grp: (turn) => measureSeconds(grpDriver(join(folder, `grp-${turn}`), 'sources')),
    Serf: serf === undefined ? undefined : (turn) => measureSeconds(serfDriver(join(folder, `serf-${turn}`), serf)),
  });
  const what = `Membership: crash known to all of ${members} members`;
  const table = [figureOf({ what, unit: 's', isLessBetter: true }, turns, (seconds) => seconds)];
  console.log(values.json ? JSON.stringify({ schema: 'grp.bench.crash/1', table }) : tableText(table));
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
}
