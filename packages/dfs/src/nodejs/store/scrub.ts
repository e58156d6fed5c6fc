import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { freeMemory, GrpError, type OpenOptions } from '@grp/core';
import { checkOptions, checkValue, guarded, is, openChecks, reporterOf, type OptionChecks } from '@grp/core/edge';
import { isStore } from '../../port-checks.ts';
import type { BlobReader } from './blob-reader.ts';
import type { BlobStore } from './blob-store.ts';
import { frameBytes } from './config.ts';

/** Reads a whole blob, compares each frame with its CRC, and returns the SHA-256. @throws GrpError DFS_BLOB_DAMAGED */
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
  /** How many bytes are read per second (default 20 MiB). Clients should not notice it. */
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

/** The result of reading a store once. */
export interface ScrubReport {
  readonly blobs: number;
  readonly bytes: number;
  readonly damaged: number;
}

const bytesPerSecondDefault = 20_971_520;
const pageBlobs = 1_000;
const pauseMsMax = 60_000;

/**
 * Reads every blob of a store once, slowly, and compares it with its CRCs and its SHA-256. Resolves early when aborted.
 * Each call begins with the first blob, so a pass that is always interrupted never reaches the last ones.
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
    const dueMs = startedAt + (report.bytes / bytesPerSecond) * 1_000 - performance.now();
    if (dueMs > 1) await pause(Math.min(dueMs, pauseMsMax), undefined, { signal, ref: false }).catch(() => {});
  };
  await store.checkFiles();
  for (let after = ''; ;) {
    const page = store.list(pageBlobs, after);
    for (const { blob } of page) {
      if (signal?.aborted === true) return report;
      const isGood = await isIntact(store, blob, pace);
      if (isGood === undefined) continue; // removed meanwhile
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
