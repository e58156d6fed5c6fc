import { Socket } from 'node:net';
import type { Registry } from '@grp/host';
import { Histogram } from '@grp/host/api';
import type { FastifyInstance } from 'fastify';

/**
 * Captures the role in a path such as `/v1/kv/status`. The routes for operators and monitoring are excluded, because
 * they say nothing about the speed of a service.
 */
const roleInPath = /^\/v1\/(?!(?:node|cluster|events|swim|tracker)(?:\/|$))([a-z][a-z0-9-]*)(?:\/|$)/;

/** Records the latency of HTTP requests in one histogram per role. Call it before the routes are added. */
export function timeRequests(app: FastifyInstance, registry: Registry): void {
  const byRole = new Map<string, Histogram>();
  app.addHook('onResponse', async ({ routeOptions, raw }, reply) => {
    const role = roleInPath.exec(routeOptions.url ?? '')?.[1];
    // Skip event streams, which have no length and last as long as the client likes. Also skip requests without a real
    // socket, which the console injects to read its own node.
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
