import {
  blob,
  bool,
  ByteWriter,
  encodeShape,
  hex,
  hexes,
  list,
  message,
  nested,
  optional,
  text,
  texts,
  uint,
  union,
  type Shape,
  type ValueOf,
} from '@grp/core/wire';
import type { Ack, Departure, FileServer, FileSummary, Manifest, Parts, RepairStatus, ServerView } from './model.ts';

// Requests and replies of the metadata service, in the wire format of `proto/grp/dfs/v1/service.proto`.

export const ackShape = message<Ack>({ node: text(1), incarnation: uint(2), epoch: uint(3) });

export const partsShape = message<Parts>({ prefix: text(1), bytes: uint(2) });

const heldBlob = message({ blob: hex(1), epoch: uint(2), bytes: uint(3), sha256: hex(4) });

/** A blob that a file server reports to have. */
export type HeldBlob = ValueOf<typeof heldBlob>;

/** A put or removal happens only if this holds when its entry is applied. */
export interface Conditions {
  /** The newest version must be this one; 0 means that the file does not exist. */
  readonly ifVersion?: number | undefined;
  /** The file must not exist, or its newest version must be a deletion marker. */
  readonly ifAbsent?: boolean | undefined;
}

/** The bucket as an S3 server has seen it. Its write happens only if that is still so. Leaders up to 0.5.0 ignore this. */
export interface BucketCondition {
  readonly name: string;
  /** The time of its creation, as text. It tells the bucket from a later one with the same name. */
  readonly created: string;
  readonly versioning?: string | undefined;
  /** It must have neither files nor uploads. */
  readonly isEmpty?: boolean | undefined;
}

const bucketShape = message<BucketCondition>({
  name: text(1),
  created: text(2),
  versioning: optional(text(3)),
  isEmpty: optional(bool(4)),
});

const nothing = message({});
const blobIds = message({ blobs: hexes(1) });

export const requestShape = union({
  /**
   * Asks where to put the bytes. Needs no log entry. A client with a `ServerView` can choose the servers itself
   * instead.
   */
  'open-put': [
    1,
    message({
      name: text(1),
      requestId: text(2),
      replicas: optional(uint(3)),
      keep: optional(uint(4)),
      bytesHint: optional(uint(5)),
      /** Servers that have just failed for this client. They are only chosen if there are no others. */
      avoid: texts(6),
      ifVersion: optional(uint(7)),
      ifAbsent: optional(bool(8)),
    }),
  ],
  /** Makes a blob the newest version of a file. The response comes when the log has it. */
  'commit-put': [
    2,
    message({
      name: text(1),
      /** 1–64 bytes. A repeated request with the same id gets the same version. */
      requestId: text(2),
      blob: hex(3),
      /** The epoch of the placement, from the response to `open-put` or the client's view. */
      epoch: uint(4),
      bytes: uint(5),
      sha256: hex(6),
      acks: list(7, ackShape),
      replicas: optional(uint(8)),
      /** How many versions of this file to keep from now on, including this one. */
      keep: optional(uint(9)),
      ifVersion: optional(uint(10)),
      ifAbsent: optional(bool(11)),
      /**
       * The content of a small file, instead of acknowledgements. If the response is `stale-epoch`, send it to the file
       * servers first.
       */
      content: optional(blob(12)),
      /** Who puts the file. The store only keeps it for people. */
      author: optional(text(13)),
      attributes: optional(text(14)),
      parts: optional(nested(15, partsShape)),
      /**
       * The file that must own the parts. With `parts`, this file takes them over, and the other one is deleted. Without, this
       * file becomes one of them.
       */
      partsOf: optional(text(16)),
      /** No part may be newer than this version. */
      partsAt: optional(uint(17)),
      /** The time of the version in Unix ms, for a restore (default: now). */
      at: optional(uint(18)),
      /** The number that the version has in a backup: below the position, and above the file's newest version. */
      restoredVersion: optional(uint(19)),
      /** With it, `keep` counts only in a bucket without versioning. */
      ifBucket: optional(nested(20, bucketShape)),
      /** A position from before the first attempt. The response can then be `too-old`. Leaders up to 0.7.0 ignore it. */
      since: optional(uint(21)),
    }),
  ],
  /** A put will never commit this blob. It gets a tombstone, and its replicas are deleted. */
  'abandon-put': [3, message({ blob: hex(1), holders: texts(2) })],
  /** Replicas that became durable after the commit. */
  'add-holders': [4, message({ items: list(1, message({ blob: hex(1), ack: nested(2, ackShape) })) })],
  /** If the file has at most `inlineMax` bytes, the response may contain them. */
  lookup: [
    5,
    message({
      name: text(1),
      version: optional(uint(2)),
      inlineMax: optional(uint(3)),
      /** The client can read files in parts. Others get an error for them. */
      readsParts: optional(bool(4)),
    }),
  ],
  /** `after`: names after this one, in code-point order. */
  list: [6, message({ prefix: text(1), after: optional(text(2)), limit: uint(3) })],
  /** Newest first. `before`: only those with lower numbers. */
  versions: [7, message({ name: text(1), limit: uint(2), before: optional(uint(3)) })],
  remove: [
    8,
    message({
      name: text(1),
      requestId: text(2),
      ifVersion: optional(uint(3)),
      /** Of the deletion marker. With them, also a file that does not exist gets one. */
      attributes: optional(text(4)),
      keep: optional(uint(5)),
      /** Adds no deletion marker, but deletes this version at once; 0: all versions. */
      erase: optional(uint(6)),
      /** The time of the deletion marker in Unix ms, for a restore (default: now). */
      at: optional(uint(7)),
      /** As in `commit-put`. With it, also a file that does not exist gets a deletion marker. */
      restoredVersion: optional(uint(8)),
      ifBucket: optional(nested(9, bucketShape)),
      /** As in `commit-put`. */
      since: optional(uint(10)),
    }),
  ],
  stat: [9, message({ name: text(1) })],
  servers: [10, nothing],
  /** With `node`, the response also says what its leaving means for the files. `intent`: `stop`, `discard-disk` or `retire`. */
  'repair-status': [
    11,
    message({
      node: optional(text(1)),
      intent: optional(text(2)),
      /** Asks for `corrupt-listed` instead. Masters up to 0.5.0 ignore it. */
      corruptOf: optional(nested(3, blobIds)),
    }),
  ],
  /**
   * The blobs of a server, after a join and every few minutes. The response names blobs that it may delete. The report
   * contains all blobs with `after` < id ≤ `through`. If a blob is missing that the server should have according to the
   * log, this replica is lost.
   */
  'hold-report': [
    12,
    message({
      node: text(1),
      incarnation: uint(2),
      /**
       * The epoch from the last response to a heartbeat or join before the server made the report. The report says
       * nothing about later changes.
       */
      asOf: uint(3),
      /** Default: from the first id on. */
      after: optional(hex(4)),
      /** Default: to the last id. */
      through: optional(hex(5)),
      /** At most 10,000. */
      blobs: list(6, heldBlob),
    }),
  ],
  /** A server's replica of a blob is missing or corrupt. The master has the server check it. */
  'rot-report': [13, message({ node: text(1), incarnation: uint(2), blob: hex(3) })],
  /**
   * A server has started. It puts the incarnation from the response into each acknowledgement. `life` is a random id of
   * the process. If the same process asks again, it gets the same incarnation.
   */
  join: [14, message({ node: text(1), life: text(2), address: text(3), zone: text(4), freeBytes: uint(5) })],
  /** A server tells the leader that it runs, and how much free space it has. Needs no log entry. */
  heartbeat: [
    15,
    message({
      node: text(1),
      incarnation: uint(2),
      freeBytes: uint(3),
      /** It stores the content that log entries contain. */
      storesInline: optional(bool(4)),
      /** Its replica of the metadata keeps attributes and parts. */
      keepsDetails: optional(bool(5)),
      /** Its replicas are to move to other servers. */
      isRetiring: optional(bool(6)),
      /** It retires, has reported its replicas, and expects no more puts. Its further acknowledgements do not count. */
      isClosed: optional(bool(7)),
      /** The replicas that it has found corrupt, so that a new master learns of them. At most 10,000. */
      corrupt: optional(nested(8, blobIds)),
    }),
  ],
  /**
   * As `list`, with everything that is known of the versions. Names that have the delimiter after the prefix are one entry:
   * their common beginning.
   */
  browse: [
    16,
    message({
      prefix: text(1),
      after: optional(text(2)),
      /** With `history`: continues with the versions of `after` that are older than this one. */
      afterVersion: optional(uint(3)),
      delimiter: optional(text(4)),
      limit: uint(5),
      /** All versions and deletion markers, newest first, instead of the newest version. */
      history: optional(bool(6)),
    }),
  ],
  /** Replaces the attributes of a version, without its content. */
  annotate: [
    17,
    message({
      name: text(1),
      version: uint(2),
      attributes: text(3),
      /** The version must still have these; empty: none. Leaders up to 0.5.0 ignore this field and the next. */
      ifAttributes: optional(text(4)),
      /** A repeated request with the same id gets `conflict`. */
      requestId: optional(text(5)),
    }),
  ],
  /**
   * The file server that gets it deletes none of these blobs in the next 60 s, because somebody reads them. It replaces the last
   * request of this reader, so one without blobs frees them.
   */
  'keep-blobs': [30, message({ reader: hex(1), blobs: hexes(2) })],
  /**
   * The file server that gets it begins to read all its replicas, and reports the corrupt ones.
   * With the same `check` again, it only says whether it has finished.
   */
  'check-copies': [31, message({ check: optional(text(1)) })],
  /** Removes a server that is permanently lost from the list of servers. If it still runs, it joins again. */
  'forget-server': [18, message({ node: text(1) })],
  /** Sets the replication factor of the versions with these blobs, at most 1,000. The master then makes or deletes replicas. */
  'set-replicas': [19, message({ replicas: uint(1), blobs: hexes(2) })],
  /** Raises the position to this one, so that a restore can use the numbers below it. */
  advance: [20, message({ position: uint(1) })],
  /**
   * As `keep-blobs`, for all blobs that the file server has stored in `epoch` or before, because a backup reads them. A request
   * without an epoch frees them.
   */
  'keep-all': [32, message({ reader: hex(1), epoch: optional(uint(2)) })],
});

/** A request of a client or a file server to the metadata service. Any node accepts it. */
export type MetaRequest = ValueOf<typeof requestShape>;
export type RequestOf<Kind extends MetaRequest['kind']> = Extract<MetaRequest, { kind: Kind }>;

const serverShape = message<FileServer>({
  id: text(1),
  incarnation: uint(2),
  address: text(3),
  zone: text(4),
  freeBytes: uint(5),
  up: bool(6),
});

const viewShape = message<ServerView>({
  epoch: uint(1),
  servers: list(2, serverShape),
  replicasDefault: optional(uint(3)),
});

const manifestShape = message<Manifest>({
  name: text(1),
  version: uint(2),
  blob: optional(hex(3)),
  bytes: uint(4),
  sha256: hex(5),
  holders: texts(6),
  replicas: uint(7),
  at: uint(8),
  author: optional(text(9)),
  attributes: optional(text(10)),
  parts: optional(nested(11, partsShape)),
});

const summaryShape = message<FileSummary>({
  name: text(1),
  version: uint(2),
  bytes: uint(3),
  at: uint(4),
  holders: texts(5),
});

const statusShape = message<RepairStatus>({
  idle: bool(1),
  files: uint(2),
  versions: uint(3),
  blobs: uint(4),
  underReplicated: uint(5),
  lost: uint(6),
  copying: uint(7),
  copiesDone: uint(8),
  copyBytesDone: uint(9),
  deletionsPending: uint(10),
  rotReported: uint(11),
  servers: list(12, serverShape),
  overReplicated: optional(uint(13)),
  corrupt: optional(uint(14)),
  misplaced: optional(uint(15)),
  blocked: optional(uint(16)),
  unrepairable: optional(nested(17, blobIds)),
  movesRemaining: optional(uint(18)),
});

const departureShape = message<Departure>({
  versions: uint(1),
  lastCopies: uint(2),
  bytes: uint(3),
  names: texts(4),
  waitMs: optional(uint(5)),
  serversMissing: uint(6),
  isClosed: bool(7),
  corrupt: optional(uint(8)),
});

export const replyShape = union({
  /**
   * Where to send the content of a put: `targets` in order of preference. The put can be committed after `writeQuorum`
   * acknowledgements.
   */
  placement: [1, message({ blob: hex(1), epoch: uint(2), targets: list(3, serverShape), writeQuorum: uint(4) })],
  /** If `serversChangedAt` is above the epoch of the client's view, its view of the servers is out of date. */
  committed: [
    2,
    message({ version: uint(1), holders: texts(2), serversChangedAt: uint(3), position: optional(uint(4)) }),
  ],
  /**
   * `ifVersion` or `ifAbsent` did not hold. `version`: the newest one at that time, or 0 if the file does not exist.
   * `deleted`: that version is a deletion marker.
   */
  conflict: [3, message({ version: uint(1), deleted: bool(2), position: optional(uint(3)) })],
  /**
   * Too few acknowledgements have a current incarnation. Get more from further servers, and commit again. Those of the
   * servers in `valid` still count.
   */
  'stale-epoch': [4, message({ view: nested(1, viewShape), valid: texts(2) })],
  /**
   * The blob was abandoned or deleted before this commit, so nothing has changed. Send the content again with a new id.
   * `forgottenTo`: the log may have forgotten the outcomes of requests up to this position.
   */
  tombstoned: [5, message({ forgottenTo: optional(uint(1)) })],
  /** This node does not lead. Ask `leader`, if it is known. */
  'not-leader': [6, message({ leader: optional(text(1)) })],
  /**
   * The request failed, with a code of dfs's errors. `outcomeUnknown`: the request may still succeed. Repeat it with
   * the same id.
   */
  failed: [7, message({ code: text(1), message: text(2), outcomeUnknown: bool(3) })],
  /**
   * `holders`: those that are up; none if there is `content`, which is all of a small file. The reader compares it with the
   * SHA-256. If it is wrong, the reader asks again without `inlineMax`.
   */
  found: [
    8,
    message({ manifest: nested(1, manifestShape), holders: list(2, serverShape), content: optional(blob(3)) }),
  ],
  /** `deletedAt`: the version of the deletion marker, if the file was removed. */
  'not-found': [9, message({ deletedAt: optional(uint(1)), position: optional(uint(2)) })],
  listed: [10, message({ files: list(1, summaryShape), more: bool(2) })],
  /** Newest first, deletion markers included. */
  'versions-listed': [11, message({ versions: list(1, manifestShape) })],
  /** `leader`: the node that responds reads fastest, because it does not have to ask others. */
  'servers-listed': [12, message({ view: nested(1, viewShape), leader: optional(text(2)) })],
  'repair-status-reply': [
    13,
    message({ status: nested(1, statusShape), departure: optional(nested(2, departureShape)) }),
  ],
  /** The request has succeeded. */
  done: [14, nothing],
  /**
   * The response to a hold report: blobs that the server does not need. It deletes those that it stored in `epoch` or
   * before.
   */
  unwanted: [15, message({ epoch: uint(1), blobs: hexes(2) })],
  joined: [16, message({ incarnation: uint(1) })],
  /** The server was declared lost. It must join again, and then report its blobs or delete them. */
  expelled: [17, nothing],
  /** The response to a heartbeat. `epoch`: the last log index that the leader has applied. `retiring`: servers that are to get no new replicas. */
  alive: [18, message({ epoch: uint(1), retiring: optional(nested(2, message({ ids: texts(1) }))) })],
  browsed: [19, message({ versions: list(1, manifestShape), prefixes: texts(2), more: bool(3) })],
  /**
   * The result of `check-copies`; until there is one, the response is `done`. `lostFiles`: removed files that the server has written
   * again. `problem`: why it could not read everything. `unrepairable`: versions whose last replica is among the damaged ones.
   */
  'copies-checked': [
    20,
    message({
      copies: uint(1),
      damaged: uint(2),
      lostFiles: uint(3),
      problem: optional(text(4)),
      unrepairable: optional(nested(5, message({ versions: list(1, message({ name: text(1), version: uint(2) })) }))),
    }),
  ],
  /** The replicas of the blobs in `corruptOf` that the master knows to be corrupt or missing. */
  'corrupt-listed': [21, message({ replicas: list(1, message({ blob: hex(1), node: text(2) })) })],
  /**
   * The log may have forgotten ids after `since`, so this attempt has changed nothing. If no other one can have taken effect,
   * repeat it with `position`. The final replies to a request with `since` have a `position`, too.
   */
  'too-old': [22, message({ position: uint(1) })],
});

/** A reply of the metadata service. */
export type MetaReply = ValueOf<typeof replyShape>;

/** @param outcomeUnknown the request may still succeed */
export function failed(code: string, message: string, outcomeUnknown = false): MetaReply {
  return { kind: 'failed', code, message, outcomeUnknown };
}

/** The response to a lookup: a version, and its content or the servers that have it. */
export type FoundReply = Extract<MetaReply, { kind: 'found' }>;

/** Room for everything but the content: a name of usual length, ids, acknowledgements. */
const headBytes = 512;

/**
 * Writes a message with `contentBytes` of content. Its memory has the right size from the start, which saves several
 * copies.
 */
export function encodeAround<Value>(shape: Shape<Value>, value: Value, contentBytes = 0): Uint8Array {
  if (contentBytes < headBytes) return encodeShape(shape, value);
  const writer = new ByteWriter(contentBytes + headBytes);
  shape.write(writer, value);
  return writer.finish();
}
