// The records that make up the metadata: files, versions, blobs and file servers. A "blob" is the content of a version,
// and a "deletion marker" is a version without content, which says that the file was removed. A "position" is the
// sequence number of a command in the log, and a server's "incarnation" is the position of its latest join.
import type { BlobId, Details, ServerId } from '../model.ts';
import type { Result } from './commands.ts';

/** One version of a file. Unless it is a deletion marker, it is also the record of its blob. */
export interface VersionRecord extends Details {
  /** The position of the command that created the version, or its original number if it came from a backup. */
  readonly version: number;
  /** Undefined in a deletion marker. */
  readonly blob: BlobId | undefined;
  readonly bytes: number;
  readonly sha256: string;
  /** The replication factor: how many holders the blob should have. */
  readonly replicas: number;
  /** The time of the version in Unix milliseconds. */
  readonly at: number;
  /**
   * The servers that store the blob according to the log. Undefined in a deletion marker. Do not modify the list,
   * because several blobs may share it.
   */
  readonly holders?: readonly ServerId[];
  /** In a deletion marker from a backup, the position at which it was restored. Its age is measured from there. */
  readonly changedAt?: number;
}

/** A file in the metadata, with its versions. */
export interface FileRecord {
  readonly name: string;
  /** Oldest first; never empty. */
  readonly versions: readonly VersionRecord[];
  /** How many versions the file keeps, including deletion markers. */
  readonly keep: number;
}

/** A version that has content, together with the name of its file. */
export interface BlobRecord extends VersionRecord {
  readonly blob: BlobId;
  readonly name: string;
  readonly holders: readonly ServerId[];
  /** The position at which `holders` last changed. */
  readonly changedAt: number;
}

export interface ServerRecord {
  readonly id: ServerId;
  readonly incarnation: number;
  /** A random id of the server's process. It distinguishes a retransmitted join from a restart. */
  readonly life: string;
  readonly address: string;
  readonly zone: string;
  up: boolean;
  /** The total size of the blobs that the server holds. */
  heldBytes: number;
  /** The blobs that the server still has to delete, each with the position at which the deletion was ordered. */
  readonly deletions: Map<BlobId, number>;
  /**
   * The blobs that still exist but that this server was ordered to delete, each with the position of the latest such
   * order. A replica whose put or copy was ordered at or before that position does not make the server a holder again,
   * because a delayed deletion request could still remove it.
   */
  readonly dropped: Map<BlobId, number>;
}

/** Safety rules that the simulator can switch off, to show that its checkers notice the consequences. */
export interface MetaRules {
  /** Ignore acknowledgements from an earlier incarnation of a server (default true). */
  readonly fencesLives: boolean;
  /** Remove a server from the holders of all blobs when it joins or is declared lost (default true). */
  readonly clearsLives: boolean;
  /** Ignore a replica that was ordered before the server was last told to delete that blob (default true). */
  readonly fencesDrops: boolean;
  /** Keep the content of small files from log entries until their holders have it on disk (default true). */
  readonly keepsInline: boolean;
}

/** The safe rules. Only the simulator uses others, to show what goes wrong without them. */
export const safeRules: MetaRules = { fencesLives: true, clearsLives: true, fencesDrops: true, keepsInline: true };

/**
 * The value of `keep` that stands for "keep everything", as used in S3 buckets with versioning. Such a file keeps up to
 * this many versions, including all deletion markers, and is not purged after its removal.
 */
export const keepsAll = 100_000;

/** Returns how many replicas must be on disk before a put can commit: a majority of the replication factor. */
export function writeQuorumOf(replicas: number): number {
  return Math.floor(replicas / 2) + 1;
}

/** The result of a request, which is kept so that a retry with the same id gets the same result. */
export type Remembered = Extract<Result, { kind: 'committed' | 'conflict' }>;

/**
 * The most common kind of file in a snapshot: it has a single version, with content but without an author or parts. It
 * is only partly decoded, which speeds up a restore.
 */
export interface PlainFile extends Pick<
  BlobRecord,
  'name' | 'version' | 'bytes' | 'replicas' | 'at' | 'holders' | 'changedAt'
> {
  readonly keep: number;
  /** The file's bytes in the snapshot. The following fields are offsets into them, which are cheaper than subarrays. */
  readonly encoded: Uint8Array;
  readonly blobAt: number;
  readonly sha256At: number;
  /** The attributes extend from this offset to the end of `encoded`. Undefined if there are none. */
  readonly attributesAt: number | undefined;
}
