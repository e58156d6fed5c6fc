import type { Address, Cancel, Clock, GrpError } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { resolveEarly, type EarlySeeds } from '@grp/core/edge';
import type { JoinOptions, MulticastOptions, Receipt, SeedResolver, View } from './api.ts';
import type { GmsConfig } from './config.ts';
import type { Input, JoinFailure } from './state.ts';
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
  /** It is in a group before the application has the view. */
  readonly machine: { readonly foundingId: string | undefined };
  readonly view: () => View | undefined;
  readonly delay: () => JoinDelay;
}

const refusalTexts = {
  'not-a-member': 'nobody there is a member',
  'other-group': 'its name is another one',
  'other-delivery': 'its delivery level is another one',
  full: 'it is full',
} as const;

/** The promises of `join()` and `leave()`, with their deadlines. */
export class Joining {
  readonly #options: JoiningOptions;
  #join: Resolvers<View> | undefined;
  #leave: Resolvers<void> | undefined;

  constructor(options: JoiningOptions) {
    this.#options = options;
  }

  get isJoining(): boolean {
    return this.#join !== undefined;
  }

  get isLeaving(): boolean {
    return this.#leave !== undefined;
  }

  join(seeds: readonly string[], options: JoinOptions): Promise<View> {
    const { signal, timeoutMs, expect, nodes = seeds.length + 1, joinOnly } = options;
    const view = this.#options.view();
    if (this.#join !== undefined) return this.#join.promise;
    if (view !== undefined) return Promise.resolve(view);
    const waiting = withResolvers<View>();
    this.#join = waiting;
    const ms = timeoutMs ?? this.#options.config.joinTimeoutMs;
    const giveUp = (cause: unknown): void => {
      if (this.#join !== waiting) return;
      this.#join = undefined;
      this.#options.push({ type: 'abandon' });
      waiting.reject(cause);
    };
    this.#bound(waiting.promise, signal, ms, giveUp, () => {
      const { step, hint } = this.#options.delay();
      return gmsError('GMS_JOIN_TIMEOUT', { context: { timeoutMs: ms, seeds: seeds.join(', '), step }, hint });
    });
    const foundWith = options.foundWith?.slice() as Address[] | undefined;
    const founding =
      expect === undefined ? undefined : { expect: countOf(expect), nodes: countOf(nodes), joinOnly, foundWith };
    const ask = (addresses: readonly Address[]): void =>
      this.#options.push({ type: 'join', seeds: addresses, founding });
    const { resolve } = this.#options.ports;
    if (resolve === undefined || seeds.length === 0) ask(seeds as readonly Address[]);
    else
      void (async () => {
        const { addresses, failures } = await this.#lookUp(seeds, resolve, waiting);
        if (this.#join !== waiting || this.#options.machine.foundingId !== undefined) return;
        if (addresses.length > 0) return ask(addresses);
        const problems = failures.map(({ seed, message }) => `${seed} (${message})`).join(', ');
        giveUp(gmsError('GMS_SEEDS_INVALID', { context: { problems } }));
      })().catch(giveUp);
    return waiting.promise;
  }

  /**
   * While a lookup is slow, the member asks the seeds that it has. It creates no group meanwhile, because the late seeds
   * may have one.
   */
  async #lookUp(seeds: readonly string[], resolve: SeedResolver, waiting: Resolvers<View>): ReturnType<SeedResolver> {
    const { clock, push, ports, machine } = this.#options;
    const early: Address[] = [];
    const onEarly = ({ addresses }: EarlySeeds): void => {
      const isFirst = early.length === 0;
      if (this.#join === waiting) early.push(...addresses.filter((address) => address !== ports.links.self));
      if (this.#join !== waiting || early.length === 0) return;
      push(
        isFirst
          ? { type: 'join', seeds: [...early], founding: undefined }
          : { type: 'contacts', addresses: [...early] },
      );
    };
    const found = await resolveEarly({ resolve, clock }, seeds, onEarly);

    if (early.length === 0) return found;
    if (machine.foundingId !== undefined) push({ type: 'contacts', addresses: found.addresses });
    else if (this.#join === waiting) push({ type: 'abandon' });
    return found;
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
    this.#join = undefined;
  }

  /** False: no call of `join` waits. */
  failJoin(cause: GrpError): boolean {
    const waiting = this.#join;
    this.#join = undefined;
    waiting?.reject(cause);
    return waiting !== undefined;
  }

  /** The member has ended. */
  failAll(cause: GrpError): void {
    this.failJoin(cause);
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
  return gmsError('GMS_JOIN_REFUSED', { context: { reason: refusalTexts[failure.reason] } });
}

function countOf(given: number | string): number {
  return Number(given);
}
