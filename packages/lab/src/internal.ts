// For other packages of grp. These names can change in any release.
export { parsePlan, type Plan, type Step } from './engine/plan.ts';
export { progressCheckers } from './engine/progress.ts';
export type { ServerState, StudyFact } from './engine/study.ts';
export type { LabReport, LeaderSend, WorkerReport } from './gms/levels/divergence.ts';
export { levels, runLevel } from './gms/levels/index.ts';
export { parseRecording, type LabRecording } from './gms/levels/recording.ts';
export { labLessons, runGroupPlan, type Lesson, type LessonReport } from './lessons.ts';
export { MaelstromNode, maelstromWorkloads, type MaelstromNodeOptions } from './maelstrom/index.ts';
export { labScenarios, type LabScenario } from './scenarios.ts';
export { drawSpaceTime, spaceTimeLegend, type Tone } from './spacetime/draw.ts';
export { labStudies } from './studies/index.ts';
export { chapters, type Topic } from './topics.ts';
export { unpackTrace, type PackedTrace } from './trace/pack.ts';
export { lanesOf } from './trace/trace.ts';
export type { Divergence } from './gms/levels/divergence.ts';
