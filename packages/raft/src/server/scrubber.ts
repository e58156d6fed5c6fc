// Finds corruption on a running server's disk while it can still be repaired. The state machine holds the effect of
// every applied entry, so a new snapshot can replace a corrupt snapshot or corrupt entries. After a restart, it would
// be too late for that.
//
// node.ts runs one `Scrubber` for each server. It has two loops:
// - Once an hour, it slowly reads the snapshot and the log, which makes the storage verify their checksums.
// - Every ten seconds, it checks that none of the log's files has been removed or replaced.
//
// node.ts also calls `repair` when an ordinary read runs into corruption. Findings are logged, and the latest one
// appears in the server's status for a day.
import { GrpError, type Clock, type Logger, type Millis } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { Log } from '@grp/storage';
import { isUnreadable } from '@grp/storage/internal';
import type { RaftStatus } from '../protocol/machine.ts';
import type { Replica } from './replica.ts';
import type { LogIndex } from '../protocol/types.ts';

/** The pause before each pass over the data. The first pass waits too, because startup has just read everything. */
export const scrubIntervalMs: Millis = 3_600_000;
/** How often to check for missing files. It is short, because writes to a removed file are lost at the next start. */
export const fileCheckIntervalMs: Millis = 10_000;
const stepBytes = 262_144;
/** The pause between reads of `stepBytes`, which limits scrubbing to about 5 MB/s. */
const stepMs: Millis = 50;
/** How long `damage` keeps reporting a finding. Even after the repair, the disk remains suspect. */
const suspectMs: Millis = 86_400_000;

interface ScrubberParts {
  readonly log: Log;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly group: string;
}

/** Checks one server's log and snapshot in the background, and asks its replica to replace corrupt data. */
export class Scrubber {
  readonly #parts: ScrubberParts;
  readonly #stopping = new AbortController();
  /** The most recent finding. */
  #found: { readonly problem: string; readonly at: Millis } | undefined;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
  }

  /** Describes the most recent corruption, if it was found within the last day. */
  get damage(): string | undefined {
    const found = this.#found;
    return found !== undefined && this.#parts.clock.now() < found.at + suspectMs ? found.problem : undefined;
  }

  /** Runs until `stop` is called or the log is closed. Rejects if the check for missing files fails. */
  async run(): Promise<void> {
    await Promise.all([this.#watchFiles(), this.#scrub()]).catch((cause: unknown) => {
      const isClosed = cause instanceof GrpError && cause.code === 'STORAGE_CLOSED';
      if (!isClosed && !this.#stopping.signal.aborted) throw cause;
    });
  }

  async #watchFiles(): Promise<void> {
    const { log, replica } = this.#parts;
    while (await this.#pause(fileCheckIntervalMs)) {
      const lost = await log.checkFiles?.();
      if (lost === undefined || this.#stopping.signal.aborted) return;
      const { segments, snapshot, state } = lost;
      const files = [...segments, snapshot, state].filter((file) => file !== undefined);
      if (files.length > 0) this.#report(`These files were removed or replaced: ${files.join(', ')}.`);
      // A lost segment may have held any entry, so the snapshot must replace all of them. The log rewrites a lost state
      // file by itself.
      if (segments.length > 0) replica.mend(log.entries.lastIndex);
      if (snapshot !== undefined) replica.mend();
    }
  }

  async #scrub(): Promise<void> {
    while (await this.#pause(scrubIntervalMs)) {
      await this.#checkSnapshot();
      await this.#checkEntries();
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  /**
   * Reports a failed read, and asks for a new snapshot that replaces the corrupt data.
   * @param index the last entry to replace. Omit it if the newest snapshot is corrupt.
   */
  repair(cause: GrpError, index?: LogIndex): void {
    if (this.#stopping.signal.aborted) return;
    this.#report(cause.message);
    this.#parts.replica.mend(index);
  }

  /**
   * Reports any corruption that the log found at startup. node.ts calls this for a group's only voter, which has no
   * other server to tell it whether the entries that it dropped had been acknowledged.
   */
  reportStart(): void {
    const { recovered, damageSites } = this.#parts.log;
    if (recovered.damage === undefined) return;
    const { uncertainFrom } = recovered.damage;
    const files = damageSites?.files.join(', ') || 'log';
    if (uncertainFrom === undefined) {
      return this.#report(`Its start found corruption in ${files}.`, 'No entry is lost. Check the disk for errors.');
    }
    this.#report(
      `Its start found an incomplete end in ${files}, and dropped any entries from ${uncertainFrom} on.`,
      'After a power cut, this is a write that was never acknowledged. Otherwise, check the disk and your last writes.',
    );
  }

  #report(problem: string, hint = 'This server replaces it by a new snapshot. Check the disk for errors.'): void {
    const { clock, logger, group } = this.#parts;
    if (problem !== this.damage) logger.log('error', 'raft.damage', { group, problem, hint });
    this.#found = { problem, at: clock.now() };
  }

  async #checkSnapshot(): Promise<void> {
    const { snapshots } = this.#parts.log;
    const { latest } = snapshots;
    if (latest === undefined) return;
    try {
      const reader = await snapshots.open();
      try {
        // Stop early if a newer snapshot replaces this one.
        for (let offset = 0; offset < latest.sizeBytes && snapshots.latest === latest && (await this.#pause(stepMs));) {
          offset += (await reader.read(offset, stepBytes)).length;
        }
      } finally {
        reader.close();
      }
    } catch (cause) {
      if (isUnreadable(cause) && snapshots.latest === latest) this.repair(cause);
    }
  }

  async #checkEntries(): Promise<void> {
    const { log, replica } = this.#parts;
    const last = lastSettled(replica.status());
    for (let next = 0; await this.#pause(stepMs);) {
      next = Math.max(next, log.entries.firstIndex);
      if (next > last || log.entries.readStored === undefined) return;
      try {
        next += (await log.entries.readStored(next, last, stepBytes)).length;
      } catch (cause) {
        // Replace all entries up to `last`, because more than this one may be corrupt.
        if (isUnreadable(cause)) this.repair(cause, last);
        return;
      }
    }
  }

  /** Sleeps for `ms`. Returns false if the scrubber has been stopped. */
  async #pause(ms: Millis): Promise<boolean> {
    const { signal } = this.#stopping;
    await sleep(this.#parts.clock, ms, signal);
    return !signal.aborted;
  }
}

/**
 * Returns the last index that is safe to check: it is on disk and applied, so it can no longer change. Returns 0 while
 * the server is still recovering from corruption.
 */
function lastSettled({ isRecovering, appliedIndex, durableIndex }: RaftStatus): LogIndex {
  return isRecovering ? 0 : Math.min(appliedIndex, durableIndex);
}
