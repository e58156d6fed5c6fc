// The public data types of the log: its entries, its events, and its reports about what it found on disk.
//
// "Hard state" is a small value, such as Raft's current term and vote, that the log stores beside the entries. To the
// log, it is opaque bytes, and each new value replaces the previous one.
import type { GrpError } from '@grp/core';

/** One entry of the log. Indexes start at 1 and have no gaps; the payload is opaque. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly payload: Uint8Array;
}

/** A position in the log: an index and the term of the entry there. `{0, 0}` comes before the first entry. */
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
 * Describes the corruption that was found in a log. A server with a corrupt log must not vote, acknowledge or lead. It
 * must first restore the log with the help of other servers, using `repair`, `truncate` or `reset`, and then call
 * `settle`.
 */
export interface Damage {
  /**
   * Entries that were certainly in the log but cannot be read. The ranges are sorted, never adjacent, and come after
   * the snapshot.
   */
  readonly corrupt: readonly IndexRange[];
  /**
   * Set if the end of the log is incomplete or corrupt. Acknowledged entries may then be missing from this index on.
   */
  readonly uncertainFrom: number | undefined;
  /**
   * The readable entries up to this index are certainly valid. A later entry may have been removed by a truncation
   * whose record was lost, so compare it with the leader's log.
   */
  readonly certainTo: number;
  /** `suspect` means that a hard state newer than `Recovered.hardState` may have been lost. */
  readonly hardState: 'intact' | 'suspect';
  /** Set if a snapshot is missing or corrupt. This is its index, or a lower bound if the index is unknown. */
  readonly snapshotLost: number | undefined;
}

/** The files in which corruption was found. */
export interface DamageSites {
  /** The corrupt or missing files, relative to the disk's root. */
  readonly files: readonly string[];
  /**
   * Whether the newest segment file is missing, is too short, or lacks writes that had been synced. Unlike an
   * incomplete last write, this cannot be explained by a power cut.
   */
  readonly isEndLost: boolean;
}

/**
 * The files of an open log that another program has removed, replaced or truncated. Names are relative to the disk's
 * root.
 */
export interface LostFiles {
  /**
   * The lost segment files. Any entry that is now in the log may have been in one of them. They are no longer reported
   * once a compaction has removed those entries.
   */
  readonly segments: readonly string[];
  /** The file of the latest snapshot, if it is lost. Write a new snapshot, which may have the same index. */
  readonly snapshot: string | undefined;
  /** The state file, if it is lost. The log recreates this file by itself. */
  readonly state: string | undefined;
}

/** The state of a log when it was opened. */
export interface Recovered {
  /** The index of the first entry. If there are no entries, `lastIndex` is `firstIndex - 1`. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The position of the last compacted entry. */
  readonly compacted: LogPoint;
  /** The latest hard state, or undefined if none was found. */
  readonly hardState: Uint8Array | undefined;
  /** The last index stored with `hintCommit`, or 0 if there is none. It may be stale, but never exceeds `lastIndex`. */
  readonly commitHint: number;
  readonly snapshot: SnapshotInfo | undefined;
  /** Undefined if no corruption was found. */
  readonly damage: Damage | undefined;
}

/** Describes a snapshot. `index` and `term` are those of the last entry that it covers. */
export interface SnapshotInfo extends LogPoint {
  /** The metadata that was passed to `snapshots.create`, such as the cluster's configuration. */
  readonly metadata: Uint8Array;
  /** The size of the content. */
  readonly sizeBytes: number;
}

/**
 * A sequence number that identifies a change to a log. The event `durable` with ticket N reports that all changes with
 * tickets up to N are synced.
 */
export type Ticket = number;

/** An event of a log. */
export type LogEvent =
  /** All changes up to and including this ticket are synced. */
  | { readonly type: 'durable'; readonly ticket: Ticket }
  /** The disk has failed. The log stores nothing more and further changes throw, so end the process. */
  | { readonly type: 'failed'; readonly error: GrpError }
  /**
   * The disk has no space for another segment file, so a leader should hand over its leadership. Appends still succeed
   * until the current segment is full.
   */
  | { readonly type: 'full' }
  /** The disk or the write queue has space again, so an append that was refused can be retried. */
  | { readonly type: 'room' };
