import { sleep } from '@grp/core';
import { anySignal, withResolvers } from '@grp/core/compat';
import { callbackError, checkOptions, checkValue, is, waitChecks, warn } from '@grp/core/edge';
import type { ReadOptions, WatchOptions } from '../backend.ts';
import { valueBytes } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { failIteration } from './calls.ts';
import { againMs, codeOf, observed, untilReturn, type OrReturn } from './following.ts';
import type { Client } from './lease.ts';
import { acquire, readLeader, type KvLock } from './lock.ts';
import { campaignChecks, signalChecks, type LockOptions } from './options.ts';
import { entryOf, type KvEntry } from './transactions.ts';

const { timeoutMs: _timeoutMs, waitMs: _waitMs, ...leadChecks } = campaignChecks;

/** Work that returns within this time has probably only started a timer or added a listener. */
const immediateMs = 100;
/** So many immediate returns in a row give a warning. */
const immediateReturnsMax = 10;

/** What the work of a leader gets. */
export interface LeaderContext {
  /** Aborts when this process leads no more, or is to stop. Stop the work then. */
  readonly signal: AbortSignal;
  readonly term: KvLock;
}

/** Chooses one leader among several processes. */
export class KvElection {
  readonly name: string;
  readonly #client: Client;
  readonly #note: (term: Promise<KvLock>, lasts?: boolean) => Promise<KvLock>;

  constructor(client: Client, name: string, note: (term: Promise<KvLock>, lasts?: boolean) => Promise<KvLock>) {
    this.#client = client;
    this.#note = note;
    this.name = name;
  }

  /**
   * Waits until this process is the leader. `close` of the result lets the next one lead.
   * @throws GrpError if the store refuses it; the reason of `signal`
   */
  campaign(value: string | Uint8Array, options: Omit<LockOptions, 'value'> = {}): Promise<KvLock> {
    return this.#client.calls.run('kv.election.campaign', options, () => {
      const checked = checkOptions('election.campaign', options, campaignChecks);
      return this.#note(acquire(this.#client, { name: this.name, permits: 1 }, { ...checked, value }));
    });
  }

  /**
   * Calls `work` each time this process becomes the leader, until `signal` aborts or the store is closed. While no
   * majority of the servers runs, it tries again. To return from `work` is to resign: the next process leads, and this
   * one waits again. Ten immediate returns in a row give the process warning KV_LEADER_RETURNED.
   * @throws GrpError if the store refuses it; the error of `work` if this process still leads. A later
   *   one goes to `onError`.
   */
  async lead(
    value: string | Uint8Array,
    work: (context: LeaderContext) => Promise<unknown>,
    options: Omit<LockOptions, 'value' | 'wait' | 'waitMs' | 'timeoutMs'> = {},
  ): Promise<void> {
    checkValue('election.lead', 'work', work, is.function);
    const { signal, ttl, ttlMs, wait } = checkOptions<Pick<LockOptions, keyof typeof leadChecks>>(
      'election.lead',
      options,
      leadChecks,
    );
    const own = { signal, ttl, ttlMs, wait, value: value === undefined ? '' : valueBytes(value) };
    const { calls, clock } = this.#client;
    const isOver = (): boolean => signal?.aborted === true;
    let immediateReturns = 0;
    let hasWarned = false;
    while (!isOver()) {
      let term: KvLock;
      try {
        term = await calls.run('kv.election.lead', own, () =>
          this.#note(acquire(this.#client, { name: this.name, permits: 1 }, own), true),
        );
      } catch (cause) {
        const code = codeOf(cause);
        if (isOver() || code === 'KV_CLOSED') return;
        if (code !== 'KV_UNAVAILABLE' && code !== 'KV_LOCK_LOST') throw cause;
        await sleep(clock, againMs, signal);
        continue;
      }

      const isImmediate = await this.#runTerm(term, work, signal);
      immediateReturns = isImmediate ? immediateReturns + 1 : 0;
      if (immediateReturns === immediateReturnsMax && !hasWarned) {
        hasWarned = true;
        const warning = kvError('KV_LEADER_RETURNED', { context: { name: this.name, count: immediateReturns } });
        warn(warning, warning.hint);
      }
    }
  }

  /** Returns whether `work` has returned at once, although its signal has not aborted. */
  async #runTerm(
    term: KvLock,
    work: (context: LeaderContext) => Promise<unknown>,
    signal?: AbortSignal,
  ): Promise<boolean> {
    const { calls, clock, report } = this.#client;
    const over = signal === undefined ? term.signal : anySignal([signal, term.signal]);
    const released = withResolvers<void>();
    // After `stop.abort(); await kv.close()`, the work is about to return. The next leader need not wait for the lease.
    const cancelWait = calls.onClose(() => {
      if (signal?.aborted === true) void calls.track(released.promise);
    });

    try {
      const begunAt = clock.now();
      await work({ signal: over, term });
      return !over.aborted && clock.now() - begunAt < immediateMs;
    } catch (cause) {
      // While the store closes, it refuses the calls of `work` before it ends the term.
      const isClosed = calls.isClosing && codeOf(cause) === 'KV_CLOSED';
      if (!over.aborted && !isClosed) throw cause;
      if (!isStop(cause, over)) report(callbackError(`The work of the leader of ${this.name}`, cause));
      return false;
    } finally {
      cancelWait();
      await term.close();
      released.resolve();
    }
  }

  /** Returns the leader's entry with its value; undefined: there is no leader. */
  leader(options: ReadOptions = {}): Promise<KvEntry | undefined> {
    return this.#client.calls.run('kv.election.leader', options, async () => {
      return (await this.#read(checkOptions('election.leader', options, waitChecks))).leader;
    });
  }

  /** Returns the current leader, and then each new leader or new value. Undefined: there is no leader. */
  observe(options: WatchOptions = {}): AsyncGenerator<KvEntry | undefined, void, void> {
    return untilReturn((orReturn) => this.#observe(options, orReturn));
  }

  async *#observe(options: WatchOptions, orReturn: OrReturn): AsyncGenerator<KvEntry | undefined, void, void> {
    const signal = orReturn(checkOptions('election.observe', options, signalChecks).signal);
    const states = observed(this.#client, { read: () => this.#read({ signal }), isSame: () => false }, signal);
    let reported: string | undefined;
    try {
      for await (const { leader } of states) {
        const mark = `${leader?.revision} ${leader?.key}`;
        if (reported !== mark) yield leader;
        reported = mark;
      }
    } catch (cause) {
      await failIteration('kv.election.observe', options, cause);
    }
  }

  async #read(options: ReadOptions) {
    const { kv, ...rest } = await readLeader(this.#client.backend, this.name, options);
    return { leader: kv && entryOf(kv), ...rest };
  }
}

/** Whether work has only thrown because it was told to stop. */
function isStop(cause: unknown, signal: AbortSignal): boolean {
  const isAbort = cause === signal.reason || (cause as Partial<Error> | null | undefined)?.name === 'AbortError';
  return isAbort || codeOf(cause) === 'KV_LOCK_LOST' || codeOf(cause) === 'KV_CLOSED';
}
