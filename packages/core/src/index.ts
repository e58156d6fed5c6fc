/**
 * The interfaces, errors and tools that all packages of grp share.
 *
 * Applications need {@link GrpError}, and {@link jsonCodec} to send values. To write a protocol, implement a
 * {@link Machine}, and run it with {@link drive} on a {@link Transport} and a {@link Clock}.
 *
 * @module
 */
export { silentLogger } from './ports.ts';
export { loggerOf, type AnyLogger, type LevelLogger } from './logger.ts';
export type { Address, Aead, ByteStream, Cancel, Clock, Disk, FifoTransport, LogFields, Logger } from './ports.ts';
export type { LogLevel, Millis, NodeId, Random, StreamEnd, StreamHandlers, Streams, Transport } from './ports.ts';
export { formatAddress, parseAddress, tryParseAddress, type HostPort } from './address.ts';
export { nodeOfServer } from './server-id.ts';
export { BandwidthMeter, type BandwidthReport, type Traffic } from './bandwidth.ts';
export { problemOf } from './values.ts';
export { jsonCodec, type Codec, defined, isRecord, parseRecord, systemErrorCode, unlessMissing } from './values.ts';
export { defineConfig, flag, fractional, setting } from './config.ts';
export type { ConfigDefinition, ConfigOf, ConfigRule, ConfigTable, NumberSetting } from './config.ts';
export { Deadlines, sleep } from './deadlines.ts';
export { drive, type DriveOptions, type Driver, wake, type Machine, type Wake } from './driver.ts';
export { causeText, defineErrors, exitCodes, GrpError, httpStatuses, invariant, InvariantError } from './errors.ts';
export { listText, plural, shellWord } from './errors.ts';
export type { ErrorDetails, ErrorKind, ErrorText, ErrorTraits, GrpErrorInit } from './errors.ts';
export { Events, type EventName, type EventNamed, type IterateOptions, type Listenable } from './events.ts';
export type { Closable, OpenOptions, WaitOptions } from './edge/handle.ts';
export { decideFounding, foundingPatienceMs, foundingQuietMs } from './founding.ts';
export type { FoundingCandidate, FoundingDecision, FoundingSituation } from './founding.ts';
export { failoverDefaults, FailoverMachine } from './failover.ts';
export type { FailoverEffect, FailoverInput, FailoverOptions, FailoverTimings, GivenUp, Setback } from './failover.ts';
export { FailoverBackoff, type FailoverBackoffOptions } from './failover.ts';
export { callServers, isSetback, type FailoverAttempt, type FailoverCallOptions } from './failover.ts';
export { FailoverServers, type FailoverServersOptions } from './failover.ts';
export { freeMemory } from './wire/bytes.ts';
export { Keyring, type KeyringOptions } from './keyring.ts';
export { sanitizeText, type SanitizeOptions } from './text.ts';
export { decodeText, TextLines, type TextLine, type TextLinesOptions } from './decoding.ts';
export { isGranted, type Grants, type Right } from './rights.ts';
export { below, chance, fraction, pick, sample, shuffle } from './random.ts';
export { systemClock, systemRandom } from './system.ts';
