// Measures a transaction without building its operations, so that a server can refuse an oversized one before it spends
// memory on it, and before every other server has to decode it from the log. The state machine (state.ts) enforces the
// same limits when it applies a transaction.
import { ByteReader } from '@grp/core/wire';
import type { KvConfig } from './config.ts';
import { kvError } from './errors.ts';
import type { TxnRequest } from './messages.ts';
import { bytesTag, isBytesTag, isVarintTag } from './tags.ts';

export interface TxnSize {
  /** The length of the longest list of comparisons or operations, at any depth. */
  readonly ops: number;
  /** 1 if no transaction is nested. Measuring stops just beyond `largestTxn.depth`. */
  readonly depth: number;
}

type TxnLimits = Pick<KvConfig, 'txnOpsMax' | 'txnDepthMax'>;

/** The highest values that the settings `txnOpsMax` and `txnDepthMax` can have. */
export const largestTxn: TxnSize = { ops: 10_000, depth: 8 };

/** Returns the error for a transaction that exceeds the limits, or undefined if it is within them. */
export function txnRefusal({ ops, depth }: TxnSize, { txnOpsMax, txnDepthMax }: TxnLimits): Error | undefined {
  if (ops > txnOpsMax) return kvError('KV_TXN_TOO_LONG', { context: { max: txnOpsMax } });
  return depth > txnDepthMax ? kvError('KV_TXN_TOO_DEEP', { context: { max: txnDepthMax } }) : undefined;
}

/** The length of a transaction's longest own list, and the transactions that are directly nested in it. */
interface Level<Txn> {
  readonly ops: number;
  readonly nested: readonly Txn[];
}

function measure<Txn>(txn: Txn, levelOf: (txn: Txn) => Level<Txn>, ownDepth = 1): TxnSize {
  const level = levelOf(txn);
  let { ops } = level;
  let depth = ownDepth;
  if (ownDepth > largestTxn.depth) return { ops, depth };
  for (const nested of level.nested) {
    const size = measure(nested, levelOf, ownDepth + 1);
    ops = Math.max(ops, size.ops);
    depth = Math.max(depth, size.depth);
  }
  return { ops, depth };
}

export function sizeOfTxn(txn: TxnRequest): TxnSize {
  return measure(txn, ({ compare, success, failure }) => ({
    ops: Math.max(compare.length, success.length, failure.length),
    nested: [...success, ...failure].flatMap(({ request }) => (request.case === 'requestTxn' ? [request.value] : [])),
  }));
}

/** Measures the JSON form of a transaction. Whatever is malformed is left for the parser to report. */
export function sizeOfJsonTxn(txn: unknown): TxnSize {
  const fieldOf = (json: unknown, name: string): unknown => (json as Record<string, unknown> | null)?.[name];
  const listOf = (json: unknown, name: string): readonly unknown[] => {
    const list = fieldOf(json, name);
    return Array.isArray(list) ? list : [];
  };
  return measure(txn, (json) => {
    const operations = [listOf(json, 'success'), listOf(json, 'failure')];
    const nested: unknown[] = [];
    for (const operation of operations.flat()) {
      for (const name of nestedNames) {
        const inner = fieldOf(operation, name) ?? undefined;
        if (inner !== undefined) nested.push(inner);
      }
    }
    return { ops: Math.max(listOf(json, 'compare').length, ...operations.map(({ length }) => length)), nested };
  });
}

const nestedNames = ['requestTxn', 'request_txn'];

// The tags of `TxnRequest`, of `RequestOp.request_txn` and of `Command.txn`.
const compareTag = bytesTag(1);
const successTag = bytesTag(2);
const failureTag = bytesTag(3);
const nestedTag = bytesTag(4);
const commandTag = bytesTag(4);

/** Measures an encoded `TxnRequest`. Whatever is malformed is left for the decoder to report. */
export function sizeOfEncodedTxn(txn: Uint8Array): TxnSize {
  return measure(txn, (bytes) => {
    let [comparisons, successes, failures] = [0, 0, 0];
    const nested: Uint8Array[] = [];
    const reader = new ByteReader(bytes);
    const readNested = (): void => {
      // With this many, one of the lists is too long for any limit, so the others need not be measured.
      if (nested.length > 2 * largestTxn.ops) reader.skip(reader.varint());
      else nested.push(reader.bytes());
    };
    while (reader.remaining > 0) {
      const tag = reader.varint();
      if (tag === compareTag) comparisons++;
      if (tag === successTag) successes += countRequests(reader, readNested);
      else if (tag === failureTag) failures += countRequests(reader, readNested);
      else skipField(reader, tag);
    }
    return { ops: Math.max(comparisons, successes, failures), nested };
  });
}

/**
 * Reads a `RequestOp`, and returns how many operations it counts as. That is normally one. But the encoding can hold
 * several requests, and the decoder builds them all before it keeps the last, so each of them counts.
 * @param readNested must consume the length and the content of a nested transaction
 */
function countRequests(reader: ByteReader, readNested: () => void): number {
  return reader.nested(() => {
    let requests = 0;
    while (reader.remaining > 0) {
      const tag = reader.varint();
      if (isBytesTag(tag)) requests++;
      if (tag === nestedTag) readNested();
      else skipField(reader, tag);
    }
    return Math.max(1, requests);
  });
}

/** Counts the comparisons and operations of an encoded `TxnRequest`, at all depths. */
export function itemsOfEncodedTxn(txn: Uint8Array): number {
  const reader = new ByteReader(txn);
  let items = 0;
  const readNested = (): void => reader.nested(readTxn);
  const readTxn = (): void => {
    while (reader.remaining > 0) {
      const tag = reader.varint();
      if (tag === compareTag) items++;
      if (tag === successTag || tag === failureTag) {
        // `readNested` adds to `items` too, so `items += countRequests(…)` would lose its count.
        const requests = countRequests(reader, readNested);
        items += requests;
      } else skipField(reader, tag);
    }
  };
  readTxn();
  return items;
}

/** Counts an encoded command of a client's batch, together with its comparisons and operations. */
export function itemsOfCommand(command: Uint8Array): number {
  return command[0] === commandTag ? 1 + itemsOfEncodedTxn(new ByteReader(command, 1).bytes()) : 1;
}

function skipField(reader: ByteReader, tag: number): void {
  const wireType = tag & 7;
  if (isBytesTag(tag)) reader.skip(reader.varint());
  else if (isVarintTag(tag)) reader.varint64();
  else if (wireType === 1 || wireType === 5) reader.skip(wireType === 1 ? 8 : 4);
  else reader.fail(undefined);
}

/** Measures an encoded command of a client's batch. Returns undefined unless it is a transaction. */
export function sizeOfCommand(command: Uint8Array): TxnSize | undefined {
  return command[0] === commandTag ? sizeOfEncodedTxn(new ByteReader(command, 1).bytes()) : undefined;
}

/**
 * Returns a short transaction that every server refuses like one of this size, whatever its limits are. It stands in
 * for an oversized transaction in a batch, whose other commands must still be applied and keep their places.
 */
export function refusedTxn(size: TxnSize, { txnOpsMax }: TxnLimits): TxnRequest {
  const empty: TxnRequest = { compare: [], success: [], failure: [] };
  if (size.ops > txnOpsMax) {
    return { ...empty, success: Array.from({ length: largestTxn.ops + 1 }, () => ({ request: { case: undefined } })) };
  }
  let txn = empty;
  for (let depth = 1; depth <= largestTxn.depth; depth++) {
    txn = { ...empty, success: [{ request: { case: 'requestTxn', value: txn } }] };
  }
  return txn;
}
