import type { GrpError } from '@grp/core';

/** One entry of the log. Indexes start at 1 and have no gaps; the payload is opaque. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly payload: Uint8Array;
}

/** A position in the log: an index and the term of the entry there. `{0, 0}` is before the first. */
export interface LogPoint {
  readonly index: number;
  readonly term: number;
}

/** A range of indexes, inclusive. */
export interface IndexRange {
  readonly from: number;
  readonly to: number;
}

/**
 * The corruption in a log. A server with a corrupt log must not vote, acknowledge or lead. First it must use `repair`,
 * `truncate` or `reset` with the help of other servers, and then `settle`.
 */
export interface Damage {
  /**
   * Entries that were certainly in the log and cannot be read. The ranges are sorted, have gaps between them, and are
   * after the snapshot.
   */
  readonly corrupt: readonly IndexRange[];
  /**
   * From here on, acknowledged entries may be missing, because the end of the log is incomplete or corrupt. Undefined:
   * the end is complete.
   */
  readonly uncertainFrom: number | undefined;
  /**
   * Entries up to here are certainly valid. A later one may have been removed by a lost truncation, so compare it with
   * the leader's log.
   */
  readonly certainTo: number;
  /** `suspect`: a newer hard state than the returned one may be lost. */
  readonly hardState: 'intact' | 'suspect';
  /** The index of a lost or corrupt snapshot, or the lowest possible value of it. */
  readonly snapshotLost: number | undefined;
}

/** Where a log is corrupt. */
export interface DamageSites {
  /** The corrupt or missing files, below the disk's root. */
  readonly files: readonly string[];
  /** The newest file is missing or too short, or lacks writes that were synced. No power cut does this. */
  readonly isEndLost: boolean;
}

/** Files of an open log that somebody else has removed, replaced or cut short, below the disk's root. */
export interface LostFiles {
  /** They may contain any entry that the log has now. They go when a compaction has removed these entries. */
  readonly segments: readonly string[];
  /** The latest snapshot. Write a new one, which may have the same index. */
  readonly snapshot: string | undefined;
  /** The log writes this file again by itself. */
  readonly state: string | undefined;
}

/** The state of a log when it was opened. */
export interface Recovered {
  /** The index of the first entry. If there are no entries, `lastIndex` is `firstIndex - 1`. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The position of the last compacted entry. */
  readonly compacted: LogPoint;
  /** The last hard state; undefined: none was stored. */
  readonly hardState: Uint8Array | undefined;
  /** The last stored commit index, which may be outdated; 0: unknown. Never above `lastIndex`. */
  readonly commitHint: number;
  readonly snapshot: SnapshotInfo | undefined;
  /** Undefined: there is no corruption. */
  readonly damage: Damage | undefined;
}

export interface SnapshotInfo extends LogPoint {
  /** Data of the writer, such as the configuration. */
  readonly metadata: Uint8Array;
  /** The size of the content. */
  readonly sizeBytes: number;
}

/** A number that rises with each change of a log. The event `durable` covers all tickets up to its own. */
export type Ticket = number;

/** An event of a log. */
export type LogEvent =
  /** Everything up to this ticket is synced. */
  | { readonly type: 'durable'; readonly ticket: Ticket }
  /** The disk has failed. Nothing more is stored, and every call throws an error, so end the process. */
  | { readonly type: 'failed'; readonly error: GrpError }
  /**
   * The disk has no space for another segment, so a leader should hand over. Appends work until the current segment is
   * full.
   */
  | { readonly type: 'full' }
  /** There is space again, on disk or in the queue, so refused appends can be repeated. */
  | { readonly type: 'room' };
