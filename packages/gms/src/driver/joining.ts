// The promises of `join()` and `leave()`, with their timeouts, signals and seed lookups. The machine does the joining
// (`lifecycle.ts`). This file turns calls into its inputs, and its effects into results.
//
// States of a join
//
//   state     field                 the call                                 next
//   pending   `#pendingJoin`        has begun a join that later calls share  `onJoined` → resolved; `failJoin` → failing
//   failing   `#delayedRejections`  has failed, but the member leaves first  `onOutside`, `leaveTimeoutMs` → rejected
//   resolved  `#firstJoin`          has its view; its lookup may still run
//
// At most one join is pending, and it can begin while earlier ones are failing. A failed join that no view can count is
// rejected at once. An excluded member joins again by itself, so a call then only waits for that (`#rejoinWaiters`).
import type { Address, Clock, GrpError, Millis } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { resolveEarly } from '@grp/core/edge';
import type { GroupStatus, JoinOptions, MulticastOptions, SeedResolver, View } from '../api.ts';
import type { GmsConfig } from '../config.ts';
import type { Founding, Input, JoinFailure } from '../protocol/state.ts';
import { gmsError } from '../errors.ts';
import type { JoinDelay } from '../protocol/status.ts';

interface JoiningOptions {
  readonly clock: Clock;
  readonly config: GmsConfig;
  readonly push: (input: Input) => void;
  readonly network: { readonly resolve?: SeedResolver; readonly links: { readonly self: Address } };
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
  #pendingJoin: Resolvers<View> | undefined;
  readonly #delayedRejections = new Set<() => void>();
  /** The first join that has resolved. Seeds that its lookup finds later still reach the machine. */
  #firstJoin: Resolvers<View> | undefined;
  readonly #rejoinWaiters = new Set<Resolvers<View>>();
  /** Numbers the lists of seeds, so that a slow lookup does not replace a newer list. */
  readonly #seedVersions = { given: 0, applied: 0 };
  #pendingLeave: Resolvers<void> | undefined;

  constructor(options: JoiningOptions) {
    this.#options = options;
  }

  get isJoining(): boolean {
    return this.#pendingJoin !== undefined;
  }

  get isLeaving(): boolean {
    return this.#pendingLeave !== undefined;
  }

  join(seeds: readonly string[], options: JoinOptions, lookUp = this.#lookupOf(seeds, options)): Promise<View> {
    const { signal, timeoutMs = this.#options.config.joinTimeoutMs } = options;
    const view = this.#options.view();
    if (this.#pendingJoin !== undefined) return this.#awaitJoin(seeds, signal, options.timeoutMs ?? Infinity);
    if (this.#options.machine.status === 'excluded') return this.#awaitJoin(seeds, signal, timeoutMs);
    if (view !== undefined && this.#delayedRejections.size === 0) return Promise.resolve(view);

    const waiting = withResolvers<View>();
    this.#pendingJoin = waiting;
    this.#seedVersions.given++;
    this.#seedVersions.applied = this.#seedVersions.given;
    const giveUp = (cause: unknown): void => {
      if (this.#pendingJoin !== waiting) return;
      this.failJoin(cause);
      this.#options.push({ type: 'cancel-join' });
    };
    this.#watchDeadline(waiting.promise, {
      signal,
      timeoutMs,
      onAbort: giveUp,
      onTimeout: () => giveUp(this.#timeoutError(seeds, timeoutMs)),
    });
    this.#joinWithLookup(lookUp, waiting).catch(giveUp);
    return waiting.promise;
  }

  /** Waits for a join that this call has not begun. If the call gives up, that join continues. */
  #awaitJoin(seeds: readonly string[], signal: AbortSignal | undefined, timeoutMs: number): Promise<View> {
    const waiting = withResolvers<View>();
    const onTimeout = (): void => waiting.reject(this.#timeoutError(seeds, timeoutMs));
    const forget = (): void => void this.#rejoinWaiters.delete(waiting);
    if (this.#pendingJoin === undefined) this.#rejoinWaiters.add(waiting);
    else this.#pendingJoin.promise.then(waiting.resolve, waiting.reject);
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
    const version = ++this.#seedVersions.given;
    const apply = ({ seeds: addresses }: JoinPlan): void => {
      if (version < this.#seedVersions.applied) return;
      this.#seedVersions.applied = version;
      this.#options.push({ type: 'contacts', addresses });
    };

    const found = this.#lookupOf(seeds, {})((early) => early.seeds.length > 0 && apply(early));
    apply('seeds' in found ? found : await found);
  }

  /**
   * While a lookup is slow, the member asks the seeds that it has, with all its options. It only creates no group meanwhile,
   * because the late seeds may have one.
   */
  async #joinWithLookup(lookUp: SeedLookup, waiting: Resolvers<View>): Promise<void> {
    const { push, network } = this.#options;
    let hasBegun = false;
    const apply = (plan: JoinPlan): void => {
      if (this.#pendingJoin !== waiting && this.#firstJoin !== waiting) return;
      push({ type: hasBegun ? 'seeds' : 'join', ...plan });
      hasBegun = true;
    };

    const found = lookUp(({ seeds, founding }) => {
      if (seeds.every((seed) => seed === network.links.self)) return;
      apply({ seeds, founding: founding && { ...founding, joinOnly: true, foundWith: undefined } });
    });
    apply('seeds' in found ? found : await found); // without a lookup, the join begins in this tick
  }

  #lookupOf(seeds: readonly string[], options: JoinOptions): SeedLookup {
    const { expect, nodes: given, joinOnly } = options;
    const foundWith = options.foundWith?.slice() as Address[] | undefined;
    const { clock } = this.#options;
    const { resolve, links } = this.#options.network;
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
    if (this.#pendingLeave !== undefined) return this.#pendingLeave.promise;
    const waiting = withResolvers<void>();
    this.#pendingLeave = waiting;
    const expire = (): void => this.#options.push({ type: 'leave-overdue' });
    this.#watchDeadline(waiting.promise, { signal, timeoutMs, onAbort: expire, onTimeout: expire });
    this.#options.push({ type: 'leave' });
    return waiting.promise;
  }

  onJoined(): void {
    const view = this.#options.view();
    if (view !== undefined) for (const call of [this.#pendingJoin, ...this.#rejoinWaiters]) call?.resolve(view);
    this.#firstJoin ??= this.#pendingJoin;
    this.#pendingJoin = undefined;
  }

  /**
   * Rejects the running `join`; false if there is none. A member that the group has already added leaves first, because
   * the program may end at the rejection. It would then count as crashed, and block a group of two.
   */
  failJoin(cause: unknown): boolean {
    const { clock, config, machine } = this.#options;
    const waiting = this.#pendingJoin;
    if (waiting === undefined) return false;
    this.#pendingJoin = undefined;

    const reject = (): void => {
      cancel();
      this.#delayedRejections.delete(reject);
      waiting.reject(cause);
    };
    const cancel = clock.wakeAt(clock.now() + config.leaveTimeoutMs, reject);
    if (machine.mustLeaveAt(clock.now())) this.#delayedRejections.add(reject);
    else reject();
    return true;
  }

  /** This member is in no view any more, so failed joins can reject. */
  onOutside(): void {
    for (const reject of this.#delayedRejections) reject();
  }

  /** The member has ended. */
  failAll(cause: GrpError): void {
    this.failJoin(cause);
    this.onOutside();
    for (const call of this.#rejoinWaiters) call.reject(cause);
    this.#pendingLeave?.resolve();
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
