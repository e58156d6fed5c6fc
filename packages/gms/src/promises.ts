import type { Address, Cancel, Clock, GrpError, Millis } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { resolveEarly } from '@grp/core/edge';
import type { JoinOptions, MulticastOptions, Receipt, SeedResolver, View } from './api.ts';
import type { GmsConfig } from './config.ts';
import type { Founding, Input, JoinFailure } from './state.ts';
import { gmsError } from './errors.ts';
import type { JoinDelay } from './status.ts';

interface Pending {
  readonly number: number;
  readonly resolve: (receipt: Receipt) => void;
  readonly reject: (cause: unknown) => void;
  readonly cleanUp: () => void;
}

/** Multicasts that wait for their delivery, in the order of their request numbers. */
export class Receipts {
  readonly #clock: Clock;
  #pending: (Pending | undefined)[] = [];
  #head = 0;
  count = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when request `number` is delivered here. */
  wait(number: number, { signal, timeoutMs }: MulticastOptions = {}): Promise<Receipt> {
    return new Promise((resolve, reject) => {
      let cancelTimer: Cancel = () => {};
      const giveUp = (cause: unknown): void => this.#giveUp(number, cause);
      const onAbort = (): void => giveUp(signal?.reason);
      const cleanUp = (): void => {
        cancelTimer();
        signal?.removeEventListener('abort', onAbort);
      };
      this.#pending.push({ number, resolve, reject, cleanUp });
      this.count++;
      signal?.addEventListener('abort', onAbort, { once: true });
      if (timeoutMs !== undefined)
        cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () =>
          giveUp(gmsError('GMS_TIMEOUT', { context: { timeoutMs } })),
        );
    });
  }

  /** Own requests `first` … `first + count − 1` were delivered, the first of them as message `sequence`. */
  delivered(first: number, count: number, sequence: number, view: number): void {
    for (let entry = this.#peek(); entry !== undefined && entry.number < first + count; entry = this.#peek()) {
      this.#take(entry);
      if (entry.number >= first) entry.resolve({ sequence: sequence + entry.number - first, view });
      else entry.reject(gmsError('GMS_OUTCOME_UNKNOWN', { context: { reason: 'it was delivered while it was away' } }));
    }
  }

  /** Rejects requests before `next`. The received state may contain them, but their position in the order is unknown. */
  covered(next: number, cause: GrpError): void {
    for (let entry = this.#peek(); entry !== undefined && entry.number < next; entry = this.#peek()) {
      this.#take(entry);
      entry.reject(cause);
    }
  }

  rejectAll(cause: GrpError): void {
    this.covered(Infinity, cause);
  }

  #peek(): Pending | undefined {
    while (this.#head < this.#pending.length && this.#pending[this.#head] === undefined) this.#head++;
    // The list of a sender that always has a multicast on its way never becomes empty.
    if (this.#head * 2 > this.#pending.length) {
      this.#pending = this.#pending.slice(this.#head);
      this.#head = 0;
    }
    return this.#pending[this.#head];
  }

  #take(entry: Pending): void {
    this.#pending[this.#head++] = undefined;
    this.count--;
    entry.cleanUp();
  }

  #giveUp(number: number, cause: unknown): void {
    const index = this.#pending.findIndex((entry) => entry?.number === number);
    const entry = this.#pending[index];
    if (entry === undefined) return;
    this.#pending[index] = undefined;
    this.count--;
    entry.cleanUp();
    entry.reject(cause);
  }
}

interface JoiningOptions {
  readonly clock: Clock;
  readonly config: GmsConfig;
  readonly push: (input: Input) => void;
  readonly ports: { readonly resolve?: SeedResolver; readonly links: { readonly self: Address } };
  readonly machine: { mustLeaveAt(now: Millis): boolean };
  readonly view: () => View | undefined;
  readonly delay: () => JoinDelay;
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

/** The promises of `join()` and `leave()`, with their deadlines. */
export class Joining {
  readonly #options: JoiningOptions;
  #join: Resolvers<View> | undefined;
  /** The join that has resolved. Its lookup may still run. */
  #succeeded: Resolvers<View> | undefined;
  #leave: Resolvers<void> | undefined;
  /** Each rejects a join that has failed, and whose member still leaves. */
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
    this.#bound(waiting.promise, signal, timeoutMs, giveUp, () => {
      const { step, hint } = this.#options.delay();
      return gmsError('GMS_JOIN_TIMEOUT', { context: { timeoutMs, seeds: seeds.join(', '), step }, hint });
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
      expect === undefined ? undefined : { expect: countOf(expect), nodes: countOf(nodes), joinOnly, foundWith };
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
    this.#bound(
      waiting.promise,
      signal,
      timeoutMs,
      () => this.#options.push({ type: 'abandon' }),
      () => undefined,
    );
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
   * The program may end as soon as `join` rejects. A member that the group has added would then count as crashed, and block
   * a group of two. So it leaves first. False: no call of `join` waits.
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

  /** No group counts this member. */
  onOutside(): void {
    for (const reject of this.#rejections) reject();
  }

  /** The member has ended. */
  failAll(cause: GrpError): void {
    this.failJoin(cause);
    this.onOutside();
    this.#leave?.resolve();
  }

  #bound(
    promise: Promise<unknown>,
    signal: AbortSignal | undefined,
    ms: number,
    giveUp: (cause: unknown) => void,
    timeout: () => GrpError | undefined,
  ): void {
    const { clock } = this.#options;
    const onAbort = (): void => giveUp(signal?.reason);
    const cancel: Cancel = clock.wakeAt(clock.now() + ms, () => giveUp(timeout()));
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

function countOf(given: number | string): number {
  return Number(given);
}
