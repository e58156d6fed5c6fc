// How many times faster than the clock one core simulates a swim cluster, bytes, codec and trace hash included.
// Virtual seconds by CPU seconds of this process, its collector's and compiler's threads included; by wall time too,
// which says less on a machine that has other work.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { below } from '@grp/core/internal';
import type { Observation } from '../src/runs.ts';
import { createSwimCluster, isConverged } from '../src/swim/cluster.ts';

// A thousand members make garbage faster than V8's young generation of 16 MiB is meant for, and what is copied out of it
// too early costs a fifth of the time. The size can only be chosen when Node starts.
const youngGeneration = '--max-semi-space-size=64';
if (!process.execArgv.includes(youngGeneration)) {
  const again = [...process.execArgv, youngGeneration, fileURLToPath(import.meta.url), ...process.argv.slice(2)];
  process.exit(spawnSync(process.execPath, again, { stdio: 'inherit' }).status ?? 1);
}

const [members = 1_000, steadySeconds = 60, churnSeconds = 20] = process.argv.slice(2).map(Number);
const figures: Record<string, number> = { members };

/** Runs one phase and notes how it went. */
function measured(phase: string, run: () => void): void {
  const wallFrom = performance.now();
  const cpuFrom = process.cpuUsage();
  const virtualFrom = world.now;
  const sentFrom = world.counts().send;
  run();
  const cpu = process.cpuUsage(cpuFrom);
  const virtualMs = world.now - virtualFrom;
  figures[`${phase}VirtualSeconds`] = virtualMs / 1_000;
  figures[`${phase}CpuSeconds`] = (cpu.user + cpu.system) / 1e6;
  figures[`${phase}WallSeconds`] = (performance.now() - wallFrom) / 1_000;
  figures[`${phase}TimesRealTime`] = virtualMs / ((cpu.user + cpu.system) / 1_000);
  figures[`${phase}TimesRealTimeByWall`] = virtualMs / (performance.now() - wallFrom);
  figures[`${phase}DatagramsPerVirtualSecond`] = (world.counts().send - sentFrom) / (virtualMs / 1_000);
}

/** All lists together have this many others. To compare whole lists again and again would take longer than to fill them. */
let joins = 0;
const onEvent = ({ event }: Observation): void => void (event.type === 'join' && joins++);
const world = createSwimCluster({ seed: 1, nodeCount: members, onEvent });
const haveAllJoined = (): boolean => joins >= members * (members - 1);
measured('form', () => {
  while (!haveAllJoined()) {
    world.runFor(100);
    if (world.now % 1_000 === 0) process.stderr.write(`after ${world.now / 1_000} s: ${joins} entries in all lists\n`);
  }
});
if (!isConverged(world)) throw new Error('all members have joined, but some lists are not complete');
process.stderr.write(
  `All lists were complete after ${figures['formVirtualSeconds']} virtual seconds, which took ${figures['formCpuSeconds']} s of CPU time.\n`,
);
measured('settle', () => {
  // Until the last news of the joins has died out.
  while (world.names.some((name) => world.node(name).health().broadcastsQueued > 0)) world.runFor(1_000);
});
measured('steady', () => world.runFor(steadySeconds * 1_000));
measured('churn', () => {
  const crashed: string[] = [];
  for (let second = 0; second < churnSeconds; second++) {
    // One member goes and one comes back every second.
    const victim = world.names[3 + below(world.random, members - 3)] as string;
    if (world.state(victim) === 'running') {
      world.crash(victim);
      crashed.push(victim);
    }
    if (crashed.length > 5) world.restart(crashed.shift() as string);
    world.runFor(1_000);
  }
});

const count = `${members.toLocaleString('en-US')} members`;
const table = [
  { what: `Simulator: ${count} of swim, times real time`, unit: '×', grp: [figures['steadyTimesRealTime']] },
  {
    what: `Simulator: CPU time until ${count} know each other`,
    unit: 's',
    isLessBetter: true,
    grp: [figures['formCpuSeconds']],
  },
  {
    what: `Simulator: virtual time until ${count} know each other`,
    unit: 's',
    isLessBetter: true,
    grp: [figures['formVirtualSeconds']],
  },
];
process.stdout.write(
  `${JSON.stringify({ bench: 'sim-swim', node: process.version, traceHash: world.traceHash(), figures, table })}\n`,
);
process.stderr.write('\n');
for (const [name, value] of Object.entries(figures)) process.stderr.write(`${name.padEnd(32)} ${value.toFixed(2)}\n`);
