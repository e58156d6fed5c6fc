// Encodes and decodes the commands of the replicated log and their responses (`Command` and `Answer` in
// log-messages.ts).
//
// A `Command` holds one request, such as a put, or a batch of commands. Its `Answer`, called the "result" in function
// names, holds the store's revision (its change counter) and either the response or a "refusal", which is an error.
//
// The general codec, `encodeShape` and `decodeShape`, handles any message. Most of this file reads and writes the
// Protocol Buffers wire format directly instead, to keep the hot paths fast:
// - A "plain put", which has only a key and a value, is the most common command, and has its own fast path.
// - A request from an etcd client is already encoded, and is wrapped in a command without being decoded.
// - A batch is assembled from encoded commands, and split again, without decoding them.
// - A "version" is the state of a key from one change until the next. Versions make up most of a snapshot, and have
//   their own reader and writer.
//
// In the wire format, each field starts with a "tag", which combines the field's number with its type. The types used
// here are a varint, and a length followed by that many bytes.
//
// The store keeps keys and short values as strings with one character per byte, which is why they are read as `latin1`.
//
// The fast readers for commands and snapshots return undefined for input that they do not recognize, and the caller
// then falls back to the general codec.
import { invariant, type GrpError } from '@grp/core';
import { bool, decodeShape, encodeShape, message, nested, uints } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import { borrowedBytes, contentAt, type Content } from './bytes.ts';
import type { PlainPut, StoredVersion } from './store.ts';
import { isKvErrorCode, kvError } from './errors.ts';
import { Answer, Command } from './log-messages.ts';
import type { TxnRequest } from './messages.ts';
import type { ResultBody } from './state.ts';
import { bytesTag, isBytesTag, isVarintTag, varintTag } from './tags.ts';

/** The request in a command: `case` names its kind, such as `put`, and `value` holds its fields. */
export type CommandRequest = Command['request'];

const noRequestId = new Uint8Array(0);

/**
 * Returns a writer for a command or a response that will soon be copied into a batch. It writes into Node's shared
 * `Buffer` pool, because a separate allocation would cost more than all the other work for a put.
 * @param size the expected size. Callers add a round number for tags and lengths, and the writer grows if needed.
 */
function partWriter(size: number): ByteWriter {
  const { buffer, byteOffset } = Buffer.allocUnsafe(size);
  return new ByteWriter(new Uint8Array(buffer, byteOffset, size));
}

/**
 * Encodes a command for the log. With a `requestId` (16 bytes), the command takes effect only once, even if it is
 * proposed several times.
 */
export function encodeCommand(request: CommandRequest, requestId = noRequestId): Uint8Array {
  if (request.case !== 'put' || requestId.length > 0) return encodeShape(Command, { requestId, request });
  const { key, value, lease, prevKv, ignoreValue, ignoreLease } = request.value;
  if (lease !== 0n || prevKv || ignoreValue || ignoreLease || key.length === 0 || value.length === 0) {
    return encodeShape(Command, { requestId, request });
  }
  // This is the fast path for a plain put.
  const writer = partWriter(key.length + value.length + 32);
  writer.u8(commandTags.put);
  return writer.nested(() => writer.u8(putTags.key).bytes(key).u8(putTags.value).bytes(value)).finish();
}

// The tags of the fields that this file reads or writes directly, grouped by message. They must match the definitions
// in log-messages.ts and messages.ts.
const commandTags = {
  requestId: bytesTag(1),
  put: bytesTag(2),
  deleteRange: bytesTag(3),
  txn: bytesTag(4),
  leaseKeepAlive: bytesTag(8),
  leaseRelease: bytesTag(12),
  countsReturned: varintTag(13),
} as const;
const resultTags = {
  revision: varintTag(1),
  put: bytesTag(3),
  deleteRange: bytesTag(4),
  txn: bytesTag(5),
  leaseKeepAlive: bytesTag(9),
} as const;
const putTags = { key: bytesTag(1), value: bytesTag(2), prevKv: varintTag(4) } as const;
const deleteRangeTags = { prevKv: varintTag(3) } as const;
const txnTags = { success: bytesTag(2) } as const;
const txnResponseTags = { succeeded: varintTag(2), responses: bytesTag(3) } as const;
/** `RequestOp` and `ResponseOp` use the same field numbers. */
const operationTags = { put: bytesTag(2) } as const;
const snapshotRecordTags = { version: bytesTag(3) } as const;
const keyValueTags = {
  key: bytesTag(1),
  createRevision: varintTag(2),
  modRevision: varintTag(3),
  version: varintTag(4),
  value: bytesTag(5),
  lease: varintTag(6),
} as const;

/** The kinds of commands whose encoded requests can be passed on without decoding. */
export type EncodedKind = 'put' | 'deleteRange' | 'txn' | 'leaseKeepAlive';

/** Wraps an already encoded request in a command. The request is not validated until the command is applied. */
export function encodedCommand(kind: EncodedKind, request: Uint8Array): Uint8Array {
  return partWriter(16 + request.length)
    .u8(commandTags[kind])
    .bytes(request)
    .finish();
}

/** A `Command` that has only the field `lease_release`. It has no request id, and is never part of a batch. */
const ReleaseCommand = message({ release: nested(12, message({ IDs: uints(1) })) });

/**
 * Encodes a `lease_release` command, which removes abandoned leases (see lease-releaser.ts). A lease is abandoned if a
 * put with a time to live created it for one key, it no longer has any key, and it has never been renewed. The
 * command leaves any other listed lease alone.
 */
export function encodeRelease(ids: readonly bigint[]): Uint8Array {
  return encodeShape(ReleaseCommand, { release: { IDs: ids.map(Number) } });
}

/** Returns the lease ids in a `lease_release` command, or undefined for any other command. */
export function readRelease(command: Uint8Array): readonly bigint[] | undefined {
  if (command[0] !== commandTags.leaseRelease) return undefined;
  return decodeShape(ReleaseCommand, command)?.release.IDs.map(BigInt);
}

const CountingCommand = message({ countsReturned: bool(13) });

/**
 * Whether a command has the flag `counts_returned`. With this flag, the reads of a transaction are checked against
 * the limit on the response size (`answerBytesMax`) by what they can return. Without it, a read with a limit of one key
 * is charged for its whole range.
 */
export function countsReturned(command: Uint8Array): boolean {
  return decodeShape(CountingCommand, command)?.countsReturned === true;
}

/** Returns a copy of an encoded transaction command with the flag `counts_returned` appended. */
export function countingReturned(command: Uint8Array): Uint8Array {
  return Buffer.concat([command, Uint8Array.of(commandTags.countsReturned, 1)]);
}

/**
 * Whether the response to an encoded request may contain values: a put or a deletion that has `prev_kv`, or any
 * transaction.
 */
export function wantsPrevious(kind: EncodedKind, request: Uint8Array): boolean {
  if (kind === 'txn' || kind === 'leaseKeepAlive') return kind === 'txn';
  const wanted = kind === 'put' ? putTags.prevKv : deleteRangeTags.prevKv;
  const reader = new ByteReader(request);
  while (reader.remaining > 0) {
    const tag = reader.varint();
    if (tag === wanted) return true;
    if (isBytesTag(tag)) reader.bytes();
    else reader.varint64(); // a lease id can need all 64 bits
  }
  return false;
}

/**
 * Splits the result of an `encodedCommand` into the revision and the response, which stays encoded.
 * @throws GrpError if the command was refused
 */
export function splitEncodedResult(kind: EncodedKind, bytes: Uint8Array): { revision: number; body: Uint8Array } {
  const reader = new ByteReader(bytes);
  let tag = reader.varint();
  const revision = tag === resultTags.revision ? reader.varint() : 0;
  if (tag === resultTags.revision) tag = reader.varint();
  if (tag === resultTags[kind]) return { revision, body: reader.bytes() };

  const { answer } = decodeResult(bytes);
  invariant(answer.case === 'refusal', `a response to ${kind} or a refusal`);
  throw errorOfRefusal(answer.value);
}

/** Returns undefined if the bytes cannot be decoded. */
export function decodeCommand(bytes: Uint8Array): Command | undefined {
  return decodeShape(Command, bytes);
}

export function encodeResult(revision: number, answer: ResultBody): Uint8Array {
  return encodeShape(Answer, { revision: BigInt(revision), answer });
}

/** Decodes the output of `encodeResult`. */
export function decodeResult(bytes: Uint8Array): Answer {
  const result = decodeShape(Answer, bytes);
  invariant(result !== undefined, 'a response of this cluster is valid');
  return result;
}

/** Converts a refusal, which is how the state machine encodes an error, back to a `GrpError`. */
export function errorOfRefusal({ code, context }: Extract<ResultBody, { case: 'refusal' }>['value']): GrpError {
  const facts = Object.fromEntries(context.map(({ key = '', value = '' }) => [key, value]));
  // If the refusal names a server, the limit is that server's memory (see memory.ts). The default hint, to raise
  // `stateBytesMax`, would not help.
  if (code === 'KV_FULL' && facts['server'] !== undefined) {
    const more =
      facts['limit'] === 'heap' ? 'heap (--max-old-space-size)' : 'memory (or raise memoryBudgetBytes, if it is set)';
    const hint = `The memory of ${facts['server']} sets this limit. Delete some keys, which still works, or give that server more ${more}.`;
    return kvError(code, { context: facts, hint });
  }
  if (isKvErrorCode(code)) return kvError(code, { context: facts });
  return kvError('KV_REQUEST_INVALID', { context: { problem: `the leader, which has a newer version, says ${code}` } });
}

// The fast path for plain puts. Most commands are puts, and every server decodes all of them. The general decoder takes
// ten times as long.

/**
 * Decodes a command from a batch if it is a plain put, or a transaction that has only plain puts and no comparisons.
 * Returns undefined for any other command.
 */
export function readPlainPuts(command: Buffer): { readonly puts: readonly PlainPut[]; isTxn: boolean } | undefined {
  const isTxn = command[0] === commandTags.txn;
  if (!isTxn && command[0] !== commandTags.put) return undefined;
  // Skip the tag. The length that follows must cover the rest, so that the command has no other field.
  const reader = new ByteReader(command, 1);
  if (reader.varint() !== reader.remaining) return undefined;
  const puts: PlainPut[] = [];
  const isPlain = eachPlainPut(reader, isTxn, (keyAt, keyBytes, valueAt, valueBytes) => {
    const value = contentAt(command, valueAt, valueAt + valueBytes);
    puts.push({ key: command.toString('latin1', keyAt, keyAt + keyBytes), value });
  });
  return isPlain ? { puts, isTxn } : undefined;
}

/** Counts the puts in an encoded `TxnRequest`. Returns 0 unless it has only plain puts, all with non-empty keys. */
export function countPlainPuts(txn: Uint8Array): number {
  let count = 0;
  let emptyKeys = 0;
  const isPlain = eachPlainPut(new ByteReader(txn), /* isTxn */ true, (_, keyBytes) => {
    count++;
    if (keyBytes === 0) emptyKeys++;
  });
  return isPlain && emptyKeys === 0 ? count : 0;
}

/**
 * Scans a `PutRequest`, or a `TxnRequest` if `isTxn` is set, and calls `onPut` with the offsets and lengths of each key
 * and value. Returns false as soon as it meets anything other than a plain put. `onPut` may have been called by then.
 */
function eachPlainPut(
  reader: ByteReader,
  isTxn: boolean,
  onPut: (keyAt: number, keyBytes: number, valueAt: number, valueBytes: number) => void,
): boolean {
  while (reader.remaining > 0) {
    // In a transaction, each put is wrapped in a `RequestOp` in the `success` list. The put must fill that wrapper, and
    // consist of exactly a key followed by a value.
    if (isTxn && reader.varint() !== txnTags.success) return false;
    const end = (isTxn ? reader.varint() : reader.remaining) + reader.offset;
    if (isTxn && (reader.varint() !== operationTags.put || reader.varint() + reader.offset !== end)) return false;
    if (reader.varint() !== putTags.key) return false;
    const keyBytes = reader.varint();
    const keyAt = reader.skip(keyBytes);
    if (reader.varint() !== putTags.value) return false;
    const valueBytes = reader.varint();
    const valueAt = reader.skip(valueBytes);
    if (reader.isBroken || reader.offset !== end) return false;
    onPut(keyAt, keyBytes, valueAt, valueBytes);
  }
  return !reader.isBroken;
}

/** Writes a version of a key as a `SnapshotRecord`. The general encoder takes several times as long. */
export function writeVersion(writer: ByteWriter, stored: StoredVersion): void {
  writer.u8(snapshotRecordTags.version).nested(() => {
    writeBeforeValue(writer, stored).raw(borrowedBytes(stored.content));
    writeAfterValue(writer, stored);
  });
}

/** Returns the output of `writeVersion` in parts, one of which is the stored value itself. */
export function versionInParts(stored: StoredVersion): readonly Uint8Array[] {
  const before = writeBeforeValue(new ByteWriter(), stored).finish();
  const value = stored.value;
  const after = writeAfterValue(new ByteWriter(), stored).finish();
  const head = new ByteWriter().u8(snapshotRecordTags.version).varint(before.length + value.length + after.length);
  return [head.finish(), before, value, after];
}

/** Writes a `KeyValue` up to the tag and the length of its value. */
function writeBeforeValue(writer: ByteWriter, stored: StoredVersion): ByteWriter {
  const { key, createdRevision, revision, version, content } = stored;
  writer.u8(keyValueTags.key).varint(key.length).raw(borrowedBytes(key));
  if (createdRevision !== 0) writer.u8(keyValueTags.createRevision).varint(createdRevision);
  if (revision !== 0) writer.u8(keyValueTags.modRevision).varint(revision);
  if (version !== 0) writer.u8(keyValueTags.version).varint(version);
  return content.length === 0 ? writer : writer.u8(keyValueTags.value).varint(content.length);
}

function writeAfterValue(writer: ByteWriter, { lease }: StoredVersion): ByteWriter {
  return lease === 0n ? writer : writer.u8(keyValueTags.lease).varint64(lease);
}

/**
 * Decodes a `SnapshotRecord` that holds a version of a key. Returns undefined for any other record, and for a malformed
 * record. The general decoder takes several times as long.
 */
export function readVersion(record: Buffer): Omit<StoredVersion, 'previous' | 'value'> | undefined {
  if (record[0] !== snapshotRecordTags.version) return undefined;
  const reader = new ByteReader(record, 1);
  if (reader.varint() !== reader.remaining) return undefined;
  let key = '';
  let lease = 0n;
  let createdRevision = 0;
  let revision = 0;
  let version = 0;
  let content: Content = '';
  while (reader.remaining > 0) {
    const tag = reader.varint();
    if (tag === keyValueTags.createRevision) createdRevision = reader.varint();
    else if (tag === keyValueTags.modRevision) revision = reader.varint();
    else if (tag === keyValueTags.version) version = reader.varint();
    else if (tag === keyValueTags.lease) lease = BigInt.asIntN(64, reader.varint64());
    else if (isBytesTag(tag)) {
      const length = reader.varint();
      const at = reader.skip(length);
      if (tag === keyValueTags.key) key = record.toString('latin1', at, at + length);
      else if (tag === keyValueTags.value) content = contentAt(record, at, at + length);
    } else if (isVarintTag(tag)) reader.varint64();
    else return undefined;
  }
  return reader.isBroken ? undefined : { key, content, lease, createdRevision, revision, version };
}

/** Encodes the `Answer` to a plain put, which consists of the revision and an empty `PutResponse`. */
export function encodePutResult(revision: number): Uint8Array {
  const emptyBody = 0;
  return partWriter(12).u8(resultTags.revision).varint(revision).u8(resultTags.put).u8(emptyBody).finish();
}

/** Returns the revision from the output of `encodePutResult`, or undefined for any other response. */
export function readPutResult(result: Uint8Array): number | undefined {
  const reader = new ByteReader(result);
  if (reader.varint() !== resultTags.revision) return undefined;
  const revision = reader.varint();
  return reader.varint() === resultTags.put && reader.varint() === 0 ? revision : undefined;
}

/** The size of a `ResponseOp` that holds an empty response: one byte for the tag, and one for the length 0. */
const emptyResponseBytes = 2;

/** Encodes the `Answer` to a successful transaction of `count` plain puts. */
export function encodePutsResult(revision: number, count: number): Uint8Array {
  const writer = new ByteWriter(24 + 4 * count).u8(resultTags.revision).varint(revision).u8(resultTags.txn);
  return writer
    .nested(() => {
      writer.u8(txnResponseTags.succeeded).u8(1);
      for (let at = 0; at < count; at++) {
        writer.u8(txnResponseTags.responses).u8(emptyResponseBytes).u8(operationTags.put).u8(0);
      }
    })
    .finish();
}

// A batch and its response have the same layout: field 10 of `Command` or `Answer` holds a message whose field 1 is
// repeated. So `writeParts` and `readParts` serve both. A "part" is one encoded command or response.
const batchTag = bytesTag(10);
const partTag = bytesTag(1);
/** A request id is always the first field. Its tag and its length take one byte each, hence the offsets of 2 below. */
const requestIdBytes = 16;

/** Combines encoded commands into one `Command` with a `Batch`. `requestId` must have 16 bytes or be empty. */
export function encodeBatch(commands: readonly Uint8Array[], requestId: Uint8Array): Uint8Array {
  return writeParts(commands, requestId);
}

/** Returns the encoded commands in a batch, or undefined if `command` is not a batch. */
export function commandsOfBatch(command: Uint8Array): readonly Buffer[] | undefined {
  return readParts(command, hasRequestId(command) ? 2 + requestIdBytes : 0);
}

/**
 * Whether a batch has a request id and contains only commands that clients may send. These are the fields from `put` to
 * `lease_keep_alive`, which excludes internal commands such as `lease_expiry`, and nested batches.
 */
export function isBatchOfClient(batch: Uint8Array): boolean {
  const isClientCommand = (command: Buffer): boolean => {
    const reader = new ByteReader(command);
    const tag = reader.varint();
    return tag >= commandTags.put && tag <= commandTags.leaseKeepAlive && reader.varint() === reader.remaining;
  };
  return hasRequestId(batch) && commandsOfBatch(batch)?.every(isClientCommand) === true;
}

/** Returns a command's request id, or empty bytes if it has none. */
export function requestIdOf(command: Uint8Array): Uint8Array {
  return hasRequestId(command) ? command.subarray(2, 2 + requestIdBytes) : command.subarray(0, 0);
}

/** Decodes a command of a batch if it is a transaction that does more than plain puts. */
export function decodeTxnThatMayRead(command: Uint8Array): TxnRequest | undefined {
  if (command[0] !== commandTags.txn || countPlainPuts(new ByteReader(command, 1).bytes()) > 0) return undefined;
  const request = decodeCommand(command)?.request;
  return request?.case === 'txn' ? request.value : undefined;
}

/** Whether a command or a batch only renews leases, so that it does no harm if it takes effect twice. */
export function isRenewal(command: Uint8Array): boolean {
  const tag = command[hasRequestId(command) ? 2 + requestIdBytes : 0];
  return tag === commandTags.leaseKeepAlive || commandsOfBatch(command)?.every(isRenewal) === true;
}

function hasRequestId(command: Uint8Array): boolean {
  return command[0] === commandTags.requestId && command[1] === requestIdBytes;
}

/** Combines encoded responses into one `Answer` with a `BatchAnswer`. Only the inner responses have revisions. */
export function encodeBatchResult(results: readonly Uint8Array[]): Uint8Array {
  return writeParts(results);
}

export function decodeBatchResults(result: Uint8Array): readonly Buffer[] | undefined {
  return readParts(result, 0);
}

function writeParts(parts: readonly Uint8Array[], requestId: Uint8Array = noRequestId): Uint8Array {
  // Leave ample room for the request id, and for the tags and lengths of the batch and of each part.
  let size = 64;
  for (const { length } of parts) size += 8 + length;
  const writer = new ByteWriter(size);
  if (requestId.length > 0) writer.u8(commandTags.requestId).bytes(requestId);
  return writer
    .u8(batchTag)
    .nested(() => {
      for (const part of parts) writer.u8(partTag).bytes(part);
    })
    .finish();
}

/** Returns views of the parts of the batch field at offset `at`, or undefined unless the rest is a valid batch. */
function readParts(encoded: Uint8Array, at: number): readonly Buffer[] | undefined {
  const reader = new ByteReader(Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length), at);
  if (reader.varint() !== batchTag || reader.varint() !== reader.remaining) return undefined;
  const parts: Buffer[] = [];
  while (reader.remaining > 0) {
    if (reader.varint() !== partTag) return undefined;
    parts.push(reader.bytes() as Buffer);
  }
  return reader.isBroken ? undefined : parts;
}
