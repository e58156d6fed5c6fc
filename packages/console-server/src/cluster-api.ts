// Defines the console's HTTP routes, which routes.ts registers with the server. A route in `clusterApi` answers for the
// whole cluster. To do so, the node calls the matching route in `peerApi` on the other nodes and adds its own data.
//
// A "document" is the JSON response of an API route, such as `node.status`. A "recording" is the file that a node
// writes when it runs with `--record`, and that @grp/lab can replay.
import { anyText, asDocument, choice, get } from '@grp/host/api';
import { charts, histograms } from './history/charts.ts';
import type { ClusterView } from './cluster/cluster.ts';
import type { Overview } from './overview.ts';

/** What a route's handler needs from the console to answer one request. */
export interface ConsoleRequest {
  /** The name of this node. */
  readonly name: string;
  /** The token with which this node's own documents are read: the one that the client sent, or else this node's own. */
  readonly token: string | undefined;
  /** A web page with the credentials of this request cannot change anything. */
  readonly isReadOnly: boolean;
  readonly cluster: ClusterView;
  readonly overview: Overview;
  /** Collects this node's documents. The SWIM member list is included only if `members` is true. */
  readonly ownDocuments: (members: boolean) => Promise<Readonly<Record<string, unknown>>>;
  /** Reads this node's recording between two times in Unix ms. Returns `{ recording }`, or `{}` if there is none. */
  readonly ownRecording: (from: number, to: number) => Promise<object>;
}

/** The timeout for fetching another node's recording, which takes longer than fetching its status. */
const recordingMs = 5_000;

/** A query parameter that holds a time in Unix ms. */
const wallMs = anyText('', { pattern: '^\\d{1,15}$' });
const timeRange = { from: wallMs, to: wallMs };
const historyFlags = {
  kind: choice('', ['events', 'figures', 'log']),
  since: wallMs,
  /** Limits the result to the node with this name. */
  node: anyText('', { maxLength: 255 }),
};

/** The routes on which any node answers for the whole cluster. Responses are gzipped if the client accepts that. */
export const clusterApi = {
  overview: get('/v1/cluster/overview', {
    summary: 'Show the problems, nodes and services of the cluster',
    right: 'read',
    answer: async ({ overview, token, isReadOnly }: ConsoleRequest) =>
      asDocument('cluster.overview', { ...(await overview.state(token)), isReadOnly }),
  }),
  nodes: get('/v1/cluster/nodes', {
    summary: 'Show the documents of all nodes',
    right: 'read',
    answer: async ({ cluster, token }: ConsoleRequest) =>
      asDocument('cluster.nodes', { nodes: await cluster.nodes(token) }),
  }),
  history: get('/v1/cluster/history', {
    summary: 'Show the events, figures or log lines of the last hours',
    right: 'read',
    flags: historyFlags,
    async answer({ overview }: ConsoleRequest, { kind = 'events', since = '0', node }) {
      const sinceOf = (name: string) => (node === undefined || node === name ? Number(since) : undefined);
      const nodes = await overview.read(kind, sinceOf);
      return asDocument('cluster.history', { nodes, ...(kind === 'figures' && { charts, histograms }) });
    },
  }),
  recordings: get('/v1/cluster/recordings', {
    summary: 'Collect a part of the recordings of all nodes that run with --record',
    right: 'read',
    flags: timeRange,
    async answer({ name, cluster, ownRecording }: ConsoleRequest, { from = '0', to = '0' }) {
      const others = cluster.others(() => `/v1/cluster/self/recording?from=${from}&to=${to}`, recordingMs);
      const all = [{ name, documents: await ownRecording(Number(from), Number(to)) }, ...(await others)];
      const recordings = all.flatMap(({ name: node, documents }) =>
        'recording' in documents ? [{ name: node, text: documents['recording'] }] : [],
      );
      return asDocument('cluster.recordings', { recordings });
    },
  }),
};

/**
 * The routes on which this node reports its own data to other nodes. Instead of a token, the caller may send a proof
 * that it knows the token (see `provePeer`).
 */
export const peerApi = {
  self: get('/v1/cluster/self', {
    summary: 'For other nodes: the documents of this node',
    right: 'read',
    flags: { members: choice('', ['true', 'false']) },
    answer: async ({ ownDocuments }: ConsoleRequest, { members }) =>
      asDocument('cluster.self', { documents: await ownDocuments(members === 'true') }),
  }),
  history: get('/v1/cluster/self/history', {
    summary: 'For other nodes: the history of this node',
    right: 'read',
    flags: historyFlags,
    answer: ({ overview }: ConsoleRequest, { kind = 'events', since = '0' }) =>
      asDocument('cluster.self', { documents: { history: overview.ownHistory(kind, Number(since)) } }),
  }),
  recording: get('/v1/cluster/self/recording', {
    summary: 'For other nodes: a part of the recording of this node',
    right: 'read',
    flags: timeRange,
    answer: async ({ ownRecording }: ConsoleRequest, { from = '0', to = '0' }) =>
      asDocument('cluster.self', { documents: await ownRecording(Number(from), Number(to)) }),
  }),
};
