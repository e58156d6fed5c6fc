// Keeps revisions increasing even when a store loses its newest writes, or all of its data.
//
// Revisions serve as fencing tokens for locks, so a store must not reuse a revision that it has handed out. After a
// loss, it no longer knows how far it had counted. The clock gives an upper bound, because no store creates more than
// one revision per microsecond. This file handles three cases:
// - `skipLostRevisions`: a store that is restored from a backup, or recovered from one server, jumps to the clock.
// - `ClockStart`: with the option `clockRevisions`, a new store starts at the clock instead of at 1.
// - `DroppedRevisions`: a server that discarded the damaged tail of its log skips a million revisions.
//
// The last two propose a "clock command", so that every replica makes the same jump. That command has no effect on
// revisions that come from a clock, so such a store skips with a "skip command" instead. Lower format levels than 7
// ignore that command, so `DroppedRevisions` first raises the level.
// See docs/adr/0022-revisions-from-the-clock.md.
import type { Clock, Millis } from '@grp/core';
import { sleep, checkValue, is, decodeShape, encodeShape, message, uint } from '@grp/core/internal';
import type { ReplicatedLog } from './backend.ts';
import { isRenewal } from './codec.ts';
import type { Store } from './store.ts';
import { varintTag } from './tags.ts';

/** Converts a time to microseconds since 1970, which remain a safe integer until the year 2255. */
function revisionAt(wallMs: Millis): number {
  return Math.floor(wallMs) * 1_000;
}

/** Revisions from this value on come from a clock, which passed it in 2001. Counting from 1 never gets this far. */
const clockRevisionMin = 1e15;
/**
 * The minimum jump after a loss. If the clock is behind the store's revision, it gives no upper bound, so we assume
 * that fewer revisions than this were lost.
 */
const lostRevisionsMax = 1e9;

/**
 * Advances the revision of a store past all revisions that may have been lost. Use it on a store that was loaded from a
 * backup or from the last surviving server, just before writing it as the first snapshot of a new Raft group. It
 * changes the store directly, so never call it on a running replica.
 *
 * Earlier revisions can still be read. Watching them fails with KV_COMPACTED, so that watchers learn that they have
 * missed changes.
 */
export function skipLostRevisions(store: Store, wallMs: Millis): void {
  checkValue('skipLostRevisions', 'store', store, is.objectWith('skipTo'));
  checkValue('skipLostRevisions', 'wallMs', wallMs, is.number({ max: Number.MAX_SAFE_INTEGER / 1_000 }));
  store.skipTo(Math.max(revisionAt(wallMs), store.revision + lostRevisionsMax));
}

const clockRevisionField = 11;
/**
 * The clock command: a `Command` that has only this field. It advances the store's revision to the field's value, which
 * is normally the leader's clock in microseconds. It has no request id, and is never part of a batch.
 */
const ClockCommand = message({ revision: uint(clockRevisionField) });

/**
 * Applies `command` and returns true if it is a clock command, and otherwise returns false. The command never lowers
 * the revision, and has no effect once the revision comes from a clock.
 */
export function applyClockCommand(store: Store, command: Uint8Array): boolean {
  if (command[0] !== varintTag(clockRevisionField)) return false;
  const { revision = 0 } = decodeShape(ClockCommand, command) ?? {};
  if (store.revision < clockRevisionMin) store.revision = Math.max(store.revision, revision);
  return true;
}

/** The format level from which a store applies the skip command. */
export const skipLevel = 7;
const skipRevisionsField = 14;
/**
 * The skip command: a `Command` that has only this field. It advances the store's revision to the field's value, and
 * has no request id, because a repetition changes nothing.
 */
const SkipCommand = message({ revision: uint(skipRevisionsField) });

/** Applies `command` and returns true if it is a skip command, and otherwise returns false. */
export function applySkipCommand(store: Store, command: Uint8Array): boolean {
  if (command[0] !== varintTag(skipRevisionsField)) return false;
  store.revision = Math.max(store.revision, decodeShape(SkipCommand, command)?.revision ?? 0);
  return true;
}

const checkIntervalMs: Millis = 100;
/** The pause before a retry if the clock is not trusted. */
const refusedMs: Millis = 2_000;

/**
 * Moves the store's revision to the clock, once in the life of the store. Every server with the option `clockRevisions`
 * polls until that has happened, and whichever of them is the leader proposes the command.
 */
export class ClockStart {
  readonly #log: ReplicatedLog;
  readonly #store: () => Store;
  #problem = 'the leader has not set the first revision from its clock; all servers need this option';

  constructor(log: ReplicatedLog, store: () => Store) {
    this.#log = log;
    this.#store = store;
  }

  /**
   * The reason why writes must wait, or undefined if they can proceed. Only a new store blocks writes. A store that is
   * already counting from 1 keeps serving, so that the option can be turned on in a rolling restart.
   */
  get obstacle(): string | undefined {
    return this.#store().revision === 1 ? this.#problem : undefined;
  }

  async run(clock: Clock, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.#store().revision < clockRevisionMin) {
      // A proposal that throws is not a refusal, and is retried after the short interval.
      const isRefused = this.#log.leading && !(await this.#propose(clock).catch(() => true));
      await sleep(clock, isRefused ? refusedMs : checkIntervalMs, signal);
    }
  }

  /** Proposes the clock command. If that is not safe now, records the reason in `#problem` and returns false. */
  async #propose(clock: Clock): Promise<boolean> {
    const revision = revisionAt(clock.wallMs());
    const refusal = revision < clockRevisionMin ? "the leader's clock is not set" : this.#log.clockDoubt?.();
    if (refusal === undefined) await this.#log.propose(encodeShape(ClockCommand, { revision }), {});
    else this.#problem = refusal;
    return refusal === undefined;
  }
}

/** How many revisions to skip. A server drops at most one second of writes, at one revision per microsecond. */
const droppedRevisionsMax = 1e6;

/**
 * Skips the revisions of writes that this server may have dropped at startup. A group's only voter cannot tell
 * whether the tail of its log was corrupted or torn by a power failure, and discards it in either case. If it was
 * corrupted, clients may already have seen the revisions of those writes.
 */
export class DroppedRevisions {
  readonly #log: ReplicatedLog;
  readonly #store: () => Store;
  #isOver = false;

  constructor(log: ReplicatedLog, store: () => Store) {
    this.#log = log;
    this.#store = store;
  }

  /** Why a command must wait, if it must. Renewals don't, because they take no revision and keep leases alive. */
  obstacleTo(command: Uint8Array): string | undefined {
    const mustWait = !this.#isOver && this.#log.hasDroppedWrites?.() === true && !isRenewal(command);
    return mustWait ? 'this server skips the revisions of writes that it has dropped' : undefined;
  }

  async run(clock: Clock, signal: AbortSignal): Promise<void> {
    while (this.#log.hasDroppedWrites !== undefined && !signal.aborted) {
      if (this.#log.serving && (await this.#skip(signal).catch(() => false))) break;
      await sleep(clock, checkIntervalMs, signal);
    }
    this.#isOver = true;
  }

  /** Skips the revisions if that is necessary and possible. Resolves with true, or throws so that `run` retries. */
  async #skip(signal: AbortSignal): Promise<boolean> {
    if (this.#log.hasDroppedWrites?.() !== true) return true;
    await this.#log.readBarrier({ signal });
    const revision = this.#store().revision + droppedRevisionsMax;
    if (revision < clockRevisionMin) await this.#log.propose(encodeShape(ClockCommand, { revision }), { signal });
    else if (await this.#log.allowSkips?.(signal)) {
      await this.#log.propose(encodeShape(SkipCommand, { revision }), { signal });
    }
    return true;
  }
}
