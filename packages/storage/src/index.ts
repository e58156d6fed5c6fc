/**
 * A write-ahead log with hard state and snapshots, for consensus protocols.
 *
 * {@link openLog} opens a {@link Log} on a disk, such as that of `@grp/storage/node`. {@link inspectLog} only reads
 * one.
 *
 * @module
 */
export { BackupDecoder, BackupEncoder, type BackupPart } from './backup-file.ts';
export { logConfig, type LogConfig } from './config.ts';
export type { Log, LogEntries } from './log.ts';
export { inspectLog, openLog, type LogInspection, type OpenLogOptions } from './open-log.ts';
export type { SnapshotReader, Snapshots, SnapshotWriter } from './snapshots.ts';
export type {
  Damage,
  DamageSites,
  Entry,
  IndexRange,
  LogEvent,
  LogPoint,
  LostFiles,
  Recovered,
  SnapshotInfo,
  Ticket,
} from './types.ts';
