// Builds a node's HTTP API for unit tests, without starting a node or opening a socket.
//
// The server, its access checks and the routes for the node, its events and SWIM are the real code. Behind them are
// fakes that the test controls: a `FakeSwim`, `FakeFaults` and a `ManualClock`. Requests go in through Fastify's
// `inject`.
import type { Address } from '@grp/core';
import { hostConfig, serve, type HostConfig, type HostStatus } from '@grp/host';
import { EventHub } from '@grp/host/api';
import { createMetrics, FaultSet, Tokens } from '@grp/host/internal';
import { Departure } from '@grp/host/internal/raft';
import { eventRoutes, nodeRoutes, createServer, guardApi, maySeeStatus } from '@grp/http-server/internal';
import { swimApi } from '@grp/swim-server/api';
import { swimMetrics, SwimRequests } from '@grp/swim-server/internal';
import type { Faults, FaultSettings } from '@grp/transport-udp';
import type { InjectOptions, LightMyRequestResponse } from 'fastify';
import { onTestFinished } from 'vitest';
import { ManualClock } from './manual-clock.ts';
import { recordingLogger } from './recording-logger.ts';
import { FakeSwim } from './fake-swim.ts';

export interface TestApiOptions {
  /** The address that the access checks assume the server listens on. Default: 127.0.0.1. */
  readonly host?: string;
  /** The secret of an API token that has all rights. By default, the server has no tokens. */
  readonly token?: string;
  readonly config?: Partial<HostConfig>;
}

/** Records the network faults that the API asks for, without applying them to any network. */
export class FakeFaults implements Faults {
  settings: FaultSettings = { loss: 0, lossIncoming: 0, duplicate: 0, delayMs: 0, delayJitterMs: 0 };
  blocked: Address[] = [];
  healCount = 0;

  get(): FaultSettings {
    return this.settings;
  }

  set(changes: Partial<FaultSettings>): void {
    this.settings = { ...this.settings, ...changes };
  }

  block(addresses: readonly Address[]): void {
    this.blocked.push(...addresses);
  }

  unblock(): void {
    this.healCount++;
    this.blocked = [];
  }
}

/** Creates the API, and returns its parts along with functions that send requests. It closes when the test ends. */
export function testApi({ host = '127.0.0.1', token, config: given = {} }: TestApiOptions = {}) {
  const config = hostConfig.resolve(given);
  const clock = new ManualClock();
  const logger = recordingLogger();
  const swim = new FakeSwim();
  const faults = new FakeFaults();
  const hub = new EventHub(clock, config);
  // A test sets `ready`. `joined` counts the successful joins, and `stops` records the requests to stop the node.
  const state = { ready: true, joined: 0, stops: [] as unknown[] };
  const tokens = new Tokens(token === undefined ? [] : [{ secret: token, name: 'test', right: 'all' }]);
  const gate = { tokens, refused: () => {}, isKeyHolder: () => false, isOnlyForProbes: () => false };
  const server = createServer({ guard: (app) => guardApi(app, host, gate, logger), config, clock, logger });
  const swimEvents: Record<string, number> = {};
  const notReady = (): HostStatus['notReady'] =>
    state.ready
      ? []
      : [{ role: 'swim', code: 'no-seed', reason: 'no seed has answered', since: '2026-01-02T03:04:05.000Z' }];
  const registry = createMetrics({
    name: 'ann',
    version: '1.2.3',
    startedAt: 5_000,
    notReady,
    warnings: () => [],
    timerDelayMs: () => 0,
    disk: () => undefined,
    eventClients: () => hub.clientCount,
    eventsDropped: () => hub.droppedCount,
  });
  swimMetrics(swim, swimEvents, registry);
  const faultSet = new FaultSet([faults]);
  const status = (): HostStatus => ({
    name: 'ann',
    id: swim.self.id,
    state: state.ready ? 'running' : 'starting',
    roles: ['swim'],
    pid: 42,
    version: '1.2.3',
    startedAt: '2026-01-02T03:04:05.000Z',
    uptimeMs: 10,
    http: 'http://127.0.0.1:7953',
    ports: { swim: 7_946, http: 7_953 },
    ready: state.ready,
    notReady: notReady(),
    disk: null,
    raftGroups: [],
    faults: faultSet.get(),
  });
  nodeRoutes(server.app, {
    status,
    stop: (how) => void state.stops.push(how),
    faults: faultSet,
    registry,
    departure: async () =>
      new Departure({ name: status().name, groups: () => [], roles: new Map(), members: () => [] }),
    authorities: () => [],
    isTrusted: (request) => maySeeStatus(request, gate),
  });
  eventRoutes(server.app, hub, config.eventClientsMax);
  serve(server.app, swimApi, new SwimRequests({ swim, config, onJoined: () => state.joined++ }));
  onTestFinished(async () => {
    hub.close();
    await server.app.close();
  });

  const ask = (options: InjectOptions): Promise<LightMyRequestResponse> =>
    server.app.inject({ ...options, headers: { host: '127.0.0.1:7953', ...options.headers } });
  return {
    server,
    tokens,
    swim,
    faults,
    hub,
    clock,
    logger,
    swimEvents,
    state,
    ask,
    get: (url: string, headers: Record<string, string> = {}) => ask({ method: 'GET', url, headers }),
    post: (url: string, body: object) => ask({ method: 'POST', url, payload: body }),
  };
}
