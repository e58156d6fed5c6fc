import { anyText, asDocument, choice, get } from '@grp/host/api';
import { charts, histograms } from './history/charts.ts';
import type { ClusterView } from './cluster/cluster.ts';
import type { Overview } from './overview.ts';

/** The console, as one request of the HTTP API uses it. */
export interface ConsoleRequest {
  /** The name of this node. */
  readonly name: string;
  /** The token with which other nodes are asked: that of the request, or else that of this node. */
  readonly token: string | undefined;
  readonly cluster: ClusterView;
  readonly overview: Overview;
  /** Collects the documents of this node, with or without the list of members. */
  readonly ownDocuments: (members: boolean) => Promise<Readonly<Record<string, unknown>>>;
  /** Reads this node's recording between two times in Unix ms. Empty if there is none. */
  readonly ownRecording: (from: number, to: number) => Promise<object>;
}

/** Reading a recording takes longer than reading a status. */
const recordingMs = 5_000;

const wallMs = anyText('', { pattern: '^\\d{1,15}$' });
const stretch = { from: wallMs, to: wallMs };
const historyFlags = {
  kind: choice('', ['events', 'figures', 'log']),
  since: wallMs,
  /** Only this node is asked. */
  node: anyText('', { maxLength: 255 }),
};

/** `/v1/cluster/…`: any node responds for the whole cluster. The responses are compressed. */
export const clusterApi = {
  overview: get('/v1/cluster/overview', {
    summary: 'Show the problems, nodes and services of the cluster',
    right: 'read',
    answer: async ({ overview, token }: ConsoleRequest) => asDocument('cluster.overview', await overview.state(token)),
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
    async answer({ overview, token }: ConsoleRequest, { kind = 'events', since = '0', node }) {
      const sinceOf = (name: string) => (node === undefined || node === name ? Number(since) : undefined);
      const nodes = await overview.read(kind, token, sinceOf);
      return asDocument('cluster.history', { nodes, ...(kind === 'figures' && { charts, histograms }) });
    },
  }),
  recordings: get('/v1/cluster/recordings', {
    summary: 'Collect a part of the recordings of all nodes that run with --record',
    right: 'read',
    flags: stretch,
    async answer({ name, token, cluster, ownRecording }: ConsoleRequest, { from = '0', to = '0' }) {
      const others = cluster.others(() => `/v1/cluster/self/recording?from=${from}&to=${to}`, token, recordingMs);
      const all = [{ name, documents: await ownRecording(Number(from), Number(to)) }, ...(await others)];
      const recordings = all.flatMap(({ name: node, documents }) =>
        'recording' in documents ? [{ name: node, text: documents['recording'] }] : [],
      );
      return asDocument('cluster.recordings', { recordings });
    },
  }),
};

/** `/v1/cluster/self…`: what the other nodes read of this one. They may send a proof instead of a token. */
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
    flags: stretch,
    answer: async ({ ownRecording }: ConsoleRequest, { from = '0', to = '0' }) =>
      asDocument('cluster.self', { documents: await ownRecording(Number(from), Number(to)) }),
  }),
};
