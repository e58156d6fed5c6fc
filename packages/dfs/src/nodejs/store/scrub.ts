// Scrubbing: reads all blobs of a store and verifies their checksums, so that silent corruption of the disk is found
// while other servers still have a good replica. A blob is the content of one file version. It has a SHA-256, and a CRC
// for each "frame" of 1 MiB.
//
// The scrubber of @grp/dfs-server calls `scrub` periodically. A scrub only reports corrupt blobs, and does not repair
// them.
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { GrpError, type OpenOptions } from '@grp/core';
import {
  freeMemory,
  checkOptions,
  checkValue,
  guarded,
  is,
  openChecks,
  reporterOf,
  type OptionChecks,
} from '@grp/core/internal';
import { isStore } from '../../port-checks.ts';
import type { BlobReader } from './blob-reader.ts';
import type { BlobStore } from './blob-store.ts';
import { frameBytes } from './config.ts';

/**
 * Reads a whole blob, checks each frame against its CRC, and returns the SHA-256 of the content in hex.
 * @param pace is awaited after each frame, so that the caller can limit the rate of reading
 * @throws GrpError DFS_BLOB_DAMAGED
 */
export async function deepDigest(
  reader: BlobReader,
  pace: (bytes: number) => Promise<void> = async () => {},
): Promise<string> {
  const hash = createHash('sha256');
  const buffer = Buffer.allocUnsafeSlow(Math.min(frameBytes, Math.max(1, reader.bytes)));
  try {
    for (let index = 0; index < reader.frameCount; index++) {
      const { bytes } = await reader.verified(index, buffer);
      hash.update(bytes);
      await pace(bytes.length);
    }
    return hash.digest('hex');
  } finally {
    freeMemory(buffer);
  }
}

/** Options of `scrub`. */
export interface ScrubOptions extends Pick<OpenOptions, 'onError'> {
  /** The maximum rate of reading (default 20 MiB per second). Keep it low enough not to slow down clients. */
  readonly bytesPerSecond?: number;
  /** Called for each corrupt blob. */
  readonly onDamaged: (blob: string) => void;
  readonly signal?: AbortSignal;
}

const scrubChecks: OptionChecks<ScrubOptions> = {
  bytesPerSecond: is.number({ min: 1, max: Infinity }),
  onDamaged: is.function,
  onError: openChecks.onError,
  signal: is.signal,
};

/** How many blobs and bytes a call of `scrub` has checked, and how many of the blobs were corrupt. */
export interface ScrubReport {
  readonly blobs: number;
  readonly bytes: number;
  readonly damaged: number;
}

const bytesPerSecondDefault = 20_971_520;
const pageBlobs = 1_000;
const pauseMsMax = 60_000;

/**
 * Reads every blob of a store once, at a limited rate, and checks it against its CRCs and its SHA-256. If `signal` is
 * aborted, it resolves early with the counts so far.
 *
 * Each call starts at the first blob, so if scrubs are always interrupted, the last blobs are never checked.
 */
export async function scrub(store: BlobStore, given: ScrubOptions): Promise<ScrubReport> {
  checkValue('scrub', 'store', store, isStore);
  const options = checkOptions('scrub', given, scrubChecks);
  const { bytesPerSecond = bytesPerSecondDefault, signal } = options;
  const onDamaged = guarded(reporterOf(options), 'onDamaged', options.onDamaged);
  const report = { blobs: 0, bytes: 0, damaged: 0 };
  const startedAt = performance.now();
  const pace = async (bytes: number): Promise<void> => {
    report.bytes += bytes;
    const aheadMs = startedAt + (report.bytes / bytesPerSecond) * 1_000 - performance.now();
    if (aheadMs > 1) await pause(Math.min(aheadMs, pauseMsMax), undefined, { signal, ref: false }).catch(() => {});
  };
  // A file that was deleted while it was open still reads correctly, so the checksums would not reveal the loss.
  await store.checkFiles();
  for (let after = ''; ;) {
    const page = store.list(pageBlobs, after);
    for (const { blob } of page) {
      if (signal?.aborted === true) return report;
      const isGood = await isIntact(store, blob, pace);
      if (isGood === undefined) continue;
      report.blobs++;
      if (isGood) continue;
      report.damaged++;
      onDamaged(blob);
    }
    const last = page.at(-1);
    if (last === undefined) return report;
    after = last.blob;
  }
}

/** Returns whether the blob matches its checksums, or undefined if it has been removed since it was listed. */
async function isIntact(
  store: BlobStore,
  blob: string,
  pace: (bytes: number) => Promise<void>,
): Promise<boolean | undefined> {
  let reader: BlobReader | undefined;
  try {
    reader = await store.open(blob);
    return (await deepDigest(reader, pace)) === reader.sha256;
  } catch (cause) {
    const code = cause instanceof GrpError ? cause.code : undefined;
    if (code === 'DFS_BLOB_DAMAGED') return false;
    if (code === 'DFS_BLOB_NOT_FOUND') return undefined;
    throw cause;
  } finally {
    reader?.close();
  }
}
