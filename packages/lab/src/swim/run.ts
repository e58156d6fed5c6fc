import type { World } from '@grp/sim';
import { swimConfig, type Swim, type MemberStatus } from '@grp/swim/portable';
import { Run, type RunReport } from '../engine/run.ts';
import {
  createSwimCluster,
  isConverged,
  liveNames,
  swimPort,
  type Observation,
  type SwimClusterOptions,
} from './cluster.ts';

/** Options of a run of swim, and the bounds that it is checked against. */
export interface SwimRunOptions extends Omit<SwimClusterOptions, 'onEvent'> {
  /** How soon a single crash must be noticed (default: the promise of the `lan` preset, 5 s and 6 s). */
  readonly bounds?: CompletenessBounds;
  /** The same for several crashes at a time, or with loss. */
  readonly turbulent?: CompletenessBounds;
}

/** The result of a run of swim. */
export type SwimRunReport = RunReport;

/** A simulated swim cluster with its checkers. */
export class SwimRun extends Run<Swim> {
  readonly world: World<Swim>;
  readonly accuracy = new Accuracy((name) => this.#lifeOf(name));
  readonly completeness: Completeness;
  readonly leaves = new LeaveIsNotDeath();
  readonly agreement = new Agreement();
  protected readonly checkers = [];
  readonly #checkers: readonly SwimChecker[];
  readonly #gossipIntervalMs: number;
  #hasLeaves = false;

  constructor(options: SwimRunOptions) {
    super();
    this.#gossipIntervalMs = options.config?.gossipIntervalMs ?? swimConfig.defaults.gossipIntervalMs;
    this.completeness = new Completeness(options.bounds, options.turbulent);
    const others = [new Incarnations(), this.leaves, this.agreement, new Quiet()];
    this.#checkers = [this.accuracy, this.completeness, ...others];
    this.world = createSwimCluster({
      ...options,
      onEvent: (observation) => {
        for (const checker of this.#checkers) checker.observe(observation);
      },
    });
    for (const name of this.world.names) this.accuracy.up(name, 0);
  }

  /** Waits until all lists are complete, and returns how long that took. Taking longer than `withinMs` is a violation. */
  converge(withinMs: number): number {
    const tookMs = this.wait(() => isConverged(this.world), withinMs, 50);
    if (tookMs > withinMs) this.agreement.finish(this.world);
    return tookMs;
  }

  crash(name: string, kind: 'process' | 'host' = 'process'): void {
    const { world } = this;
    this.accuracy.down(name);
    this.completeness.crashed(name, world.now, this.observersOf(name));
    world.crash(name, kind);
  }

  restart(name: string): void {
    this.completeness.restarted(name, this.world.now);
    this.leaves.returned(name);
    this.leaving.delete(name);
    this.world.restart(name);
    this.accuracy.up(name, this.world.now);
  }

  /**
   * Lets a member leave; its process ends when all its messages are sent. With `isHeard` false, links may be cut, so
   * members that did not hear of the leave may declare it down.
   */
  leave(name: string, isHeard = true): void {
    const { world } = this;
    this.accuracy.down(name);
    // A member whose join is still under way knows nobody whom it could tell.
    if (isHeard && world.node(name).members().length > 1) this.leaves.left(name);
    this.completeness.left(name, world.now);
    this.#hasLeaves = true;
    this.count('leave');
    this.leaving.add(name);
    const start = world.host(name).incarnation;
    void swallowed(world.node(name).leave());
    this.#endWhenSent(name, start, world.now);
  }

  // Three to twelve rounds, as in swim. `leave()` returns a promise, and `runFor` does not wait for promises.
  #endWhenSent(name: string, start: number, since: number): void {
    const { world } = this;
    const roundMs = this.#gossipIntervalMs;
    world.at(world.now + roundMs, () => {
      if (world.state(name) === 'crashed' || world.host(name).incarnation !== start) return;
      const rounds = Math.floor((world.now - since) / roundMs);
      const isSent = rounds > 3 && world.node(name).health().broadcastsQueued === 0;
      if (!isSent && rounds <= 12) {
        this.#endWhenSent(name, start, since);
        return;
      }
      world.crash(name);
      this.leaving.delete(name);
    });
  }

  pause(name: string): void {
    this.accuracy.unwell(name);
    this.world.pause(name);
  }

  resume(name: string): void {
    this.world.resume(name);
    this.accuracy.well(name, this.world.now);
  }

  /** The running members that list this member, with this id, as alive. */
  observersOf(name: string): string[] {
    const { world } = this;
    const { id } = world.node(name).self;
    return this.running().filter((observer) =>
      world
        .node(observer)
        .members()
        .some((member) => member.id === id && (member.status === 'alive' || member.status === 'suspect')),
    );
  }

  /** Ends all faults, waits until all lists are complete, and then until all queues are empty. */
  settle(withinMs: number): number {
    for (const name of this.world.names) this.leaves.returned(name);
    for (const name of this.leaving) this.world.crash(name); // `calm` restarts it
    this.leaving.clear();
    this.calm();
    if (this.#hasLeaves) this.#rejoin();
    const tookMs = this.converge(withinMs);
    this.world.runFor(20_000);
    return tookMs;
  }

  // Members keep probing those that are down, but not those that left. So a member that knows nobody else needs addresses.
  #rejoin(): void {
    const { world } = this;
    const seeds = world.names.slice(0, 3).map((name) => world.address(name, swimPort));
    for (const name of this.running()) void swallowed(world.node(name).join(seeds));
  }

  #lifeOf(name: string): string | undefined {
    return this.world.state(name) === 'crashed' ? undefined : this.world.node(name).self.id;
  }

  /** How many living members all lists have together. */
  livingSeen(): number {
    return this.running().reduce((sum, name) => sum + liveNames(this.world.node(name)).length, 0);
  }

  /** The result so far: of what must hold in the end, only the completeness is checked. */
  report(): SwimRunReport {
    this.completeness.finish(this.world);
    const report = super.finish();
    return { ...report, violations: this.#checkers.flatMap(({ violations }) => violations) };
  }

  /** The result of a cluster without faults, in which all properties must hold. */
  override finish(): SwimRunReport {
    for (const checker of this.#checkers) checker.finish?.(this.world);
    return this.report();
  }
}

/** The checkers notice if it fails. */
const swallowed = (promise: Promise<unknown>): Promise<unknown> => promise.catch(() => {});

/** A violation of a property. */
export interface Violation {
  readonly checker: string;
  readonly at: number;
  readonly message: string;
}

/** A membership property, judged while the world runs. */
export interface SwimChecker {
  readonly name: string;
  observe(observation: Observation): void;
  /** Looks at the whole world, at the end of a phase in which everything should have settled. */
  finish?(world: World<Swim>): void;
  readonly violations: readonly Violation[];
}

abstract class Checker implements SwimChecker {
  abstract readonly name: string;
  readonly violations: Violation[] = [];

  abstract observe(observation: Observation): void;

  protected violate(at: number, message: string): void {
    if (this.violations.length < 100) this.violations.push({ checker: this.name, at, message });
  }
}

/** Strong accuracy (SWIM §2): no member declares a healthy member down. */
export class Accuracy extends Checker {
  readonly name = 'accuracy';
  readonly #excused = new Map<string, number>();
  readonly #excusedObservers = new Map<string, number>();
  readonly #graceMs: number;

  readonly #lifeOf: (name: string) => string | undefined;

  /**
   * @param lifeOf returns the id of the running member, because a late report about an earlier start does not count
   * @param graceMs how long after a fault its victim may still be declared down, because news are on their way
   */
  constructor(lifeOf: (name: string) => string | undefined, graceMs = 15_000) {
    super();
    this.#lifeOf = lifeOf;
    this.#graceMs = graceMs;
  }

  observe({ at, observer, event }: Observation): void {
    if (event.type !== 'down') return;
    const { name, id } = event.member;
    if (this.#lifeOf(name) !== id) return;
    if (at < (this.#excused.get(name) ?? -1) || at < (this.#excusedObservers.get(observer) ?? -1)) return;
    this.violate(at, `${observer} declared ${name} down, which runs`);
  }

  /** It has crashed or left. */
  down(name: string): void {
    this.#excused.set(name, Infinity);
  }

  up(name: string, at: number): void {
    this.#excused.set(name, at + this.#graceMs);
  }

  /** @deprecated Use `down`. */
  left(name: string): void {
    this.down(name);
  }

  unwell(name: string): void {
    this.#excused.set(name, Infinity);
    this.#excusedObservers.set(name, Infinity);
  }

  well(name: string, at: number): void {
    this.#excused.set(name, at + this.#graceMs);
    this.#excusedObservers.set(name, at + this.#graceMs);
  }
}

/** How soon a crash must be noticed, by one member and by all. */
export interface CompletenessBounds {
  /** Ms from a crash until the first member has noticed it. */
  readonly firstMs: number;
  /** Ms from a crash until all members have noticed it. */
  readonly lastMs: number;
}

/** The promise of the `lan` preset for a single crash among healthy members. */
export const crashBounds: CompletenessBounds = { firstMs: 5_000, lastMs: 6_000 };

/**
 * Bounds for crashes that follow each other closely, or with loss. A suspicion without confirmations lasts up to six
 * times `suspicionMinMs`, and longer if the members are slow themselves (Lifeguard §IV).
 */
export const turbulentBounds: CompletenessBounds = { firstMs: 15_000, lastMs: 15_000 };

interface OpenCrash {
  readonly at: number;
  readonly missing: Set<string>;
  isTurbulent: boolean;
  firstMs?: number;
}

/**
 * Completeness with a bound (SWIM §3): one member notices a crash within `firstMs`, and all members within `lastMs`.
 */
export class Completeness extends Checker {
  readonly name = 'completeness';
  readonly #open = new Map<string, OpenCrash>();
  readonly #bounds: CompletenessBounds;
  readonly #turbulent: CompletenessBounds;
  #turbulentUntil = -1;
  /** Ms from each crash until the first and the last member noticed it, and between the two. */
  readonly firstMs: number[] = [];
  readonly lastMs: number[] = [];
  readonly spreadMs: number[] = [];
  /** Crashes that were judged by the tighter bounds. */
  calmCount = 0;

  constructor(bounds: CompletenessBounds = crashBounds, turbulent: CompletenessBounds = turbulentBounds) {
    super();
    this.#bounds = bounds;
    this.#turbulent = turbulent;
  }

  /** A disturbance at this time, or until `until`. Crashes during it have wider bounds. */
  disturb(at: number, until = at + crashBounds.lastMs): void {
    this.#turbulentUntil = Math.max(this.#turbulentUntil, until);
    for (const open of this.#open.values()) open.isTurbulent = true;
  }

  /** @param observers the running members that have this member in their lists */
  crashed(name: string, at: number, observers: readonly string[]): void {
    for (const { missing } of this.#open.values()) missing.delete(name);
    const missing = new Set(observers.filter((observer) => observer !== name));
    const isTurbulent = at < this.#turbulentUntil || this.#open.size > 0;
    this.disturb(at);
    if (missing.size > 0) this.#open.set(name, { at, missing, isTurbulent });
  }

  /** The member has left, so it need not notice crashes any more. */
  left(name: string, at: number): void {
    for (const { missing } of this.#open.values()) missing.delete(name);
    this.disturb(at);
  }

  /** After a restart, nobody must notice the crash any more, because members may replace the old process directly. */
  restarted(name: string, at: number): void {
    this.#open.delete(name);
    this.disturb(at);
  }

  observe({ at, observer, event }: Observation): void {
    if (event.type !== 'down' && event.type !== 'leave') return;
    const open = this.#open.get(event.member.name);
    if (open === undefined || !open.missing.delete(observer)) return;
    const tookMs = at - open.at;
    const bounds = this.#boundsOf(open);
    if (open.firstMs === undefined) {
      open.firstMs = tookMs;
      this.firstMs.push(tookMs);
      if (!open.isTurbulent) this.calmCount++;
      if (tookMs > bounds.firstMs) this.violate(at, `${event.member.name} was in no list for ${tookMs} ms`);
    }
    if (tookMs > bounds.lastMs) this.violate(at, `${observer} noticed ${event.member.name} after ${tookMs} ms`);
    if (open.missing.size > 0) return;
    this.lastMs.push(tookMs);
    this.spreadMs.push(tookMs - open.firstMs);
    this.#open.delete(event.member.name);
  }

  /** Reports members that still list a crashed member after the time limit. */
  finish(world: World<Swim>): void {
    for (const [name, open] of this.#open) {
      if (open.missing.size === 0 || world.now - open.at <= this.#boundsOf(open).lastMs) continue;
      this.violate(world.now, `${[...open.missing].join(', ')} never noticed that ${name} crashed at ${open.at}`);
    }
    this.#open.clear();
  }

  /** Checks that no running member lists this one as alive. */
  isGone(world: World<Swim>, name: string): void {
    for (const observer of world.names) {
      if (world.state(observer) !== 'running' || !liveNames(world.node(observer)).includes(name)) continue;
      this.violate(world.now, `${observer} still lists ${name} as living`);
    }
  }

  #boundsOf({ isTurbulent }: OpenCrash): CompletenessBounds {
    return isTurbulent ? this.#turbulent : this.#bounds;
  }
}

/** In each list, the incarnation of a process never falls, and a failed process returns only with a higher one. */
export class Incarnations extends Checker {
  readonly name = 'incarnations only rise';
  readonly #seen = new Map<string, { readonly incarnation: number; readonly status: MemberStatus }>();

  observe({ at, observer, life: start, event }: Observation): void {
    if (!('member' in event)) return;
    const { id, incarnation, status } = event.member;
    const key = `${observer}|${start}|${id}`;
    if (event.type === 'forget') {
      this.#seen.delete(key);
      return;
    }
    const before = this.#seen.get(key);
    if (before !== undefined) {
      const gone = before.status === 'down' || before.status === 'left';
      const back = status === 'alive' || status === 'suspect';
      if (incarnation < before.incarnation) {
        this.violate(at, `${observer} has ${id} at incarnation ${incarnation} after ${before.incarnation}`);
      } else if (gone && back && incarnation <= before.incarnation) {
        this.violate(at, `${observer} revived ${id} without a greater incarnation`);
      }
    }
    this.#seen.set(key, { incarnation, status });
  }
}

/** A member that has left is never declared down by a member that could know of the leave. */
export class LeaveIsNotDeath extends Checker {
  readonly name = 'a leave is no failure';
  readonly #left = new Set<string>();

  left(name: string): void {
    this.#left.add(name);
  }

  /** A member still lists it, although all should know of the leave. */
  lingering(name: string, at: number): void {
    this.violate(at, `${name} left and is still listed as living`);
  }

  /** The member is back, so its next failure counts again. */
  returned(name: string): void {
    this.#left.delete(name);
  }

  observe({ at, observer, event }: Observation): void {
    if (event.type === 'down' && this.#left.has(event.member.name)) {
      this.violate(at, `${observer} declared ${event.member.name} down, which had left`);
    }
  }
}

/** After all faults have ended, every list contains exactly the running nodes. */
export class Agreement extends Checker {
  readonly name = 'agreement after calm';

  observe(): void {}

  finish(world: World<Swim>): void {
    const running = world.names.filter((name) => world.state(name) === 'running').toSorted();
    for (const observer of running) {
      const members = world.node(observer).members();
      const alive = members.filter(({ status }) => status === 'alive').map(({ name }) => name);
      const missing = running.filter((name) => !alive.includes(name));
      const extra = alive.filter((name) => !running.includes(name));
      if (missing.length + extra.length > 0 || alive.length > running.length)
        this.violate(world.now, `${observer} misses [${missing.join(', ')}] and has [${extra.join(', ')}] too much`);
    }
  }
}

/** When nothing happens, the queues become empty: members do not pass on news forever. */
export class Quiet extends Checker {
  readonly name = 'queues drain';

  observe(): void {}

  finish(world: World<Swim>): void {
    for (const name of world.names) {
      if (world.state(name) !== 'running') continue;
      const { broadcastsQueued } = world.node(name).health();
      if (broadcastsQueued > 0) this.violate(world.now, `${name} still has ${broadcastsQueued} broadcasts queued`);
    }
  }
}
