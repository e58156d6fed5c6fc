// The entry points of the package: `openLog` opens a log for writing, and `inspectLog` only reads it.
//
// Both first load the newest snapshot and run recovery (recovery.ts), without changing any of the log's files. If there
// is corruption, `openLog` then lets the caller refuse to continue (`onDamage`). Only after that does it clean up the
// directory and begin a new segment file.
import type { Clock, Disk, Logger, OpenOptions } from '@grp/core';
import {
  checkOptions,
  guardedLogger,
  is,
  openChecks,
  opening,
  reporterOf,
  required,
  type OptionChecks,
} from '@grp/core/internal';
import { diskCheck, folderCheck } from './checks.ts';
import { type LogConfig, logConfig } from './config.ts';
import { LogReader } from './log-reader.ts';
import { createEntries, OpenLog, type Finding, type Log } from './log.ts';
import { RetryingDisk } from './retrying-disk.ts';
import { describe, lostEndFile, recover, type RecoveredLog } from './recovery.ts';
import { SnapshotStore } from './snapshots.ts';
import { StateFile } from './state-file.ts';
import { TailCache } from './tail-cache.ts';

/** The options of `openLog`. */
export interface OpenLogOptions extends OpenOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /**
   * The log's directory, relative to the disk's root (default `log`). Logs in different directories can share a disk.
   */
  readonly folder?: string;
  readonly config?: Partial<LogConfig>;
  /** Whether to lock the disk against other processes (default true). Pass false if you already hold the lock. */
  readonly exclusive?: boolean;
  /** Called if the log is corrupt, before anything on the disk changes. If it throws, `openLog` throws that error. */
  readonly onDamage?: (found: LogInspection) => void | Promise<void>;
}

const optionChecks: OptionChecks<OpenLogOptions> = {
  ...openChecks,
  disk: diskCheck,
  clock: required(is.objectWith('now', 'wakeAt')),
  folder: folderCheck,
  config: is.recordOf(is.anything),
  exclusive: is.boolean,
  onDamage: is.function,
};

/**
 * Opens or creates a log. `recovered` describes the state that was found. If `recovered.damage` is set, the log is
 * corrupt, and it is up to the caller to repair it. See `Damage`.
 *
 * Before it resolves, the call writes the newest entries again, into a new segment, and syncs them. It does so because
 * after a failed sync, the operating system may return bytes that never reached the disk (Rebello et al. 2020, "Can
 * Applications Recover from fsync Failures?").
 * @throws GrpError DISK_LOCKED, DISK_FULL, DISK_IO, STORAGE_NEWER, CONFIG_INVALID
 */
export async function openLog(options: OpenLogOptions): Promise<Log> {
  const checked = checkOptions('openLog', options, optionChecks);
  return opening(checked.signal, () => open(checked));
}

async function open(options: OpenLogOptions): Promise<Log> {
  const { clock, folder = 'log', exclusive = true, onError, onDamage } = options;
  const logger = guardedLogger(options.logger);
  const retrying = new RetryingDisk(options.disk, clock, logger);
  const { disk } = retrying;
  const report = reporterOf({ onError, logger }, 'storage.listener-threw');
  const config = logConfig.resolve(options.config);
  const unlock = exclusive ? await disk.lock() : async (): Promise<void> => {};
  try {
    const finding = await readFolder(disk, folder, logger);
    const inspection = inspectionOf(disk, folder, finding);
    if (inspection.recovered.damage !== undefined) await onDamage?.(inspection);
    await updateLostEndMarker(disk, folder, finding.found);
    await finding.snapshots.tidy(await disk.list(`${folder}/`));
    await finding.state.create();
    const log = new OpenLog({ disk, clock, logger, folder, config }, { ...finding, retrying }, unlock, report);
    await log.begin(finding.found);
    return log;
  } catch (cause) {
    await unlock();
    throw cause;
  }
}

// Creates or removes the marker file, depending on whether the end of the log is lost. See `lostEndFile`.
async function updateLostEndMarker(disk: Disk, folder: string, { sites, isEndMarked }: RecoveredLog): Promise<void> {
  if (sites.isEndLost === isEndMarked) return;
  await (isEndMarked ? disk.remove(lostEndFile(folder)) : disk.append(lostEndFile(folder), new Uint8Array(0)));
  await disk.syncDirectory(folder);
}

/** A read-only view of a log on disk. */
export interface LogInspection extends Pick<Log, 'entries' | 'recovered' | 'damageSites' | 'lostLast'> {
  readonly snapshots: Pick<SnapshotStore, 'latest' | 'open'>;
}

/**
 * Reads a log without locking or changing it. This also works while another process is writing to the log, but the end
 * of the log may then look incomplete.
 * @throws GrpError DISK_IO, STORAGE_NEWER
 */
export async function inspectLog(options: Pick<OpenLogOptions, 'disk' | 'logger' | 'folder'>): Promise<LogInspection> {
  const checks = { disk: diskCheck, folder: folderCheck, logger: openChecks.logger };
  const { disk, folder = 'log', logger } = checkOptions('inspectLog', options, checks);
  return inspectionOf(disk, folder, await readFolder(disk, folder, guardedLogger(logger)));
}

function inspectionOf(disk: Disk, folder: string, { found, snapshots }: Finding): LogInspection {
  const { image, sites } = found;
  const entries = createEntries(image, new TailCache(0), new LogReader(disk, folder, image), () => {});
  return {
    recovered: describe(image, snapshots.latest),
    damageSites: sites,
    lostLast: image.lostLast,
    snapshots,
    entries,
  };
}

async function readFolder(disk: Disk, folder: string, logger: Logger): Promise<Finding> {
  const snapshots = new SnapshotStore(disk, folder);
  await snapshots.load(await disk.list(`${folder}/`), logger);
  const state = new StateFile(disk, folder);
  const snapshot = { info: snapshots.latest, lost: snapshots.lostIndex, damaged: snapshots.damagedFiles };
  const found = await recover({ disk, folder, logger, state, snapshot });
  return { found, snapshots, state };
}
