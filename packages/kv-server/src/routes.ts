import { GrpError, type Clock } from '@grp/core';
import { Arrival, isExpectedStore } from '@grp/core/internal';
import { asDocument, streamsOf, type HttpReply, type HttpRequest, type Router } from '@grp/host/api';
import { readClientTimeout, servePerRequest } from '@grp/host/internal';
import type { HostedGroup } from '@grp/host/raft';
import { answerKvRequest, kvError, kvRequestNames, type JsonObject } from '@grp/kv';
import { etcdAddress } from './etcd.ts';
import { positionOf } from './position-header.ts';
import { kvApi, type KvParts } from './status-route.ts';
import { serveWatches } from './watch-route.ts';

interface KvRouteOptions extends KvParts {
  readonly clock: Clock;
}

/** The share of the client's timeout after which the store gives up. `readClientTimeout` ends the request a little later. */
const share = 0.8;
const timeoutMsMax = 60_000;
const removedHint = 'Ask a server that belongs to the store. An unanswered write may still take effect.';
const fullHint = 'Free some space on its disk, or enlarge it. An unanswered write may still take effect.';
/** A request that has waited for this time ends if a full disk has stopped the only server. */
const diskCheckMs = 1_000;
/** Enough for keys and values in base64. */
const bodyLimit = 2_000_000;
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

/** Its signal follows `given`, and also aborts when a full disk has stopped the Raft group. */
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
    hasEnded: (): boolean => ending.signal.aborted && !given.aborted,
    stop(): void {
      cancel();
      given.removeEventListener('abort', follow);
    },
  };
}

/** @throws GrpError KV_OTHER_STORE if the request is meant for another store */
function checkStore(group: HostedGroup, { headers }: Pick<HttpRequest, 'headers'>): void {
  const expected = headers['grp-store'];
  if (expected !== undefined && !isExpectedStore(group.manager.storeName, String(expected))) {
    throw kvError('KV_OTHER_STORE');
  }
}

/**
 * The open requests with the header `grp-attempt`. With the same header, the status tells whether such a request advances:
 * its body is arriving, or the server has it and reaches a leader. Then a copy for another server would not be faster.
 */
function watchAttempts(clock: Clock, reachesLeader: (since: number) => boolean) {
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

/** `/v1/kv/…`: every server accepts all requests. */
export function kvRoutes(app: Router, { service, log, machine, group, clock }: KvRouteOptions): void {
  const hasLeader = (): boolean => log.leaderTerm() !== undefined;
  const { onRequest, advances } = watchAttempts(clock, (since) => log.reachesLeader(since));
  for (const name of kvRequestNames) {
    const config = { summary: summaries[name] ?? '', right: readRequests.includes(name) ? 'read' : 'all' } as const;
    app.post<{ Body: JsonObject | null }>(
      `/v1/kv/${name}`,
      { bodyLimit, config, onRequest },
      async (request, reply) => {
        checkStore(group, request);
        const position = positionOf(request.headers);
        const { signal, ranOut, ms } = readClientTimeout(request, reply, clock);
        const disk = watchDisk(group, clock, signal);
        const options = { signal: disk.signal, timeoutMs: Math.min(ms * share, timeoutMsMax), position };
        try {
          return asDocument(`kv.${name}`, await answerKvRequest(service, { name, body: request.body ?? {} }, options));
        } catch (cause) {
          const isUnavailable = cause instanceof GrpError ? cause.code === 'KV_UNAVAILABLE' : ranOut();
          if (disk.hasEnded() || (isUnavailable && group.isStoppedByDisk)) {
            throw kvError('KV_UNAVAILABLE', {
              context: { problem: 'the disk of its only server is full' },
              cause,
              hint: fullHint,
            });
          }
          if (!isUnavailable || (cause instanceof GrpError && !group.isRemoved)) throw cause;
          const problem = group.notReady()?.reason ?? 'no majority of the servers responded in time';
          throw kvError('KV_UNAVAILABLE', {
            context: { problem },
            cause,
            hint: group.isRemoved ? removedHint : undefined,
          });
        } finally {
          disk.stop();
        }
      },
    );
  }
  const summary = 'Follow changes: one JSON document on each line, and `{}` when nothing has changed for a while';
  const watching = { bodyLimit, config: { summary, right: 'read' } } as const;
  app.post<{ Body: JsonObject | null }>('/v1/kv/watch', watching, async (request, reply) => {
    checkStore(group, request);
    if (log.differs()) throw kvError('KV_UNAVAILABLE', { context: { problem: log.notReady() ?? '' } });
    await serveWatches(streamsOf(reply), reply, request.body ?? {}, { service, clock, hasLeader });
  });
  servePerRequest(app, kvApi, (request) => {
    checkStore(group, request);
    return { service, log, machine, group, etcdAddress, advances: advances(request) };
  });
}
