// Bridges the application's asynchronous calls (join, leave, queries and key management) to the protocol's state
// machine, which knows nothing about promises.
//
// Each call except `leave` gets a number, its "ticket", which goes to the machine with the input. The machine's result
// carries the same ticket, and `SwimNode` passes it to `settle` or `fail` to complete the call's promise.
//
// A join is the complicated case, because its "seeds", the members to contact, may be host names that need DNS lookups
// first. Normally the machine gets all addresses together, in the "main join". If the lookup is slow, the addresses
// found so far are contacted in "early joins", which have their own tickets, so that one slow name does not hold up a
// join that another seed could complete.
import { formatAddress, type Address, type Cancel, type Clock } from '@grp/core';
import { tryParseAddress, withResolvers, type Resolvers, resolveEarly } from '@grp/core/internal';
import type { JoinResult, KeyReport, QueryOptions, QueryResult } from '../api.ts';
import type { Effect, Input } from '../protocol/effects.ts';
import { swimError } from '../errors.ts';
import type { ResolvedSeeds, SeedResolver } from '../config.ts';

/** With this many tickets pending, further calls fail with SWIM_BUSY. */
const requestsMax = 1_024;
/** The default port of memberlist, for seeds without one. */
const defaultPort = 7_946;
/** Why a seed has failed if its lookup was still running when the join ended. */
const dnsSilentReason = 'the name service has not responded';

type Joined = Extract<Effect, { type: 'joined' }>;

/** The state of one call of `contact`. */
interface Attempt {
  readonly seeds: readonly string[];
  readonly signal: AbortSignal | undefined;
  /** The member is looking for missing seeds by itself, not on behalf of the application (joiner.ts). */
  readonly isBackground: boolean;
  /** The seeds whose lookup has failed. */
  failures: ResolvedSeeds['failures'];
  /** The seeds whose lookup is slow and has not finished yet. */
  unresolved: readonly string[];
  /** The addresses that early joins have contacted. */
  readonly early: Address[];
  readonly earlyTickets: number[];
  /** An early join has succeeded and has resolved the call. */
  hasJoinedEarly: boolean;
}

/** The application's calls that are waiting for a result from the machine. */
export class Requests {
  readonly #clock: Clock;
  /** Passes an input to the machine. Returns false if its inbox is full or it has stopped. */
  readonly #toMachine: (input: Input) => boolean;
  readonly #resolve: SeedResolver | undefined;
  /** The pending calls and early joins, by ticket. */
  readonly #waiting = new Map<number, Pick<Resolvers<unknown>, 'resolve' | 'reject'>>();
  #lastTicket = 0;
  /** Set by `failAll`, when the member stops. */
  #isStopped = false;
  /** Ends the wait of `leave`, if there is one. */
  #onLeft: () => void = () => {};

  constructor(clock: Clock, toMachine: (input: Input) => boolean, resolve: SeedResolver | undefined) {
    this.#clock = clock;
    this.#toMachine = toMachine;
    this.#resolve = resolve;
  }

  /** Whether no ticket is pending. */
  get isIdle(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Looks up the seeds and exchanges member lists with them. Returns which seeds responded and which failed, even if
   * all of them failed (see `checkJoined`). `timeoutMs` includes the lookup.
   *
   * If the lookup is slow, a successful early join ends the call. The remaining seeds are still contacted once their
   * addresses are known.
   */
  async contact(
    seeds: readonly string[],
    { timeoutMs, signal, isBackground }: { timeoutMs: number; signal: AbortSignal | undefined; isBackground: boolean },
  ) {
    const attempt: Attempt = {
      seeds,
      signal,
      isBackground,
      failures: [],
      unresolved: [],
      early: [],
      earlyTickets: [],
      hasJoinedEarly: false,
    };
    let cancelTimer: Cancel = () => {};
    const joined = this.#startCall<Joined>((ticket) => {
      cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () => this.#endJoin(ticket, attempt, timeoutMs));
      if (this.#resolve === undefined) this.#dial(ticket, attempt, resolveLiteral(seeds));
      else this.#lookUpAndDial(ticket, attempt, this.#resolve).catch((cause: Error) => this.fail(ticket, cause));
    }, signal);

    const { contacted, failed } = await joined.finally(cancelTimer);
    const unreached = failed.map(({ address, reason }) => ({ seed: address, code: 'SWIM_SEED', message: reason }));
    const unresolved = attempt.unresolved.map((seed) => ({ seed, code: 'SEED_TIMEOUT', message: dnsSilentReason }));
    return { contacted, failed: [...attempt.failures, ...unresolved, ...unreached] };
  }

  /**
   * Looks up the seeds, and then starts the main join. While a slow lookup runs, its partial results start early joins.
   */
  async #lookUpAndDial(ticket: number, attempt: Attempt, resolve: SeedResolver): Promise<void> {
    const resolved = await resolveEarly({ resolve, clock: this.#clock }, attempt.seeds, ({ addresses, pending }) => {
      attempt.unresolved = pending;
      if (addresses.length > 0 && this.#isWanted(ticket, attempt)) this.#dialEarly(ticket, attempt, addresses);
    });
    this.#dial(ticket, attempt, resolved);
  }

  /**
   * Whether to contact the addresses that a lookup has just found. They are wanted while the call is pending, and after
   * an early join has resolved it, but not if the call has timed out or was aborted, or the member has stopped.
   */
  #isWanted(ticket: number, { hasJoinedEarly, signal }: Attempt): boolean {
    return this.#waiting.has(ticket) || (hasJoinedEarly && signal?.aborted !== true && !this.#isStopped);
  }

  /** Starts the main join once the whole lookup has finished. */
  #dial(ticket: number, attempt: Attempt, { addresses, failures }: ResolvedSeeds): void {
    attempt.failures = failures;
    attempt.unresolved = [];
    if (!this.#isWanted(ticket, attempt)) return;
    const rest = attempt.hasJoinedEarly ? addresses.filter((address) => !attempt.early.includes(address)) : addresses;
    this.#push({ type: 'join', ticket, addresses: rest, isBackground: attempt.isBackground });
  }

  /**
   * Starts an early join. Its failure does not end the call. If no early join succeeds, `#dial` tries these addresses
   * again together with the rest, so that the result lists every seed that failed.
   */
  #dialEarly(ticket: number, attempt: Attempt, addresses: readonly Address[]): void {
    attempt.early.push(...addresses);
    const onJoined = (joined: Joined): void => {
      if (joined.contacted.length === 0 || !this.#waiting.has(ticket)) return;
      attempt.hasJoinedEarly = true;
      this.settle(ticket, joined);
    };

    const earlyTicket = ++this.#lastTicket;
    attempt.earlyTickets.push(earlyTicket);
    // A rejection can be ignored here, because the call reports errors through its own ticket.
    this.#waiting.set(earlyTicket, { resolve: (joined) => onJoined(joined as Joined), reject() {} });
    this.#push({ type: 'join', ticket: earlyTicket, addresses, isBackground: attempt.isBackground });
  }

  /** Resolves when the machine has notified the other members, after `timeoutMs`, or when `signal` aborts. */
  leave(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        signal?.removeEventListener('abort', end);
        resolve();
      };
      const cancel = this.#clock.wakeAt(this.#clock.now() + timeoutMs, end);
      this.#onLeft = end;
      signal?.addEventListener('abort', end, { once: true });
      if (signal?.aborted === true) end();
    });
  }

  /** Called when the machine has finished announcing the leave. */
  onLeft(): void {
    this.#onLeft();
  }

  query(name: string, options: QueryOptions): Promise<QueryResult> {
    const cancel = (ticket: number): void => void this.#toMachine({ type: 'cancel-query', ticket });
    return this.#startCall((ticket) => this.#push({ type: 'ask', ticket, name, options }), options.signal, cancel);
  }

  manageKeys(action: 'list' | 'install' | 'use' | 'remove', key: Uint8Array | undefined): Promise<KeyReport> {
    return this.#startCall((ticket) => this.#push({ type: 'manage-keys', ticket, action, key }));
  }

  /** Resolves the promise with this ticket. An unknown ticket is ignored, because its call has already ended. */
  settle(ticket: number, value: unknown): void {
    this.#waiting.get(ticket)?.resolve(value);
    this.#waiting.delete(ticket);
  }

  fail(ticket: number, error: Error): void {
    this.#waiting.get(ticket)?.reject(error);
    this.#waiting.delete(ticket);
  }

  /** Rejects all pending calls because the member is stopping. A pending `leave` resolves instead. */
  failAll(error: Error): void {
    this.#isStopped = true;
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
    this.#onLeft();
  }

  /**
   * Ends a join that has timed out. Normally the machine responds to `end-join` immediately, and settles the call with
   * the seeds that have responded so far, so the `fail` below does nothing. The machine cannot do that while the lookup
   * is still running, or while it is checking whether another member has this node's name. Then the join fails here.
   */
  #endJoin(ticket: number, attempt: Attempt, timeoutMs: number): void {
    const reason = `no response within ${timeoutMs} ms`;
    // End the early joins too. One of them may have reached a seed, and only be waiting for another that is silent.
    for (const pending of [...attempt.earlyTickets, ticket]) this.#push({ type: 'end-join', ticket: pending, reason });

    const reasonOf = (seed: string): string => (attempt.unresolved.includes(seed) ? dnsSilentReason : reason);
    this.fail(ticket, joinFailed(attempt.seeds.map((seed) => `${seed} (${reasonOf(seed)})`)));
  }

  /**
   * Creates a ticket and returns the promise for it. `send` must pass the ticket to the machine, now or later. If
   * `signal` aborts, the promise is rejected and `cancel` is called with the ticket.
   */
  async #startCall<Result>(
    send: (ticket: number) => void,
    signal?: AbortSignal,
    cancel?: (ticket: number) => void,
  ): Promise<Result> {
    if (this.#waiting.size >= requestsMax) throw swimError('SWIM_BUSY', { context: { what: 'requests' } });
    const ticket = ++this.#lastTicket;
    const result = withResolvers<unknown>();
    const onAbort = (): void => {
      this.fail(ticket, typeof signal?.reason?.message === 'string' ? signal.reason : new Error('aborted'));
      cancel?.(ticket);
    };
    this.#waiting.set(ticket, result);
    signal?.addEventListener('abort', onAbort, { once: true });
    if (signal?.aborted === true) onAbort();
    else send(ticket);
    return result.promise.finally(() => signal?.removeEventListener('abort', onAbort)) as Promise<Result>;
  }

  /** Passes an input to the machine, and fails its ticket if the machine does not accept it. */
  #push(input: Extract<Input, { type: 'join' | 'end-join' | 'ask' | 'manage-keys' }>): void {
    if (!this.#toMachine(input)) this.fail(input.ticket, swimError('SWIM_BUSY', { context: { what: 'inputs' } }));
  }
}

/**
 * Returns the result of a join, or throws if all of its seeds have failed.
 * @throws GrpError SWIM_JOIN_FAILED
 */
export function checkJoined(result: JoinResult): JoinResult {
  const { contacted, failed } = result;
  // A list of seeds that names only this node itself is fine: the first node of a cluster has no one to contact.
  if (contacted.length === 0 && failed.length > 0) {
    throw joinFailed(failed.map(({ seed, message }) => `${seed} (${message})`));
  }
  return result;
}

function joinFailed(seeds: readonly string[]): Error {
  return swimError('SWIM_JOIN_FAILED', { context: { seeds: seeds.join(', ') } });
}

/** Parses the seeds as addresses without any lookup, for a member that has no `SeedResolver`. */
export function resolveLiteral(seeds: readonly string[]): ResolvedSeeds {
  const addresses: Address[] = [];
  const failures: ResolvedSeeds['failures'][number][] = [];
  for (const seed of seeds) {
    const parsed = tryParseAddress(seed, defaultPort);
    if (parsed === undefined) failures.push({ seed, code: 'ADDRESS_INVALID', message: 'is not host:port' });
    else addresses.push(formatAddress(parsed.host, parsed.port));
  }
  return { addresses, failures };
}
