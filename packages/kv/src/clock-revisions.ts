// Revisions are fencing tokens, so they must also grow when a store loses its newest entries, or all of them. Only the
// clock knows how far the lost ones can have come: no store makes a revision each microsecond.
import { sleep, type Clock, type Millis } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { decodeShape, encodeShape, message, uint } from '@grp/core/wire';
import type { ReplicatedLog } from './backend.ts';
import type { Store } from './store.ts';
import { varintTag } from './tags.ts';

/** Microseconds since 1970. They stay below 2⁵³ until the year 2255. */
function revisionAt(wallMs: Millis): number {
  return Math.floor(wallMs) * 1_000;
}

/** A store that counts from 1 never gets this far. The clock has passed it in 2001. */
const clockRevisionMin = 1e15;
/** If the clock is behind the revision that is left, the lost ones are assumed to be fewer than this. */
const lostRevisionsMax = 1e9;

/**
 * Gives the store of a backup, or of the last server of a Raft group, a revision that is greater than all that were
 * lost. Its history can still be read, but not watched, so that watchers learn that they have missed changes. Only for
 * a state
 * that is then written as the first snapshot of a new group.
 */
export function skipLostRevisions(store: Store, wallMs: Millis): void {
  checkValue('skipLostRevisions', 'store', store, is.objectWith('skipTo'));
  checkValue('skipLostRevisions', 'wallMs', wallMs, is.number({ max: Number.MAX_SAFE_INTEGER / 1_000 }));
  store.skipTo(Math.max(revisionAt(wallMs), store.revision + lostRevisionsMax));
}

const clockRevisionField = 11;
/** The `Command` of `log.proto` that has only `clock_revision`. */
const ClockCommand = message({ revision: uint(clockRevisionField) });
/** Older releases would skip this command. */
const formatLevel = 3;

/** Applies the command that sets the revision from the leader's clock. False: this is another command. */
export function applyClockCommand(store: Store, command: Uint8Array): boolean {
  if (command[0] !== varintTag(clockRevisionField)) return false;
  const { revision = 0 } = decodeShape(ClockCommand, command) ?? {};
  if (store.revision < clockRevisionMin) store.revision = Math.max(store.revision, revision);
  return true;
}

const checkIntervalMs: Millis = 100;
const refusedMs: Millis = 2_000;

/** Sets the revision of a store from the clock once, if this server leads before another one has done so. */
export class ClockStart {
  readonly #log: ReplicatedLog;
  readonly #store: () => Store;
  #problem = 'the leader has not set the first revision from its clock; all servers need this option';

  constructor(log: ReplicatedLog, store: () => Store) {
    this.#log = log;
    this.#store = store;
  }

  /** Why commands must wait. A store that has counted from 1 so far continues, so that servers can get the option in turn. */
  get obstacle(): string | undefined {
    return this.#store().revision === 1 ? this.#problem : undefined;
  }

  async run(clock: Clock, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.#store().revision < clockRevisionMin) {
      const isRefused = this.#log.leading && !(await this.#propose(clock).catch(() => true));
      await sleep(clock, isRefused ? refusedMs : checkIntervalMs, signal);
    }
  }

  async #propose(clock: Clock): Promise<boolean> {
    const revision = revisionAt(clock.wallMs());
    const refusal =
      revision < clockRevisionMin
        ? "the leader's clock is not set"
        : (this.#log.clockDoubt?.() ?? (await this.#log.raiseLevel?.(formatLevel)));
    if (refusal === undefined) await this.#log.propose(encodeShape(ClockCommand, { revision }), {});
    else this.#problem = refusal;
    return refusal === undefined;
  }
}

/** A start drops the writes of a second at most. */
const droppedRevisionsMax = 1e6;

/** Skips the revisions of the writes that the start of this server may have dropped. */
export class DroppedRevisions {
  readonly #log: ReplicatedLog;
  readonly #store: () => Store;
  #isOver = false;

  constructor(log: ReplicatedLog, store: () => Store) {
    this.#log = log;
    this.#store = store;
  }

  /** Why commands must wait. */
  get obstacle(): string | undefined {
    const isDue = !this.#isOver && this.#log.hasDroppedWrites?.() === true;
    return isDue ? 'this server skips the revisions of writes that it has dropped' : undefined;
  }

  async run(clock: Clock, signal: AbortSignal): Promise<void> {
    while (this.#log.hasDroppedWrites !== undefined && !signal.aborted) {
      if (this.#log.serving && (await this.#skip(signal).catch(() => false))) break;
      await sleep(clock, checkIntervalMs, signal);
    }
    this.#isOver = true;
  }

  async #skip(signal: AbortSignal): Promise<boolean> {
    if (this.obstacle === undefined) return true;
    await this.#log.readBarrier({ signal });
    const revision = this.#store().revision + droppedRevisionsMax;
    // The command does not move revisions from the clock. And a power cut must need nobody, so no learner is waited for.
    if (revision >= clockRevisionMin || (await this.#log.raiseLevel?.(formatLevel)) !== undefined) return true;
    await this.#log.propose(encodeShape(ClockCommand, { revision }), { signal });
    return true;
  }
}
