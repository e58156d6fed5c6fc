import { causeText, sleep, type Clock, type Logger, type Millis } from '@grp/core';
import type { Registration } from '@grp/dfs/internal';
import { scrub, type BlobStore } from '@grp/dfs/node';

interface ScrubberOptions {
  readonly store: BlobStore;
  readonly registration: Registration;
  /** Whether it is known that no stored file lacks a replica which this server could have. */
  readonly isComplete?: () => boolean;
  readonly intervalMs: number;
  readonly bytesPerSecond: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What one file server has found when it read all its replicas. */
export interface CheckResult {
  readonly copies: number;
  /** Replicas that are altered, or whose file is missing. */
  readonly damaged: number;
  /** Files that were removed or replaced while they were open, since the last check. The server has written them again. */
  readonly lostFiles: number;
  /** Why it could not read everything. */
  readonly problem?: string | undefined;
}

/** `blobs`: the ids of the damaged blobs, up to `damagedBlobsMax`. */
type Findings = CheckResult & { readonly blobs: readonly string[] };

type Counts = Record<'passes' | 'errors' | 'bytes', number>;

/** The speed of a check that a user has requested. */
const askedBytesPerSecond = 1_073_741_824;
/** New content in a removed file would be gone after a restart, so files are looked for much more often than they are read. */
const checkIntervalMs: Millis = 10_000;
/** So many requested checks are remembered. One that is forgotten begins again. */
const checksMax = 64;
/** A check remembers so many damaged blobs. It only counts further ones, so their versions get no name. */
const damagedBlobsMax = 1_000;

/**
 * Regularly and slowly reads all content of a node, and reports it to the metadata, which then knows what is missing.
 */
export function createScrubber(options: ScrubberOptions) {
  const { store, registration, intervalMs, bytesPerSecond, clock, logger } = options;
  const counts: Counts = { passes: 0, errors: 0, bytes: 0 };
  const stopping = new AbortController();
  let next = new AbortController();
  let running: Promise<unknown> | undefined;
  /** Requested checks by id, the oldest first. Undefined: it has not ended. */
  const checks = new Map<string, Findings | undefined>();
  /** Lost files that a warning, and the result of a requested check, have reported. */
  const reported = { warning: 0, result: 0 };

  async function run(): Promise<void> {
    while (!stopping.signal.aborted) {
      await sleep(clock, intervalMs, next.signal);
      if (stopping.signal.aborted) return;
      const isAsked = next.signal.aborted;
      if (isAsked) next = new AbortController();
      const waiting = [...checks].flatMap(([id, result]) => (result === undefined ? id : []));
      // A slow pass makes way for a requested one.
      const signal = isAsked ? stopping.signal : next.signal;
      const found = await pass(options, counts, isAsked ? askedBytesPerSecond : bytesPerSecond, signal).catch(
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
      await sleep(clock, checkIntervalMs, stopping.signal);
      if (stopping.signal.aborted) return;
      await store.checkFiles().catch(() => {}); // the store logs why, and the next check tries again
      noteLostFiles();
    }
  }

  function noteLostFiles(): number {
    const { lostFiles = 0 } = store.status();
    if (lostFiles > reported.warning) registration.filesLost(lostFiles);
    reported.warning = lostFiles;
    return lostFiles;
  }

  return {
    counts,
    start: () => void (running ??= Promise.all([run(), watchFiles()])),
    /** Starts the next check now and at full speed. */
    hurry: () => next.abort(),
    /** Like `hurry` if the id is new. Undefined: this check has not ended. */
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
    },
  };
}

async function pass(
  { store, registration, isComplete, logger }: ScrubberOptions,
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
  const { blobs, bytes, damaged } = await scrub(store, { bytesPerSecond: speed, onDamaged, signal });
  counts.bytes += bytes;
  const found = { copies: blobs, damaged, blobs: damagedBlobs };
  if (signal.aborted) return { ...found, problem: 'the node stops' };

  registration.scrubbed();
  await registration.report();
  if (damaged === 0 && isComplete?.() === true) await store.removeUnnamed();
  counts.passes++;
  logger.log(damaged > 0 ? 'warn' : 'debug', 'dfs.scrubbed', { blobs, bytes, damaged });
  return found;
}
