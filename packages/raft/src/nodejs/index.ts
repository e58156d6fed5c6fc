/**
 * Opens a Raft server or client on the sockets and disks of Node.js.
 *
 * {@link openRaft} starts a {@link RaftServer} with your state machine, and {@link connectRaft} connects a client.
 *
 * @module
 */
export { connectRaft, openRaft } from './open-raft.ts';
export type { ConnectRaftOptions, OpenRaftOptions, RaftServer, RaftServerOptions } from './open-raft.ts';
