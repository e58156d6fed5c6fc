/**
 * The part of the main entry that needs no Node.js, which is all that a browser gets.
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
export { createRaft } from './server/node.ts';
export type { Raft, RaftEvent, RaftOptions, RaftPorts } from './server/api.ts';
export type { TransferOptions } from './checks.ts';
export type { WaitOptions } from './server/node.ts';
export type { ProposeOptions, ReadOptions } from './server/api.ts';
export type { RaftStatus } from './protocol/machine.ts';
export type {
  DatabaseMembers,
  DatabaseStateMachine,
  PiecePlace,
  SnapshotPieces,
  StateMachine,
  TypedStateMachine,
  VersionedStateMachine,
} from './state/state-machine.ts';
export { typedStateMachine } from './state/value-machine.ts';
export type { Configuration, LogIndex, RoleName, ServerId, Term } from './protocol/types.ts';
export type { StateMemory } from './managed/budget.ts';
export type { NotReady } from './managed/readiness.ts';
