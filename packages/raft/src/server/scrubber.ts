import { GrpError, sleep, type Clock, type Logger, type Millis } from '@grp/core';
import { isUnreadable, type Log } from '@grp/storage';
import type { RaftStatus } from '../protocol/machine.ts';
import type { Replica } from './replica.ts';
import type { LogIndex } from '../protocol/types.ts';

/** The pause before each pass. A start has just read everything. */
export const scrubIntervalMs: Millis = 3_600_000;
/** Writes into a removed file would be lost at the next start, so files are looked for much more often. */
export const fileCheckIntervalMs: Millis = 10_000;
const stepBytes = 262_144;
/** The pause after each step, which makes about 5 MB/s. */
const stepMs: Millis = 50;
/** A disk that has corrupted data stays suspect for a day. */
const suspectMs: Millis = 86_400_000;

interface ScrubberParts {
  readonly log: Log;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly group: string;
}

/**
 * Reads the log and the snapshot of a running server again and again, and has corruption repaired: the state machine
 * still has the data, so a new snapshot replaces the corrupt part.
 */
export class Scrubber {
  readonly #parts: ScrubberParts;
  readonly #stopping = new AbortController();
  #found: { readonly problem: string; readonly at: Millis } | undefined;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
  }

  /** The corruption that was found within the last day. */
  get damage(): string | undefined {
    const found = this.#found;
    return found !== undefined && this.#parts.clock.now() < found.at + suspectMs ? found.problem : undefined;
  }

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

  /** A read of this entry has failed; without an index, a read of the newest snapshot. */
  repair(cause: GrpError, index?: LogIndex): void {
    if (this.#stopping.signal.aborted) return;
    this.#report(cause.message);
    this.#parts.replica.mend(index);
  }

  /** Reports the corruption with which the only voter has started. No other server can say what it has dropped. */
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
        // All entries go, because more of them may be corrupt.
        if (isUnreadable(cause)) this.repair(cause, last);
        return;
      }
    }
  }

  /** False: the server has stopped. */
  async #pause(ms: Millis): Promise<boolean> {
    const { signal } = this.#stopping;
    await sleep(this.#parts.clock, ms, signal);
    return !signal.aborted;
  }
}

/** The last entry that is on disk and can no longer change. */
function lastSettled({ isRecovering, appliedIndex, durableIndex }: RaftStatus): LogIndex {
  return isRecovering ? 0 : Math.min(appliedIndex, durableIndex);
}
