// The commands of the metadata log and their results, with their Protocol Buffers encoding. The request service and the
// master propose commands, several to an entry, and apply.ts executes them. Entries are stored on disk, so never change
// or reuse a field number. This file also describes entries in words, for people who inspect the log.
//
// A "blob" is the content of one attempt to put a file, and its "holders" are the servers that store it according to
// the log. A "position" is the sequence number of a command. An "epoch" is the position at which a put, copy or
// deletion was ordered, and a server's "incarnation" is the position of its latest join.
//
// A "deletion marker" is a version without content, which says that the file was removed. The "master" is the log's
// leader, which repairs replicas.
import {
  blob,
  bool,
  decodeShape,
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
import type { Field, ValueOf } from '@grp/core/wire';
import { encodeAround, ackShape, partsShape } from '../messages.ts';

/** An order to delete a server's replica of a blob. */
export const deletionShape = message({
  blob: hex(1),
  /** The position of the command that ordered the deletion. The server keeps a replica with a later epoch. */
  epoch: uint(2),
});

export type Deletion = ValueOf<typeof deletionShape>;

const commandShape = union({
  /** Makes a blob the newest version of a file. The fields come from `commit-put` in messages.ts. */
  put: [
    1,
    message({
      name: text(1),
      requestId: text(2),
      blob: hex(3),
      epoch: uint(4),
      bytes: uint(5),
      sha256: hex(6),
      /** The acknowledgements of the servers that have the blob on disk. A majority of `replicas` must be valid. */
      acks: list(7, ackShape),
      /** The replication factor. */
      replicas: uint(8),
      /**
       * How many versions the file keeps from now on, or undefined for no change. The cast makes the key mandatory, so
       * that code which builds this command cannot forget it.
       */
      keep: optional(uint(9)) as Field<number | undefined>,
      /** If set, the put fails unless this is the file's newest version. 0 means that the file must not exist. */
      ifVersion: optional(uint(10)),
      /** If true, the put succeeds only if the file does not exist or was removed. */
      ifAbsent: optional(bool(11)),
      /** The time of the version, in Unix ms. */
      at: uint(12),
      /**
       * The content of a small file. If it is set, `acks` names the servers that will store it once they apply the
       * entry, instead of servers that already have it.
       */
      content: optional(blob(13)),
      author: optional(text(14)),
      attributes: optional(text(15)),
      /** Set if the content is stored in other files, its "parts", as in an S3 multipart upload. */
      parts: optional(nested(16, partsShape)),
      /** The unfinished upload that this put completes (with `parts`) or adds a part to (without). */
      partsOf: optional(text(17)),
      /** Completing the upload fails if a part is newer than this version. */
      partsAt: optional(uint(18)),
      /** The version's number in a backup, which it gets instead of the command's position. */
      restoredVersion: optional(uint(19)),
    }),
  ],
  /**
   * Removes a file by adding a deletion marker as its newest version. With `erase`, it adds no marker, but deletes that
   * version for good, or all versions if `erase` is 0.
   */
  remove: [
    2,
    message({
      name: text(1),
      requestId: text(2),
      ifVersion: optional(uint(3)),
      at: uint(4),
      attributes: optional(text(5)),
      keep: optional(uint(6)),
      erase: optional(uint(7)),
      restoredVersion: optional(uint(8)),
    }),
  ],
  /** Abandons a blob that has no version, so that it can never get one. `holders` are ordered to delete it. */
  tombstone: [3, message({ blob: hex(1), holders: texts(2) })],
  /** Records that servers have these blobs on disk. */
  'add-holders': [4, message({ items: list(1, message({ blob: hex(1), ack: nested(2, ackShape) })) })],
  /** Removes a server from a blob's holders, and orders it to delete its replica. Never removes the last holder. */
  'drop-holder': [
    5,
    message({
      blob: hex(1),
      node: text(2),
      incarnation: uint(3),
      /** If true, the replica is dropped only if the blob has too many. False is used for a bad replica. */
      onlyExcess: bool(4),
      /** The command is ignored if the blob's holders have changed after this position. 0 disables the check. */
      asOf: uint(5),
    }),
  ],
  /** Confirms that a server has carried out these deletion orders. */
  deleted: [6, message({ node: text(1), incarnation: uint(2), items: list(3, deletionShape) })],
  /** Begins a new incarnation of a server. It holds no blobs until it reports them. `life` identifies its process. */
  join: [7, message({ node: text(1), life: text(2), address: text(3), zone: text(4) })],
  /** Declares a server lost, which removes it from the holders of all blobs. */
  down: [8, message({ node: text(1), incarnation: uint(2) })],
  /**
   * Deletes a file with all its versions if the newest is a deletion marker, and otherwise only the versions beyond the
   * file's limit. Ignored unless `version` is still the newest version.
   */
  purge: [9, message({ name: text(1), version: uint(2) })],
  /** Replaces the attributes of a version. */
  annotate: [10, message({ name: text(1), version: uint(2), attributes: text(3) })],
  /** Like `down`, but also deletes the server's record. */
  'forget-server': [11, message({ node: text(1) })],
  /** Changes the replication factor of these blobs. */
  'set-replicas': [12, message({ replicas: uint(1), blobs: hexes(2) })],
  /**
   * Raises the position to at least this value. Before a backup is restored, this moves the position past the backup's
   * version numbers.
   */
  advance: [13, message({ position: uint(1) })],
});

/** A command in the metadata log. An entry has one or more of them. */
export type Command = ValueOf<typeof commandShape>;
export type CommandOf<Kind extends Command['kind']> = Extract<Command, { kind: Kind }>;

const resultShape = union({
  /** The write has taken effect as this version. `holders` is empty for a removal. */
  committed: [1, message({ version: uint(1), holders: texts(2) })],
  /** A condition failed. `version` is the file's newest (0 if none), and `deleted` means it is a deletion marker. */
  conflict: [2, message({ version: uint(1), deleted: bool(2) })],
  /** Too few servers have acknowledged the put in their current incarnation. `valid` lists those that have. */
  stale: [3, message({ valid: texts(1) })],
  /** The put's blob cannot be committed, usually because it was abandoned or deleted. */
  tombstoned: [4, message({})],
  /** The write would exceed a limit of the store. */
  full: [5, message({ problem: text(1) })],
  joined: [6, message({ incarnation: uint(1) })],
  done: [7, message({})],
});

/** The result of a command, which is the same on every node. */
export type Result = ValueOf<typeof resultShape>;

interface ItemList<Item> {
  readonly items: readonly Item[];
}

// Each item is a union in its own message. A kind that only a newer release knows is decoded as undefined.
const entryShape = message<ItemList<object>>({ items: list(1, commandShape as never) });
const resultsShape = message<ItemList<object>>({ items: list(1, resultShape as never) });

/** Encodes commands as one log entry. */
export function encodeCommands(commands: readonly Command[]): Uint8Array {
  const contentBytes = commands.reduce((sum, one) => sum + (one.kind === 'put' ? (one.content?.length ?? 0) : 0), 0);
  return encodeAround(entryShape, { items: commands }, contentBytes);
}

/** Returns the commands of a log entry, or undefined if it is malformed or contains an unknown command. */
export function decodeCommands(bytes: Uint8Array): readonly Command[] | undefined {
  return itemsIfAllKnown(decodeShape(entryShape, bytes)) as readonly Command[] | undefined;
}

/** Encodes the results of one entry, in the order of its commands. */
export function encodeResults(results: readonly Result[]): Uint8Array {
  return encodeShape(resultsShape, { items: results });
}

/** Decodes what `DfsMeta.apply` returned. Returns undefined if it is malformed or contains an unknown result. */
export function decodeResults(bytes: Uint8Array): readonly Result[] | undefined {
  return itemsIfAllKnown(decodeShape(resultsShape, bytes)) as readonly Result[] | undefined;
}

function itemsIfAllKnown(decoded: ItemList<object> | undefined): readonly object[] | undefined {
  const items = decoded?.items as readonly (object | undefined)[] | undefined;
  return items === undefined || items.includes(undefined) ? undefined : decoded?.items;
}

/** A description shows this many digits of a blob id. */
const blobDigits = 8;
/** A description lists at most this many servers or replicas. */
const namesMax = 8;

/**
 * Describes an entry of the metadata log, with one phrase for each command. Returns an empty list for an invalid entry,
 * and never throws.
 * @param result what `DfsMeta.apply` returned for the entry
 * @returns phrases such as `put report.txt: version 3 on n1, n2, n4`, `replica of 5f3a91c0 on n5` or `n2 joined`
 */
export function describeEntry(entry: Uint8Array, result: Uint8Array): readonly string[] {
  const results = decodeResults(result) ?? [];
  return (decodeCommands(entry) ?? []).map((command, index) => describeCommand(command, results[index]));
}

function describeCommand(command: Command, result: Result | undefined): string {
  switch (command.kind) {
    case 'put':
    case 'remove':
      return `${command.kind} ${command.name}: ${describeResult(result)}`;
    case 'tombstone':
      return `${shortId(command.blob)} given up`;
    case 'add-holders':
      return command.items
        .slice(0, namesMax)
        .map(({ blob, ack }) => `replica of ${shortId(blob)} on ${ack.node}`)
        .join(', ');
    case 'drop-holder':
      return `no replica of ${shortId(command.blob)} on ${command.node}`;
    case 'deleted':
      return `${command.node} deleted ${command.items.length}`;
    case 'join':
      return `${command.node} joined`;
    case 'annotate':
      return `attributes of ${command.name}`;
    case 'purge':
      return `${command.name} forgotten`;
    case 'forget-server':
      return `server ${command.node} forgotten`;
    case 'advance':
      return `position at least ${command.position}`;
    case 'set-replicas':
      return `replication factor ${command.replicas} for ${command.blobs.length}`;
    default:
      return `${command.node} down`;
  }
}

function describeResult(result: Result | undefined): string {
  if (result === undefined) return 'unknown';
  if (result.kind === 'committed') {
    return `version ${result.version} on ${result.holders.slice(0, namesMax).join(', ')}`;
  }
  return result.kind === 'conflict' ? `conflict with version ${result.version}` : result.kind;
}

function shortId(blob: string): string {
  return blob.slice(0, blobDigits);
}
