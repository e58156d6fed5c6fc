/**
 * Runs of SWIM in the simulator. `simProtocols` of `@grp/lab` has the scenarios of all protocols.
 *
 * @module
 */
export type { CompletenessBounds } from './swim/checkers.ts';
export type { SwimRunOptions, SwimRunReport } from './swim/run.ts';
export { chaosRun, killRun } from './swim/scenarios.ts';
export type { ChaosKind, ChaosRunOptions } from './swim/scenarios.ts';
export type { Observation, SwimClusterOptions } from './swim/cluster.ts';
export type { ScenarioOptions as DfsScenarioOptions, ScenarioOptions as RaftScenarioOptions } from './protocols.ts';
