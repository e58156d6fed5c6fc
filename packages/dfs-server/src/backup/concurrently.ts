// Processes the versions in the body of a restore's request concurrently, so that they share round trips and fsyncs.
import type { SavedVersion } from '@grp/dfs/internal';

/** Content up to this size is buffered in memory. Larger content is streamed from the body. */
const bufferedBytesMax = 4_194_304;
/** The limit on the total size of the versions that are in progress. */
const runningBytesMax = 8_388_608;

/**
 * Calls `handle` for each version, and for at most `runningMax` at a time. Consecutive versions of one file are handled
 * in order. If a call fails, this throws its error once the other calls in progress have ended.
 */
export async function handleConcurrently(
  versions: AsyncIterable<SavedVersion>,
  runningMax: number,
  handle: (saved: SavedVersion) => Promise<void>,
): Promise<void> {
  /** The calls that have been started and not yet awaited, oldest first. */
  const running: { readonly name: string; readonly bytes: number; readonly done: Promise<void> }[] = [];
  let runningBytes = 0;
  try {
    for await (const saved of versions) {
      const { name } = saved.file;
      const { bytes } = saved.facts;
      const isLarge = bytes > bufferedBytesMax;
      const content = isLarge ? saved.content : await bufferContent(saved);

      const last = running.at(-1);
      const done = (last?.name === name ? last.done : Promise.resolve()).then(() => handle({ ...saved, content }));
      // Prevent an unhandled rejection. The error is thrown when `done` is awaited below.
      done.catch(() => {});
      running.push({ name, bytes, done });
      runningBytes += bytes;

      // Large content must be consumed before the next version can be read.
      if (isLarge) await done;
      while (running.length >= runningMax || runningBytes > runningBytesMax) {
        await running[0]?.done;
        runningBytes -= running.shift()?.bytes ?? 0;
      }
    }
    for (const { done } of running) await done;
  } catch (cause) {
    // A client that retries must see all that this request has stored.
    await Promise.allSettled(running.map(({ done }) => done));
    throw cause;
  }
}

async function bufferContent({ content }: SavedVersion): Promise<readonly Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for await (const piece of content) pieces.push(piece);
  return pieces;
}
