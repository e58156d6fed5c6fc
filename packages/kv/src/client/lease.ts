// The client's side of a lease. The servers delete a lease, together with the keys attached to it, unless it is renewed
// within its time to live (TTL). `kv.lease` returns a `KvLease`, and locks, elections and barriers each use one so that
// the key of a crashed process disappears.
//
// The holder must stop relying on a lease before the servers expire it (Gray and Cheriton 1989). It therefore measures
// the TTL from the moment it sent a renewal, whereas the servers start later, once the renewal has arrived. It also
// subtracts a margin. With a TTL of 10 s, it renews every 3.3 s, and gives up 9 s after sending the last renewal that
// succeeded.
//
// A `KvLease` renews itself until it ends in one of two ways, both of which abort its `signal`:
// - It is closed. The application calls `close`, and `Releases` (releases.ts) revokes the lease on the servers.
// - It is lost. Renewals have failed for too long, the servers no longer know the lease, the backend has closed or has
//   found itself in a restored store, or lock.ts has found that the lock's key is gone. The lease emits `lost`, and is
//   left to expire on the servers.
//
// Renewals run on the event loop, so a long synchronous call would lose the lease. `keepWhileBlocked` therefore starts
// a worker thread (lease-thread.ts, "the thread" below), which renews the lease whenever the event loop is late.
import type { Cancel, Clock, Closable, GrpError, IterateOptions, Listenable, Logger, Millis, Report } from '@grp/core';
import {
  Events,
  sleep,
  sharedAbortController,
  withResolvers,
  callbackError,
  checkOptions,
  detached,
  is,
  required,
  settlesWithin,
  traced,
  create,
} from '@grp/core/internal';
import type { KvBackend, ReadOptions } from '../backend.ts';
import { utf8 } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { LeaseGrantRequest, LeaseKeepAliveRequest } from '../messages.ts';
import type { Calls } from './calls.ts';
import { codeOf } from './following.ts';
import type { FormerLocks } from './former-locks.ts';
import { withToJson } from './json.ts';
import type { LeaseThread } from './lease-thread.ts';
import type { Releases } from './releases.ts';
import { whole } from './transactions.ts';

/** Reports that this process has lost a lease or a lock that it did not release itself. */
export interface KvLostEvent {
  readonly type: 'lost';
  readonly lease: bigint;
  /** The name of the lock, election or barrier, or undefined for a lease created with `kv.lease`. */
  readonly name: string | undefined;
  readonly error: GrpError;
}

/** The events of a `Kv`. */
export type KvEvent = KvLostEvent;

/** The parts of a `Kv` that its leases, locks, elections and barriers share. */
export interface Client {
  readonly backend: KvBackend;
  /** Traces the calls in flight, and lets `kv.close()` wait for them. */
  readonly calls: Calls;
  /** Revokes closed leases, and retries in the background if that fails. */
  readonly releases: Releases;
  readonly formerLocks: FormerLocks;
  readonly clock: Clock;
  /** How long a new lock holder waits before it watches its key. A lock that is released sooner needs no watch. */
  readonly watchDelayMs: Millis;
  readonly logger: Logger;
  /** Receives the errors thrown by the application's callbacks. */
  readonly report: Report;
  /** Logs an event and emits it on the `Kv`. */
  readonly tell: (event: KvEvent) => void;
}

/** Creates the emitter for `lost` events. An error thrown by a listener goes to `report`. */
export function newEvents(report: Report): Events<KvEvent> {
  return new Events((cause) => report(callbackError('A listener for "lost"', cause)), ['lost']);
}

/** The default TTL of a lock, election or barrier. */
export const defaultTtlMs: Millis = 10_000;
/** The holder gives up this fraction of the TTL early, because its clock may run more slowly than the servers'. */
const marginPart = 0.1;
const renewalsPerTtl = 3;
/** If granting a lease took more than this fraction of its TTL, `open` renews the lease before returning it. */
const latePart = 2 / 3;
/** How long `withdraw` still waits after an abort. A healthy store revokes a lease within this time. */
const withdrawalMs: Millis = 200;

/**
 * Creates a lease that is not renewed automatically. The time to live is rounded up to whole seconds. If `ID` is 0, a
 * new id is chosen.
 * @throws GrpError if the store refuses the request
 */
export async function grantLease(
  backend: KvBackend,
  ttlMs: Millis,
  options?: ReadOptions,
  ID = 0n,
): Promise<{ readonly id: bigint; readonly ttl: number }> {
  const request = create(LeaseGrantRequest, { ID, TTL: whole('the time to live', Math.ceil(ttlMs / 1_000)) });
  const { value } = await backend.execute({ case: 'leaseGrant', value: request }, options);
  return withToJson({ id: value.ID, ttl: Number(value.TTL) });
}

/**
 * A lease that this process renews until it is closed or lost. `signal` aborts before the servers expire the lease.
 */
export class KvLease implements AsyncDisposable, Closable, Listenable<KvLostEvent> {
  readonly id: bigint;
  /** The time to live that the store has granted. */
  readonly ttlMs: number;
  readonly #client: Client;
  /** The name of the lock, election or barrier that uses this lease, if any. */
  readonly #name: string | undefined;
  readonly #events: Events<KvLostEvent>;
  readonly #ended = withResolvers<GrpError | undefined>();
  readonly #backend: KvBackend;
  readonly #clock: Clock;
  /** Aborted when the lease is lost, and also when it is closed. */
  readonly #lost = sharedAbortController();
  /** The time on `#clock` at which the lease is lost, unless a renewal succeeds first. */
  #validUntil: Millis;
  #cancelTimer: Cancel = () => {};
  /** Created by the first call of `keepWhileBlocked`. */
  #thread: LeaseThread | undefined;
  /** Why the last renewal failed. If the lease is then lost, this becomes the `cause` of the error. */
  #problem: unknown;

  /** @param granted `askedAt` is when the request that granted or last renewed the lease was sent */
  private constructor(client: Client, granted: { id: bigint; ttl: number; askedAt: Millis; name: string | undefined }) {
    const { backend, clock } = client;
    this.#client = client;
    this.#name = granted.name;
    this.#events = newEvents(client.report);
    this.#backend = backend;
    this.#clock = clock;
    this.id = granted.id;
    this.ttlMs = granted.ttl * 1_000;
    this.#validUntil = this.#deadlineFor(granted.askedAt);
    this.#watchTime();
    withToJson(this);

    // Remove the listener by hand. The `signal` option of `addEventListener` is unreliable when listeners share a
    // signal: after a garbage collection, Node.js removes only the newest of them.
    const onClosed = (): void => this.lose(kvError('KV_CLOSED'));
    backend.closed?.addEventListener('abort', onClosed);
    const cancelChange = backend.onStoreChange?.(() => this.#loseWithStore());
    const stopListening = (): void => {
      backend.closed?.removeEventListener('abort', onClosed);
      cancelChange?.();
    };
    this.signal.addEventListener('abort', stopListening, { once: true });
    if (backend.closed?.aborted === true) onClosed();
    void this.#renew(granted.askedAt);
  }

  /**
   * Creates a lease, and starts renewing it.
   * @param name the lock, election or barrier that the lease is for
   * @throws GrpError if the store refuses the request
   */
  static async open(client: Client, ttlMs: Millis, options: ReadOptions, name?: string): Promise<KvLease> {
    const { backend, clock } = client;
    let askedAt = clock.now();
    const granted = await grantLease(backend, ttlMs, options);

    // The request may have been queued behind thousands of others. That delay uses up the TTL, so the lease could be
    // lost as soon as it is returned. Renew it first.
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

  /**
   * Like `close`, but without a trace of its own, for use inside a call that is already traced. `kv.close()` waits for
   * the revocation, even if the `Kv` has already begun to close.
   */
  static end(lease: KvLease): Promise<void> {
    return lease.#client.calls.track(lease.#revoke());
  }

  /** Resolves when the lease has ended: with `undefined` after `close`, or with an error that says why it was lost. */
  get closed(): Promise<GrpError | undefined> {
    return this.#ended.promise;
  }

  /** Calls the listener when the lease is lost. */
  readonly on: Listenable<KvLostEvent>['on'] = (...given: unknown[]) => this.#events.on(...(given as [never]));

  /** Iterates over the lease's future events. The iteration finishes when the lease ends. */
  events(options?: IterateOptions): AsyncIterableIterator<KvLostEvent> {
    return this.#events.iterate(options);
  }

  /** Aborts when the lease is closed or lost. A lease is treated as lost shortly before it could expire. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * Whether the lease has been lost or closed. This checks the clock, and gives up the lease if its time has run out,
   * so the result is correct even right after a pause of the process, before any timer has fired.
   */
  get isLost(): boolean {
    const now = this.#clock.now();
    // The thread may have renewed the lease while the event loop was blocked.
    if (this.#thread !== undefined) {
      this.#validUntil = Math.max(this.#validUntil, this.#deadlineFor(now - this.#thread.ageMs));
    }
    if (now >= this.#validUntil) this.lose();
    return this.#lost.signal.aborted;
  }

  /**
   * Renews the lease from a worker thread while the event loop is blocked, for example by `execSync`. If a block lasts
   * longer than `limitMs`, the thread stops renewing and writes a warning that mentions `name` to stderr.
   *
   * Resolves with a function that ends this protection. Does nothing if `connectKv` was given a transport or a clock,
   * because those cannot be passed to another thread.
   */
  async keepWhileBlocked(work: { readonly name: string; readonly limitMs: Millis }): Promise<Cancel> {
    const checks = { name: required(is.string), limitMs: required(is.duration) };
    // `isKept` refuses a value of the wrong type instead of converting it, because `work` itself is used below.
    checkOptions('lease.keepWhileBlocked', work, checks, { isKept: true });
    // The thread, its timer and the modules that it loads outlive this call, so they must not keep its async context.
    return detached(() => this.#keepInThread(work));
  }

  async #keepInThread(work: { readonly name: string; readonly limitMs: Millis }): Promise<Cancel> {
    const route = await this.#backend.leaseRoute?.();
    if (route === undefined) return () => {};
    const { LeaseThread } = await import('./lease-thread.ts');
    if (this.isLost) return () => {};

    // How long ago the last successful renewal was sent. A renewal sent now would move the deadline by that much.
    const ageMs = (): Millis => this.#deadlineFor(this.#clock.now()) - this.#validUntil;
    const onFailure = (problem: string): void => {
      this.#problem = new Error(problem);
      this.#client.logger.log('warn', 'kv.renewal-failed', { lease: leaseText(this.id), cause: problem });
    };
    const { id, ttlMs, signal } = this;
    this.#thread ??= new LeaseThread({ route, id, ttlMs, ageMs, onFailure, signal });
    return this.#thread.keep({ ...work });
  }

  /**
   * Treats the lease as lost: stops renewing it, aborts `signal` and emits `lost`. Does not revoke it on the servers.
   */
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

  /** A restored store may still have the lease, but it can lack what the holder has written or read under it. */
  #loseWithStore(): void {
    if (this.#name !== undefined) this.#client.formerLocks.add(utf8(`${this.#name}/${leaseText(this.id)}`));
    this.lose(new Error('the store was restored or replaced'));
  }

  /**
   * Revokes the lease, which deletes its keys. If that does not succeed within 2 s, `close` emits a warning, resolves
   * anyway, and keeps trying in the background. Does nothing if the lease is already lost.
   */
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

  /** Returns the time until which the holder may rely on a grant or renewal that it sent at `sentAt`. */
  #deadlineFor(sentAt: Millis): Millis {
    return sentAt + this.ttlMs * (1 - marginPart);
  }

  /**
   * Sets a timer for `#validUntil`. When it fires, reading `isLost` ends the lease, unless the thread has renewed it.
   */
  #watchTime(): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.wakeAt(this.#validUntil, () => {
      if (!this.isLost) this.#watchTime();
    });
  }

  /**
   * Renews the lease until it ends. Each pause is measured from the time the previous request was sent, like the TTL
   * itself, so that a slow response does not postpone the next renewal.
   */
  async #renew(grantSentAt: Millis): Promise<void> {
    const value = create(LeaseKeepAliveRequest, { ID: this.id });
    for (let sentAt = grantSentAt; ;) {
      await sleep(this.#clock, Math.max(0, sentAt + this.ttlMs / renewalsPerTtl - this.#clock.now()), this.signal);
      if (this.isLost) return;
      sentAt = this.#clock.now();
      const timeoutMs = this.#validUntil - sentAt;
      try {
        const renewed = await this.#backend.execute(
          { case: 'leaseKeepAlive', value },
          { timeoutMs, signal: this.signal },
        );
        // A TTL of 0 means that the servers no longer have the lease.
        if (renewed.value.TTL <= 0n) this.lose();
        if (this.isLost) return;
        this.#validUntil = this.#deadlineFor(sentAt);
        this.#watchTime();
        this.#problem = undefined;
      } catch (cause) {
        this.#problem = cause; // The loop retries until the lease's time runs out.
      }
    }
  }
}

/**
 * Removes a waiter from a lock or barrier by revoking its lease. Once `signal` is aborted, this waits for at most
 * `withdrawalMs` more, so that an outage does not hold up the caller. The revocation then continues in the background.
 */
export async function withdraw({ clock }: Client, lease: KvLease, signal: AbortSignal | undefined): Promise<void> {
  const ended = KvLease.end(lease);
  const isInTime = await settlesWithin(clock, ended, { signal });
  if (!isInTime) await settlesWithin(clock, ended, { ms: withdrawalMs });
}
