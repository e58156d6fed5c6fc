// Monitors the disks that hold a node's data, so that the node's status shows a full, failing or slow disk.
//
// Every `diskCheckMs`, `DataDisk` measures the free space and writes and syncs a small file. It does so in the data
// directory and in each of its volumes, which are subdirectories that may be on other disks (see layout.ts). The
// results are combined into one state:
// - `ok`: writes succeed and there is enough space. If writes are slow, the node still gets a warning.
// - `low`: the free space is below `diskLowBytes`. The node gets a warning.
// - `full`: the free space is below `diskFullBytes`, or the check failed for lack of space. The node is not ready.
// - `failing`: the check failed for another reason, or has been hanging for `diskCheckMs`. The node is not ready.
//
// The state recovers by itself as soon as a later check has a better result.
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cancel, Clock, Logger } from '@grp/core';
import { problemOf, systemErrorCode } from '@grp/core/internal';
import type { HostConfig } from '../config.ts';
import type { Impaired } from '../health/codes.ts';
import { isFull, type DataDir } from './data-dir.ts';

type DiskState = 'ok' | 'low' | 'full' | 'failing';

/**
 * The state of the data disk, as `/v1/node/status` shows it. With several disks, the sizes are those of the fullest.
 */
export interface DiskStatus {
  readonly state: DiskState;
  /** The size of the disk. */
  readonly bytes: number;
  /** The free space that this process may use. */
  readonly freeBytes: number;
  /** Why the state is not `ok`. */
  readonly problem?: string;
  /** The data directory. */
  readonly folder?: string;
}

interface Measured {
  readonly bytes: number;
  readonly freeBytes: number;
}

/** Measures the free space on the disk of `folder`, and tests a write there. Tests can substitute a fake. */
export type CheckDisk = (folder: string) => Promise<Measured>;

interface DataDiskParts {
  readonly dataDir: DataDir;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: Pick<HostConfig, 'diskCheckMs' | 'diskLowBytes' | 'diskFullBytes'>;
  readonly check?: CheckDisk;
}

const checkFile = 'disk-check';
/** The thresholds for `low` and `full` are capped at these fractions of the disk's size, to suit small disks. */
const lowShare = 0.1;
const fullShare = 0.01;
/** A disk is reported as slow if `slowChecks` consecutive checks each take at least `slowMs`. */
const slowChecks = 3;
const slowMs = 500;

/** Monitors a data directory and its volumes, from `watch` until `stop`. */
export class DataDisk {
  readonly #parts: DataDiskParts;
  readonly #check: CheckDisk;
  readonly #folders: readonly string[];
  /** The space on the fullest disk, as of the last successful check. The initial sizes of 0 give the state `ok`. */
  #measured: Measured & { readonly folder: string };
  /** The directory that is being checked, or was checked last. */
  #currentFolder = '';
  /** Why the last check failed. A successful check clears it. */
  #failure: { readonly folder: string; readonly cause: unknown } | undefined;
  #checking: Promise<void> | undefined;
  /** When the check of `#currentFolder` began. Undefined while no check is running. */
  #checkingSince: number | undefined;
  /** For each of the last `slowChecks` successful checks, how long its slowest directory took. */
  #tookMs: readonly number[] = [];
  /** The directory that was slowest in the last successful check. */
  #slowestFolder = '';
  #loggedState: DiskState = 'ok';
  #cancelTimer: Cancel = () => {};
  #isStopped = false;

  constructor(parts: DataDiskParts) {
    this.#parts = parts;
    this.#check = parts.check ?? checkDisk;
    const { folder, volumes = [] } = parts.dataDir;
    this.#folders = [folder, ...volumes];
    this.#measured = { folder, bytes: 0, freeBytes: 0 };
  }

  status(): DiskStatus {
    const { bytes, freeBytes } = this.#measured;
    return { ...this.#currentState(), bytes, freeBytes, folder: this.#parts.dataDir.folder };
  }

  /** If the disk is full or failing, returns the problem and its remedy. Otherwise, returns undefined. */
  problem(): string | undefined {
    const { state, problem } = this.#currentState();
    if (state === 'full') return `${problem}; free some space, or use a larger disk`;
    return state === 'failing' ? `${problem}; check this disk` : undefined;
  }

  /** Returns a warning if the disk is low on space or slow. Neither keeps the node from being ready. */
  warning(): Impaired | undefined {
    const { state, problem = '' } = this.#currentState();
    if (state === 'low') return { code: 'disk-low', reason: problem };
    // Use the fastest of the recent checks, so that a single slow write causes no warning.
    const tookMs = Math.min(...this.#tookMs);
    if (state !== 'ok' || this.#tookMs.length < slowChecks || tookMs < slowMs) return undefined;
    const reason = `each write to ${this.#slowestFolder} takes ${Math.round(tookMs)} ms or more`;
    return { code: 'disk-slow', reason };
  }

  /** Checks the disks now and then every `diskCheckMs`, until `stop`. No check starts while another is running. */
  watch(): void {
    const { clock, config } = this.#parts;
    if (this.#checkingSince === undefined) this.#checking = this.#checkNow();
    this.#cancelTimer = clock.wakeAt(clock.now() + config.diskCheckMs, () => {
      // A check that hangs never gets to log its result, so look at the state here too.
      this.#logStateChange();
      this.watch();
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelTimer();
    // Wait for a running check, which could otherwise create its file after the directory has been released.
    await this.#checking;
    for (const folder of this.#folders) await rm(join(folder, checkFile), { force: true });
  }

  /** Checks the directories one after another. The first failure ends the check, and keeps the old measurements. */
  async #checkNow(): Promise<void> {
    const { clock } = this.#parts;
    try {
      const results = [];
      for (const folder of this.#folders) {
        this.#currentFolder = folder;
        this.#checkingSince = clock.now();
        results.push({ ...(await this.#check(folder)), folder, tookMs: clock.now() - this.#checkingSince });
      }

      const slowest = results.reduce((a, b) => (b.tookMs > a.tookMs ? b : a));
      this.#measured = results.reduce((a, b) => (this.#headroom(b) < this.#headroom(a) ? b : a));
      this.#tookMs = [...this.#tookMs, slowest.tookMs].slice(-slowChecks);
      this.#slowestFolder = slowest.folder;
      this.#failure = undefined;
    } catch (cause) {
      // Running out of file descriptors says nothing about the disk, and the node has a separate warning for it.
      if (!['EMFILE', 'ENFILE'].includes(systemErrorCode(cause) ?? '')) {
        this.#failure = { folder: this.#currentFolder, cause };
      }
    }
    this.#checkingSince = undefined;
    if (!this.#isStopped) this.#logStateChange();
  }

  /**
   * Returns the free space as a multiple of the threshold for `low`, which makes disks of different sizes comparable. A
   * result below 1 means `low`, and -1 means `full`.
   */
  #headroom({ bytes, freeBytes }: Measured): number {
    const { config } = this.#parts;
    if (freeBytes < Math.min(config.diskFullBytes, bytes * fullShare)) return -1;
    const lowBytes = Math.min(config.diskLowBytes, bytes * lowShare);
    return lowBytes === 0 ? Infinity : freeBytes / lowBytes;
  }

  /** Returns the state. A hanging check takes precedence over a failed one, and that over the measured space. */
  #currentState(): { readonly state: DiskState; readonly problem?: string } {
    const { clock, config } = this.#parts;
    const silentMs = this.#checkingSince === undefined ? 0 : clock.now() - this.#checkingSince;
    if (silentMs >= config.diskCheckMs) {
      return {
        state: 'failing',
        problem: `${this.#currentFolder} has not responded for ${Math.round(silentMs / 1_000)} s`,
      };
    }
    if (this.#failure !== undefined) {
      const { folder, cause } = this.#failure;
      if (isFull(cause)) return { state: 'full', problem: `${folder} cannot store more data: ${problemOf(cause)}` };
      return { state: 'failing', problem: `${folder} cannot be written: ${problemOf(cause)}` };
    }

    const { folder, freeBytes } = this.#measured;
    const headroom = this.#headroom(this.#measured);
    if (headroom >= 1) return { state: 'ok' };
    return {
      state: headroom < 0 ? 'full' : 'low',
      problem: `${folder} has ${Math.floor(freeBytes / 1_000_000)} MB left`,
    };
  }

  #logStateChange(): void {
    const { state, problem } = this.#currentState();
    if (state === this.#loggedState) return;
    this.#loggedState = state;
    const { logger } = this.#parts;
    if (problem === undefined) logger.log('info', 'node.disk', { state });
    else logger.log(state === 'low' ? 'warn' : 'error', 'node.disk', { state, problem });
  }
}

async function checkDisk(folder: string): Promise<Measured> {
  const space = await (await import('@grp/storage/internal/node')).diskSpace(folder);
  await writeFile(join(folder, checkFile), 'ok\n', { mode: 0o600, flush: true });
  return space;
}
