// A raft server keeps its id when its directory starts under another node name. So three kinds of text look alike. A plain
// string fits each of these types, but the compiler refuses to pass or compare one as another.

/** The name of a node. */
export type NodeName = string & { readonly '~kind'?: 'node name' };
/** The name of one server and its log. A server whose disk was emptied needs a new id. */
export type ServerId = string & { readonly '~kind'?: 'server id' };
/** The name of the node on which a server began. It never changes, but that node may run another server by now. */
export type FirstNodeName = string & { readonly '~kind'?: 'first node name' };

/** A server that was added later is called by its first node and eight digits: `n4.d36f29c2`. */
export function firstNodeOf(id: ServerId): FirstNodeName {
  return id.replace(/\.[0-9a-f]{8}$/, '');
}

/** A node, and the server that it has said it runs. */
export interface ServerOnNode {
  readonly id: ServerId | null;
  readonly node: NodeName;
}

/** The node that runs a server. If none is known to, the server has probably not moved. */
export function currentNodeOf(id: ServerId, known: readonly (ServerOnNode | undefined)[]): NodeName {
  return known.find((one) => one?.id === id)?.node ?? (firstNodeOf(id) as string);
}

/** The node on which a raft server began, such as `n4` for `n4.d36f29c2`. Its directory may have moved to another one. */
export function nodeOfServer(id: string): string {
  return firstNodeOf(id);
}

/** The Raft group with the metadata of the role `dfs`. Every other group of grp has the name of its role. */
export const filesGroup = 'dfs-meta';

/** The Raft groups of grp's own roles, in the order in which they are shown. */
export const builtInGroups: readonly string[] = ['raft', 'chat', filesGroup, 'kv'];

/** The Raft group of one of grp's own roles; undefined: it has none. */
export function groupOfRole(role: string): string | undefined {
  return builtInGroups.find((group) => roleOfGroup(group) === role);
}

/** The role that keeps a Raft group. */
export function roleOfGroup(group: string): string {
  return group === filesGroup ? 'dfs' : group;
}
