// The properties of a membership protocol (SWIM §2 and §3), as checkers of the events in all member lists. A scenario
// tells them about each fault that it injects, so that they know which reports are correct.
import type { World } from '@grp/sim';
import type { MemberStatus, Swim } from '@grp/swim/portable';
import { liveNames, type Observation } from './cluster.ts';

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

abstract class BaseChecker implements SwimChecker {
  abstract readonly name: string;
  readonly violations: Violation[] = [];

  abstract observe(observation: Observation): void;

  protected violate(at: number, message: string): void {
    if (this.violations.length < 100) this.violations.push({ checker: this.name, at, message });
  }
}

/** Strong accuracy (SWIM §2): no member declares a healthy member down. */
export class Accuracy extends BaseChecker {
  readonly name = 'accuracy';
  readonly #excused = new Map<string, number>();
  readonly #excusedObservers = new Map<string, number>();
  readonly #graceMs: number;

  readonly #idOf: (name: string) => string | undefined;

  /**
   * @param idOf returns the id of the running member, because a late report about an earlier start does not count
   * @param graceMs how long after a fault its victim may still be declared down, because news are on their way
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
export class Completeness extends BaseChecker {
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
export class Incarnations extends BaseChecker {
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
export class LeaveIsNotDeath extends BaseChecker {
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
      if (missing.length + extra.length > 0 || alive.length > running.length) {
        this.violate(world.now, `${observer} misses [${missing.join(', ')}] and has [${extra.join(', ')}] too much`);
      }
    }
  }
}

/** When nothing happens, the queues become empty: members do not pass on news forever. */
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
