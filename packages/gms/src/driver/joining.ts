// Manages the promises of `join()` and `leave()`, with their timeouts, abort signals and seed lookups. The protocol
// itself runs in the member's state machine (views/lifecycle.ts). `GroupNode` (group.ts) passes the application's calls
// to this file, which turns them into inputs for the machine, and settles them when the machine reports an outcome.
//
// A "seed" is a host name or address at which a member of the group may be running. Seeds are looked up (resolved to
// addresses) first. With the option `expect`, a member that finds no group there may create ("found") one itself.
//
// A join is in one of three states:
// - Pending (`#pendingJoin`): the member is looking for the group or receiving its state. Further calls of `join()`
//   share this attempt. `onJoined` resolves it, and `failJoin` fails it.
// - Failing (`#delayedRejections`): the join has failed, but the group may already have added this member, so the
//   member leaves before the call rejects. The call rejects at `onOutside`, or after `leaveTimeoutMs` at the latest. A
//   join that has nothing to leave skips this state.
// - Resolved (`#firstJoin`): the caller has its view, although the seed lookup may still be running.
//
// At most one join is pending, but it can begin while earlier ones are still failing. A member that the group has
// excluded rejoins by itself, so a call of `join()` during that time only waits for the result (`#rejoinWaiters`).
import type { Address, Clock, GrpError, Millis } from '@grp/core';
import { withResolvers, type Resolvers, resolveEarly } from '@grp/core/internal';
import type { GroupStatus, JoinOptions, MulticastOptions, SeedResolver, View } from '../api.ts';
import type { GmsConfig } from '../config.ts';
import type { Founding, Input, JoinFailure } from '../protocol/state.ts';
import { gmsError } from '../errors.ts';
import type { JoinDelay } from '../protocol/status.ts';
import { plainFounding } from '../views/founding.ts';

interface JoiningOptions {
  readonly clock: Clock;
  readonly config: GmsConfig;
  /** Passes an input to the state machine. */
  readonly push: (input: Input) => void;
  readonly network: { readonly resolve?: SeedResolver; readonly links: { readonly self: Address } };
  /** `mustLeaveAt` says whether the group has added this member, or soon may, and is able to confirm a leave. */
  readonly machine: { readonly status: GroupStatus; mustLeaveAt(now: Millis): boolean };
  /** Returns the last view that the application has seen. */
  readonly view: () => View | undefined;
  /** Describes the step at which the join is stuck, for the timeout error. */
  readonly delay: () => JoinDelay;
}

interface Deadline {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number;
  readonly onAbort: (reason: unknown) => void;
  readonly onTimeout: () => void;
}

/** The addresses that a joining member contacts, and the conditions under which it may create the group itself. */
export interface JoinPlan {
  readonly seeds: readonly Address[];
  readonly founding: Founding;
}

/**
 * Resolves the seeds to addresses. If that is slow, it calls `onEarly` in the meantime, each time with a plan that has
 * all the addresses found so far.
 */
export type SeedLookup = (onEarly: (plan: JoinPlan) => void) => JoinPlan | Promise<JoinPlan>;

/** For each reason why a group refuses a join, the text for GMS_JOIN_REFUSED. */
const refusalTexts = {
  'not-a-member': 'nobody there is a member',
  'other-group': 'its name is another one',
  'other-delivery': 'its delivery level is another one',
  full: 'it is full',
  'name-taken': 'a running member already has its name',
} as const;

/** Tracks one member's unfinished calls of `join()` and `leave()`. */
export class Joining {
  readonly #options: JoiningOptions;
  #pendingJoin: Resolvers<View> | undefined;
  readonly #delayedRejections = new Set<() => void>();
  /** The first join that has resolved. Seeds that its lookup finds later still reach the machine. */
  #firstJoin: Resolvers<View> | undefined;
  readonly #rejoinWaiters = new Set<Resolvers<View>>();
  /**
   * Prevents a slow lookup in `learn` from overwriting a newer list of seeds. Each call of `learn` and each new join
   * gets a version number. `given` is the last version that was handed out, and `applied` is the newest one in use.
   */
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

  /** Starts a join, or waits for the join that is in progress. If the member has already joined, returns its view. */
  join(seeds: readonly string[], options: JoinOptions, lookUp = this.#lookupOf(seeds, options)): Promise<View> {
    const { signal, timeoutMs = this.#options.config.joinTimeoutMs } = options;
    const view = this.#options.view();
    // The pending join has a deadline of its own, so a second caller does not need the default timeout.
    if (this.#pendingJoin !== undefined) return this.#awaitJoin(seeds, signal, options.timeoutMs ?? Infinity);
    if (this.#options.machine.status === 'excluded') return this.#awaitJoin(seeds, signal, timeoutMs);
    // While an earlier join is failing, the member is about to leave, so its view is not a valid result.
    if (view !== undefined && this.#delayedRejections.size === 0) return Promise.resolve(view);

    const waiting = withResolvers<View>();
    this.#pendingJoin = waiting;
    // This join's seeds supersede those of any call of `learn` whose lookup is still running.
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

  /** Waits for a join that this call did not start. A timeout or an abort rejects only this call, not the join. */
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

  /**
   * Looks up new seeds and replaces the current ones with them.
   * @throws GrpError GMS_SEEDS_INVALID
   */
  async learn(seeds: readonly string[]): Promise<void> {
    const version = ++this.#seedVersions.given;
    const apply = ({ seeds: addresses }: JoinPlan): void => {
      if (version < this.#seedVersions.applied) return;
      this.#seedVersions.applied = version;
      this.#options.push({ type: 'contacts', addresses });
    };

    const planOrPromise = this.#lookupOf(seeds, {})((early) => early.seeds.length > 0 && apply(early));
    apply('seeds' in planOrPromise ? planOrPromise : await planOrPromise);
  }

  /**
   * Runs the seed lookup and starts the join. If the lookup is slow, the join starts early with the addresses found so
   * far, and is updated as more arrive. An early plan keeps options such as `expect`, but does not let the member
   * create the group, because a seed that is still unresolved may already belong to one.
   */
  async #joinWithLookup(lookUp: SeedLookup, waiting: Resolvers<View>): Promise<void> {
    const { push, network } = this.#options;
    let hasBegun = false;
    const apply = (plan: JoinPlan): void => {
      if (this.#pendingJoin !== waiting && this.#firstJoin !== waiting) return;
      push({ type: hasBegun ? 'seeds' : 'join', ...plan });
      hasBegun = true;
    };

    const planOrPromise = lookUp(({ seeds, founding }) => {
      if (seeds.every((seed) => seed === network.links.self)) return;
      apply({ seeds, founding: { ...founding, joinOnly: true, foundWith: undefined } });
    });
    // Avoid `await` if the plan is already there, so that the join starts synchronously.
    apply('seeds' in planOrPromise ? planOrPromise : await planOrPromise);
  }

  /** Creates the default lookup, which uses the `resolve` port. Without that port, the seeds are used as addresses. */
  #lookupOf(seeds: readonly string[], options: JoinOptions): SeedLookup {
    const { expect, nodes: nodesOption, joinOnly } = options;
    const foundWith = options.foundWith?.slice() as Address[] | undefined;
    const { clock } = this.#options;
    const { resolve, links } = this.#options.network;
    // `unknownCount` is the number of seeds that have no address, or none yet. Each is assumed to be one more node.
    const planOf = (addresses: readonly Address[], unknownCount: number): JoinPlan => {
      if (expect === undefined) return { seeds: addresses, founding: plainFounding(links.self, addresses) };
      const nodes = nodesOption ?? unknownCount + countNodes(links.self, addresses, new Set(seeds).size - unknownCount);
      // oxlint-disable-next-line typescript/no-unnecessary-type-conversion -- the checks accept numeric strings
      const founding = { expect: Number(expect), nodes: Number(nodes), joinOnly, foundWith };
      return { seeds: addresses, founding };
    };
    if (resolve === undefined || seeds.length === 0) return () => planOf(seeds as readonly Address[], 0);

    return async (onEarly) => {
      let early: readonly Address[] = [];
      const { addresses, failures } = await resolveEarly({ resolve, clock }, seeds, (progress) => {
        early = [...early, ...progress.addresses];
        onEarly(planOf(early, progress.pending.length));
      });
      if (addresses.length + early.length > 0) return planOf(addresses.length > 0 ? addresses : early, failures.length);

      const problems = failures.map(({ seed, message }) => `${seed} (${message})`).join(', ');
      throw gmsError('GMS_SEEDS_INVALID', { context: { problems } });
    };
  }

  /**
   * Starts a graceful leave. The promise never rejects. A timeout or an abort tells the machine that the leave is
   * overdue, and the member then ends even if the others don't confirm the leave.
   */
  leave({ signal, timeoutMs = 0 }: MulticastOptions): Promise<void> {
    if (this.#pendingLeave !== undefined) return this.#pendingLeave.promise;
    const waiting = withResolvers<void>();
    this.#pendingLeave = waiting;
    const expire = (): void => this.#options.push({ type: 'leave-overdue' });
    this.#watchDeadline(waiting.promise, { signal, timeoutMs, onAbort: expire, onTimeout: expire });
    this.#options.push({ type: 'leave' });
    return waiting.promise;
  }

  /** Called when the member has joined or rejoined. Resolves all waiting calls of `join()`. */
  onJoined(): void {
    const view = this.#options.view();
    if (view !== undefined) for (const call of [this.#pendingJoin, ...this.#rejoinWaiters]) call?.resolve(view);
    this.#firstJoin ??= this.#pendingJoin;
    this.#pendingJoin = undefined;
  }

  /**
   * Fails the pending join. Returns false if there is none.
   *
   * If the group may already have added this member, the rejection is delayed until the member has left. The
   * application may exit as soon as `join()` rejects. The others would treat that as a crash, and in a group of two,
   * the survivor would be blocked without a majority.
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

  /** Called when there is no group left to leave. Rejects the joins that were waiting for that. */
  onOutside(): void {
    for (const reject of this.#delayedRejections) reject();
  }

  /** Called when the member has left or was closed. Rejects every `join()`, and resolves a waiting `leave()`. */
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

/**
 * Estimates the number of nodes, including this one, from the `addresses` that `seedCount` seeds resolved to.
 *
 * Counting addresses would overestimate, because a host name can resolve to both an IPv4 and an IPv6 address of the
 * same node. Counting seeds would underestimate, because one name can stand for many nodes. So this takes the largest
 * of three counts: the nodes that the seeds name, the IPv4 addresses, and the IPv6 addresses.
 */
function countNodes(self: Address, addresses: readonly Address[], seedCount: number): number {
  const all = [...new Set([self, ...addresses])];
  const ipv6Count = all.filter((address) => address.startsWith('[')).length;
  const namedCount = Math.min(all.length, addresses.includes(self) ? seedCount : seedCount + 1);
  return Math.max(namedCount, ipv6Count, all.length - ipv6Count);
}

/**
 * Converts the machine's reason for a failed join into the error for the application.
 * @param cause what the application threw, if it refused to restore the group's state
 */
export function failureOf(failure: JoinFailure, cause: unknown): GrpError {
  if (failure.kind === 'state') return gmsError('GMS_STATE_REFUSED', { context: { reason: failure.reason }, cause });
  const advice = failure.reason === 'name-taken' && {
    hint: 'Give this node another name, or stop the other one first.',
  };
  return gmsError('GMS_JOIN_REFUSED', { context: { reason: refusalTexts[failure.reason] }, ...advice });
}
