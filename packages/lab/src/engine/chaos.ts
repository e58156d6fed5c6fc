import { below, chance, pick, sample, type Millis, type Random } from '@grp/core';
import { chaos as storm, type PairNames, type World } from '@grp/sim';

/** The parts of a run that faults need. */
export interface ChaosTarget {
  readonly world: World<unknown>;
  readonly random: Random;
  readonly hasViolations: boolean;
}

/** A run that counts the faults which the world does not count itself. */
export interface CountingTarget extends ChaosTarget {
  count(name: string): void;
}

/** The faults of a protocol by name. Each one gets a randomly chosen node. */
export type Faults<Run, Kind extends string> = Readonly<Record<Kind, (run: Run, name: string) => void>>;

interface ChaosOptions<Run, Kind extends string> {
  readonly durationMs: Millis;
  readonly faults: Faults<Run, Kind>;
  /** The faults that happen in this run. */
  readonly kinds: readonly Kind[];
  /** Chooses the time until the next fault. */
  readonly pauseMs: (random: Random) => Millis;
  /** Chooses the node (default: any). */
  readonly victim?: (run: Run) => string;
  /** Lets this time pass (default: `world.runFor`). */
  readonly pass?: (ms: Millis) => void;
}

/** Causes one random fault after the other until the time is over or a checker has found something. */
export function chaos<Run extends ChaosTarget, Kind extends string>(run: Run, options: ChaosOptions<Run, Kind>): void {
  const { world, random } = run;
  const { durationMs, faults, kinds, pauseMs, victim = anyNode, pass = (ms) => world.runFor(ms) } = options;
  const endsAt = world.now + durationMs;
  storm(world, { kinds: [], durationMs: 0 }); // streams split and join writes until `calm`
  while (world.now < endsAt && !run.hasViolations) {
    const kind = pick(random, kinds) as Kind;
    faults[kind](run, victim(run));
    pass(pauseMs(random));
  }
}

/** Any node, whatever its state. */
export function anyNode({ world, random }: ChaosTarget): string {
  return pick(random, world.names) as string;
}

/** The names of a table of faults, in its order. */
export function kindsOf<Kind extends string>(faults: Readonly<Record<Kind, unknown>>): readonly Kind[] {
  return Object.keys(faults) as Kind[];
}

/** Cuts the link from this node to another one, or heals the network with this probability. */
export function cut(healChance: number): (run: ChaosTarget, name: string) => void {
  return ({ world: { network, names }, random }, name) => {
    if (chance(random, healChance)) network.heal();
    else network.cut({ from: name, to: pick(random, names) as string });
  };
}

/**
 * Limits the lines from this node, to it, both, or all lines, to one of these bandwidths in bytes per second (default: 1
 * and 10 Mbit/s). With this probability, it makes all lines fast again.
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

/** Splits the network in two, or heals it with this probability. */
export function partition(healChance: number): (run: ChaosTarget) => void {
  return ({ world: { network, names }, random }) => {
    if (chance(random, healChance)) network.heal();
    else network.partition(sample(random, names, 1 + below(random, names.length - 1)));
  };
}
