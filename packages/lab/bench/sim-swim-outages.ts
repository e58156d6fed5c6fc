// Detection times and false positives of a simulated swim cluster, with and without the rules for outages.
// Arguments: runs for each number of members and failures; seeds for each disturbance and size.
import {
  countFalseAlarms,
  disturbances,
  failureKinds,
  measureOutage,
  withoutOutageRules,
} from '../test/support/swim-outages.ts';

const [runs = 100, seeds = 20] = process.argv.slice(2).map(Number);
const figures: Record<string, number> = {};

function note(name: string, value: number): void {
  figures[name] = value;
  process.stderr.write(`${name.padEnd(72)} ${Math.round(value)}\n`);
}

for (const [rules, config] of Object.entries({ with: {}, without: withoutOutageRules })) {
  for (const loss of [0, 0.1]) {
    const slowest = { firstMs: 0, lastMs: 0 };
    // Without the rules, a few runs show that the bounds do not hold.
    for (let run = 0; run < (rules === 'with' ? runs : failureKinds.length); run++) {
      for (let nodeCount = 2; nodeCount <= 10; nodeCount++) {
        for (let failures = 1; failures < nodeCount; failures++) {
          const kind = failureKinds[run % failureKinds.length] ?? 'host';
          const seed = 1_000 * run + failures;
          const { firstMs, lastMs } = measureOutage({ seed, nodeCount, failures, kind, loss, config });
          slowest.firstMs = Math.max(slowest.firstMs, firstMs);
          slowest.lastMs = Math.max(slowest.lastMs, lastMs);
        }
      }
    }
    note(`${rules} the rules, loss ${loss}: most ms until the first list`, slowest.firstMs);
    note(`${rules} the rules, loss ${loss}: most ms until all lists`, slowest.lastMs);
  }
  for (const [name, disturb] of Object.entries(disturbances)) {
    let count = 0;
    for (const nodeCount of [3, 5, 10]) {
      for (let seed = 1; seed <= seeds; seed++) count += countFalseAlarms(disturb, { seed, nodeCount, config });
    }
    note(`${rules} the rules, false alarms: ${name}`, count);
  }
}
process.stdout.write(`${JSON.stringify({ bench: 'sim-swim-outages', node: process.version, figures })}\n`);
