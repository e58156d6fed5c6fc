import { formatAddress, tryParseAddress, type Address, type Cancel, type Clock } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import type { JoinResult, KeyReport, QueryOptions, QueryResult } from './api.ts';
import type { Effect, Input } from './effects.ts';
import { swimError } from './errors.ts';
import type { ResolvedSeeds, SeedResolver } from './config.ts';

const requestsMax = 1_024;
/** The default port of memberlist, for seeds without one. */
const defaultPort = 7_946;

/** Promises of the application that wait for the machine. Each has a deadline, and their number is limited. */
export class Requests {
  readonly #clock: Clock;
  /** False: too many inputs are waiting. */
  readonly #toMachine: (input: Input) => boolean;
  readonly #resolve: SeedResolver | undefined;
  readonly #waiting = new Map<number, Resolvers<unknown>>();
  #ticket = 0;
  #onLeft: () => void = () => {};

  constructor(clock: Clock, toMachine: (input: Input) => boolean, resolve: SeedResolver | undefined) {
    this.#clock = clock;
    this.#toMachine = toMachine;
    this.#resolve = resolve;
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0;
  }

  /** Contacts seeds that are addresses during this call, and names after a lookup. `timeoutMs` includes both. */
  async contact(
    seeds: readonly string[],
    { timeoutMs, signal }: { timeoutMs: number; signal: AbortSignal | undefined },
  ) {
    let failures: ResolvedSeeds['failures'] = [];
    let cancelTimer: Cancel = () => {};
    const joined = this.#ask<Extract<Effect, { type: 'joined' }>>((ticket) => {
      cancelTimer = this.#clock.wakeAt(this.#clock.now() + timeoutMs, () => this.#endJoin(ticket, seeds, timeoutMs));
      const dial = (resolved: ResolvedSeeds): void => {
        failures = resolved.failures;
        // The caller may have given up while names were resolved.
        if (this.#waiting.has(ticket)) this.#push({ type: 'join', ticket, addresses: resolved.addresses });
      };
      if (this.#resolve === undefined) dial(resolveLiteral(seeds));
      else void (async () => this.#resolve?.(seeds).then(dial))().catch((cause: Error) => this.fail(ticket, cause));
    }, signal);
    const { contacted, failed } = await joined.finally(cancelTimer);
    const unreached = failed.map(({ address, reason }) => ({ seed: address, code: 'SWIM_SEED', message: reason }));
    return { contacted, failed: [...failures, ...unreached] };
  }

  /** Resolves when the machine has told the other members, after `timeoutMs`, or when `signal` aborts. */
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
    return this.#ask((ticket) => this.#push({ type: 'ask', ticket, name, options }), options.signal);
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
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
    this.#onLeft();
  }

  /**
   * The machine knows which seeds have responded. It reports nothing while names are looked up, or while it is unclear
   * whether another member has this node's name.
   */
  #endJoin(ticket: number, seeds: readonly string[], timeoutMs: number): void {
    const reason = `no response within ${timeoutMs} ms`;
    this.#push({ type: 'end-join', ticket, reason });
    this.fail(ticket, joinFailed(seeds.map((seed) => `${seed} (${reason})`)));
  }

  /** Passes the ticket of a promise to `send`, which calls the machine now or later. */
  async #ask<Result>(send: (ticket: number) => void, signal?: AbortSignal): Promise<Result> {
    if (this.#waiting.size >= requestsMax) throw swimError('SWIM_BUSY', { context: { what: 'requests' } });
    const ticket = ++this.#ticket;
    const answer = withResolvers<unknown>();
    const onAbort = (): void =>
      this.fail(ticket, typeof signal?.reason?.message === 'string' ? signal.reason : new Error('aborted'));
    this.#waiting.set(ticket, answer);
    signal?.addEventListener('abort', onAbort, { once: true });
    if (signal?.aborted === true) onAbort();
    else send(ticket);
    return answer.promise.finally(() => signal?.removeEventListener('abort', onAbort)) as Promise<Result>;
  }

  #push(input: Extract<Input, { type: 'join' | 'end-join' | 'ask' | 'manage-keys' }>): void {
    if (!this.#toMachine(input)) this.fail(input.ticket, swimError('SWIM_BUSY', { context: { what: 'inputs' } }));
  }
}

/** @throws GrpError SWIM_JOIN_FAILED */
export function checkJoined(result: JoinResult): JoinResult {
  const { contacted, failed } = result;
  // A list of seeds that names only this node itself is fine: the first node of a cluster has no one to contact.
  if (contacted.length === 0 && failed.length > 0)
    throw joinFailed(failed.map(({ seed, message }) => `${seed} (${message})`));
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
