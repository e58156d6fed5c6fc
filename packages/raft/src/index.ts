/**
 * Raft consensus for your own state machine. In Node.js, open a server or a client with `@grp/raft/node`.
 *
 * You write a {@link TypedStateMachine} for values, or a {@link StateMachine} for bytes. {@link Raft} is a server, and
 * {@link RaftClient} a client. {@link createRaft} runs a server on your own network, disk and clock.
 *
 * @module
 */
export { RaftClient } from './client/client.ts';
export type {
  ClientReadOptions,
  RaftClientEvent,
  RaftClientOptions,
  RaftClientPorts,
  RequestOptions,
} from './client/client.ts';
export type { ReplicaDifference, Verification } from './managed/check/rules.ts';
export type { Versions } from './managed/level/group-version.ts';
export { raftConfig, raftPresets, type RaftConfig, type RaftPreset } from './config.ts';
export type { MembershipStep } from './protocol/effects.ts';
export { MapStateMachine, type MapAnswer, type MapCommand } from './state/map-state-machine.ts';
export { decodeMapAnswer, decodeMapCommand, encodeMapCommand } from './state/map-state-machine.ts';
export { RaftNetwork } from './network/network.ts';
export { createRaft, type Raft, type RaftEvent, type RaftOptions, type RaftPorts } from './server/node.ts';
export type { ProposeOptions, ReadOptions, WaitOptions } from './server/node.ts';
export type { RaftStatus } from './protocol/machine.ts';
export type {
  PiecePlace,
  SnapshotPieces,
  StateMachine,
  TypedStateMachine,
  VersionedStateMachine,
} from './state/state-machine.ts';
export { typedStateMachine } from './state/value-machine.ts';
export type { Configuration, LogIndex, RoleName, ServerId, Term } from './protocol/types.ts';

// Names that this entry keeps for released programs.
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
export type { StateMemory } from './managed/budget.ts';
