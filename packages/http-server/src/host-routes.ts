import { serve } from '@grp/host';
import { asDocument } from '@grp/host/api';
import type { FastifyInstance } from 'fastify';
import { hostApi, type NodeHandle, type RequestSchema, type RouteFacts } from './host-api.ts';

/**
 * Adds the routes of the host itself: `/livez`, `/readyz`, `/metrics`, `/v1` (the list of routes), and those in
 * `hostApi`. Call it before other routes are added, or they will be missing from the list.
 */
export function nodeRoutes(app: FastifyInstance, node: Omit<NodeHandle, 'routes'>): void {
  const routes = listRoutes(app);
  app.get('/v1', { config: { summary: 'List the routes of this node', right: 'metrics' } }, async () =>
    asDocument('node.routes', { routes }),
  );
  serve(app, hostApi, { ...node, routes: () => routes });
  // The probes are for orchestrators. They need no token, because they reveal little more than yes or no.
  const live = { summary: 'Liveness probe: 200 while the process responds. Needs no token', isOpen: true };
  app.get('/livez', { config: live }, async () => asDocument('node.livez', { status: 'live' }));
  readyRoute(app, node);
  const metrics = { summary: 'Show the metrics in the text format of Prometheus', right: 'metrics' } as const;
  app.get('/metrics', { config: { ...metrics, isOpen: node.hasOpenMetrics === true } }, async (_request, reply) =>
    reply.type(node.registry.contentType).send(await node.registry.metrics()),
  );
}

/** Adds `/readyz`. `?verbose` adds the reasons why the node is not ready, but only for a client with access to the API. */
function readyRoute(app: FastifyInstance, node: Pick<NodeHandle, 'status' | 'isTrusted'>): void {
  const summary = 'Readiness probe: 200 or 503. Needs no token. With the token, `verbose` adds the reasons';
  const options = { config: { summary, isOpen: true } };
  app.get<{ Querystring: { readonly verbose?: string } }>('/readyz', options, async (request, reply) => {
    const { ready, state, notReady } = node.status();
    const status = ready ? 'ready' : state;
    const isVerbose = request.query.verbose !== undefined && request.query.verbose !== 'false';
    const details = !isVerbose
      ? {}
      : node.isTrusted(request)
        ? { notReady }
        : { hint: 'Send the token of the HTTP API to see the reasons.' };
    return reply.code(ready ? 200 : 503).send(asDocument('node.readyz', { status, ...details }));
  });
}

/** Returns a live list, which grows with every route that is added to `app` from now on. */
function listRoutes(app: FastifyInstance): readonly RouteFacts[] {
  const routes: RouteFacts[] = [];
  app.addHook('onRoute', ({ method, url: path, config, schema = {} }) => {
    const takes = (schema.body ?? schema.querystring) as RequestSchema | undefined;
    const right = config?.isOpen === true ? null : (config?.right ?? 'all');
    for (const one of [method].flat()) {
      if (one !== 'HEAD') routes.push({ method: one, path, summary: config?.summary, takes, right });
    }
  });
  return routes;
}
