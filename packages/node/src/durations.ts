import { Socket } from 'node:net';
import type { Clock } from '@grp/core';
import type { NodeDisk } from '@grp/storage/node';
import type { FastifyInstance } from 'fastify';
import { Histogram, type Registry } from './metrics.ts';

/** The same disk, which counts how long each sync takes. */
export function timedDisk(disk: NodeDisk, clock: Clock, syncs: Histogram): NodeDisk {
  const timed =
    <Args extends readonly unknown[]>(action: (...args: Args) => Promise<void>) =>
    async (...args: Args): Promise<void> => {
      const startedAt = clock.now();
      await action(...args);
      syncs.add((clock.now() - startedAt) / 1_000);
    };
  return {
    ...disk,
    sync: timed(disk.sync.bind(disk)),
    ...(disk.writeDurably && { writeDurably: timed(disk.writeDurably.bind(disk)) }),
  };
}

const ofRole = /^\/v1\/(kv|chat|dfs|raft|gms|jobs)(?:\/|$)/;

/** Counts how long the HTTP API takes to answer the requests for each role. Call it before the routes are added. */
export function timeRequests(app: FastifyInstance, registry: Registry): void {
  const byRole = new Map<string, Histogram>();
  app.addHook('onResponse', async ({ routeOptions, raw }, reply) => {
    const role = ofRole.exec(routeOptions.url ?? '')?.[1];
    // The console reads its own node without a socket. A stream of events has no length, and lasts as its reader wants.
    const isStream = !reply.hasHeader('content-length');
    if (role === undefined || isStream || !(raw.socket instanceof Socket)) return;
    const histogram = byRole.get(role) ?? new Histogram();
    byRole.set(role, histogram);
    histogram.add(reply.elapsedTime / 1_000);
  });
  registry.addHistogram(
    'grp_node_request_duration_seconds',
    'Time in which the HTTP API has answered a request, without streams of events.',
    () => Array.from(byRole, ([role, histogram]) => [{ role }, histogram]),
  );
}
