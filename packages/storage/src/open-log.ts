// Opens a log, or only reads it: finds what is on the disk, and checks it before anything changes.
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
} from '@grp/core/edge';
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
  /** The directory below the disk's root (default `log`). Several logs can share a disk in different directories. */
  readonly folder?: string;
  readonly config?: Partial<LogConfig>;
  /** Locks the disk, so that no other process opens it (default true). Use false if the caller has the lock. */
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
  exclusive: is.flag,
  onDamage: is.function,
};

/**
 * Opens or creates a log. `recovered` contains its state. If it has `damage`, nothing was repaired or removed. Resolves
 * when the newest entries were synced again in a new segment, because after a failed sync the system may return bytes
 * that are not on disk (Rebello et al. 2020).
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
    const finding = await find(disk, folder, logger);
    const inspection = inspectionOf(disk, folder, finding);
    if (inspection.recovered.damage !== undefined) await onDamage?.(inspection);
    await markEnd(disk, folder, finding.found);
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

async function markEnd(disk: Disk, folder: string, { sites, isEndMarked }: RecoveredLog): Promise<void> {
  if (sites.isEndLost === isEndMarked) return;
  await (isEndMarked ? disk.remove(lostEndFile(folder)) : disk.append(lostEndFile(folder), new Uint8Array(0)));
  await disk.syncDirectory(folder);
}

/** The contents of a log on disk. */
export interface LogInspection extends Pick<Log, 'entries' | 'recovered' | 'damageSites' | 'lostLast'> {
  readonly snapshots: Pick<SnapshotStore, 'latest' | 'open'>;
}

/**
 * Reads a log without locking or changing it, even while another process writes. Then its end may look incomplete.
 * @throws GrpError DISK_IO, STORAGE_NEWER
 */
export async function inspectLog(options: Pick<OpenLogOptions, 'disk' | 'logger' | 'folder'>): Promise<LogInspection> {
  // The options of `openLog` can be passed as they are.
  const checks = { ...optionChecks, clock: is.anything };
  const { disk, folder = 'log', logger } = checkOptions('inspectLog', options, checks);
  return inspectionOf(disk, folder, await find(disk, folder, guardedLogger(logger)));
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

async function find(disk: Disk, folder: string, logger: Logger): Promise<Finding> {
  const snapshots = new SnapshotStore(disk, folder);
  await snapshots.load(await disk.list(`${folder}/`), logger);
  const state = new StateFile(disk, folder);
  const snapshot = { info: snapshots.latest, lost: snapshots.lostIndex, damaged: snapshots.damagedFiles };
  const found = await recover({ disk, folder, logger, state, snapshot });
  return { found, snapshots, state };
}
