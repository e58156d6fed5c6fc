// The scrubber reads all replicas on this node's disk and verifies their checksums, to find silent corruption while
// other servers still have a good replica. It only reports what it finds. The master (the metadata's leader) then has
// the replicas replaced.
//
// It runs two loops:
// - `run` makes one "pass" over all replicas after each pause of `intervalMs`, slowly enough not to disturb clients. An
//   operator can request a "check" with `grp dfs repair`, which is a pass that starts immediately and runs at full
//   speed. If the request has an id, the result is kept under that id, so that the command can poll for it.
// - `watchFiles` looks for "lost files": files that the blob store has open, but that somebody has removed or replaced.
//   The store writes their content again. This loop also saves the position of the pass, at which a restart resumes it.
import type { Clock, Logger, Millis } from '@grp/core';
import { causeText, sleep } from '@grp/core/internal';
import { type Registration, scrub } from '@grp/dfs/internal/node';
import type { BlobStore } from '@grp/dfs/node';
import type { ScrubPosition } from './scrub-position.ts';

interface ScrubberOptions {
  readonly store: BlobStore;
  readonly registration: Registration;
  readonly position: ScrubPosition;
  /** Returns true only if it is certain that no version lacks a replica that could be on this server's disk. */
  readonly isComplete?: () => boolean;
  readonly intervalMs: number;
  readonly bytesPerSecond: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What a file server found when it read all its replicas. */
export interface CheckResult {
  /** How many replicas were read. */
  readonly copies: number;
  /** How many of those replicas are corrupt or missing from the disk. */
  readonly damaged: number;
  /**
   * How many of the server's open files were removed or replaced since the last check that had an id. The server writes
   * their content again.
   */
  readonly lostFiles: number;
  /** Set if the check ended early, and says why. */
  readonly problem?: string | undefined;
}

/** A result with the ids of the damaged replicas in `blobs`, up to `damagedBlobsMax` of them. */
type Findings = CheckResult & { readonly blobs: readonly string[] };

/** Totals since the process started, for the metrics. */
type Counts = Record<'passes' | 'errors' | 'bytes', number>;

/** The read rate of a requested check. */
const askedBytesPerSecond = 1_073_741_824;
/**
 * How often to look for lost files. This is much more frequent than a pass, because anything that is written to a
 * removed file would be gone after a restart.
 */
const watchIntervalMs: Millis = 10_000;
/** How many requested checks are remembered. Polling for one that has been forgotten starts it again. */
const checksMax = 64;
/** How many ids of damaged replicas a result keeps. Any others are counted, but their versions cannot be named. */
const damagedBlobsMax = 1_000;

export function createScrubber(options: ScrubberOptions) {
  const { store, registration, position, intervalMs, bytesPerSecond, clock, logger } = options;
  const counts: Counts = { passes: 0, errors: 0, bytes: 0 };
  const stopping = new AbortController();
  /** Aborted to request a check, or to stop. This ends the pause or the slow pass that is in progress. */
  let next = new AbortController();
  let running: Promise<unknown> | undefined;
  /** The results of requested checks by id, oldest first. The value is undefined until the check has finished. */
  const checks = new Map<string, Findings | undefined>();
  /** How many lost files have been reported so far, in the health warning and in the results of checks. */
  const reported = { warning: 0, result: 0 };

  async function run(): Promise<void> {
    while (!stopping.signal.aborted) {
      await sleep(clock, intervalMs, next.signal);
      if (stopping.signal.aborted) return;
      const isAsked = next.signal.aborted;
      if (isAsked) next = new AbortController();
      // This pass answers only the checks requested before it starts. A later request gets another full pass.
      const waiting = [...checks].flatMap(([id, result]) => (result === undefined ? id : []));
      // A request interrupts a slow pass, but not another requested one.
      const signal = isAsked ? stopping.signal : next.signal;
      const found = await runPass(options, counts, isAsked ? askedBytesPerSecond : bytesPerSecond, signal).catch(
        (cause: unknown) => {
          logger.log('warn', 'dfs.scrub-failed', { problem: causeText(cause) });
          return { copies: 0, damaged: 0, blobs: [], problem: causeText(cause) };
        },
      );
      const lostFiles = noteLostFiles() - reported.result;
      if (waiting.length > 0) reported.result += lostFiles;
      for (const id of waiting) if (checks.has(id)) checks.set(id, { ...found, lostFiles });
    }
  }

  async function watchFiles(): Promise<void> {
    for (;;) {
      await sleep(clock, watchIntervalMs, stopping.signal);
      if (stopping.signal.aborted) return;
      await store.checkFiles().catch(() => {}); // the store logs why, and the next iteration tries again
      noteLostFiles();
      await position.save();
    }
  }

  /** Raises the health warning if more files have been lost. Returns their total since the store was opened. */
  function noteLostFiles(): number {
    const { lostFiles = 0 } = store.status();
    if (lostFiles > reported.warning) registration.filesLost(lostFiles);
    reported.warning = lostFiles;
    return lostFiles;
  }

  return {
    counts,
    start: () => void (running ??= Promise.all([run(), watchFiles()])),
    /** Requests a check without keeping its result. */
    hurry: () => next.abort(),
    /** Requests a check if the id is new. Returns its result, or undefined if it has not finished yet. */
    check(id: string): Findings | undefined {
      if (checks.has(id)) return checks.get(id);
      checks.set(id, undefined);
      if (checks.size > checksMax) checks.delete(checks.keys().next().value as string);
      next.abort();
      return undefined;
    },
    async stop(): Promise<void> {
      stopping.abort();
      next.abort();
      await running;
      await position.save();
    },
  };
}

/**
 * Reads all replicas at up to `speed` bytes per second, and reports each damaged one. After a complete pass, it also
 * sends the master the list of all replicas, from which the master learns which ones are missing.
 */
async function runPass(
  { store, registration, position, isComplete, logger }: ScrubberOptions,
  counts: Counts,
  speed: number,
  signal: AbortSignal,
) {
  const damagedBlobs: string[] = [];
  const onDamaged = (blob: string): void => {
    counts.errors++;
    if (damagedBlobs.length < damagedBlobsMax) damagedBlobs.push(blob);
    registration.damaged(blob);
  };
  const onChecked = (blob: string): void => void (position.after = blob);
  const how = { bytesPerSecond: speed, after: position.after, onChecked, onDamaged, signal };
  const { blobs, bytes, damaged } = await scrub(store, how);
  counts.bytes += bytes;
  const found = { copies: blobs, damaged, blobs: damagedBlobs };
  if (signal.aborted) return { ...found, problem: 'the node stops' };

  position.after = '';
  registration.scrubbed();
  await registration.report();
  // Delete the files on disk that the blob store has no record of. If anything is damaged or missing, keep them,
  // because one of them may hold the content of a record that was lost.
  if (damaged === 0 && isComplete?.() === true) await store.removeUnnamed();
  counts.passes++;
  logger.log(damaged > 0 ? 'warn' : 'debug', 'dfs.scrubbed', { blobs, bytes, damaged });
  return found;
}
