// The data types that the file store's clients, file servers and metadata service share.
//
// A file is a name with a list of versions. The content of a version is an immutable "blob", of which several file
// servers each store a replica. The servers that have a replica are the blob's "holders". A removal adds a "deletion
// marker", which is a version without a blob.
//
// Names, versions and holders are the metadata, which is the state machine of a replicated log. Each command in the log
// has a number, its "position". Positions serve as the store's logical clock under three names:
// - A version number is the position of the command that created the version.
// - An incarnation is the position at which a file server last joined.
// - An epoch is the position that the log had reached when a put, copy or deletion was ordered.
//
// PROTOCOL.md has the rules that use them.
import type { Random } from '@grp/core';

/** Identifies the content of a version: 32 lower-case hex digits. Each attempt to put a file draws a new random id. */
export type BlobId = string;

/** The name of a file server, such as `n1`. It stays the same after a restart, but the incarnation changes. */
export type ServerId = string;

/** What the metadata knows about one file server. */
export interface FileServer {
  readonly id: ServerId;
  /** The log position at which the server last joined. It is higher after each restart. */
  readonly incarnation: number;
  /** `host:port` of its dfs TCP port. */
  readonly address: string;
  /**
   * The server's failure domain, such as a rack. The replicas of a blob are placed in different zones if there are
   * enough zones. May be empty.
   */
  readonly zone: string;
  /** Free space for blobs in bytes, as last reported to the leader. `Number.MAX_SAFE_INTEGER` if not reported. */
  readonly freeBytes: number;
  /** False if the log has declared the server down and it has not joined again since. */
  readonly up: boolean;
}

/** A file server's acknowledgement that it has a whole blob on disk. */
export interface Ack {
  readonly node: ServerId;
  readonly incarnation: number;
  /** The log position at which the put or copy that stored the blob was ordered. */
  readonly epoch: number;
}

/**
 * Describes content that was stored in parts, as by an S3 multipart upload. Each part is a file of its own. The version
 * owns its parts, so deleting it also deletes them.
 */
export interface Parts {
  /** The prefix of the parts' names. The content consists of the parts in the order of their names. */
  readonly prefix: string;
  /** The length of all parts together. */
  readonly bytes: number;
}

/** Optional information that a client attaches to a version. For ordinary files, the store interprets only `parts`. */
export interface Details {
  /** Who put the version, if the client said so. */
  readonly author?: string | undefined;
  /** Any text that the client wants to keep with the version, such as a content type. */
  readonly attributes?: string | undefined;
  /** Set if the content is stored in parts. The version's own blob then contains only a digest of the parts. */
  readonly parts?: Parts | undefined;
}

/** One version of one file. */
export interface Manifest extends Details {
  readonly name: string;
  /**
   * The log position at which the version was committed, so a later version of any file has a higher number. A version
   * that was restored from a backup can keep its original number.
   */
  readonly version: number;
  /** Undefined in a deletion marker. */
  readonly blob: BlobId | undefined;
  readonly bytes: number;
  /**
   * The SHA-256 of the content, as 64 lower-case hex digits. For a version in parts, it is the hash of their digest
   * instead. Empty in a deletion marker.
   */
  readonly sha256: string;
  /** The servers that have the blob, according to the log. */
  readonly holders: readonly ServerId[];
  /** The replication factor: how many holders the blob should have. */
  readonly replicas: number;
  /**
   * When the version was written, in milliseconds since 1970, by the clock of the node that proposed it. The order of
   * versions never depends on it.
   */
  readonly at: number;
}

/** A file and its newest version, as `list` returns it. */
export interface FileSummary {
  readonly name: string;
  readonly version: number;
  readonly bytes: number;
  readonly at: number;
  readonly holders: readonly ServerId[];
}

/** The file servers that the metadata lists at one log position. */
export interface ServerView {
  /**
   * The log position at which the view was taken. A put that chooses its servers from this view uses it as its epoch.
   */
  readonly epoch: number;
  readonly servers: readonly FileServer[];
  /** The replication factor for puts that specify none. Only the reply to `servers` has it. */
  readonly replicasDefault?: number | undefined;
}

/** The health of the store's replicas, and the progress of their repair, as the master (the log's leader) sees them. */
export interface RepairStatus {
  /**
   * True if the repair has nothing to do: no blob lacks a replica, and no copy or deletion is in progress. Moves that
   * only balance the servers are ignored here. See `movesRemaining` for those.
   */
  readonly idle: boolean;
  readonly files: number;
  readonly versions: number;
  readonly blobs: number;
  /** Blobs with fewer good replicas than their replication factor, or than the number of servers if that is lower. */
  readonly underReplicated: number;
  /** Blobs with surplus replicas, not counting those that are being moved. Absent if there are none. */
  readonly overReplicated?: number | undefined;
  /** Blobs without a good replica. They cannot be read until a holder returns, or a backup is restored. */
  readonly lost: number;
  /**
   * Blobs with a corrupt replica. This field, `misplaced`, `blocked` and `unrepairable` are absent if there are no such
   * blobs.
   */
  readonly corrupt?: number | undefined;
  /**
   * Replicas that were reported as corrupt, and that their servers have yet to read again. Until then, `corrupt` and
   * `lost` may be too low. Absent if there are none.
   */
  readonly verifying?: number | undefined;
  /** Blobs with enough replicas, but in too few zones. */
  readonly misplaced?: number | undefined;
  /** Blobs that need a copy for which no server has room. */
  readonly blocked?: number | undefined;
  /** Up to 20 of the lost blobs that have corrupt replicas. */
  readonly unrepairable?: { readonly blobs: readonly BlobId[] } | undefined;
  /**
   * An estimate of how many replicas must still move until the servers are balanced. Absent if there are none, or
   * while the balancer waits for a repair.
   */
  readonly movesRemaining?: number | undefined;
  /** Copies in progress. This count and the next three include the balancer's moves. */
  readonly copying: number;
  /** Copies completed since this node became the master. */
  readonly copiesDone: number;
  readonly copyBytesDone: number;
  /** Replicas that servers still have to delete. */
  readonly deletionsPending: number;
  /** How many replicas were reported as corrupt or missing since this node became the master. */
  readonly rotReported: number;
  readonly servers: readonly FileServer[];
}

/** What would happen if one server left the store: which versions would have too few replicas without it. */
export interface Departure {
  /** How many versions would have too few replicas. */
  readonly versions: number;
  /** How many of these versions have no replica on another running server. */
  readonly lastCopies: number;
  /** How many of these versions have only corrupt replicas. Absent if there are none. */
  readonly corrupt?: number | undefined;
  /** The total size of these versions. It is an estimate if there are many. */
  readonly bytes: number;
  /** An estimate of how long the repair needs for the missing replicas. Undefined if it cannot make them all. */
  readonly waitMs?: number | undefined;
  /** If the server is to retire, how many servers must be added so that every file keeps a majority of its replicas. */
  readonly serversMissing: number;
  /**
   * True if the server is retiring and no new put can rely on it any more. It can be shut down once this is true and
   * `versions` is 0.
   */
  readonly isClosed: boolean;
}

/** Returns a new blob id of 128 random bits. In production, pass `systemRandom`. */
export function blobIdFrom(random: Random): BlobId {
  let id = '';
  for (let word = 0; word < 4; word++) id += random.nextU32().toString(16).padStart(8, '0');
  return id;
}
