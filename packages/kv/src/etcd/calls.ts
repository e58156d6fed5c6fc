// Implements the methods of etcd's v3 API on top of `KvService`, except for watches (watch-stream.ts).
//
// Each `…Calls` function returns the handlers of a gRPC service, by method name. A handler takes the encoded request
// and returns the encoded response without its header, which responses.ts adds. Handlers know nothing about the
// transport, so server.ts uses the same ones for gRPC and for the JSON gateway. Checking tokens and converting
// errors is also left to server.ts.
//
// The store's own messages have the same encoding as etcd's. Puts, deletions and transactions with writes therefore go
// into the log without being encoded again.
//
// A "revision" is a value of the store's change counter. Each handler returns one, for the header of its response.
import { crc32 } from 'node:zlib';
import type { Millis, TokenCheck } from '@grp/core';
import { create, decodeShape, encodeShape } from '@grp/core/internal';
import { ByteReader, ByteWriter, type Shape } from '@grp/core/wire';
import { type GrpcStatus, status, StatusError } from '@grp/grpc';
import type { AtRevision } from '../backend.ts';
import { isReadOnly } from '../batcher.ts';
import { bytesOf, compareResults, compareTargets, keyOf, sortOrders, sortTargets, decodeText, utf8 } from '../bytes.ts';
import { countPlainPuts } from '../codec.ts';
import { grantLease } from '../client/lease.ts';
import { keysBefore, readLeader, oneDeleted } from '../client/lock.ts';
import { type KvOperation, buildTxnRequest } from '../client/transactions.ts';
import { leaseText } from '../leases.ts';
import * as kv from '../messages.ts';
import type { KeyValue } from '../messages.ts';
import type { KvService } from '../service.ts';
import type { Store } from '../store.ts';
import { bytesTag } from '../tags.ts';
import { sizeOfEncodedTxn } from '../txn-size.ts';
import { etcdErrors } from './errors.ts';
import * as etcd from './messages.ts';
import type { LeaderKey } from './messages.ts';
import type { EtcdCluster } from './ports.ts';
import { emptyResponse, idOf, type Response, responseOf } from './responses.ts';

/** The dependencies of the handlers. */
export interface CallParts {
  /** This server's replica of the store. It sends writes through the Raft log. */
  readonly service: KvService;
  /** The Raft group behind the store: its members, its status and its backups. */
  readonly cluster: EtcdCluster;
  /** Checks the access tokens of the node that this server runs in. */
  readonly tokens: TokenCheck;
  /** The scheme of the client URLs in the member list. */
  readonly scheme: 'http' | 'https';
}

/**
 * Handles a call with one request and one response. `cancelSignal` returns a signal that aborts if the client stops
 * waiting.
 */
export type UnaryCall = (request: Uint8Array, cancelSignal: () => AbortSignal) => Promise<Response | LateResponse>;
/**
 * Builds a response that may be large. To keep one client from starving the others, the gRPC server serves its clients
 * in turns and limits the memory that each connection can use. It calls this function during the client's turn. Call
 * `mustFit` with the size before allocating the response. It throws if the connection has no room for that many bytes.
 */
export type LateResponse = (mustFit: (bytes: number) => void) => Response;

/** Handles a call with one request and a stream of responses. */
export type StreamedCall = (request: Uint8Array, cancelSignal: AbortSignal) => AsyncIterable<Response>;

/** Decodes a request. @throws StatusError if the bytes are invalid */
export function decode<Request>(shape: Shape<Request>, bytes: Uint8Array): Request {
  return decodeShape(shape, bytes) ?? refuse({ code: status.INTERNAL, details: 'the request is not valid' });
}

/** Creates a handler that decodes the request and encodes the result of `respond`. Omitted fields stay empty. */
function unary<Request, Value extends object>(
  request: Shape<Request>,
  response: Shape<Value>,
  respond: (request: Request, cancelSignal: () => AbortSignal) => Promise<AtRevision<Partial<Value>>>,
): UnaryCall {
  return async (bytes, cancelSignal) => {
    const { revision, value } = await respond(decode(request, bytes), cancelSignal);
    return responseOf(revision, response, value);
  };
}

function refuse(status: GrpcStatus): never {
  throw new StatusError(status);
}

/** An upper bound for the size of an encoded entry, excluding its key and value. */
const entryBytesMax = 72;

/** The service `etcdserverpb.KV`. */
export function kvCalls({ service }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    async Range(bytes) {
      const request = decode(kv.RangeRequest, bytes);
      checkSort(request);
      // Wait until the replica is recent enough for this read. The read itself is synchronous, and happens later.
      await service.mayRead(request);
      return (mustFit) => {
        const { revision, value } = service.read(request, mustFit);
        // 32 bytes are enough for the fields other than the entries.
        let size = 32;
        for (const { key, value: content } of value.kvs) size += key.length + content.length + entryBytesMax;
        const writer = new ByteWriter(size);
        kv.RangeResponse.write(writer, value);
        return { revision, body: writer.finish() };
      };
    },
    Put: (bytes) => service.executeEncoded('put', bytes),
    DeleteRange: (bytes) => service.executeEncoded('deleteRange', bytes),
    async Txn(bytes) {
      // A transaction that consists only of plain puts, without conditions or options, need not be decoded.
      const puts = countPlainPuts(bytes);
      const checking = service.checkTxnSize(puts > 0 ? { ops: puts, depth: 1 } : sizeOfEncodedTxn(bytes));
      if (checking !== undefined) await checking;
      if (puts > 0) {
        const { revision } = await service.txn(undefined, bytes);
        return { revision, body: encodePutsResponse(revision, puts) };
      }
      const request = decode(kv.TxnRequest, bytes);
      checkTxn(request);
      const respond = ({ revision, body }: Response): Response => ({
        revision,
        body: withHeaders(body, encodeShape(kv.PutResponse, innerHeader(revision))),
      });
      if (!isReadOnly(request)) return respond(await service.txn(request, bytes));
      const read = await service.mayReadTxn(request);
      return (mustFit) => {
        const { revision, value } = read(mustFit);
        return respond({ revision, body: encodeShape(kv.TxnResponse, value) });
      };
    },
    Compact: unary(kv.CompactionRequest, kv.CompactionResponse, (value) => service.execute({ case: 'compact', value })),
  };
}

function checkSort({ sortOrder, sortTarget }: kv.RangeRequest): void {
  const isKnown = sortOrder <= sortOrders.descending && sortTarget <= sortTargets.value;
  if (!isKnown) refuse(etcdErrors.invalidSortOption);
}

/**
 * Validates the conditions and both branches of a transaction, as etcd does. The store is more lenient. It checks an
 * operation's fields only if its branch runs, and accepts unknown sort options and conditions with an empty key.
 */
function checkTxn({ compare, success, failure }: kv.TxnRequest): void {
  if (compare.some(({ key }) => key.length === 0)) refuse(etcdErrors.emptyKey);
  for (const { request } of [...success, ...failure]) {
    if (request.case === undefined) refuse(etcdErrors.keyNotFound);
    if (request.case === 'requestTxn') {
      checkTxn(request.value);
      continue;
    }
    if (request.value.key.length === 0) refuse(etcdErrors.emptyKey);
    if (request.case === 'requestRange') checkSort(request.value);
    if (request.case !== 'requestPut') continue;
    const { ignoreValue, value, ignoreLease, lease } = request.value;
    if (ignoreValue && value.length > 0) refuse(etcdErrors.valueGiven);
    if (ignoreLease && lease !== 0n) refuse(etcdErrors.leaseGiven);
  }
}

/** The protobuf tag of `TxnResponse.responses`. */
const responsesTag = bytesTag(3);
/** The protobuf tag of `ResponseOp.response_txn`. */
const responseTxnTag = bytesTag(4);

/**
 * Returns a message with only a header, for the response to each operation of a transaction. Some clients read the
 * revision from there. The header is field 1 of every response, so the encoding of a `PutResponse` fits all of them.
 */
function innerHeader(revision: number): kv.PutResponse {
  return { header: create(kv.ResponseHeader, { revision: BigInt(revision) }) };
}

/**
 * Encodes the response to a transaction of `count` plain puts. The inner responses are identical, so one is encoded and
 * repeated. In protobuf, concatenating messages appends their lists, and `succeeded: false` encodes to nothing.
 */
function encodePutsResponse(revision: number, count: number): Uint8Array {
  const response = { case: 'responsePut', value: innerHeader(revision) } as const;
  const one = encodeShape(kv.TxnResponse, { succeeded: false, responses: [{ response }] });
  const head = encodeShape(kv.TxnResponse, { succeeded: true, responses: [] });
  return Buffer.concat([head, Buffer.alloc(count * one.length, one)]);
}

/** Copies an encoded `TxnResponse`, and inserts `header` into each inner response without decoding that response. */
function withHeaders(txn: Uint8Array, header: Uint8Array): Uint8Array {
  const reader = new ByteReader(txn);
  // The size is only an estimate of what the headers add. The writer grows if needed.
  const writer = new ByteWriter(4 * txn.length + 64);
  while (reader.remaining > 0) {
    const tag = reader.varint();
    writer.varint(tag);
    if (tag !== responsesTag) {
      // The only other field is `succeeded`.
      writer.varint(reader.varint());
      continue;
    }
    reader.varint(); // Skip the length of the `ResponseOp`, which the header changes.
    const kind = reader.varint();
    const response = reader.bytes();
    const content = kind === responseTxnTag ? withHeaders(response, header) : response;
    writer.nested(() => writer.varint(kind).nested(() => writer.raw(header).raw(content)));
  }
  return writer.finish();
}

/** The service `etcdserverpb.Lease`, except for the stream `LeaseKeepAlive`, which uses `renewLease`. */
export function leaseCalls({ service }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    LeaseGrant: unary(kv.LeaseGrantRequest, kv.LeaseGrantResponse, ({ ID, TTL }) => {
      // Like etcd, raise a TTL that is too short instead of refusing it.
      const value = { ID, TTL: TTL < 1n ? 1n : TTL };
      return service.execute({ case: 'leaseGrant', value });
    }),
    LeaseRevoke: unary(kv.LeaseRevokeRequest, kv.LeaseRevokeResponse, (value) =>
      service.execute({ case: 'leaseRevoke', value }),
    ),
    LeaseTimeToLive: unary(kv.LeaseTimeToLiveRequest, kv.LeaseTimeToLiveResponse, (request) =>
      service.timeToLive(request),
    ),
    async LeaseLeases() {
      const leases = (await service.leases()).map((ID) => ({ ID }));
      return responseOf(service.revision, etcd.LeaseLeasesResponse, { leases });
    },
  };
}

/** Handles one message of a `LeaseKeepAlive` stream. A TTL of 0 in the response means that the lease is lost. */
export async function renewLease({ service }: CallParts, bytes: Uint8Array): Promise<Response> {
  const request = decode(kv.LeaseKeepAliveRequest, bytes);
  const { revision, value } = await service.execute({ case: 'leaseKeepAlive', value: request });
  return responseOf(revision, kv.LeaseKeepAliveResponse, value);
}

/**
 * The etcd version that this server reports. Clients use it to decide which requests they can send. For example,
 * Kubernetes requests progress reports from 3.5.13 on.
 */
export const apiVersion = '3.5.17';
/** etcd's `AlarmType.NOSPACE`. */
const spaceAlarm = 1;
/** The smallest database size to report: one page, as in etcd. `etcdctl endpoint status` divides by the size. */
const emptyBytes = 4_096;

/** The service `etcdserverpb.Maintenance`, except for the stream `Snapshot`, which is `snapshotCall`. */
export function maintenanceCalls({ service, cluster }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    async Status() {
      const { id, lastIndex, appliedIndex, term, leader, isLearner } = cluster.status() ?? refuse(etcdErrors.noLeader);
      const { bytes, liveBytes } = service.store;
      return responseOf(service.revision, etcd.StatusResponse, {
        version: apiVersion,
        dbSize: BigInt(Math.max(bytes, emptyBytes)),
        dbSizeInUse: BigInt(Math.max(liveBytes, emptyBytes)),
        leader: leader === undefined ? 0n : idOf(leader),
        raftIndex: BigInt(lastIndex),
        raftAppliedIndex: BigInt(appliedIndex),
        raftTerm: BigInt(term),
        errors: [
          ...(leader === undefined ? [etcdErrors.noLeader.details] : []),
          ...(service.isFull ? [`memberID:${idOf(id)} alarm:NOSPACE `] : []),
        ],
        isLearner,
      });
    },
    // This ignores the requested action and only lists the alarms. The alarm clears by itself when keys are deleted.
    async Alarm() {
      const memberID = idOf(cluster.status()?.id ?? '');
      const alarms = service.isFull ? [{ memberID, alarm: spaceAlarm }] : [];
      return responseOf(service.revision, etcd.AlarmResponse, { alarms });
    },
    async Defragment() {
      await cluster.compactLog();
      return emptyResponse(service.revision);
    },
    async HashKV(bytes) {
      const { revision } = decode(etcd.HashKVRequest, bytes);
      const { store } = service;
      const at = revision === 0n ? store.revision : Number(revision);
      const hash = hashOfStore(store, at);
      const compactRevision = BigInt(store.compactedRevision);
      return responseOf(store.revision, etcd.HashKVResponse, { hash, compactRevision, hashRevision: BigInt(at) });
    },
    async MoveLeader(bytes) {
      const { targetID } = decode(etcd.MoveLeaderRequest, bytes);
      const { id, leader } = cluster.status() ?? refuse(etcdErrors.noLeader);
      if (id !== leader) refuse(etcdErrors.notLeader);
      const target =
        cluster.members().find((member) => idOf(member.id) === targetID) ?? refuse(etcdErrors.badTransferee);
      if (target.isLearner) refuse(etcdErrors.badTransferee);
      if (!(await cluster.transferLeadership(target.id))) refuse(etcdErrors.transferTimedOut);
      return emptyResponse(service.revision);
    },
  };
}

/** `etcdserverpb.Maintenance/Snapshot`, which streams a backup in grp's own format. */
export function snapshotCall({ service, cluster }: CallParts): StreamedCall {
  return async function* snapshot(): AsyncGenerator<Response, void, void> {
    for await (const blob of cluster.backup()) {
      yield responseOf(service.revision, etcd.SnapshotResponse, { blob: new Uint8Array(blob) });
    }
  };
}

/**
 * The service `etcdserverpb.Cluster`. Clients can only list the members. Adding and removing them is left to grp's own
 * nodes and to the command `grp raft`.
 */
export function clusterCalls({ service, cluster, scheme }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    async MemberList() {
      const members = cluster.members().map(({ id, name, peer, client, isLearner }) => ({
        ID: idOf(id),
        name,
        peerURLs: [`http://${peer}`],
        clientURLs: client === undefined ? [] : [`${scheme}://${client}`],
        isLearner,
      }));
      return responseOf(service.revision, etcd.MemberListResponse, { members });
    },
  };
}

/**
 * The service `etcdserverpb.Auth`. There are no users: a client logs in with any name, and with a token of the node's
 * HTTP API as its password. It gets the same token back, to send with its calls.
 */
export function authCalls({ service, tokens }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    async Authenticate(bytes) {
      const { name, password } = decode(etcd.AuthenticateRequest, bytes);
      if (!tokens.isNeeded) refuse(etcdErrors.authNotEnabled);
      if (name === '') refuse(etcdErrors.userEmpty);
      // `metrics` is the lowest right, so any valid token passes.
      if (tokens.refusalOf(password, 'metrics') !== undefined) refuse(etcdErrors.authFailed);
      return responseOf(service.revision, etcd.AuthenticateResponse, { token: password });
    },
    async AuthStatus() {
      return responseOf(service.revision, etcd.AuthStatusResponse, { enabled: tokens.isNeeded });
    },
  };
}

/** Returns a checksum of all entries at `revision`. Servers with the same entries compute the same checksum. */
function hashOfStore(store: Store, revision: number): number {
  store.checkRevision(revision);
  let hash = 0;
  for (const version of store.range({ from: '', to: undefined }, revision)) {
    const { key, value, revision: changed, createdRevision, version: puts, lease } = version;
    hash = crc32(`${key.length} ${value.length} ${changed} ${createdRevision} ${puts} ${lease}\n`, hash);
    hash = crc32(value, crc32(bytesOf(key), hash));
  }
  return hash;
}

/** The TTL of the lease that is created for a lock request without a lease, as in etcd. */
const defaultTtlMs: Millis = 60_000;

/** A client that asks for a lock or campaigns in an election. `lease` is 0 if it has not supplied a lease. */
interface Candidate {
  readonly name: string;
  readonly lease: bigint;
  readonly value: Uint8Array;
}

/**
 * The services `v3lockpb.Lock` and `v3electionpb.Election`, in which the server waits on the client's behalf. They use
 * the same queue of keys as `Kv.lock` and `Kv.election` (see client/lock.ts), so both kinds of client can share a lock.
 * Each candidate puts a key `NAME/LEASE`, and the candidate whose key was created first is the holder or leader.
 */
export function lockCalls({ service }: CallParts): Readonly<Record<'lock' | 'election', Record<string, UnaryCall>>> {
  return {
    lock: {
      async Lock(bytes, cancelSignal) {
        const { name, lease } = decode(etcd.LockRequest, bytes);
        const candidate = { name: decodeText(name), lease, value: new Uint8Array(0) };
        const { key, revision } = await campaign(service, candidate, cancelSignal());
        return responseOf(revision, etcd.LockResponse, { key });
      },
      async Unlock(bytes) {
        const { key } = decode(etcd.UnlockRequest, bytes);
        const request = create(kv.DeleteRangeRequest, { key });
        return emptyResponse((await service.execute({ case: 'deleteRange', value: request })).revision);
      },
    },
    election: {
      async Campaign(bytes, cancelSignal) {
        const { name, lease, value } = decode(etcd.CampaignRequest, bytes);
        const held = await campaign(service, { name: decodeText(name), lease, value }, cancelSignal());
        const leader = { name, key: held.key, rev: BigInt(held.createdRevision), lease: held.lease };
        return responseOf(held.revision, etcd.CampaignResponse, { leader });
      },
      async Proclaim(bytes) {
        const { leader = refuse(etcdErrors.missingLeaderKey), value } = decode(etcd.ProclaimRequest, bytes);
        const operation = { put: decodeText(leader.key), value, lease: leader.lease };
        const { revision, succeeded } = await executeIfLeader(service, leader, operation);
        return succeeded ? emptyResponse(revision) : refuse(etcdErrors.electionNotLeader);
      },
      async Resign(bytes) {
        const { leader = refuse(etcdErrors.missingLeaderKey) } = decode(etcd.ResignRequest, bytes);
        return emptyResponse((await executeIfLeader(service, leader, { delete: decodeText(leader.key) })).revision);
      },
      async Leader(bytes) {
        const { revision, kv: leader } = await readLeader(service, decodeText(decode(etcd.LeaderRequest, bytes).name));
        return leader === undefined
          ? refuse(etcdErrors.electionNoLeader)
          : responseOf(revision, etcd.LeaderResponse, { kv: leader });
      },
    },
  };
}

/** `v3electionpb.Election/Observe`, which streams the current leader, and then each new leader or new value. */
export function observeCall({ service }: CallParts): StreamedCall {
  return async function* observe(bytes, signal): AsyncGenerator<Response, void, void> {
    const name = decodeText(decode(etcd.LeaderRequest, bytes).name);
    let lastSent: KeyValue | undefined;
    let { revision, kv: leader, range } = await readLeader(service, name, { signal });
    const changes = service.watch({ ...range, fromRevision: revision + 1 }, { signal });
    // A watch begins with an empty batch, so the first iteration sends the current leader.
    for await (const { events } of changes) {
      if (events.length > 0) ({ revision, kv: leader } = await readLeader(service, name, { signal }));
      if (leader === undefined || leader.modRevision === lastSent?.modRevision) continue;
      lastSent = leader;
      yield responseOf(revision, etcd.LeaderResponse, { kv: leader });
    }
  };
}

/** Adds the candidate's key to the queue of a lock or election, and waits until no older key is left. */
async function campaign(service: KvService, { name, lease: givenLease, value }: Candidate, signal: AbortSignal) {
  const lease = givenLease === 0n ? (await grantLease(service, defaultTtlMs)).id : givenLease;
  const key = utf8(`${name}/${leaseText(lease)}`);
  const { value: enqueued, revision } = await service.execute({
    case: 'txn',
    value: buildEnqueueTxn(key, value, lease),
  });
  // If the key already existed, the first response is a read of it, and the candidate keeps its earlier place.
  const [firstResponse] = enqueued.responses;
  const existing = firstResponse?.response.case === 'responseRange' ? firstResponse.response.value.kvs[0] : undefined;
  const createdRevision = existing === undefined ? revision : Number(existing.createRevision);

  try {
    // Wait until this server's replica has the key. From then on, the keys ahead can only disappear, so a stale local
    // read of the queue is safe.
    await service.reach(revision, { signal });
    for (;;) {
      const before = await keysBefore(service, { name, permits: 1 }, createdRevision, { local: true, signal });
      if (before.keys.length === 0) break;
      // Wait until the key directly ahead is deleted, and then look again.
      await oneDeleted(service, before, signal);
    }
    signal.throwIfAborted(); // If the client has gone, delete its key below instead of letting it hold the lock.
  } catch (cause) {
    // Leave the queue, but only if the key has not been written since. If the client has retried in the meantime, the
    // key belongs to the newer call, which may already hold the lock. If the deletion fails, the lease removes the key.
    const request = buildTxnRequest({ if: [{ key: decodeText(key), revision }], do: [{ delete: decodeText(key) }] });
    await service.execute({ case: 'txn', value: request }).catch(() => {});
    throw cause;
  }

  // The lease may have ended during the wait, and taken the key with it.
  if (service.store.get(keyOf(key))?.createdRevision !== createdRevision) refuse(etcdErrors.sessionExpired);
  return { key, lease, createdRevision, revision: service.revision };
}

/**
 * Builds the transaction that puts a candidate's key. If the key already exists because the client is retrying, the
 * transaction also reads it. The client keeps its place in the queue, which the key's creation revision determines.
 *
 * This avoids `buildTxnRequest`, whose validation would slow down every lock.
 */
function buildEnqueueTxn(key: Uint8Array, value: Uint8Array, lease: bigint): kv.TxnRequest {
  const targetUnion = { case: 'createRevision', value: 0n } as const;
  const isNew = create(kv.Compare, { key, target: compareTargets.create, targetUnion, result: compareResults.equal });
  const put = { request: { case: 'requestPut', value: create(kv.PutRequest, { key, value, lease }) } } as const;
  const get = { request: { case: 'requestRange', value: create(kv.RangeRequest, { key }) } } as const;
  return { compare: [isNew], success: [put], failure: [get, put] };
}

/** Executes `operation` only if the leader's key still exists with the creation revision that `Campaign` returned. */
async function executeIfLeader(service: KvService, { key, rev }: LeaderKey, operation: KvOperation) {
  const request = buildTxnRequest({ if: [{ key: decodeText(key), createdRevision: Number(rev) }], do: [operation] });
  const { revision, value } = await service.execute({ case: 'txn', value: request });
  return { revision, succeeded: value.succeeded };
}
