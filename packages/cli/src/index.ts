/**
 * Runs local clusters from a program, for example in tests.
 *
 * {@link bringUp} and {@link bringDown} start and stop a cluster, and {@link NodeClient} calls the HTTP API of a node.
 *
 * @module
 */
export { bringUp, type UpOptions, type UpProgress } from './commands/cluster/up.ts';
export {
  bringDown,
  heal,
  killNode,
  partition,
  pauseNode,
  restartNode,
  resumeNode,
  type ClusterDocument,
  type DownOptions,
  type NodeState,
  type ObservedNode,
  type PartitionResult,
  type RestartOptions,
} from './commands/cluster/control.ts';
export { NodeClient } from './client/http-client.ts';
export type { NodeClientOptions, NodeEvent } from './client/http-client.ts';
