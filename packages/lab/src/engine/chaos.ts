// The loop that injects random faults into a simulated cluster, and the network faults that several protocols share.
// Each protocol passes its own table of faults to `chaos`. Every choice comes from the run's seeded random generator,
// so a failing run can be replayed.
import type { Millis, Random } from '@grp/core';
import { below, chance, pick, sample } from '@grp/core/internal';
import { chaos as storm, type PairNames, type World } from '@grp/sim';

/** The parts of a run that faults need. */
export interface ChaosTarget {
  readonly world: World<unknown>;
  readonly random: Random;
  readonly hasViolations: boolean;
}

/** A run that can count a fault itself, for the faults that the simulator has no counter for. */
export interface CountingTarget extends ChaosTarget {
  count(name: string): void;
}

/** A protocol's table of faults. Each function injects one kind of fault, and receives the name of a random node. */
export type Faults<Run, Kind extends string> = Readonly<Record<Kind, (run: Run, name: string) => void>>;

interface ChaosOptions<Run, Kind extends string> {
  readonly durationMs: Millis;
  readonly faults: Faults<Run, Kind>;
  /** The entries of `faults` that this run chooses from. */
  readonly kinds: readonly Kind[];
  /** Chooses the time until the next fault. */
  readonly pauseMs: (random: Random) => Millis;
  /** Chooses the node for the next fault (default: `anyNode`). */
  readonly victim?: (run: Run) => string;
  /** Advances the simulation between two faults, for example while generating traffic (default: `world.runFor`). */
  readonly pass?: (ms: Millis) => void;
}

/** Injects one random fault after another, until `durationMs` has passed or the run has recorded a violation. */
export function chaos<Run extends ChaosTarget, Kind extends string>(run: Run, options: ChaosOptions<Run, Kind>): void {
  const { world, random } = run;
  const { durationMs, faults, kinds, pauseMs, victim = anyNode, pass = (ms) => world.runFor(ms) } = options;
  const endsAt = world.now + durationMs;
  // With no kinds, the simulator's own chaos injects no faults. It only makes streams split and merge writes at
  // arbitrary bytes, until `world.calm()`.
  storm(world, { kinds: [], durationMs: 0 });
  while (world.now < endsAt && !run.hasViolations) {
    const kind = pick(random, kinds) as Kind;
    faults[kind](run, victim(run));
    pass(pauseMs(random));
  }
}

/** Picks a random node, which may be crashed or paused. */
export function anyNode({ world, random }: ChaosTarget): string {
  return pick(random, world.names) as string;
}

/** Returns the keys of a table of faults, in the order of the table. */
export function kindsOf<Kind extends string>(faults: Readonly<Record<Kind, unknown>>): readonly Kind[] {
  return Object.keys(faults) as Kind[];
}

/**
 * Returns a fault that cuts the link from the chosen node to a random node, in that direction only. With probability
 * `healChance`, the fault heals all cuts and partitions instead.
 */
export function cut(healChance: number): (run: ChaosTarget, name: string) => void {
  return ({ world: { network, names }, random }, name) => {
    if (chance(random, healChance)) network.heal();
    else network.cut({ from: name, to: pick(random, names) as string });
  };
}

/**
 * Returns a fault that throttles the chosen node's outgoing links, its incoming links, both, or every link in the
 * network. It picks the limit from `bandwidths`, in bytes per second (default: 1 and 10 Mbit/s). With probability
 * `healChance`, the fault removes all bandwidth limits instead.
 */
export function slowLine(
  healChance: number,
  bandwidths: readonly number[] = [125_000, 1_250_000],
): (run: CountingTarget, name: string) => void {
  return (run, name) => {
    const { random } = run;
    const { network } = run.world;
    if (chance(random, healChance)) return network.set({ bandwidth: Infinity });

    run.count('line');
    const bandwidth = pick(random, bandwidths) as number;
    const choices: readonly PairNames[][] = [[{ from: name }], [{ to: name }], [{ from: name }, { to: name }], [{}]];
    for (const pair of pick(random, choices) ?? []) network.set({ bandwidth }, pair);
  };
}

/**
 * Returns a fault that splits the network into two random sides. With probability `healChance`, the fault heals all
 * cuts and partitions instead.
 */
export function partition(healChance: number): (run: ChaosTarget) => void {
  return ({ world: { network, names }, random }) => {
    if (chance(random, healChance)) network.heal();
    else network.partition(sample(random, names, 1 + below(random, names.length - 1)));
  };
}
