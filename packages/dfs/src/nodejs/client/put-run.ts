// Does the I/O of one put. `PutMachine` (src/client/put-machine.ts) decides which servers to use, how far the source
// may be read, and when to commit the version. `PutRun` performs the machine's effects and feeds the results back.
// `DfsClient.put` creates one run per call.
//
// The content comes from a `PutSource` in frames of 1 MiB, and is stored as a "blob" with a random id. The run copies
// each frame once, computes its CRC, and writes it to one "stream" per server. For a large file, `PutChain` has the
// servers relay the frames to each other, so that the client sends them only once.
//
// Two special cases:
// - A small file is first sent "inline", inside the commit. If the leader accepts it, the source is never read.
// - A server that replaces a failed one needs the content from the start. Bytes in memory are "replayable", which means
//   that they can be read again. Of any other source, the run keeps only the first frames (see `#firstFrames`).
//
// `done` resolves when the version is committed, which needs only a majority of the replicas. The run lives on until
// the machine's effect `closed`, so that the remaining replicas can finish.
import { drive, GrpError, type Driver } from '@grp/core';
import { withResolvers, callbackError, callNow, checkValue } from '@grp/core/internal';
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
  /** The servers that the commit has recorded as having a replica. More may follow. */
  readonly holders: readonly ServerId[];
  /** The log position at which the file servers last changed. It tells the client whether its list of them is stale. */
  readonly serversChangedAt: number;
  /** Whether the source was read for the file servers. False if a small file was only sent inside the commit. */
  readonly hasStreamed: boolean;
}

export interface PutRunOptions {
  readonly put: PutOptions;
  readonly source: PutSource;
  readonly meta: MetaClient;
  readonly signal: AbortSignal;
  /** Called with the number of bytes that enough servers for a commit have received. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  /** Called for each replica that was stored but was not part of the commit. */
  readonly onLate: (blob: BlobId, ack: Ack) => void;
  /** Called when a server has failed or stalled, so that the client can avoid it for a while. */
  readonly onFailed: (server: ServerId) => void;
  readonly onStalled: (server: ServerId) => void;
}

/** The transfer of the blob to one server. */
interface Stream {
  readonly put: ActivePut;
  readonly blob: BlobId;
  readonly to: ServerId;
}

/** One running put, which starts in the constructor. The promise `done` has its result. */
export class PutRun {
  readonly #result = withResolvers<PutDone>();
  readonly done = this.#result.promise;
  readonly #context: ClientContext;
  readonly #options: PutRunOptions;
  readonly #driver: Driver<PutInput>;
  /** Undefined if the file is too short for a chain, or has only one replica. */
  readonly #chain: PutChain | undefined;
  /** The streams, by the number that the machine has given them. */
  readonly #streams = new Map<number, Stream>();
  /** How many bytes each stream's server has received. It is maintained only for `onProgress`. */
  readonly #takenBytes = new Map<number, number>();
  readonly #onAbort = (): void => void this.#driver.push({ type: 'abort' });
  /**
   * Copies of the frames in the first `windowBytes` of a source that cannot be replayed. If a server turns out to be
   * full, its replacement gets these frames. Undefined once the put reads beyond that window, and for a replayable
   * source.
   */
  #firstFrames: Omit<Frame, 'crc'>[] | undefined;
  /** The error that made the source fail. It becomes the `cause` of the put's error. */
  #sourceCause: unknown;
  /** Shared by all requests of this put, so that a repeated commit takes effect only once. */
  #attempts: ReturnType<MetaClient['beginWrite']> | undefined;
  /** How much has been read from the source. */
  #frameCount = 0;
  #sourceBytes = 0;
  #isFailed = false;
  /**
   * Whether the program has changed its bytes since it called `put`. No server gets the changed frame or the end of the
   * content.
   */
  #isChanged = false;
  /** What the function `attributes` has returned. */
  #attributes: string | undefined;
  /** The length and digest of the content, once the source has ended. */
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
    const computedAttributes = (): string => this.#attributes as string;
    this.#chain = bytesHint >= chainBytesMin && replicas > 1 ? new PutChain(context, onFatal) : undefined;
    this.#driver = drive({
      machine: new PutMachine({
        ...options.put,
        attributes: typeof attributes === 'function' ? computedAttributes : attributes,
        // The extra time that a server gets because the link to it is slow.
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
    // `attributes` is normally called at the end of the source, but an inline commit is sent without reading it.
    if (inline !== undefined) this.#computeAttributes();
    this.#driver.push({ type: 'start' });
  }

  /**
   * Calls the program's function `attributes`, if there is one, and saves the result for the machine. The call happens
   * outside the machine, so that an exception fails the put and is not taken for a bug in grp.
   */
  #computeAttributes(): void {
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
        return this.#cleanUp();
    }
  }

  async #ask({ call, request }: Extract<PutEffect, { type: 'request' }>): Promise<void> {
    const { meta } = this.#options;
    this.#attempts ??= meta.beginWrite();
    const onProgress = (): void => this.#noteProgress({ type: 'request-advanced', call });
    const reply = await meta.askWhileMoving(request, onProgress, this.#attempts);
    this.#driver.push(reply === undefined ? { type: 'unanswered', call } : { type: 'reply', call, reply });
  }

  /**
   * Opens a stream to one server, or to the store directly if that server runs in this process. `epoch` is the log
   * position at which the put chose its servers. The server repeats it in its `Ack`, together with its `incarnation`
   * (the log position of its latest join), so that the metadata can recognize a stale acknowledgement.
   */
  #open({ stream, to, blob, epoch }: Extract<PutEffect, { type: 'open-stream' }>): void {
    const { peers, transfer, near, store, incarnation } = this.#context;
    const { source, put, onFailed } = this.#options;
    const frames = source.frames ?? this.#firstFrames;
    if (frames === undefined) {
      this.#driver.push({ type: 'stream-failed', stream, problem: 'not-replayable' });
      return;
    }

    const bytesHint = this.#whole?.bytes ?? put.bytesHint ?? 0; // 0 means unknown
    const order = { blob, epoch, bytesHint };
    const events: OutgoingPutEvents = {
      onTaken: (bytes) => {
        this.#reportProgress(stream, bytes);
        this.#chain?.taken(stream, bytes);
        this.#driver.push({ type: 'moved', stream, bytes });
      },
      onProgress: () => this.#noteProgress({ type: 'advanced', stream }),
      onStored: (ack) => {
        this.#reportProgress(stream, this.#whole?.bytes ?? 0);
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

    // A stream that is opened late first has to catch up with the frames that were already read.
    for (const [index, frame] of frames.entries()) this.#send([opened], index, frame);
    if (this.#isChanged) this.#failChanged();
    else if (this.#whole !== undefined) outgoing.finish(this.#whole.bytes, this.#whole.sha256);
  }

  #noteProgress(input: PutInput): void {
    this.#context.waits.noteContent();
    this.#driver.push(input);
  }

  /** Cancels a stream that the machine has given up on, and reports its server as stalled. */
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
    this.#chain?.read(this.#sourceBytes, false); // false: the source has not ended
    this.#send([...this.#streams.values()], index, frame);
    if (this.#isChanged) this.#failChanged();
    else this.#driver.push({ type: 'source', bytes: this.#sourceBytes });
  }

  #onEnd(bytes: number, sha256: string): void {
    this.#computeAttributes();
    this.#whole = { bytes, sha256 };
    this.#chain?.read(bytes, true); // true: the source has ended
    for (const { put } of this.#streams.values()) put.finish(bytes, sha256);
    this.#driver.push({ type: 'source-ended', bytes, sha256 });
  }

  /**
   * Copies a frame and writes it to these streams. If its CRC shows that the program has changed it since the put
   * began, sets `#isChanged` instead of writing it.
   */
  #send(streams: readonly Stream[], index: number, frame: SourceFrame): void {
    const keepsFrame = this.#firstFrames?.length === index;
    const users = streams.length + (keepsFrame ? 1 : 0);
    if (users === 0 || this.#isChanged) return;
    const copy = copyFor(users, frame, index, this.#context.buffers);
    if (keepsFrame) this.#firstFrames?.push(copy);
    // A frame's CRC includes the blob id, so compute it once per blob. The streams share one blob, except for those
    // that are left over from before the put started over with a new id.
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

  /** Tells `onProgress` how many bytes a majority has received. With 3 replicas, that is the second highest count. */
  #reportProgress(stream: number, bytes: number): void {
    const { onProgress, put } = this.#options;
    this.#context.waits.noteContent();
    if (onProgress === undefined) return;
    this.#takenBytes.set(stream, bytes);
    const sorted = [...this.#takenBytes.values()].toSorted((a, b) => b - a);
    onProgress(sorted[Math.floor(put.replicas / 2)] ?? 0);
  }

  #cleanUp(): void {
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

/** The most pooled buffers that a client's puts use at a time. Further frames get new memory, which is slower. */
const buffersMax = 64;

/**
 * Copies a frame, because the slowest server may still need it after the put has resolved and the program has reused
 * its memory. The copy is contiguous, so sending it takes one system call per server. If it is in a pooled buffer, each
 * of its `users` must call `onFree` once, and the last call returns the buffer to the pool.
 */
function copyFor(
  users: number,
  { parts, bytes }: SourceFrame,
  index: number,
  buffers: FrameBuffers,
): Omit<Frame, 'crc'> {
  // A file that is much shorter than a frame would waste most of a pooled buffer.
  const isShort = index === 0 && bytes < bufferedBytesMin;
  if (isShort || buffers.takenCount >= buffersMax) return { parts: [Buffer.concat(parts)], bytes };
  const buffer = buffers.copyOf(parts);
  let left = users;
  const onFree = (): void => {
    if (--left === 0) buffers.giveBack(buffer);
  };
  return { parts: [buffer.content.subarray(0, bytes)], bytes, buffer, onFree };
}

/** Returns the length and hash of a small file that was sent inside the commit. Its source was never read. */
function inlineOf({ inline }: PutOptions): { readonly bytes: number; readonly sha256: string } {
  return { bytes: inline?.content.length ?? 0, sha256: inline?.sha256 ?? '' };
}

/** Classifies the error code of a server. There is no code after a lost connection or an invalid response. */
function problemOf(code: string | undefined): StreamProblem {
  if (code === undefined) return 'unreachable';
  return code === 'DFS_DISK_FULL' ? 'full' : 'refused';
}
