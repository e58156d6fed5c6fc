// The requests and replies of the metadata service. Each "shape" below defines both a TypeScript type and its Protocol
// Buffers encoding. The numbers are field numbers, which must never be changed or reused. A reader skips unknown
// fields, but refuses a request or reply of an unknown kind. A `hex` field, such as a blob id, is raw bytes on the
// wire.
//
// A put sends `open-put` to learn where its content should go, sends the content to those file servers, and then sends
// their acknowledgements in `commit-put`. A get sends `lookup`, and reads from a server in the reply. A file server
// sends `join` when it starts, and then `heartbeat` and `hold-report`. PROTOCOL.md has the full rules.
//
// The comments use the terms below. model.ts declares the types of nested records, and documents their fields.
// - A "blob" is the content of one version, and its "holders" are the file servers that have a replica of it.
// - A "position" is the number of a command in the metadata log. An "epoch" is the position at which a put, copy or
//   deletion was ordered, and an "incarnation" is the position at which a server joined.
// - A "deletion marker" is the version that a removal adds to a file.
// - The "master" is the node that leads the log. It repairs replicas.
// - "Attributes" are a text that a client attaches to a version, such as the headers of an S3 object.
// - A version in "parts" results from an S3 multipart upload. Its content is in other files, whose names share a
//   prefix.
// - A "manifest" describes one version. A `ServerView` lists the file servers as of one position, its `epoch`.
// - A "restore" puts the versions from a backup into the store.
import {
  blob,
  bool,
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
} from '@grp/core/internal';
import { ByteWriter, type Shape, type ValueOf } from '@grp/core/wire';
import type { Ack, Departure, FileServer, FileSummary, Manifest, Parts, RepairStatus, ServerView } from './model.ts';

/** A file server's acknowledgement that it has a whole blob on disk. */
export const ackShape = message<Ack>({ node: text(1), incarnation: uint(2), epoch: uint(3) });

export const partsShape = message<Parts>({ prefix: text(1), bytes: uint(2) });

const heldBlob = message({ blob: hex(1), epoch: uint(2), bytes: uint(3), sha256: hex(4) });

/** A blob that a file server reports to have. */
export type HeldBlob = ValueOf<typeof heldBlob>;

/** The conditions of a write. They are checked when its log entry is applied. */
export interface Conditions {
  /** The newest version must be this one; 0 means that the file does not exist. */
  readonly ifVersion?: number | undefined;
  /** The file must not exist, or its newest version must be a deletion marker. */
  readonly ifAbsent?: boolean | undefined;
}

/**
 * The state of a bucket as an S3 server last saw it. A write with this condition succeeds only if the bucket is still
 * in that state.
 */
export interface BucketCondition {
  readonly name: string;
  /** The bucket's creation time, as text. It distinguishes the bucket from a later one with the same name. */
  readonly created: string;
  /** S3's versioning state, `Enabled` or `Suspended`. It is absent if the bucket has never had versioning. */
  readonly versioning?: string | undefined;
  /** If true, the bucket must contain no files. */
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
   * Asks which servers should get the content of a put. The reply is `placement`, and needs no log entry. A client with
   * a `ServerView` can skip this request and choose the servers itself.
   */
  'open-put': [
    1,
    message({
      name: text(1),
      requestId: text(2),
      /** This field, `keep`, `ifVersion` and `ifAbsent` mean the same as in `commit-put`. */
      replicas: optional(uint(3)),
      keep: optional(uint(4)),
      /** The expected size of the content, so that only servers with enough room are chosen. */
      bytesHint: optional(uint(5)),
      /** Servers that this put has already tried. They are chosen only if there are not enough others. */
      avoid: texts(6),
      ifVersion: optional(uint(7)),
      ifAbsent: optional(bool(8)),
    }),
  ],
  /** Makes a blob the newest version of a file. The reply `committed` is sent once the log has applied the put. */
  'commit-put': [
    2,
    message({
      name: text(1),
      /** 1 to 64 characters. A retry with the same id gets the same version, instead of creating another one. */
      requestId: text(2),
      blob: hex(3),
      /** The epoch of the `placement` reply, or of the `ServerView` from which the client chose the servers. */
      epoch: uint(4),
      bytes: uint(5),
      sha256: hex(6),
      acks: list(7, ackShape),
      /** The replication factor. The default is the setting `replicasDefault`. */
      replicas: optional(uint(8)),
      /** How many versions of this file to keep from now on, including this one. */
      keep: optional(uint(9)),
      /** For this field and `ifAbsent`, see `Conditions` above. */
      ifVersion: optional(uint(10)),
      ifAbsent: optional(bool(11)),
      /**
       * The content of a small file, sent instead of acknowledgements. If the reply is `stale-epoch`, the client must
       * send the content to the file servers first, as for a large file.
       */
      content: optional(blob(12)),
      /** Who is putting the file. The store keeps this only for display. */
      author: optional(text(13)),
      attributes: optional(text(14)),
      parts: optional(nested(15, partsShape)),
      /**
       * The name of an unfinished upload, which is a file that owns parts. If `parts` is set, the new version takes
       * over the upload's parts, and the upload is deleted. Otherwise, the new file becomes one of those parts.
       */
      partsOf: optional(text(16)),
      /** When taking over parts, the put fails if a part is newer than this version. */
      partsAt: optional(uint(17)),
      /** Set by a restore to keep the version's original time, in Unix ms. The default is the current time. */
      at: optional(uint(18)),
      /**
       * Set by a restore to keep the version's original number. It must be below the log's position, and above the
       * file's newest version.
       */
      restoredVersion: optional(uint(19)),
      /**
       * A condition on the bucket. If it says that the bucket has versioning, `keep` is ignored and all versions are
       * kept.
       */
      ifBucket: optional(nested(20, bucketShape)),
      /**
       * A log position from before the first attempt at this write. If the log may have forgotten request ids since
       * then, the leader cannot recognize a retry, and replies `too-old`.
       */
      since: optional(uint(21)),
    }),
  ],
  /**
   * Gives up the blob of a failed put. Its replicas are deleted, and the log records a "tombstone" for it, so that a
   * delayed commit is refused. If the blob is already committed, nothing changes and the reply is `committed`.
   */
  'abandon-put': [3, message({ blob: hex(1), holders: texts(2) })],
  /** Registers replicas that reached the disk after the commit. */
  'add-holders': [4, message({ items: list(1, message({ blob: hex(1), ack: nested(2, ackShape) })) })],
  /**
   * Finds a version, by default the newest, and its holders. If it has at most `inlineMax` bytes, the reply may contain
   * its content.
   */
  lookup: [
    5,
    message({
      name: text(1),
      version: optional(uint(2)),
      inlineMax: optional(uint(3)),
      // The number 4 is retired.
    }),
  ],
  /** Lists the files whose names have this prefix, in code-point order. The page starts after the name `after`. */
  list: [6, message({ prefix: text(1), after: optional(text(2)), limit: uint(3) })],
  /** Lists the versions of a file, newest first. With `before`, it lists only versions with lower numbers. */
  versions: [7, message({ name: text(1), limit: uint(2), before: optional(uint(3)) })],
  /** Removes a file by adding a deletion marker as its newest version, or erases versions for good. */
  remove: [
    8,
    message({
      name: text(1),
      requestId: text(2),
      ifVersion: optional(uint(3)),
      /** The attributes of the deletion marker. If they are set, a marker is added even if the file does not exist. */
      attributes: optional(text(4)),
      keep: optional(uint(5)),
      /** Deletes this version immediately, instead of adding a deletion marker. 0 deletes all versions. */
      erase: optional(uint(6)),
      /** Set by a restore to keep the marker's original time, in Unix ms. The default is the current time. */
      at: optional(uint(7)),
      /** As in `commit-put`. If it is set, a marker is added even if the file does not exist. */
      restoredVersion: optional(uint(8)),
      ifBucket: optional(nested(9, bucketShape)),
      /** As in `commit-put`. */
      since: optional(uint(10)),
    }),
  ],
  /** Like `lookup` of the newest version, but it also finds a deletion marker. */
  stat: [9, message({ name: text(1) })],
  /** Asks for a `ServerView`. The reply is `servers-listed`. */
  servers: [10, nothing],
  /**
   * Asks the master for the state of the repair. With `node`, the reply also says how the files would be affected if
   * that server left. `intent` says how it would leave: `stop`, `discard-disk` or `retire`.
   */
  'repair-status': [
    11,
    message({
      node: optional(text(1)),
      intent: optional(text(2)),
      /** Asks instead which replicas of these blobs are corrupt. The reply is `corrupt-listed`. */
      corruptOf: optional(nested(3, blobIds)),
    }),
  ],
  /**
   * One page of a file server's inventory, which the server sends after it joins and then periodically. The page lists
   * all its blobs with `after` < id ≤ `through`. If the log expects a blob in this range that is not listed, the master
   * treats that replica as missing. The reply `unwanted` names the blobs that the server may delete.
   */
  'hold-report': [
    12,
    message({
      node: text(1),
      incarnation: uint(2),
      /**
       * The epoch in the last reply to a heartbeat or join before the server made the report. The report says nothing
       * about changes after this position.
       */
      asOf: uint(3),
      /** If absent, the range starts at the first id. */
      after: optional(hex(4)),
      /** If absent, the range ends at the last id. */
      through: optional(hex(5)),
      /** At most 10,000. */
      blobs: list(6, heldBlob),
    }),
  ],
  /** Reports that a server's replica of a blob seems to be missing or corrupt. The master has the server verify it. */
  'rot-report': [13, message({ node: text(1), incarnation: uint(2), blob: hex(3) })],
  /**
   * Registers a file server that has started or got the reply `expelled`. The reply `joined` gives it the incarnation
   * to put into its acknowledgements. `life` is a random id that the server repeats when it retries this join, so that
   * the retry gets the same incarnation. `zone` is its failure domain, such as a rack.
   */
  join: [14, message({ node: text(1), life: text(2), address: text(3), zone: text(4), freeBytes: uint(5) })],
  /** Tells the leader that a file server is running, and how much free space it has. It needs no log entry. */
  heartbeat: [
    15,
    message({
      node: text(1),
      incarnation: uint(2),
      freeBytes: uint(3),
      // The numbers 4 and 5 are retired.
      /** True if the server is being retired, so the master must move its replicas to other servers. */
      isRetiring: optional(bool(6)),
      /**
       * True if the server is retiring, has reported its replicas, and expects no more puts. The leader ignores its
       * further acknowledgements.
       */
      isClosed: optional(bool(7)),
      /**
       * The replicas that the server has found corrupt, repeated so that a new master learns of them. At most 10,000.
       */
      corrupt: optional(nested(8, blobIds)),
    }),
  ],
  /**
   * Like `list`, but returns whole manifests. As in S3, names that contain `delimiter` after the prefix are grouped
   * into one entry, which is their common beginning up to and including the delimiter.
   */
  browse: [
    16,
    message({
      prefix: text(1),
      after: optional(text(2)),
      /** With `history`, the page starts with those versions of the file `after` that are older than this one. */
      afterVersion: optional(uint(3)),
      delimiter: optional(text(4)),
      limit: uint(5),
      /**
       * If true, lists all versions and deletion markers of each file, newest first, and not just the newest version.
       */
      history: optional(bool(6)),
    }),
  ],
  /** Replaces the attributes of a version, and leaves its content unchanged. */
  annotate: [
    17,
    message({
      name: text(1),
      version: uint(2),
      attributes: text(3),
      /**
       * The request succeeds only if the version still has these attributes. An empty string means that it must have
       * none.
       */
      ifAttributes: optional(text(4)),
      /** A repeated request with the same id gets `conflict`. */
      requestId: optional(text(5)),
    }),
  ],
  /**
   * Asks a file server to keep these blobs readable for the next 60 s, even if their versions are deleted, because
   * `reader` is reading them. It replaces that reader's previous request, so an empty list releases the blobs.
   */
  'keep-blobs': [30, message({ reader: hex(1), blobs: hexes(2) })],
  /**
   * Asks a file server to read all its replicas and report the corrupt ones. Repeat the request with the same id in
   * `check` to poll for the result, `copies-checked`.
   */
  'check-copies': [31, message({ check: optional(text(1)) })],
  /** Removes a server that is permanently lost from the list of servers. If it still runs, it joins again. */
  'forget-server': [18, message({ node: text(1) })],
  /**
   * Sets the replication factor of the versions with these blobs, of which there may be up to 1,000. The master then
   * makes or deletes replicas.
   */
  'set-replicas': [19, message({ replicas: uint(1), blobs: hexes(2) })],
  /** Raises the log's position to at least this number, so that a restore can use the version numbers below it. */
  advance: [20, message({ position: uint(1) })],
  /**
   * Like `keep-blobs`, but for all blobs that the file server stored in `epoch` or before. A backup uses it. A request
   * without an epoch releases the blobs.
   */
  'keep-all': [32, message({ reader: hex(1), epoch: optional(uint(2)) })],
});

/**
 * A request from a client or a file server to the metadata service. It may be sent to any node. A node that cannot
 * handle it replies `not-leader`.
 */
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
  verifying: optional(uint(19)),
});

const departureShape = message<Departure>({
  versions: uint(1),
  lastCopies: uint(2),
  bytes: uint(3),
  // Field 4 is reserved: 0.10.0 sends file names in it.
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
  /**
   * The write has taken effect. If `serversChangedAt` is above the epoch of the client's `ServerView`, that view is
   * stale. If the request had `since`, this reply, `conflict` and `not-found` include the current `position`, which the
   * client can use as `since` in its next write.
   */
  committed: [
    2,
    message({ version: uint(1), holders: texts(2), serversChangedAt: uint(3), position: optional(uint(4)) }),
  ],
  /**
   * A condition of the write did not hold. `version` was the file's newest version at that time, or 0 if the file did
   * not exist. `deleted` is true if that version is a deletion marker. If the failed condition was `ifBucket` or
   * `ifAttributes`, `version` is 0 even if the file exists.
   */
  conflict: [3, message({ version: uint(1), deleted: bool(2), position: optional(uint(3)) })],
  /**
   * The commit had too few valid acknowledgements, for example because a server has restarted and has a new
   * incarnation. The client must send the content to more servers, and commit again. The acknowledgements of the
   * servers in `valid` can be used again.
   */
  'stale-epoch': [4, message({ view: nested(1, viewShape), valid: texts(2) })],
  /**
   * The blob was abandoned or deleted before this commit, so nothing has changed. Send the content again with a new
   * blob id. If `forgottenTo` is set, the log may have forgotten the outcomes of requests up to that position, so an
   * earlier attempt from that time may have succeeded.
   */
  tombstoned: [5, message({ forgottenTo: optional(uint(1)) })],
  /** This node does not lead. Ask `leader`, if it is known. */
  'not-leader': [6, message({ leader: optional(text(1)) })],
  /**
   * The request failed. `code` is one of the codes in errors.ts. If `outcomeUnknown` is true, the request may still
   * take effect, so retry it with the same id.
   */
  failed: [7, message({ code: text(1), message: text(2), outcomeUnknown: bool(3) })],
  /**
   * The reply to `lookup` and `stat`. `holders` lists the holders that are up. If a lookup finds none, it lists all
   * running servers, because one of them may not have reported its replicas yet.
   *
   * If `content` is set, it is the whole of a small file, and `holders` may be empty. The client verifies its SHA-256,
   * and on a mismatch asks again without `inlineMax`.
   */
  found: [
    8,
    message({ manifest: nested(1, manifestShape), holders: list(2, serverShape), content: optional(blob(3)) }),
  ],
  /** If the file was removed, `deletedAt` is the version of its deletion marker. */
  'not-found': [9, message({ deletedAt: optional(uint(1)), position: optional(uint(2)) })],
  /** The reply to `list`. `more` is true if another page follows. */
  listed: [10, message({ files: list(1, summaryShape), more: bool(2) })],
  /** Newest first, deletion markers included. */
  'versions-listed': [11, message({ versions: list(1, manifestShape) })],
  /**
   * The reply to `servers`. It names the leader because the leader serves reads fastest: it need not ask other nodes.
   */
  'servers-listed': [12, message({ view: nested(1, viewShape), leader: optional(text(2)) })],
  'repair-status-reply': [
    13,
    message({ status: nested(1, statusShape), departure: optional(nested(2, departureShape)) }),
  ],
  /** The request has succeeded. */
  done: [14, nothing],
  /**
   * The reply to `hold-report`: blobs that the server does not need. The server deletes those that it stored in `epoch`
   * or before.
   */
  unwanted: [15, message({ epoch: uint(1), blobs: hexes(2) })],
  /** The reply to `join`. */
  joined: [16, message({ incarnation: uint(1) })],
  /** The server was declared lost. It must join again, and then report its blobs or delete them. */
  expelled: [17, nothing],
  /**
   * The reply to `heartbeat`. `epoch` is the leader's current position, and `retiring` lists the servers that must not
   * get new replicas.
   */
  alive: [18, message({ epoch: uint(1), retiring: optional(nested(2, message({ ids: texts(1) }))) })],
  /** The reply to `browse`. `prefixes` has the grouped entries, and `more` is true if another page follows. */
  browsed: [19, message({ versions: list(1, manifestShape), prefixes: texts(2), more: bool(3) })],
  /**
   * The result of `check-copies`. While the check is running, the reply is `done` instead.
   * - `copies` counts the replicas that were checked, and `damaged` those that are corrupt.
   * - `lostFiles` counts the server's data files that were removed or replaced from outside, and that it wrote again.
   * - `problem` says why the server could not read everything.
   * - `unrepairable` lists up to 20 versions whose last replica is among the damaged ones.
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
   * The write was refused, because the log may have forgotten request ids after `since`, and so cannot tell whether
   * this is a retry. This attempt has changed nothing. If no earlier attempt can have taken effect either, the client
   * may retry with `position` as its new `since`.
   */
  'too-old': [22, message({ position: uint(1) })],
});

/** A reply of the metadata service. */
export type MetaReply = ValueOf<typeof replyShape>;

/**
 * Creates a `failed` reply.
 * @param outcomeUnknown true if the request may still take effect
 */
export function failed(code: string, message: string, outcomeUnknown = false): MetaReply {
  return { kind: 'failed', code, message, outcomeUnknown };
}

/** The response to a lookup: a version, and its content or the servers that have it. */
export type FoundReply = Extract<MetaReply, { kind: 'found' }>;

/** Enough bytes for a typical message without its content: a name of usual length, ids and acknowledgements. */
const headBytes = 512;

/**
 * Encodes a message that carries `contentBytes` of file content. It allocates a large enough buffer at the start, so
 * that the content is not copied each time the buffer grows.
 */
export function encodeAround<Value>(shape: Shape<Value>, value: Value, contentBytes = 0): Uint8Array {
  if (contentBytes < headBytes) return encodeShape(shape, value);
  const writer = new ByteWriter(contentBytes + headBytes);
  shape.write(writer, value);
  return writer.finish();
}
