import { below, chance, fraction, pick, sample, type Millis, type Random } from '@grp/core';
import { checkOptions, checkValue, is, type OptionChecks } from '@grp/core/edge';
import { exponential, seededRandom } from './random.ts';
import type { LinkSettings } from './links.ts';
import { networkOf, type Network } from './network.ts';
import type { TraceKind } from './trace.ts';
import type { World } from './world.ts';

/** The kinds of faults of a chaos run. */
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

/** A kind of fault of a chaos run. */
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
  /** Whether each seed uses about half of the kinds (default), or all of them. */
  readonly swarm?: boolean;
  /** How long new faults start (default: until `calm`). */
  readonly durationMs?: Millis;
  /** Mean time between two faults (default 1,000 ms). */
  readonly everyMs?: Millis;
  /** Mean duration of a fault (default 3,000 ms). */
  readonly lastsMs?: Millis;
  /** Most nodes that are crashed or paused at the same time (default: less than half). */
  readonly downMax?: number;
  /** Nodes that only network faults affect. */
  readonly spare?: readonly string[];
}

/** The random faults of a running world. */
export interface Chaos {
  /** The kinds of faults of this seed, and the strength of each, from 0 to 1. Print it with a failure. */
  readonly plan: Readonly<Partial<Record<FaultKind | 'bandwidth', number>>>;
  /** How often each fault has happened. A kind of the plan with 0 was not tested. */
  report(): Readonly<Record<FaultKind, number> & { bandwidth?: number }>;
  /**
   * Causes no new faults from now on. Loss, duplication, reordering and delay end at once. Other faults last until their
   * time is over, or until `world.calm()`.
   */
  stop(): void;
}

/**
 * Causes random faults, which follow from the world's seed. `world.calm()` ends them. Check safety before, and liveness
 * afterwards. With any `kinds`, even none, streams also split and join writes at any byte.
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
  swarm: is.flag,
  durationMs: is.duration,
  everyMs: is.duration,
  lastsMs: is.duration,
  downMax: is.number({ max: Infinity }),
  spare: is.listOf(is.string),
};

/** The faults that are settings of all links. They have no duration: each one replaces the last. */
const linkKinds = ['loss', 'duplication', 'reorder', 'delay'] as const;

const withoutDisk = faultKinds.filter((kind) => kind !== 'wipe' && kind !== 'disk');

// The trace events that show that a fault of this kind has happened.
const witnesses: Readonly<Record<FaultKind, readonly TraceKind[]>> = {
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
  readonly #before: Readonly<Record<TraceKind, number>>;
  readonly #endsAt: Millis;
  readonly #network: Network | undefined;
  #isOver = false;
  #isCalm = false;
  #slowCount = 0;

  constructor(world: World<unknown>, options: ChaosOptions) {
    this.#world = world;
    this.#options = options;
    this.#random = seededRandom(world.seed).fork('chaos');
    this.#before = world.counts();
    this.#endsAt = world.now + (options.durationMs ?? Infinity);
    this.plan = drawPlan(this.#random.fork('plan'), options);
    this.#network = networkOf(world.network);
    if (this.#network?.stormCount === 0) this.#network.settingsBeforeStorms = this.#network.links.common;
    if (this.#network !== undefined) this.#network.stormCount++;
    world.onCalm(() => {
      this.#isCalm = true;
      this.stop();
    });
    world.note('chaos', this.plan);
    this.#setNetwork();
    this.#scheduleNext();
  }

  stop(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    if (this.#network === undefined) return;
    this.#network.stormCount--;
    const before = this.#network.settingsBeforeStorms;
    const changed = linkKinds.filter((kind) => kind in this.plan);
    this.#network.links.set(Object.fromEntries(changed.map((kind) => [kind, before?.[kind]])));
  }

  report(): ReturnType<Chaos['report']> {
    const now = this.#world.counts();
    const since = (kind: TraceKind): number => now[kind] - this.#before[kind];
    const happened = (kind: FaultKind): number => {
      // Every change of the network counts as one of its delay, unless this seed has no such thing.
      if (kind === 'delay' && this.plan.delay === undefined) return 0;
      return witnesses[kind].reduce((sum, witness) => sum + since(witness), 0);
    };
    const counts = Object.fromEntries(faultKinds.map((kind) => [kind, happened(kind)])) as Record<FaultKind, number>;
    return this.plan.bandwidth === undefined ? counts : { ...counts, bandwidth: this.#slowCount };
  }

  #scheduleNext(): void {
    const at = this.#world.now + (this.#options.everyMs ?? 1_000) * exponential(this.#random);
    if (at > this.#endsAt) return;
    this.#world.at(at, () => {
      if (this.#isOver) return;
      const kind = pick(this.#random, Object.keys(this.plan) as AnyKind[]);
      if (kind === 'partition') this.#partition();
      else if (kind === 'bandwidth') this.#limitBandwidth();
      else if (kind === 'cut') this.#cut();
      else if (linkKinds.some((one) => one === kind)) this.#setNetwork();
      else if (kind !== undefined) this.#hit(kind);
      this.#scheduleNext();
    });
  }

  // Faults of one node.
  #hit(kind: FaultKind): void {
    const world = this.#world;
    const { spare = [] } = this.#options;
    const name = pick(
      this.#random,
      world.names.filter((candidate) => !spare.includes(candidate) && world.state(candidate) === 'running'),
    );
    if (name === undefined) return;
    const strength = this.plan[kind] ?? 1;
    if (kind === 'clock') this.#skew(name, strength);
    else if (kind === 'cpu') {
      world.setCpuMs(name, strength * 5 * fraction(this.#random));
      this.#later(() => world.setCpuMs(name, 0));
    } else if (kind === 'disk') this.#harmDisk(name, strength);
    else this.#takeDown(name, kind);
  }

  #takeDown(name: string, kind: FaultKind): void {
    const world = this.#world;
    const down = world.names.filter((other) => world.state(other) !== 'running').length;
    if (down >= (this.#options.downMax ?? Math.floor((world.names.length - 1) / 2))) return;
    if (kind === 'pause') {
      world.pause(name);
      this.#later(() => world.resume(name));
      return;
    }
    world.crash(name, kind === 'host-crash' ? 'host' : 'process');
    const disk = kind === 'wipe' ? 'empty' : 'same';
    // A quick restart is a special case, so some restarts are quick.
    const back = (): void => {
      if (world.state(name) === 'crashed') world.restart(name, { disk });
    };
    this.#later(back, chance(this.#random, 0.3) ? 50 : undefined);
  }

  #skew(name: string, strength: number): void {
    const world = this.#world;
    const jumpMs = Math.trunc((fraction(this.#random) - 0.5) * 7_200_000 * strength);
    const rate = 1 + (fraction(this.#random) - 0.5) * strength;
    world.setClock(name, { jumpMs, rate });
    this.#later(() => world.setClock(name, { jumpMs: -jumpMs, rate: 1 }));
  }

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
    this.#later(() => this.#world.disk(name).setFaults({}));
  }

  #partition(): void {
    const { names, network } = this.#world;
    if (names.length < 2) return;
    const side = sample(this.#random, names, 1 + below(this.#random, names.length - 1));
    network.partition(side);
    this.#later(() => network.heal());
  }

  #cut(): void {
    const { names, network } = this.#world;
    const [from, to] = sample(this.#random, names, 2);
    if (from === undefined || to === undefined) return;
    network.cut({ from, to });
    this.#later(() => network.heal());
  }

  #limitBandwidth(): void {
    const { names, network } = this.#world;
    const name = pick(this.#random, names);
    if (name === undefined) return;
    const limit = (bandwidth: number): void => {
      for (const pair of [{ from: name }, { to: name }]) network.set({ bandwidth }, pair);
    };
    this.#slowCount++;
    limit(125_000 / (this.plan.bandwidth ?? 1));
    this.#later(() => limit(Infinity));
  }

  #setNetwork(): void {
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

  #later(undo: () => void, afterMs?: Millis): void {
    const ms = afterMs ?? (this.#options.lastsMs ?? 3_000) * exponential(this.#random);
    this.#world.at(this.#world.now + ms, () => {
      if (!this.#isCalm) undo();
    });
  }
}

// Each seed uses only some kinds, because faults can hide each other. For example, a network that is always partitioned
// would hide the effects of a crash alone.
function drawPlan(random: Random, options: ChaosOptions): Chaos['plan'] {
  const { kinds = withoutDisk, swarm = true } = options;
  const chosen = kinds.filter(() => !swarm || chance(random, 0.5));
  const some = chosen.length > 0 ? chosen : sample(random, kinds, 1);
  return Object.fromEntries(some.map((kind) => [kind, 0.1 + 0.9 * fraction(random)]));
}
