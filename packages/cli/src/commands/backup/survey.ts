// Finds out which Raft groups a cluster has, so that `grp backup` can tell whether its backup is complete.
//
// The command downloads only from the nodes in `--node`, but other nodes may hold other groups, and some nodes may be
// down. `survey` therefore asks the responding nodes what they know about the whole cluster, and sorts all nodes into a
// `Census`. `coverageOf` then compares the census with the groups that can be saved.
//
// The hard case is a "silent" node: its name is known, but nobody could get its status. Its groups are inferred from
// the ports that it has announced through SWIM, from the server lists of the other nodes' Raft groups, and from the
// manifest of the previous backup. That manifest has a `SavedNode` for each node: its name, its groups, and its URL if
// it was in `--node`.
import { lookup } from 'node:dns/promises';
import { GrpError, sanitizeText } from '@grp/core';
import { defined, problemOf, filesGroup } from '@grp/core/internal';
import { raftApi, swimApi, type MembersDocument, type RaftStatusDocument } from '@grp/node/api';
import { nodeStatus, type NodeStatusDocument } from '../../client/node-status.ts';
import { clusterNodes, type NodesDocument } from '../../client/cluster-nodes.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { groupText, type SavedNode } from './runs.ts';

/** What the other nodes know of a node that has not reported its status. */
export interface SilentNode {
  readonly name: string;
  /**
   * The names of the ports that it has announced through SWIM, such as `raft` and `kv`. Undefined if it is not in any
   * SWIM member list.
   */
  readonly ports: readonly string[] | undefined;
  /** The Raft groups that list it as a server. */
  readonly serverOf: readonly string[];
  /** Whether SWIM reports that it has left the cluster on purpose. */
  readonly hasLeft: boolean;
}

/** The nodes of a cluster at the start of a backup. */
export interface Census {
  /** The nodes that have reported their status, either to this command or to another node. */
  readonly known: readonly SavedNode[];
  readonly silent: readonly SilentNode[];
  /** The entries of `--node` that did not respond. `name` is set if the other nodes know a node at that address. */
  readonly unreached: readonly { readonly url: string; readonly name?: string; readonly problem: string }[];
}

/** A node from `--node` that has responded, and what it has reported. */
export interface AskedNode {
  readonly client: NodeClient;
  readonly status: NodeStatusDocument;
  readonly groups: readonly string[];
  /** The nodes that it knows of, each with its status if it could get one. */
  readonly peers: NodesDocument['nodes'];
  /** Its SWIM member list. This is empty if it does not run SWIM. */
  readonly members: MembersDocument['members'];
  /** The Raft status of each of its groups, except those for which the request failed. */
  readonly logs: readonly RaftStatusDocument[];
}

/** A `catch` handler that ignores "not found". A node serves only the routes of the roles that it runs. */
function unlessNoRoute(cause: unknown): undefined {
  if (cause instanceof GrpError && cause.kind === 'not-found') return undefined;
  throw cause;
}

/**
 * Returns the Raft status of a group, or undefined if the request fails. The error can be dropped: if the problem also
 * prevents saving the group, the download reports it.
 */
export function groupStatus(client: NodeClient, group: string): Promise<RaftStatusDocument | undefined> {
  return client.ask(raftApi.status, { group }).catch(() => undefined);
}

async function askNode(client: NodeClient): Promise<AskedNode> {
  const status = await nodeStatus(client);
  const groups = status.raftGroups;
  const [cluster, swim, logs] = await Promise.all([
    clusterNodes(client).catch(unlessNoRoute),
    status.roles.includes('swim') ? client.ask(swimApi.members, {}) : undefined,
    Promise.all(groups.map((group) => groupStatus(client, group))),
  ]);
  const [peers, members] = [cluster?.nodes ?? [], swim?.members ?? []];
  return { client, status, groups, peers, members, logs: logs.filter((log) => log !== undefined) };
}

/**
 * Asks the nodes of `--node` about themselves and about all other nodes. Returns those that responded (`asked`), the
 * `census`, and descriptions of the data that `grp backup` cannot save (`leftOut`).
 * @throws GrpError if no node responds
 */
export async function survey(clients: readonly NodeClient[]) {
  const results = await Promise.allSettled(clients.map(askNode));
  const asked = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  if (asked.length === 0) throw (results[0] as PromiseRejectedResult).reason;

  const peers = asked.flatMap((node) => node.peers);
  const reported = [
    ...peers.flatMap(({ documents }) => documents['node.status'] ?? []),
    ...asked.map(({ status }) => status),
  ];
  // Keep one status for each node. A node's direct response comes last, so it overrides what its peers have relayed.
  const statuses = [...new Map(reported.map((status) => [status.name, status])).values()];
  const known = statuses.map((status) => {
    const url = asked.find((node) => node.status.name === status.name)?.client.url;
    return { name: status.name, ...defined({ url }), groups: status.raftGroups };
  });

  const names = new Set([...peers, ...asked.flatMap(({ members }) => members)].map(({ name }) => name));
  const silent = [...names]
    .filter((name) => !known.some((node) => node.name === name))
    .map((name) => silentNode(name, asked));

  const unreached = [];
  for (const [index, { url }] of clients.entries()) {
    const result = results[index];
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
    // The tag is a list of `name:port` entries, separated by commas.
    ports: member && (member.tags['ports']?.split(',').map((entry) => entry.replace(/:.*/, '')) ?? []),
    serverOf: logs.map(({ group }) => group),
    hasLeft: member?.status === 'left',
  };
}

/**
 * Returns the name of the peer that has this URL. Nodes know each other by IP address, so the URL's host name is
 * resolved first. The host name is also compared with the peers' names, because the DNS entry of a stopped container
 * may be gone.
 */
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

/** Describes the data that `grp backup` never saves, which is the tracker's, and how to save it instead. */
function leftOutOf(statuses: readonly NodeStatusDocument[]): readonly string[] {
  const trackers = statuses.flatMap(({ name, roles }) => (roles.includes('tracker') ? name : []));
  if (trackers.length === 0) return [];
  return [sanitizeText(`the tracker: copy "tracker" from the data directory of ${trackers.join(', ')}`)];
}

/** The Raft group that a node holds if it announces a port of this name. */
const groupOfPort = new Map([
  ['kv', 'kv'],
  ['chat', 'chat'],
  ['dfs', filesGroup],
]);

/**
 * Infers the groups that a silent node holds. Returns undefined if they are unknown, so it may hold any group.
 * @param earlier the node's record in the previous backup
 */
function groupsOfSilent(
  { ports, serverOf }: SilentNode,
  earlier: SavedNode | undefined,
): readonly string[] | undefined {
  // A node that announces its ports, but no Raft port, holds no group.
  if (ports !== undefined && !ports.includes('raft')) return [];
  const announced = (ports ?? []).flatMap((port) => groupOfPort.get(port) ?? []);
  const groups = [...new Set([...announced, ...serverOf, ...(earlier?.groups ?? [])])];
  // Finding no group is conclusive only if the previous backup recorded the node without groups, and the node does not
  // announce a Raft port now.
  return groups.length === 0 && (earlier === undefined || ports !== undefined) ? undefined : groups;
}

/**
 * Works out what a backup of the `saved` groups lacks. Returns `missing`, which describes each gap to the user, and the
 * `nodes` to record in the manifest.
 *
 * A node that does not respond makes the backup incomplete only if it may hold a group that is not in `saved`. For
 * example, the backup is complete if one of a group's three servers is down, but not if the only file server is down.
 * @param earlier the nodes recorded in the previous backup of this cluster
 */
export function coverageOf(
  { known, silent, unreached }: Census,
  saved: readonly string[],
  earlier: readonly SavedNode[],
) {
  const nodes = new Map(known.map((node) => [node.name, node]));
  // A line for each node whose groups cannot be inferred.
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

  // Find out which node is behind each URL that did not respond, either from its peers or from the previous backup.
  for (const { url, name, problem } of unreached) {
    const before = earlier.find((one) => one.url === url);
    const node = nodes.get(name ?? before?.name ?? '') ?? before;
    if (node !== undefined) nodes.set(node.name, { ...node, url });
    else unknown.push(`any group that only the node at ${url} has; if it is gone, take it out of --node: ${problem}`);
  }

  // Describe each group that some node holds and the backup lacks.
  const all = [...nodes.values()];
  const lacking = [...new Set(all.flatMap(({ groups }) => groups))].filter((group) => !saved.includes(group));
  const missing = lacking.map((group) => {
    const holders = all.filter(({ groups }) => groups.includes(group));
    // `unasked` are the holders that are running but are not in `--node`. `includes` compares by identity, so it
    // skips a holder that is in `--node` and did not respond: the loop above has replaced its record with a copy.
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
