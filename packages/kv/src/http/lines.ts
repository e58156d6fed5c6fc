// Splits the body of an HTTP response into lines.
import type { IncomingMessage } from 'node:http';
import { stoppable } from '@grp/core/edge';

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

interface Progress {
  bytes: number;
  readonly onBytes?: ((count: number) => void) | undefined;
}

/** For each result of `linesOf`. A transport passes on only lines, and one line can take long on a slow link. */
const progresses = new WeakMap<object, Progress>();

/** The lines of a stream, with their ends; the last one may have none. */
export function linesOf(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<string, void, void> {
  return countedLines(chunks, { bytes: 0 });
}

function countedLines(chunks: Chunks, progress: Progress): AsyncGenerator<string, void, void> {
  const lines = splitLines(chunks, progress);
  progresses.set(lines, progress);
  return lines;
}

/** As `linesOf`. Its `return` closes the connection without an error, whereas an abort counts as a failed request. */
export function responseLines(
  response: IncomingMessage,
  onBytes?: Progress['onBytes'],
): AsyncGenerator<string, void, void> {
  return stoppable(countedLines(response, { bytes: 0, onBytes }), () => void response.destroy());
}

/** The bytes that have arrived, with those of an incomplete line. Always 0 if the lines do not come from `linesOf`. */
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
