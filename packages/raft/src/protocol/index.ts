/**
 * The parts of a server, for your own drivers, simulators and tools, and for other packages of grp. Applications use
 * `createRaft`.
 *
 * @module
 */
export type { ClientPayload, Effect, Input, MembershipStep, Refusal, Ticket } from '../effects.ts';
export { answerAsMember, Founding, FoundingMachine, foundingRules } from '../founding.ts';
export type { FoundingPorts, FoundingResult, FoundingAnswer, FoundingEffect } from '../founding.ts';
export type { FoundingInput, FoundingMemory, FoundingOptions, FoundingPeer } from '../founding.ts';
export type { FoundingQuestion, FoundingRound, FoundingRules } from '../founding.ts';
export { GroupLevel } from '../level/group-level.ts';
export type { LeveledState } from '../level/rules.ts';
export { JoiningNetwork } from '../level/joining-network.ts';
export { hasValidLevels, levelEntry, levelInEntry, type LevelFacts, type LevelQuestion } from '../level/rules.ts';
export { MemoryStorage } from '../memory-storage.ts';
export type { Message } from '../messages.ts';
export { movedSteps } from '../node.ts';
export type { PlaintextPhase } from '../network.ts';
export { beginFromSnapshot, goOnAlone, type SnapshotBeginning, type Survival, type Survivor } from '../offline.ts';
export { PeerRequests, wasConnected, type AnswerRequest } from '../peer-requests.ts';
export type { PersistWrite, RaftPeers, RaftStorage } from '../effects.ts';
export type {
  ConfigurationEntry,
  /** @deprecated Use `ConfigurationEntry`. */
  ConfigurationEntry as PlacedConfiguration,
} from './configurations.ts';
export { RaftMachine, type RaftStatus } from './machine.ts';
export type { RaftMachineOptions, Restored } from './state.ts';
export { paperRules, type Rules } from './rules.ts';
export { Replica, type Ended, type ReadEnded, type ReplicaOptions } from '../replica.ts';
export { sessionRules, type SessionRules } from '../state-machine.ts';
export { SessionedStateMachine, type Outcome } from '../state-machine.ts';
export type { Command, Configuration, Entry, HardState, LogIndex, LogPosition } from '../types.ts';
export type { Payload, RoleName, ServerId, SnapshotInfo, Term } from '../types.ts';
export { decodeMessage, encodeMessage } from '../messages.ts';
export { PayloadCodec } from '../payload.ts';
export { isGroupMemory, isPeerFacts, isPeerQuestion } from '../group/facts.ts';
export type { GroupMemory, PeerAnswer, PeerFacts, PeerQuestion, Verdict } from '../group/facts.ts';
export type { GroupAdvice, GroupConflict } from '../group/conflict.ts';
export { forkedMemory } from '../group/identity.ts';
export { GroupKeeper, type KeeperPorts, type Obstacle, type Origin } from '../group/keeper.ts';
export type { RunningServer, Surroundings } from '../group/state.ts';
export { votersMax, votersMin } from '../group/votes.ts';
export { allVoters } from './configurations.ts';
export { checkApply, copyOfResult, describeThrown, errorOfThrown, type Thrown } from '../callbacks.ts';
export { answerLost, raftError } from '../errors.ts';
export { differenceText, type CheckedState } from '../check/rules.ts';
export { Overseer, type OverseenState } from '../overseer.ts';
export { machineOfState, type StateFunctions } from '../state-functions.ts';
export { checkVersioned, valueMachine, type AnswerFormat } from '../value-machine.ts';
export { digestsOfMap, sizedMap } from '../map-state-machine.ts';
export { refuseLoss } from '../lone-server.ts';
export { lossText, type Loss } from '../loss.ts';
export { Budget, budgetOf, memoryCheck, sizedValues } from '../budget.ts';
