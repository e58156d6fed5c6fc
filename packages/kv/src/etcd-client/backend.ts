// The backend of `connectEtcd`, which lets the `Kv` API run on a real etcd cluster.
//
// Our messages have the same field numbers as etcd's v3 API, so most methods only encode the request and pass it to
// `Endpoints` (endpoints.ts), which picks a server and handles failover. Two things need more work:
// - etcd has no request ids, so a write that is sent twice can take effect twice. Each call therefore states whether it
//   is "repeatable", which means safe to send again after an unknown outcome.
// - A watch must survive broken connections. `watch` reconnects in a loop and resumes where it left off. The streams
//   themselves are in watches.ts.
//
// A "revision" is a value of the store's change counter, and every response has the current one in its header. A
// "compaction" drops the history before some revision, so that no watch can resume from there.
import { GrpError, systemClock, systemRandom, type Cancel, type Clock, type Millis, type Random } from '@grp/core';
import { failoverDefaults, sleep, anySignal, detached, encodeShape } from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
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
import { StoreChangeListeners } from '../store-change.ts';
import { Endpoints, keepAliveMethod, type EtcdCall, type EtcdClientOptions } from './endpoints.ts';
import { decodeResponse, decodeHeader, isDenial } from './responses.ts';
import type { Position } from './watches.ts';

type Method = readonly [name: string, request: Shape<object>, response: Shape<object>];

/** The etcd method for each kind of command. */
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
/** `members` treats a server as down if it does not report its status within this time. */
const statusMs: Millis = 2_000;

/** A `KvBackend` that sends its requests to an etcd cluster over gRPC. */
export class EtcdBackend implements KvBackend {
  readonly #endpoints: Endpoints;
  readonly #clock: Clock;
  readonly #random: Random;
  /** The greatest revision that `#ask` has received. Watches use it to detect a restored store. */
  #newestRevision = 0;
  /** The cluster id in the latest response. A restore or a recovery changes it. */
  #clusterId: bigint | undefined;
  readonly #holders = new StoreChangeListeners();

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

  /** Lists the cluster's members. A member is reported as alive only if it responds at a configured endpoint. */
  async members(options?: ReadOptions): Promise<readonly KvMember[]> {
    const { value } = await this.#ask(memberListCall, etcd.MemberListResponse, options);
    const states = await detached(() => {
      const signal = AbortSignal.timeout(statusMs);
      return Promise.all(this.#endpoints.addresses.map((server) => this.#fetchState(server, signal)));
    });
    return value.members.map(({ ID, name, clientURLs: [address = ''] }) => {
      const memberState = states.find((state) => state?.id === ID);
      return { name, address, http: undefined, alive: memberState !== undefined, leader: memberState?.leader === ID };
    });
  }

  /**
   * Yields the changes in `range`, and reconnects whenever the watch's stream ends, at most once per second.
   *
   * The watch's `position` lasts across connections, and consists of three revisions:
   * - `reported`: all changes up to it have been delivered, and each new connection resumes after it.
   * - `seen`: the store is known to have reached it. It is never greater than `reported`. If a new connection finds the
   *   store below `seen`, or finds a different cluster id, the store was restored or replaced, and the watch fails with
   *   KV_COMPACTED.
   * - `presumed`: the store reached it while the watch was connected, and no event arrived for some seconds afterwards.
   *   So the watch has presumably missed nothing up to it, although etcd has not confirmed that. It starts at 0.
   */
  async *watch(range: WatchedRange, { signal }: WatchOptions = {}): AsyncGenerator<WatchedEvents, void, void> {
    const stopSignal = signal === undefined ? this.closed : anySignal([signal, this.closed]);
    const from = range.fromRevision === 0 ? 1 : range.fromRevision; // etcd would read 0 as "from now on"
    const known = this.#newestRevision;
    let position: Position | undefined;
    let firstClusterId: bigint | undefined;
    let hasBegun = false;
    while (!stopSignal.aborted) {
      const startedAt = this.#clock.now();
      // Capture this before connecting. Only an earlier connection can show that compacted revisions had no events.
      const presumed = position?.presumed ?? 0;
      try {
        // Find a server that responds, and check that it still has the same store.
        const [watches, { revision, clusterId }] = await this.#endpoints.watches(range.key, stopSignal);
        this.#noteCluster(clusterId);
        const now = Number(revision);
        position ??= firstPosition(from, { now, known });
        firstClusterId ??= clusterId;
        if (now < position.seen || clusterId !== firstClusterId) {
          watches.endIfUnused();
          throw wentBackError(position.seen, now);
        }
        position.seen = Math.min(position.reported, now);

        // Follow its stream until the watch is dropped. `isResumed` marks the first result after a reconnect.
        let isResumed = hasBegun;
        for await (const received of watches.watch(range, position, stopSignal)) {
          hasBegun = true;
          yield isResumed ? { ...received, isResumed } : received;
          isResumed = false;
        }
      } catch (cause) {
        if (stopSignal.aborted) return;
        // A GrpError ends the watch, unless it is a compaction that can be skipped. Other errors cause a reconnect.
        if (cause instanceof GrpError) {
          const skipThrough = lastSkippableRevision(cause, presumed);
          if (position === undefined || skipThrough === undefined) throw cause;
          position.reported = skipThrough;
        }
      }
      await sleep(this.#clock, Math.max(0, startedAt + failoverDefaults.backoffMaxMs - this.#clock.now()), stopSignal);
    }
  }

  onStoreChange(listener: () => void): Cancel {
    return this.#holders.add(listener);
  }

  get closed(): AbortSignal {
    return this.#endpoints.closed;
  }

  close(): void {
    this.#endpoints.close();
  }

  /**
   * Returns the member id of the server at an endpoint, and the id of its leader if the user may read the server's
   * status. Returns undefined if the server does not respond.
   */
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
      // The user may not read the status, but the header of a member list also has the server's id.
      const list = await this.#endpoints.askOne(server, memberListCall, signal);
      return Buffer.isBuffer(list) ? { id: decodeHeader(list).memberId } : undefined;
    }
  }

  /**
   * Grants a lease. If the caller gives no id, this client chooses a random one instead of leaving that to etcd. This
   * makes the request repeatable: KV_LEASE_EXISTS then means that an earlier attempt succeeded.
   *
   * Granting the lease of a put with a time to live (`isKeyLease`) is repeatable too, because `Kv.put` retries with a
   * new id if its id already exists.
   */
  async #grant(
    { ID: callerId, TTL }: kv.LeaseGrantRequest,
    options: ReadOptions,
  ): Promise<AtRevision<kv.LeaseGrantRequest>> {
    // 9e9 seconds is the longest time to live that etcd accepts.
    if (TTL < 1n) throw kvError('KV_LEASE_TTL_INVALID', { context: { ttl: Number(TTL), max: 9e9 } });
    const ID = callerId === 0n ? newLeaseId(this.#random) : callerId;
    const request = encodeShape(kv.LeaseGrantRequest, { ID, TTL });
    try {
      return await this.#ask(
        { method: 'Lease/LeaseGrant', request, isRepeatable: callerId === 0n || isKeyLease(callerId) },
        kv.LeaseGrantResponse,
        options,
      );
    } catch (cause) {
      if (callerId !== 0n || !(cause instanceof GrpError && cause.code === 'KV_LEASE_EXISTS')) throw cause;
      const { revision, value } = await this.timeToLive({ ID, keys: false }, options);
      return { revision, value: { ID, TTL: value.grantedTTL > 0n ? value.grantedTTL : TTL } };
    }
  }

  async #ask<Value>(call: EtcdCall, shape: Shape<Value>, options?: ReadOptions): Promise<AtRevision<Value>> {
    const response = await this.#endpoints.ask(call, options);
    const header = decodeHeader(response);
    this.#noteCluster(header.clusterId);
    const revision = Number(header.revision);
    this.#newestRevision = Math.max(this.#newestRevision, revision);
    return { revision, value: decodeResponse(shape, response) };
  }

  /** A proxy that answers a request itself can leave the cluster id at 0, which says nothing about the store. */
  #noteCluster(id: bigint): void {
    if (id === 0n) return;
    const isChanged = this.#clusterId !== undefined && id !== this.#clusterId;
    this.#clusterId = id;
    if (isChanged) this.#holders.notify();
  }
}

/**
 * Returns the position at which a watch starts. The start may lie in the future, so it does not prove that the store
 * has reached the revision before it. For example, if a watch starts at revision 100 and the client has only received
 * revision 7, `reported` is 99 but `seen` is 7.
 * @param from the first revision to report. If undefined, the watch starts after `now`, the store's current revision.
 * @param known the greatest revision that the client had received when the watch was requested
 */
function firstPosition(from: number | undefined, { now, known }: { now: number; known: number }): Position {
  if (from === undefined) return { reported: now, seen: now, presumed: 0 };
  return { reported: from - 1, seen: Math.min(from - 1, known), presumed: 0 };
}

/**
 * Decides whether a watch can skip compacted revisions instead of failing with KV_COMPACTED.
 *
 * Without progress notifications, the position of a quiet watch stays at its last event, and that revision may have
 * been compacted by the time the watch reconnects. The watch may skip ahead if an earlier connection stayed open past
 * all the compacted revisions without receiving an event (see `Position.presumed`). For example, if its last event had
 * revision 10, `presumed` is 50, and the revisions up to 40 have been compacted, the watch resumes after 40.
 * @returns the last revision to skip, or undefined if the watch may have missed a change or failed for another reason
 */
function lastSkippableRevision({ code, context }: GrpError, presumed: number): number | undefined {
  // `revision` is where the watch wanted to resume, and `oldest` is the first revision that etcd still has.
  const { revision, oldest, wentBack } = context;
  if (code !== 'KV_COMPACTED' || typeof oldest !== 'number' || wentBack === true) return undefined;
  const lastCompacted = oldest - 1;
  if (lastCompacted < Number(revision) || lastCompacted > presumed) return undefined;
  return lastCompacted;
}

function rangeCall(request: kv.RangeRequest): EtcdCall {
  // A `serializable` read is served from the server's own replica, which may be stale.
  const needsLeader = !request.serializable;
  return { method: 'KV/Range', request: encodeShape(kv.RangeRequest, request), isRepeatable: true, needsLeader };
}
