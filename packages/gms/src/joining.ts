import type { Address, Clock, GrpError, Millis } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { resolveEarly } from '@grp/core/edge';
import type { JoinOptions, MulticastOptions, SeedResolver, View } from './api.ts';
import type { GmsConfig } from './config.ts';
import type { Founding, Input, JoinFailure } from './state.ts';
import { gmsError } from './errors.ts';
import type { JoinDelay } from './status.ts';

interface JoiningOptions {
  readonly clock: Clock;
  readonly config: GmsConfig;
  readonly push: (input: Input) => void;
  readonly ports: { readonly resolve?: SeedResolver; readonly links: { readonly self: Address } };
  readonly machine: { mustLeaveAt(now: Millis): boolean };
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
    if (this.#join !== undefined) return this.#join.promise;
    if (view !== undefined && this.#rejections.size === 0) return Promise.resolve(view);

    const waiting = withResolvers<View>();
    this.#join = waiting;
    const giveUp = (cause: unknown): void => {
      if (this.#join !== waiting) return;
      this.failJoin(cause);
      this.#options.push({ type: 'cancel-join' });
    };
    const timeoutError = (): GrpError => {
      const { step, hint } = this.#options.delay();
      return gmsError('GMS_JOIN_TIMEOUT', { context: { timeoutMs, seeds: seeds.join(', '), step }, hint });
    };
    this.#watchDeadline(waiting.promise, {
      signal,
      timeoutMs,
      onAbort: giveUp,
      onTimeout: () => giveUp(timeoutError()),
    });
    this.#follow(lookUp, waiting).catch(giveUp);
    return waiting.promise;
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
    const { expect, nodes = seeds.length + 1, joinOnly } = options;
    const foundWith = options.foundWith?.slice() as Address[] | undefined;
    const founding =
      // oxlint-disable-next-line typescript/no-unnecessary-type-conversion -- the checks accept numeric strings
      expect === undefined ? undefined : { expect: Number(expect), nodes: Number(nodes), joinOnly, foundWith };
    const { clock } = this.#options;
    const { resolve } = this.#options.ports;
    if (resolve === undefined || seeds.length === 0) return () => ({ seeds: seeds as readonly Address[], founding });

    return async (onEarly) => {
      let early: readonly Address[] = [];
      const { addresses, failures } = await resolveEarly({ resolve, clock }, seeds, (found) => {
        early = [...early, ...found.addresses];
        onEarly({ seeds: early, founding });
      });
      if (addresses.length + early.length > 0) return { seeds: addresses.length > 0 ? addresses : early, founding };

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
    if (view !== undefined) this.#join?.resolve(view);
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
    this.#leave?.resolve();
  }

  /** Watches the signal and the timeout of a call until its promise settles. */
  #watchDeadline(promise: Promise<unknown>, deadline: Deadline): void {
    const { signal, timeoutMs, onTimeout } = deadline;
    const { clock } = this.#options;
    const onAbort = (): void => deadline.onAbort(signal?.reason);
    const cancel = clock.wakeAt(clock.now() + timeoutMs, onTimeout);
    if (signal?.aborted === true) onAbort();
    signal?.addEventListener('abort', onAbort, { once: true });
    const cleanUp = (): void => {
      cancel();
      signal?.removeEventListener('abort', onAbort);
    };
    promise.then(cleanUp, cleanUp);
  }
}

/** @param cause what the application threw when it refused the state */
export function failureOf(failure: JoinFailure, cause: unknown): GrpError {
  if (failure.kind === 'state') return gmsError('GMS_STATE_REFUSED', { context: { reason: failure.reason }, cause });
  const advice = failure.reason === 'name-taken' && {
    hint: 'Give this node another name, or stop the other one first.',
  };
  return gmsError('GMS_JOIN_REFUSED', { context: { reason: refusalTexts[failure.reason] }, ...advice });
}
