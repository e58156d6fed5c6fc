// Checks the guarantees of SWIM membership (§2 and §3 of the paper) in a simulated cluster. `SwimRun` (run.ts) creates
// one checker per guarantee, and passes each of them every event of every member's list. The member whose list an event
// comes from is called the "observer". The event `down` means that the observer considers a member failed, `leave` that
// the member has left gracefully, and `forget` that such a member was removed from the list. A member keeps its `name`
// across restarts, but each of its processes has a new `id`. All times are in the virtual ms of the simulator, `world`.
//
// The events alone don't show whether a report is correct: declaring a member down is right after a crash and wrong
// otherwise. The run therefore also tells the checkers about the faults that it injects, through methods such as
// `Accuracy.down` and `Completeness.crashed`.
import type { World } from '@grp/sim';
import type { MemberStatus, Swim } from '@grp/swim/internal';
import { liveNames, type Observation } from './cluster.ts';

/** A violation of a property. */
export interface Violation {
  readonly checker: string;
  readonly at: number;
  readonly message: string;
}

/** Checks one property of the membership protocol while the simulation runs. */
export interface SwimChecker {
  readonly name: string;
  /** Called for each event of each member's list. */
  observe(observation: Observation): void;
  /** Checks the state of the whole cluster. Call it at the end of a phase, when the cluster should have settled. */
  finish?(world: World<Swim>): void;
  readonly violations: readonly Violation[];
}

abstract class BaseChecker implements SwimChecker {
  abstract readonly name: string;
  readonly violations: Violation[] = [];

  abstract observe(observation: Observation): void;

  protected violate(at: number, message: string): void {
    // One bug can cause a violation in every list, so keep only the first hundred.
    if (this.violations.length < 100) this.violations.push({ checker: this.name, at, message });
  }
}

/**
 * Checks strong accuracy (SWIM §2): no member declares a healthy member down. A member that is affected by a fault is
 * "excused", which means that declaring it down is not a violation.
 */
export class Accuracy extends BaseChecker {
  readonly name = 'accuracy';
  /** For each member, the time until which others may declare it down. */
  readonly #excused = new Map<string, number>();
  /** For each member, the time until which it may wrongly declare others down. */
  readonly #excusedObservers = new Map<string, number>();
  readonly #graceMs: number;

  readonly #idOf: (name: string) => string | undefined;

  /**
   * @param idOf returns the id of a member's current process, or undefined if it has crashed. Reports about any other
   *   process are ignored, because they concern a process that really has ended.
   * @param graceMs how long a member stays excused after a fault has ended, because stale gossip may still be spreading
   */
  constructor(idOf: (name: string) => string | undefined, graceMs = 15_000) {
    super();
    this.#idOf = idOf;
    this.#graceMs = graceMs;
  }

  observe({ at, observer, event }: Observation): void {
    if (event.type !== 'down') return;
    const { name, id } = event.member;
    if (this.#idOf(name) !== id) return;
    if (at < (this.#excused.get(name) ?? -1) || at < (this.#excusedObservers.get(observer) ?? -1)) return;
    this.violate(at, `${observer} declared ${name} down, which runs`);
  }

  /** Records that a member has crashed or left. It is excused until `up` is called. */
  down(name: string): void {
    this.#excused.set(name, Infinity);
  }

  /** Records that a member has started. Others may still declare it down during the grace period. */
  up(name: string, at: number): void {
    this.#excused.set(name, at + this.#graceMs);
  }

  /**
   * Records that a member is paused or cut off. Until `well` is called, others may declare it down, and it may declare
   * others down.
   */
  unwell(name: string): void {
    this.#excused.set(name, Infinity);
    this.#excusedObservers.set(name, Infinity);
  }

  /** Records that a member has recovered. What `unwell` allowed stays allowed during the grace period. */
  well(name: string, at: number): void {
    this.#excused.set(name, at + this.#graceMs);
    this.#excusedObservers.set(name, at + this.#graceMs);
  }
}

/** How soon a crash must be noticed, by one member and by all. */
export interface CompletenessBounds {
  /** The maximum time from a crash until the first member notices it. */
  readonly firstMs: number;
  /** The maximum time from a crash until all members have noticed it. */
  readonly lastMs: number;
}

/** The bounds that the `lan` preset promises for a single crash in an otherwise healthy cluster. */
export const crashBounds: CompletenessBounds = { firstMs: 5_000, lastMs: 6_000 };

/**
 * The wider bounds for "turbulent" crashes, which overlap with other faults such as further crashes or packet loss. An
 * unconfirmed suspicion lasts up to six times `suspicionMinMs`, and detection takes longer still if the members are
 * slow themselves (Lifeguard §IV).
 */
export const turbulentBounds: CompletenessBounds = { firstMs: 15_000, lastMs: 15_000 };

/** A crash that some members have yet to notice. */
interface OpenCrash {
  readonly at: number;
  /** The members that have not noticed the crash yet. */
  readonly missing: Set<string>;
  isTurbulent: boolean;
  /** How long the first member took to notice the crash. */
  firstMs?: number;
}

/**
 * Checks time-bounded completeness (SWIM §3): one member notices each crash within `firstMs`, and all members notice it
 * within `lastMs`. A crash that overlaps with another disturbance is "turbulent", and is checked against wider bounds.
 */
export class Completeness extends BaseChecker {
  readonly name = 'completeness';
  /** The crashes that are still being timed, by the name of the crashed member. */
  readonly #open = new Map<string, OpenCrash>();
  readonly #bounds: CompletenessBounds;
  readonly #turbulent: CompletenessBounds;
  /** A crash before this time is turbulent. It is -1 until the first disturbance. */
  #turbulentUntil = -1;
  /** For each crash, how long the first member took to notice it. */
  readonly firstMs: number[] = [];
  /** For each crash that all members noticed, how long the last member took. */
  readonly lastMs: number[] = [];
  /** For each crash that all members noticed, the time between the first member and the last. */
  readonly spreadMs: number[] = [];
  /** How many crashes were not turbulent when they were first noticed. */
  calmCount = 0;

  constructor(bounds: CompletenessBounds = crashBounds, turbulent: CompletenessBounds = turbulentBounds) {
    super();
    this.#bounds = bounds;
    this.#turbulent = turbulent;
  }

  /**
   * Records a disturbance that lasts from `at` to `until`. Crashes in that period are turbulent, and so are earlier
   * crashes that some member has yet to notice.
   */
  disturb(at: number, until = at + crashBounds.lastMs): void {
    this.#turbulentUntil = Math.max(this.#turbulentUntil, until);
    for (const open of this.#open.values()) open.isTurbulent = true;
  }

  /**
   * Records a crash, and starts timing its detection.
   * @param observers the members that must notice the crash: those that are running and list the crashed member
   */
  crashed(name: string, at: number, observers: readonly string[]): void {
    for (const { missing } of this.#open.values()) missing.delete(name);
    const missing = new Set(observers.filter((observer) => observer !== name));
    const isTurbulent = at < this.#turbulentUntil || this.#open.size > 0;
    this.disturb(at);
    if (missing.size > 0) this.#open.set(name, { at, missing, isTurbulent });
  }

  /** Records that a member has left, so that it is no longer expected to notice crashes. */
  left(name: string, at: number): void {
    for (const { missing } of this.#open.values()) missing.delete(name);
    this.disturb(at);
  }

  /**
   * Records a restart. Members no longer have to notice the crash, because they may replace the old process with the
   * new one without declaring it down.
   */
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
      if (tookMs > bounds.firstMs) this.violate(at, `nobody noticed ${event.member.name} for ${tookMs} ms`);
    }
    if (tookMs > bounds.lastMs) this.violate(at, `${observer} noticed ${event.member.name} after ${tookMs} ms`);
    if (open.missing.size > 0) return;
    this.lastMs.push(tookMs);
    this.spreadMs.push(tookMs - open.firstMs);
    this.#open.delete(event.member.name);
  }

  /** Reports each crash that some member has failed to notice within the bound, and then stops tracking all crashes. */
  finish(world: World<Swim>): void {
    for (const [name, open] of this.#open) {
      if (open.missing.size === 0 || world.now - open.at <= this.#boundsOf(open).lastMs) continue;
      this.violate(world.now, `${[...open.missing].join(', ')} never noticed that ${name} crashed at ${open.at}`);
    }
    this.#open.clear();
  }

  /** Records a violation for each running member that still lists `name` as alive or suspect. */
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

/**
 * Checks that the incarnation number of a process never decreases in any member's list, and that a process that was
 * down or had left returns only with a higher number. (A process raises its incarnation number to refute a report that
 * it is suspect or down.)
 */
export class Incarnations extends BaseChecker {
  readonly name = 'incarnations only rise';
  /** The last state that each observer has reported for each process. */
  readonly #seen = new Map<string, { readonly incarnation: number; readonly status: MemberStatus }>();

  observe({ at, observer, life: start, event }: Observation): void {
    if (!('member' in event)) return;
    const { id, incarnation, status } = event.member;
    // An observer that restarts begins with an empty list, so each of its starts is tracked separately.
    const key = `${observer}|${start}|${id}`;
    if (event.type === 'forget') {
      this.#seen.delete(key);
      return;
    }
    const before = this.#seen.get(key);
    if (before !== undefined) {
      const wasGone = before.status === 'down' || before.status === 'left';
      const isLive = status === 'alive' || status === 'suspect';
      if (incarnation < before.incarnation) {
        this.violate(at, `${observer} has ${id} at incarnation ${incarnation} after ${before.incarnation}`);
      } else if (wasGone && isLive && incarnation <= before.incarnation) {
        this.violate(at, `${observer} revived ${id} without a greater incarnation`);
      }
    }
    this.#seen.set(key, { incarnation, status });
  }
}

/** Checks that a member that has left gracefully is never declared down. */
export class LeaveIsNotDeath extends BaseChecker {
  readonly name = 'a leave is no failure';
  readonly #left = new Set<string>();

  /** Records that a member has left. Call it only if the other members are able to hear of the leave. */
  left(name: string): void {
    this.#left.add(name);
  }

  /**
   * Records a violation: a member is still listed as running, although everyone should know by now that it has left.
   */
  lingering(name: string, at: number): void {
    this.violate(at, `${name} left and is still listed as living`);
  }

  /** Records that a member is back, so that others may declare it down again. */
  returned(name: string): void {
    this.#left.delete(name);
  }

  observe({ at, observer, event }: Observation): void {
    if (event.type === 'down' && this.#left.has(event.member.name)) {
      this.violate(at, `${observer} declared ${event.member.name} down, which had left`);
    }
  }
}

/** Checks that every running member lists exactly the running nodes as alive, once all faults have ended. */
export class Agreement extends BaseChecker {
  readonly name = 'agreement after calm';

  observe(): void {}

  finish(world: World<Swim>): void {
    const running = world.names.filter((name) => world.state(name) === 'running').toSorted();
    for (const observer of running) {
      const members = world.node(observer).members();
      const alive = members.filter(({ status }) => status === 'alive').map(({ name }) => name);
      const missing = running.filter((name) => !alive.includes(name));
      const extra = alive.filter((name) => !running.includes(name));
      // The second condition catches a name that is listed twice, which is neither missing nor extra.
      if (missing.length + extra.length > 0 || alive.length > running.length) {
        this.violate(world.now, `${observer} misses [${missing.join(', ')}] and has [${extra.join(', ')}] too much`);
      }
    }
  }
}

/** Checks that gossip stops in an idle cluster: the broadcast queue of every running member must be empty. */
export class Quiet extends BaseChecker {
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
