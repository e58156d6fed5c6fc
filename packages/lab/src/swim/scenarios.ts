// The simulation scenarios for SWIM membership, which `grp sim run` and the tests use. Each `…Run` function builds a
// `SwimRun` (run.ts), waits for the cluster to form, injects faults and returns a report. The report contains the
// violations that the checkers found, and the measurements ("figures") of the scenario.
//
// Most scenarios test one kind of fault, whereas `chaosRun` mixes several at random. All random choices come from the
// run's seed, so adding or reordering a random draw changes what an existing seed does.
//
// The methods of `run` inject a fault and tell the checkers about it, whereas those of `world`, the simulator, only
// inject it. A crash of the kind `process` kills the process, and `host` is a power failure. New members join through
// the first three nodes, the "seeds" (which have nothing to do with the random seed). Two checkers are used directly:
// - `accuracy` checks that no healthy member is declared down. `unwell` exempts a member, both as the subject and as
//   the author of such a report. `well` ends both exemptions after a grace period.
// - `completeness` checks that each crash is noticed in time, by one member (`firstMs`) and by all (`lastMs`). A crash
//   is "turbulent", and gets wider bounds, if it overlaps with another crash, a leave, a restart or a period declared
//   by `disturb`.
import { below, chance, pick, sample, checkOptions, is, required, type OptionChecks } from '@grp/core/internal';
import { median } from '../engine/run.ts';
import { crashBounds } from './checkers.ts';
import { SwimRun, type SwimRunOptions, type SwimRunReport } from './run.ts';
import { liveNames, swimPort } from './cluster.ts';
import { chaos, cut, kindsOf, partition, type Faults } from '../engine/chaos.ts';

/** How often a scenario checks a condition whose time it measures. */
export const pollMs = 20;

const boundsCheck = is.options({ firstMs: required(is.duration), lastMs: required(is.duration) });
/** The options of the public scenarios. Those marked `anything` are checked by the simulator or by SWIM. */
const runChecks: OptionChecks<SwimRunOptions> = {
  seed: required(is.anything),
  nodeCount: required(is.whole({ min: 1 })),
  network: is.anything,
  trace: is.anything,
  config: is.anything,
  keyring: is.function,
  port: is.function,
  ports: is.function,
  retell: is.function,
  metersDatagrams: is.boolean,
  bounds: boundsCheck,
  turbulent: boundsCheck,
};

/** Creates a cluster, and runs it until all members know each other. */
export function formCluster(options: SwimRunOptions, withinMs = 30_000): SwimRun {
  const run = new SwimRun(options);
  run.converge(withinMs);
  return run;
}

/** Ends all faults, lets the cluster settle, and returns the report with all final checks. */
export function settleAndFinish(run: SwimRun, withinMs = 10_000): SwimRunReport {
  run.settle(withinMs);
  return run.finish();
}

/** Waits until all members should have noticed a crash, checks that they have, and restarts the victim. */
export function checkCrashAndRestart(run: SwimRun, victim: string, lastMs = crashBounds.lastMs): void {
  const { world, completeness } = run;
  world.runFor(lastMs + 500);
  completeness.finish(world);
  completeness.isGone(world, victim); // catches members that noticed the crash but then revived the victim
  run.restart(victim);
  run.converge(10_000);
}

/**
 * Crashes a random member `kills` times, and measures how soon the others notice. Each victim is restarted before the
 * next crash.
 */
export function killRun(given: SwimRunOptions & { readonly kills: number }): SwimRunReport {
  const options = checkOptions('killRun', given, { ...runChecks, kills: required(is.whole()) });
  // The checker treats a crash soon after a restart as turbulent. These crashes never overlap, so unless the caller has
  // set `turbulent`, make it equal to the bounds for a single crash. That applies even if the network loses packets.
  const run = formCluster({ ...options, turbulent: options.turbulent ?? options.bounds ?? crashBounds });
  const { world } = run;
  run.figure('formMs', world.now);
  for (let kill = 0; kill < options.kills; kill++) {
    world.runFor(1_000 + below(world.random, 1_000));
    const victim = pick(world.random, world.names) as string;
    run.crash(victim, chance(world.random, 0.3) ? 'host' : 'process');
    checkCrashAndRestart(run, victim, options.bounds?.lastMs);
  }
  const { firstMs, lastMs, spreadMs } = run.completeness;
  run.figure('kills', firstMs.length);
  run.figure('firstMaxMs', Math.max(0, ...firstMs));
  run.figure('lastMaxMs', Math.max(0, ...lastMs));
  run.figure('spreadMaxMs', Math.max(0, ...spreadMs));
  run.figure('firstMedianMs', median(firstMs));
  run.figure('lastMedianMs', median(lastMs));
  return settleAndFinish(run);
}

/** The options of `flappingRun`. */
export interface FlappingOptions extends SwimRunOptions {
  /** How many members are paused repeatedly. */
  readonly illCount: number;
  /** How long each pause lasts. */
  readonly stoppedMs: number;
  /** How long the members run between two pauses. */
  readonly runningMs: number;
  readonly durationMs: number;
}

/**
 * Pauses and resumes some members repeatedly, as if they were overloaded. The healthy members must not be declared
 * down.
 */
export function flappingRun(options: FlappingOptions): SwimRunReport {
  const run = formCluster(options);
  const { world } = run;
  world.runFor(2_000);
  const ill = sample(world.random, world.names, options.illCount);
  const endsAt = world.now + options.durationMs;
  while (world.now < endsAt) {
    for (const name of ill) run.pause(name);
    world.runFor(options.stoppedMs);
    // Bypass `run.resume`, so that the accuracy checker keeps tolerating reports about these members until the end.
    for (const name of ill) world.resume(name);
    world.runFor(options.runningMs);
  }
  for (const name of ill) run.resume(name);
  return settleAndFinish(run, 30_000);
}

/**
 * Splits the cluster into two halves for `splitMs`, and then heals the network. The lists must converge again within
 * 10 s. The figure `downSeen` counts the entries that were missing from the lists at the end of the split.
 */
export function partitionRun(options: SwimRunOptions & { readonly splitMs: number }): SwimRunReport {
  const run = formCluster(options);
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
  return settleAndFinish(run);
}

/**
 * Partitions the cluster, and runs `deploys` rolling deploys on the side that has the seeds. Each deploy replaces every
 * member of that side with a new member at a new address. When the network heals, the two sides must merge, even though
 * the other side knows only the addresses of the members that were replaced.
 */
export function deployRun(options: SwimRunOptions & { readonly deploys: number }): SwimRunReport {
  const run = formCluster(options);
  const { world } = run;
  const { random } = world;
  const near = [...world.names];
  // `near` is the side that is redeployed. It keeps the three seeds if possible, but `far` gets at least one member.
  // In a cluster of one, `|| 1` keeps that member on the near side.
  const nearCount = Math.min(near.length - 1, 3 + below(random, near.length)) || 1;
  const far = near.splice(nearCount);
  for (const name of world.names) run.accuracy.unwell(name);
  world.network.partition(near, far);
  world.runFor(below(random, 30_000));

  for (let remaining = options.deploys * near.length; remaining > 0; remaining--) {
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
    // The far side cannot hear of the leave, so pass false for `isHeard`, which lets it declare the member down.
    if (chance(random, 0.8)) run.leave(old, false);
    else world.crash(old);
    world.runFor(3_000);
  }

  // Don't use `settle`, which would restart the members that were replaced.
  world.network.heal();
  world.network.set({ loss: 0 });
  run.figure('healedMs', run.converge(60_000));
  world.runFor(20_000);
  return run.finish();
}

/** Measures how many bytes and packets a member sends per second in an idle cluster, including IP and UDP headers. */
export function steadyRun(options: SwimRunOptions & { readonly durationMs: number }): SwimRunReport {
  const run = formCluster({ ...options, metersDatagrams: true }, 60_000);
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

/**
 * Makes a random member leave and return, `leaves` times. All others must notice each leave within six seconds, and
 * none of them may declare the member down.
 */
export function leaveRun(options: SwimRunOptions & { readonly leaves: number }): SwimRunReport {
  const run = formCluster(options);
  const { world } = run;
  let slowestMs = 0;
  for (let leave = 0; leave < options.leaves; leave++) {
    world.runFor(1_000 + below(world.random, 1_000));
    const name = pick(world.random, world.names) as string;
    const others = run.running().filter((other) => other !== name);
    run.leave(name);
    const isGone = (): boolean => others.every((other) => !liveNames(world.node(other)).includes(name));
    slowestMs = Math.max(slowestMs, run.wait(isGone, 6_000, pollMs));
    if (!isGone()) run.leaves.lingering(name, world.now);
    world.runFor(6_500); // lets the process end, and leaves time for any wrong report of a failure
    run.restart(name);
    run.converge(10_000);
  }
  run.figure('leaves', options.leaves);
  run.figure('leaveMaxMs', slowestMs);
  return settleAndFinish(run);
}

/** Gives one node a random CPU cost per callback, clock jump or clock rate. */
export function skew({ world }: SwimRun, name: string): void {
  const { random } = world;
  if (chance(random, 0.4)) world.setCpuMs(name, below(random, 5));
  else if (chance(random, 0.5)) world.setClock(name, { jumpMs: (below(random, 7_200) - 3_600) * 1_000 });
  else world.setClock(name, { rate: 0.99 + below(random, 20) / 1_000 });
}

/** The probability that a `cut` (of one link, in one direction) or a `partition` heals the network instead. */
const healChance = 0.4;

const faults = {
  crash,
  pause: ({ world }, name) => (world.state(name) === 'paused' ? world.resume(name) : world.pause(name)),
  cut: cut(healChance),
  partition: partition(healChance),
  loss: ({ world: { network, random } }) =>
    network.set({ loss: below(random, 3) / 10, duplication: below(random, 2) / 10 }),
  leave,
  skew,
} satisfies Faults<ChaosRun, string>;

/** A kind of fault that `chaosRun` can inject. */
export type ChaosKind = keyof typeof faults;
/** All kinds of faults that `chaosRun` can inject. Each run uses a subset, which depends on its seed. */
export const chaosKinds = kindsOf<ChaosKind>(faults);

/** The options of `chaosRun`. */
export interface ChaosRunOptions extends SwimRunOptions {
  readonly durationMs: number;
  /** The faults that may happen (default: all). */
  readonly kinds?: readonly ChaosKind[];
}

/** The faults that can isolate a healthy member, so that it looks as if it had failed. */
const isolatingKinds: ReadonlySet<ChaosKind> = new Set(['cut', 'partition', 'pause']);

class ChaosRun extends SwimRun {
  #mayIsolate = false;

  /** Stops checking the accuracy of reports, and how soon crashes are noticed, because members may be isolated. */
  allowIsolation(): void {
    this.#mayIsolate = true;
    for (const name of this.world.names) this.accuracy.unwell(name);
  }

  override crash(name: string, kind?: 'process' | 'host'): void {
    if (this.#mayIsolate) this.world.crash(name, kind);
    else super.crash(name, kind);
  }

  override leave(name: string): void {
    super.leave(name, !this.#mayIsolate);
  }

  override restart(name: string): void {
    super.restart(name);
    if (this.#mayIsolate) this.accuracy.unwell(name);
  }
}

/** Injects random faults for `durationMs`. Then ends all faults, after which the member lists must converge. */
export function chaosRun(given: ChaosRunOptions): SwimRunReport {
  const options = checkOptions('chaosRun', given, {
    ...runChecks,
    durationMs: required(is.duration),
    kinds: is.listOf(is.oneOf(...chaosKinds), { min: 1 }),
  });
  const run = new ChaosRun(options);
  const { world } = run;
  const { random, names } = world;
  run.converge(30_000);

  // Each run uses only some kinds of faults, because one fault can hide the effects of another.
  const possible = options.kinds ?? chaosKinds;
  const kinds = sample(random, possible, 1 + below(random, possible.length));
  if (kinds.some((kind) => isolatingKinds.has(kind))) run.allowIsolation();
  // With loss, and with clocks that jump past scheduled probes, crashes are noticed later.
  if (kinds.includes('loss') || kinds.includes('skew')) run.completeness.disturb(world.now, Infinity);
  chaos(run, { durationMs: options.durationMs, faults, kinds, pauseMs: () => 200 + below(random, 3_000) });

  for (const name of names) run.accuracy.well(name, world.now);
  const { firstMs, lastMs, calmCount } = run.completeness;
  run.figure('crashesNoticed', firstMs.length);
  // A crash is "calm", or "alone", if no other fault had made it turbulent by the time it was first noticed.
  run.figure('crashesNoticedAlone', calmCount);
  run.figure('lastMaxMs', Math.max(0, ...lastMs));
  run.figure('calmMs', run.settle(30_000)); // how long the lists take to converge once the faults end
  return run.finish();
}

/** Restarts the node if it has crashed. Otherwise crashes it, provided that more than two members are running. */
function crash(run: ChaosRun, name: string): void {
  const kind = chance(run.random, 0.3) ? 'host' : 'process';
  if (run.world.state(name) === 'crashed') run.restart(name);
  else if (run.running().length > 2) run.crash(name, kind);
}

/** Like `crash`, but the member leaves gracefully. */
function leave(run: ChaosRun, name: string): void {
  if (run.world.state(name) === 'crashed') run.restart(name);
  else if (run.running().includes(name) && run.running().length > 2) run.leave(name);
}
