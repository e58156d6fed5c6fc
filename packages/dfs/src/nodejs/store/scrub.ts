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
  /** The scrub begins after the blob with this id, and wraps around (default: it begins at the first blob). */
  readonly after?: string;
  /** Called for each blob that has been read, intact or not. Pass the last id as `after` to resume a scrub. */
  readonly onChecked?: (blob: string) => void;
  readonly signal?: AbortSignal;
}

const scrubChecks: OptionChecks<ScrubOptions> = {
  bytesPerSecond: is.number({ min: 1, max: Infinity }),
  onDamaged: is.function,
  after: is.string,
  onChecked: is.function,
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
 */
export async function scrub(store: BlobStore, given: ScrubOptions): Promise<ScrubReport> {
  checkValue('scrub', 'store', store, isStore);
  const options = checkOptions('scrub', given, scrubChecks);
  const { bytesPerSecond = bytesPerSecondDefault, signal } = options;
  const onDamaged = guarded(reporterOf(options), 'onDamaged', options.onDamaged);
  const onChecked = options.onChecked && guarded(reporterOf(options), 'onChecked', options.onChecked);
  const report = { blobs: 0, bytes: 0, damaged: 0 };
  const startedAt = performance.now();
  const pace = async (bytes: number): Promise<void> => {
    report.bytes += bytes;
    const aheadMs = startedAt + (report.bytes / bytesPerSecond) * 1_000 - performance.now();
    if (aheadMs > 1) await pause(Math.min(aheadMs, pauseMsMax), undefined, { signal, ref: false }).catch(() => {});
  };
  // A file that was deleted while it was open still reads correctly, so the checksums would not reveal the loss.
  await store.checkFiles();
  for (const blob of blobsAround(store, options.after ?? '')) {
    if (signal?.aborted === true) break;
    const isGood = await isIntact(store, blob, pace);
    if (isGood === undefined) continue;
    report.blobs++;
    onChecked?.(blob);
    if (isGood) continue;
    report.damaged++;
    onDamaged(blob);
  }
  return report;
}

/** Yields the ids of all blobs: first those after `start`, and then those up to it. */
function* blobsAround(store: BlobStore, start: string): Generator<string, void, void> {
  yield* blobsAfter(store, start);
  for (const blob of blobsAfter(store, '')) {
    if (blob > start) return;
    yield blob;
  }
}

function* blobsAfter(store: BlobStore, start: string): Generator<string, void, void> {
  for (let after: string | undefined = start; after !== undefined;) {
    const page: readonly string[] = store.list(pageBlobs, after).map(({ blob }) => blob);
    yield* page;
    after = page.at(-1);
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
