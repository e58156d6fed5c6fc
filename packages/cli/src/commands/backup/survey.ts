// Finds the groups of a cluster, and decides which of them a backup lacks.
import { lookup } from 'node:dns/promises';
import { defined, GrpError, problemOf, sanitizeText } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { raftApi, swimApi, type MembersDocument, type RaftStatusDocument } from '@grp/node/api';
import { nodeStatus, type NodeStatusDocument } from '../../client/node-status.ts';
import { clusterNodes, type NodesDocument } from '../../client/cluster-nodes.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { raftGroupsOf } from '../raft/base.ts';
import { isBuiltInRole } from '../../roles/names.ts';
import { groupText, type SavedNode } from './runs.ts';

/** What the other nodes know of a node that has not reported its status. */
export interface SilentNode {
  readonly name: string;
  /** The names of its ports in the membership, such as `raft` and `kv`; undefined: it is not listed there. */
  readonly ports: readonly string[] | undefined;
  /** The groups that have it as a server. */
  readonly serverOf: readonly string[];
  readonly hasLeft: boolean;
}

/** The nodes of a cluster at the start of a run. */
export interface Census {
  /** Those that have reported their status, to this command or to another node. */
  readonly known: readonly SavedNode[];
  readonly silent: readonly SilentNode[];
  /** The entries of `--node` that have not responded. `name`: the node that the others know at this address. */
  readonly unreached: readonly { readonly url: string; readonly name?: string; readonly problem: string }[];
}

/** A node of `--node` that has responded. */
export interface AskedNode {
  readonly client: NodeClient;
  readonly status: NodeStatusDocument;
  readonly groups: readonly string[];
  readonly peers: NodesDocument['nodes'];
  readonly members: MembersDocument['members'];
  readonly logs: readonly RaftStatusDocument[];
}

/** For `catch`: a node lacks the routes of the roles that it does not run. */
function unlessNoRoute(cause: unknown): undefined {
  if (cause instanceof GrpError && cause.kind === 'not-found') return undefined;
  throw cause;
}

/** Undefined: the server does not report it now. If the group cannot be saved either, that error says why. */
export function groupStatus(client: NodeClient, group: string): Promise<RaftStatusDocument | undefined> {
  return client.ask(raftApi.status, { group }).catch(() => undefined);
}

async function askNode(client: NodeClient): Promise<AskedNode> {
  const status = await nodeStatus(client);
  const groups = raftGroupsOf(status);
  const [cluster, swim, logs] = await Promise.all([
    clusterNodes(client).catch(unlessNoRoute),
    status.roles.includes('swim') ? client.ask(swimApi.members, {}) : undefined,
    Promise.all(groups.map((group) => groupStatus(client, group))),
  ]);
  const [peers, members] = [cluster?.nodes ?? [], swim?.members ?? []];
  return { client, status, groups, peers, members, logs: logs.filter((log) => log !== undefined) };
}

/** Asks the nodes of `--node` about themselves and all others. @throws GrpError if none responds */
export async function survey(clients: readonly NodeClient[]) {
  const results = await Promise.allSettled(clients.map(askNode));
  const asked = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  if (asked.length === 0) throw (results[0] as PromiseRejectedResult).reason;

  const peers = asked.flatMap((node) => node.peers);
  const reported = [
    ...peers.flatMap(({ documents }) => documents['node.status'] ?? []),
    ...asked.map(({ status }) => status),
  ];
  const statuses = [...new Map(reported.map((status) => [status.name, status])).values()];
  const known = statuses.map((status) => {
    const url = asked.find((node) => node.status.name === status.name)?.client.url;
    return { name: status.name, ...defined({ url }), groups: raftGroupsOf(status) };
  });

  const names = new Set([...peers, ...asked.flatMap(({ members }) => members)].map(({ name }) => name));
  const silent = [...names]
    .filter((name) => !known.some((node) => node.name === name))
    .map((name) => silentNode(name, asked));

  const unreached = [];
  for (const [at, { url }] of clients.entries()) {
    const result = results[at];
    if (result?.status === 'rejected') {
      unreached.push({ url, ...defined({ name: await nameAt(url, peers) }), problem: problemOf(result.reason) });
    }
  }
  return { asked, census: { known, silent, unreached } satisfies Census, leftOut: leftOutOf(statuses) };
}

function silentNode(name: string, asked: readonly AskedNode[]): SilentNode {
  const member = asked.flatMap(({ members }) => members).findLast((one) => one.name === name);
  const logs = asked.flatMap((node) => node.logs).filter(({ servers }) => servers.some(({ node }) => node === name));
  return {
    name,
    ports: member && (member.tags['ports']?.split(',').map((entry) => entry.replace(/:.*/, '')) ?? []),
    serverOf: logs.map(({ group }) => group),
    hasLeft: member?.status === 'left',
  };
}

/** The node with this URL. Nodes know each other by IP address, and the DNS name of a stopped container may be gone. */
async function nameAt(url: string, peers: NodesDocument['nodes']): Promise<string | undefined> {
  const { hostname, port } = new URL(url);
  const addresses = await lookup(hostname, { all: true }).catch(() => []);
  const hosts = new Set([
    hostname,
    ...addresses.map(({ address, family }) => (family === 6 ? `[${address}]` : address)),
  ]);
  return peers.find(({ name, http }) => {
    const isNamed = name === hostname || name === hostname.split('.')[0];
    if (http === null || !URL.canParse(http)) return isNamed;
    return new URL(http).port === port && (isNamed || hosts.has(new URL(http).hostname));
  })?.name;
}

/** The data that no backup has, for people. */
function leftOutOf(statuses: readonly NodeStatusDocument[]): readonly string[] {
  const trackers = statuses.flatMap(({ name, roles }) => (roles.includes('tracker') ? name : []));
  const unlisted = statuses.flatMap(({ roles, raftGroups }) =>
    raftGroups ? [] : roles.filter((role): boolean => !isBuiltInRole(role)),
  );
  return [
    ...(trackers.length === 0 ? [] : [`the tracker: copy "tracker" from the data directory of ${trackers.join(', ')}`]),
    ...[...new Set(unlisted)].map(
      (role) => `the role ${role} of an older release: use "grp raft backup --group ${role}"`,
    ),
  ].map((text) => sanitizeText(text));
}

const groupOfPort = new Map([
  ['kv', 'kv'],
  ['chat', 'chat'],
  ['dfs', filesGroup],
]);

/** The groups that a silent node holds; undefined: it may hold any. */
function groupsOfSilent(
  { ports, serverOf }: SilentNode,
  earlier: SavedNode | undefined,
): readonly string[] | undefined {
  if (ports !== undefined && !ports.includes('raft')) return [];
  const announced = (ports ?? []).flatMap((port) => groupOfPort.get(port) ?? []);
  const groups = [...new Set([...announced, ...serverOf, ...(earlier?.groups ?? [])])];
  return groups.length === 0 && (earlier === undefined || ports !== undefined) ? undefined : groups;
}

/**
 * What a backup of the `saved` groups lacks, for people, and the nodes for its manifest. A silent node counts only if it
 * may hold another group: one of three servers does not, but the only file server does.
 * @param earlier the nodes in the last backup of this cluster
 */
export function coverageOf(
  { known, silent, unreached }: Census,
  saved: readonly string[],
  earlier: readonly SavedNode[],
) {
  const nodes = new Map(known.map((node) => [node.name, node]));
  const unknown: string[] = [];
  for (const node of silent) {
    const { name } = node;
    const groups = groupsOfSilent(
      node,
      earlier.find((one) => one.name === name),
    );
    if (groups !== undefined) nodes.set(name, { name, groups });
    else if (!node.hasLeft) unknown.push(`any group that only ${name} has: this node does not respond`);
  }

  for (const { url, name, problem } of unreached) {
    const before = earlier.find((one) => one.url === url);
    const node = nodes.get(name ?? before?.name ?? '') ?? before;
    if (node !== undefined) nodes.set(node.name, { ...node, url });
    else unknown.push(`any group that only the node at ${url} has; if it is gone, take it out of --node: ${problem}`);
  }

  const all = [...nodes.values()];
  const lacking = [...new Set(all.flatMap(({ groups }) => groups))].filter((group) => !saved.includes(group));
  const missing = lacking.map((group) => {
    const holders = all.filter(({ groups }) => groups.includes(group));
    const unasked = holders.filter((node) => known.includes(node));
    return unasked.length > 0
      ? `${groupText(group)}: add one of ${namesOf(unasked)} to --node`
      : `${groupText(group)}: no response from ${namesOf(holders)}`;
  });
  return { nodes: all, missing: [...missing, ...unknown] };
}

function namesOf(nodes: readonly SavedNode[]): string {
  return sanitizeText(nodes.map(({ name }) => name).join(', '));
}
