import { createHash, hash, type Hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { crc32 } from 'node:zlib';
import { causeText, freeMemory, sleep, type Clock } from '@grp/core';
import { is } from '@grp/core/edge';
import { dfsError } from '../../errors.ts';
import { frameBytes } from '../store/config.ts';
import { WebChunks } from './web-chunks.ts';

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
  /** Called when the put has succeeded. */
  release?(): void;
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
 * The source for the content of a put: bytes, a `Blob`, a Node.js or web stream, or an async iterable. It has all that a
 * stream yields from now on, so call it before any `await`.
 * @throws GrpError DFS_REQUEST_INVALID if it is something else; DFS_SOURCE_CHANGED if the stream can no longer be read
 */
export function openSource(from: unknown, { name, frees, signal, crcs }: SourceOptions): PutSource {
  if (is.bytes.holds(from)) return bytesSource(from as Uint8Array, crcs);
  if (from instanceof Blob) return iterableSource(from.stream(), { frees, isLent: false });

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
    return streamSource(from, { frees, isLent: !frees, wasRead: false, onLeft, readsEarly: from.readableObjectMode });
  }
  if (typeof from !== 'object' || from === null || !(Symbol.asyncIterator in from)) {
    const problem = 'the content is not a Uint8Array, a Blob, a stream or an async iterable';
    throw dfsError('DFS_REQUEST_INVALID', { context: { name, problem }, hint: 'For a text, put Buffer.from(text).' });
  }
  try {
    return iterableSource(from as AsyncIterable<unknown>, { frees, isLent: !frees });
  } catch (cause) {
    throw changed(causeText(cause), cause);
  }
}

/** Throws if somebody else is reading a web stream. */
function iterableSource(from: AsyncIterable<unknown>, { frees, isLent }: ChunkOwner): PutSource {
  const web = 'getReader' in from ? (from as ReadableStream<unknown>) : undefined;
  const wasRead = web !== undefined && Readable.isDisturbed(web as never);
  const chunks = web && new WebChunks(web);
  const iterator = chunks ?? from[Symbol.asyncIterator]();
  const pieces: AsyncIterableIterator<unknown> = {
    [Symbol.asyncIterator]: () => pieces,
    async next() {
      const next = await iterator.next();
      // Copied here, because the stream below reads ahead.
      const { value } = next as { readonly value: unknown };
      return isLent && is.bytes.holds(value) ? { ...next, value: Buffer.from(value as Uint8Array) } : next;
    },
    return: async () => (await iterator.return?.()) ?? { done: true, value: undefined },
  };
  const stream = Readable.from(pieces, { highWaterMark: 1 });
  const onLeft = (): void => {
    // Other iterables begin again for each reader.
    if (chunks?.hasTaken ?? (iterator as object) === from) begun.add(from);
    stream.destroy();
  };
  const source = streamSource(stream, { frees, isLent: false, wasRead, onLeft, readsEarly: web === undefined });
  return { ...source, release: () => chunks?.release() };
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
      if (frames.length < (crcs?.length ?? 0) || at > content.length) {
        return events?.onFailed('its memory was transferred during the put');
      }
      events?.onEnd(content.length, digest?.digest('hex') ?? hash('sha256', content, 'hex'));
    },
    stop: () => void (isEnded = true),
  };
}

interface ChunkOwner {
  readonly frees: boolean;
  /** The program may fill the memory of a chunk again. */
  readonly isLent: boolean;
}

interface StreamOptions extends ChunkOwner {
  /** Somebody has read from the web stream before. If nothing is left, this was not an empty file. */
  readonly wasRead: boolean;
  /** A generator takes hold of its own source only when it is asked for a chunk. */
  readonly readsEarly: boolean;
  /** Called if the put no longer reads the stream, although it has not ended. */
  readonly onLeft: (readBytes: number) => void;
}

function bytesOfChunk({ readableEncoding }: Readable, chunk: unknown): Uint8Array | undefined {
  if (typeof chunk === 'string') return Buffer.from(chunk, readableEncoding ?? 'utf8');
  return is.bytes.holds(chunk) ? (chunk as Uint8Array) : undefined;
}

/** Listens to a stream, and leaves it paused. */
function takeHold(
  stream: Readable,
  listeners: Readonly<Record<string, (chunk: unknown) => void>>,
  fail: SourceEvents['onFailed'],
): void {
  // It stays after the put, because nobody else may listen, and Node.js would end the process.
  stream.on('error', (cause) => fail(causeText(cause), cause));
  stream.pause();
  for (const [event, listener] of Object.entries(listeners)) stream.on(event, listener);
  stream.pause(); // other implementations resume with each listener
}

/**
 * A stream, read once.
 *
 * Invariant: no chunk and no end is missed, and no frame is reported before the first `demand`, when no server could take it.
 * For example, Node.js resumes the output of a child that exits while the put still looks for servers.
 */
function streamSource(stream: Readable, { wasRead, readsEarly, onLeft, ...owner }: StreamOptions): PutSource {
  const digest = createHash('sha256');
  const frames = frameCutter(owner, (frame) => events?.onFrame(frame));
  /** Chunks that came before the first `demand`, although the stream was paused. */
  const early: Uint8Array[] = [];
  let events: SourceEvents | undefined;
  let failure: Parameters<SourceEvents['onFailed']> | undefined;
  let state: 'reading' | 'ended' | 'over' = 'reading';
  let readBytes = 0;
  let demanded = 0;

  const stop = (): void => {
    if (state === 'over') return;
    state = 'over';
    // In this order, another put of the stream resumes it.
    stream.pause();
    for (const [event, listener] of Object.entries(listeners)) stream.off(event, listener);
    onLeft(readBytes);
  };
  const readOn = (): void => {
    if (state === 'reading' && readBytes < demanded) stream.resume();
  };
  /** Node.js pauses a stream that loses its last pipe, such as one into a detector of file types. */
  const onListenerRemoved = (event: unknown): void => {
    if (event === 'data') readOn();
  };
  const fail = (problem: string, cause?: unknown): void => {
    if (state !== 'reading') return;
    stop();
    failure = [problem, cause];
    events?.onFailed(problem, cause);
  };
  const onClose = (): void => fail('the stream was closed before its end');
  /** Also if somebody else resumes the stream, such as a pipe into a faster destination. */
  const holdBack = (): void => {
    if (state === 'reading' && readBytes >= demanded) stream.pause();
  };
  const onChunk = (chunk: unknown): void => {
    if (state !== 'reading') return;
    const bytes = bytesOfChunk(stream, chunk);
    if (bytes === undefined) return fail('it gave something else than bytes');

    digest.update(bytes);
    readBytes += bytes.length;
    if (demanded === 0) early.push(Buffer.from(bytes));
    else frames.add(bytes);
    holdBack();
  };
  const onEnd = (): void => {
    if (wasRead && readBytes === 0) return fail('the stream was already read');
    if (state === 'over') return;
    state = demanded === 0 ? 'ended' : 'over';
    if (state === 'ended') return;
    frames.flush();
    events?.onEnd(readBytes, digest.digest('hex'));
  };

  const listeners = { end: onEnd, close: onClose, resume: holdBack, removeListener: onListenerRemoved, data: onChunk };
  takeHold(stream, listeners, fail);
  if (readsEarly) stream.read(0);
  return {
    frames: undefined,
    start(given) {
      events = given;
      if (failure !== undefined) given.onFailed(...failure);
    },
    demand(bytes) {
      demanded = Math.max(demanded, bytes);
      for (const chunk of early.splice(0)) frames.add(chunk);
      if (state === 'ended') onEnd();
      else readOn();
    },
    stop,
  };
}

/** Cuts chunks into frames. Of a lent chunk, it copies the rest that has to wait for the next one. */
function frameCutter({ frees, isLent }: ChunkOwner, onFrame: SourceEvents['onFrame']) {
  let parts: Uint8Array[] = [];
  let bytes = 0;
  let isFirst = true;
  /** For the copies of all frames but the first, because most streams are short. */
  let memory: Uint8Array | undefined;

  const copyOf = (part: Uint8Array): Uint8Array => {
    if (isFirst) return Buffer.from(part);
    memory ??= Buffer.allocUnsafe(frameBytes);
    memory.set(part, bytes);
    return memory.subarray(bytes, bytes + part.length);
  };
  const flush = (): void => {
    const frame = { parts, bytes };
    [parts, bytes, isFirst] = [[], 0, false];
    if (frame.bytes > 0) onFrame(frame);
    if (frees) for (const part of frame.parts) freeMemory(part);
  };
  const add = (chunk: Uint8Array): void => {
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + frameBytes - bytes);
      parts.push(isLent && bytes + part.length < frameBytes ? copyOf(part) : part);
      bytes += part.length;
      at += part.length;
      if (bytes === frameBytes) flush();
    }
  };
  return { add, flush };
}
