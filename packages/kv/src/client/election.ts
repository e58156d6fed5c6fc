// Leader election for applications, as returned by `kv.election(name)`. It has nothing to do with the Raft election
// among the store's servers.
//
// An election is a lock (lock.ts) whose holder is the leader. Each candidate writes a key `NAME/LEASE` with its value,
// and the candidate with the oldest key leads. A "term" is one period of leadership, and is represented by the
// `KvLock`. It ends when the leader closes the lock or loses its lease, and the next candidate in line then takes over.
//
// `campaign` wins a single term, and `lead` campaigns in a loop and runs a callback in each term. Any process can
// find out who leads by calling `leader` or `observe`.
import {
  sleep,
  anySignal,
  withResolvers,
  callbackError,
  checkOptions,
  checkValue,
  is,
  waitChecks,
  warn,
} from '@grp/core/internal';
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

/**
 * If the work of `lead` returns within this time, it has probably only started a timer or added a listener, and its
 * author did not realize that returning ends the term.
 */
const immediateMs = 100;
/** `lead` warns after this many immediate returns in a row. */
const immediateReturnsMax = 10;

/** The argument of the `work` callback of `lead`. */
export interface LeaderContext {
  /** Aborts when this process no longer leads, or when the `signal` of `lead` aborts. The work must then stop. */
  readonly signal: AbortSignal;
  /** The lock that represents this term. It provides the fencing token. */
  readonly term: KvLock;
}

/** Chooses one leader among several processes. */
export class KvElection {
  readonly name: string;
  readonly #client: Client;

  constructor(client: Client, name: string) {
    this.#client = client;
    this.name = name;
  }

  /**
   * Waits until this process is the leader, and returns its term as a lock. Close the lock to resign.
   * @param value what `leader` and `observe` report while this process leads, such as its address
   * @throws GrpError if the store refuses a request; the reason of `signal`
   */
  campaign(value: string | Uint8Array, options: Omit<LockOptions, 'value'> = {}): Promise<KvLock> {
    return this.#client.calls.run('kv.election.campaign', options, () => {
      const checked = checkOptions('election.campaign', options, campaignChecks);
      return acquire(this.#client, { name: this.name, permits: 1 }, { ...checked, value });
    });
  }

  /**
   * Calls `work` each time this process becomes the leader, until `signal` aborts or the store is closed. It keeps
   * trying while a majority of the servers is unavailable.
   *
   * Returning from `work` resigns: the next process leads, and this process campaigns again. If `work` returns
   * immediately ten times in a row, the process emits the warning KV_LEADER_RETURNED.
   * @throws GrpError if the store refuses a request; the error of `work`, if it fails while this process still leads.
   *   If `work` fails after its signal has aborted, the error goes to `onError` instead.
   */
  async lead(
    value: string | Uint8Array,
    work: (context: LeaderContext) => Promise<unknown>,
    options: Pick<LockOptions, 'ttlMs' | 'signal'> = {},
  ): Promise<void> {
    checkValue('election.lead', 'work', work, is.function);
    const { signal, ttlMs } = checkOptions('election.lead', options, leadChecks);
    const own = { signal, ttlMs, value: value === undefined ? '' : valueBytes(value) };
    const { calls, clock } = this.#client;
    const isOver = (): boolean => signal?.aborted === true;
    let immediateReturns = 0;
    let hasWarned = false;
    while (!isOver()) {
      let term: KvLock;
      try {
        term = await calls.run('kv.election.lead', own, () =>
          acquire(this.#client, { name: this.name, permits: 1 }, own),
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

  /**
   * Runs `work` for one term, and then resigns. Returns true if `work` returned immediately without being told to stop.
   */
  async #runTerm(
    term: KvLock,
    work: (context: LeaderContext) => Promise<unknown>,
    signal?: AbortSignal,
  ): Promise<boolean> {
    const { calls, clock, report } = this.#client;
    const over = signal === undefined ? term.signal : anySignal([signal, term.signal]);
    const released = withResolvers<void>();
    // After `stop.abort(); await kv.close()`, the work is about to return. Make `close` wait until the term is
    // released, so that the next leader does not have to wait for the lease to expire.
    const cancelWait = calls.onClose(() => {
      if (signal?.aborted === true) void calls.track(released.promise);
    });

    try {
      const begunAt = clock.now();
      await work({ signal: over, term });
      return !over.aborted && clock.now() - begunAt < immediateMs;
    } catch (cause) {
      // A closing store refuses the calls of `work` before it ends the term, so KV_CLOSED can precede the abort.
      const isClosed = calls.isClosing && codeOf(cause) === 'KV_CLOSED';
      if (!over.aborted && !isClosed) throw cause;
      if (!isCausedByStop(cause, over)) report(callbackError(`The work of the leader of ${this.name}`, cause));
      return false;
    } finally {
      cancelWait();
      await term.close();
      released.resolve();
    }
  }

  /** Returns the leader's entry, which holds its value, or undefined if there is no leader. */
  leader(options: ReadOptions = {}): Promise<KvEntry | undefined> {
    return this.#client.calls.run('kv.election.leader', options, async () => {
      return (await this.#read(checkOptions('election.leader', options, waitChecks))).leader;
    });
  }

  /**
   * Yields the current leader's entry, and again whenever the leader or its value changes. Yields undefined when there
   * is no leader.
   */
  observe(options: WatchOptions = {}): AsyncGenerator<KvEntry | undefined, void, void> {
    return untilReturn((orReturn) => this.#observe(options, orReturn));
  }

  async *#observe(options: WatchOptions, orReturn: OrReturn): AsyncGenerator<KvEntry | undefined, void, void> {
    const signal = orReturn(checkOptions('election.observe', options, signalChecks).signal);
    const states = observed(this.#client, { read: () => this.#read({ signal }), isSame: () => false }, signal);
    let reported: string | undefined;
    try {
      for await (const { leader } of states) {
        // The keys of waiting candidates change too. Yield only if the leader's own entry is different.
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

/** Whether an error of the work only reflects that its term has ended, so that it need not be reported. */
function isCausedByStop(cause: unknown, signal: AbortSignal): boolean {
  const isAbort = cause === signal.reason || (cause as Partial<Error> | null | undefined)?.name === 'AbortError';
  return isAbort || codeOf(cause) === 'KV_LOCK_LOST' || codeOf(cause) === 'KV_CLOSED';
}
