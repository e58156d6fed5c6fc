// Registers the console's routes with the node's HTTP server: those defined in cluster-api.ts, and two event streams.
//
// It also collects the node's own "documents". A document is the JSON response of a status route, such as
// `/v1/node/status`. `localDocuments` calls these routes within the process and bundles the results by name, so that
// another node can fetch them all with one request.
import type { Socket } from 'node:net';
import { promisify } from 'node:util';
import { constants, gzip } from 'node:zlib';
import type { Clock } from '@grp/core';
import { settlesWithin } from '@grp/core/internal';
import { streamEvents, type EventHub, type HttpReply, type HttpRequest } from '@grp/host/api';
import { servePerRequest } from '@grp/host/internal';
import { takesGzip } from '@grp/http-server/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { clusterApi, peerApi, type ConsoleRequest } from './cluster-api.ts';
import type { ClusterEvents } from './cluster/cluster-events.ts';
import type { ClusterView } from './cluster/cluster.ts';
import { ownPaths } from './cluster/documents.ts';
import type { Overview } from './overview.ts';
import { isProvenPeer } from './cluster/peers.ts';
import { readRecorded } from './history/recording.ts';

/**
 * The documents that describe the whole cluster. They are the same on all nodes, so only the node that the client asked
 * collects them.
 */
const sharedPaths: Readonly<Record<string, string>> = {
  'dfs.files': '/v1/dfs/files?limit=100',
  'dfs.repair': '/v1/dfs/repair',
  'job.ls': '/v1/jobs',
};
/**
 * How long to wait for one document. This is shorter than `peerTimeoutMs` in cluster.ts, so that one slow document does
 * not make the whole node look unresponsive.
 */
const documentMs = 500;

interface LocalOptions {
  readonly clock: Clock;
  readonly token: string | undefined;
  /** Whether to include the SWIM member list (default true). */
  readonly members?: boolean;
  /** Whether to include the documents in `sharedPaths` (default true). */
  readonly shared?: boolean;
  /** The names of this node's Raft groups. `ownPaths` covers only the built-in groups, not those of custom roles. */
  readonly groups?: readonly string[];
  /** Lists the contents of the data directory, for the document `node.disk`. */
  readonly disk?: (() => Promise<object>) | undefined;
}

/**
 * Collects this node's documents by name. A document is left out if the node has no route for it, if the route fails,
 * or if it takes longer than `documentMs`.
 */
export async function localDocuments(
  app: FastifyInstance,
  { clock, token, members = true, shared = true, groups = [], disk }: LocalOptions,
): Promise<Readonly<Record<string, unknown>>> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const documents: Record<string, unknown> = {};
  const logs = groups.map((group) => [`raft.status ${group}`, `/v1/raft/status?group=${group}`] as const);
  const wanted = Object.entries({ ...ownPaths, ...Object.fromEntries(logs), ...(shared && sharedPaths) }).filter(
    ([name, url]) =>
      (members || name !== 'swim.members') && app.hasRoute({ method: 'GET', url: url.split('?', 1)[0] as string }),
  );
  const ask = async ([name, url]: readonly [string, string]): Promise<void> => {
    const response = await app.inject({ method: 'GET', url, headers });
    if (response.statusCode === 200) documents[name] = response.json<unknown>();
  };
  const read = disk?.().then((contents) => void (documents['node.disk'] = contents));
  const asked = [...wanted.map(ask), ...(read === undefined ? [] : [read])];
  await Promise.all(asked.map((one) => settlesWithin(clock, one, { ms: documentMs })));
  // Return a copy, because requests that have timed out may still add their documents to the original.
  return { ...documents };
}

interface RouteParts extends Pick<LocalOptions, 'disk'> {
  readonly cluster: ClusterView;
  readonly overview: Overview;
  readonly clock: Clock;
  readonly token: () => string | undefined;
  /** Returns all tokens that grant the right to read from this node. */
  readonly readers: () => readonly string[];
  /** Whether a web page may change something with a request that comes on this socket and has this token. */
  readonly mayChange: (socket: Socket, token: string | undefined) => boolean;
  readonly name: () => string;
  /** The names of this node's Raft groups. */
  readonly groups?: () => readonly string[];
  /** This node's own events. */
  readonly hub: EventHub;
  readonly eventClientsMax: number;
  /** The file of this node's recording, if there is one. */
  readonly recording?: string | undefined;
}

const recordingSpanMsMax = 300_000;

/**
 * Reads the recording between two times in Unix ms, but no more than the first five minutes of that range.
 * Returns `{ recording }`, or `{}` if the range is empty or there is no readable recording.
 */
async function recordingDocuments(file: string | undefined, from: number, wantedTo: number): Promise<object> {
  const to = Math.min(wantedTo, from + recordingSpanMsMax);
  if (file === undefined || to <= from) return {};
  const text = await readRecorded(file, { from, to }).catch(() => undefined);
  return text === undefined ? {} : { recording: text };
}

const gzipAsync = promisify(gzip);

/** Gzips a document if the client accepts that. The nodes' reports are similar, so they compress very well. */
async function compressed(document: object, { headers }: HttpRequest, reply: HttpReply): Promise<Buffer | object> {
  if (!takesGzip(headers)) return document;
  const bytes = await gzipAsync(JSON.stringify(document), { level: constants.Z_BEST_SPEED });
  reply.type('application/json; charset=utf-8').header('content-encoding', 'gzip');
  return bytes;
}

/**
 * Returns a check that admits a request without a token, provided that it proves knowledge of a token that may read.
 * See `provePeer`.
 */
function peerAdmission({ readers, name, clock }: RouteParts) {
  return ({ method, url, headers }: FastifyRequest): boolean =>
    readers().some((token) =>
      isProvenPeer(headers.authorization, token, { method, path: url, node: name() }, clock.wallMs()),
    );
}

/** Registers the routes of cluster-api.ts, and the stream on which other nodes follow this node's events. */
export function clusterRoutes(app: FastifyInstance, parts: RouteParts): void {
  const { cluster, overview, clock, disk, hub, eventClientsMax } = parts;
  const consoleOf = ({ headers, raw }: HttpRequest): ConsoleRequest => {
    const sent = parseToken(headers.authorization);
    const token = sent ?? parts.token();
    return {
      name: parts.name(),
      token,
      isReadOnly: !parts.mayChange(raw.socket, sent),
      cluster,
      overview,
      ownDocuments: (members) =>
        localDocuments(app, { clock, token, members, shared: false, groups: parts.groups?.() ?? [], disk }),
      ownRecording: (from, to) => recordingDocuments(parts.recording, from, to),
    };
  };
  const forPeers = { admits: peerAdmission(parts) };

  // Two of the cluster-wide routes also accept a proof. `grp top` sends one to `nodes` when it fails over to a node
  // whose address it has learned from the cluster.
  const { nodes, recordings, ...needingToken } = clusterApi;
  servePerRequest(app, needingToken, consoleOf, { encode: compressed });
  servePerRequest(app, { nodes, recordings }, consoleOf, { encode: compressed, config: forPeers });

  // Register the recording route only if the node is recording. The console infers that a node is recording from the
  // presence of this route's document, `node.recording`.
  const { recording: _recording, ...withoutRecording } = peerApi;
  servePerRequest(app, parts.recording === undefined ? withoutRecording : peerApi, consoleOf, { config: forPeers });

  const config = { summary: 'For other nodes: the events of this node', right: 'read', ...forPeers } as const;
  app.get('/v1/cluster/self/events', { config, exposeHeadRoute: false }, async (_, reply) =>
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, undefined), max: eventClientsMax }),
  );
}

/** Registers `/v1/cluster/events`, which streams the events of all nodes, each with the name of its node. */
export function clusterEventRoutes(app: FastifyInstance, events: ClusterEvents, eventClientsMax: number): void {
  const config = { summary: 'Follow the events of all nodes as server-sent events', right: 'read' } as const;
  app.get('/v1/cluster/events', { config, exposeHeadRoute: false }, async ({ headers }, reply) =>
    streamEvents(reply, {
      subscribe: (sink) => events.subscribe(sink),
      max: eventClientsMax,
      isGzipped: takesGzip(headers),
    }),
  );
}

/**
 * Extracts the bearer token, which the HTTP server has already checked. Returns undefined if the header is missing or
 * holds a proof.
 */
function parseToken(header: string | undefined): string | undefined {
  return /^Bearer (.*)$/i.exec(header ?? '')?.[1];
}
