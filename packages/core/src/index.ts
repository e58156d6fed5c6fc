/**
 * The interfaces, errors and tools that all packages of grp share.
 *
 * Applications need {@link GrpError}, and {@link jsonCodec} to send values. To write a protocol, implement a
 * {@link Machine}, and run it with {@link drive} on a {@link Transport} and a {@link Clock}.
 *
 * @module
 */
export { silentLogger } from './ports.ts';
export type { AnyLogger, LevelLogger } from './logger.ts';
export type { Address, Aead, ByteStream, Cancel, Clock, Disk, FifoTransport, LogFields, Logger } from './ports.ts';
export type { LogLevel, Millis, NodeId, Random, StreamEnd, StreamHandlers, Streams, Transport } from './ports.ts';
export { formatAddress, type HostPort } from './address.ts';
export { BandwidthMeter, type BandwidthReport, type Traffic } from './bandwidth.ts';
export { jsonCodec, type Codec } from './values.ts';
export { defineConfig, flag, fractional, setting } from './config.ts';
export type { ConfigDefinition, ConfigOf, ConfigRule, ConfigTable, NumberSetting } from './config.ts';
export { Deadlines } from './deadlines.ts';
export { drive, type DriveOptions, type Driver, wake, type Machine, type Wake } from './driver.ts';
export { defineErrors, GrpError, invariant } from './errors.ts';
export type { ErrorDetails, ErrorKind, ErrorText, ErrorTraits, GrpErrorInit } from './errors.ts';
export type { EventName, EventNamed, IterateOptions, Listenable } from './events.ts';
export type { Closable, OpenOptions, WaitOptions } from './edge/handle.ts';
export { Keyring, type KeyringOptions } from './keyring.ts';
export { sanitizeText, type SanitizeOptions } from './text.ts';
export type { Right } from './rights.ts';
export { systemClock, systemRandom } from './system.ts';
export type { ClientListener, ClientPort, ClientService, RefusalReason, Token, TokenCheck } from './edge/access.ts';
export type { TokenRefusal, TokenRight, tokenRights } from './edge/access.ts';
export type { Check } from './edge/checks.ts';
export type { Report } from './edge/guard.ts';
export type { Allowance, BudgetStatus, Shortfall, SizedState } from './edge/sized-state.ts';
