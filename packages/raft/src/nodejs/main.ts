/**
 * Raft consensus for your own state machine.
 *
 * {@link openRaft} starts a {@link RaftServer} with your {@link TypedStateMachine}, and {@link connectRaft} connects a
 * {@link RaftClient}. {@link restoreRaft} and {@link recoverRaft} begin a new group if the majority is lost. In a
 * browser, use {@link createRaft}, which runs a {@link StateMachine} for bytes on your own network, disk and clock.
 *
 * @module
 */
export * from '../index.ts';
export { connectRaft } from './connect-raft.ts';
export { openRaft } from './open-raft.ts';
export { recoverRaft, restoreRaft } from './program-recovery.ts';
export type { ConnectRaftOptions } from './connect-raft.ts';
export type { OpenRaftOptions } from './program-options.ts';
export type { RaftServer } from './open-raft.ts';
export type { RaftBackup, RaftRemains, RecoverRaftOptions, RestoreRaftOptions } from './program-recovery.ts';
