// The HTTP routes under `/v1/kv`, which `connectKv` and the command line use. Every server accepts every request,
// whether or not it is the leader.
//
// `@grp/kv` parses and executes the requests. This file adds what depends on the node: it rejects requests that are
// meant for a different store, applies the client's timeout, explains why the store is unavailable, and tracks the
// progress of large requests. The protocol is described under "HTTP" in packages/kv/PROTOCOL.md.
import { GrpError, type Clock } from '@grp/core';
import { Arrival, freeBuffer, freeMemory, isExpectedStore, ResponseRoom } from '@grp/core/internal';
import { asDocument, streamsOf, type HttpReply, type HttpRequest, type Router } from '@grp/host/api';
import { busyError, readClientTimeout, requestAllowance, servePerRequest } from '@grp/host/internal';
import type { HostedGroup } from '@grp/host/internal/raft';
import {
  answerBinaryRequest,
  answerKvRequest,
  binaryRequestNames,
  binaryType,
  jsonObjectsMax as objectsMax,
  kvError,
  kvRequestNames,
  type JsonObject,
} from '@grp/kv/internal';
import { etcdAddress } from './etcd.ts';
import { positionOf } from './position-header.ts';
import { kvApi, type KvParts } from './status-route.ts';
import { serveWatches } from './watch-route.ts';

interface KvRouteOptions extends KvParts {
  readonly clock: Clock;
}

/**
 * The store gives up after this fraction of the client's timeout, so that its error reaches the client in time. The
 * signal from `readClientTimeout` aborts the request a little later.
 */
const timeoutShare = 0.8;
const timeoutMsMax = 60_000;
const removedHint = 'Ask a server that belongs to the store. An unanswered write may still take effect.';
const fullHint = 'Free some space on its disk, or enlarge it. An unanswered write may still take effect.';
/** How often a pending request checks whether a full disk has stopped the store's only voter. */
const diskCheckMs = 1_000;
/** The maximum size of a request body. It allows for the overhead of base64 in keys and values. */
const bodyLimit = 2_000_000;
/** The requests in `kvRequestNames` that need only the `read` right. The others need `write`. */
const readRequests: readonly string[] = ['range', 'lease-time-to-live', 'leases'];
const summaries: Readonly<Record<string, string>> = {
  range: 'Read a key or a range of keys',
  put: 'Write a key',
  delete: 'Delete a key or a range of keys',
  txn: 'Run a transaction',
  compact: 'Discard the history before a revision',
  'lease-grant': 'Create a lease',
  'lease-revoke': 'End a lease, and delete its keys',
  'lease-keep-alive': 'Renew a lease',
  'lease-time-to-live': 'Show the remaining time of a lease',
  leases: 'List the leases',
  batch: 'For `connectKv`: several encoded commands at once',
};

/**
 * Lets a request fail early if the disk of the store's only voter is full, since no election can help then. The
 * returned signal aborts in that case, and also when `given` aborts. Call `stop` when the request has finished.
 */
function watchDisk(group: HostedGroup, clock: Clock, given: AbortSignal) {
  const ending = new AbortController();
  const follow = (): void => ending.abort(given.reason);
  const check = (): void => {
    if (group.isStoppedByDisk) ending.abort();
    else cancel = clock.wakeAt(clock.now() + diskCheckMs, check);
  };
  let cancel = clock.wakeAt(clock.now() + diskCheckMs, check);
  if (given.aborted) follow();
  else given.addEventListener('abort', follow);
  return {
    signal: ending.signal,
    // Whether it was the full disk that aborted the signal.
    hasEnded: (): boolean => ending.signal.aborted && !given.aborted,
    stop(): void {
      cancel();
      given.removeEventListener('abort', follow);
    },
  };
}

/** @throws GrpError KV_OTHER_STORE if the header `grp-store` names a different store from this one */
function checkStore(group: HostedGroup, { headers }: Pick<HttpRequest, 'headers'>): void {
  const expected = headers['grp-store'];
  if (expected !== undefined && !isExpectedStore(group.server.manager.storeName, String(expected))) {
    throw kvError('KV_OTHER_STORE');
  }
}

/**
 * Tracks the progress of large requests, so that a client can tell a slow request from a stuck one.
 *
 * The client puts a random id in the header `grp-attempt` of such a request, and polls `/v1/kv/status` with the same
 * header. The status reports that the request "advances" if its body is still arriving, or if the body is complete and
 * this server can reach a leader. The client then keeps waiting, because sending a copy to a different server would not
 * be faster.
 */
function watchAttempts(clock: Clock, reachesLeader: (since: number) => boolean) {
  // For the id of each open request, a function that returns whether the request advances.
  const open = new Map<unknown, () => boolean>();
  return {
    onRequest: ({ headers: { 'grp-attempt': id }, raw }: HttpRequest, reply: HttpReply, done: () => void): void => {
      if (id === undefined) return done();

      const { socket } = raw;
      const arrival = new Arrival();
      let seen = socket.bytesRead;
      let arrivingAt = clock.now();
      open.set(id, () => {
        if (raw.complete) return reachesLeader(arrivingAt);

        arrivingAt = clock.now();
        const byteCount = socket.bytesRead - seen;
        seen += byteCount;
        return arrival.advances(byteCount, arrivingAt);
      });
      reply.raw.once('close', () => open.delete(id));
      done();
    },
    advances: ({ headers: { 'grp-attempt': id } }: HttpRequest): boolean | undefined =>
      id === undefined ? undefined : (open.get(id)?.() ?? false),
  };
}

/** Adds the routes under `/v1/kv`. */
export function kvRoutes(app: Router, { service, log, machine, group, clock }: KvRouteOptions): void {
  const hasLeader = (): boolean => log.leaderTerm() !== undefined;
  const { onRequest, advances } = watchAttempts(clock, (since) => log.reachesLeader(since));
  for (const name of kvRequestNames) {
    const right = readRequests.includes(name) ? 'read' : 'write';
    const takesProtobuf = binaryRequestNames.includes(name);
    const config = { summary: summaries[name] ?? '', right, objectsMax, takesProtobuf } as const;
    app.post<{ Body: JsonObject | Buffer | null }>(
      `/v1/kv/${name}`,
      { bodyLimit, config, onRequest },
      async (request, reply) => {
        checkStore(group, request);
        const position = positionOf(request.headers);
        const { signal, ranOut, ms } = readClientTimeout(request, reply, clock);
        const disk = watchDisk(group, clock, signal);
        const whenFits = <Value>(build: (mustFit: (bytes: number) => void) => Value): Promise<Value> =>
          new ResponseRoom(requestAllowance, reply.raw).build(build, clock, busyError);
        const options = {
          signal: disk.signal,
          timeoutMs: Math.min(ms * timeoutShare, timeoutMsMax),
          position,
          whenFits,
        };
        try {
          const { body } = request;
          if (!Buffer.isBuffer(body)) {
            return asDocument(`kv.${name}`, await answerKvRequest(service, { name, body: body ?? {} }, options));
          }
          const response = await answerBinaryRequest(service, { name, body }, options);
          freeMemory(body); // Raft has its own copy of each command
          reply.raw.once('finish', () => freeBuffer(response));
          reply.type(binaryType);
          return response;
        } catch (cause) {
          // If the request failed because the store is unavailable, try to give a more specific reason: a full disk,
          // the removal of this server from the group, or whatever the group reports when the timeout has expired.
          const isUnavailable = cause instanceof GrpError ? cause.code === 'KV_UNAVAILABLE' : ranOut();
          if (disk.hasEnded() || (isUnavailable && group.isStoppedByDisk)) {
            throw kvError('KV_UNAVAILABLE', {
              context: { problem: 'the disk of its only server is full' },
              cause,
              hint: fullHint,
            });
          }
          if (!isUnavailable || (cause instanceof GrpError && !group.server.manager.isRemoved)) throw cause;
          const problem = group.notReady()?.reason ?? 'no majority of the servers responded in time';
          throw kvError('KV_UNAVAILABLE', {
            context: { problem },
            cause,
            hint: group.server.manager.isRemoved ? removedHint : undefined,
          });
        } finally {
          disk.stop();
        }
      },
    );
  }
  const summary = 'Follow changes: one JSON document on each line, and `{}` when nothing has changed for a while';
  const watching = { bodyLimit, config: { summary, right: 'read', objectsMax } } as const;
  app.post<{ Body: JsonObject | null }>('/v1/kv/watch', watching, async (request, reply) => {
    checkStore(group, request);
    // A replica that has diverged from the majority must not serve watches.
    if (log.differs()) throw kvError('KV_UNAVAILABLE', { context: { problem: log.notReady() ?? '' } });
    await serveWatches(streamsOf(reply), reply, request.body ?? {}, { service, clock, hasLeader });
  });
  servePerRequest(app, kvApi, (request) => {
    checkStore(group, request);
    const contentTypes = ['application/json', binaryType];
    return { service, log, machine, group, etcdAddress, contentTypes, advances: advances(request) };
  });
}
