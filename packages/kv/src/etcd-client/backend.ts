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
import { detached } from '@grp/core/edge';
import { encodeShape, type Shape } from '@grp/core/wire';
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
import { kvError, wentBackError } from '../errors.ts';
import * as etcd from '../etcd/messages.ts';
import { isKeyLease, newLeaseId } from '../leases.ts';
import * as kv from '../messages.ts';
import { Endpoints, keepAliveMethod, type EtcdCall, type EtcdClientOptions } from './endpoints.ts';
import { decodeResponse, decodeHeader, isDenial } from './responses.ts';
import type { Position } from './watches.ts';

type Method = readonly [name: string, request: Shape<object>, response: Shape<object>];

const commands: Readonly<Partial<Record<string, Method>>> = {
  put: ['KV/Put', kv.PutRequest, kv.PutResponse],
  deleteRange: ['KV/DeleteRange', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
  txn: ['KV/Txn', kv.TxnRequest, kv.TxnResponse],
  compact: ['KV/Compact', kv.CompactionRequest, kv.CompactionResponse],
  leaseGrant: ['Lease/LeaseGrant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
  leaseRevoke: ['Lease/LeaseRevoke', kv.LeaseRevokeRequest, kv.LeaseRevokeResponse],
  leaseKeepAlive: [keepAliveMethod, kv.LeaseKeepAliveRequest, kv.LeaseKeepAliveResponse],
};
const noBytes = new Uint8Array(0);
const memberListCall = { method: 'Cluster/MemberList', request: noBytes, isRepeatable: true, needsLeader: false };
/** A server that has not reported its status by then counts as down. */
const statusMs: Millis = 2_000;

export class EtcdBackend implements KvBackend {
  readonly #endpoints: Endpoints;
  readonly #clock: Clock;
  readonly #random: Random;
  /** The greatest revision in any response. */
  #newest = 0;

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
    if (method === undefined || options.requestId !== undefined) {
      throw kvError('KV_REQUEST_INVALID', { context: { problem: 'etcd has no request ids, and ends leases itself' } });
    }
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

  /** Only a server that responds at one of the given endpoints counts as alive. */
  async members(options?: ReadOptions): Promise<readonly KvMember[]> {
    const { value } = await this.#ask(memberListCall, etcd.MemberListResponse, options);
    const states = await detached(() => {
      const signal = AbortSignal.timeout(statusMs);
      return Promise.all(this.#endpoints.addresses.map((server) => this.#fetchState(server, signal)));
    });
    return value.members.map(({ ID, name, clientURLs: [address = ''] }) => {
      const own = states.find((state) => state?.id === ID);
      return { name, address, http: undefined, alive: own !== undefined, leader: own?.leader === ID };
    });
  }

  /**
   * Invariant: the reader has all changes up to `position.reported`, and each connection continues after it. `position.seen`
   * is never greater, and the store has had it. So a store below `seen` was restored or replaced.
   */
  async *watch(range: WatchedRange, { signal }: WatchOptions = {}): AsyncGenerator<WatchedEvents, void, void> {
    const over = signal === undefined ? this.closed : anySignal([signal, this.closed]);
    const from = range.fromRevision === 0 ? 1 : range.fromRevision; // for etcd, 0 means now
    const known = this.#newest;
    let position: Position | undefined;
    let cluster: bigint | undefined;
    let hasBegun = false;
    while (!over.aborted) {
      const startedAt = this.#clock.now();
      const presumed = position?.presumed ?? 0;
      try {
        const [watches, { revision, clusterId }] = await this.#endpoints.watches(range.key, over);
        const now = Number(revision);
        position ??= firstPosition(from, { now, known });
        cluster ??= clusterId;
        if (now < position.seen || clusterId !== cluster) {
          watches.endIfUnused();
          throw wentBackError(position.seen, now);
        }
        position.seen = Math.min(position.reported, now);
        let isResumed = hasBegun;
        for await (const received of watches.watch(range, position, over)) {
          hasBegun = true;
          yield isResumed ? { ...received, isResumed } : received;
          isResumed = false;
        }
      } catch (cause) {
        if (over.aborted) return;
        if (cause instanceof GrpError) {
          const quietUntil = endOfQuietPart(cause, presumed);
          if (position === undefined || quietUntil === undefined) throw cause;
          position.reported = quietUntil;
        }
      }
      await sleep(this.#clock, Math.max(0, startedAt + failoverDefaults.backoffMaxMs - this.#clock.now()), over);
    }
  }

  get closed(): AbortSignal {
    return this.#endpoints.closed;
  }

  close(): void {
    this.#endpoints.close();
  }

  /** The id of the server at an endpoint, and that of its leader if the user may know it. Undefined: it does not respond. */
  async #fetchState(server: string, signal: AbortSignal): Promise<{ id: bigint; leader?: bigint } | undefined> {
    try {
      const received = await this.#endpoints.askOne(
        server,
        { ...memberListCall, method: 'Maintenance/Status' },
        signal,
      );
      if (!Buffer.isBuffer(received)) return undefined;
      return { id: decodeHeader(received).memberId, leader: decodeResponse(etcd.StatusResponse, received).leader };
    } catch (cause) {
      if (!isDenial(cause)) throw cause;
      const list = await this.#endpoints.askOne(server, memberListCall, signal);
      return Buffer.isBuffer(list) ? { id: decodeHeader(list).memberId } : undefined;
    }
  }

  /** With an id that this client has chosen, the request can be sent again. A put chooses another id if its own exists. */
  async #grant(
    { ID: given, TTL }: kv.LeaseGrantRequest,
    options: ReadOptions,
  ): Promise<AtRevision<kv.LeaseGrantRequest>> {
    if (TTL < 1n) throw kvError('KV_LEASE_TTL_INVALID', { context: { ttl: Number(TTL), max: 9e9 } });
    const ID = given === 0n ? newLeaseId(this.#random) : given;
    const request = encodeShape(kv.LeaseGrantRequest, { ID, TTL });
    try {
      return await this.#ask(
        { method: 'Lease/LeaseGrant', request, isRepeatable: given === 0n || isKeyLease(given) },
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
    const revision = Number(decodeHeader(response).revision);
    this.#newest = Math.max(this.#newest, revision);
    return { revision, value: decodeResponse(shape, response) };
  }
}

/**
 * A watch may begin in the future. From revision 100, in a client that has only `known` revision 7, it has seen 7 and not 99.
 * @param from undefined: after the revision `now`
 */
function firstPosition(from: number | undefined, { now, known }: { now: number; known: number }): Position {
  if (from === undefined) return { reported: now, seen: now, presumed: 0 };
  return { reported: from - 1, seen: Math.min(from - 1, known), presumed: 0 };
}

/**
 * Where etcd sends a quiet watch no progress notifications, the history after its last event may be compacted when it
 * connects again. It continues if an earlier connection has outlasted all those revisions without an event.
 * @returns the last revision to skip. Undefined: the watch may have missed a change, or has failed for another reason.
 */
function endOfQuietPart({ code, context }: GrpError, presumed: number): number | undefined {
  const { revision, oldest, wentBack } = context;
  if (code !== 'KV_COMPACTED' || typeof oldest !== 'number' || wentBack === true) return undefined;
  const lastCompacted = oldest - 1;
  if (lastCompacted < Number(revision) || lastCompacted > presumed) return undefined;
  return lastCompacted;
}

function rangeCall(request: kv.RangeRequest): EtcdCall {
  const needsLeader = !request.serializable;
  return { method: 'KV/Range', request: encodeShape(kv.RangeRequest, request), isRepeatable: true, needsLeader };
}
