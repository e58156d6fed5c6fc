// Splits the body of an HTTP response into lines.
import type { IncomingMessage } from 'node:http';
import { stoppable } from '@grp/core/internal';

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

interface Progress {
  bytes: number;
  readonly onBytes?: ((count: number) => void) | undefined;
}

/**
 * The number of bytes received by each line generator. A transport exposes only complete lines, and one line can take a
 * long time on a slow link. This count lets a watch tell such a link from a dead server.
 */
const progresses = new WeakMap<object, Progress>();

/** Splits a UTF-8 stream into lines. Each line includes its line break, except possibly the last. */
export function linesOf(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<string, void, void> {
  return countedLines(chunks, { bytes: 0 });
}

function countedLines(chunks: Chunks, progress: Progress): AsyncGenerator<string, void, void> {
  const lines = splitLines(chunks, progress);
  progresses.set(lines, progress);
  return lines;
}

/**
 * Like `linesOf`, for an HTTP response. Calling `return` on the result closes the connection without an error, whereas
 * aborting the request would show up as a failure in traces.
 */
export function responseLines(
  response: IncomingMessage,
  onBytes?: Progress['onBytes'],
): AsyncGenerator<string, void, void> {
  return stoppable(countedLines(response, { bytes: 0, onBytes }), () => void response.destroy());
}

/**
 * Returns how many bytes have arrived, including those of an incomplete line. Returns 0 unless `lines` comes from
 * `linesOf` or `responseLines`.
 */
export function receivedBytes(lines: AsyncIterator<string>): number {
  return progresses.get(lines)?.bytes ?? 0;
}

async function* splitLines(chunks: Chunks, progress: Progress): AsyncGenerator<string, void, void> {
  const decoder = new TextDecoder();
  let rest: string[] = [];
  for await (const chunk of chunks) {
    progress.bytes += chunk.length;
    progress.onBytes?.(chunk.length);
    const parts = decoder.decode(chunk, { stream: true }).split('\n');
    for (const part of parts.slice(0, -1)) {
      yield `${rest.join('')}${part}\n`;
      rest = [];
    }
    rest.push(parts.at(-1) ?? '');
  }

  const last = rest.join('') + decoder.decode();
  if (last !== '') yield last;
}
