/**
 * Checkers that search the recorded events of a run for violated guarantees. They cover group communication, Raft,
 * linearizability, liveness and queue limits.
 *
 * @module
 */
export { boundedQueues, type QueueEvent } from './bounded-queues.ts';
export { groupCheckers, type GroupCheckersOptions } from './group.ts';
export type { GroupDelivery, GroupEvent, GroupView } from './group-history.ts';
export { livenessAfterCalm, type CalmEvent, type ProgressEvent } from './liveness.ts';
export {
  checkLinearizability,
  registerModel,
  type LinearizabilityOptions,
  type LinearizabilityReport,
  type SequentialModel,
} from './linearizability.ts';
export { electionSafety, exactlyOnce, leaderAppendOnly } from './raft.ts';
export { leaderCompleteness, logMatching, stateMachineSafety } from './raft.ts';
export type { CommandEvent, LoggedEntry, RaftEvent } from './raft.ts';
