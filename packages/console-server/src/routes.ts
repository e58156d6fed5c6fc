import { promisify } from 'node:util';
import { constants, gzip } from 'node:zlib';
import type { Clock } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import { streamEvents, type EventHub, type HttpReply, type HttpRequest } from '@grp/host/api';
import { servePerRequest } from '@grp/host/internal';
import { takesGzip } from '@grp/http-server/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { clusterApi, peerApi, type ConsoleRequest } from './cluster-api.ts';
import type { ClusterEvents, ClusterView } from './cluster/cluster.ts';
import { ownPaths } from './cluster/documents.ts';
import type { Overview } from './overview.ts';
import { isProvenPeer } from './cluster/peers.ts';
import { readRecorded } from './history/recording.ts';

// Documents about the whole cluster, which are the same on all nodes. Only one node is asked for them.
const sharedPaths: Readonly<Record<string, string>> = {
  'dfs.files': '/v1/dfs/files?limit=100',
  'dfs.repair': '/v1/dfs/repair',
  'job.ls': '/v1/jobs',
};
// Shorter than the timeout for other nodes, so that one slow document does not make a whole node look silent.
const documentMs = 500;

interface LocalOptions {
  readonly clock: Clock;
  readonly token: string | undefined;
  /** With the list of members (default true). */
  readonly members?: boolean;
  /** Include documents that are the same on all nodes (default true). */
  readonly shared?: boolean;
  /** The Raft groups of this node, among them those of other roles than grp's. */
  readonly groups?: readonly string[];
  /** Reads what its data directory has. */
  readonly disk?: (() => Promise<object>) | undefined;
}

/** Collects this node's documents from its own routes. Documents that take longer than half a second are left out. */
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
  return { ...documents }; // a copy, because late documents are still added to the object
}

interface RouteParts extends Pick<LocalOptions, 'disk'> {
  readonly cluster: ClusterView;
  readonly overview: Overview;
  readonly clock: Clock;
  readonly token: () => string | undefined;
  /** The tokens with which others may read. */
  readonly readers: () => readonly string[];
  readonly name: () => string;
  /** The names of this node's Raft groups. */
  readonly groups?: () => readonly string[];
  /** This node's own events. */
  readonly hub: EventHub;
  readonly eventClientsMax: number;
  /** The file of this node's recording, if there is one. */
  readonly recording?: string | undefined;
}

const stretchMax = 300_000;

/** The recording in a file between two times in Unix ms, as a document of its node. Empty if it cannot be read. */
async function recordingDocuments(file: string | undefined, from: number, wantedTo: number): Promise<object> {
  const to = Math.min(wantedTo, from + stretchMax);
  if (file === undefined || to <= from) return {};
  const text = await readRecorded(file, { from, to }).catch(() => undefined);
  return text === undefined ? {} : { recording: text };
}

const gzipAsync = promisify(gzip);

/** Compresses a document if the client accepts this. It saves much, because the data of the nodes is similar. */
async function compressed(document: object, { headers }: HttpRequest, reply: HttpReply): Promise<Buffer | object> {
  if (!takesGzip(headers)) return document;
  const bytes = await gzipAsync(JSON.stringify(document), { level: constants.Z_BEST_SPEED });
  reply.type('application/json; charset=utf-8').header('content-encoding', 'gzip');
  return bytes;
}

/** Another node proves that it knows a token instead of sending it. */
function peerAdmission({ readers, name, clock }: RouteParts) {
  return ({ method, url, headers }: FastifyRequest): boolean =>
    readers().some((token) =>
      isProvenPeer(headers.authorization, token, { method, path: url, node: name() }, clock.wallMs()),
    );
}

/** Serves the tables of `cluster-api.ts`, and the events of this node. */
export function clusterRoutes(app: FastifyInstance, parts: RouteParts): void {
  const { cluster, overview, clock, disk, hub, eventClientsMax } = parts;
  const consoleOf = ({ headers }: HttpRequest): ConsoleRequest => {
    const token = parseToken(headers.authorization) ?? parts.token();
    return {
      name: parts.name(),
      token,
      cluster,
      overview,
      ownDocuments: (members) =>
        localDocuments(app, { clock, token, members, shared: false, groups: parts.groups?.() ?? [], disk }),
      ownRecording: (from, to) => recordingDocuments(parts.recording, from, to),
    };
  };
  const forPeers = { admits: peerAdmission(parts) };

  const { nodes, recordings, ...needingToken } = clusterApi;
  servePerRequest(app, needingToken, consoleOf, { encode: compressed });
  servePerRequest(app, { nodes, recordings }, consoleOf, { encode: compressed, config: forPeers });

  // `localDocuments` concludes from this route that the node records.
  const { recording: _recording, ...withoutRecording } = peerApi;
  servePerRequest(app, parts.recording === undefined ? withoutRecording : peerApi, consoleOf, { config: forPeers });

  const config = { summary: 'For other nodes: the events of this node', right: 'read', ...forPeers } as const;
  app.get('/v1/cluster/self/events', { config, exposeHeadRoute: false }, async (_, reply) =>
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, undefined), max: eventClientsMax }),
  );
}

/** `/v1/cluster/events`: the events of all nodes, each with the name of its node. */
export function clusterEventRoutes(app: FastifyInstance, events: ClusterEvents, eventClientsMax: number): void {
  const config = { summary: 'Follow the events of all nodes as server-sent events', right: 'read' } as const;
  app.get('/v1/cluster/events', { config, exposeHeadRoute: false }, async ({ headers }, reply) =>
    streamEvents(reply, {
      subscribe: (sink) => events.subscribe(sink, parseToken(headers.authorization)),
      max: eventClientsMax,
      isGzipped: takesGzip(headers),
    }),
  );
}

// The token was already checked. Other nodes send a proof instead.
function parseToken(header: string | undefined): string | undefined {
  return /^Bearer (.*)$/i.exec(header ?? '')?.[1];
}
