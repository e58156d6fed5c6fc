/**
 * Functions and classes that run a single protocol (SWIM, Raft, the multicast group or the file store) in the
 * simulator, and checkers that verify its guarantees.
 *
 * @module
 */
export { Accuracy, Agreement, Completeness, Incarnations, LeaveIsNotDeath, Quiet } from './swim/checkers.ts';
export { crashBounds, turbulentBounds } from './swim/checkers.ts';
export type { CompletenessBounds, SwimChecker, Violation } from './swim/checkers.ts';
export { SwimRun, type SwimRunOptions, type SwimRunReport } from './swim/run.ts';
export { chaosKinds, chaosRun, flappingRun, killRun, leaveRun } from './swim/scenarios.ts';
export { partitionRun, steadyRun } from './swim/scenarios.ts';
export type { ChaosKind, ChaosRunOptions, FlappingOptions } from './swim/scenarios.ts';
export {
  createSwimCluster,
  isConverged,
  liveNames,
  type Observation,
  type SwimClusterOptions,
} from './swim/cluster.ts';
export { swimPort } from './swim/cluster.ts';
export { raftChaosKinds, raftChaosRun, type RaftChaosKind, type RaftChaosOptions } from './raft/chaos.ts';
export { RaftRun, smallLimits, type RaftRunOptions, type RaftRunReport } from './raft/run.ts';
export { leaderKillRun, partitionRaftRun, powerCutRun, steadyRaftRun, transferRun } from './raft/scenarios.ts';
export { createGmsCluster, gmsPort, GmsMember, type GmsClusterOptions } from './gms/cluster.ts';
export { gmsChaosKinds, gmsChaosRun, GmsRun, type GmsChaosKind, type GmsRunOptions } from './gms/run.ts';
export { dfsChaosKinds, dfsChaosRun, type DfsChaosKind, type DfsChaosOptions } from './dfs/chaos.ts';
export { DfsRun, type DfsRunOptions, type DfsRunReport } from './dfs/run.ts';
export type { ScenarioOptions as DfsScenarioOptions, ScenarioOptions as RaftScenarioOptions } from './protocols.ts';
