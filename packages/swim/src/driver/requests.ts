import { formatAddress, tryParseAddress, type Address, type Cancel, type Clock } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { resolveEarly } from '@grp/core/edge';
import type { JoinResult, KeyReport, QueryOptions, QueryResult } from '../api.ts';
import type { Effect, Input } from '../protocol/effects.ts';
import { swimError } from '../errors.ts';
import type { ResolvedSeeds, SeedResolver } from '../config.ts';

const requestsMax = 1_024;
/** The default port of memberlist, for seeds without one. */
const defaultPort = 7_946;
const silentNames = 'the name service has not responded';

type Joined = Extract<Effect, { type: 'joined' }>;

/** One call of `contact`. */
interface Attempt {
  readonly seeds: readonly string[];
  readonly signal: AbortSignal | undefined;
  readonly isBackground: boolean;
  failures: ResolvedSeeds['failures'];
  /** The seeds whose lookup is slow. */
  unresolved: readonly string[];
  /** The addresses that were contacted meanwhile, and the tickets of these joins. */
  readonly early: Address[];
  readonly earlyTickets: number[];
  hasJoinedEarly: boolean;
}

/** Promises of the application that wait for the machine. Each has a deadline, and their number is limited. */
export class Requests {
  readonly #clock: Clock;
  /** False: too many inputs are waiting. */
  readonly #toMachine: (input: Input) => boolean;
  readonly #resolve: SeedResolver | undefined;
  readonly #waiting = new Map<number, Pick<Resolvers<unknown>, 'resolve' | 'reject'>>();
  #ticket = 0;
  #isOver = false;
  #onLeft: () => void = () => {};

  constructor(clock: Clock, toMachine: (input: Input) => boolean, resolve: SeedResolver | undefined) {
    this.#clock = clock;
    this.#toMachine = toMachine;
    this.#resolve = resolve;
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Contacts the seeds: addresses at once, and names after a lookup. `timeoutMs` includes the lookup. If it is slow,
   * the response of another seed ends the call, and the late seeds are still contacted.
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
    const joined = this.#ask<Joined>((ticket) => {
      cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () => this.#endJoin(ticket, attempt, timeoutMs));
      if (this.#resolve === undefined) this.#dial(ticket, attempt, resolveLiteral(seeds));
      else this.#lookUpAndDial(ticket, attempt, this.#resolve).catch((cause: Error) => this.fail(ticket, cause));
    }, signal);

    const { contacted, failed } = await joined.finally(cancelTimer);
    const unreached = failed.map(({ address, reason }) => ({ seed: address, code: 'SWIM_SEED', message: reason }));
    const unresolved = attempt.unresolved.map((seed) => ({ seed, code: 'SEED_TIMEOUT', message: silentNames }));
    return { contacted, failed: [...attempt.failures, ...unresolved, ...unreached] };
  }

  async #lookUpAndDial(ticket: number, attempt: Attempt, resolve: SeedResolver): Promise<void> {
    const resolved = await resolveEarly({ resolve, clock: this.#clock }, attempt.seeds, ({ addresses, pending }) => {
      attempt.unresolved = pending;
      if (addresses.length > 0 && this.#isWanted(ticket, attempt)) this.#dialEarly(ticket, attempt, addresses);
    });
    this.#dial(ticket, attempt, resolved);
  }

  /** The caller may have given up while names were resolved. */
  #isWanted(ticket: number, { hasJoinedEarly, signal }: Attempt): boolean {
    return this.#waiting.has(ticket) || (hasJoinedEarly && signal?.aborted !== true && !this.#isOver);
  }

  #dial(ticket: number, attempt: Attempt, { addresses, failures }: ResolvedSeeds): void {
    attempt.failures = failures;
    attempt.unresolved = [];
    if (!this.#isWanted(ticket, attempt)) return;
    const rest = attempt.hasJoinedEarly ? addresses.filter((address) => !attempt.early.includes(address)) : addresses;
    this.#push({ type: 'join', ticket, addresses: rest, isBackground: attempt.isBackground });
  }

  /** If none of these addresses responds, they are tried again with the others, so that the result has each failure. */
  #dialEarly(ticket: number, attempt: Attempt, addresses: readonly Address[]): void {
    attempt.early.push(...addresses);
    const onJoined = (joined: Joined): void => {
      if (joined.contacted.length === 0 || !this.#waiting.has(ticket)) return;
      attempt.hasJoinedEarly = true;
      this.settle(ticket, joined);
    };

    const own = ++this.#ticket;
    attempt.earlyTickets.push(own);
    this.#waiting.set(own, { resolve: (joined) => onJoined(joined as Joined), reject() {} }); // the call gets errors, too
    this.#push({ type: 'join', ticket: own, addresses, isBackground: attempt.isBackground });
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

  onLeft(): void {
    this.#onLeft();
  }

  query(name: string, options: QueryOptions): Promise<QueryResult> {
    const cancel = (ticket: number): void => void this.#toMachine({ type: 'cancel-query', ticket });
    return this.#ask((ticket) => this.#push({ type: 'ask', ticket, name, options }), options.signal, cancel);
  }

  manageKeys(action: 'list' | 'install' | 'use' | 'remove', key: Uint8Array | undefined): Promise<KeyReport> {
    return this.#ask((ticket) => this.#push({ type: 'manage-keys', ticket, action, key }));
  }

  /** Resolves the promise with this ticket. Unknown tickets have timed out. */
  settle(ticket: number, value: unknown): void {
    this.#waiting.get(ticket)?.resolve(value);
    this.#waiting.delete(ticket);
  }

  fail(ticket: number, error: Error): void {
    this.#waiting.get(ticket)?.reject(error);
    this.#waiting.delete(ticket);
  }

  failAll(error: Error): void {
    this.#isOver = true;
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
    this.#onLeft();
  }

  /**
   * Ends a join at its timeout. The machine settles it with the seeds that have responded. It cannot while names are
   * looked up, or while another member may have this node's name; then the join fails here.
   */
  #endJoin(ticket: number, attempt: Attempt, timeoutMs: number): void {
    const reason = `no response within ${timeoutMs} ms`;
    // One early address may have responded while another one is silent.
    for (const one of [...attempt.earlyTickets, ticket]) this.#push({ type: 'end-join', ticket: one, reason });

    const reasonOf = (seed: string): string => (attempt.unresolved.includes(seed) ? silentNames : reason);
    this.fail(ticket, joinFailed(attempt.seeds.map((seed) => `${seed} (${reasonOf(seed)})`)));
  }

  /** Passes the ticket of a promise to `send`, which calls the machine now or later, and after an abort to `cancel`. */
  async #ask<Result>(
    send: (ticket: number) => void,
    signal?: AbortSignal,
    cancel?: (ticket: number) => void,
  ): Promise<Result> {
    if (this.#waiting.size >= requestsMax) throw swimError('SWIM_BUSY', { context: { what: 'requests' } });
    const ticket = ++this.#ticket;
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

  #push(input: Extract<Input, { type: 'join' | 'end-join' | 'ask' | 'manage-keys' }>): void {
    if (!this.#toMachine(input)) this.fail(input.ticket, swimError('SWIM_BUSY', { context: { what: 'inputs' } }));
  }
}

/** @throws GrpError SWIM_JOIN_FAILED */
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
