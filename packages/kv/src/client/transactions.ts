// The types that applications use for transactions, entries and changes, and their conversion to and from the store's
// messages (../messages.ts). The messages follow etcd's API, with bytes for keys and bigints for revisions, whereas
// applications use strings and numbers.
//
// A "revision" is a value of the store's one counter, which increases with each command that changes a key. A "lease"
// gives the keys attached to it a time to live.
//
// The functions that build requests also validate what the application has passed.
import { checkOptions, checkValue, is, notNull, type OptionChecks, create } from '@grp/core/internal';
import { utf8, valueBytes, compareResults, compareTargets, prefixEnd, decodeText, eventTypes } from '../bytes.ts';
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
import { withToJson } from './json.ts';

/**
 * A condition on one key. If it has several properties, all of them must match. If the values to compare are all
 * `undefined`, the key must not exist. For example, `{ key, revision: entry?.revision }` also works without an entry.
 */
export interface KvCondition {
  readonly key: string;
  readonly exists?: boolean;
  readonly value?: string | Uint8Array | undefined;
  /** The revision of the key's last change. */
  readonly revision?: number | undefined;
  /** The revision that created the key. */
  readonly createdRevision?: number | undefined;
  /** The number of puts since the key was created. */
  readonly version?: number | undefined;
}

/** One step of a transaction. */
export type KvOperation =
  | { readonly put: string; readonly value: string | Uint8Array; readonly lease?: bigint }
  | { readonly get: KvKeys }
  | { readonly delete: KvKeys };

/**
 * A transaction. If all conditions are true, the steps in `do` are executed, and otherwise those in `else`. It is
 * atomic: other clients see either all of its changes or none.
 */
export interface KvTransaction {
  readonly if?: readonly KvCondition[];
  readonly do?: readonly KvOperation[];
  readonly else?: readonly KvOperation[];
}

/** The result of one step: the entries that a `get` has read, or the number of keys that a `delete` has removed. */
export interface KvOperationResult {
  readonly entries: readonly KvEntry[];
  readonly deleted: number;
}

/** The result of a transaction. */
export interface KvTransactionResult {
  /** Whether all conditions were true. */
  readonly succeeded: boolean;
  readonly revision: number;
  /** The results of the steps that were executed. */
  readonly results: readonly KvOperationResult[];
}

/**
 * Converts a whole number to the bigint that a request needs. Strings and bigints are accepted too, because JavaScript
 * programs often pass numbers as they got them from the environment or a database.
 * @param name what the error message calls the value
 * @throws GrpError KV_REQUEST_INVALID if the value is not an integer, is below `min`, or does not fit into 64 bits
 */
export function whole(name: string, value: number | bigint | string, min = -Infinity): bigint {
  const isWhole =
    typeof value === 'string'
      ? /^\s*[+-]?\d+\s*$/.test(value)
      : typeof value === 'bigint' || Number.isSafeInteger(value);
  const number = isWhole ? BigInt(value) : undefined;
  if (number !== undefined && number >= min && number >= int64Min && number <= uint64Max) return number;
  const isPrintable = typeof value !== 'object' || value === null;
  const actual = typeof value === 'string' ? JSON.stringify(value) : isPrintable ? String(value) : 'an object';
  const wanted = min === -Infinity ? 'a whole number' : `a whole number from ${min} on`;
  throw invalid(`for ${name}, ${wanted}${isWhole ? ' of 64 bits' : ''} is needed, not ${actual}`);
}

// `whole` accepts any integer that fits into 64 bits, whether signed or unsigned.
const int64Min = -(2n ** 63n);
const uint64Max = 2n ** 64n - 1n;

function invalid(problem: string): Error {
  return kvError('KV_REQUEST_INVALID', { context: { problem } });
}

// Fields marked `anything` are validated when they are converted, by `utf8`, `valueBytes` or `whole`.
const { anything } = is;
const anObject = is.such('an object', (value) => typeof value === 'object' && value !== null);
const objects = is.listOf(anObject);
const transactionChecks: OptionChecks<KvTransaction> = { if: objects, do: objects, else: objects };
const conditionChecks: OptionChecks<KvCondition> = {
  key: anything,
  exists: notNull(is.boolean),
  value: anything,
  revision: anything,
  createdRevision: anything,
  version: anything,
};
const putChecks = { put: anything, value: anything, lease: anything };
/** Maps the names that etcd and its clients use to ours, so that the error for an unknown name can suggest ours. */
const meant = Object.fromEntries([
  ...['then', 'success'].map((name) => [name, 'do'] as const),
  ['compare', 'if'] as const,
  ['failure', 'else'] as const,
]);

/**
 * Validates a transaction and converts it to a request.
 * @throws GrpError ARGUMENT_INVALID, OPTION_UNKNOWN, KV_REQUEST_INVALID
 */
export function buildTxnRequest(given: KvTransaction): TxnRequest {
  checkValue('kv.txn', 'the transaction', given, anObject);
  const transaction = checkOptions('kv.txn', given, transactionChecks, { meant });
  return {
    compare: (transaction.if ?? []).flatMap(buildCompares),
    success: (transaction.do ?? []).map(buildRequestOp),
    failure: (transaction.else ?? []).map(buildRequestOp),
  };
}

export function operationResultOf({ response }: ResponseOp): KvOperationResult {
  if (response.case === 'responseRange') return { entries: response.value.kvs.map(entryOf), deleted: 0 };
  if (response.case === 'responseDeleteRange') return { entries: [], deleted: Number(response.value.deleted) };
  return { entries: [], deleted: 0 };
}

/** Converts a condition to etcd's comparisons, one for each property that it compares. */
function buildCompares(condition: KvCondition): Compare[] {
  const call = 'A condition of kv.txn';
  const { key, exists, value, revision, createdRevision, version } = checkOptions(call, condition, conditionChecks);
  const { equal, notEqual } = compareResults;
  const compares: Compare[] = [];
  const add = (target: number, targetUnion: Compare['targetUnion'], result: number = equal): void => {
    compares.push(create(Compare, { key: utf8(key), target, targetUnion, result }));
  };

  if (exists !== undefined) {
    // As in etcd, a key that does not exist has the creation revision 0.
    add(compareTargets.create, { case: 'createRevision', value: 0n }, exists ? notEqual : equal);
  }
  if (value !== undefined) add(compareTargets.value, { case: 'value', value: valueBytes(value) });
  if (revision !== undefined) add(compareTargets.mod, { case: 'modRevision', value: whole('revision', revision) });
  if (createdRevision !== undefined) {
    add(compareTargets.create, { case: 'createRevision', value: whole('createdRevision', createdRevision) });
  }
  if (version !== undefined) add(compareTargets.version, { case: 'version', value: whole('version', version) });
  if (compares.length > 0) return compares;

  // A property that is present but undefined, as in `revision: entry?.revision`, means that there was no entry.
  if (['value', 'revision', 'createdRevision', 'version'].some((name) => name in condition)) {
    return buildCompares({ key, exists: false });
  }
  throw invalid('a condition compares nothing; give it exists, value, revision, createdRevision or version');
}

function buildRequestOp(operation: KvOperation): RequestOp {
  const call = 'A step of kv.txn';
  if ('put' in operation) {
    const { put, value, lease = 0n } = checkOptions(call, operation, putChecks);
    const request = { key: utf8(put), value: valueBytes(value), lease: whole('lease', lease) };
    return { request: { case: 'requestPut', value: create(PutRequest, request) } };
  }
  if ('get' in operation) {
    const { get } = checkOptions(call, operation, { get: anything });
    return { request: { case: 'requestRange', value: create(RangeRequest, rangeOfKeys(get)) } };
  }
  if (!('delete' in operation)) throw invalid('a step needs put, get or delete');
  const range = create(DeleteRangeRequest, rangeOfKeys(checkOptions(call, operation, { delete: anything }).delete));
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
  /** The id of its lease, or 0 if it has none. `JSON.stringify` writes it as a decimal string. */
  readonly lease: bigint;
}

/** A change that a watch reports. */
export type KvChange =
  | { readonly type: 'put'; readonly key: string; readonly entry: KvEntry; readonly previous: KvEntry | undefined }
  | {
      readonly type: 'delete';
      readonly key: string;
      readonly previous: KvEntry | undefined;
      /** The revision of the deletion. It is not enumerable. */
      readonly revision?: number;
    };

/** The changes of a watched range in one or more revisions. The changes of a revision always arrive together. */
export interface KvChanges {
  /** All changes up to this revision have been reported. To resume, start the next watch at the revision after it. */
  readonly revision: number;
  readonly changes: readonly KvChange[];
}

/** One key, all keys with a prefix, or the keys from `from` (inclusive) to `to` (exclusive). */
export type KvKeys = string | { readonly prefix: string } | { readonly from: string; readonly to: string };

/** Converts a `KeyValue` to an entry. `withToJson` lets `JSON.stringify` write it despite the bigint in `lease`. */
export function entryOf({ key, value, lease, modRevision, createRevision, version }: KeyValue): KvEntry {
  return withToJson({
    key: decodeText(key),
    value: decodeText(value),
    // Copy the bytes. A server in this process returns the stored value itself, which the application must not modify.
    bytes: Uint8Array.prototype.slice.call(value),
    revision: Number(modRevision),
    createdRevision: Number(createRevision),
    version: Number(version),
    lease,
  });
}

/** Converts a watch event to a change. `kv` is the key after the change, and `prevKv`, if requested, before it. */
export function changeOf({ type, kv, prevKv }: Event): KvChange {
  const key = decodeText(kv?.key ?? new Uint8Array(0));
  const previous = prevKv && entryOf(prevKv);
  if (kv === undefined) return { type: 'delete', key, previous };
  if (type !== eventTypes.delete) return { type: 'put', key, entry: entryOf(kv), previous };
  // `revision` is not enumerable, so that it does not affect programs that compare whole changes or write them as JSON.
  return Object.defineProperty({ type: 'delete', key, previous }, 'revision', { value: Number(kv.modRevision) });
}

/**
 * Converts `keys` to etcd's form of a range. An empty `rangeEnd` selects the single key `key`, and a `rangeEnd` of one
 * zero byte selects all keys from `key` on.
 */
export function rangeOfKeys(keys: KvKeys): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  if (typeof keys === 'string') return { key: utf8(keys), rangeEnd: new Uint8Array(0) };
  if (typeof keys !== 'object' || keys === null || !('from' in keys || 'prefix' in keys)) {
    throw invalid('keys must be a string, { prefix } or { from, to }');
  }
  if ('from' in keys) {
    const { from, to } = checkOptions('A range of keys', keys, { from: anything, to: anything });
    // The store refuses an empty key, so start at the smallest possible key, which is a single zero byte.
    const isFromStart = from === '' && to !== '';
    return { key: isFromStart ? new Uint8Array(1) : utf8(from), rangeEnd: utf8(to) };
  }
  const prefix = utf8(checkOptions('A range of keys', keys, { prefix: anything }).prefix);
  // An empty prefix selects all keys. `new Uint8Array(1)` is a single zero byte.
  if (prefix.length === 0) return { key: new Uint8Array(1), rangeEnd: new Uint8Array(1) };
  return { key: prefix, rangeEnd: prefixEnd(prefix) };
}
