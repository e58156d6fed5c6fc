// The rules of the store's commands: puts, deletions, transactions, compaction and leases, modelled on those of etcd.
// `KvMachine` decodes each committed command and passes it to `KvState.apply`, which checks it and then changes the
// keys (store.ts) and the leases (leases.ts).
//
// The "revision" is a counter that increases with each command that changes a key. Each put or deletion creates a
// `Version` of its key at that revision, and compaction drops old versions. A lease is a time to live for the keys that
// are attached to it. In a request, lease 0 means no lease, and a read at revision 0 reads the present.
//
// A transaction has a list of comparisons and two branches of operations. It runs `success` if all comparisons are
// true, and otherwise `failure`. An operation is a put, a deletion, a read ("range") or a nested transaction.
//
// Every replica must reach the same result, including the same refusals. So nothing here may depend on a clock or on
// anything else that differs between servers.
//
// There is no rollback, so a command is checked completely before it changes anything. A transaction takes four steps:
// 1. `checkTxn` checks its shape: its length, its depth, and that no branch writes a key twice.
// 2. `planTxn` evaluates the comparisons and selects the operations to run.
// 3. `#check` checks those operations against the limits and the current state.
// 4. `#run` executes them. All their changes get the same revision.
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

/** The reason for refusing a command of a missing or unknown kind. memory.ts looks for it. */
export const unknownKind = 'its kind is unknown';

const noBytes = new Uint8Array(0);

/** The keys, their history and the leases of one replica. Only committed commands and snapshots may change them. */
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
   * Executes a command, and returns its response and the versions that it has written. A refused command changes
   * nothing, and its error is returned as a response of the kind `refusal`.
   * @param countsReturned the flag `counts_returned` of a transaction (see codec.ts). With it, the limit on the
   *   response size counts only what the reads can return, instead of their whole ranges.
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
   * A fast path for the most frequent commands, which consist of puts with only a key and a value. Writes them in one
   * revision and returns the changes. If a limit might be exceeded or anything else is unusual, it changes nothing and
   * returns undefined. The caller must then use `apply`, which makes the exact checks.
   */
  putAll(puts: readonly PlainPut[]): readonly Version[] | undefined {
    const { store, leases, config } = this;
    let bytes = store.liveBytes;
    for (const { key, value } of puts) {
      bytes += sizeOf({ key, content: value });
      if (key.length === 0 || key.length > config.keyBytesMax || value.length > config.valueBytesMax) return undefined;
    }
    if (puts.length === 0 || puts.length > config.txnOpsMax || bytes > config.stateBytesMax) return undefined;
    // No key may appear twice. Strictly ascending keys prove that without the cost of a set.
    const isSorted = puts.every(({ key }, at) => at === 0 || (puts[at - 1] as PlainPut).key < key);
    if (!isSorted && new Set(puts.map(({ key }) => key)).size < puts.length) return undefined;
    for (const { key, value } of puts) {
      // A put without a lease detaches the key from its previous lease.
      if (leases.size > 0) leases.move(key, store.get(key)?.lease ?? 0n, 0n);
      store.put(key, value, 0n);
    }
    return store.commit();
  }

  /** Adds a version from a snapshot, and moves its key to that version's lease. */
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

  /** Throws if any of the operations must be refused. This runs before the first of them changes anything. */
  #check(ops: readonly PlannedOp[], countsReturned = false): void {
    let addedBytes = 0;
    for (const op of flatten(ops)) {
      if (op.type === 'put') addedBytes += this.#checkPut(op);
      else this.#checkKey(op.request.key);
      if (op.type === 'range' && op.request.revision > 0n) this.store.checkRevision(Number(op.request.revision));
    }

    const { answerBytesMax, stateBytesMax } = this.config;
    const fitsAsReturned = countsReturned && this.#responseFits(ops, { countsReturned: true });
    if (!fitsAsReturned && !this.#responseFits(ops, { countsReturned: false })) {
      throw kvError('KV_ANSWER_TOO_LARGE', { context: { max: answerBytesMax } });
    }

    // `liveBytes` is the size of the existing keys, without their history.
    const { liveBytes } = this.store;
    // A full store still accepts a command whose puts add no bytes overall, so that clients can make room. `addedBytes`
    // gives no credit for deletions in the same transaction.
    if (addedBytes > 0 && liveBytes + addedBytes > stateBytesMax) {
      throw kvError('KV_FULL', { context: { bytes: liveBytes, max: stateBytesMax } });
    }
  }

  /**
   * Whether the response is sure to fit into `answerBytesMax`. The operations have not run yet, so this uses an upper
   * bound. A read is charged for its whole range. With `countsReturned`, it is charged only for what its limit, its
   * filters and `keysOnly` let it return.
   */
  #responseFits(ops: readonly PlannedOp[], { countsReturned }: { readonly countsReturned: boolean }): boolean {
    if (!countsReturned && this.#fitsWithAllKeys(ops)) return true;

    const { store, config } = this;
    // The ranges that earlier operations change. A later read cannot be sized from the current state of those keys.
    const changed: KeyRange[] = [];
    const isChanged = (key: string): boolean => changed.some((range) => isWithin(range, key));
    // The bytes of existing keys in the response, the bytes that the puts write, and the number of reads.
    const needs = { answer: 0, written: 0, reads: 0 };

    for (const op of flatten(ops)) {
      const { key } = op.request;
      if (op.type === 'range') {
        needs.reads++;
        if (op.request.countOnly) continue;
        needs.answer += countsReturned
          ? bytesOfResponse(store, op.request, isChanged)
          : bytesOfRange(store, op.request, config.answerBytesMax);
        continue;
      }

      // A put or deletion returns keys only with `prevKv`, which asks for the values that it replaces.
      const rangeEnd = op.type === 'delete' ? op.request.rangeEnd : noBytes;
      if (op.type === 'put') needs.written += sizeOf({ key: '', content: op.request.value }) + key.length;
      if (op.request.prevKv) {
        needs.answer += bytesOfRange(store, { key, rangeEnd, revision: 0n }, config.answerBytesMax);
      }
      if (!countsReturned) continue;
      changed.push(rangeOf(key, rangeEnd) ?? onlyKey(keyOf(key)));
      if (op.type === 'put' && op.request.ignoreValue) needs.written += store.get(op.name)?.content.length ?? 0;
    }

    // A read also sees the transaction's earlier writes, so assume that each read returns everything that is written.
    return needs.answer + needs.written * needs.reads <= config.answerBytesMax;
  }

  /**
   * Whether the response would fit even if each operation that returns keys returned the whole store. This shortcut
   * saves scanning the ranges. It does not apply to reads of past revisions, when the store may have been larger.
   */
  #fitsWithAllKeys(ops: readonly PlannedOp[]): boolean {
    let [readers, written] = [0, 0];
    for (const op of flatten(ops)) {
      if (op.type === 'range' && op.request.revision > 0n) return false;
      if (op.type === 'range' || op.request.prevKv) readers++;
      if (op.type === 'put') written += sizeOf({ key: '', content: op.request.value }) + op.request.key.length;
    }
    return readers * (this.store.liveBytes + written) <= this.config.answerBytesMax;
  }

  /**
   * Throws if a put must be refused. Otherwise returns by how many bytes it grows the store, which may be negative.
   * `ignoreValue` and `ignoreLease` tell the put to keep the key's current value or lease, so the key must exist.
   */
  #checkPut({ name, request: { key, value, lease, ignoreValue, ignoreLease } }: PlannedPut): number {
    this.#checkKey(key);
    const { valueBytesMax } = this.config;
    if (value.length > valueBytesMax) {
      const context = { key: quoteKey(name), bytes: value.length, max: valueBytesMax };
      throw kvError('KV_VALUE_TOO_LARGE', { context });
    }
    if (ignoreValue && value.length > 0) throw kvError('KV_VALUE_GIVEN');
    if (ignoreLease && lease !== 0n) throw kvError('KV_LEASE_GIVEN');
    if ((ignoreValue || ignoreLease) && this.store.get(name) === undefined) {
      throw kvError('KV_KEY_NOT_FOUND', { context: { key: quoteKey(name) } });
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
    const versions = [...this.store.range(range)];
    for (const version of versions) this.#remove(version);
    const prevKvs = prevKv ? versions.map((version) => keyValueOf(version)) : [];
    return { deleted: BigInt(versions.length), prevKvs };
  }

  #remove({ key, lease }: Version): void {
    this.leases.move(key, lease, 0n);
    this.store.delete(key);
  }

  #compact(revision: number): ResultBody {
    const { store } = this;
    // For a future revision, `checkRevision` throws KV_REVISION_FUTURE.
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

  /**
   * Records a renewal. The lease's time is measured outside the replicated state, in lease-keeper.ts. As in etcd, an
   * unknown lease is reported with a TTL of 0 and not as an error.
   */
  #renew(id: bigint): ResultBody {
    const lease = this.leases.get(id);
    if (lease !== undefined) lease.renewals++;
    const value = { ID: id, TTL: BigInt(lease?.ttl ?? 0) };
    return { case: 'leaseKeepAlive', value };
  }

  /**
   * Ends a lease that the leader has found to be expired. The command carries the number of renewals that the leader
   * had seen. If another renewal has reached the log first, the lease stays, because its holder relies on it.
   */
  #expire({ ID: id, renewals }: LeaseExpiry): ResultBody {
    const lease = this.leases.get(id);
    if (lease !== undefined && BigInt(lease.renewals) === renewals) this.#end(lease);
    return { case: 'leaseRevoke', value: {} };
  }

  /** Removes a lease, and deletes all its keys in one revision. Sorting gives every replica the same order. */
  #end(lease: Lease): void {
    for (const key of [...lease.keys].toSorted((a, b) => (a < b ? -1 : 1))) {
      invariant(this.store.get(key)?.lease === lease.id, 'a lease deletes only its own keys');
      this.store.delete(key);
    }
    this.leases.remove(lease.id);
  }
}

/** Yields the operations in order, with each nested transaction replaced by its own operations. */
function* flatten(ops: readonly PlannedOp[]): Generator<Exclude<PlannedOp, { type: 'txn' }>, void, void> {
  for (const op of ops) {
    if (op.type === 'txn') yield* flatten(op.plan.ops);
    else yield op;
  }
}

function invalid(problem: string): GrpError {
  return kvError('KV_REQUEST_INVALID', { context: { problem } });
}

/** Formats the first 80 bytes of a key for an error message. */
function quoteKey(key: string): string {
  return JSON.stringify(new TextDecoder().decode(bytesOf(key.slice(0, 80))));
}

/**
 * The branch of a transaction that will run. All comparisons, including those of nested transactions, are evaluated
 * before anything changes.
 */
interface TxnPlan {
  /** Whether all comparisons were true, so that `ops` comes from the branch `success`. */
  readonly succeeded: boolean;
  readonly ops: readonly PlannedOp[];
}

interface PlannedPut {
  readonly type: 'put';
  /** The key as a string with one character per byte (`keyOf`), which is how the store holds it. */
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

/**
 * Checks the shape of a transaction. This covers all branches, including those that will not run.
 * @throws GrpError KV_TXN_TOO_LONG, KV_TXN_TOO_DEEP, KV_KEY_TWICE
 */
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

/**
 * Returns the keys that a branch may put and the ranges that it may delete. A key has at most one version per revision,
 * so a branch must not put a key twice, or both put and delete it. Deletions may overlap.
 * @throws GrpError KV_KEY_TWICE
 */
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
      // Only one branch of the nested transaction runs, so its two branches may change the same keys.
      const onSuccess = collectChanges(request.value.success);
      const onFailure = collectChanges(request.value.failure);
      const nested = {
        puts: [...onSuccess.puts, ...onFailure.puts],
        deletes: [...onSuccess.deletes, ...onFailure.deletes],
      };
      for (const key of nested.puts) mustBeNew(key);
      for (const put of puts) if (nested.deletes.some((range) => isWithin(range, put))) throw keyTwice(put);
      for (const key of nested.puts) puts.add(key);
      deletes.push(...nested.deletes);
    }
  }
  return { puts, deletes };
}

function keyTwice(key: string): GrpError {
  return kvError('KV_KEY_TWICE', { context: { key: JSON.stringify(key.slice(0, 80)) } });
}

/**
 * Whether a comparison is true. For a range, it must be true for every key, and an empty range is compared like a
 * missing key. A missing key has no value, and its version, revisions and lease are 0.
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

/** Compares one key. `target` selects its field, `result` is the operator, and `targetUnion` is the other operand. */
function holdsFor(version: Version | undefined, { result, target, targetUnion }: Compare): boolean {
  // As in etcd, every comparison with the value of a missing key is false, even `notEqual`.
  if (version === undefined && target === compareTargets.value) return false;
  const difference = differenceOf(version, target, targetUnion);
  if (result === compareResults.equal) return difference === 0;
  if (result === compareResults.notEqual) return difference !== 0;
  return result === compareResults.greater ? difference > 0 : difference < 0;
}

/** Returns a negative number, 0 or a positive number if the key's `target` is below, equal to or above `wanted`. */
function differenceOf(version: Version | undefined, target: number, wanted: Compare['targetUnion']): number {
  if (target === compareTargets.value) {
    const value = wanted.case === 'value' ? wanted.value : new Uint8Array(0);
    return compareBytes(version?.value ?? new Uint8Array(0), value);
  }
  const expected = typeof wanted.value === 'bigint' ? wanted.value : 0n;
  const actual = numberOf(version, target);
  return actual === expected ? 0 : actual > expected ? 1 : -1;
}

/** Returns the numeric field that `target` selects: the count of puts, the first or last revision, or the lease. */
function numberOf(version: Version | undefined, target: number): bigint {
  if (version === undefined) return 0n;
  if (target === compareTargets.version) return BigInt(version.version);
  if (target === compareTargets.create) return BigInt(version.createdRevision);
  return target === compareTargets.mod ? BigInt(version.revision) : version.lease;
}
