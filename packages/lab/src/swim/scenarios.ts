import { below, chance, pick, sample } from '@grp/core';
import { median } from '../engine/run.ts';
import { crashBounds } from './checkers.ts';
import { SwimRun, type SwimRunOptions, type SwimRunReport } from './run.ts';
import { liveNames, swimPort } from './cluster.ts';
import { chaos, cut, kindsOf, partition, type Faults } from '../engine/chaos.ts';

/** A cluster whose members all know each other. */
function formed(options: SwimRunOptions, withinMs = 30_000): SwimRun {
  const run = new SwimRun(options);
  run.converge(withinMs);
  return run;
}

/** Ends all faults. Then all properties must hold. */
function settled(run: SwimRun, withinMs = 10_000): SwimRunReport {
  run.settle(withinMs);
  return run.finish();
}

/** Waits until all members must have noticed a crash, and starts the victim again. */
function judgeCrash(run: SwimRun, victim: string, lastMs = crashBounds.lastMs): void {
  const { world, completeness } = run;
  world.runFor(lastMs + 500);
  completeness.finish(world);
  completeness.isGone(world, victim); // also for members that have noticed the crash and added it again
  run.restart(victim);
  run.converge(10_000);
}

/** Kills members one after the other. Each crash is noticed by all, and the member is back before the next one. */
export function killRun(options: SwimRunOptions & { readonly kills: number }): SwimRunReport {
  // Each crash is a single one, so the strict limits apply, even after a restart or with loss.
  const run = formed({ ...options, turbulent: options.turbulent ?? options.bounds ?? crashBounds });
  const { world } = run;
  run.figure('formMs', world.now);
  for (let kill = 0; kill < options.kills; kill++) {
    world.runFor(1_000 + below(world.random, 1_000));
    const victim = pick(world.random, world.names) as string;
    run.crash(victim, chance(world.random, 0.3) ? 'host' : 'process');
    judgeCrash(run, victim, options.bounds?.lastMs);
  }
  const { firstMs, lastMs, spreadMs } = run.completeness;
  run.figure('kills', firstMs.length);
  run.figure('firstMaxMs', Math.max(0, ...firstMs));
  run.figure('lastMaxMs', Math.max(0, ...lastMs));
  run.figure('spreadMaxMs', Math.max(0, ...spreadMs));
  run.figure('firstMedianMs', median(firstMs));
  run.figure('lastMedianMs', median(lastMs));
  return settled(run);
}

/**
 * Processes are killed one after the other, and a survivor reports this at once with a hint, as after a reset
 * connection. In half of the cases it also gives a wrong hint about a healthy member, which must do no harm.
 */
export function hintRun(options: SwimRunOptions & { readonly kills: number }): SwimRunReport {
  const run = formed({ ...options, turbulent: options.turbulent ?? options.bounds ?? crashBounds });
  const { world } = run;
  const { random } = world;
  world.runFor(5_000); // until round trips have been measured
  for (let kill = 0; kill < options.kills; kill++) {
    world.runFor(1_000 + below(random, 1_000));
    const [victim = '', witness = '', healthy = ''] = sample(random, world.names, 3);
    const { id } = world.node(victim).self;
    run.crash(victim);
    world.runFor(below(random, 5));
    world.node(witness).hint(id);
    if (chance(random, 0.5)) world.node(witness).hint(world.node(healthy).self.id);
    judgeCrash(run, victim, options.bounds?.lastMs);
  }
  const { firstMs, lastMs } = run.completeness;
  run.figure('kills', firstMs.length);
  run.figure('firstMaxMs', Math.max(0, ...firstMs));
  run.figure('lastMedianMs', median(lastMs));
  run.figure('lastP99Ms', lastMs.toSorted((a, b) => a - b)[Math.ceil(lastMs.length * 0.99) - 1] ?? 0);
  run.figure('lastMaxMs', Math.max(0, ...lastMs));
  return settled(run);
}

/** Members that are paused and resumed again and again. */
export interface FlappingOptions extends SwimRunOptions {
  readonly illCount: number;
  readonly stoppedMs: number;
  readonly runningMs: number;
  readonly durationMs: number;
}

/**
 * Some members pause and continue again and again, like overloaded ones. Healthy members must never be declared down.
 */
export function flappingRun(options: FlappingOptions): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  world.runFor(2_000);
  const ill = sample(world.random, world.names, options.illCount);
  const endsAt = world.now + options.durationMs;
  while (world.now < endsAt) {
    for (const name of ill) run.pause(name);
    world.runFor(options.stoppedMs);
    for (const name of ill) world.resume(name); // they may be declared down until the end
    world.runFor(options.runningMs);
  }
  for (const name of ill) run.resume(name);
  return settled(run, 30_000);
}

/** Splits the cluster in two halves and heals it; both halves must notice, and then be one list again. */
export function partitionRun(options: SwimRunOptions & { readonly splitMs: number }): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  world.runFor(2_000);
  const half = Math.floor(world.names.length / 2);
  for (const name of world.names) run.accuracy.unwell(name);
  world.network.partition(world.names.slice(0, half), world.names.slice(half));
  world.runFor(options.splitMs);
  run.figure('downSeen', world.names.length ** 2 - run.livingSeen());
  world.network.heal();
  run.figure('healedMs', run.converge(10_000));
  for (const name of world.names) run.accuracy.well(name, world.now);
  return settled(run);
}

/**
 * During a partition, rolling deploys replace all members of one side, with the seeds, by members at new addresses. Then
 * both sides must become one cluster.
 */
export function deployRun(options: SwimRunOptions & { readonly deploys: number }): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  const { random } = world;
  const near = [...world.names];
  const far = near.splice(Math.min(near.length - 1, 3 + below(random, near.length)) || 1);
  for (const name of world.names) run.accuracy.unwell(name);
  world.network.partition(near, far);
  world.runFor(below(random, 30_000));

  for (let left = options.deploys * near.length; left > 0; left--) {
    const [name, seed] = [`n${world.names.length + 1}`, pick(random, near) as string];
    world.addNode(name);
    near.push(name);
    world.network.partition(near, far);
    world
      .node(name)
      .join([world.address(seed, swimPort)])
      .catch(() => {});
    world.runFor(3_000 + below(random, 3_000));

    const old = near.shift() as string;
    if (chance(random, 0.8)) run.leave(old, false);
    else world.crash(old);
    world.runFor(3_000);
  }

  world.network.heal();
  world.network.set({ loss: 0 });
  run.figure('healedMs', run.converge(60_000));
  world.runFor(20_000);
  return run.finish();
}

/** Nothing happens: how many bytes and packets a member sends in a second, with IP and UDP headers. */
export function steadyRun(options: SwimRunOptions & { readonly durationMs: number }): SwimRunReport {
  const run = formed({ ...options, metersDatagrams: true }, 60_000);
  const { world } = run;
  world.runFor(15_000);
  for (const name of world.names) world.node(name).resetBandwidth();
  world.runFor(options.durationMs);
  const totals = world.names.map((name) => world.node(name).bandwidth().total);
  const perSecond = (sum: number): number => sum / world.names.length / (options.durationMs / 1_000);
  run.figure('bytesOutPerSecond', perSecond(totals.reduce((sum, { bytesOut }) => sum + bytesOut, 0)));
  run.figure('packetsOutPerSecond', perSecond(totals.reduce((sum, { packetsOut }) => sum + packetsOut, 0)));
  return run.finish();
}

/** Several members crash at the same time. All others must notice all of them. */
export function massKillRun(options: SwimRunOptions & { readonly victims: number }): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  world.runFor(1_000 + below(world.random, 2_000));
  const victims = sample(world.random, world.names, options.victims);
  for (const name of victims) run.crash(name);
  const isNoticed = (): boolean =>
    run.running().every((name) => liveNames(world.node(name)).every((listed) => !victims.includes(listed)));
  run.figure('allListsMs', run.wait(isNoticed, 20_000, 20));
  run.completeness.finish(world);
  for (const name of victims) run.restart(name);
  return settled(run);
}

/** A member crashes and restarts before the others notice. No list may keep the old process. */
export function restartRun(options: SwimRunOptions & { readonly restarts: number }): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  let slowestMs = 0;
  for (let restart = 0; restart < options.restarts; restart++) {
    world.runFor(1_500 + below(world.random, 2_000));
    // The first three are the seeds of the others, which know only their old addresses.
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
    slowestMs = Math.max(slowestMs, run.wait(isKnown, 10_000, 20));
    run.converge(10_000);
  }
  run.figure('newLifeKnownMaxMs', slowestMs);
  return settled(run);
}

/** Members leave one after the other. No member may declare them down, and all must notice within six seconds. */
export function leaveRun(options: SwimRunOptions & { readonly leaves: number }): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  let slowestMs = 0;
  for (let leave = 0; leave < options.leaves; leave++) {
    world.runFor(1_000 + below(world.random, 1_000));
    const name = pick(world.random, world.names) as string;
    const others = run.running().filter((other) => other !== name);
    run.leave(name);
    const isGone = (): boolean => others.every((other) => !liveNames(world.node(other)).includes(name));
    slowestMs = Math.max(slowestMs, run.wait(isGone, 6_000, 20));
    if (!isGone()) run.leaves.lingering(name, world.now);
    world.runFor(6_500); // until the process has ended, and other members could report a failure
    run.restart(name);
    run.converge(10_000);
  }
  run.figure('leaves', options.leaves);
  run.figure('leaveMaxMs', slowestMs);
  return settled(run);
}

/**
 * Clocks jump by up to an hour and run up to 1 % too fast or slow, and CPUs are slow. All members must stay
 * alive.
 */
export function skewRun(options: SwimRunOptions & { readonly durationMs: number }): SwimRunReport {
  const run = formed(options);
  const { world } = run;
  const endsAt = world.now + options.durationMs;
  while (world.now < endsAt) {
    skew(run, pick(world.random, world.names) as string);
    world.runFor(500 + below(world.random, 1_500));
  }
  return settled(run);
}

/** One clock or one CPU goes wrong. */
function skew({ world }: SwimRun, name: string): void {
  const { random } = world;
  if (chance(random, 0.4)) world.setCpuMs(name, below(random, 5));
  else if (chance(random, 0.5)) world.setClock(name, { jumpMs: (below(random, 7_200) - 3_600) * 1_000 });
  else world.setClock(name, { rate: 0.99 + below(random, 20) / 1_000 });
}

const faults = {
  crash,
  pause: ({ world }, name) => (world.state(name) === 'paused' ? world.resume(name) : world.pause(name)),
  cut: cut(0.4),
  partition: partition(0.4),
  loss: ({ world: { network, random } }) =>
    network.set({ loss: below(random, 3) / 10, duplication: below(random, 2) / 10 }),
  leave,
  skew,
} satisfies Faults<ChaosRun, string>;

/** A kind of fault in a chaos run of swim. */
export type ChaosKind = keyof typeof faults;
/** The faults of a chaos run; each seed takes some of them. */
export const chaosKinds = kindsOf<ChaosKind>(faults);

/** A run of swim under random faults. */
export interface ChaosRunOptions extends SwimRunOptions {
  readonly durationMs: number;
  /** The faults that may happen (default: all). */
  readonly kinds?: readonly ChaosKind[];
}

class ChaosRun extends SwimRun {
  /** Links are cut or members are paused, so members may be declared down until all faults end. */
  isBlurred = false;
}

/** Random faults under random loss; then all faults end, and all lists must become complete. */
export function chaosRun(options: ChaosRunOptions): SwimRunReport {
  const run = new ChaosRun(options);
  const { world } = run;
  const { random, names } = world;
  run.converge(30_000);
  // Each seed has only some kinds of faults, because faults can hide each other's effects.
  const possible = options.kinds ?? chaosKinds;
  const kinds = sample(random, possible, 1 + below(random, possible.length));
  run.isBlurred = kinds.some((kind) => kind === 'cut' || kind === 'partition' || kind === 'pause');
  if (run.isBlurred) for (const name of names) run.accuracy.unwell(name);
  // With loss, and with clocks that jump past scheduled probes, crashes are noticed later.
  if (kinds.includes('loss') || kinds.includes('skew')) run.completeness.disturb(world.now, Infinity);
  chaos(run, { durationMs: options.durationMs, faults, kinds, pauseMs: () => 200 + below(random, 3_000) });
  for (const name of names) run.accuracy.up(name, world.now);
  const { firstMs, lastMs, calmCount } = run.completeness;
  run.figure('crashesNoticed', firstMs.length);
  run.figure('crashesNoticedAlone', calmCount);
  run.figure('lastMaxMs', Math.max(0, ...lastMs));
  run.figure('calmMs', run.settle(30_000));
  return run.finish();
}

function crash(run: ChaosRun, name: string): void {
  const { world, isBlurred } = run;
  const kind = chance(world.random, 0.3) ? 'host' : 'process';
  if (world.state(name) === 'crashed') run.restart(name);
  else if (run.running().length > 2 && !isBlurred) run.crash(name, kind);
  else if (run.running().length > 2) world.crash(name, kind);
  if (isBlurred) run.accuracy.unwell(name);
}

function leave(run: ChaosRun, name: string): void {
  if (run.world.state(name) === 'crashed') run.restart(name);
  else if (run.running().includes(name) && run.running().length > 2) run.leave(name, !run.isBlurred);
  if (run.isBlurred) run.accuracy.unwell(name);
}
