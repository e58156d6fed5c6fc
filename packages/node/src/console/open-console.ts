import { createReadStream, type ReadStream } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { type Clock, type Logger, type Millis, type Streams, defined, causeText } from '@grp/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Group, GroupMember, ViewChange } from '@grp/gms';
import type { Swim } from '@grp/swim';
import { asDocument } from '../api/route.ts';
import { type EventHub, streamEvents } from '../http/events.ts';
import { settlesWithin } from '../waiting.ts';
import { compressed, ClusterView, ClusterEvents, askedMax } from './cluster.ts';
import {
  isProvenPeer,
  peerClient,
  peerListener,
  httpTag,
  placeOfGroupMember,
  placeOfMember,
  placeOfServer,
  urlOf,
  type PeerPlace,
} from './peers.ts';
import type { ResolvedOptions } from '../options.ts';
import type { RaftHost } from '../raft/raft-host.ts';
import { PageFiles, pageRoutes, takesGzip } from './page-files.ts';
import type { History } from './history.ts';
import { ownPaths } from './documents.ts';
import { openPeerChannel } from './peer-channel.ts';
import { overviewRoutes } from './overview.ts';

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
}

/** Collects this node's documents from its own routes. Documents that take longer than half a second are left out. */
export async function localDocuments(
  app: FastifyInstance,
  { clock, token, members = true, shared = true }: LocalOptions,
): Promise<Readonly<Record<string, unknown>>> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const documents: Record<string, unknown> = {};
  const wanted = Object.entries({ ...ownPaths, ...(shared && sharedPaths) }).filter(
    ([name, url]) =>
      (members || name !== 'swim.members') && app.hasRoute({ method: 'GET', url: url.split('?', 1)[0] as string }),
  );
  const ask = async ([name, url]: readonly [string, string]): Promise<void> => {
    const answer = await app.inject({ method: 'GET', url, headers });
    if (answer.statusCode === 200) documents[name] = answer.json<unknown>();
  };
  await Promise.all(wanted.map((one) => settlesWithin(clock, ask(one), { ms: documentMs })));
  return { ...documents }; // a copy, because late documents are still added to the object
}

interface RouteParts {
  readonly cluster: ClusterView;
  readonly clock: Clock;
  readonly token: () => string | undefined;
  readonly name: () => string;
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
  config: { readonly admits: (request: FastifyRequest) => boolean },
): void {
  interface Query {
    readonly from?: string;
    readonly to?: string;
  }
  const ownPart = async ({ from = '0', to = '0' }: Query): Promise<object> => {
    const stretch = { from: Number(from), to: Math.min(Number(to), Number(from) + stretchMax) };
    if (recording === undefined || stretch.to <= stretch.from) return {};
    const text = await recordedIn(recording, stretch).catch(() => undefined);
    return text === undefined ? {} : { recording: text };
  };
  const options = { schema: stretchSchema, config };
  if (recording !== undefined)
    app.get<{ Querystring: Query }>('/v1/cluster/self/recording', options, async ({ query }) =>
      asDocument('cluster.self', { documents: await ownPart(query) }),
    );
  app.get<{ Querystring: Query }>('/v1/cluster/recordings', options, async ({ headers, query }, reply) => {
    const path = `/v1/cluster/self/recording?from=${query.from ?? 0}&to=${query.to ?? 0}`;
    const others = cluster.others(() => path, tokenOf(headers.authorization) ?? token(), recordingMs);
    const all = [{ name: name(), documents: await ownPart(query) }, ...(await others)];
    const recordings = all.flatMap(({ name: node, documents }) =>
      'recording' in documents ? [{ name: node, text: documents['recording'] }] : [],
    );
    return compressed(reply, asDocument('cluster.recordings', { recordings }));
  });
}

/** Another node proves that it knows the token instead of sending it. */
function peerAdmission({ token, name, clock }: Pick<RouteParts, 'token' | 'name' | 'clock'>) {
  return ({ method, url, headers }: FastifyRequest): boolean =>
    isProvenPeer(headers.authorization, token(), { method, path: url, node: name() }, clock.wallMs());
}

/** `/v1/cluster/self`: all documents and events of this node. `/v1/cluster/nodes`: the documents of all nodes. */
export function clusterRoutes(app: FastifyInstance, parts: RouteParts): void {
  const { cluster, clock, token, hub, eventClientsMax } = parts;
  const config = { admits: peerAdmission(parts) };
  recordingRoutes(app, parts, config);
  interface Query {
    readonly members?: 'true' | 'false';
  }
  app.get<{ Querystring: Query }>('/v1/cluster/self', { schema, config }, async ({ headers, query }) => {
    const shown = tokenOf(headers.authorization) ?? token();
    const documents = await localDocuments(app, {
      clock,
      token: shown,
      members: query.members === 'true',
      shared: false,
    });
    return asDocument('cluster.self', { documents });
  });
  app.get('/v1/cluster/self/events', { config, exposeHeadRoute: false }, async (_, reply) =>
    streamEvents(reply, { subscribe: (sink) => hub.subscribe(sink, undefined), max: eventClientsMax }),
  );
  app.get('/v1/cluster/nodes', { config }, async ({ headers }, reply) => {
    const nodes = await cluster.nodes(tokenOf(headers.authorization) ?? token());
    return compressed(reply, asDocument('cluster.nodes', { nodes }));
  });
}

/** `/v1/cluster/events`: the events of all nodes, each with the name of its node (server-sent events). */
export function clusterEventRoutes(app: FastifyInstance, events: ClusterEvents, eventClientsMax: number): void {
  app.get('/v1/cluster/events', { exposeHeadRoute: false }, async ({ headers }, reply) =>
    streamEvents(reply, {
      subscribe: (sink) => events.subscribe(sink, tokenOf(headers.authorization)),
      max: eventClientsMax,
      isGzipped: takesGzip(headers),
    }),
  );
}

// The token was already checked. Other nodes send a proof instead.
function tokenOf(header: string | undefined): string | undefined {
  return /^Bearer (.*)$/i.exec(header ?? '')?.[1];
}

/** A stretch of time, in Unix ms. */
interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** An answer of a node has at most 2 MiB, and each quote in it needs two bytes. */
const charsMax = 1_200_000;
const pieceBytes = 65_536;
const time = /^\{"at":(\d+(?:\.\d+)?),/;

/**
 * The part of a recording between two times, as a recording of its own. Its clock starts at the first time. It contains
 * no requests of clients.
 * @throws Error if the file cannot be read
 */
export async function recordedIn(file: string, { from, to }: Stretch): Promise<string> {
  const handle = await open(file);
  let lines: ReadStream | undefined;
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(pieceBytes), 0, pieceBytes, 0);
    const [first = ''] = buffer.toString('utf8', 0, bytesRead).split('\n', 1);
    const head = JSON.parse(first) as { readonly wallMs: number };
    const startsAt = Math.max(0, from - head.wallMs);
    const endsAt = to - head.wallMs;
    const start = await placeOf(handle, startsAt);
    const kept = [JSON.stringify({ ...head, wallMs: head.wallMs + startsAt })];
    let size = 0;
    let omitted = 0;
    lines = createReadStream(file, { start, encoding: 'utf8' });
    for await (const line of createInterface({ input: lines })) {
      const [mark = '', at = ''] = time.exec(line) ?? [];
      // The part may start or end in the middle of a line. Such lines are skipped.
      if (mark === '' || Number(at) < startsAt || !line.endsWith('}') || line.includes('"type":"operation"')) continue;
      if (Number(at) > endsAt) break;
      size += line.length;
      if (size > charsMax) omitted++;
      else kept.push(`{"at":${(Number(at) - startsAt).toFixed(3)},${line.slice(mark.length)}`);
    }
    kept.push(JSON.stringify({ type: 'end', at: Math.max(0, endsAt - startsAt), omitted }), '');
    return kept.join('\n');
  } finally {
    lines?.destroy(); // otherwise it stays open if its end was not reached
    await handle.close();
  }
}

/** Finds an offset before the first event of a time by binary search, because a recording can have 64 MiB. */
async function placeOf(handle: FileHandle, at: number): Promise<number> {
  const piece = Buffer.alloc(pieceBytes);
  let low = 0;
  let high = (await handle.stat()).size;
  while (high - low > 4 * pieceBytes) {
    const middle = Math.floor((low + high) / 2);
    const { bytesRead } = await handle.read(piece, 0, pieceBytes, middle);
    const lines = piece.toString('utf8', 0, bytesRead).split('\n').slice(1);
    const found = lines.map((line) => time.exec(line)?.[1]).find((one) => one !== undefined);
    if (found !== undefined && Number(found) < at) low = middle;
    else high = middle;
  }
  return low;
}

/** Members that have left the group of gms are asked for this long, because they may have crashed. */
const goneMs = 600_000;

interface ConsoleParts {
  readonly app: FastifyInstance;
  readonly options: ResolvedOptions;
  readonly clock: Clock;
  /** This node's own events. */
  readonly hub: EventHub;
  readonly self: () => { readonly name: string; readonly http: string };
  readonly swim: () => Swim | undefined;
  readonly gms: () => Group | undefined;
  readonly raft: () => RaftHost | undefined;
  readonly history: History;
  /** The ports of roles on which other nodes ask for the status of this one. */
  readonly ports: readonly Streams[];
  /** The current token of the HTTP API (default: the one at the start). */
  readonly token?: () => string | undefined;
}

/**
 * Opens the console of a node: its page, and the routes with data of the whole cluster. Returns a function that closes
 * it.
 */
export function openConsole(parts: ConsoleParts): () => void {
  const { app, options, clock, hub, self, history, token = () => options.token } = parts;
  history.watch();
  const gone = watchGone(clock, parts.gms());
  const peers = (): readonly PeerPlace[] => peersOf(parts, gone.recent());
  const isSealed = options.tls !== undefined;
  // Other nodes may require a client certificate.
  const tls = defined({ cert: options.tls?.cert, key: options.tls?.key, ca: options.trust });
  const client = peerClient(tls);
  // The console needs them to judge the file store, and for the commands that it offers.
  const { keyFile, tokenFile, dfsReplicas } = options.given;
  const settings = { keyFile: keyFile && resolve(keyFile), tokenFile: tokenFile && resolve(tokenFile), dfsReplicas };
  const name = (): string => self().name;
  const get = (url: string) => app.inject({ url, headers: defined({ authorization: token() && `Bearer ${token()}` }) });
  const channel = openPeerChannel({ ports: parts.ports, keyring: options.keyring, clock, name, token, get, hub });
  const view = new ClusterView({
    clock,
    ask: client.ask,
    channel,
    peers,
    self,
    local: async (shown) => ({ ...(await localDocuments(app, { clock, token: shown })), 'node.settings': settings }),
    isSealed,
  });
  const listen = peerListener(tls);
  const events = new ClusterEvents({ clock, config: options.config, hub, self, peers, listen, channel, isSealed });
  const { eventClientsMax } = options.config;
  const recording = options.given.record;
  clusterRoutes(app, { cluster: view, clock, token, name, hub, eventClientsMax, recording });
  clusterEventRoutes(app, events, eventClientsMax);
  const admits = peerAdmission({ token, name, clock });
  overviewRoutes(app, {
    cluster: view,
    clock,
    history,
    name,
    get,
    admits,
    tokenOf: (header) => tokenOf(header) ?? token(),
  });
  // If this node stops, the page continues at another one.
  const others = (): readonly string[] =>
    peers()
      .slice(0, askedMax)
      .flatMap((place) => urlOf(place, isSealed ? 'https' : 'http') ?? []);
  if (options.given.console !== undefined) pageRoutes(app, new PageFiles(options.given.console), { others });
  return () => {
    gone.close();
    events.close();
    client.close();
  };
}

/** Members that have gone. A view no longer contains a crashed member, so without swim only this list names it. */
function watchGone(clock: Clock, group: Group | undefined) {
  const known = new Map<string, { readonly member: GroupMember; readonly at: Millis }>();
  const heed = ({ view, gone }: ViewChange): void => {
    for (const member of gone) known.set(member.name, { member, at: clock.now() });
    for (const { name } of view.members) known.delete(name);
    for (const name of [...known.keys()].slice(0, -askedMax)) known.delete(name);
  };
  return {
    close: group?.on('view', heed) ?? (() => {}),
    recent(): readonly GroupMember[] {
      const since = clock.now() - goneMs;
      return [...known.values()].flatMap(({ member, at }) => (at < since ? [] : [member]));
    },
  };
}

/** The other nodes that this one knows from swim, or else from the group of gms, and the servers of its raft groups. */
function peersOf({ swim: swimOf, gms, raft, self }: ConsoleParts, gone: readonly GroupMember[]): readonly PeerPlace[] {
  const swim = swimOf();
  const groups = raft()?.groups.filter(({ serving }) => serving) ?? [];
  const servers = groups.flatMap((group) => group.servers().flatMap((server) => placeOfServer(server) ?? []));
  const others = swim?.members().flatMap((member) => (member.id === swim.self.id ? [] : placeOfMember(member)));
  const members = others === undefined ? [...gone, ...(gms()?.view?.members ?? [])].map(placeOfGroupMember) : [];
  const places = new Map([...members, ...servers].map((place) => [place.name, place]));
  // After a restart, the membership does not list a server that has stayed away.
  for (const { name } of [self(), ...(others ?? [])]) places.delete(name);
  return [...(others ?? []), ...places.values()];
}

/** Announces the port of the HTTP API if it is not the usual one, and the port of the web page. */
export function announcePorts(
  swim: Swim,
  { http, web }: { readonly http: number | undefined; readonly web: number | undefined },
  logger: Logger,
): void {
  const entries = [
    http === undefined ? undefined : httpTag(swim.self.address, http),
    web === undefined ? undefined : `web:${web}`,
  ].filter((entry) => entry !== undefined);
  if (entries.length === 0) return;
  const { tags } = swim.self;
  try {
    swim.setTags({ ...tags, ports: [tags['ports'] ?? [], entries].flat().join(',') });
  } catch (cause) {
    // The tags of this member are too long. Then the consoles of other nodes cannot show this one.
    logger.log('warn', 'node.http-unannounced', { message: causeText(cause) });
  }
}
