import {
  Events,
  sleep,
  type Cancel,
  type Clock,
  type Closable,
  type GrpError,
  type IterateOptions,
  type Listenable,
  type Logger,
  type Millis,
} from '@grp/core';
import { sharedAbortController, withResolvers } from '@grp/core/compat';
import {
  callbackError,
  checkOptions,
  detached,
  is,
  required,
  settlesWithin,
  traced,
  type Report,
} from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type { KvBackend, ReadOptions } from '../backend.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { LeaseGrantRequest, LeaseKeepAliveRequest } from '../messages.ts';
import type { Calls } from './calls.ts';
import { codeOf } from './following.ts';
import { withToJson } from './json.ts';
import type { LeaseThread } from './lease-thread.ts';
import type { Releases } from './releases.ts';
import { whole } from './transactions.ts';

/** This process has lost a lease or a lock that it has not given up itself. */
export interface KvLostEvent {
  readonly type: 'lost';
  readonly lease: bigint;
  /** The name of the lock, election or barrier. Undefined: a lease of `kv.lease`. */
  readonly name: string | undefined;
  readonly error: GrpError;
}

/** The events of a `Kv`. */
export type KvEvent = KvLostEvent;

/** What leases, locks and elections need of their `Kv`. */
export interface Client {
  readonly backend: KvBackend;
  readonly calls: Calls;
  readonly releases: Releases;
  readonly clock: Clock;
  /** How long the holder of a lock waits before it watches its key. */
  readonly watchDelayMs: Millis;
  readonly logger: Logger;
  readonly report: Report;
  readonly tell: (event: KvEvent) => void;
}

/** Listeners whose errors go to `report`. */
export function newEvents(report: Report): Events<KvEvent> {
  return new Events((cause) => report(callbackError('A listener for "lost"', cause)), ['lost']);
}

export const defaultTtl = 10;
/** The client gives up a lease earlier than the server, by this share of its time. */
const marginPart = 0.1;
const renewalsPerTtl = 3;
/** A lease whose creation has taken this share of its time is renewed before it is used. */
const latePart = 2 / 3;
/** A store that works releases a lease within this time. */
const withdrawalMs: Millis = 200;

/** Creates a lease that is not renewed automatically. @throws GrpError if the store refuses it */
export async function grantLease(
  backend: KvBackend,
  ttl: number,
  options?: ReadOptions,
  ID = 0n,
): Promise<{ readonly id: bigint; readonly ttl: number }> {
  const isNumeric = typeof ttl === 'number' || typeof ttl === 'string' || ttl === null;
  const request = create(LeaseGrantRequest, { ID, TTL: whole('the time to live', isNumeric ? Math.ceil(ttl) : ttl) });
  const { value } = await backend.execute({ case: 'leaseGrant', value: request }, options);
  return withToJson({ id: value.ID, ttl: Number(value.TTL) });
}

/**
 * A lease that this process renews. Its time counts from the moment at which the renewal was sent, and on servers from
 * the later moment at which it arrived. So `signal` aborts before a server ends the lease.
 */
export class KvLease implements AsyncDisposable, Closable, Listenable<KvLostEvent> {
  readonly id: bigint;
  /** The time to live that the store has granted. */
  readonly ttlMs: number;
  /** @deprecated Use `ttlMs`. This one is in seconds. */
  readonly ttl: number;
  readonly #client: Client;
  /** Of the lock that this lease is for. */
  readonly #name: string | undefined;
  readonly #events: Events<KvLostEvent>;
  readonly #ended = withResolvers<GrpError | undefined>();
  readonly #backend: KvBackend;
  readonly #clock: Clock;
  readonly #lost = sharedAbortController();
  #validUntil: Millis;
  #cancelTimer: Cancel = () => {};
  #thread: LeaseThread | undefined;
  /** Why the last renewal has failed. */
  #problem: unknown;

  private constructor(client: Client, granted: { id: bigint; ttl: number; askedAt: Millis; name: string | undefined }) {
    const { backend, clock } = client;
    this.#client = client;
    this.#name = granted.name;
    this.#events = newEvents(client.report);
    this.#backend = backend;
    this.#clock = clock;
    this.id = granted.id;
    this.ttl = granted.ttl;
    this.ttlMs = granted.ttl * 1_000;
    this.#validUntil = this.#endOf(granted.askedAt);
    this.#watchTime();
    withToJson(this);

    // Not the option `signal` of `addEventListener`: after a garbage collection, Node.js removes only the newest listener.
    const onClosed = (): void => this.lose(kvError('KV_CLOSED'));
    backend.closed?.addEventListener('abort', onClosed);
    this.signal.addEventListener('abort', () => backend.closed?.removeEventListener('abort', onClosed), { once: true });
    if (backend.closed?.aborted === true) onClosed();
    void this.#renew(granted.askedAt);
  }

  /** @throws GrpError if the store refuses it */
  static async open(client: Client, ttl: number, options: ReadOptions, name?: string): Promise<KvLease> {
    const { backend, clock } = client;
    let askedAt = clock.now();
    const granted = await grantLease(backend, ttl, options);

    // The request may have waited behind thousands of others. Its time counts, so the lease would be lost at once.
    const grantedAt = clock.now();
    if (grantedAt - askedAt > granted.ttl * 1_000 * latePart) {
      const value = create(LeaseKeepAliveRequest, { ID: granted.id });
      const leftMs = Math.max(0, askedAt + (options.timeoutMs ?? Infinity) - grantedAt);
      const wait = { signal: options.signal, timeoutMs: Math.min(granted.ttl * 1_000, leftMs) };
      const renewed = await backend.execute({ case: 'leaseKeepAlive', value }, wait).catch(() => undefined);
      if (renewed !== undefined && renewed.value.TTL > 0n) askedAt = grantedAt;
    }
    return detached(() => new KvLease(client, { ...granted, askedAt, name }));
  }

  /** `close` as a part of another call. The store waits for it, also if it is closing already. */
  static end(lease: KvLease): Promise<void> {
    return lease.#client.calls.track(lease.#revoke());
  }

  /** Resolves when the lease has ended: with `undefined` after `close`, and otherwise with the reason. */
  get closed(): Promise<GrpError | undefined> {
    return this.#ended.promise;
  }

  /** Calls the listener when the lease is lost. */
  readonly on: Listenable<KvLostEvent>['on'] = (...given: unknown[]) => this.#events.on(...(given as [never]));

  /** The events from now on, until the lease has ended. */
  events(options?: IterateOptions): AsyncIterableIterator<KvLostEvent> {
    return this.#events.iterate(options);
  }

  /** Aborts when the lease was revoked or may have ended. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Also correct right after a pause of the process, before timers run. */
  get isLost(): boolean {
    const now = this.#clock.now();
    if (this.#thread !== undefined) {
      this.#validUntil = Math.max(this.#validUntil, this.#endOf(now - this.#thread.ageMs));
    }
    if (now >= this.#validUntil) this.lose();
    return this.#lost.signal.aborted;
  }

  /**
   * Until the result is called, a thread renews the lease while the event loop is blocked for up to `limitMs`. After
   * that, it writes a warning with `name` to stderr. Does nothing if `connectKv` was given a transport or a clock.
   */
  async keepWhileBlocked(work: { readonly name: string; readonly limitMs: Millis }): Promise<Cancel> {
    const checks = { name: required(is.string), limitMs: required(is.duration) };
    checkOptions('lease.keepWhileBlocked', work, checks, { isKept: true });
    // The thread, its timer and the modules that it loads outlive this call.
    return detached(() => this.#keepInThread(work));
  }

  async #keepInThread(work: { readonly name: string; readonly limitMs: Millis }): Promise<Cancel> {
    const route = await this.#backend.leaseRoute?.();
    if (route === undefined) return () => {};
    const { LeaseThread } = await import('./lease-thread.ts');
    if (this.isLost) return () => {};
    const ageMs = (): Millis => this.#endOf(this.#clock.now()) - this.#validUntil;
    const onFailure = (problem: string): void => {
      this.#problem = new Error(problem);
      this.#client.logger.log('warn', 'kv.renewal-failed', { lease: leaseText(this.id), cause: problem });
    };
    const { id, ttlMs, signal } = this;
    this.#thread ??= new LeaseThread({ route, id, ttlMs, ageMs, onFailure, signal });
    return this.#thread.keep({ ...work });
  }

  /** Gives up the lease, and stops its renewal. */
  lose(reason?: unknown): void {
    if (this.#lost.signal.aborted) return;
    const name = this.#name;
    const details = { context: { name: name ?? '', id: leaseText(this.id) }, cause: reason ?? this.#problem };
    const code = codeOf(reason) === 'KV_CLOSED' ? 'KV_CLOSED' : name === undefined ? 'KV_LEASE_LOST' : 'KV_LOCK_LOST';
    const event = withToJson({ type: 'lost', lease: this.id, name, error: kvError(code, details) } as const);
    this.#cancelTimer();
    detached(() => this.#lost.abort(reason));
    this.#events.emit(event);
    this.#events.close();
    if (code !== 'KV_CLOSED') this.#client.tell(event);
    this.#ended.resolve(event.error);
  }

  /** Ends the lease and deletes its keys. If that fails within 2 s, it warns, resolves, and tries again in the background. */
  close(): Promise<void> {
    return traced('kv.lease.revoke', undefined, () => KvLease.end(this));
  }

  async #revoke(): Promise<void> {
    if (!this.#lost.signal.aborted) {
      this.#cancelTimer();
      detached(() => this.#lost.abort());
      this.#events.close();
      await this.#client.releases.release(this.id, this.#name);
      this.#ended.resolve(undefined);
    }
    await this.closed;
  }

  /** The same as `close`. */
  revoke(): Promise<void> {
    return this.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  #endOf(askedAt: Millis): Millis {
    return askedAt + this.ttlMs * (1 - marginPart);
  }

  #watchTime(): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.wakeAt(this.#validUntil, () => {
      if (!this.isLost) this.#watchTime();
    });
  }

  /** Each pause counts from the last request, as the lease's time does. So a slow response does not delay the next one. */
  async #renew(grantAskedAt: Millis): Promise<void> {
    const value = create(LeaseKeepAliveRequest, { ID: this.id });
    for (let askedAt = grantAskedAt; ;) {
      await sleep(this.#clock, Math.max(0, askedAt + this.ttlMs / renewalsPerTtl - this.#clock.now()), this.signal);
      if (this.isLost) return;
      askedAt = this.#clock.now();
      const timeoutMs = this.#validUntil - askedAt;
      try {
        const renewed = await this.#backend.execute(
          { case: 'leaseKeepAlive', value },
          { timeoutMs, signal: this.signal },
        );
        if (renewed.value.TTL <= 0n) this.lose();
        if (this.isLost) return;
        this.#validUntil = this.#endOf(askedAt);
        this.#watchTime();
        this.#problem = undefined;
      } catch (cause) {
        this.#problem = cause; // it is tried again until the lease's time is over
      }
    }
  }
}

/** Ends the lease of a waiter. Once its signal has aborted, it waits only a moment longer, and the release continues without it. */
export async function withdraw({ clock }: Client, lease: KvLease, signal: AbortSignal | undefined): Promise<void> {
  const ended = KvLease.end(lease);
  const isInTime = await settlesWithin(clock, ended, { signal });
  if (!isInTime) await settlesWithin(clock, ended, { ms: withdrawalMs });
}
