// Does the I/O of one get. `GetMachine` (src/client/get-machine.ts) decides what to look up, which server to read from
// and when to give up. `GetRun` performs the machine's effects, feeds the results back, and pushes the content into a
// stream for the consumer. `DfsClient` creates a run for each `get`, and for each `read` that finds no shortcut.
//
// A get first looks up the version's "manifest" (its size, its SHA-256, and the id of the "blob" that holds its
// content). It then reads the blob from one server at a time. The content of a small file may come with the lookup.
//
// The run itself is responsible for three things:
// - Backpressure. A server sends content in frames of 1 MiB. After the first "window" (`windowBytes`), it sends only as
//   much as it is given "credit" for. The run withholds credit while the stream's buffer is full.
// - Deletions during the get. It asks the servers to keep the content of a long or slow get (see keep-blobs.ts).
// - Files that are stored in parts. It reads each part with a nested `GetRun` (see parts.ts).
import { createHash, hash, type Hash } from 'node:crypto';
import { drive, GrpError, type Driver } from '@grp/core';
import { anySignal, withResolvers } from '@grp/core/internal';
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

/** The version that a get reads, and the range of it in bytes. */
export interface GetFound {
  readonly manifest: Manifest;
  readonly offset: number;
  readonly length: number;
}

export interface GetRunOptions extends PartsOptions {
  /**
   * Holds the stack of the program's call to `get`. An error of the stream has no caller of its own in its stack, so
   * this stack is appended to it.
   */
  readonly origin?: { readonly stack?: string } | undefined;
  /** Returns the buffer to write content of this length to. The stream's chunks are then views of that buffer. */
  readonly into?: ((length: number) => Uint8Array) | undefined;
  /** Called when a server has failed or stalled, so that the client can avoid it for a while. */
  readonly onFailed: (server: ServerId) => void;
  readonly onStalled: (server: ServerId) => void;
}

/**
 * While a get reads one replica, a second server checks its own. For a file of up to this size, that server reads the
 * whole replica. For a larger file, it only returns the digest that it has stored.
 */
const deepCheckBytesMax = 1_048_576;

/** One running get, which starts in the constructor. `stream` fails unless it can deliver all of the content. */
export class GetRun {
  readonly stream: ContentStream;
  readonly #foundResult = withResolvers<GetFound>();
  /** Resolves with the version and the length when its first bytes have arrived. */
  readonly found = this.#foundResult.promise;
  /** Whether `found` has resolved. */
  isFound = false;
  readonly #context: ClientContext;
  readonly #options: GetRunOptions;
  readonly #driver: Driver<GetInput>;
  readonly #onAbort = (): void => void this.#driver.push({ type: 'abort' });
  /** The version that is being read. Until its first bytes have arrived, a newer version can replace it. */
  #found: GetFound | undefined;
  /** The digest of everything that the consumer has received, if it must be checked. */
  #digest: Hash | undefined;
  /** The current read from one server. `number` comes from the machine, and `bytes` counts what has arrived. */
  #read: { readonly number: number; readonly from: ServerId; readonly get: ActiveGet; bytes: number } | undefined;
  /** Bytes that the server has sent but has not been given credit for, because the stream's buffer was full. */
  #uncreditedBytes = 0;
  /** How much of the `into` buffer has been filled and pushed to the stream. */
  #pushedBytes = 0;
  /** Whether the machine has been told that the consumer applies backpressure. */
  #isFull = false;
  /** Whether the stream has been given its end or an error. The machine may still be checking a second replica. */
  #isOver = false;
  /**
   * Controls the work that runs beside the machine. Aborting it stops the reading of parts, and lets the servers free
   * the content that they keep for this get. It is created on demand, because most gets need neither.
   */
  #background: AbortController | undefined;
  /** The reply to the latest successful lookup. It names the servers to ask to keep the content. */
  #lookedUp: FoundReply | undefined;
  /** Wakes `#supplyParts` when the stream has room again or is destroyed. */
  #onRoom: () => void = () => {};

  constructor(context: ClientContext, options: GetRunOptions) {
    this.#context = context;
    this.#options = options;
    this.found.catch(() => {});
    this.stream = new ContentStream({
      highWaterMark: frameBytes,
      read: () => void Promise.resolve().then(() => this.#onConsumerReady()),
      destroy: (cause, done) => {
        if (!this.#isOver) this.#onAbort();
        this.#background?.abort();
        this.#onRoom();
        done(cause);
      },
    });
    this.#driver = drive({
      machine: new GetMachine({
        ...options.get,
        // The run verifies content that comes with a lookup, and reads the parts of a multipart file itself.
        takesContent: true,
        suppliesParts: true,
        // The extra time that a server gets because the link to it is slow.
        patienceMs: ({ address }) => context.peers.at(address).patienceMs,
        // See `#keepIfLong`.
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
        return effect.manifest.parts === undefined
          ? this.#keepIfLong(effect.length)
          : void this.#supplyParts(this.#found);
      case 'take': {
        // The whole file came with the lookup.
        const { content, sha256 } = effect;
        const { offset = 0, length = 0 } = this.#found ?? {};
        const isGood = hash('sha256', content, 'hex') === sha256;
        // Push a copy, because a store in this process still uses `content`, and the stream may free what it is given.
        if (isGood) this.#push(Buffer.from(content.subarray(offset, offset + length)));
        return void this.#driver.push({ type: 'taken', isGood });
      }
      case 'read':
        return this.#startRead(effect);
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
    const reply = await this.#options.meta.askWhileMoving(request, () => this.#noteProgress(call));
    if (reply?.kind === 'found') this.#lookedUp = reply;
    this.#driver.push(reply === undefined ? { type: 'unanswered', call } : { type: 'reply', call, reply });
  }

  /**
   * Asks the servers to keep the content of a long get, even if its version is deleted meanwhile, and releases any
   * version that was found earlier. A get of up to one window does not need this, because a server sends the first
   * window without waiting for the consumer. If `kept` is set, the caller has already asked the servers.
   */
  #keepIfLong(length: number): void {
    this.#background?.abort();
    this.#background = undefined;
    if (this.#options.get.kept === undefined && length > this.#context.transfer.windowBytes) this.#askToKeep();
  }

  /**
   * Called when a frame arrives slowly. The get may then switch servers and lose the rest of its window, so even a
   * short get needs the content to be kept. A get of a single frame does not: it has delivered nothing yet, so it can
   * still switch to a newer version.
   */
  #keepIfSlow(): void {
    const { offset = 0, length = 0 } = this.#found ?? {};
    if (this.#background === undefined && (offset % frameBytes) + length > frameBytes) this.#askToKeep();
  }

  #askToKeep(): void {
    const found = this.#lookedUp;
    if (found === undefined) return;
    this.#background = new AbortController();
    void keepBlobs(this.#context, [found], this.#background.signal);
  }

  /** Passes the content of a multipart file to the consumer. Stops if the stream ends or is destroyed. */
  async #supplyParts(found: GetFound): Promise<void> {
    this.#background?.abort();
    this.#background = new AbortController();
    const options = { ...this.#options, into: undefined, origin: undefined, signal: this.#background.signal };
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
    this.#background?.abort();
    this.#notifyFound();
    this.stream.push(null);
  }

  /** Starts to read a range from one server. If that server runs in this process, the run reads its store directly. */
  #startRead({ read: number, from, blob, offset, length }: Extract<GetEffect, { type: 'read' }>): void {
    const { peers, transfer, near, store } = this.#context;
    const { onFailed } = this.#options;
    this.#uncreditedBytes = 0;
    if (this.#options.get.isWhole) this.#digest ??= createHash('sha256');
    const order = { blob, offset, length, windowBytes: transfer.windowBytes };
    const events: IncomingGetEvents = {
      onContent: ({ bytes }) => {
        // If the length differs from the one in the metadata, the server does not have the right content.
        if (bytes !== this.#found?.manifest.bytes) {
          this.#driver.push({ type: 'read-failed', read: number, problem: 'bad' });
        }
      },
      memoryOf: (bytes) => (this.#read?.number === number ? this.#allocate(bytes) : undefined),
      onFrame: (frame) => this.#onFrame(number, frame),
      onProgress: () => {
        this.#keepIfSlow();
        this.#noteProgress(number);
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

  /** Tells the machine that part of a frame or reply has arrived. `read` is the number of the read or the request. */
  #noteProgress(read: number): void {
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
    this.#uncreditedBytes += frame.bytes;
    this.#driver.push({ type: 'data', read: number, bytes: read.bytes });
    if (wantsMore) this.#credit();
    else if (!this.#isFull) {
      this.#isFull = true;
      this.#driver.push({ type: 'paused', paused: true });
    }
  }

  /** Passes content to the consumer. Returns false if the stream's buffer is full, or if the get has failed. */
  #push(part: Uint8Array): boolean {
    this.#context.waits.noteContent();
    if (this.#options.into === undefined) {
      this.#context.garbage.note(part.length);
      return this.stream.pushOwn(part);
    }
    const memory = this.#allocate(part.length);
    if (memory === undefined) return false;
    // Skip the copy if the frame was received directly into this place (see `memoryOf` in `#startRead`).
    if (memory.buffer !== part.buffer || memory.byteOffset !== part.byteOffset) memory.set(part);
    this.#pushedBytes += part.length;
    return this.stream.push(memory);
  }

  /**
   * Returns the place for the next `bytes` in the `into` buffer, or undefined if there is no such buffer or the get is
   * over. If the bytes do not fit, it fails the get.
   */
  #allocate(bytes: number): Uint8Array | undefined {
    if (this.#isOver) return undefined;
    try {
      const into = this.#options.into?.(this.#found?.length ?? 0);
      const end = this.#pushedBytes + bytes;
      if (into === undefined || end <= into.length) return into?.subarray(this.#pushedBytes, end);
      const problem = `the file has more than the ${into.length} bytes of the given memory`;
      this.fail(failureOf({ code: 'DFS_REQUEST_INVALID', context: { problem } }, this.#options.get.name));
    } catch (cause) {
      this.fail(cause); // the file is too large to allocate a buffer for it
    }
    return undefined;
  }

  /** Resolves `found`. From now on, the version does not change. */
  #notifyFound(): void {
    if (this.#found === undefined || this.stream.destroyed) return;
    this.isFound = true;
    this.#foundResult.resolve(this.#found);
  }

  /**
   * Called when the stream asks for more content. It resumes even if `unshift` has refilled the buffer meanwhile,
   * because Node.js does not ask again until the next `push`.
   */
  #onConsumerReady(): void {
    this.#onRoom();
    this.#credit();
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#driver.push({ type: 'paused', paused: false });
  }

  #credit(): void {
    if (this.#uncreditedBytes === 0) return;
    this.#read?.get.credit(this.#uncreditedBytes);
    this.#uncreditedBytes = 0;
  }

  /** Stops a read. `moved` is set if the get leaves a slow server for a faster one. Lookups then switch too. */
  #cancel({ read: number, hasStalled, moved }: Extract<GetEffect, { type: 'cancel' }>): void {
    const read = this.#read;
    if (read?.number !== number) return;
    this.#read = undefined;
    if (hasStalled) this.#options.onStalled(read.from);
    if (moved !== undefined) this.#options.meta.follow(moved.from, moved.to, moved.waitedMs);
    read.get.cancel();
  }

  /** Asks a second server for the SHA-256 of its replica. This finds corruption in replicas that nobody reads. */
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

  /**
   * Makes the program's signal also fail a stream whose content has arrived completely but has not been consumed. The
   * machine has finished by then, and ignores an abort. Closing the client leaves such a stream readable.
   */
  abortUntilRead(signal: AbortSignal): void {
    const abort = (): void => {
      if (this.stream.destroyed || this.stream.readableLength === 0) return;
      this.fail(failureOf({ code: 'DFS_ABORTED', context: {} }, this.#options.get.name, signal));
    };
    // Listen to a derived signal, because Node.js warns if many gets add listeners to the same signal.
    const own = anySignal([signal]);
    own.addEventListener('abort', abort, { once: true });
    this.stream.once('close', () => own.removeEventListener('abort', abort));
  }

  /** Ends the get with an error. */
  fail(cause: unknown): void {
    // Drop the first line of the stack, which is its title.
    const callers = this.#options.origin?.stack?.replace(/^.*/, '');
    if (callers !== undefined && cause instanceof GrpError && !this.#isOver) cause.stack += callers;

    this.#isOver = true;
    this.#foundResult.reject(cause);
    this.stream.destroy(cause as Error);
    this.#onAbort();
  }
}
