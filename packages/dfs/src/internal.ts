// For other packages of grp. These names can change in any release.
export { decodeResults, encodeCommands, type Command } from './meta/commands.ts';
export { withGate, type ClusterGate, type ClusterName } from './nodejs/net/cluster.ts';
