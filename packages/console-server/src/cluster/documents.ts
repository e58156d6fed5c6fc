/**
 * The "documents" that make up a node's report: the name of each, and the HTTP route that returns it. If the node does
 * not run a role, that role's routes and documents are missing.
 */
export const ownPaths: Readonly<Record<string, string>> = {
  'node.status': '/v1/node/status',
  'node.recording': '/v1/cluster/self/recording',
  'swim.members': '/v1/swim/members',
  'swim.bandwidth': '/v1/swim/bandwidth',
  'swim.health': '/v1/swim/health',
  'gms.view': '/v1/gms/view',
  'gms.workers': '/v1/gms/workers',
  'raft.status raft': '/v1/raft/status?group=raft',
  'raft.status chat': '/v1/raft/status?group=chat',
  'raft.status dfs-meta': '/v1/raft/status?group=dfs-meta',
  'raft.status kv': '/v1/raft/status?group=kv',
  'tracker.groups': '/v1/tracker/groups',
  'tracker.metrics': '/v1/tracker/metrics',
  'dfs.store': '/v1/dfs/store?limit=1',
};
