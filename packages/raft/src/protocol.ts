/**
 * The parts of a server, for your own drivers, simulators and tools. Applications use `createRaft`.
 *
 * @module
 */
export type { ClientPayload, Effect, Input, MembershipStep, Refusal, Ticket } from './protocol/effects.ts';
export { MemoryStorage } from './server/memory-storage.ts';
export type { Message } from './protocol/messages.ts';
export { PeerRequests, type AnswerRequest } from './network/peer-requests.ts';
export type { PersistWrite, RaftPeers, RaftStorage } from './protocol/effects.ts';
export type { ConfigurationEntry } from './protocol/configurations.ts';
export { RaftMachine, type RaftStatus } from './protocol/machine.ts';
export type { RaftMachineOptions, Restored } from './protocol/state.ts';
export type { Rules } from './protocol/rules.ts';
export { Replica, type Ended, type ReadEnded, type ReplicaOptions } from './server/replica.ts';
export type { SessionRules } from './state/sessions.ts';
export { SessionedStateMachine, type Outcome } from './state/state-machine.ts';
export type { Command, Configuration, Entry, HardState, LogIndex, LogPosition } from './protocol/types.ts';
export type { Payload, RoleName, ServerId, SnapshotInfo, Term } from './protocol/types.ts';
export { PayloadCodec } from './protocol/payload.ts';
export type { StateFunctions } from './state/state-functions.ts';
