// Corrupts entries and snapshots on any number of simulated servers, and counts the groups that heal or rightly stop.
// `npm run soak -- raft-corruption [--from SEED] [--seeds N]`. Exit code 0, or 8 if a seed fails.
import { parseArgs } from 'node:util';
import { causeText } from '@grp/core/internal';
import { corruptionRun } from '../support/corruption-run.ts';

const { values } = parseArgs({
  options: { from: { type: 'string', default: '1' }, seeds: { type: 'string', default: '1000' } },
});
const from = Number(values.from);
const counts = { healed: 0, lost: 0, detached: 0, unproven: 0, undecided: 0, failed: 0 };
for (let seed = from; seed < from + Number(values.seeds); seed++) {
  try {
    counts[await corruptionRun(seed)]++;
  } catch (cause) {
    counts.failed++;
    process.stdout.write(`seed ${seed}: ${causeText(cause)}\n`);
  }
}

const ok = counts.failed === 0 && Object.values(counts).some((count) => count > 0);
process.stdout.write(`${JSON.stringify({ soak: 'raft-corruption', ok, ...counts })}\n`);
if (!ok) process.exitCode = 8;
