import { crc32 } from 'node:zlib';
import type { TokenCheck } from '@grp/core/edge';
import { ByteReader, ByteWriter, create, decodeShape, encodeShape, type Shape } from '@grp/core/wire';
import { type GrpcStatus, status, StatusError } from '@grp/grpc';
import type { AtRevision } from '../backend.ts';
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
import { etcdErrors } from './errors.ts';
import * as etcd from './messages.ts';
import type { LeaderKey } from './messages.ts';
import type { EtcdCluster } from './ports.ts';
import { emptyResponse, idOf, type Response, responseOf } from './responses.ts';

/** The parts that all calls need. */
export interface CallParts {
  readonly service: KvService;
  readonly cluster: EtcdCluster;
  readonly tokens: TokenCheck;
  /** How clients reach the servers. */
  readonly scheme: 'http' | 'https';
}

/** Responds to one request. `gone` returns a signal that aborts when the client no longer waits. */
export type UnaryCall = (request: Uint8Array, gone: () => AbortSignal) => Promise<Response | LateResponse>;
/** Makes the response when the server has time for it. `mustFit` throws an error if there is no memory for so many bytes. */
export type LateResponse = (mustFit: (bytes: number) => void) => Response;

/** Responds to one request with a stream of responses. */
export type StreamedCall = (request: Uint8Array, gone: AbortSignal) => AsyncIterable<Response>;

/** @throws StatusError if the bytes are invalid */
export function decode<Request>(shape: Shape<Request>, bytes: Uint8Array): Request {
  return decodeShape(shape, bytes) ?? refuse({ code: status.INTERNAL, details: 'the request is not valid' });
}

/** A call whose request and response are messages. Missing fields of the response stay empty. */
function unary<Request, Value extends object>(
  request: Shape<Request>,
  response: Shape<Value>,
  respond: (request: Request, gone: () => AbortSignal) => Promise<AtRevision<Partial<Value>>>,
): UnaryCall {
  return async (bytes, gone) => {
    const { revision, value } = await respond(decode(request, bytes), gone);
    return responseOf(revision, response, value);
  };
}

function refuse(status: GrpcStatus): never {
  throw new StatusError(status);
}

/** An encoded entry without its key and value. */
const entryBytesMax = 72;

/** The service `etcdserverpb.KV`. */
export function kvCalls({ service }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    async Range(bytes) {
      const request = decode(kv.RangeRequest, bytes);
      checkSort(request);
      await service.mayRead(request);
      return (mustFit) => {
        const { revision, value } = service.read(request);
        let size = 32;
        for (const { key, value: content } of value.kvs) size += key.length + content.length + entryBytesMax;
        mustFit(size);
        const writer = new ByteWriter(size);
        kv.RangeResponse.write(writer, value);
        return { revision, body: writer.finish() };
      };
    },
    Put: (bytes) => service.executeEncoded('put', bytes),
    DeleteRange: (bytes) => service.executeEncoded('deleteRange', bytes),
    async Txn(bytes) {
      const puts = countPlainPuts(bytes);
      if (puts > 0) {
        const { revision } = await service.txn(undefined, bytes);
        return { revision, body: encodePutsResponse(revision, puts) };
      }
      const request = decode(kv.TxnRequest, bytes);
      checkTxn(request);
      const { revision, body } = await service.txn(request, bytes);
      return { revision, body: withHeaders(body, encodeShape(kv.PutResponse, innerHeader(revision))) };
    },
    Compact: unary(kv.CompactionRequest, kv.CompactionResponse, (value) => service.execute({ case: 'compact', value })),
  };
}

function checkSort({ sortOrder, sortTarget }: kv.RangeRequest): void {
  const isKnown = sortOrder <= sortOrders.descending && sortTarget <= sortTargets.value;
  if (!isKnown) refuse(etcdErrors.invalidSortOption);
}

/** Checks both branches, as etcd does. The store itself checks only operations that it executes. */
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

/** `responses` of `TxnResponse`. */
const responsesTag = bytesTag(3);
/** `response_txn` of `ResponseOp`. */
const responseTxnTag = bytesTag(4);

/** Some clients read the revision from the inner responses of a transaction. */
function innerHeader(revision: number): kv.PutResponse {
  return { header: create(kv.ResponseHeader, { revision: BigInt(revision) }) };
}

/** The response to a transaction of plain puts. Its inner responses are all the same, so only one of them is encoded. */
function encodePutsResponse(revision: number, count: number): Uint8Array {
  const response = { case: 'responsePut', value: innerHeader(revision) } as const;
  const one = encodeShape(kv.TxnResponse, { succeeded: false, responses: [{ response }] });
  const head = encodeShape(kv.TxnResponse, { succeeded: true, responses: [] });
  return Buffer.concat([head, Buffer.alloc(count * one.length, one)]);
}

/** Adds a header to the inner responses of a transaction without decoding the rest. */
function withHeaders(txn: Uint8Array, header: Uint8Array): Uint8Array {
  const reader = new ByteReader(txn);
  const writer = new ByteWriter(4 * txn.length + 64);
  while (reader.remaining > 0) {
    const tag = reader.varint();
    writer.varint(tag);
    if (tag !== responsesTag) {
      writer.varint(reader.varint());
      continue;
    }
    reader.varint(); // the length of the response with its kind
    const kind = reader.varint();
    const response = reader.bytes();
    const content = kind === responseTxnTag ? withHeaders(response, header) : response;
    writer.nested(() => writer.varint(kind).nested(() => writer.raw(header).raw(content)));
  }
  return writer.finish();
}

/** The service `etcdserverpb.Lease`, without the stream of `renewLease`. */
export function leaseCalls({ service }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    LeaseGrant: unary(kv.LeaseGrantRequest, kv.LeaseGrantResponse, ({ ID, TTL }) => {
      const value = { ID, TTL: TTL < 1n ? 1n : TTL }; // etcd also uses at least 1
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

/** Responds to one message of the stream that renews leases. A time to live of 0 means that there is no such lease. */
export async function renewLease({ service }: CallParts, bytes: Uint8Array): Promise<Response> {
  const request = decode(kv.LeaseKeepAliveRequest, bytes);
  const { revision, value } = await service.execute({ case: 'leaseKeepAlive', value: request });
  return responseOf(revision, kv.LeaseKeepAliveResponse, value);
}

/**
 * The version of etcd whose API this is. Clients ask for it to know which requests they can send. For example, Kubernetes
 * requests progress reports from 3.5.13 on.
 */
export const apiVersion = '3.5.17';
const spaceAlarm = 1;
/** The database of etcd is never smaller than a page, and `etcdctl endpoint status` divides by its size. */
const emptyBytes = 4_096;

/** The service `etcdserverpb.Maintenance`, without the stream of `snapshotCall`. */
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
    // The alarm ends when keys are deleted, so it cannot be turned off.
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

/** `etcdserverpb.Maintenance/Snapshot`. */
export function snapshotCall({ service, cluster }: CallParts): StreamedCall {
  return async function* snapshot(): AsyncGenerator<Response, void, void> {
    for await (const blob of cluster.backup()) {
      yield responseOf(service.revision, etcd.SnapshotResponse, { blob: new Uint8Array(blob) });
    }
  };
}

/** The service `etcdserverpb.Cluster`. Members are changed by their nodes, and by `grp raft`. */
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

/** The service `etcdserverpb.Auth`: the password is a token of the node's HTTP API, with any user name. */
export function authCalls({ service, tokens }: CallParts): Readonly<Record<string, UnaryCall>> {
  return {
    async Authenticate(bytes) {
      const { name, password } = decode(etcd.AuthenticateRequest, bytes);
      if (!tokens.isNeeded) refuse(etcdErrors.authNotEnabled);
      if (name === '') refuse(etcdErrors.userEmpty);
      if (tokens.refusalOf(password, 'metrics') !== undefined) refuse(etcdErrors.authFailed);
      return responseOf(service.revision, etcd.AuthenticateResponse, { token: password });
    },
    async AuthStatus() {
      return responseOf(service.revision, etcd.AuthStatusResponse, { enabled: tokens.isNeeded });
    },
  };
}

/** A number that is the same on all servers which have the same keys and values at this revision. */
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

/** The time to live of a lock without a lease in seconds, as in etcd. */
const defaultTtl = 60;

interface Candidate {
  readonly name: string;
  readonly lease: bigint;
  readonly value: Uint8Array;
}

/** The services `v3lockpb.Lock` and `v3electionpb.Election`: they use the same keys as `Kv.lock` and `Kv.election`. */
export function lockCalls({ service }: CallParts): Readonly<Record<'lock' | 'election', Record<string, UnaryCall>>> {
  return {
    lock: {
      async Lock(bytes, gone) {
        const { name, lease } = decode(etcd.LockRequest, bytes);
        const candidate = { name: decodeText(name), lease, value: new Uint8Array(0) };
        const { key, revision } = await campaign(service, candidate, gone());
        return responseOf(revision, etcd.LockResponse, { key });
      },
      async Unlock(bytes) {
        const { key } = decode(etcd.UnlockRequest, bytes);
        const request = create(kv.DeleteRangeRequest, { key });
        return emptyResponse((await service.execute({ case: 'deleteRange', value: request })).revision);
      },
    },
    election: {
      async Campaign(bytes, gone) {
        const { name, lease, value } = decode(etcd.CampaignRequest, bytes);
        const held = await campaign(service, { name: decodeText(name), lease, value }, gone());
        const leader = { name, key: held.key, rev: BigInt(held.createdRevision), lease: held.lease };
        return responseOf(held.revision, etcd.CampaignResponse, { leader });
      },
      async Proclaim(bytes) {
        const { leader = refuse(etcdErrors.missingLeaderKey), value } = decode(etcd.ProclaimRequest, bytes);
        const operation = { put: decodeText(leader.key), value, lease: leader.lease };
        const { revision, succeeded } = await whileLeading(service, leader, operation);
        return succeeded ? emptyResponse(revision) : refuse(etcdErrors.electionNotLeader);
      },
      async Resign(bytes) {
        const { leader = refuse(etcdErrors.missingLeaderKey) } = decode(etcd.ResignRequest, bytes);
        return emptyResponse((await whileLeading(service, leader, { delete: decodeText(leader.key) })).revision);
      },
      async Leader(bytes) {
        const { revision, kv } = await readLeader(service, decodeText(decode(etcd.LeaderRequest, bytes).name));
        return kv === undefined
          ? refuse(etcdErrors.electionNoLeader)
          : responseOf(revision, etcd.LeaderResponse, { kv });
      },
    },
  };
}

/** `v3electionpb.Election/Observe`: the leader, each new one, and each new value that one proclaims. */
export function observeCall({ service }: CallParts): StreamedCall {
  return async function* observe(bytes, signal): AsyncGenerator<Response, void, void> {
    const name = decodeText(decode(etcd.LeaderRequest, bytes).name);
    let lastSent: KeyValue | undefined;
    let { revision, kv, range } = await readLeader(service, name, { signal });
    const changes = service.watch({ ...range, fromRevision: revision + 1 }, { signal });
    for await (const { events } of changes) {
      if (events.length > 0) ({ revision, kv } = await readLeader(service, name, { signal }));
      if (kv === undefined || kv.modRevision === lastSent?.modRevision) continue;
      lastSent = kv;
      yield responseOf(revision, etcd.LeaderResponse, { kv });
    }
  };
}

/** Waits until there is no older key with this name. */
async function campaign(service: KvService, { name, lease: given, value }: Candidate, signal: AbortSignal) {
  const lease = given === 0n ? (await grantLease(service, defaultTtl)).id : given;
  const key = utf8(`${name}/${leaseText(lease)}`);
  const { value: entered, revision } = await service.execute({ case: 'txn', value: entering(key, value, lease) });
  const [found] = entered.responses;
  const before = found?.response.case === 'responseRange' ? found.response.value.kvs[0] : undefined;
  const createdRevision = before === undefined ? revision : Number(before.createRevision);
  try {
    await service.reach(revision, { signal });
    for (;;) {
      const before = await keysBefore(service, { name, permits: 1 }, createdRevision, { local: true, signal });
      if (before.keys.length === 0) break;
      await oneDeleted(service, before, signal);
    }
    signal.throwIfAborted(); // otherwise, the key would stay although nobody uses it
  } catch (cause) {
    // If the client has asked again meanwhile, the key belongs to that call, which may already hold the lock.
    const request = buildTxnRequest({ if: [{ key: decodeText(key), revision }], do: [{ delete: decodeText(key) }] });
    await service.execute({ case: 'txn', value: request }).catch(() => {}); // otherwise, it ends with the lease
    throw cause;
  }
  // The lease may have ended while this waited.
  if (service.store.get(keyOf(key))?.createdRevision !== createdRevision) refuse(etcdErrors.sessionExpired);
  return { key, lease, createdRevision, revision: service.revision };
}

/** A client that sends its request again keeps its place. Not `buildTxnRequest`, whose checks would slow each lock. */
function entering(key: Uint8Array, value: Uint8Array, lease: bigint): kv.TxnRequest {
  const targetUnion = { case: 'createRevision', value: 0n } as const;
  const isNew = create(kv.Compare, { key, target: compareTargets.create, targetUnion, result: compareResults.equal });
  const put = { request: { case: 'requestPut', value: create(kv.PutRequest, { key, value, lease }) } } as const;
  const get = { request: { case: 'requestRange', value: create(kv.RangeRequest, { key }) } } as const;
  return { compare: [isNew], success: [put], failure: [get, put] };
}

async function whileLeading(service: KvService, { key, rev }: LeaderKey, operation: KvOperation) {
  const request = buildTxnRequest({ if: [{ key: decodeText(key), createdRevision: Number(rev) }], do: [operation] });
  const { revision, value } = await service.execute({ case: 'txn', value: request });
  return { revision, succeeded: value.succeeded };
}
