// Executes a copy order on the file server that is to receive the new replica. These orders come from the master,
// which runs on the metadata's leader, and repairs and balances replicas.
//
// `ServerConnection` first calls `awaitPut`, in case a client is writing the same blob here anyway. If not, `fetchBlob`
// reads the blob from the source server with an ordinary get, and writes it to the local store.
import { defineErrors } from '@grp/core';
import { sleep, withResolvers } from '@grp/core/internal';
import type { BlobWriter } from '../store/blob-writer.ts';
import { frameBytes } from '../store/config.ts';
import { memoryOf, storable } from './budget.ts';
import type { WireCopy } from './frames.ts';
import { IncomingGet, sharedConnectionBytesMax } from './incoming-get.ts';
import { watchSilence } from './progress.ts';
import type { ServerParts } from './server-parts.ts';

/** Why a copy from another server failed. */
export const copyError = defineErrors({
  DFS_COPY_SOURCE_BAD: { kind: 'violated', message: 'The replica at the source is corrupt: $problem.' },
  DFS_COPY_SOURCE_UNREACHABLE: { kind: 'unreachable', message: 'The source cannot be read: $problem.' },
});

/**
 * Waits up to `stallMs` for a put that is writing this blob to this server, to avoid transferring the blob twice. If
 * this server is slower than the others, the master can order a copy before the client has finished or reported its
 * put.
 * @returns the epoch of the put, once the blob is on disk. Undefined if there is no such put, or if it fails, takes too
 * long or has stored different content.
 */
export async function awaitPut(
  { store, clock, config }: ServerParts,
  { blob, bytes, sha256 }: WireCopy,
): Promise<number | undefined> {
  const writing = store.writing(blob);
  if (writing === undefined) return undefined;
  const over = new AbortController();
  void writing.then(() => over.abort());
  await sleep(clock, config.stallMs, over.signal);
  const isStored = over.signal.aborted && (await writing);
  const reader = isStored ? await store.open(blob).catch(() => undefined) : undefined;
  reader?.close();
  return reader?.sha256 === sha256 && reader.bytes === bytes ? reader.epoch : undefined;
}

/**
 * Fetches a blob from another server into the local store. Each frame keeps the CRC that the original client computed.
 * Resolves with the order's epoch (the log position at which it was issued) when the blob is on disk.
 * @throws GrpError DFS_COPY_SOURCE_BAD, DFS_COPY_SOURCE_UNREACHABLE, DFS_DISK_FULL, DFS_STORE_FAILED
 */
export async function fetchBlob(parts: ServerParts, order: WireCopy): Promise<number> {
  const writer = parts.store.create(order.blob, order.epoch, order.bytes);
  try {
    await receive(parts, order, writer);
    await writer.finish(order.sha256);
  } catch (cause) {
    await writer.abort();
    throw cause;
  }
  parts.count('copied');
  parts.count('copy-bytes', order.bytes);
  return order.epoch;
}

/** Passes all frames of the blob from the source to `writer`. Fails if the source is silent for `stallMs`. */
async function receive(parts: ServerParts, order: WireCopy, writer: BlobWriter): Promise<void> {
  const { config, budget, buffers, clock } = parts;
  const { blob, bytes, sha256 } = order;
  const { promise: ended, resolve, reject } = withResolvers<void>();
  const writes: Promise<void>[] = [];
  const fail = (cause: unknown): void => {
    get.cancel();
    reject(cause);
  };
  const isSmall = bytes <= sharedConnectionBytesMax;
  const get = new IncomingGet(
    parts.peers.at(order.from),
    { blob, offset: 0, length: 0, windowBytes: config.windowBytes / 2 },
    {
      onContent(content) {
        silence.moved();
        if (content.bytes !== bytes || content.sha256 !== sha256) {
          fail(copyError('DFS_COPY_SOURCE_BAD', { context: { problem: 'it holds other content' } }));
        }
      },
      onFrame(frame) {
        silence.moved();
        const content = storable(frame, Math.floor(frame.offset / frameBytes), buffers);
        budget.take(memoryOf(content));
        const written = writer.write(content).finally(() => budget.release(memoryOf(content)));
        writes.push(written);
        // Grant credit only once the store has accepted the frame, so that a slow disk slows the source down.
        written.then(() => get.credit(frame.bytes), fail);
      },
      onProgress: () => silence.moved(),
      onEnd: resolve,
      onFailed(problem, { isDamaged }) {
        const code = isDamaged ? 'DFS_COPY_SOURCE_BAD' : 'DFS_COPY_SOURCE_UNREACHABLE';
        reject(copyError(code, { context: { problem } }));
      },
    },
    isSmall,
  );
  const giveUp = (): void => fail(copyError('DFS_COPY_SOURCE_UNREACHABLE', { context: { problem: 'it has stalled' } }));
  const silence = watchSilence(clock, () => config.stallMs, giveUp);
  try {
    await ended;
    await Promise.all(writes);
  } finally {
    silence.cancel();
  }
}
