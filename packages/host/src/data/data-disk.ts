// Watches the disks of a data directory while the node runs.
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { problemOf, systemErrorCode, type Cancel, type Clock, type Logger } from '@grp/core';
import type { HostConfig } from '../config.ts';
import type { Impaired } from '../health/codes.ts';
import { isFull, type DataDir } from './data-dir.ts';

/** `low`: free some space soon. `full`, `failing`: the node is not ready. */
type DiskState = 'ok' | 'low' | 'full' | 'failing';

/** The disk of the data directory, as `/v1/node/status` shows it. Of several disks, it is the fullest one. */
export interface DiskStatus {
  readonly state: DiskState;
  readonly bytes: number;
  /** Free space for this process. */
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

/** Measures the free space of the disk, and writes and syncs a small file. Tests use their own function. */
export type CheckDisk = (folder: string) => Promise<Measured>;

interface DataDiskParts {
  readonly dataDir: DataDir;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: Pick<HostConfig, 'diskCheckMs' | 'diskLowBytes' | 'diskFullBytes'>;
  readonly check?: CheckDisk;
}

const checkFile = 'disk-check';
/** On small disks, these shares of the size are the limits, if they are lower. */
const lowShare = 0.1;
const fullShare = 0.01;
/** The disk is slow if this many checks in a row take this long. */
const slowChecks = 3;
const slowMs = 500;

/** Checks the disks of the data directory and of its volumes: their free space, and whether writes succeed. */
export class DataDisk {
  readonly #parts: DataDiskParts;
  readonly #check: CheckDisk;
  readonly #folders: readonly string[];
  #measured: Measured & { readonly folder: string };
  /** The directory that is being checked, or was checked last. */
  #current = '';
  /** The error of the last check. */
  #failure: { readonly folder: string; readonly cause: unknown } | undefined;
  #checking: Promise<void> | undefined;
  #checkingSince: number | undefined;
  /** How long the slowest directory took in the last checks. */
  #tookMs: readonly number[] = [];
  #slowest = '';
  #loggedState: DiskState = 'ok';
  #cancel: Cancel = () => {};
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
    return { ...this.#judge(), bytes, freeBytes, folder: this.#parts.dataDir.folder };
  }

  /** Why the node cannot work with this disk, and what to do; undefined while it can. */
  problem(): string | undefined {
    const { state, problem } = this.#judge();
    if (state === 'full') return `${problem}; free some space, or use a larger disk`;
    return state === 'failing' ? `${problem}; check this disk` : undefined;
  }

  /** A problem with which the node still works. */
  warning(): Impaired | undefined {
    const { state, problem = '' } = this.#judge();
    if (state === 'low') return { code: 'disk-low', reason: problem };
    // One slow write says little.
    const tookMs = Math.min(...this.#tookMs);
    if (state !== 'ok' || this.#tookMs.length < slowChecks || tookMs < slowMs) return undefined;
    const reason = `each write to ${this.#slowest} takes ${Math.round(tookMs)} ms or more`;
    return { code: 'disk-slow', reason };
  }

  /** Checks the disk regularly, until `stop`. */
  watch(): void {
    const { clock, config } = this.#parts;
    if (this.#checkingSince === undefined) this.#checking = this.#checkNow();
    this.#cancel = clock.wakeAt(clock.now() + config.diskCheckMs, () => {
      this.#log();
      this.watch();
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancel();
    await this.#checking; // it could create the file after the directory is released
    for (const folder of this.#folders) await rm(join(folder, checkFile), { force: true });
  }

  async #checkNow(): Promise<void> {
    const { clock } = this.#parts;
    try {
      const all = [];
      for (const folder of this.#folders) {
        [this.#current, this.#checkingSince] = [folder, clock.now()];
        all.push({ ...(await this.#check(folder)), folder, tookMs: clock.now() - this.#checkingSince });
      }

      const slowest = all.reduce((a, b) => (b.tookMs > a.tookMs ? b : a));
      this.#measured = all.reduce((a, b) => (this.#room(b) < this.#room(a) ? b : a));
      this.#tookMs = [...this.#tookMs, slowest.tookMs].slice(-slowChecks);
      this.#slowest = slowest.folder;
      this.#failure = undefined;
    } catch (cause) {
      // A lack of file descriptors says nothing about the disk, and has a warning of its own.
      if (!['EMFILE', 'ENFILE'].includes(systemErrorCode(cause) ?? '')) {
        this.#failure = { folder: this.#current, cause };
      }
    }
    this.#checkingSince = undefined;
    if (!this.#isStopped) this.#log();
  }

  /** The free space as a multiple of the limit for `low`; -1: the disk is full. */
  #room({ bytes, freeBytes }: Measured): number {
    const { config } = this.#parts;
    if (freeBytes < Math.min(config.diskFullBytes, bytes * fullShare)) return -1;
    const lowBytes = Math.min(config.diskLowBytes, bytes * lowShare);
    return lowBytes === 0 ? Infinity : freeBytes / lowBytes;
  }

  #judge(): { readonly state: DiskState; readonly problem?: string } {
    const { clock, config } = this.#parts;
    const silentMs = this.#checkingSince === undefined ? 0 : clock.now() - this.#checkingSince;
    if (silentMs >= config.diskCheckMs) {
      return { state: 'failing', problem: `${this.#current} has not responded for ${Math.round(silentMs / 1_000)} s` };
    }
    if (this.#failure !== undefined) {
      const { folder, cause } = this.#failure;
      if (isFull(cause)) return { state: 'full', problem: `${folder} cannot store more data: ${problemOf(cause)}` };
      return { state: 'failing', problem: `${folder} cannot be written: ${problemOf(cause)}` };
    }

    const { folder, freeBytes } = this.#measured;
    const room = this.#room(this.#measured);
    if (room >= 1) return { state: 'ok' };
    return { state: room < 0 ? 'full' : 'low', problem: `${folder} has ${Math.floor(freeBytes / 1_000_000)} MB left` };
  }

  #log(): void {
    const { state, problem } = this.#judge();
    if (state === this.#loggedState) return;
    this.#loggedState = state;
    const { logger } = this.#parts;
    if (problem === undefined) logger.log('info', 'node.disk', { state });
    else logger.log(state === 'low' ? 'warn' : 'error', 'node.disk', { state, problem });
  }
}

async function checkDisk(folder: string): Promise<Measured> {
  const space = await (await import('@grp/storage/internal')).diskSpace(folder);
  await writeFile(join(folder, checkFile), 'ok\n', { mode: 0o600, flush: true });
  return space;
}
