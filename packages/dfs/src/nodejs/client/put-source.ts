import { createHash, hash, type Hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { crc32 } from 'node:zlib';
import { causeText, freeMemory, sleep, type Clock } from '@grp/core';
import { is } from '@grp/core/edge';
import { dfsError } from '../../errors.ts';
import { frameBytes } from '../store/config.ts';

/** A frame of a source, before the blob has an id. */
export interface SourceFrame {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  /** The CRC-32 that the parts had when the put began, if the program can still change them. */
  readonly crc?: number | undefined;
}

export interface SourceEvents {
  /** The next frame, in order. Its parts are valid until the call returns. */
  onFrame(frame: SourceFrame): void;
  onEnd(bytes: number, sha256: string): void;
  onFailed(problem: string, cause?: unknown): void;
}

/** The content of a put. It is read only as far as `demand` allows. */
export interface PutSource {
  /** All frames that were read so far, if the source can be read again from the start. */
  readonly frames: readonly SourceFrame[] | undefined;
  /** Starts. Frames come after `demand`. */
  start(events: SourceEvents): void;
  /** Allows reading up to this offset. */
  demand(bytes: number): void;
  /** Stops, because the rest is not needed. */
  stop(): void;
}

const readHint =
  'A stream can be read only once. If a body parser has read it, put the bytes that the parser returned.';

/** Streams of which a failed put has taken a part. Another put would store the rest as if it were all. */
const begun = new WeakSet<object>();

interface SourceOptions {
  readonly name: string;
  /** The memory of each piece of a stream is freed after its use. */
  readonly frees: boolean;
  /** The program's signal. */
  readonly signal: AbortSignal | undefined;
  /** For bytes: the result of `computeCrcs`. */
  readonly crcs?: readonly number[] | undefined;
}

/** So many take about 10 ms. More would delay the heartbeats of a server in this process. */
const framesPerTurn = 64;

/** The CRC-32 of each frame, by which a put notices that the program changes its bytes. */
export async function computeCrcs(content: Uint8Array, clock: Clock): Promise<readonly number[]> {
  const crcs: number[] = [];
  for (let at = 0; at < content.length; at += frameBytes) {
    if (at > 0 && crcs.length % framesPerTurn === 0) await sleep(clock, 0);
    crcs.push(crc32(content.subarray(at, at + frameBytes)));
  }
  return crcs;
}

/**
 * The source for the content of a put: bytes, a Node.js or web stream, or an async iterable.
 * @throws GrpError DFS_REQUEST_INVALID if it is something else; DFS_SOURCE_CHANGED if the stream can no longer be read
 */
export function openSource(from: unknown, { name, frees, signal, crcs }: SourceOptions): PutSource {
  if (is.bytes.holds(from)) return bytesSource(from as Uint8Array, crcs);
  const changed = (problem: string, cause?: unknown): Error =>
    dfsError('DFS_SOURCE_CHANGED', { context: { name, problem }, hint: readHint, cause });
  if (begun.has(from as object)) throw changed('a put that failed has already read from it');
  if (isStream(from)) {
    const problem = problemOf(from);
    if (problem !== undefined) throw changed(problem, from.errored ?? undefined);
    const onLeft = (readBytes: number): void => {
      if (readBytes > 0) begun.add(from);
      // As in `stream.pipeline`: a signal destroys streams, but the request of a server still needs its response.
      if (signal?.aborted === true && !isServerRequest(from)) from.destroy();
    };
    return streamSource(from, { frees, wasRead: false, onLeft });
  }
  if (typeof from !== 'object' || from === null || !(Symbol.asyncIterator in from)) {
    const problem = 'the content is not a Uint8Array, a Blob, a stream or an async iterable';
    throw dfsError('DFS_REQUEST_INVALID', { context: { name, problem }, hint: 'For a text, put Buffer.from(text).' });
  }
  try {
    return iterableSource(from as AsyncIterable<unknown>, frees);
  } catch (cause) {
    throw changed(causeText(cause), cause);
  }
}

/** Throws if somebody else is reading a web stream. */
function iterableSource(from: AsyncIterable<unknown>, frees: boolean): PutSource {
  const web = 'getReader' in from ? (from as ReadableStream<unknown>) : undefined;
  const wasRead = web !== undefined && Readable.isDisturbed(web as never);
  const iterator = web?.values({ preventCancel: true }) ?? from[Symbol.asyncIterator]();
  const isCopied = web === undefined && !frees;
  const pieces: AsyncIterableIterator<unknown> = {
    [Symbol.asyncIterator]: () => pieces,
    async next() {
      const next = await iterator.next();
      // A generator may fill the same memory again.
      const { value } = next as { readonly value: unknown };
      return isCopied && is.bytes.holds(value) ? { ...next, value: Buffer.from(value as Uint8Array) } : next;
    },
    return: async () => (await iterator.return?.()) ?? { done: true, value: undefined },
  };
  const stream = Readable.from(pieces, { highWaterMark: 1 });
  const onLeft = (): void => {
    // Other iterables begin again for each reader.
    if (web !== undefined || (iterator as object) === from) begun.add(from);
    stream.destroy();
  };
  return streamSource(stream, { frees, wasRead, onLeft });
}

/** Of `node:http` or `node:http2`. The response that a client gets has no method. */
function isServerRequest(stream: Readable): boolean {
  return 'httpVersion' in stream && typeof (stream as { readonly method?: unknown }).method === 'string';
}

/** Also for streams of other implementations, such as the package readable-stream. */
function isStream(from: unknown): from is Readable {
  const { pipe, on } = (from ?? {}) as Partial<Readable>;
  return typeof pipe === 'function' && typeof on === 'function';
}

/** Why nothing more comes from a stream. Its events have already happened, so nobody would learn it from them. */
function problemOf(stream: Readable): string | undefined {
  if (stream.errored) return causeText(stream.errored);
  if (stream.readableEnded) return 'the stream was already read';
  return stream.destroyed ? 'the stream was closed before its end' : undefined;
}

/** Bytes in memory. */
function bytesSource(content: Uint8Array, crcs: readonly number[] | undefined): PutSource {
  const frames: SourceFrame[] = [];
  let events: SourceEvents | undefined;
  let at = 0;
  let digest: Hash | undefined;
  let isEnded = false;
  return {
    frames,
    start: (given) => void (events = given),
    demand(bytes) {
      while (at < content.length && at < bytes) {
        if (isEnded) return;
        const part = content.subarray(at, at + frameBytes);
        at += part.length;
        if (content.length > frameBytes) digest = (digest ?? createHash('sha256')).update(part);
        const frame = { parts: [part], bytes: part.length, crc: crcs?.[frames.length] };
        frames.push(frame);
        events?.onFrame(frame);
      }
      if (isEnded || at < content.length) return;
      isEnded = true;
      if (frames.length < (crcs?.length ?? 0) || at > content.length)
        return events?.onFailed('its memory was transferred during the put');
      events?.onEnd(content.length, digest?.digest('hex') ?? hash('sha256', content, 'hex'));
    },
    stop: () => void (isEnded = true),
  };
}

interface StreamOptions {
  readonly frees: boolean;
  /** Somebody has read from the web stream before. If nothing is left, this was not an empty file. */
  readonly wasRead: boolean;
  /** Called if the put no longer reads the stream, although it has not ended. */
  readonly onLeft: (readBytes: number) => void;
}

/** A stream, read once. */
function streamSource(stream: Readable, { frees, wasRead, onLeft }: StreamOptions): PutSource {
  const digest = createHash('sha256');
  let events: SourceEvents | undefined;
  let parts: Uint8Array[] = [];
  let partBytes = 0;
  let readBytes = 0;
  let demanded = 0;
  let isOver = false;
  const stop = (): void => {
    if (isOver) return;
    isOver = true;
    if (events !== undefined) stream.off('data', onChunk).off('end', onEnd).off('close', onClose).pause();
    parts = [];
    onLeft(readBytes);
  };
  const fail = (problem: string, cause?: unknown): void => {
    if (isOver) return;
    stop();
    events?.onFailed(problem, cause);
  };
  const onClose = (): void => fail('the stream was closed before its end');
  const emit = (): void => {
    const frame = { parts, bytes: partBytes };
    parts = [];
    partBytes = 0;
    events?.onFrame(frame);
    if (frees) for (const part of frame.parts) freeMemory(part);
  };
  const onChunk = (chunk: unknown): void => {
    if (isOver) return;
    const bytes =
      typeof chunk === 'string' ? Buffer.from(chunk, stream.readableEncoding ?? 'utf8') : (chunk as Uint8Array);
    if (!is.bytes.holds(bytes)) return fail('it gave something else than bytes');
    digest.update(bytes);
    readBytes += bytes.length;
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + frameBytes - partBytes);
      parts.push(part);
      partBytes += part.length;
      at += part.length;
      if (partBytes === frameBytes) emit();
    }
    if (!isOver && readBytes >= demanded) stream.pause();
  };
  const onEnd = (): void => {
    if (wasRead && readBytes === 0) return fail('the stream was already read');
    if (isOver) return;
    isOver = true;
    if (partBytes > 0) emit();
    events?.onEnd(readBytes, digest.digest('hex'));
  };
  // Also before `start` and after the put, because nobody else may listen, and Node.js would end the process.
  stream.on('error', (cause) => (events === undefined ? undefined : fail(causeText(cause), cause)));
  return {
    frames: undefined,
    start(given) {
      events = given;
      const problem = problemOf(stream);
      if (problem !== undefined) return fail(problem, stream.errored ?? undefined);
      stream.on('end', onEnd);
      stream.on('close', onClose);
      stream.on('data', onChunk);
      stream.pause();
    },
    demand(bytes) {
      demanded = Math.max(demanded, bytes);
      if (!isOver && readBytes < demanded) stream.resume();
    },
    stop,
  };
}
