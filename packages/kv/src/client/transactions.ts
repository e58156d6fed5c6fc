import { create } from '@grp/core/wire';
import { utf8, compareResults, compareTargets, prefixEnd, textOf, eventTypes } from '../bytes.ts';
import {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
  type Event,
  type KeyValue,
} from '../messages.ts';
import { kvError } from '../errors.ts';

/** A condition for a key. If it has several properties, all of them must match. */
export interface KvCondition {
  readonly key: string;
  readonly exists?: boolean;
  readonly value?: string | Uint8Array;
  /** The revision of its last change. */
  readonly revision?: number;
  readonly createdRevision?: number;
  readonly version?: number;
}

/** One step of a transaction. */
export type KvOperation =
  | { readonly put: string; readonly value: string | Uint8Array; readonly lease?: bigint }
  | { readonly get: KvKeys }
  | { readonly delete: KvKeys };

/**
 * A transaction. If all conditions are true, `do` is carried out, otherwise `else`. Other clients never see a part of
 * it.
 */
export interface KvTransaction {
  readonly if?: readonly KvCondition[];
  readonly do?: readonly KvOperation[];
  readonly else?: readonly KvOperation[];
}

/** The result of a step: the entries that it has read, and the number of deleted keys. */
export interface KvOperationResult {
  readonly entries: readonly KvEntry[];
  readonly deleted: number;
}

/** The result of a transaction. */
export interface KvTransactionResult {
  /** Whether all conditions were true. */
  readonly succeeded: boolean;
  readonly revision: number;
  /** The results of the steps that were carried out. */
  readonly results: readonly KvOperationResult[];
}

/**
 * Checks a number for a request. JavaScript programs also pass numbers as they get them from the environment or from a
 * database: as text or bigint.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function whole(value: number | bigint | string, min = -Infinity): bigint {
  const isWhole =
    typeof value === 'string'
      ? /^\s*[+-]?\d+\s*$/.test(value)
      : typeof value === 'bigint' || Number.isSafeInteger(value);
  if (isWhole && BigInt(value) >= min) return BigInt(value);
  const given = typeof value === 'string' ? JSON.stringify(value) : String(value);
  const wanted = min === -Infinity ? 'a whole number' : `a whole number from ${min} on`;
  throw kvError('KV_REQUEST_INVALID', { context: { problem: `${wanted} is needed, not ${given}` } });
}

export function txnRequestOf(transaction: KvTransaction): TxnRequest {
  return {
    compare: (transaction.if ?? []).flatMap(comparesOf),
    success: (transaction.do ?? []).map(requestOpOf),
    failure: (transaction.else ?? []).map(requestOpOf),
  };
}

export function operationResultOf({ response }: ResponseOp): KvOperationResult {
  if (response.case === 'responseRange') return { entries: response.value.kvs.map(entryOf), deleted: 0 };
  if (response.case === 'responseDeleteRange') return { entries: [], deleted: Number(response.value.deleted) };
  return { entries: [], deleted: 0 };
}

function comparesOf({ key, exists, value, revision, createdRevision, version }: KvCondition): Compare[] {
  const { equal, notEqual } = compareResults;
  const compares: Compare[] = [];
  const add = (target: number, targetUnion: Compare['targetUnion'], result: number = equal): void => {
    compares.push(create(Compare, { key: utf8(key), target, targetUnion, result }));
  };
  if (exists !== undefined)
    add(compareTargets.create, { case: 'createRevision', value: 0n }, exists ? notEqual : equal);
  if (value !== undefined) add(compareTargets.value, { case: 'value', value: utf8(value) });
  if (revision !== undefined) add(compareTargets.mod, { case: 'modRevision', value: whole(revision) });
  if (createdRevision !== undefined)
    add(compareTargets.create, { case: 'createRevision', value: whole(createdRevision) });
  if (version !== undefined) add(compareTargets.version, { case: 'version', value: whole(version) });
  return compares;
}

function requestOpOf(operation: KvOperation): RequestOp {
  if ('put' in operation) {
    const { put, value, lease = 0n } = operation;
    const request = { key: utf8(put), value: utf8(value), lease: whole(lease) };
    return { request: { case: 'requestPut', value: create(PutRequest, request) } };
  }
  if ('get' in operation)
    return { request: { case: 'requestRange', value: create(RangeRequest, rangeOfKeys(operation.get)) } };
  const range = create(DeleteRangeRequest, rangeOfKeys(operation.delete));
  return { request: { case: 'requestDeleteRange', value: range } };
}

/** A key with its value. */
export interface KvEntry {
  readonly key: string;
  /** The value as text. Invalid UTF-8 becomes U+FFFD. */
  readonly value: string;
  readonly bytes: Uint8Array;
  /** The revision of its last change. */
  readonly revision: number;
  /** The revision that created it. */
  readonly createdRevision: number;
  /** The number of puts since it was created. */
  readonly version: number;
  /** The id of its lease; 0: none. */
  readonly lease: bigint;
}

/** A change that a watch reports. */
export type KvChange =
  | { readonly type: 'put'; readonly key: string; readonly entry: KvEntry; readonly previous: KvEntry | undefined }
  | { readonly type: 'delete'; readonly key: string; readonly previous: KvEntry | undefined };

/** All changes of a range in one revision, or in several if there are many. */
export interface KvChanges {
  /** All changes up to this revision were reported. The next watch can start after it. */
  readonly revision: number;
  readonly changes: readonly KvChange[];
}

/** One key, all keys with a prefix, or the keys from `from` on without `to`. */
export type KvKeys = string | { readonly prefix: string } | { readonly from: string; readonly to: string };

export function entryOf({ key, value, lease, ...numbers }: KeyValue): KvEntry {
  return {
    key: textOf(key),
    value: textOf(value),
    bytes: value,
    revision: Number(numbers.modRevision),
    createdRevision: Number(numbers.createRevision),
    version: Number(numbers.version),
    lease,
  };
}

export function changeOf({ type, kv, prevKv }: Event): KvChange {
  const key = textOf(kv?.key ?? new Uint8Array(0));
  const previous = prevKv && entryOf(prevKv);
  return type === eventTypes.delete || kv === undefined
    ? { type: 'delete', key, previous }
    : { type: 'put', key, entry: entryOf(kv), previous };
}

/** Converts keys for a request. */
export function rangeOfKeys(keys: KvKeys): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  if (typeof keys === 'string') return { key: utf8(keys), rangeEnd: new Uint8Array(0) };
  if ('from' in keys) return { key: utf8(keys.from), rangeEnd: utf8(keys.to) };
  const prefix = utf8(keys.prefix);
  if (prefix.length === 0) return { key: new Uint8Array(1), rangeEnd: new Uint8Array(1) };
  return { key: prefix, rangeEnd: prefixEnd(prefix) };
}
