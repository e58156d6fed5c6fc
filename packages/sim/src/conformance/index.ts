/**
 * Conformance tests for implementations of the interfaces of @grp/core: `Clock`, `Disk`, `Logger`, `Random`, `Streams`
 * and `Transport`.
 *
 * @module
 */
export { clockConformance, type ClockFeature, type OpenClock } from './clock.ts';
export { diskConformance, type DiskFeature, type OpenDisk } from './disk.ts';
export { loggerConformance, type LoggedLine, type LoggerFeature, type OpenLogger } from './logger.ts';
export { randomConformance, type OpenRandom, type RandomFeature } from './random.ts';
export { streamsConformance, type OpenStreams, type StreamsExtra, type StreamsFeature } from './streams.ts';
export { transportConformance, type OpenTransports, type TransportFeature } from './transport.ts';
export { ConformanceError } from './suite.ts';
export type { Environment, SuiteOptions, Supports, TestFunction } from './suite.ts';
