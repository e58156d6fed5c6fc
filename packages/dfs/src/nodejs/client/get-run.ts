import { createHash, hash, type Hash } from 'node:crypto';
import { drive, GrpError, type Driver } from '@grp/core';
import { anySignal, withResolvers } from '@grp/core/compat';
import {
  GetMachine,
  type GetEffect,
  type GetInput,
  type GetOptions,
  type ReadProblem,
} from '../../client/get-machine.ts';
import { ContentStream } from './content-stream.ts';
import { failureOf, type ClientContext } from './meta-client.ts';
import { keepBlobs } from './keep-blobs.ts';
import { readParts, type PartsOptions } from './parts.ts';
import type { FoundReply } from '../../messages.ts';
import type { Manifest, ServerId } from '../../model.ts';
import {
  getHere,
  IncomingGet,
  sharedConnectionBytesMax,
  type ActiveGet,
  type IncomingGetEvents,
  type ReceivedFrame,
} from '../net/incoming-get.ts';
import { frameBytes } from '../store/config.ts';

/** What will be read. */
export interface GetFound {
  readonly manifest: Manifest;
  readonly offset: number;
  readonly length: number;
}

export interface GetRunOptions extends PartsOptions {
  /** Has the stack of the program's call. No function awaits a stream, so its errors name that call instead. */
  readonly origin?: { readonly stack?: string } | undefined;
  /** Returns the memory for content of this length. The stream then has views of it. */
  readonly into?: ((length: number) => Uint8Array) | undefined;
  readonly onFailed: (server: ServerId) => void;
  readonly onStalled: (server: ServerId) => void;
}

/**
 * Up to this size, the second server reads its whole replica for the check. For larger files it only compares the
 * stored digest.
 */
const deepCheckBytesMax = 1_048_576;

/** Runs the machine of a get. `stream` has the content. It fails if the content is not complete. */
export class GetRun {
  readonly stream: ContentStream;
  readonly #begun = withResolvers<GetFound>();
  /** Resolves with the version and the length when its first bytes have arrived. */
  readonly found = this.#begun.promise;
  /** `found` has resolved. */
  isFound = false;
  readonly #context: ClientContext;
  readonly #options: GetRunOptions;
  readonly #driver: Driver<GetInput>;
  readonly #onAbort = (): void => void this.#driver.push({ type: 'abort' });
  /** The version that is read. Until its first bytes have arrived, a newer one can replace it. */
  #found: GetFound | undefined;
  /** The digest of everything that the consumer has received, if it must be checked. */
  #digest: Hash | undefined;
  #read: { readonly number: number; readonly from: ServerId; readonly get: ActiveGet; bytes: number } | undefined;
  /** Content in the stream's buffer. The server may send more when the consumer reads on. */
  #uncredited = 0;
  /** Bytes in the memory of `into` that were pushed to the stream. */
  #pushedBytes = 0;
  #isFull = false;
  #isOver = false;
  /** Ends the reading of parts, and lets the servers free what they keep for this get. Most gets need neither. */
  #over: AbortController | undefined;
  /** The last response to a lookup. */
  #lookedUp: FoundReply | undefined;
  #onRoom: () => void = () => {};

  constructor(context: ClientContext, options: GetRunOptions) {
    this.#context = context;
    this.#options = options;
    this.found.catch(() => {});
    this.stream = new ContentStream({
      highWaterMark: frameBytes,
      read: () => void Promise.resolve().then(() => this.#wanted()),
      destroy: (cause, done) => {
        if (!this.#isOver) this.#onAbort();
        this.#over?.abort();
        this.#onRoom();
        done(cause);
      },
    });
    this.#driver = drive({
      machine: new GetMachine({
        ...options.get,
        takesContent: true,
        readsParts: true,
        suppliesParts: true,
        patienceMs: ({ address }) => context.peers.at(address).patienceMs,
        keptAboveBytes: context.transfer.windowBytes,
      }),
      clock: context.clock,
      perform: (effect) => this.#perform(effect),
      onFatal: (cause) => {
        this.fail(cause);
        context.onFatal(cause);
      },
    });
    const { signal, get } = options;
    this.#lookedUp = get.known;
    if (signal.aborted) this.#onAbort();
    else signal.addEventListener('abort', this.#onAbort, { once: true });
    this.#driver.push({ type: 'start' });
  }

  #perform(effect: GetEffect): void {
    switch (effect.type) {
      case 'request':
        return void this.#ask(effect);
      case 'found':
        this.#found = { manifest: effect.manifest, offset: effect.offset, length: effect.length };
        return effect.manifest.parts === undefined ? this.#keepLong(effect.length) : void this.#supply(this.#found);
      case 'take': {
        const { content, sha256 } = effect;
        const { offset = 0, length = 0 } = this.#found ?? {};
        const isGood = hash('sha256', content, 'hex') === sha256;
        // A copy: the store in this process keeps the content, and the consumer may free its memory.
        if (isGood) this.#push(Buffer.from(content.subarray(offset, offset + length)));
        return void this.#driver.push({ type: 'taken', isGood });
      }
      case 'read':
        return this.#begin(effect);
      case 'cancel':
        return this.#cancel(effect);
      case 'check':
        return void this.#check(effect);
      case 'digest-whole':
        this.#driver.push({ type: 'whole', sha256: (this.#digest ?? createHash('sha256')).digest('hex') });
        return;
      case 'done':
        return this.#end();
      case 'failed':
        return this.fail(failureOf(effect.failure, this.#options.get.name, this.#options.signal));
      case 'closed':
        this.#options.signal.removeEventListener('abort', this.#onAbort);
        return this.#driver.stop();
    }
  }

  async #ask({ call, request }: Extract<GetEffect, { type: 'request' }>): Promise<void> {
    const reply = await this.#options.meta.askWhileMoving(request, () => this.#advanced(call));
    if (reply?.kind === 'found') this.#lookedUp = reply;
    this.#driver.push(reply === undefined ? { type: 'unanswered', call } : { type: 'reply', call, reply });
  }

  /**
   * Has the servers keep the content of a long get, even if its version is deleted meanwhile. A get of up to one window
   * does not need that, because a server sends a window without waiting for the consumer.
   */
  #keepLong(length: number): void {
    this.#over?.abort();
    this.#over = undefined;
    if (this.#options.get.kept === undefined && length > this.#context.transfer.windowBytes) this.#keep();
  }

  /**
   * A slow get may move to another server, and then loses the rest of its window. So it needs the same, unless it has
   * only one frame: before that has arrived, it can still take a newer version.
   */
  #keepSlow(): void {
    const { offset = 0, length = 0 } = this.#found ?? {};
    if (this.#over === undefined && (offset % frameBytes) + length > frameBytes) this.#keep();
  }

  #keep(): void {
    const found = this.#lookedUp;
    if (found === undefined) return;
    this.#over = new AbortController();
    void keepBlobs(this.#context, [found], this.#over.signal);
  }

  /** Gives the consumer the bytes of a multipart object. The end of the stream stops it, whatever the reason. */
  async #supply(found: GetFound): Promise<void> {
    this.#over?.abort();
    this.#over = new AbortController();
    const options = { ...this.#options, into: undefined, origin: undefined, signal: this.#over.signal };
    const open = (get: GetOptions): ContentStream => new GetRun(this.#context, { ...options, get }).stream;

    try {
      for await (const piece of readParts(this.#context, options, found, open)) {
        if (this.#isOver) return;
        this.#notifyFound();
        const room = new Promise<void>((resolve) => (this.#onRoom = resolve));
        if (!this.#push(piece)) await room;
      }
      this.#driver.push({ type: 'supplied' });
    } catch (cause) {
      this.fail(cause);
    }
  }

  #end(): void {
    this.#isOver = true;
    this.#over?.abort();
    this.#notifyFound();
    this.stream.push(null);
  }

  #begin({ read: number, from, blob, offset, length }: Extract<GetEffect, { type: 'read' }>): void {
    const { peers, transfer, near, store } = this.#context;
    const { onFailed } = this.#options;
    this.#uncredited = 0;
    if (this.#options.get.isWhole) this.#digest ??= createHash('sha256');
    const order = { blob, offset, length, windowBytes: transfer.windowBytes };
    const events: IncomingGetEvents = {
      onContent: ({ bytes }) => {
        // The length differs from the one in the log, so this is not the right blob.
        if (bytes !== this.#found?.manifest.bytes) {
          this.#driver.push({ type: 'read-failed', read: number, problem: 'bad' });
        }
      },
      memoryOf: (bytes) => (this.#read?.number === number ? this.#allocate(bytes) : undefined),
      onFrame: (frame) => this.#onFrame(number, frame),
      onProgress: () => {
        this.#keepSlow();
        this.#advanced(number);
      },
      onEnd: () => {},
      onFailed: (_problem, { isDamaged, error }) => {
        if (error?.kind !== 'not-found') onFailed(from.id);
        const problem: ReadProblem = error?.kind === 'not-found' ? 'missing' : isDamaged ? 'bad' : 'unreachable';
        this.#driver.push({ type: 'read-failed', read: number, problem });
      },
    };
    const get =
      from.id === near && store !== undefined
        ? getHere(store, order, events)
        : new IncomingGet(peers.at(from.address), order, events, length <= sharedConnectionBytesMax);
    this.#read = { number, from: from.id, get, bytes: 0 };
  }

  #advanced(read: number): void {
    this.#context.waits.noteContent();
    this.#driver.push({ type: 'advanced', read });
  }

  #onFrame(number: number, frame: ReceivedFrame): void {
    const read = this.#read;
    if (read?.number !== number) return;
    read.bytes += frame.bytes;
    this.#notifyFound();
    let wantsMore = true;
    for (const part of frame.parts) {
      this.#digest?.update(part);
      wantsMore = this.#push(part);
    }
    this.#uncredited += frame.bytes;
    this.#driver.push({ type: 'data', read: number, bytes: read.bytes });
    if (wantsMore) this.#credit();
    else if (!this.#isFull) {
      this.#isFull = true;
      this.#driver.push({ type: 'paused', paused: true });
    }
  }

  #push(part: Uint8Array): boolean {
    this.#context.waits.noteContent();
    if (this.#options.into === undefined) {
      this.#context.garbage.note(part.length);
      return this.stream.pushOwn(part);
    }
    const memory = this.#allocate(part.length);
    if (memory === undefined) return false;
    if (memory.buffer !== part.buffer || memory.byteOffset !== part.byteOffset) memory.set(part);
    this.#pushedBytes += part.length;
    return this.stream.push(memory);
  }

  /** The place of the next bytes in the memory of `into`. If they do not fit, the get fails. */
  #allocate(bytes: number): Uint8Array | undefined {
    if (this.#isOver) return undefined;
    try {
      const into = this.#options.into?.(this.#found?.length ?? 0);
      const end = this.#pushedBytes + bytes;
      if (into === undefined || end <= into.length) return into?.subarray(this.#pushedBytes, end);
      const problem = `the file has more than the ${into.length} bytes of the given memory`;
      this.fail(failureOf({ code: 'DFS_REQUEST_INVALID', context: { problem } }, this.#options.get.name));
    } catch (cause) {
      this.fail(cause); // the file is larger than any memory
    }
    return undefined;
  }

  /** Resolves `found`. From now on, the version does not change. */
  #notifyFound(): void {
    if (this.#found === undefined || this.stream.destroyed) return;
    this.isFound = true;
    this.#begun.resolve(this.#found);
  }

  /** The consumer wants more. This counts even if `unshift` has filled the buffer, because Node.js asks only once for each `push`. */
  #wanted(): void {
    this.#onRoom();
    this.#credit();
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#driver.push({ type: 'paused', paused: false });
  }

  #credit(): void {
    if (this.#uncredited === 0) return;
    this.#read?.get.credit(this.#uncredited);
    this.#uncredited = 0;
  }

  #cancel({ read: number, hasStalled, moved }: Extract<GetEffect, { type: 'cancel' }>): void {
    const read = this.#read;
    if (read?.number !== number) return;
    this.#read = undefined;
    if (hasStalled) this.#options.onStalled(read.from);
    if (moved !== undefined) this.#options.meta.follow(moved.from, moved.to, moved.waitedMs);
    read.get.cancel();
  }

  async #check({ check, at, blob }: Extract<GetEffect, { type: 'check' }>): Promise<void> {
    try {
      const isDeep = (this.#found?.manifest.bytes ?? 0) <= deepCheckBytesMax;
      const { sha256 } = await this.#context.peers.at(at.address).digestSoon(blob, isDeep);
      this.#driver.push({ type: 'checked', check, sha256 });
    } catch (cause) {
      const { code } = cause as { readonly code?: string };
      const problem: ReadProblem =
        code === 'DFS_BLOB_NOT_FOUND' ? 'missing' : code === 'DFS_BLOB_DAMAGED' ? 'bad' : 'unreachable';
      this.#driver.push({ type: 'check-failed', check, problem });
    }
  }

  /** The program's signal also ends a stream whose whole content waits in its buffer. The client's `close` does not. */
  abortUntilRead(signal: AbortSignal): void {
    const abort = (): void => {
      if (this.stream.destroyed || this.stream.readableLength === 0) return;
      this.fail(failureOf({ code: 'DFS_ABORTED', context: {} }, this.#options.get.name, signal));
    };
    // A signal of its own, because Node.js warns if many gets listen to the same one.
    const own = anySignal([signal]);
    own.addEventListener('abort', abort, { once: true });
    this.stream.once('close', () => own.removeEventListener('abort', abort));
  }

  /** Ends the get with an error. */
  fail(cause: unknown): void {
    const callers = this.#options.origin?.stack?.replace(/^.*/, '');
    if (callers !== undefined && cause instanceof GrpError && !this.#isOver) cause.stack += callers;

    this.#isOver = true;
    this.#begun.reject(cause);
    this.stream.destroy(cause as Error);
    this.#onAbort();
  }
}
