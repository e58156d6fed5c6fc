// Scenarios of SWIM that only the tests run. The others are in src/swim/scenarios.ts.
import { below, chance, pick, sample } from '@grp/core/internal';
import { median } from '../../src/engine/run.ts';
import { crashBounds } from '../../src/swim/checkers.ts';
import { liveNames } from '../../src/swim/cluster.ts';
import type { SwimRunOptions, SwimRunReport } from '../../src/swim/run.ts';
import { checkCrashAndRestart, formCluster, pollMs, settleAndFinish, skew } from '../../src/swim/scenarios.ts';

/**
 * Like `killRun`, but a survivor calls `Swim.hint` right after each crash, as an application would after a connection
 * reset. Half of the time, it also gives a wrong hint about a healthy member, which must do no harm.
 */
export function hintRun(options: SwimRunOptions & { readonly kills: number }): SwimRunReport {
  const run = formCluster({ ...options, turbulent: options.turbulent ?? options.bounds ?? crashBounds });
  const { world } = run;
  const { random } = world;
  world.runFor(5_000); // lets the members measure round-trip times
  for (let kill = 0; kill < options.kills; kill++) {
    world.runFor(1_000 + below(random, 1_000));
    const [victim = '', witness = '', healthy = ''] = sample(random, world.names, 3);
    const { id } = world.node(victim).self;
    run.crash(victim);
    world.runFor(below(random, 5));
    world.node(witness).hint(id);
    if (chance(random, 0.5)) world.node(witness).hint(world.node(healthy).self.id);
    checkCrashAndRestart(run, victim, options.bounds?.lastMs);
  }
  const { firstMs, lastMs } = run.completeness;
  run.figure('kills', firstMs.length);
  run.figure('firstMaxMs', Math.max(0, ...firstMs));
  run.figure('lastMedianMs', median(lastMs));
  run.figure('lastP99Ms', lastMs.toSorted((a, b) => a - b)[Math.ceil(lastMs.length * 0.99) - 1] ?? 0);
  run.figure('lastMaxMs', Math.max(0, ...lastMs));
  return settleAndFinish(run);
}

/** Several members crash at the same time. All others must notice all of them. */
export function massKillRun(options: SwimRunOptions & { readonly victims: number }): SwimRunReport {
  const run = formCluster(options);
  const { world } = run;
  world.runFor(1_000 + below(world.random, 2_000));
  const victims = sample(world.random, world.names, options.victims);
  for (const name of victims) run.crash(name);
  const isNoticed = (): boolean =>
    run.running().every((name) => liveNames(world.node(name)).every((listed) => !victims.includes(listed)));
  run.figure('allListsMs', run.wait(isNoticed, 20_000, pollMs));
  run.completeness.finish(world);
  for (const name of victims) run.restart(name);
  return settleAndFinish(run);
}

/**
 * Crashes a member and restarts it within a second, typically before the others notice. All members must replace the
 * old process with the new one in their lists. The cluster needs at least four members.
 */
export function restartRun(options: SwimRunOptions & { readonly restarts: number }): SwimRunReport {
  const run = formCluster(options);
  const { world } = run;
  let slowestMs = 0;
  for (let restart = 0; restart < options.restarts; restart++) {
    world.runFor(1_500 + below(world.random, 2_000));
    // Spare the three seeds. With `options.port`, a member restarts at a new address, but joins use the old addresses.
    const name = pick(world.random, world.names.slice(3)) as string;
    run.crash(name, chance(world.random, 0.3) ? 'host' : 'process');
    if (chance(world.random, 0.5)) world.runFor(below(world.random, 1_000));
    run.restart(name);
    const { id } = world.node(name).self;
    const knows = (observer: string): boolean =>
      world
        .node(observer)
        .members()
        .some((member) => member.id === id);
    const isKnown = (): boolean => run.running().every(knows);
    slowestMs = Math.max(slowestMs, run.wait(isKnown, 10_000, pollMs));
    run.converge(10_000);
  }
  run.figure('newLifeKnownMaxMs', slowestMs);
  return settleAndFinish(run);
}

/**
 * Makes clocks jump by up to an hour or run up to 1 % too fast or too slow, and slows down CPUs. No member may be
 * declared down.
 */
export function skewRun(options: SwimRunOptions & { readonly durationMs: number }): SwimRunReport {
  const run = formCluster(options);
  const { world } = run;
  const endsAt = world.now + options.durationMs;
  while (world.now < endsAt) {
    skew(run, pick(world.random, world.names) as string);
    world.runFor(500 + below(world.random, 1_500));
  }
  return settleAndFinish(run);
}
