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
  type Field,
  type ValueOf,
} from '@grp/core/wire';
import { encodeAround, ackShape, partsShape } from '../messages.ts';

// Entries of the metadata log and their results, in the wire format of `proto/grp/dfs/v1/log.proto`.

export const deletionShape = message({
  blob: hex(1),
  /** The position of the command that orders the deletion. Replicas from later orders are kept. */
  epoch: uint(2),
});

export type Deletion = ValueOf<typeof deletionShape>;

const commandShape = union({
  /** A blob becomes the newest version of a file. */
  put: [
    1,
    message({
      name: text(1),
      requestId: text(2),
      blob: hex(3),
      epoch: uint(4),
      bytes: uint(5),
      sha256: hex(6),
      acks: list(7, ackShape),
      replicas: uint(8),
      /** Undefined: as before. The command must always set it. */
      keep: optional(uint(9)) as Field<number | undefined>,
      ifVersion: optional(uint(10)),
      ifAbsent: optional(bool(11)),
      at: uint(12),
      /** If it is set, the servers in the acknowledgements store the content when they apply the entry. */
      content: optional(blob(13)),
      author: optional(text(14)),
      attributes: optional(text(15)),
      parts: optional(nested(16, partsShape)),
      partsOf: optional(text(17)),
      partsAt: optional(uint(18)),
      /** The number of the version, instead of the position. Needs format level 6. */
      restoredVersion: optional(uint(19)),
    }),
  ],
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
  /** An abandoned blob, which will never have a version. The holders may have some of its content. */
  tombstone: [3, message({ blob: hex(1), holders: texts(2) })],
  'add-holders': [4, message({ items: list(1, message({ blob: hex(1), ack: nested(2, ackShape) })) })],
  /** A server's replica stops counting, and the server deletes it. The last replica of a blob is never dropped. */
  'drop-holder': [
    5,
    message({
      blob: hex(1),
      node: text(2),
      incarnation: uint(3),
      /** True: only drop it if there are too many replicas. False: the replica is bad, so always drop it. */
      onlyExcess: bool(4),
      /**
       * For blobs that were missing in a report: only if the holders have not changed since this position. 0: always.
       */
      asOf: uint(5),
    }),
  ],
  /** A server has deleted these blobs. */
  deleted: [6, message({ node: text(1), incarnation: uint(2), items: list(3, deletionShape) })],
  /** A server joins. Its earlier replicas no longer count. */
  join: [7, message({ node: text(1), life: text(2), address: text(3), zone: text(4) })],
  /** A server is declared lost. Its replicas no longer count. */
  down: [8, message({ node: text(1), incarnation: uint(2) })],
  /** Deletes a file with all its versions, if its newest one is this deletion marker; otherwise versions beyond the limit. */
  purge: [9, message({ name: text(1), version: uint(2) })],
  annotate: [10, message({ name: text(1), version: uint(2), attributes: text(3) })],
  /** As `down`, and the server leaves the list. Needs format level 4. */
  'forget-server': [11, message({ node: text(1) })],
  /** Needs format level 5. */
  'set-replicas': [12, message({ replicas: uint(1), blobs: hexes(2) })],
  /** The position jumps to this one, unless it is higher. Needs format level 6. */
  advance: [13, message({ position: uint(1) })],
});

/** A command in the metadata log. An entry has one or more of them. */
export type Command = ValueOf<typeof commandShape>;
export type CommandOf<Kind extends Command['kind']> = Extract<Command, { kind: Kind }>;

const resultShape = union({
  committed: [1, message({ version: uint(1), holders: texts(2) })],
  conflict: [2, message({ version: uint(1), deleted: bool(2) })],
  stale: [3, message({ valid: texts(1) })],
  tombstoned: [4, message({})],
  full: [5, message({ problem: text(1) })],
  joined: [6, message({ incarnation: uint(1) })],
  done: [7, message({})],
});

/** The result of a command, which is the same on every node. */
export type Result = ValueOf<typeof resultShape>;

interface Many<Item> {
  readonly items: readonly Item[];
}

// Each item is a union in its own message. Unknown items of newer versions are decoded as undefined.
const entryShape = message<Many<object>>({ items: list(1, commandShape as never) });
const resultsShape = message<Many<object>>({ items: list(1, resultShape as never) });

/** One log entry. */
export function encodeCommands(commands: readonly Command[]): Uint8Array {
  const contentBytes = commands.reduce((sum, one) => sum + (one.kind === 'put' ? (one.content?.length ?? 0) : 0), 0);
  return encodeAround(entryShape, { items: commands }, contentBytes);
}

/** Undefined: the bytes are no entry, or contain an unknown command. */
export function decodeCommands(bytes: Uint8Array): readonly Command[] | undefined {
  return whole(decodeShape(entryShape, bytes)) as readonly Command[] | undefined;
}

/** The results of one entry, in the order of its commands. */
export function encodeResults(results: readonly Result[]): Uint8Array {
  return encodeShape(resultsShape, { items: results });
}

/** The results of the commands in one log entry. Undefined: the bytes are invalid. */
export function decodeResults(bytes: Uint8Array): readonly Result[] | undefined {
  return whole(decodeShape(resultsShape, bytes)) as readonly Result[] | undefined;
}

function whole(many: Many<object> | undefined): readonly object[] | undefined {
  const items = many?.items as readonly (object | undefined)[] | undefined;
  return items === undefined || items.includes(undefined) ? undefined : many?.items;
}

const blobDigits = 8;
const namesMax = 8;

/**
 * Describes an entry of the metadata log, with one sentence for each command. Invalid bytes give an empty list. Never
 * throws.
 * @param result what `DfsMeta.apply` returned for the entry
 * @returns such as `put report.txt: version 3 on n1, n2, n4`, `replica of 5f3a91c0 on n5` or `n2 joined`
 */
export function describeEntry(entry: Uint8Array, result: Uint8Array): readonly string[] {
  const results = decodeResults(result) ?? [];
  return (decodeCommands(entry) ?? []).map((command, index) => sentence(command, results[index]));
}

function sentence(command: Command, result: Result | undefined): string {
  switch (command.kind) {
    case 'put':
    case 'remove':
      return `${command.kind} ${command.name}: ${outcome(result)}`;
    case 'tombstone':
      return `${short(command.blob)} given up`;
    case 'add-holders':
      return command.items
        .slice(0, namesMax)
        .map(({ blob, ack }) => `replica of ${short(blob)} on ${ack.node}`)
        .join(', ');
    case 'drop-holder':
      return `no replica of ${short(command.blob)} on ${command.node}`;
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

function outcome(result: Result | undefined): string {
  if (result === undefined) return 'unknown';
  if (result.kind === 'committed') {
    return `version ${result.version} on ${result.holders.slice(0, namesMax).join(', ')}`;
  }
  return result.kind === 'conflict' ? `conflict with version ${result.version}` : result.kind;
}

function short(blob: string): string {
  return blob.slice(0, blobDigits);
}
