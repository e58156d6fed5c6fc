/**
 * Opens a Raft server or client that uses the sockets and the file system of Node.js.
 *
 * {@link openRaft} starts a {@link RaftServer} with your state machine, and {@link connectRaft} connects a client.
 * {@link restoreRaft} and {@link recoverRaft} begin a new group if the majority is lost.
 *
 * @module
 */
export { connectRaft, type ConnectRaftOptions } from './connect-raft.ts';
export { openRaft, type RaftServer } from './open-raft.ts';
export type { OpenRaftOptions } from './program-options.ts';
export { recoverRaft, restoreRaft } from './program-recovery.ts';
export type { RaftBackup, RaftRemains, RecoverRaftOptions, RestoreRaftOptions } from './program-recovery.ts';
