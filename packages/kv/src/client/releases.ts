// Revokes the leases that this process has given up. A lock that nobody releases would stay held for its whole time.
import { causeText, FailoverBackoff, sleep, type Clock, type Millis, type OpenOptions } from '@grp/core';
import { detached, warnThrough } from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type { KvBackend } from '../backend.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { LeaseRevokeRequest } from '../messages.ts';
import { codeOf } from './following.ts';

const attemptMs: Millis = 2_000;
/** Enough for a store that works again, and short, because an outage delays `kv.close()` by this time. */
const lastAttemptMs: Millis = 500;
const pauses = { firstMs: 250, maxMs: 4_000 };
/** Concurrent requests, once a server responds again. */
const togetherMax = 64;
/** After these errors, there is nothing left to do. */
const finalCodes: readonly unknown[] = ['KV_LEASE_NOT_FOUND', 'KV_CLOSED'];

/**
 * Repeats failed releases until the store is closed, also beyond their time to live: a new leader gives each lease its whole
 * time again. Each waiting release has a lease, so the store's limit of leases also limits them.
 *
 * Invariant: during a pause, no release is under way. So the process can end then, however many of them wait.
 */
export class Releases {
  readonly #backend: KvBackend;
  readonly #clock: Clock;
  readonly #logger: OpenOptions['logger'];
  /** The ids of the leases, in the order of their last attempts. */
  readonly #waiting = new Set<bigint>();
  readonly #closed = new AbortController();
  #isRepeating = false;

  /** @param clock for the pauses */
  constructor(backend: KvBackend, clock: Clock, logger: OpenOptions['logger']) {
    this.#backend = backend;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Resolves after the first attempt, and never rejects. Only the first failure of an outage gives a warning.
   * @param name of the lock, election or barrier
   */
  async release(id: bigint, name: string | undefined): Promise<void> {
    const problem = await this.#attempt(id);
    if (problem === undefined || this.#isRepeating) return;

    this.#isRepeating = true;
    const what = name === undefined ? `lease ${leaseText(id)}` : `lock ${name}`;
    warnThrough(this.#logger, 'kv.release-failed', kvError('KV_RELEASE_FAILED', { context: { what, problem } }));
    detached(() => void this.#repeat());
  }

  /** Returns a last attempt for each waiting release, because the store may have returned during a pause. */
  close(): readonly Promise<unknown>[] {
    this.#closed.abort();
    return [...this.#waiting].map((id) => this.#attempt(id, lastAttemptMs));
  }

  async #repeat(): Promise<void> {
    const closed = this.#closed.signal;
    const backoff = new FailoverBackoff(pauses);
    let hasFailed = true;
    while (this.#waiting.size > 0) {
      if (hasFailed) await sleep(this.#clock, backoff.next(), closed);
      if (closed.aborted) return;

      const ids: readonly bigint[] = [...this.#waiting].slice(0, hasFailed ? 1 : togetherMax);
      const problems = await Promise.all(ids.map((id) => this.#attempt(id)));
      hasFailed = problems.some((problem) => problem !== undefined);
    }
    this.#isRepeating = false;
  }

  /** If it fails, the lease waits for another attempt, and the result says why. */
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
