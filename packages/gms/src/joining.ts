import type { Address, Clock, GrpError, Millis } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { resolveEarly } from '@grp/core/edge';
import type { GroupStatus, JoinOptions, MulticastOptions, SeedResolver, View } from './api.ts';
import type { GmsConfig } from './config.ts';
import type { Founding, Input, JoinFailure } from './state.ts';
import { gmsError } from './errors.ts';
import type { JoinDelay } from './status.ts';

interface JoiningOptions {
  readonly clock: Clock;
  readonly config: GmsConfig;
  readonly push: (input: Input) => void;
  readonly ports: { readonly resolve?: SeedResolver; readonly links: { readonly self: Address } };
  readonly machine: { readonly status: GroupStatus; mustLeaveAt(now: Millis): boolean };
  readonly view: () => View | undefined;
  readonly delay: () => JoinDelay;
}

interface Deadline {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number;
  readonly onAbort: (reason: unknown) => void;
  readonly onTimeout: () => void;
}

/** Whom a member asks, and whether it may create the group. */
export interface JoinPlan {
  readonly seeds: readonly Address[];
  readonly founding: Founding | undefined;
}

/** Looks up the seeds. While that is slow, `onEarly` gets the plan with all addresses that are known so far. */
export type SeedLookup = (onEarly: (plan: JoinPlan) => void) => JoinPlan | Promise<JoinPlan>;

const refusalTexts = {
  'not-a-member': 'nobody there is a member',
  'other-group': 'its name is another one',
  'other-delivery': 'its delivery level is another one',
  full: 'it is full',
  'name-taken': 'a running member already has its name',
} as const;

/** The running calls of `join()` and `leave()`, with their deadlines. */
export class Joining {
  readonly #options: JoiningOptions;
  #join: Resolvers<View> | undefined;
  /** The join that has resolved. Its lookup may still run. */
  #succeeded: Resolvers<View> | undefined;
  /** Calls of `join` that wait for the return of this member after an exclusion. */
  readonly #followers = new Set<Resolvers<View>>();
  /** Numbers the lists of seeds, so that a slow lookup does not replace a newer list. */
  readonly #lists = { given: 0, applied: 0 };
  #leave: Resolvers<void> | undefined;
  /** The rejections of failed joins. They are delayed until the member has left again: see `failJoin`. */
  readonly #rejections = new Set<() => void>();

  constructor(options: JoiningOptions) {
    this.#options = options;
  }

  get isJoining(): boolean {
    return this.#join !== undefined;
  }

  get isLeaving(): boolean {
    return this.#leave !== undefined;
  }

  join(seeds: readonly string[], options: JoinOptions, lookUp = this.#lookupOf(seeds, options)): Promise<View> {
    const { signal, timeoutMs = this.#options.config.joinTimeoutMs } = options;
    const view = this.#options.view();
    if (this.#join !== undefined) return this.#awaitJoin(seeds, signal, options.timeoutMs ?? Infinity);
    if (this.#options.machine.status === 'excluded') return this.#awaitJoin(seeds, signal, timeoutMs);
    if (view !== undefined && this.#rejections.size === 0) return Promise.resolve(view);

    const waiting = withResolvers<View>();
    this.#join = waiting;
    this.#lists.applied = ++this.#lists.given;
    const giveUp = (cause: unknown): void => {
      if (this.#join !== waiting) return;
      this.failJoin(cause);
      this.#options.push({ type: 'cancel-join' });
    };
    this.#watchDeadline(waiting.promise, {
      signal,
      timeoutMs,
      onAbort: giveUp,
      onTimeout: () => giveUp(this.#timeoutError(seeds, timeoutMs)),
    });
    this.#follow(lookUp, waiting).catch(giveUp);
    return waiting.promise;
  }

  /** Waits for a join that this call has not begun. If the call gives up, that join continues. */
  #awaitJoin(seeds: readonly string[], signal: AbortSignal | undefined, timeoutMs: number): Promise<View> {
    const waiting = withResolvers<View>();
    const onTimeout = (): void => waiting.reject(this.#timeoutError(seeds, timeoutMs));
    const forget = (): void => void this.#followers.delete(waiting);
    if (this.#join === undefined) this.#followers.add(waiting);
    else this.#join.promise.then(waiting.resolve, waiting.reject);
    waiting.promise.then(forget, forget);
    this.#watchDeadline(waiting.promise, { signal, timeoutMs, onAbort: waiting.reject, onTimeout });
    return waiting.promise;
  }

  #timeoutError(seeds: readonly string[], timeoutMs: number): GrpError {
    const { step, hint } = this.#options.delay();
    return gmsError('GMS_JOIN_TIMEOUT', { context: { timeoutMs, seeds: seeds.join(', '), step }, hint });
  }

  /** Replaces the seeds. @throws GrpError GMS_SEEDS_INVALID */
  async learn(seeds: readonly string[]): Promise<void> {
    const number = ++this.#lists.given;
    const apply = ({ seeds: addresses }: JoinPlan): void => {
      if (number < this.#lists.applied) return;
      this.#lists.applied = number;
      this.#options.push({ type: 'contacts', addresses });
    };

    const found = this.#lookupOf(seeds, {})((early) => early.seeds.length > 0 && apply(early));
    apply('seeds' in found ? found : await found);
  }

  /**
   * While a lookup is slow, the member asks the seeds that it has, with all its options. It only creates no group meanwhile,
   * because the late seeds may have one.
   */
  async #follow(lookUp: SeedLookup, waiting: Resolvers<View>): Promise<void> {
    const { push, ports } = this.#options;
    let hasBegun = false;
    const apply = (plan: JoinPlan): void => {
      if (this.#join !== waiting && this.#succeeded !== waiting) return;
      push({ type: hasBegun ? 'seeds' : 'join', ...plan });
      hasBegun = true;
    };

    const found = lookUp(({ seeds, founding }) => {
      if (seeds.every((seed) => seed === ports.links.self)) return;
      apply({ seeds, founding: founding && { ...founding, joinOnly: true, foundWith: undefined } });
    });
    apply('seeds' in found ? found : await found); // without a lookup, the join begins in this turn
  }

  #lookupOf(seeds: readonly string[], options: JoinOptions): SeedLookup {
    const { expect, nodes: given, joinOnly } = options;
    const foundWith = options.foundWith?.slice() as Address[] | undefined;
    const { clock } = this.#options;
    const { resolve, links } = this.#options.ports;
    const planOf = (addresses: readonly Address[], unknownCount: number): JoinPlan => {
      const nodes = given ?? unknownCount + countNodes(links.self, addresses, new Set(seeds).size - unknownCount);
      // oxlint-disable-next-line typescript/no-unnecessary-type-conversion -- the checks accept numeric strings
      const founding = { expect: Number(expect), nodes: Number(nodes), joinOnly, foundWith };
      return { seeds: addresses, founding: expect === undefined ? undefined : founding };
    };
    if (resolve === undefined || seeds.length === 0) return () => planOf(seeds as readonly Address[], 0);

    return async (onEarly) => {
      let early: readonly Address[] = [];
      const { addresses, failures } = await resolveEarly({ resolve, clock }, seeds, (found) => {
        early = [...early, ...found.addresses];
        onEarly(planOf(early, found.pending.length));
      });
      if (addresses.length + early.length > 0) return planOf(addresses.length > 0 ? addresses : early, failures.length);

      const problems = failures.map(({ seed, message }) => `${seed} (${message})`).join(', ');
      throw gmsError('GMS_SEEDS_INVALID', { context: { problems } });
    };
  }

  /** Always resolves. If nobody confirms the leave, the member ends as with `close()`. */
  leave({ signal, timeoutMs = 0 }: MulticastOptions): Promise<void> {
    if (this.#leave !== undefined) return this.#leave.promise;
    const waiting = withResolvers<void>();
    this.#leave = waiting;
    const abandon = (): void => this.#options.push({ type: 'abandon' });
    this.#watchDeadline(waiting.promise, { signal, timeoutMs, onAbort: abandon, onTimeout: abandon });
    this.#options.push({ type: 'leave' });
    return waiting.promise;
  }

  onJoined(): void {
    const view = this.#options.view();
    if (view !== undefined) for (const call of [this.#join, ...this.#followers]) call?.resolve(view);
    this.#succeeded ??= this.#join;
    this.#join = undefined;
  }

  /**
   * Rejects the running `join`; false if there is none. A member that the group has already added leaves first, because
   * the program may end at the rejection. It would then count as crashed, and block a group of two.
   */
  failJoin(cause: unknown): boolean {
    const { clock, config, machine } = this.#options;
    const waiting = this.#join;
    if (waiting === undefined) return false;
    this.#join = undefined;

    const reject = (): void => {
      cancel();
      this.#rejections.delete(reject);
      waiting.reject(cause);
    };
    const cancel = clock.wakeAt(clock.now() + config.leaveTimeoutMs, reject);
    if (machine.mustLeaveAt(clock.now())) this.#rejections.add(reject);
    else reject();
    return true;
  }

  /** This member is in no view any more, so failed joins can reject. */
  onOutside(): void {
    for (const reject of this.#rejections) reject();
  }

  /** The member has ended. */
  failAll(cause: GrpError): void {
    this.failJoin(cause);
    this.onOutside();
    for (const call of this.#followers) call.reject(cause);
    this.#leave?.resolve();
  }

  /** Watches the signal and the timeout of a call until its promise settles. */
  #watchDeadline(promise: Promise<unknown>, deadline: Deadline): void {
    const { signal, timeoutMs, onTimeout } = deadline;
    const { clock } = this.#options;
    const onAbort = (): void => deadline.onAbort(signal?.reason);
    const cancel = timeoutMs === Infinity ? () => {} : clock.wakeAt(clock.now() + timeoutMs, onTimeout);
    if (signal?.aborted === true) onAbort();
    signal?.addEventListener('abort', onAbort, { once: true });
    const cleanUp = (): void => {
      cancel();
      signal?.removeEventListener('abort', onAbort);
    };
    promise.then(cleanUp, cleanUp);
  }
}

/** How many nodes this one and the addresses of so many seeds are. A name can give one node an IPv4 and an IPv6 address. */
function countNodes(self: Address, addresses: readonly Address[], seedCount: number): number {
  const all = [...new Set([self, ...addresses])];
  const ipv6Count = all.filter((address) => address.startsWith('[')).length;
  const namedCount = Math.min(all.length, addresses.includes(self) ? seedCount : seedCount + 1);
  return Math.max(namedCount, ipv6Count, all.length - ipv6Count);
}

/** @param cause what the application threw when it refused the state */
export function failureOf(failure: JoinFailure, cause: unknown): GrpError {
  if (failure.kind === 'state') return gmsError('GMS_STATE_REFUSED', { context: { reason: failure.reason }, cause });
  const advice = failure.reason === 'name-taken' && {
    hint: 'Give this node another name, or stop the other one first.',
  };
  return gmsError('GMS_JOIN_REFUSED', { context: { reason: refusalTexts[failure.reason] }, ...advice });
}
