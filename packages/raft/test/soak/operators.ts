// Many seeds of an operator who founds, grows, replaces, clones and recovers a simulated cluster, and acts on its
// verdicts: `npm run soak -- operators [FROM TO]`.
import { assertSeeds, runSeeds } from '@grp/sim';
import { playOperator } from '../support/operator.ts';

const [from = 1, to = from + 499] = process.argv.slice(2).map(Number);
const report = await runSeeds({
  from,
  to,
  repeatEvery: 50,
  run: (seed) => playOperator(seed, { count: 5 }),
  replay: (seed) => `npm run soak -- operators ${seed} ${seed}`,
});
console.log(`${report.seedCount} seeds, ${report.failures.length} failed`, report.counts);
assertSeeds(report);
