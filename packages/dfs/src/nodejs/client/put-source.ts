import { createHash, hash, type Hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { freeMemory } from '@grp/core';
import { dfsError } from '../../errors.ts';
import { frameBytes } from '../store/config.ts';

/** A frame of a source, before the blob has an id. */
export interface SourceFrame {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
}

export interface SourceEvents {
  /** The next frame, in order. Its parts are valid until the call returns. */
  onFrame(frame: SourceFrame): void;
  onEnd(bytes: number, sha256: string): void;
  onFailed(problem: string): void;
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

/**
 * The source for the content of a put: bytes, a Node.js or web stream, or an async iterable.
 * @param frees the memory of each piece of a stream is freed after its use
 * @throws GrpError DFS_REQUEST_INVALID if it is something else; DFS_SOURCE_CHANGED if the stream can no longer be read
 */
export function sourceOf(from: unknown, name: string, frees = false): PutSource {
  if (from instanceof Uint8Array) return bytesSource(from);
  const changed = (problem: string): Error =>
    dfsError('DFS_SOURCE_CHANGED', { context: { name, problem }, hint: readHint });
  if (isStream(from)) {
    const problem = problemOf(from);
    if (problem !== undefined) throw changed(problem);
    return streamSource(from, frees);
  }
  if (typeof from !== 'object' || from === null || !(Symbol.asyncIterator in from)) {
    const problem = 'the content is not a Uint8Array, a stream or an async iterable';
    throw dfsError('DFS_REQUEST_INVALID', { context: { name, problem }, hint: 'For a text, put Buffer.from(text).' });
  }
  const wasRead = from instanceof ReadableStream && Readable.isDisturbed(from as never);
  try {
    // Fails if somebody else is reading a web stream.
    return streamSource(Readable.from(from as AsyncIterable<Uint8Array>, { highWaterMark: 1 }), frees, wasRead);
  } catch (cause) {
    throw changed((cause as Error).message);
  }
}

/** Also for streams of other implementations, such as the package readable-stream. */
function isStream(from: unknown): from is Readable {
  const { pipe, on } = (from ?? {}) as Partial<Readable>;
  return typeof pipe === 'function' && typeof on === 'function';
}

/** Why nothing more comes from a stream. Its events have already happened, so nobody would learn it from them. */
function problemOf(stream: Readable): string | undefined {
  if (stream.errored) return stream.errored.message;
  if (stream.readableEnded) return 'the stream was already read';
  return stream.destroyed ? 'the stream was closed before its end' : undefined;
}

/** Bytes in memory. They must not change before the put has ended. */
function bytesSource(content: Uint8Array): PutSource {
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
        const frame = { parts: [part], bytes: part.length };
        frames.push(frame);
        events?.onFrame(frame);
      }
      if (isEnded || at < content.length) return;
      isEnded = true;
      events?.onEnd(content.length, digest?.digest('hex') ?? hash('sha256', content, 'hex'));
    },
    stop: () => void (isEnded = true),
  };
}

/**
 * A stream, read once.
 * @param wasRead somebody has read from the web stream before. If nothing is left, this was not an empty file
 */
function streamSource(stream: Readable, frees: boolean, wasRead = false): PutSource {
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
    stream.destroy();
  };
  const fail = (problem: string): void => {
    if (isOver) return;
    stop();
    events?.onFailed(problem);
  };
  const emit = (): void => {
    const frame = { parts, bytes: partBytes };
    parts = [];
    partBytes = 0;
    events?.onFrame(frame);
    if (frees) for (const part of frame.parts) freeMemory(part);
  };
  const onChunk = (chunk: unknown): void => {
    if (isOver) return;
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk, stream.readableEncoding ?? 'utf8') : chunk;
    if (!(bytes instanceof Uint8Array)) return fail('it gave something else than bytes');
    digest.update(bytes);
    readBytes += bytes.length;
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + frameBytes - partBytes);
      parts.push(part);
      partBytes += part.length;
      at += part.length;
      if (partBytes === frameBytes) emit();
    }
    if (readBytes >= demanded) stream.pause();
  };
  const onEnd = (): void => {
    if (wasRead && readBytes === 0) return fail('the stream was already read');
    if (isOver) return;
    isOver = true;
    if (partBytes > 0) emit();
    events?.onEnd(readBytes, digest.digest('hex'));
  };
  // If the stream fails before `start`, nobody else listens, and Node would end the process.
  stream.on('error', () => {});
  return {
    frames: undefined,
    start(given) {
      events = given;
      const problem = problemOf(stream);
      if (problem !== undefined) return fail(problem);
      stream.on('error', (cause) => fail(cause.message));
      stream.on('end', onEnd);
      stream.on('close', () => fail('the stream was closed before its end'));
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
