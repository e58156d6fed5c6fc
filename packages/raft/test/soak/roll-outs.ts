// Rolling upgrades and rollbacks of a state machine in the simulator: npm run soak -- roll-outs [SEEDS]
import { rollOut } from '../support/deployment.ts';

const count = Number(process.argv[2] ?? 1_000);
for (let seed = 1; seed <= count; seed++)
  for (const problem of await rollOut(seed)) {
    console.error(`seed ${seed}: ${problem}`);
    process.exitCode = 1;
  }
console.log(`${count} seeds have run.`);
