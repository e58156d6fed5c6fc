/**
 * The parts of a server, for your own drivers, simulators and tools, and for other packages of grp. Applications use
 * `createRaft`.
 *
 * @module
 */
export type { ClientPayload, Effect, Input, MembershipStep, Refusal, Ticket } from './protocol/effects.ts';
export { answerAsMember, Founding, FoundingMachine, foundingRules } from './managed/founding.ts';
export type { FoundingPorts, FoundingResult, FoundingAnswer, FoundingEffect } from './managed/founding.ts';
export type { FoundingInput, FoundingMemory, FoundingOptions, FoundingPeer } from './managed/founding.ts';
export type { FoundingQuestion, FoundingRound, FoundingRules } from './managed/founding.ts';
export { GroupLevel } from './managed/level/group-level.ts';
export type { LeveledState, LevelFacts, LevelQuestion } from './managed/level/rules.ts';
export { hasValidLevels, levelEntry, levelInEntry } from './managed/level/rules.ts';
export { MemoryStorage } from './server/memory-storage.ts';
export type { Message } from './protocol/messages.ts';
export {
  beginFromSnapshot,
  goOnAlone,
  type SnapshotBeginning,
  type Survival,
  type Survivor,
} from './server/offline.ts';
export { PeerRequests, wasConnected, type AnswerRequest } from './network/peer-requests.ts';
export type { PersistWrite, RaftPeers, RaftStorage } from './protocol/effects.ts';
export type { ConfigurationEntry } from './protocol/configurations.ts';
export { RaftMachine, type RaftStatus } from './protocol/machine.ts';
export type { RaftMachineOptions, Restored } from './protocol/state.ts';
export { paperRules, type Rules } from './protocol/rules.ts';
export { Replica, type Ended, type ReadEnded, type ReplicaOptions } from './server/replica.ts';
export { sessionRules, type SessionRules } from './state/sessions.ts';
export { SessionedStateMachine, type Outcome } from './state/state-machine.ts';
export type { Command, Configuration, Entry, HardState, LogIndex, LogPosition } from './protocol/types.ts';
export type { Payload, RoleName, ServerId, SnapshotInfo, Term } from './protocol/types.ts';
export { decodeMessage, encodeMessage } from './protocol/messages.ts';
export { PayloadCodec } from './protocol/payload.ts';
export { isGroupMemory, isPeerFacts, isPeerQuestion } from './managed/group/facts.ts';
export type { GroupMemory, PeerAnswer, PeerFacts, PeerQuestion, Verdict } from './managed/group/facts.ts';
export type { GroupAdvice, GroupConflict } from './managed/group/conflict.ts';
export { forkedMemory } from './managed/group/identity.ts';
export { GroupManager, type ManagerPorts, type Origin } from './managed/group/manager.ts';
export type { RunningServer, Surroundings } from './managed/group/state.ts';
export { votersMax, votersMin } from './managed/group/votes.ts';
export { allVoters } from './protocol/configurations.ts';
export { checkApply, copyOfResult, describeThrown, errorOfThrown, type Thrown } from './state/callbacks.ts';
export { answerLost, raftError } from './errors.ts';
export { differenceText, type CheckedState } from './managed/check/rules.ts';
export { ReplicaConsistency, type ConsistentState } from './managed/consistency.ts';
export { machineOfState, type StateFunctions } from './state/state-functions.ts';
export { checkVersioned, valueMachine, type AnswerFormat } from './state/value-machine.ts';
export { digestsOfMap, sizedMap } from './state/map-state-machine.ts';
export { refuseLoss } from './server/lone-server.ts';
export { lossText, type Loss } from './server/loss.ts';
export { Budget, budgetOf, memoryCheck, sizedValues } from './managed/budget.ts';
