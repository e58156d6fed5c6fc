import type { Clock } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import { asDocument, streamEvents, type EventHub } from '@grp/host/api';
import { takesGzip } from '@grp/http-server/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { compressed, type ClusterEvents, type ClusterView } from './cluster.ts';
import { ownPaths } from './documents.ts';
import { isProvenPeer } from './peers.ts';
import { readRecorded } from './recording.ts';

// Documents about the whole cluster, which are the same on all nodes. Only one node is asked for them.
const sharedPaths: Readonly<Record<string, string>> = {
  'dfs.files': '/v1/dfs/files?limit=100',
  'dfs.repair': '/v1/dfs/repair',
  'job.ls': '/v1/jobs',
};
// Shorter than the timeout for other nodes, so that one slow document does not make a whole node look silent.
const documentMs = 500;

const schema = {
  querystring: {
    type: 'object',
    additionalProperties: false,
    properties: { members: { type: 'string', enum: ['true', 'false'] } },
  },
};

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

/** Reading a recording takes longer than reading a status. */
const recordingMs = 5_000;
const stretchMax = 300_000;

const wallMs = { type: 'string', pattern: '^\\d{1,15}$' };
const stretchSchema = {
  querystring: {
    type: 'object',
    additionalProperties: false,
    properties: { from: wallMs, to: wallMs },
  },
};

/**
 * `/v1/cluster/self/recording`: this node's recording between two times (Unix ms). `/v1/cluster/recordings`: the same
 * from all nodes that record.
 */
function recordingRoutes(
  app: FastifyInstance,
  { cluster, token, name, recording }: RouteParts,
  config: { readonly right: 'read'; readonly admits: (request: FastifyRequest) => boolean },
): void {
  interface Query {
    readonly from?: string;
    readonly to?: string;
  }
  const ownPart = async ({ from = '0', to = '0' }: Query): Promise<object> => {
    const stretch = { from: Number(from), to: Math.min(Number(to), Number(from) + stretchMax) };
    if (recording === undefined || stretch.to <= stretch.from) return {};
    const text = await readRecorded(recording, stretch).catch(() => undefined);
    return text === undefined ? {} : { recording: text };
  };
  const options = { schema: stretchSchema, config };
  if (recording !== undefined)
    app.get<{ Querystring: Query }>('/v1/cluster/self/recording', options, async ({ query }) =>
      asDocument('cluster.self', { documents: await ownPart(query) }),
    );
  app.get<{ Querystring: Query }>('/v1/cluster/recordings', options, async ({ headers, query }, reply) => {
    const path = `/v1/cluster/self/recording?from=${query.from ?? 0}&to=${query.to ?? 0}`;
    const others = cluster.others(() => path, parseToken(headers.authorization) ?? token(), recordingMs);
    const all = [{ name: name(), documents: await ownPart(query) }, ...(await others)];
    const recordings = all.flatMap(({ name: node, documents }) =>
      'recording' in documents ? [{ name: node, text: documents['recording'] }] : [],
    );
    return compressed(reply, asDocument('cluster.recordings', { recordings }));
  });
}

/** Another node proves that it knows a token instead of sending it. */
export function peerAdmission({ readers, name, clock }: Pick<RouteParts, 'readers' | 'name' | 'clock'>) {
  return ({ method, url, headers }: FastifyRequest): boolean =>
    readers().some((token) =>
      isProvenPeer(headers.authorization, token, { method, path: url, node: name() }, clock.wallMs()),
    );
}

/** `/v1/cluster/self`: all documents and events of this node. `/v1/cluster/nodes`: the documents of all nodes. */
export function clusterRoutes(app: FastifyInstance, parts: RouteParts): void {
  const { cluster, clock, token, hub, eventClientsMax } = parts;
  const config = { right: 'read', admits: peerAdmission(parts) } as const;
  recordingRoutes(app, parts, config);
  interface Query {
    readonly members?: 'true' | 'false';
  }
  app.get<{ Querystring: Query }>('/v1/cluster/self', { schema, config }, async ({ headers, query }) => {
    const shown = parseToken(headers.authorization) ?? token();
    const documents = await localDocuments(app, {
      clock,
      token: shown,
      members: query.members === 'true',
      shared: false,
      groups: parts.groups?.() ?? [],
      disk: parts.disk,
    });
    return asDocument('cluster.self', { documents });
  });
  app.get('/v1/cluster/self/events', { config, exposeHeadRoute: false }, async (_, reply) =>
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, undefined), max: eventClientsMax }),
  );
  app.get('/v1/cluster/nodes', { config }, async ({ headers }, reply) => {
    const nodes = await cluster.nodes(parseToken(headers.authorization) ?? token());
    return compressed(reply, asDocument('cluster.nodes', { nodes }));
  });
}

/** `/v1/cluster/events`: the events of all nodes, each with the name of its node (server-sent events). */
export function clusterEventRoutes(app: FastifyInstance, events: ClusterEvents, eventClientsMax: number): void {
  app.get('/v1/cluster/events', { exposeHeadRoute: false, config: { right: 'read' } }, async ({ headers }, reply) =>
    streamEvents(reply, {
      subscribe: (sink) => events.subscribe(sink, parseToken(headers.authorization)),
      max: eventClientsMax,
      isGzipped: takesGzip(headers),
    }),
  );
}

// The token was already checked. Other nodes send a proof instead.
export function parseToken(header: string | undefined): string | undefined {
  return /^Bearer (.*)$/i.exec(header ?? '')?.[1];
}
