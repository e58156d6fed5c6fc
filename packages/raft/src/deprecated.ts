// These names have moved to `@grp/raft/protocol`. The main entry still exports them, so that existing programs work.
export {
  /** @deprecated Import it from `@grp/raft/protocol`. */
  beginFromSnapshot,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  decodeMessage,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  encodeMessage,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  goOnAlone,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  MemoryStorage,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  paperRules,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  PayloadCodec,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  RaftMachine,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Replica,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  SessionedStateMachine,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  sessionRules,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  wasConnected,
} from './protocol.ts';
export type {
  /** @deprecated Import it from `@grp/raft/protocol`. */
  ClientPayload,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Command,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Effect,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Ended,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Entry,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  HardState,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Input,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  LogPosition,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Message,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Outcome,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Payload,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  PersistWrite,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  RaftMachineOptions,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  RaftPeers,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  RaftStorage,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  ReadEnded,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Refusal,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  ReplicaOptions,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Restored,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Rules,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  SessionRules,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  SnapshotInfo,
  /** @deprecated Import it from `@grp/raft/protocol`. */
  Ticket,
} from './protocol.ts';
