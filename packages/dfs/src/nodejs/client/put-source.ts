// Turns whatever a program passes to `put` into a `PutSource`, which delivers the content in frames of 1 MiB, as far as
// `PutRun` demands it, and computes its SHA-256.
//
// Bytes in memory go through `bytesSource`, and can be replayed for a server that is added later. Everything else is
// read once by `streamSource`. A `Blob`, a web stream or an async iterable is first wrapped in a Node.js stream.
//
// Most of the code prevents a put from silently storing the wrong content:
// - A stream that has already ended, or that a failed put has partly read, is refused.
// - A stream may emit chunks or end while the put is still looking for servers. These events are saved for later.
// - Memory is "lent" if the program may overwrite it. A lent chunk of a stream is copied unless it can be used
//   immediately. A large lent buffer is not copied up front, so the put uses CRCs to detect changes to it.
import { createHash, hash, type Hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { crc32 } from 'node:zlib';
import type { Clock } from '@grp/core';
import { causeText, freeMemory, sleep, is } from '@grp/core/internal';
import { dfsError } from '../../errors.ts';
import { frameBytes } from '../store/config.ts';
import { WebChunks } from './web-chunks.ts';

/** A frame of content. It does not have its final CRC yet, because that depends on the id it is stored under. */
export interface SourceFrame {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  /** The CRC-32 that the parts had when the put began, if the program can still change them. */
  readonly crc?: number | undefined;
}

export interface SourceEvents {
  /** Delivers the next frame. Its parts are valid only until this call returns. */
  onFrame(frame: SourceFrame): void;
  onEnd(bytes: number, sha256: string): void;
  onFailed(problem: string, cause?: unknown): void;
}

/** The content of a put. It is read only as far as `demand` allows. */
export interface PutSource {
  /** All frames that were read so far, if the source can be read again from the start. */
  readonly frames: readonly SourceFrame[] | undefined;
  /** Registers the listeners. No frame is delivered before the first `demand`. */
  start(events: SourceEvents): void;
  /** Allows reading up to this offset. */
  demand(bytes: number): void;
  /** Stops reading, because the rest is not needed. */
  stop(): void;
  /** Called when the put has succeeded, so that the source can unlock a web stream. */
  release?(): void;
}

const readHint =
  'A stream can be read only once. If a body parser has read it, put the bytes that the parser returned.';

/** Streams that a failed put has partly read. Another put would store the remainder as if it were the whole file. */
const partlyReadStreams = new WeakSet<object>();

interface SourceOptions {
  /** The file's name, for errors. */
  readonly name: string;
  /** Whether to free the memory of each chunk of a stream after use (the option `freesPieces`). */
  readonly frees: boolean;
  /** The program's signal. If it has aborted the put, a Node.js stream is destroyed. */
  readonly signal: AbortSignal | undefined;
  /** Delivers each chunk of a stream as it comes, instead of regrouping the chunks into frames (default false). */
  readonly keepsChunks?: boolean;
  /** For bytes: the result of `computeCrcs`. */
  readonly crcs?: readonly number[] | undefined;
}

/**
 * `computeCrcs` yields to the event loop after this many frames, which take about 10 ms. Blocking for longer would
 * delay the heartbeats of a server in this process.
 */
const framesPerTurn = 64;

/**
 * Computes the CRC-32 of each frame at the start of a put, so that the put notices if the program changes the bytes.
 */
export async function computeCrcs(content: Uint8Array, clock: Clock): Promise<readonly number[]> {
  const crcs: number[] = [];
  for (let at = 0; at < content.length; at += frameBytes) {
    if (at > 0 && crcs.length % framesPerTurn === 0) await sleep(clock, 0);
    crcs.push(crc32(content.subarray(at, at + frameBytes)));
  }
  return crcs;
}

/**
 * Creates the source for bytes, a `Blob`, a Node.js or web stream, or an async iterable. For a stream, call this before
 * any `await`, because the source captures only what the stream emits from now on.
 * @throws GrpError DFS_REQUEST_INVALID for any other value, and DFS_SOURCE_CHANGED if the stream can no longer be read
 */
export function openSource(
  from: unknown,
  { name, frees, signal, crcs, keepsChunks = false }: SourceOptions,
): PutSource {
  if (is.bytes.holds(from)) return bytesSource(from as Uint8Array, crcs);
  if (from instanceof Blob) return iterableSource(from.stream(), { frees, keepsChunks, isLent: false });

  const changed = (problem: string, cause?: unknown): Error =>
    dfsError('DFS_SOURCE_CHANGED', { context: { name, problem }, hint: readHint, cause });
  if (partlyReadStreams.has(from as object)) throw changed('a put that failed has already read from it');
  if (isStream(from)) {
    const problem = problemOf(from);
    if (problem !== undefined) throw changed(problem, from.errored ?? undefined);
    const onLeft = (readBytes: number): void => {
      if (readBytes > 0) partlyReadStreams.add(from);
      // An abort destroys the stream, as in `stream.pipeline`. An HTTP request is spared, because the server still has
      // to respond to it.
      if (signal?.aborted === true && !isServerRequest(from)) from.destroy();
    };
    return streamSource(from, {
      frees,
      keepsChunks,
      isLent: !frees,
      wasRead: false,
      onLeft,
      readsEarly: from.readableObjectMode,
    });
  }
  if (typeof from !== 'object' || from === null || !(Symbol.asyncIterator in from)) {
    const problem = 'the content is not a Uint8Array, a Blob, a stream or an async iterable';
    throw dfsError('DFS_REQUEST_INVALID', { context: { name, problem }, hint: 'For a text, put Buffer.from(text).' });
  }
  try {
    return iterableSource(from as AsyncIterable<unknown>, { frees, keepsChunks, isLent: !frees });
  } catch (cause) {
    throw changed(causeText(cause), cause);
  }
}

/** Creates the source for an async iterable or a web stream. Throws if the web stream is locked by another reader. */
function iterableSource(from: AsyncIterable<unknown>, { isLent, ...handling }: ChunkHandling): PutSource {
  const web = 'getReader' in from ? (from as ReadableStream<unknown>) : undefined;
  const wasRead = web !== undefined && Readable.isDisturbed(web as never);
  // `WebChunks` iterates over a web stream, and knows whether it has taken a chunk out of it (`hasTaken`).
  const chunks = web && new WebChunks(web);
  const iterator = chunks ?? from[Symbol.asyncIterator]();
  const pieces: AsyncIterableIterator<unknown> = {
    [Symbol.asyncIterator]: () => pieces,
    async next() {
      const next = await iterator.next();
      // Copy a lent chunk now, because `Readable.from` reads ahead, and the iterable may then overwrite the chunk.
      const { value } = next as { readonly value: unknown };
      return isLent && is.bytes.holds(value) ? { ...next, value: Buffer.from(value as Uint8Array) } : next;
    },
    return: async () => (await iterator.return?.()) ?? { done: true, value: undefined },
  };
  const stream = Readable.from(pieces, { highWaterMark: 1 });
  const onLeft = (): void => {
    // An iterable that is its own iterator, such as a generator, cannot be read again. Neither can a web stream that
    // has lost a chunk. Other iterables are assumed to start over for each reader.
    if (chunks?.hasTaken ?? (iterator as object) === from) partlyReadStreams.add(from);
    stream.destroy();
  };
  const source = streamSource(stream, { ...handling, isLent: false, wasRead, onLeft, readsEarly: web === undefined });
  return { ...source, release: () => chunks?.release() };
}

/**
 * Whether this is a request that a `node:http` or `node:http2` server has received. The response that an HTTP client
 * receives looks similar, but has no method.
 */
function isServerRequest(stream: Readable): boolean {
  return 'httpVersion' in stream && typeof (stream as { readonly method?: unknown }).method === 'string';
}

/** Uses duck typing, to also recognize other implementations such as the package readable-stream. */
function isStream(from: unknown): from is Readable {
  const { pipe, on } = (from ?? {}) as Partial<Readable>;
  return typeof pipe === 'function' && typeof on === 'function';
}

/**
 * Returns why a stream can no longer be read, or undefined if it can. Such a stream has already emitted its final
 * event, so a put that only listened would wait forever.
 */
function problemOf(stream: Readable): string | undefined {
  if (stream.errored) return causeText(stream.errored);
  if (stream.readableEnded) return 'the stream was already read';
  return stream.destroyed ? 'the stream was closed before its end' : undefined;
}

/** Creates the source for bytes in memory. Its frames are views of `content`, and not copies. */
function bytesSource(content: Uint8Array, crcs: readonly number[] | undefined): PutSource {
  const frames: SourceFrame[] = [];
  let events: SourceEvents | undefined;
  let at = 0;
  let digest: Hash | undefined;
  let isEnded = false;
  return {
    frames,
    start: (sourceEvents) => void (events = sourceEvents),
    demand(bytes) {
      while (at < content.length && at < bytes) {
        if (isEnded) return;
        const part = content.subarray(at, at + frameBytes);
        at += part.length;
        // Content of a single frame is hashed in one call at the end.
        if (content.length > frameBytes) digest = (digest ?? createHash('sha256')).update(part);
        const frame = { parts: [part], bytes: part.length, crc: crcs?.[frames.length] };
        frames.push(frame);
        events?.onFrame(frame);
      }
      if (isEnded || at < content.length) return;
      isEnded = true;
      // Transferring an ArrayBuffer, for example to a worker, sets its length to 0. Do not mistake that for the end.
      // A transfer leaves fewer frames than CRCs, or an offset beyond the length.
      if (frames.length < (crcs?.length ?? 0) || at > content.length) {
        return events?.onFailed('its memory was transferred during the put');
      }
      events?.onEnd(content.length, digest?.digest('hex') ?? hash('sha256', content, 'hex'));
    },
    stop: () => void (isEnded = true),
  };
}

/** How a put treats the chunks of a stream, and what it may assume about their memory. */
interface ChunkHandling {
  readonly keepsChunks: boolean;
  /** Whether the put may free a chunk's memory after use, because the program no longer needs it. */
  readonly frees: boolean;
  /** Whether the program may overwrite a chunk after delivering it. */
  readonly isLent: boolean;
}

interface StreamOptions extends ChunkHandling {
  /**
   * Whether the web stream was read before this put. If it then yields nothing, it was used up, and the put fails
   * instead of storing an empty file.
   */
  readonly wasRead: boolean;
  /**
   * Whether to make the stream read ahead immediately. A generator attaches to its own source only when it is first
   * asked for a chunk, and could miss data until then.
   */
  readonly readsEarly: boolean;
  /** Called if the put stops reading the stream before it has delivered the end. */
  readonly onLeft: (readBytes: number) => void;
}

function bytesOfChunk({ readableEncoding }: Readable, chunk: unknown): Uint8Array | undefined {
  if (typeof chunk === 'string') return Buffer.from(chunk, readableEncoding ?? 'utf8');
  return is.bytes.holds(chunk) ? (chunk as Uint8Array) : undefined;
}

/** Adds the listeners to a stream, and leaves it paused. */
function attachPaused(
  stream: Readable,
  listeners: Readonly<Record<string, (chunk: unknown) => void>>,
  fail: SourceEvents['onFailed'],
): void {
  // This listener stays after the put has ended. There may be no other, and an unhandled error would end the process.
  stream.on('error', (cause) => fail(causeText(cause), cause));
  stream.pause();
  for (const [event, listener] of Object.entries(listeners)) stream.on(event, listener);
  stream.pause(); // other implementations resume with each listener
}

/**
 * Creates the source for a Node.js stream, which can be read only once.
 *
 * It must not miss a chunk or the end, but must not deliver a frame before the first `demand`, when no server could
 * take it. Pausing the stream is not enough for that. For example, Node.js resumes the output of a child process that
 * exits while the put is still looking for servers.
 */
function streamSource(stream: Readable, { wasRead, readsEarly, onLeft, ...handling }: StreamOptions): PutSource {
  const digest = createHash('sha256');
  const cutter = frameCutter(handling, (frame) => events?.onFrame(frame));
  /** Chunks that came before the first `demand`, although the stream was paused. */
  const early: Uint8Array[] = [];
  let events: SourceEvents | undefined;
  /** Saved for `start`, in case the stream fails before there are listeners. */
  let failure: Parameters<SourceEvents['onFailed']> | undefined;
  // `ended` means that the stream ended before the first `demand`, so the end has yet to be delivered. `over` means
  // that the end was delivered, or that the source has failed or was stopped.
  let state: 'reading' | 'ended' | 'over' = 'reading';
  let readBytes = 0;
  let demanded = 0; // the offset up to which `demand` allows reading, or 0 before its first call

  const stop = (): void => {
    if (state === 'over') return;
    state = 'over';
    // Pause first, so that another put of the same stream can resume it in its `onListenerRemoved`.
    stream.pause();
    for (const [event, listener] of Object.entries(listeners)) stream.off(event, listener);
    onLeft(readBytes);
  };
  const resumeIfDemanded = (): void => {
    if (state === 'reading' && readBytes < demanded) stream.resume();
  };
  /** Node.js pauses a stream when its last pipe is removed, for example a pipe into a file type detector. Undo that. */
  const onListenerRemoved = (event: unknown): void => {
    if (event === 'data') resumeIfDemanded();
  };
  const fail = (problem: string, cause?: unknown): void => {
    if (state !== 'reading') return;
    stop();
    failure = [problem, cause];
    events?.onFailed(problem, cause);
  };
  const onClose = (): void => fail('the stream was closed before its end');
  /** Applies backpressure, even if other code resumes the stream, such as a pipe into a faster destination. */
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
    else cutter.add(bytes);
    holdBack();
  };
  const onEnd = (): void => {
    if (wasRead && readBytes === 0) return fail('the stream was already read');
    if (state === 'over') return;
    state = demanded === 0 ? 'ended' : 'over';
    if (state === 'ended') return;
    cutter.flush();
    events?.onEnd(readBytes, digest.digest('hex'));
  };

  const listeners = { end: onEnd, close: onClose, resume: holdBack, removeListener: onListenerRemoved, data: onChunk };
  attachPaused(stream, listeners, fail);
  if (readsEarly) stream.read(0);
  return {
    frames: undefined,
    start(sourceEvents) {
      events = sourceEvents;
      if (failure !== undefined) sourceEvents.onFailed(...failure);
    },
    demand(bytes) {
      demanded = Math.max(demanded, bytes);
      for (const chunk of early.splice(0)) cutter.add(chunk);
      if (state === 'ended') onEnd();
      else resumeIfDemanded();
    },
    stop,
  };
}

/**
 * Regroups chunks of any size into frames. `add` delivers each full frame, and `flush` delivers the rest. If the tail
 * of a lent chunk has to wait for the next chunk, it is copied.
 */
function frameCutter({ frees, isLent, keepsChunks }: ChunkHandling, onFrame: SourceEvents['onFrame']) {
  if (keepsChunks) return { add: (chunk: Uint8Array) => onFrame({ parts: [chunk], bytes: chunk.length }), flush() {} };
  let parts: Uint8Array[] = [];
  let bytes = 0;
  let isFirst = true;
  /** A reusable buffer for those copies. The first frame does not use it, because most streams are far below 1 MiB. */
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
