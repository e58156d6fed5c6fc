/**
 * A node with all roles of grp, the HTTP API and metrics, as `grp node start` runs it.
 *
 * {@link createNode} returns a {@link Node}. {@link createLogger} makes its logger.
 *
 * @module
 */
export { chatLines, importChat, type ImportedChat } from '@grp/chat-server';
export { provePeer, type PeerRequest } from '@grp/console-server';
export { isRoleFactory, type HostEvent, type Role, type RoleFactory, type StopOptions } from '@grp/host';
export {
  httpOffset,
  keyFingerprint,
  parseKey,
  readKeyFile,
  readTokenFile,
  type FaultChange,
  type NodeFaults,
  type NodeState,
} from '@grp/host/internal';
export {
  backupParts,
  checkBackup,
  checkedBackup,
  raftFactsOf,
  readBackup,
  recoveryError,
  type ContinuedGroup,
  type ForkedGroups,
  type ForkOptions,
  type GoOnOptions,
  type LoggedEntry,
  type LoggedGroup,
  type RaftBackupFacts,
  type RestoredGroup,
  type RestoreOptions,
  type SurvivorFacts,
} from '@grp/host/recovery';
export { BackupEncoder } from '@grp/storage';
export { nodeConfig, type NodeConfig } from './config.ts';
export { createLogger, type CountingLogger, type LoggerOptions, type NodeLogger } from './logging.ts';
export { createNode, openKv, serveKvThread, type Node, type OpenKvOptions } from './node.ts';
export type { NodeOptions, RoleName, RoleOptions } from './options.ts';
export { forkGroups, goOnFromSurvivor, readRaftLog, restoreGroup, setAside } from './recovery.ts';
export { roles, type RoleDefinition, type RoleTable } from './role-table.ts';
export type { NodeStatus } from './status.ts';
