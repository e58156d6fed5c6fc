import {
  failoverDefaults,
  GrpError,
  sleep,
  systemClock,
  systemRandom,
  type Clock,
  type Millis,
  type Random,
} from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { create, encodeShape, list, message, type Shape } from '@grp/core/wire';
import type {
  AtRevision,
  Carried,
  ExecuteOptions,
  KvBackend,
  KvMember,
  ReadOptions,
  WatchedEvents,
  WatchedRange,
  WatchOptions,
} from '../backend.ts';
import { isReadOnly } from '../batcher.ts';
import type { CommandRequest } from '../codec.ts';
import { kvError } from '../errors.ts';
import * as etcd from '../etcd/messages.ts';
import { newLeaseId } from '../leases.ts';
import * as kv from '../messages.ts';
import { decodeResponse, Endpoints, headerOf, refusalOf, type EtcdCall, type EtcdClientOptions } from './endpoints.ts';

type Method = readonly [name: string, request: Shape<object>, response: Shape<object>];

const commands: Readonly<Partial<Record<string, Method>>> = {
  put: ['KV/Put', kv.PutRequest, kv.PutResponse],
  deleteRange: ['KV/DeleteRange', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  txn: ['KV/Txn', kv.TxnRequest, kv.TxnResponse],
  compact: ['KV/Compact', kv.CompactionRequest, kv.CompactionResponse],
  leaseGrant: ['Lease/LeaseGrant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
  leaseRevoke: ['Lease/LeaseRevoke', kv.LeaseRevokeRequest, kv.LeaseRevokeResponse],
  leaseKeepAlive: ['Lease/LeaseKeepAlive', kv.LeaseKeepAliveRequest, kv.LeaseKeepAliveResponse],
};
const WatchedResponse = message({ events: list(11, kv.Event) });
const noBytes = new Uint8Array(0);
/** A server that has not told its status by then counts as down. */
const statusMs: Millis = 2_000;

export class EtcdBackend implements KvBackend {
  readonly #endpoints: Endpoints;
  readonly #clock: Clock;
  readonly #random: Random;

  constructor(options: EtcdClientOptions) {
    const { clock = systemClock(), random = systemRandom() } = options;
    this.#endpoints = new Endpoints({ ...options, clock, random });
    this.#clock = clock;
    this.#random = random;
  }

  async execute<Request extends CommandRequest>(
    request: Request,
    options: ExecuteOptions = {},
  ): Promise<Carried<Request>> {
    const method = commands[request.case ?? ''];
    if (method === undefined || options.requestId !== undefined)
      throw kvError('KV_REQUEST_INVALID', { context: { problem: 'etcd has no request ids, and ends leases itself' } });
    if (request.case === 'leaseGrant') return (await this.#grant(request.value, options)) as Carried<Request>;
    const isRepeatable = request.case === 'leaseKeepAlive' || (request.case === 'txn' && isReadOnly(request.value));
    const [name, shape, response] = method;
    const call = { method: name, request: encodeShape(shape, request.value as object), isRepeatable };
    return (await this.#ask(call, response, options)) as Carried<Request>;
  }

  range(request: kv.RangeRequest, options?: ReadOptions): Promise<AtRevision<kv.RangeResponse>> {
    return this.#ask(rangeCall(request), kv.RangeResponse, options);
  }

  timeToLive(asked: kv.LeaseTimeToLiveRequest, options?: ReadOptions): Promise<AtRevision<kv.LeaseTimeToLiveResponse>> {
    const request = encodeShape(kv.LeaseTimeToLiveRequest, asked);
    return this.#ask(
      { method: 'Lease/LeaseTimeToLive', request, isRepeatable: true },
      kv.LeaseTimeToLiveResponse,
      options,
    );
  }

  async leases(options?: ReadOptions): Promise<readonly bigint[]> {
    const call = { method: 'Lease/LeaseLeases', request: noBytes, isRepeatable: true };
    return (await this.#ask(call, etcd.LeaseLeasesResponse, options)).value.leases.map(({ ID }) => ID);
  }

  /** Only a server that answers at one of the given endpoints counts as alive. */
  async members(options?: ReadOptions): Promise<readonly KvMember[]> {
    const local = { request: noBytes, isRepeatable: true, needsLeader: false };
    const { value } = await this.#ask({ ...local, method: 'Cluster/MemberList' }, etcd.MemberListResponse, options);
    const signal = AbortSignal.timeout(statusMs);
    const answers = await Promise.all(
      this.#endpoints.addresses.map((server) =>
        this.#endpoints.askOne(server, { ...local, method: 'Maintenance/Status' }, signal),
      ),
    );
    const statuses = answers.filter((answer) => Buffer.isBuffer(answer));
    return value.members.map(({ ID, name, clientURLs: [address = ''] }) => {
      const own = statuses.find((response) => headerOf(response).memberId === ID);
      const leader = own !== undefined && decodeResponse(etcd.StatusResponse, own).leader === ID;
      return { name, address, http: undefined, alive: own !== undefined, leader };
    });
  }

  async *watch(range: WatchedRange, { signal }: WatchOptions = {}): AsyncGenerator<WatchedEvents, void, void> {
    const over = signal === undefined ? this.closed : anySignal([signal, this.closed]);
    let next = range.fromRevision === 0 ? 1 : range.fromRevision; // for etcd, 0 means now
    while (!over.aborted) {
      try {
        for await (const told of this.#watchAtOne({ ...range, fromRevision: next }, over)) {
          next = told.revision + 1;
          yield told;
        }
      } catch (cause) {
        if (cause instanceof GrpError && !over.aborted) throw cause;
      }
      await sleep(this.#clock, failoverDefaults.backoffMaxMs, over);
    }
  }

  get closed(): AbortSignal {
    return this.#endpoints.closed;
  }

  close(): void {
    this.#endpoints.close();
  }

  /** Follows a range until the connection ends. @throws GrpError KV_COMPACTED, KV_DENIED; the error of the connection */
  async *#watchAtOne({ key, rangeEnd, prevKv = false, fromRevision }: WatchedRange, signal: AbortSignal) {
    // This read finds a server that works, renews the login, and tells the newest revision of the cluster.
    const probe = rangeCall(create(kv.RangeRequest, { key, countOnly: true }));
    const [stream, now] = await this.#endpoints.openWatch(probe, signal);
    const cancel = (): void => stream.cancel();
    signal.addEventListener('abort', cancel);
    try {
      signal.throwIfAborted();
      let reported = fromRevision === undefined ? Number(headerOf(now).revision) : fromRevision - 1;
      const wanted = { key, rangeEnd, prevKv, startRevision: BigInt(reported + 1), progressNotify: true };
      const value = create(etcd.WatchCreateRequest, wanted);
      stream.write(encodeShape(etcd.WatchRequest, { requestUnion: { case: 'createRequest', value } }));
      for await (const response of stream as AsyncIterable<Buffer>) {
        const { created, canceled, compactRevision, cancelReason } = decodeResponse(etcd.WatchResponse, response);
        if (compactRevision > 0n)
          throw kvError('KV_COMPACTED', { context: { revision: reported + 1, oldest: Number(compactRevision) } });
        if (canceled && cancelReason !== '' && !cancelReason.includes('auth')) throw refusalOf(cancelReason);
        if (canceled) return;
        const { events } = decodeResponse(WatchedResponse, response);
        // While a watch catches up, the header has the newest revision of the store, not that of the events.
        const reached = events.at(-1)?.kv?.modRevision ?? (created ? 0n : headerOf(response).revision);
        reported = Math.max(reported, Number(reached));
        yield { revision: reported, events };
      }
    } finally {
      signal.removeEventListener('abort', cancel);
      cancel();
    }
  }

  /** With an id that this client has chosen, the request can be sent again. */
  async #grant(
    { ID: given, TTL }: kv.LeaseGrantRequest,
    options: ReadOptions,
  ): Promise<AtRevision<kv.LeaseGrantRequest>> {
    if (TTL < 1n) throw kvError('KV_LEASE_TTL_INVALID', { context: { ttl: Number(TTL), max: 9e9 } });
    const ID = given === 0n ? newLeaseId(this.#random) : given;
    const request = encodeShape(kv.LeaseGrantRequest, { ID, TTL });
    try {
      return await this.#ask(
        { method: 'Lease/LeaseGrant', request, isRepeatable: given === 0n },
        kv.LeaseGrantResponse,
        options,
      );
    } catch (cause) {
      if (given !== 0n || !(cause instanceof GrpError && cause.code === 'KV_LEASE_EXISTS')) throw cause;
      const { revision, value } = await this.timeToLive({ ID, keys: false }, options);
      return { revision, value: { ID, TTL: value.grantedTTL > 0n ? value.grantedTTL : TTL } };
    }
  }

  async #ask<Value>(call: EtcdCall, shape: Shape<Value>, options?: ReadOptions): Promise<AtRevision<Value>> {
    const response = await this.#endpoints.ask(call, options);
    return { revision: Number(headerOf(response).revision), value: decodeResponse(shape, response) };
  }
}

function rangeCall(request: kv.RangeRequest): EtcdCall {
  const needsLeader = !request.serializable;
  return { method: 'KV/Range', request: encodeShape(kv.RangeRequest, request), isRepeatable: true, needsLeader };
}
