import { drive, GrpError, type Driver } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { callbackError, callNow, checkValue } from '@grp/core/edge';
import {
  PutMachine,
  type PutEffect,
  type PutInput,
  type PutOptions,
  type StreamProblem,
} from '../../client/put-machine.ts';
import { failureOf, type ClientContext, type MetaClient } from './meta-client.ts';
import type { Ack, BlobId, ServerId } from '../../model.ts';
import { bufferedBytesMin } from '../net/frames.ts';
import { OutgoingPut, putHere, type ActivePut, type OutgoingPutEvents } from '../net/outgoing-put.ts';
import { frameCrc, frameCrcFrom, type Frame, type FrameBuffers } from '../store/frame-buffers.ts';
import { attributesCheck } from './options.ts';
import { chainBytesMin, PutChain } from './put-chain.ts';
import type { PutSource, SourceFrame } from './put-source.ts';

export interface PutDone {
  readonly version: number;
  readonly bytes: number;
  readonly sha256: string;
  /** The holders in the committed version. More may follow. */
  readonly holders: readonly ServerId[];
  readonly serversChangedAt: number;
  /** The file servers got the content from this client. */
  readonly hasStreamed: boolean;
}

export interface PutRunOptions {
  readonly put: PutOptions;
  readonly source: PutSource;
  readonly meta: MetaClient;
  readonly signal: AbortSignal;
  /** Called with the number of bytes that enough servers for a commit have received. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  readonly onLate: (blob: BlobId, ack: Ack) => void;
  readonly onFailed: (server: ServerId) => void;
  readonly onStalled: (server: ServerId) => void;
}

interface Stream {
  readonly put: ActivePut;
  readonly blob: BlobId;
  readonly to: ServerId;
}

/** Runs the machine of a put. The promise `done` has its result. */
export class PutRun {
  readonly #result = withResolvers<PutDone>();
  readonly done = this.#result.promise;
  readonly #context: ClientContext;
  readonly #options: PutRunOptions;
  readonly #driver: Driver<PutInput>;
  /** Undefined: the file is too short for a chain. */
  readonly #chain: PutChain | undefined;
  readonly #streams = new Map<number, Stream>();
  readonly #taken = new Map<number, number>();
  readonly #onAbort = (): void => void this.#driver.push({ type: 'abort' });
  /**
   * Copies of the frames of a stream's first window, for servers that replace full ones. Undefined once the put has
   * read on, and for a source that keeps its own frames.
   */
  #firstFrames: Omit<Frame, 'crc'>[] | undefined;
  #sourceCause: unknown;
  #attempts: ReturnType<MetaClient['beginWrite']> | undefined;
  #frameCount = 0;
  #sourceBytes = 0;
  #isFailed = false;
  /** A frame is not what it was at the call. No server gets it, or the end of the content. */
  #isChanged = false;
  /** What the function `attributes` has returned. */
  #attributes: string | undefined;
  #whole: { readonly bytes: number; readonly sha256: string } | undefined;

  constructor(context: ClientContext, options: PutRunOptions) {
    this.#context = context;
    this.#options = options;
    this.#firstFrames = options.put.replayable ? undefined : [];
    const onFatal = (cause: unknown): void => {
      this.#result.reject(cause);
      options.source.stop();
      context.onFatal(cause);
    };
    const { bytesHint = Infinity, replicas, attributes, inline } = options.put;
    const made = (): string => this.#attributes as string;
    this.#chain = bytesHint >= chainBytesMin && replicas > 1 ? new PutChain(context, onFatal) : undefined;
    this.#driver = drive({
      machine: new PutMachine({
        ...options.put,
        attributes: typeof attributes === 'function' ? made : attributes,
        patienceMs: ({ address }) => context.peers.at(address).patienceMs,
      }),
      clock: context.clock,
      perform: (effect) => this.#perform(effect),
      onFatal,
    });
    const { source, signal } = options;
    source.start({
      onFrame: (frame) => this.#onFrame(frame),
      onEnd: (bytes, sha256) => this.#onEnd(bytes, sha256),
      onFailed: (problem, cause) => {
        this.#sourceCause = cause;
        this.#driver.push({ type: 'source-failed', problem });
      },
    });
    if (signal.aborted) this.#onAbort();
    signal.addEventListener('abort', this.#onAbort, { once: true });
    if (inline !== undefined) this.#describe();
    this.#driver.push({ type: 'start' });
  }

  /** Calls the program's function `attributes` outside of the machine. If it fails, so does the put. */
  #describe(): void {
    const { attributes } = this.#options.put;
    if (typeof attributes !== 'function' || this.#attributes !== undefined) return;
    const what = 'The function attributes';
    try {
      const text: unknown = callNow(what, attributes);
      if (text !== undefined) checkValue(what, 'its result', text, attributesCheck);
      this.#attributes = text as string | undefined;
    } catch (cause) {
      const isMistake = cause instanceof GrpError && cause.code === 'CALLBACK_ASYNC';
      this.#result.reject(isMistake ? cause : callbackError(what, cause));
      this.#onAbort();
    }
  }

  #perform(effect: PutEffect): void {
    switch (effect.type) {
      case 'request':
        return void this.#ask(effect);
      case 'open-stream':
        return this.#open(effect);
      case 'close-stream':
        return this.#close(effect.stream);
      case 'demand':
        if (effect.bytes > this.#options.put.config.windowBytes) this.#freeFirstFrames();
        return this.#options.source.demand(effect.bytes);
      case 'late':
        return this.#options.onLate(effect.blob, effect.ack);
      case 'done': {
        const { version, holders, serversChangedAt } = effect;
        const hasStreamed = this.#whole !== undefined;
        const { bytes, sha256 } = this.#whole ?? inlineOf(this.#options.put);
        if (!hasStreamed) this.#options.onProgress?.(bytes);
        this.#options.source.release?.();
        return this.#result.resolve({ version, holders, serversChangedAt, bytes, sha256, hasStreamed });
      }
      case 'failed': {
        const { put, signal } = this.#options;
        this.#isFailed = true;
        this.#chain?.stop();
        return this.#result.reject(failureOf({ ...effect.failure, cause: this.#sourceCause }, put.name, signal));
      }
      case 'closed':
        return this.#closed();
    }
  }

  async #ask({ call, request }: Extract<PutEffect, { type: 'request' }>): Promise<void> {
    const { meta } = this.#options;
    this.#attempts ??= meta.beginWrite();
    const onProgress = (): void => this.#advanced({ type: 'request-advanced', call });
    const reply = await meta.askWhileMoving(request, onProgress, this.#attempts);
    this.#driver.push(reply === undefined ? { type: 'unanswered', call } : { type: 'reply', call, reply });
  }

  #open({ stream, to, blob, epoch }: Extract<PutEffect, { type: 'open-stream' }>): void {
    const { peers, transfer, near, store, incarnation } = this.#context;
    const { source, put, onFailed } = this.#options;
    const frames = source.frames ?? this.#firstFrames;
    if (frames === undefined) {
      this.#driver.push({ type: 'stream-failed', stream, problem: 'not-replayable' });
      return;
    }
    const bytesHint = this.#whole?.bytes ?? put.bytesHint ?? 0;
    const order = { blob, epoch, bytesHint };
    const events: OutgoingPutEvents = {
      onTaken: (bytes) => {
        this.#progress(stream, bytes);
        this.#chain?.taken(stream, bytes);
        this.#driver.push({ type: 'moved', stream, bytes });
      },
      onProgress: () => this.#advanced({ type: 'advanced', stream }),
      onStored: (ack) => {
        this.#progress(stream, this.#whole?.bytes ?? 0);
        this.#chain?.ended(stream, 'stored');
        this.#driver.push({ type: 'stored', stream, ack });
      },
      onFailed: (_problem, error) => {
        onFailed(to.id);
        this.#chain?.ended(stream, 'lost');
        this.#driver.push({ type: 'stream-failed', stream, problem: problemOf(error?.code) });
      },
    };
    const outgoing =
      to.id === near && store !== undefined && incarnation !== undefined
        ? putHere(store, order, { node: near, incarnation: incarnation(), epoch }, events)
        : new OutgoingPut(peers.at(to.address), order, transfer.windowBytes, events);
    if (outgoing instanceof OutgoingPut) this.#chain?.opened(stream, outgoing);
    const opened = { put: outgoing, blob, to: to.id };
    this.#streams.set(stream, opened);
    for (const [index, frame] of frames.entries()) this.#send([opened], index, frame);
    if (this.#isChanged) this.#failChanged();
    else if (this.#whole !== undefined) outgoing.finish(this.#whole.bytes, this.#whole.sha256);
  }

  #advanced(input: PutInput): void {
    this.#context.waits.noteContent();
    this.#driver.push(input);
  }

  #close(stream: number): void {
    const open = this.#streams.get(stream);
    if (open === undefined) return;
    this.#streams.delete(stream);
    // A failed put closes all streams. This does not mean that the servers failed.
    if (!this.#isFailed) this.#options.onStalled(open.to);
    open.put.cancel();
    this.#chain?.ended(stream, 'lost');
  }

  #onFrame(frame: SourceFrame): void {
    const index = this.#frameCount++;
    this.#sourceBytes += frame.bytes;
    this.#chain?.read(this.#sourceBytes, false);
    this.#send([...this.#streams.values()], index, frame);
    if (this.#isChanged) this.#failChanged();
    else this.#driver.push({ type: 'source', bytes: this.#sourceBytes });
  }

  #onEnd(bytes: number, sha256: string): void {
    this.#describe();
    this.#whole = { bytes, sha256 };
    this.#chain?.read(bytes, true);
    for (const { put } of this.#streams.values()) put.finish(bytes, sha256);
    this.#driver.push({ type: 'source-ended', bytes, sha256 });
  }

  #send(streams: readonly Stream[], index: number, frame: SourceFrame): void {
    const keepsFrame = this.#firstFrames?.length === index;
    const users = streams.length + (keepsFrame ? 1 : 0);
    if (users === 0 || this.#isChanged) return;
    const copy = copyFor(users, frame, index, this.#context.buffers);
    if (keepsFrame) this.#firstFrames?.push(copy);
    // Only streams that are left from before a restart of the put have another blob.
    let last = { blob: '', crc: 0 };
    for (const { put, blob } of streams) {
      if (last.blob !== blob) last = { blob, crc: frameCrc(blob, index, copy.parts) };
      if (frame.crc !== undefined && last.crc !== frameCrcFrom(blob, index, { crc: frame.crc, bytes: frame.bytes })) {
        this.#isChanged = true;
      }
      if (this.#isChanged) copy.onFree?.();
      else put.write({ ...copy, crc: last.crc });
    }
  }

  #freeFirstFrames(): void {
    for (const { onFree } of this.#firstFrames ?? []) onFree?.();
    this.#firstFrames = undefined;
  }

  #failChanged(): void {
    this.#options.source.stop();
    this.#driver.push({ type: 'source-failed', problem: 'the program changed its bytes during the put' });
  }

  #progress(stream: number, bytes: number): void {
    const { onProgress, put } = this.#options;
    this.#context.waits.noteContent();
    if (onProgress === undefined) return;
    this.#taken.set(stream, bytes);
    const sorted = [...this.#taken.values()].toSorted((a, b) => b - a);
    onProgress(sorted[Math.floor(put.replicas / 2)] ?? 0);
  }

  #closed(): void {
    const { signal, source } = this.#options;
    signal.removeEventListener('abort', this.#onAbort);
    this.#driver.stop();
    this.#chain?.stop();
    source.stop();
    for (const { put } of this.#streams.values()) put.cancel();
    this.#streams.clear();
    this.#freeFirstFrames();
  }
}

/** A client takes at most so many buffers for its puts. Further frames get new memory, which is slower. */
const buffersMax = 64;

/**
 * A copy of a frame, because the last server may still need it after the put has ended. In one piece, it needs one call of
 * the system for each server. Each user calls `onFree` once.
 */
function copyFor(
  users: number,
  { parts, bytes }: SourceFrame,
  index: number,
  buffers: FrameBuffers,
): Omit<Frame, 'crc'> {
  const isShort = index === 0 && bytes < bufferedBytesMin;
  if (isShort || buffers.takenCount >= buffersMax) return { parts: [Buffer.concat(parts)], bytes };
  const buffer = buffers.copyOf(parts);
  let left = users;
  const onFree = (): void => {
    if (--left === 0) buffers.giveBack(buffer);
  };
  return { parts: [buffer.content.subarray(0, bytes)], bytes, buffer, onFree };
}

/** The length and hash of a small file that was sent inside the commit, because its source was never read. */
function inlineOf({ inline }: PutOptions): { readonly bytes: number; readonly sha256: string } {
  return { bytes: inline?.content.length ?? 0, sha256: inline?.sha256 ?? '' };
}

function problemOf(code: string | undefined): StreamProblem {
  if (code === undefined) return 'unreachable';
  return code === 'DFS_DISK_FULL' ? 'full' : 'refused';
}
