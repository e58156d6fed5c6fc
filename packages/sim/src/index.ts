/**
 * Runs a distributed program in virtual time, with faults that are reproducible from a seed.
 *
 * {@link createWorld} returns a {@link World} with hosts, network and disks. {@link chaos} injects random faults, and
 * {@link assertSeeds} tests many seeds.
 *
 * @module
 */
export { createWorld, type ClockChange, type RestartOptions, type World, type WorldOptions } from './world.ts';
export type { TransportOptions, NetworkControl, PairNames } from './network.ts';
export { type Delay, seededRandom } from './random.ts';
export type { Host, Start } from './host.ts';
export type { CrashKind } from './process.ts';
export type { LinkSettings } from './links.ts';
export type { UntilOptions } from './runner.ts';
export type { StreamSettings } from './streams.ts';
export type { TraceEvent, TraceKind, TraceOptions } from './trace.ts';
export { chaos, faultKinds, type Chaos, type ChaosOptions, type FaultKind } from './chaos.ts';
export {
  checkEvents,
  Findings,
  History,
  type Checker,
  type HistoryOptions,
  type Violation,
  OperationHistory,
  type OngoingOperation,
  type Operation,
} from './history.ts';
export { assertSeeds, runSeeds, type SeedFailure, type SeedOutcome } from './seeds.ts';
export type { SeedsOptions, SeedsReport } from './seeds.ts';
export { TypedMessages, type TypedTransport } from './typed-messages.ts';
export type { DiskControl, DiskFaults, DiskSettings } from './disk.ts';
// The names below have moved to other entry points. They are still exported here for backward compatibility.
export {
  /** @deprecated Import it from `@grp/sim/checkers`. */
  boundedQueues,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  checkLinearizability,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  electionSafety,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  exactlyOnce,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  groupCheckers,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  leaderAppendOnly,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  leaderCompleteness,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  livenessAfterCalm,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  logMatching,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  registerModel,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  stateMachineSafety,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type CalmEvent,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type CommandEvent,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type GroupCheckersOptions,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type GroupDelivery,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type GroupEvent,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type GroupView,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type LinearizabilityOptions,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type LinearizabilityReport,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type LoggedEntry,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type ProgressEvent,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type QueueEvent,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type RaftEvent,
  /** @deprecated Import it from `@grp/sim/checkers`. */
  type SequentialModel,
} from './checkers/index.ts';
export {
  /** @deprecated Import it from `@grp/sim/conformance`. */
  clockConformance,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  ConformanceError,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  diskConformance,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  loggerConformance,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  randomConformance,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  streamsConformance,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  transportConformance,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type ClockFeature,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type DiskFeature,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type Environment,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type LoggedLine,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type LoggerFeature,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type OpenClock,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type OpenDisk,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type OpenLogger,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type OpenRandom,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type OpenStreams,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type OpenTransports,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type RandomFeature,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type StreamsFeature,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type SuiteOptions,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type Supports,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type TestFunction,
  /** @deprecated Import it from `@grp/sim/conformance`. */
  type TransportFeature,
} from './conformance/index.ts';
