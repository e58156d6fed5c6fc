/**
 * A node with all roles of grp, the HTTP API and metrics, as `grp node start` runs it.
 *
 * {@link createNode} returns a {@link Node}. {@link createLogger} makes its logger.
 *
 * @module
 */
export { chatLines, importChat, type ImportedChat } from '@grp/chat-server';
export type { HostEvent, Role, RoleFactory, StopOptions } from '@grp/host';
export type { NodeFaults, NodeState } from '@grp/host/internal';
export type { RaftBackupFacts, RestoreOptions } from '@grp/host/internal/recovery';
export { BackupEncoder } from '@grp/storage';
export { nodeConfig, type NodeConfig } from './config.ts';
export { createLogger, type CountingLogger, type LoggerOptions, type NodeLogger } from './logging.ts';
export { createNode, openKv, serveKvThread, type Node, type OpenKvOptions } from './node.ts';
export type { NodeOptions, RoleName, RoleOptions } from './options.ts';
export { roles, type RoleDefinition, type RoleTable } from './role-table.ts';
export type { NodeStatus } from './status.ts';
