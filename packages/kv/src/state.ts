import { GrpError, invariant } from '@grp/core';
import {
  bytesOf,
  contentOf,
  keyOf,
  onlyKey,
  rangeOf,
  isWithin,
  type KeyRange,
  compareResults,
  compareTargets,
} from './bytes.ts';
import type { KvConfig } from './config.ts';
import { kvError } from './errors.ts';
import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  PutRequest,
  PutResponse,
  RangeRequest,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from './messages.ts';
import type { Answer, Command, LeaseExpiry } from './log-messages.ts';
import { Leases, type Lease } from './leases.ts';
import { bytesOfResponse, bytesOfRange, keyValueOf, readRange, compareBytes } from './reads.ts';
import { type PlainPut, type RestoredVersion, sizeOf, Store, type Version } from './store.ts';

type Request = Command['request'];
/** The response to a command. */
export type ResultBody = Answer['answer'];

/** Why every release refuses a command without a kind. */
export const unknownKind = 'its kind is unknown';

const noBytes = new Uint8Array(0);

/** Keys, history and leases. `apply` is the only way to change them. */
export class KvState {
  readonly config: KvConfig;
  readonly store: Store;
  readonly leases: Leases;

  constructor(config: KvConfig) {
    this.config = config;
    this.store = new Store(config);
    this.leases = new Leases(config);
  }

  /**
   * Executes a command, or refuses it and changes nothing.
   * @param countsReturned as `counts_returned` in `log.proto`
   */
  apply(
    request: Request,
    countsReturned = false,
  ): { readonly answer: ResultBody; readonly changes: readonly Version[] } {
    try {
      const answer = this.#execute(request, countsReturned);
      return { answer, changes: this.store.commit() };
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      invariant(!this.store.hasUncommittedChanges, 'a refused command changes nothing');
      const context = Object.entries(cause.context).map(([key, value]) => ({ key, value: String(value) }));
      return { answer: { case: 'refusal', value: { code: cause.code, context } }, changes: [] };
    }
  }

  /**
   * A fast function for the most frequent commands: puts with only a key and a value. Undefined: something is wrong or unusual,
   * and nothing has changed; `apply` returns the reason.
   */
  putAll(puts: readonly PlainPut[]): readonly Version[] | undefined {
    const { store, leases, config } = this;
    let bytes = store.liveBytes;
    for (const { key, value } of puts) {
      bytes += sizeOf({ key, content: value });
      if (key.length === 0 || key.length > config.keyBytesMax || value.length > config.valueBytesMax) return undefined;
    }
    if (puts.length === 0 || puts.length > config.txnOpsMax || bytes > config.stateBytesMax) return undefined;
    const isSorted = puts.every(({ key }, at) => at === 0 || (puts[at - 1] as PlainPut).key < key);
    if (!isSorted && new Set(puts.map(({ key }) => key)).size < puts.length) return undefined;
    for (const { key, value } of puts) {
      if (leases.size > 0) leases.move(key, store.get(key)?.lease ?? 0n, 0n);
      store.put(key, value, 0n);
    }
    return store.commit();
  }

  /** Whether a transaction would be refused as too large now, but not with `counts_returned`. */
  needsCountsReturned(txn: TxnRequest): boolean {
    try {
      checkTxn(txn, this.config);
      const { ops } = planTxn(this.store, txn);
      return !this.#responseFits(ops, false) && this.#responseFits(ops, true);
    } catch (cause) {
      if (cause instanceof GrpError) return false;
      throw cause;
    }
  }

  /** @deprecated Use `putAll`. */
  put(key: string, value: Uint8Array): readonly Version[] | undefined {
    return this.putAll([{ key, value }]);
  }

  restoreVersion(version: RestoredVersion): void {
    const { key, lease } = version;
    if (this.leases.size > 0) this.leases.move(key, this.store.get(key)?.lease ?? 0n, lease);
    this.store.restore(version);
  }

  #execute(request: Request, countsReturned: boolean): ResultBody {
    switch (request.case) {
      case 'put':
        return { case: 'put', value: this.#putAlone(plannedPut(request.value)) };
      case 'deleteRange':
        this.#check([{ type: 'delete', request: request.value }]);
        return { case: 'deleteRange', value: this.#delete(request.value) };
      case 'txn':
        return { case: 'txn', value: this.#txn(request.value, countsReturned) };
      case 'compact':
        return this.#compact(Number(request.value.revision));
      case 'leaseGrant':
        return this.#grant(request.value);
      case 'leaseRevoke':
        this.#end(this.leases.require(request.value.ID));
        return { case: 'leaseRevoke', value: {} };
      case 'leaseKeepAlive':
        return this.#renew(request.value.ID);
      case 'leaseExpiry':
        return this.#expire(request.value);
      default:
        throw invalid(unknownKind);
    }
  }

  #putAlone(op: PlannedPut): PutResponse {
    this.#check([op]);
    return this.#put(op);
  }

  #txn(request: TxnRequest, countsReturned: boolean): TxnResponse {
    checkTxn(request, this.config);
    const plan = planTxn(this.store, request);
    this.#check([{ type: 'txn', plan }], countsReturned);
    return this.#run(plan);
  }

  #run({ succeeded, ops }: TxnPlan): TxnResponse {
    return { succeeded, responses: ops.map((op) => ({ response: this.#runOp(op) })) };
  }

  #runOp(op: PlannedOp): ResponseOp['response'] {
    if (op.type === 'put') return { case: 'responsePut', value: this.#put(op) };
    if (op.type === 'delete') return { case: 'responseDeleteRange', value: this.#delete(op.request) };
    if (op.type === 'txn') return { case: 'responseTxn', value: this.#run(op.plan) };
    return { case: 'responseRange', value: readRange(this.store, op.request, Infinity) };
  }

  /** Checks all operations before the first one changes anything. */
  #check(ops: readonly PlannedOp[], countsReturned = false): void {
    let added = 0;
    for (const op of flat(ops)) {
      if (op.type === 'put') added += this.#checkPut(op);
      else this.#checkKey(op.request.key);
      if (op.type === 'range' && op.request.revision > 0n) this.store.checkRevision(Number(op.request.revision));
    }

    const { answerBytesMax, stateBytesMax } = this.config;
    if (!(countsReturned && this.#responseFits(ops, true)) && !this.#responseFits(ops, false)) {
      throw kvError('KV_ANSWER_TOO_LARGE', { context: { max: answerBytesMax } });
    }
    const { liveBytes } = this.store;
    if (added > 0 && liveBytes + added > stateBytesMax) {
      throw kvError('KV_FULL', { context: { bytes: liveBytes, max: stateBytesMax } });
    }
  }

  #responseFits(ops: readonly PlannedOp[], countsReturned: boolean): boolean {
    if (!countsReturned && this.#fitsWithAllKeys(ops)) return true;

    const { store, config } = this;
    const changed: KeyRange[] = [];
    const isChanged = (key: string): boolean => changed.some((range) => isWithin(range, key));
    const needs = { answer: 0, written: 0, reads: 0 };

    for (const op of flat(ops)) {
      const { key } = op.request;
      if (op.type === 'range') {
        needs.reads++;
        if (op.request.countOnly) continue;
        needs.answer += countsReturned
          ? bytesOfResponse(store, op.request, isChanged)
          : bytesOfRange(store, op.request, config.answerBytesMax);
        continue;
      }

      const rangeEnd = op.type === 'delete' ? op.request.rangeEnd : noBytes;
      if (op.type === 'put') needs.written += sizeOf({ key: '', content: op.request.value }) + key.length;
      if (op.request.prevKv) {
        needs.answer += bytesOfRange(store, { key, rangeEnd, revision: 0n }, config.answerBytesMax);
      }
      if (!countsReturned) continue;
      changed.push(rangeOf(key, rangeEnd) ?? onlyKey(keyOf(key)));
      if (op.type === 'put' && op.request.ignoreValue) needs.written += store.get(op.name)?.content.length ?? 0;
    }

    // A transaction may also read what it writes.
    return needs.answer + needs.written * needs.reads <= config.answerBytesMax;
  }

  /** Whether the response would fit even if each operation returned all keys. Then no range must be read for the check. */
  #fitsWithAllKeys(ops: readonly PlannedOp[]): boolean {
    let [readers, written] = [0, 0];
    for (const op of flat(ops)) {
      if (op.type === 'range' && op.request.revision > 0n) return false;
      if (op.type === 'range' || op.request.prevKv) readers++;
      if (op.type === 'put') written += sizeOf({ key: '', content: op.request.value }) + op.request.key.length;
    }
    return readers * (this.store.liveBytes + written) <= this.config.answerBytesMax;
  }

  /** Returns the number of added bytes. */
  #checkPut({ name, request: { key, value, lease, ignoreValue, ignoreLease } }: PlannedPut): number {
    this.#checkKey(key);
    const { valueBytesMax } = this.config;
    if (value.length > valueBytesMax) {
      const context = { key: shown(name), bytes: value.length, max: valueBytesMax };
      throw kvError('KV_VALUE_TOO_LARGE', { context });
    }
    if (ignoreValue && value.length > 0) throw kvError('KV_VALUE_GIVEN');
    if (ignoreLease && lease !== 0n) throw kvError('KV_LEASE_GIVEN');
    if ((ignoreValue || ignoreLease) && this.store.get(name) === undefined) {
      throw kvError('KV_KEY_NOT_FOUND', { context: { key: shown(name) } });
    }
    if (lease !== 0n) this.leases.require(lease);
    const before = this.store.get(name);
    if (ignoreValue && before !== undefined) return 0;
    return sizeOf({ key: name, content: value }) - (before === undefined ? 0 : sizeOf(before));
  }

  #checkKey(key: Uint8Array): void {
    const { keyBytesMax } = this.config;
    if (key.length === 0 || key.length > keyBytesMax) {
      throw kvError('KV_KEY_INVALID', { context: { bytes: key.length, max: keyBytesMax } });
    }
  }

  #put({ name, request: { value, lease, prevKv, ignoreValue, ignoreLease } }: PlannedPut): PutResponse {
    const before = this.store.get(name);
    const newLease = ignoreLease ? (before?.lease ?? 0n) : lease;
    const content = ignoreValue && before !== undefined ? before.content : contentOf(value);
    this.leases.move(name, before?.lease ?? 0n, newLease);
    this.store.put(name, content, newLease);
    return prevKv && before !== undefined ? { prevKv: keyValueOf(before) } : {};
  }

  #delete({ key, rangeEnd, prevKv }: DeleteRangeRequest): DeleteRangeResponse {
    const range = rangeOf(key, rangeEnd) ?? onlyKey(keyOf(key));
    const found = [...this.store.range(range)];
    for (const version of found) this.#remove(version);
    const prevKvs = prevKv ? found.map((version) => keyValueOf(version)) : [];
    return { deleted: BigInt(found.length), prevKvs };
  }

  #remove({ key, lease }: Version): void {
    this.leases.move(key, lease, 0n);
    this.store.delete(key);
  }

  #compact(revision: number): ResultBody {
    const { store } = this;
    if (revision > store.revision) store.checkRevision(revision);
    if (revision <= store.compactedRevision) {
      throw kvError('KV_COMPACTED', { context: { revision, oldest: store.compactedRevision } });
    }
    store.compact(revision);
    return { case: 'compact', value: {} };
  }

  #grant({ ID: id, TTL: ttl }: LeaseGrantRequest): ResultBody {
    if (id <= 0n) throw invalid('a lease needs an id above 0');
    const lease = this.leases.grant(id, Number(ttl));
    return { case: 'leaseGrant', value: { ID: id, TTL: BigInt(lease.ttl) } };
  }

  #renew(id: bigint): ResultBody {
    const lease = this.leases.get(id);
    if (lease !== undefined) lease.renewals++;
    const value = { ID: id, TTL: BigInt(lease?.ttl ?? 0) };
    return { case: 'leaseKeepAlive', value };
  }

  #expire({ ID: id, renewals }: LeaseExpiry): ResultBody {
    const lease = this.leases.get(id);
    if (lease !== undefined && BigInt(lease.renewals) === renewals) this.#end(lease);
    return { case: 'leaseRevoke', value: {} };
  }

  /** Deletes all keys of a lease in one revision. */
  #end(lease: Lease): void {
    for (const key of [...lease.keys].toSorted((a, b) => (a < b ? -1 : 1))) {
      invariant(this.store.get(key)?.lease === lease.id, 'a lease deletes only its own keys');
      this.store.delete(key);
    }
    this.leases.remove(lease.id);
  }
}

function* flat(ops: readonly PlannedOp[]): Generator<Exclude<PlannedOp, { type: 'txn' }>, void, void> {
  for (const op of ops) {
    if (op.type === 'txn') yield* flat(op.plan.ops);
    else yield op;
  }
}

function invalid(problem: string): GrpError {
  return kvError('KV_REQUEST_INVALID', { context: { problem } });
}

function shown(key: string): string {
  return JSON.stringify(new TextDecoder().decode(bytesOf(key.slice(0, 80))));
}

/**
 * The operations of a transaction. All comparisons, also those of inner transactions, are evaluated before anything
 * changes.
 */
interface TxnPlan {
  readonly succeeded: boolean;
  readonly ops: readonly PlannedOp[];
}

interface PlannedPut {
  readonly type: 'put';
  /** The key as the store has it. */
  readonly name: string;
  readonly request: PutRequest;
}

function plannedPut(request: PutRequest): PlannedPut {
  return { type: 'put', name: keyOf(request.key), request };
}

type PlannedOp =
  | PlannedPut
  | { readonly type: 'range'; readonly request: RangeRequest }
  | { readonly type: 'delete'; readonly request: DeleteRangeRequest }
  | { readonly type: 'txn'; readonly plan: TxnPlan };

function planTxn(store: Store, { compare, success, failure }: TxnRequest): TxnPlan {
  const succeeded = compare.every((one) => holds(store, one));
  const ops = (succeeded ? success : failure).map(({ request }): PlannedOp => {
    if (request.case === 'requestRange') return { type: 'range', request: request.value };
    if (request.case === 'requestPut') return plannedPut(request.value);
    if (request.case === 'requestDeleteRange') return { type: 'delete', request: request.value };
    if (request.case === 'requestTxn') return { type: 'txn', plan: planTxn(store, request.value) };
    throw kvError('KV_REQUEST_INVALID', { context: { problem: 'an operation of the transaction is empty' } });
  });
  return { succeeded, ops };
}

/** Checks the limits for all branches. @throws GrpError KV_TXN_TOO_LONG, KV_TXN_TOO_DEEP, KV_KEY_TWICE */
function checkTxn(txn: TxnRequest, config: Pick<KvConfig, 'txnOpsMax' | 'txnDepthMax'>, depth = 1): void {
  const { txnOpsMax, txnDepthMax } = config;
  if (depth > txnDepthMax) throw kvError('KV_TXN_TOO_DEEP', { context: { max: txnDepthMax } });
  if (Math.max(txn.compare.length, txn.success.length, txn.failure.length) > txnOpsMax) {
    throw kvError('KV_TXN_TOO_LONG', { context: { max: txnOpsMax } });
  }
  for (const branch of [txn.success, txn.failure]) {
    for (const { request } of branch) if (request.case === 'requestTxn') checkTxn(request.value, config, depth + 1);
    collectChanges(branch);
  }
}

interface Changes {
  readonly puts: ReadonlySet<string>;
  readonly deletes: readonly KeyRange[];
}

/** The keys that a branch can change. @throws GrpError KV_KEY_TWICE */
function collectChanges(branch: readonly RequestOp[]): Changes {
  const puts = new Set<string>();
  const deletes: KeyRange[] = [];
  const mustBeNew = (key: string): void => {
    if (puts.has(key) || deletes.some((range) => isWithin(range, key))) throw keyTwice(key);
  };
  for (const { request } of branch) {
    if (request.case === 'requestPut') {
      const key = keyOf(request.value.key);
      mustBeNew(key);
      puts.add(key);
    } else if (request.case === 'requestDeleteRange') {
      const { key, rangeEnd } = request.value;
      const range = rangeOf(key, rangeEnd) ?? onlyKey(keyOf(key));
      for (const put of puts) if (isWithin(range, put)) throw keyTwice(put);
      deletes.push(range);
    } else if (request.case === 'requestTxn') {
      // Only one of the branches is executed, so they can change the same keys.
      const one = collectChanges(request.value.success);
      const other = collectChanges(request.value.failure);
      const own = { puts: [...one.puts, ...other.puts], deletes: [...one.deletes, ...other.deletes] };
      for (const key of own.puts) mustBeNew(key);
      for (const put of puts) if (own.deletes.some((range) => isWithin(range, put))) throw keyTwice(put);
      for (const key of own.puts) puts.add(key);
      deletes.push(...own.deletes);
    }
  }
  return { puts, deletes };
}

function keyTwice(key: string): GrpError {
  return kvError('KV_KEY_TWICE', { context: { key: JSON.stringify(key.slice(0, 80)) } });
}

/**
 * Whether a comparison is true. For a range, it must be true for all keys. A missing key has the numbers 0 and no
 * value.
 */
function holds(store: Store, compare: Compare): boolean {
  const range = rangeOf(compare.key, compare.rangeEnd);
  if (range === undefined) return holdsFor(store.get(keyOf(compare.key)), compare);
  let isEmpty = true;
  for (const version of store.range(range)) {
    isEmpty = false;
    if (!holdsFor(version, compare)) return false;
  }
  return !isEmpty || holdsFor(undefined, compare);
}

function holdsFor(version: Version | undefined, { result, target, targetUnion }: Compare): boolean {
  // A missing value is not equal to any value, not even to an empty one.
  if (version === undefined && target === compareTargets.value) return false;
  const difference = differenceOf(version, target, targetUnion);
  if (result === compareResults.equal) return difference === 0;
  if (result === compareResults.notEqual) return difference !== 0;
  return result === compareResults.greater ? difference > 0 : difference < 0;
}

function differenceOf(version: Version | undefined, target: number, wanted: Compare['targetUnion']): number {
  if (target === compareTargets.value) {
    const value = wanted.case === 'value' ? wanted.value : new Uint8Array(0);
    return compareBytes(version?.value ?? new Uint8Array(0), value);
  }
  const expected = typeof wanted.value === 'bigint' ? wanted.value : 0n;
  const actual = numberOf(version, target);
  return actual === expected ? 0 : actual > expected ? 1 : -1;
}

function numberOf(version: Version | undefined, target: number): bigint {
  if (version === undefined) return 0n;
  if (target === compareTargets.version) return BigInt(version.version);
  if (target === compareTargets.create) return BigInt(version.createdRevision);
  return target === compareTargets.mod ? BigInt(version.revision) : version.lease;
}
