export { connectRaft, openRaft } from './open-raft.ts';
export type { ConnectRaftOptions, OpenRaftOptions, RaftServer, RaftServerOptions } from './open-raft.ts';
