// The names of Raft servers, of the nodes that run them, and of grp's built-in Raft groups.
//
// A server is named after the node on which it was created, but keeps its id if its data directory is later started
// under another node name. So a node's name, a server's id and the name of the server's first node often look the same,
// but mean different things. Each has its own type below. A plain string is assignable to all three, but the compiler
// rejects passing or comparing one of them as another.

/** The name of a node. */
export type NodeName = string & { readonly '~kind'?: 'node name' };
/** The name of one server and its log. A server whose disk was emptied needs a new id. */
export type ServerId = string & { readonly '~kind'?: 'server id' };
/** The name of the node on which a server began. It never changes, but that node may run another server by now. */
export type FirstNodeName = string & { readonly '~kind'?: 'first node name' };

/**
 * Returns the name of the node on which the server was created. The id of a server that was added to an existing group
 * is that name followed by eight hex digits, such as `n4.d36f29c2`.
 */
export function firstNodeOf(id: ServerId): FirstNodeName {
  return id.replace(/\.[0-9a-f]{8}$/, '');
}

/** A node, and the server that it has reported running. */
export interface ServerOnNode {
  readonly id: ServerId | null;
  readonly node: NodeName;
}

/**
 * Returns the node that runs the server. If `known` has no entry for it, assumes that it is still on its first node.
 */
export function currentNodeOf(id: ServerId, known: readonly (ServerOnNode | undefined)[]): NodeName {
  return known.find((one) => one?.id === id)?.node ?? (firstNodeOf(id) as string);
}

/**
 * Returns the name of the node on which a Raft server was created, such as `n4` for `n4.d36f29c2`. The server's data
 * directory may have moved to another node since.
 */
export function nodeOfServer(id: string): string {
  return firstNodeOf(id);
}

/** The Raft group with the metadata of the role `dfs`. Every other group of grp has the name of its role. */
export const filesGroup = 'dfs-meta';

/** The Raft groups of grp's own roles, in the order in which they are shown. */
export const builtInGroups: readonly string[] = ['raft', 'chat', filesGroup, 'kv'];

/** Returns the Raft group of a built-in role, or undefined if the role has none. */
export function groupOfRole(role: string): string | undefined {
  return builtInGroups.find((group) => roleOfGroup(group) === role);
}

/** Returns the role that runs a Raft group. */
export function roleOfGroup(group: string): string {
  return group === filesGroup ? 'dfs' : group;
}
