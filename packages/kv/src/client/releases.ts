// Revokes the leases that this process has closed, and retries in the background if that fails. Otherwise, a lock that
// is released during an outage would stay held until its lease expires.
//
// Retries continue until the `Kv` is closed, even beyond the lease's time to live, because a new leader gives every
// lease its full time again. The backlog needs no limit of its own, since the store limits the number of leases.
import type { Clock, Millis, OpenOptions } from '@grp/core';
import { causeText, FailoverBackoff, sleep, detached, warnThrough, create } from '@grp/core/internal';
import type { KvBackend } from '../backend.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { LeaseRevokeRequest } from '../messages.ts';
import { codeOf } from './following.ts';

const attemptMs: Millis = 2_000;
/** The timeout of the attempts made by `close`. It is short because an outage delays `kv.close()` by this long. */
const lastAttemptMs: Millis = 500;
const pauses = { firstMs: 250, maxMs: 4_000 };
/** How many revocations are retried concurrently once the store responds again. */
const concurrentAttemptsMax = 64;
/** After these errors, retrying is pointless. */
const finalCodes: readonly unknown[] = ['KV_LEASE_NOT_FOUND', 'KV_CLOSED'];

/**
 * The revocations of one `Kv`. A single loop retries all that have failed, and has no request in flight while it
 * pauses. The process can therefore exit during a pause, however many revocations are waiting.
 */
export class Releases {
  readonly #backend: KvBackend;
  readonly #clock: Clock;
  readonly #logger: OpenOptions['logger'];
  /** The leases whose revocation has failed. The lease that was tried longest ago comes first. */
  readonly #waiting = new Set<bigint>();
  readonly #closed = new AbortController();
  #isRepeating = false;

  /** @param clock times the pauses between retries, and should not keep the process alive */
  constructor(backend: KvBackend, clock: Clock, logger: OpenOptions['logger']) {
    this.#backend = backend;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Revokes a lease. Resolves after the first attempt, and never rejects. Only the first failure of an outage causes a
   * warning.
   * @param name the lock, election or barrier that used the lease, for the warning
   */
  async release(id: bigint, name: string | undefined): Promise<void> {
    const problem = await this.#attempt(id);
    if (problem === undefined || this.#isRepeating) return;

    this.#isRepeating = true;
    const what = name === undefined ? `lease ${leaseText(id)}` : `lock ${name}`;
    warnThrough(this.#logger, 'kv.release-failed', kvError('KV_RELEASE_FAILED', { context: { what, problem } }));
    detached(() => void this.#repeat());
  }

  /** Stops retrying, and returns one last attempt for each waiting lease, in case the store has recovered meanwhile. */
  close(): readonly Promise<unknown>[] {
    this.#closed.abort();
    return [...this.#waiting].map((id) => this.#attempt(id, lastAttemptMs));
  }

  /** Retries until no lease is waiting. After a failure, it pauses and then probes the store with a single request. */
  async #repeat(): Promise<void> {
    const closed = this.#closed.signal;
    const backoff = new FailoverBackoff(pauses);
    let hasFailed = true;
    while (this.#waiting.size > 0) {
      if (hasFailed) await sleep(this.#clock, backoff.next(), closed);
      if (closed.aborted) return;

      const ids: readonly bigint[] = [...this.#waiting].slice(0, hasFailed ? 1 : concurrentAttemptsMax);
      const problems = await Promise.all(ids.map((id) => this.#attempt(id)));
      hasFailed = problems.some((problem) => problem !== undefined);
    }
    this.#isRepeating = false;
  }

  /**
   * Tries to revoke a lease. If that needs a retry, moves the lease to the end of `#waiting` and returns the reason.
   */
  async #attempt(id: bigint, timeoutMs: Millis = attemptMs): Promise<string | undefined> {
    try {
      const value = create(LeaseRevokeRequest, { ID: id });
      await this.#backend.execute({ case: 'leaseRevoke', value }, { timeoutMs });
      this.#waiting.delete(id);
      return undefined;
    } catch (cause) {
      this.#waiting.delete(id);
      if (finalCodes.includes(codeOf(cause))) return undefined;
      this.#waiting.add(id);
      return causeText(cause);
    }
  }
}
