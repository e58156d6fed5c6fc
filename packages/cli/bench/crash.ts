// How long a crash takes to reach all member lists, beside Serf, in turns: `npm run bench -- crash [--turns 5] [--alone] [--json]`.
// Each turn starts five members with a key, and kills one. `npm run bench -- swim` measures much more.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { writeKeyFile } from '@grp/testkit/bench/encryption';
import { startPeer } from '@grp/testkit/bench/measuring';
import { inTurns, tableText, turnOptions, type Figure } from '@grp/testkit/bench/turns';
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
  const keyFile = writeKeyFile(folder);
  const serfTurn = (turn: number, version: string): Promise<number | undefined> =>
    startPeer('Serf', () => measureSeconds(serfDriver(join(folder, `serf-${turn}`), version, keyFile)));
  const turns = await inTurns<number | undefined>(Number(values.turns), {
    grp: (turn) => measureSeconds(grpDriver(join(folder, `grp-${turn}`), 'sources', keyFile)),
    plain: (turn) => measureSeconds(grpDriver(join(folder, `plain-${turn}`), 'sources')),
    Serf: serf === undefined ? undefined : (turn) => serfTurn(turn, serf),
  });
  const secondsOf = (side: string): readonly number[] => turns[side]?.filter((one) => one !== undefined) ?? [];
  const what = `Membership: crash known to all of ${members} members`;
  const row = { what, unit: 's', isLessBetter: true };
  const table: readonly Figure[] = [
    { ...row, grp: secondsOf('grp'), peers: { Serf: secondsOf('Serf') } },
    { ...row, what: `${what}, without a key`, grp: secondsOf('plain'), peers: { 'with a key': secondsOf('grp') } },
  ];
  console.log(values.json ? JSON.stringify({ schema: 'grp.bench.crash/1', table }) : tableText(table));
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
}
