// Injects random faults into a simulated "world": a set of nodes with their network, disks and clocks, whose "trace"
// records what happens to them. A test calls `chaos`, which starts a "storm": a series of faults that is determined by
// the world's seed.
//
// A storm first draws its "plan", which lists the kinds of faults that this seed uses and gives each a strength. It
// then injects one fault at a time, at random intervals. There are two groups of faults:
// - Loss, duplication, reordering and delay are settings of all links. They apply from the start of the storm to its
//   end. Injecting one of them just draws new values for these settings.
// - Every other fault, such as a crash or a partition, is undone after a random time. These faults can overlap.
//
// A storm ends with `stop`, or with `world.calm()`, which also undoes all faults in progress. Seeds are only
// reproducible as long as the storm draws its random numbers in the same order, so an additional draw changes the
// faults of existing tests.
import type { Millis, Random } from '@grp/core';
import {
  below,
  chance,
  fraction,
  pick,
  sample,
  checkOptions,
  checkValue,
  is,
  type OptionChecks,
} from '@grp/core/internal';
import { exponential, seededRandom } from './random.ts';
import type { LinkSettings } from './links.ts';
import { networkOf, type Network } from './network.ts';
import type { TraceKind } from './trace.ts';
import type { World } from './world.ts';

/**
 * The kinds of faults that `chaos` can inject, apart from `bandwidth`:
 * - `loss`, `duplication`, `reorder` and `delay` affect the traffic on all links.
 * - `partition` splits the nodes into two groups. `cut` blocks one direction between two nodes.
 * - `crash` kills a node's process. `host-crash` cuts its machine's power, so peers are not notified and unsynced data
 *   may be lost. `wipe` is a crash after which the node restarts with an empty disk.
 * - `pause` freezes a process, as SIGSTOP does.
 * - `clock` makes a node's clock jump and drift, `cpu` slows its callbacks, and `disk` makes its disk fail or stall.
 */
export const faultKinds = [
  'loss',
  'duplication',
  'reorder',
  'delay',
  'partition',
  'cut',
  'crash',
  'host-crash',
  'wipe',
  'pause',
  'clock',
  'cpu',
  'disk',
] as const;

/** A kind of fault that `chaos` can inject. */
export type FaultKind = (typeof faultKinds)[number];

/** `bandwidth` is not among `faultKinds`, so that the seeds of existing tests keep their faults. */
type AnyKind = FaultKind | 'bandwidth';

/** The options of `chaos`. */
export interface ChaosOptions {
  /**
   * The faults that may happen. The default leaves out `wipe` and `disk`, which have no effect on nodes without a disk,
   * and `bandwidth`, which limits the links of a node to between 1 and 10 Mbit/s.
   */
  readonly kinds?: readonly (FaultKind | 'bandwidth')[];
  /** If true (default), each seed uses a random subset of about half of the kinds. If false, it uses all of them. */
  readonly swarm?: boolean;
  /**
   * How long new faults keep starting (default: until `stop` or `world.calm()`). Loss, duplication, reordering and
   * delay keep their last values after this time.
   */
  readonly durationMs?: Millis;
  /** Mean time between two faults (default 1,000 ms). */
  readonly everyMs?: Millis;
  /** Mean duration of a fault (default 3,000 ms). */
  readonly lastsMs?: Millis;
  /** The maximum number of nodes that are crashed or paused at the same time (default: fewer than half). */
  readonly downMax?: number;
  /** Nodes that only network faults affect. */
  readonly spare?: readonly string[];
}

/** A running series of random faults, as returned by `chaos`. */
export interface Chaos {
  /** The kinds of faults that this seed uses, each with a strength from 0 to 1. Print it when a test fails. */
  readonly plan: Readonly<Partial<Record<FaultKind | 'bandwidth', number>>>;
  /** Returns how often each kind of fault has happened. If a kind is in the plan but has 0 here, it was not tested. */
  report(): Readonly<Record<FaultKind, number> & { bandwidth?: number }>;
  /**
   * Stops injecting new faults. Loss, duplication, reordering and delay end immediately. Other faults last until their
   * time is over, or until `world.calm()`.
   */
  stop(): void;
}

/**
 * Starts injecting random faults, which are determined by the world's seed. `world.calm()` ends them. Check safety
 * properties while the faults last, and liveness after they have ended.
 *
 * Whatever `kinds` contains, even if it is empty, byte streams also split and merge writes at arbitrary positions.
 * @example
 * const storm = chaos(world, { durationMs: 60_000 });
 * await world.run(60_000);
 * world.calm();
 * await world.runUntil(() => world.everyNode((node) => node.isHealthy), { withinMs: 10_000 });
 */
export function chaos(world: World<unknown>, options: ChaosOptions = {}): Chaos {
  checkValue('chaos', 'world', world, is.objectWith('at', 'counts'));
  return new Storm(world, checkOptions('chaos', options, chaosChecks));
}

const chaosChecks: OptionChecks<ChaosOptions> = {
  kinds: is.listOf(is.oneOf(...faultKinds, 'bandwidth')),
  swarm: is.boolean,
  durationMs: is.duration,
  everyMs: is.duration,
  lastsMs: is.duration,
  downMax: is.number({ max: Infinity }),
  spare: is.listOf(is.string),
};

/** The faults that are settings of all links. They have no duration: the values apply until new ones are drawn. */
const linkKinds = ['loss', 'duplication', 'reorder', 'delay'] as const;

const defaultKinds = faultKinds.filter((kind) => kind !== 'wipe' && kind !== 'disk');

/** For each kind of fault, the trace events that `report` counts as evidence that it has happened. */
const traceKindsByFault: Readonly<Record<FaultKind, readonly TraceKind[]>> = {
  loss: ['drop.loss'],
  duplication: ['duplicate'],
  reorder: ['reorder'],
  delay: ['network'],
  partition: ['partition'],
  cut: ['cut'],
  crash: ['crash'],
  'host-crash': ['host-crash'],
  wipe: ['wipe'],
  pause: ['pause'],
  clock: ['clock-jump', 'clock-drift'],
  cpu: ['cpu-slow'],
  disk: ['disk-fault'],
};

class Storm implements Chaos {
  readonly plan: Chaos['plan'];
  readonly #world: World<unknown>;
  readonly #options: ChaosOptions;
  readonly #random: Random;
  /** The trace's event counts when the storm began. `report` subtracts them. */
  readonly #countsAtStart: Readonly<Record<TraceKind, number>>;
  readonly #endsAt: Millis;
  /** The simulator's internals behind `world.network`. Undefined if the simulator did not create that object. */
  readonly #network: Network | undefined;
  /** A `stopped` storm still undoes its faults in progress. After `world.calm()`, nothing is left to undo. */
  #phase: 'running' | 'stopped' | 'calm' = 'running';
  /** Counted here because a bandwidth limit has no trace event of its own. */
  #bandwidthFaultCount = 0;

  constructor(world: World<unknown>, options: ChaosOptions) {
    this.#world = world;
    this.#options = options;
    this.#random = seededRandom(world.seed).fork('chaos');
    this.#countsAtStart = world.counts();
    this.#endsAt = world.now + (options.durationMs ?? Infinity);
    this.plan = drawPlan(this.#random.fork('plan'), options);

    this.#network = networkOf(world.network);
    this.#network?.beginStorm();
    world.onCalm(() => {
      this.stop();
      this.#phase = 'calm';
    });

    world.note('chaos', this.plan); // records the plan in the trace
    this.#drawLinkSettings();
    this.#scheduleNext();
  }

  stop(): void {
    if (this.#phase !== 'running') return;
    this.#phase = 'stopped';
    this.#network?.endStorm(linkKinds.filter((kind) => kind in this.plan));
  }

  report(): ReturnType<Chaos['report']> {
    const now = this.#world.counts();
    const since = (kind: TraceKind): number => now[kind] - this.#countsAtStart[kind];
    const happened = (kind: FaultKind): number => {
      // The trace has no event for delays, so any change of the link settings is counted as a delay fault, provided
      // that the plan includes delays.
      if (kind === 'delay' && this.plan.delay === undefined) return 0;
      return traceKindsByFault[kind].reduce((sum, traceKind) => sum + since(traceKind), 0);
    };
    const counts = Object.fromEntries(faultKinds.map((kind) => [kind, happened(kind)])) as Record<FaultKind, number>;
    return this.plan.bandwidth === undefined ? counts : { ...counts, bandwidth: this.#bandwidthFaultCount };
  }

  /** Schedules the next fault, which in turn schedules the one after it. */
  #scheduleNext(): void {
    const at = this.#world.now + (this.#options.everyMs ?? 1_000) * exponential(this.#random);
    if (at > this.#endsAt) return;
    this.#world.at(at, () => {
      if (this.#phase !== 'running') return;
      const kind = pick(this.#random, Object.keys(this.plan) as AnyKind[]);
      if (kind !== undefined) this.#inject(kind, this.plan[kind] ?? 1);
      this.#scheduleNext();
    });
  }

  #inject(kind: AnyKind, strength: number): void {
    switch (kind) {
      case 'loss':
      case 'duplication':
      case 'reorder':
      case 'delay':
        return this.#drawLinkSettings();
      case 'partition':
        return this.#partition();
      case 'cut':
        return this.#cut();
      case 'bandwidth':
        return this.#limitBandwidth(strength);
      case 'clock':
        return this.#withVictim((name) => this.#skewClock(name, strength));
      case 'cpu':
        return this.#withVictim((name) => this.#slowCpu(name, strength));
      case 'disk':
        return this.#withVictim((name) => this.#harmDisk(name, strength));
      case 'crash':
      case 'host-crash':
      case 'wipe':
      case 'pause':
        return this.#withVictim((name) => this.#takeDown(name, kind));
    }
  }

  /** Calls `inject` with a random running node that is not listed in `spare`, if there is one. */
  #withVictim(inject: (name: string) => void): void {
    const world = this.#world;
    const { spare = [] } = this.#options;
    const candidates = world.names.filter((name) => !spare.includes(name) && world.state(name) === 'running');
    const victim = pick(this.#random, candidates);
    if (victim !== undefined) inject(victim);
  }

  /** At full strength, makes each callback of the node take up to 5 ms. */
  #slowCpu(name: string, strength: number): void {
    this.#world.setCpuMs(name, strength * 5 * fraction(this.#random));
    this.#scheduleUndo(() => this.#world.setCpuMs(name, 0));
  }

  /** Pauses or crashes the node and brings it back later. Does nothing if `downMax` nodes are already down. */
  #takeDown(name: string, kind: FaultKind): void {
    const world = this.#world;
    const down = world.names.filter((other) => world.state(other) !== 'running').length;
    if (down >= (this.#options.downMax ?? Math.floor((world.names.length - 1) / 2))) return;
    if (kind === 'pause') {
      world.pause(name);
      this.#scheduleUndo(() => world.resume(name));
      return;
    }
    world.crash(name, kind === 'host-crash' ? 'host' : 'process');
    const disk = kind === 'wipe' ? 'empty' : 'same';
    const restart = (): void => {
      if (world.state(name) === 'crashed') world.restart(name, { disk });
    };
    // After 30% of crashes, restart the node in only 50 ms. The random delay would rarely test so quick a restart.
    this.#scheduleUndo(restart, chance(this.#random, 0.3) ? 50 : undefined);
  }

  /** At full strength, moves the wall clock by up to an hour either way and changes the clock's rate by up to 50%. */
  #skewClock(name: string, strength: number): void {
    const world = this.#world;
    const jumpMs = Math.trunc((fraction(this.#random) - 0.5) * 7_200_000 * strength);
    const rate = 1 + (fraction(this.#random) - 0.5) * strength;
    world.setClock(name, { jumpMs, rate });
    this.#scheduleUndo(() => world.setClock(name, { jumpMs: -jumpMs, rate: 1 }));
  }

  /**
   * Gives the node's disk one random fault. The `…Error` values are the probabilities that an operation fails, and
   * `lostSync` is the probability that a sync reports success without making anything durable.
   */
  #harmDisk(name: string, strength: number): void {
    const choices = [
      { syncError: strength },
      { writeError: strength * 0.2 },
      { readError: strength * 0.2 },
      { slowMs: strength * 200 },
      { full: true },
      { hang: true },
      { lostSync: strength },
    ];
    this.#world.disk(name).setFaults(pick(this.#random, choices) ?? {});
    this.#scheduleUndo(() => this.#world.disk(name).setFaults({}));
  }

  /** Splits the nodes into two random groups. The later `heal` also ends any other partition or cut. */
  #partition(): void {
    const { names, network } = this.#world;
    if (names.length < 2) return;
    const side = sample(this.#random, names, 1 + below(this.#random, names.length - 1));
    network.partition(side);
    this.#scheduleUndo(() => network.heal());
  }

  /** Blocks one direction between two random nodes. The later `heal` also ends any other partition or cut. */
  #cut(): void {
    const { names, network } = this.#world;
    const [from, to] = sample(this.#random, names, 2);
    if (from === undefined || to === undefined) return;
    network.cut({ from, to });
    this.#scheduleUndo(() => network.heal());
  }

  /** Limits the bandwidth of all links from and to one random node. */
  #limitBandwidth(strength: number): void {
    const { names, network } = this.#world;
    const name = pick(this.#random, names);
    if (name === undefined) return;
    const limit = (bandwidth: number): void => {
      for (const pair of [{ from: name }, { to: name }]) network.set({ bandwidth }, pair);
    };
    this.#bandwidthFaultCount++;
    // 125,000 bytes/s is 1 Mbit/s. The lowest strength, 0.1, gives 10 Mbit/s.
    limit(125_000 / strength);
    this.#scheduleUndo(() => limit(Infinity));
  }

  /**
   * Draws new values for those `linkKinds` that are in the plan, and applies them to all links. At full strength, the
   * probability is up to 30% for loss and for reordering, and up to 10% for duplication. The median delay is up to
   * 41 ms, and `sigma` says how widely the delays vary around it.
   */
  #drawLinkSettings(): void {
    const random = this.#random;
    const { loss, duplication, reorder, delay } = this.plan;
    const upTo = (strength: number): number => fraction(random) * strength;
    const settings: { -readonly [Name in keyof LinkSettings]?: LinkSettings[Name] } = {};
    if (loss !== undefined) settings.loss = upTo(loss * 0.3);
    if (duplication !== undefined) settings.duplication = upTo(duplication * 0.1);
    if (reorder !== undefined) settings.reorder = upTo(reorder * 0.3);
    if (delay !== undefined) settings.delay = { medianMs: 1 + upTo(delay * 40), sigma: 0.2 + upTo(delay) };
    if (Object.keys(settings).length > 0) this.#world.network.set(settings);
  }

  /** Calls `undo` after `afterMs`, or by default after a random time that averages `lastsMs`. */
  #scheduleUndo(undo: () => void, afterMs?: Millis): void {
    const ms = afterMs ?? (this.#options.lastsMs ?? 3_000) * exponential(this.#random);
    this.#world.at(this.#world.now + ms, () => {
      if (this.#phase !== 'calm') undo();
    });
  }
}

/**
 * Chooses the kinds of faults for this seed, and a strength from 0.1 to 1 for each.
 *
 * By default a seed uses only some of the kinds ("swarm testing"), because faults can mask each other. For example, a
 * network that is always partitioned would hide the effects of a crash alone.
 */
function drawPlan(random: Random, options: ChaosOptions): Chaos['plan'] {
  const { kinds = defaultKinds, swarm = true } = options;
  const chosen = kinds.filter(() => !swarm || chance(random, 0.5));
  const atLeastOne = chosen.length > 0 ? chosen : sample(random, kinds, 1);
  return Object.fromEntries(atLeastOne.map((kind) => [kind, 0.1 + 0.9 * fraction(random)]));
}
