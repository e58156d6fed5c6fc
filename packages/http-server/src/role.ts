// The implementation of the role http, which index.ts imports when the role is opened. It combines the server
// (server.ts), the access checks (guard.ts), and the routes of the host and of all other roles.
import { isLoopback, parseAddress } from '@grp/core/internal';
import type { RunningRole } from '@grp/host';
import {
  advertisedPort,
  announcePort,
  httpOffset,
  listedRoles,
  requestAllowance,
  type InternalRoleContext,
} from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import { timeRequests } from './durations.ts';
import { eventRoutes } from './event-routes.ts';
import { guardApi, maySeeStatus, refusalOf, type Gate } from './guard.ts';
import { nodeRoutes } from './host-routes.ts';
import { keyFileRoute } from './key-file-route.ts';
import { createServer, listen, type Listening } from './server.ts';

/** The HTTP API of a node. */
export interface HttpApi {
  /** The Fastify instance, to which other roles can add plugins and hooks until the API starts to listen. */
  readonly app: FastifyInstance;
  /** Whether clients on other hosts must use TLS. */
  readonly isSecure: boolean;
  /** The URL of the API. It is empty until the API listens, which happens before `createHost` resolves. */
  readonly url: string;
}

/** How long responses in flight may take to finish when the node stops. */
const graceMs = 1_000;

/** Serves the routes of the host and of all its roles. */
export function openHttpRole(context: InternalRoleContext): RunningRole<HttpApi> {
  const { options, clock, logger, clients, host, membership, report } = context;
  const { http: at, keyring, config, given, base } = options;
  const listener = clients.listener('http', { servesProbes: true });
  const isOnlyForKeyHolders = listener.tokens.isNeeded && options.given.tokenFile === undefined;
  const gate: Gate = { ...listener, hasKey: keyring !== undefined, isOnlyForKeyHolders };
  const guard = (app: FastifyInstance): void => guardApi(app, at.host, gate, logger);
  const server = createServer({ guard, config, clock, logger, report, allowance: requestAllowance });
  // When a token is removed or loses a right, cut off the open requests and streams that it no longer allows.
  listener.tokens.onWithdrawn(() => server.abort((request) => refusalOf(request, gate) !== undefined));
  const { app } = server;
  let listening: Listening = { port: 0, url: '' };
  timeRequests(app, host.registry);
  nodeRoutes(app, {
    ...host,
    authorities: () => clients.authorities(),
    isTrusted: (request) => maySeeStatus(request, gate),
    hasOpenMetrics: isOnlyForKeyHolders && isLoopback(at.host),
  });
  if (keyring !== undefined) keyFileRoute(app, keyring, given.keyFile);
  eventRoutes(app, host.events, config.eventClientsMax, listedRoles(options));
  return {
    service: {
      app,
      isSecure: listener.isSecure,
      get url() {
        return listening.url;
      },
    },
    async listen() {
      host.routes(app);
      listening = await listen(app, at, listener);
      return { http: listening };
    },
    start() {
      // Other nodes assume that the API is at `httpOffset` from the base port, so announce the port only if it differs.
      // That can happen if the option `http` is set, or if the system chose the ports (base port 0).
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
