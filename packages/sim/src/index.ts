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
export type { Delay } from './random.ts';
export type { Host, Start } from './host.ts';
export type { CrashKind } from './process.ts';
export type { LinkSettings } from './links.ts';
export type { UntilOptions } from './runner.ts';
export type { StreamSettings } from './streams.ts';
export type { TraceEvent, TraceKind, TraceOptions } from './trace.ts';
export { chaos, faultKinds, type Chaos, type ChaosOptions, type FaultKind } from './chaos.ts';
export {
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
