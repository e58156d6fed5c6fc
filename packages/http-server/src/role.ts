import { parseAddress } from '@grp/core';
import type { RoleContext, RunningRole } from '@grp/host';
import { advertisedPort, announcePort, httpOffset, isLoopback, listedRoles } from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import { timeRequests } from './durations.ts';
import { eventRoutes } from './event-routes.ts';
import { guardApi, refusalOf, sentToken } from './guard.ts';
import { nodeRoutes } from './host-routes.ts';
import { createServer, listen, type Listening } from './server.ts';

/** The HTTP API of a node. */
export interface HttpApi {
  /** For plugins and hooks of other roles. They must be added before the API listens. */
  readonly app: FastifyInstance;
  /** Empty until `createHost` has resolved. */
  readonly url: string;
}

const graceMs = 1_000;

/** Serves the routes of the host and of all its roles. */
export function openHttpRole(context: RoleContext): RunningRole<HttpApi> {
  const { options, clock, logger, clients, host, membership, report } = context;
  const { http: at, tls, config, given, base } = options;
  const listener = clients.listener('http');
  const guard = (app: FastifyInstance): void => guardApi(app, at.host, listener, logger);
  const server = createServer({ guard, config, clock, logger, report });
  listener.tokens.onWithdrawn(() => server.abort((request) => refusalOf(request, listener) !== undefined));
  const { app } = server;
  let listening: Listening = { port: 0, url: '' };
  timeRequests(app, host.registry);
  nodeRoutes(app, { ...host, isTrusted: (request) => !listener.tokens.refusalOf(sentToken(request), 'metrics') });
  eventRoutes(app, host.events, config.eventClientsMax, listedRoles(options));
  return {
    service: {
      app,
      get url() {
        return listening.url;
      },
    },
    async listen() {
      host.routes(app);
      listening = await listen(app, at, listener);
      const isPlain = tls === undefined && !isLoopback(at.host);
      return { http: { ...listening, ...(isPlain && { exposes: 'The token' }) } };
    },
    start() {
      // Other nodes expect the usual port, unless the tags name another one.
      if (membership === undefined || (given.http === undefined && base.port !== 0)) return;
      const port = advertisedPort(options, 'http', listening.port);
      if (port !== parseAddress(membership.self.address).port + httpOffset) {
        announcePort(membership, 'http', port, logger);
      }
    },
    capacities: () => [server.streams.capacity()],
    close: () => server.close(graceMs),
  };
}
