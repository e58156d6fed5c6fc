export { BackupDecoder, BackupEncoder, backupPartBytesMax, backupVersion, type BackupPart } from './backup-file.ts';
export { openBlobs, type BlobReader, type Blobs, type BlobWriter, type OpenBlobsOptions } from './blobs.ts';
export { hardStateBytesMax, logConfig, type LogConfig } from './config.ts';
export { type Log, type LogEntries, inspectLog, openLog, type LogInspection, type OpenLogOptions } from './log.ts';
export type { SnapshotReader, Snapshots, SnapshotWriter } from './snapshots.ts';
export type { Damage, Entry, IndexRange, LogEvent, LogPoint, Recovered, SnapshotInfo, Ticket } from './types.ts';
export { newestLevel } from './container.ts';
