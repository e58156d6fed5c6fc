import { Socket } from 'node:net';
import type { Registry } from '@grp/host';
import { Histogram } from '@grp/host/api';
import type { FastifyInstance } from 'fastify';

/** Requests of operators and monitoring are left out, because they say nothing about the speed of a service. */
const ofRole = /^\/v1\/(?!(?:node|cluster|events|swim|tracker)(?:\/|$))([a-z][a-z0-9-]*)(?:\/|$)/;

/** Counts how long the HTTP API takes to respond to the requests for each role. Call it before the routes are added. */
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
    'Latency of requests to the HTTP API, without event streams.',
    () => Array.from(byRole, ([role, histogram]) => [{ role }, histogram]),
  );
}
