/**
 * The scenarios, lessons and studies that run grp's protocols in `@grp/sim`.
 *
 * {@link simProtocols} lists the protocols that you can simulate, each with its scenarios. {@link labLessons} lists the
 * lessons of `grp lab`. Some of these are studies ({@link labStudies}), which compare several rules on the same events.
 *
 * @module
 */
export type { RunReport } from './engine/run.ts';
export { simProtocols, type ScenarioOptions, type SimProtocol } from './protocols.ts';
export { levels, runLevel, type Level } from './gms/levels/index.ts';
export type { Divergence, LabReport, WorkerReport } from './gms/levels/divergence.ts';
export { parsePlan, type Plan, type Step } from './engine/plan.ts';
export {
  parseRecording,
  type LabRecording,
  levelConditions,
  measureLevel,
  type LevelRates,
} from './gms/levels/recording.ts';
export { labLessons, runGroupPlan, type Lesson, type LessonReport } from './lessons.ts';
export { labScenarios, type LabScenario } from './scenarios.ts';
export type { LabStudy, ServerState, StudyFact, StudyGuess, StudyReport } from './engine/study.ts';
export { labStudies } from './studies/index.ts';
export { chapters, type Chapter, type Topic } from './topics.ts';
export {
  MaelstromNode,
  maelstromWorkloads,
  type MaelstromNodeOptions,
  type MaelstromWorkload,
} from './maelstrom/index.ts';
// The names below have moved to other entries. They are still exported here, so that existing programs keep working.
export {
  /** @deprecated Import it from `@grp/lab/runs`. */
  Accuracy,
  /** @deprecated Import it from `@grp/lab/runs`. */
  Agreement,
  /** @deprecated Import it from `@grp/lab/runs`. */
  chaosKinds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  chaosRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  Completeness,
  /** @deprecated Import it from `@grp/lab/runs`. */
  crashBounds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  createGmsCluster,
  /** @deprecated Import it from `@grp/lab/runs`. */
  createSwimCluster,
  /** @deprecated Import it from `@grp/lab/runs`. */
  dfsChaosKinds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  dfsChaosRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  DfsRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  flappingRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  gmsChaosKinds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  gmsChaosRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  GmsMember,
  /** @deprecated Import it from `@grp/lab/runs`. */
  gmsPort,
  /** @deprecated Import it from `@grp/lab/runs`. */
  GmsRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  Incarnations,
  /** @deprecated Import it from `@grp/lab/runs`. */
  isConverged,
  /** @deprecated Import it from `@grp/lab/runs`. */
  killRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  leaderKillRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  LeaveIsNotDeath,
  /** @deprecated Import it from `@grp/lab/runs`. */
  leaveRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  liveNames,
  /** @deprecated Import it from `@grp/lab/runs`. */
  partitionRaftRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  partitionRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  powerCutRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  Quiet,
  /** @deprecated Import it from `@grp/lab/runs`. */
  raftChaosKinds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  raftChaosRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  RaftRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  smallLimits,
  /** @deprecated Import it from `@grp/lab/runs`. */
  steadyRaftRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  steadyRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  swimPort,
  /** @deprecated Import it from `@grp/lab/runs`. */
  SwimRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  transferRun,
  /** @deprecated Import it from `@grp/lab/runs`. */
  turbulentBounds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type ChaosKind,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type ChaosRunOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type CompletenessBounds,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type DfsChaosKind,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type DfsChaosOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type DfsRunOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type DfsRunReport,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type DfsScenarioOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type FlappingOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type GmsChaosKind,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type GmsClusterOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type GmsRunOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type Observation,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type RaftChaosKind,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type RaftChaosOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type RaftRunOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type RaftRunReport,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type RaftScenarioOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type SwimChecker,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type SwimClusterOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type SwimRunOptions,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type SwimRunReport,
  /** @deprecated Import it from `@grp/lab/runs`. */
  type Violation,
} from './runs.ts';
export {
  /** @deprecated Import it from `@grp/lab/trace`. */
  drawSpaceTime,
  /** @deprecated Import it from `@grp/lab/trace`. */
  exportFormats,
  /** @deprecated Import it from `@grp/lab/trace`. */
  exportTrace,
  /** @deprecated Import it from `@grp/lab/trace`. */
  lanesOf,
  /** @deprecated Import it from `@grp/lab/trace`. */
  mergeRecordings,
  /** @deprecated Import it from `@grp/lab/trace`. */
  parseRecordingFile,
  /** @deprecated Import it from `@grp/lab/trace`. */
  spaceTimeLegend,
  /** @deprecated Import it from `@grp/lab/trace`. */
  traceOfWorld,
  /** @deprecated Import it from `@grp/lab/trace`. */
  unpackTrace,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type DrawOptions,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type ExportFormat,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type LabTrace,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type NodeRecording,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type PackedTrace,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type RecordingHead,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type SpaceTimeEvent,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type Tone,
  /** @deprecated Import it from `@grp/lab/trace`. */
  type ToneLine,
} from './trace/index.ts';
