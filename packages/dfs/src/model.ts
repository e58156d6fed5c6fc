import type { Random } from '@grp/core';

/** The id of the content of one attempt to put a file: 32 lower-case hex digits, random for every attempt. */
export type BlobId = string;

/** The name of a file server, such as `n1`. It stays the same after a restart, but the incarnation changes. */
export type ServerId = string;

/** What the metadata knows about one file server. */
export interface FileServer {
  readonly id: ServerId;
  /** The log index of the server's last join. It is higher after each restart. */
  readonly incarnation: number;
  /** `host:port` of its dfs TCP port. */
  readonly address: string;
  /** Replicas of a blob are in different zones, if there are enough zones. May be empty. */
  readonly zone: string;
  /** Free space for blobs in bytes, as last reported to the leader. `Number.MAX_SAFE_INTEGER` if not reported. */
  readonly freeBytes: number;
  readonly up: boolean;
}

/** The acknowledgement of a server that it has a whole blob on disk. */
export interface Ack {
  readonly node: ServerId;
  readonly incarnation: number;
  /** The epoch of the order (put or copy) under which the server stored the blob. */
  readonly epoch: number;
}

/** Content that was stored in parts, each of which is a file. The version owns them: they are deleted with it. */
export interface Parts {
  /** What their names begin with. Their order is that of their names. */
  readonly prefix: string;
  /** The length of all parts together. */
  readonly bytes: number;
}

/** What a client says about a version. The store keeps it and does not interpret it, except for the parts. */
export interface Details {
  /** Who has put it. Undefined: unknown. */
  readonly author?: string | undefined;
  /** A text of the client, such as a content type. */
  readonly attributes?: string | undefined;
  /** Undefined: the blob is the content. Otherwise, it only has a digest of the parts. */
  readonly parts?: Parts | undefined;
}

/** One version of one file. */
export interface Manifest extends Details {
  readonly name: string;
  /** The log index of the entry that committed it. Later versions of all files have higher ones. */
  readonly version: number;
  /** Undefined in a deletion marker. */
  readonly blob: BlobId | undefined;
  readonly bytes: number;
  /** The hash of the content, or of the digest of its parts: 64 lower-case hex digits. Empty in a deletion marker. */
  readonly sha256: string;
  /** The servers that have the blob, according to the log. */
  readonly holders: readonly ServerId[];
  /** How many holders are wanted. */
  readonly replicas: number;
  /** Milliseconds since 1970 by the proposer's clock. Only for people; the order never depends on it. */
  readonly at: number;
}

/** A file and its newest version, as `list` gives it. */
export interface FileSummary {
  readonly name: string;
  readonly version: number;
  readonly bytes: number;
  readonly at: number;
  readonly holders: readonly ServerId[];
}

/** The servers in the metadata at one log index. */
export interface ServerView {
  /** The last applied log index. It is the epoch of every order that is based on this view. */
  readonly epoch: number;
  readonly servers: readonly FileServer[];
  /** The replicas of files that are put without a number. Servers of older releases do not send it. */
  readonly replicasDefault?: number | undefined;
}

/** How many replicas the store still has to make or delete. */
export interface RepairStatus {
  /** No blob lacks a replica, and no copy or deletion is in progress, except for moves: see `movesRemaining`. */
  readonly idle: boolean;
  readonly files: number;
  readonly versions: number;
  readonly blobs: number;
  /** Blobs with fewer good replicas than wanted and possible. */
  readonly underReplicated: number;
  /** Blobs with surplus replicas, other than those of moves. Missing if there are none, and from servers before 0.4.0. */
  readonly overReplicated?: number | undefined;
  /** Blobs without a good replica. They cannot be read until a holder returns, or a backup is restored. */
  readonly lost: number;
  /** Blobs with a corrupt replica. Like the next three, it is missing if there are none, and from servers up to 0.4.0. */
  readonly corrupt?: number | undefined;
  /** Blobs with enough replicas, but in too few zones. */
  readonly misplaced?: number | undefined;
  /** Blobs that need a copy for which no server has room. */
  readonly blocked?: number | undefined;
  /** Up to 20 of the lost blobs that have corrupt replicas. */
  readonly unrepairable?: { readonly blobs: readonly BlobId[] } | undefined;
  /**
   * About how many replicas still have to move until the servers are level. Missing if there are none, while the balancer
   * waits for a repair, and from servers up to 0.8.0. The next four counts include the moves.
   */
  readonly movesRemaining?: number | undefined;
  readonly copying: number;
  readonly copiesDone: number;
  readonly copyBytesDone: number;
  readonly deletionsPending: number;
  readonly rotReported: number;
  readonly servers: readonly FileServer[];
}

/** The versions that would have too few replicas without one server. */
export interface Departure {
  /** Their number. */
  readonly versions: number;
  /** Those of them that have no replica on another running server. */
  readonly lastCopies: number;
  /** Those of them that have only corrupt replicas. Missing if there are none. */
  readonly corrupt?: number | undefined;
  /** Their size; an estimate if they are many. */
  readonly bytes: number;
  /** The names of some of them. */
  readonly names: readonly string[];
  /** About how long it takes to make the missing replicas. Undefined: the repair cannot make them all. */
  readonly waitMs?: number | undefined;
  /** For a server that retires: how many more servers the store needs, so that every file keeps a majority. */
  readonly serversMissing: number;
  /** The server retires, and the log counts no further replicas on it. With no versions left, it can go. */
  readonly isClosed: boolean;
}

/** A new id of 128 random bits. In production, use `systemRandom`. */
export function blobIdFrom(random: Random): BlobId {
  let id = '';
  for (let word = 0; word < 4; word++) id += random.nextU32().toString(16).padStart(8, '0');
  return id;
}
