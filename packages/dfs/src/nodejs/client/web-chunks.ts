// Reads a web stream for a put (see put-source.ts). Unlike a Node.js stream, a web stream cannot take a chunk back,
// which makes two goals hard to combine:
// - The stream must start its underlying source right away. For example, `ReadableStream.from(child.stdout)` listens to
//   the child only from its first read on, and Node.js drops the output of a child that exits before then.
// - If the put reaches no server, the program should still be able to read the whole stream.
//
// So `WebChunks` starts a read and immediately withdraws it. That starts the source, but leaves the chunk in the
// stream's queue. The exception is a stream that supplies a chunk synchronously, as that of an uploaded file does. That
// chunk is taken, and is saved for the first `next`.

type Next = IteratorResult<unknown>;

/**
 * Iterates over the chunks of a web stream. A failed put never cancels the stream. But if the put has taken a chunk,
 * the stream stays locked, so that nobody mistakes the remainder for the whole content.
 */
export class WebChunks implements AsyncIterator<unknown> {
  /** Whether a chunk has been taken, so that the stream has lost its beginning. */
  hasTaken = false;
  readonly #stream: ReadableStream<unknown>;
  #reader: ReadableStreamDefaultReader<unknown>;
  /** The result of `#primeSource`, until `next` has used it. */
  #early: Promise<Next | undefined> | undefined;
  #wasNextCalled = false;
  #isOver = false;

  /** Throws if somebody else is reading the stream. */
  constructor(stream: ReadableStream<unknown>) {
    this.#stream = stream;
    this.#reader = stream.getReader();
    this.#early = this.#primeSource();
  }

  async next(): Promise<Next> {
    this.#wasNextCalled = true;
    const early = await this.#early;
    this.#early = undefined;
    return early ?? this.#read();
  }

  async return(): Promise<Next> {
    this.#isOver = true;
    this.#reader.releaseLock(); // withdraws a pending read
    if (this.hasTaken) this.#lock();
    return { done: true, value: undefined };
  }

  /** Unlocks the stream after the put has stored all of it. */
  release(): void {
    this.hasTaken = false;
    this.#reader.releaseLock();
    Reflect.deleteProperty(this.#stream, 'cancel');
  }

  async #read(): Promise<Next> {
    const next = (await this.#reader.read()) as Next;
    if (next.done === true) return next;

    this.hasTaken = true;
    if (this.#isOver) this.#lock();
    return next;
  }

  /**
   * Locks the stream until `release`, which is called only if the put succeeds. The program still owns the stream, but
   * a locked stream rejects `cancel`, so this overrides that method with one that goes through the reader.
   */
  #lock(): void {
    if (this.#stream.locked) return;
    const reader = this.#stream.getReader();
    this.#reader = reader;
    const value = (reason: unknown): Promise<void> => reader.cancel(reason);
    Reflect.defineProperty(this.#stream, 'cancel', { value, configurable: true, writable: true });
  }

  /**
   * Starts a read and withdraws it (see the overview). Returns the read's result if it came too fast to be withdrawn.
   */
  async #primeSource(): Promise<Next | undefined> {
    // A new stream pulls from its source only after some microtasks. Wait for all microtasks, but not for any I/O.
    await new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
    if (this.#isOver || this.#wasNextCalled || hasQueuedChunk(this.#stream)) return undefined;

    const read = this.#read();
    this.#reader.releaseLock();
    this.#reader = this.#stream.getReader();
    // A withdrawn read rejects. Ignoring that hides no error of the stream, because the next read reports it again.
    return read.catch(() => undefined);
  }
}

/**
 * Whether the stream has a chunk in its queue. No public API reveals this, so it reads private state of Node.js. If
 * that state changes its shape, this returns false. A put then takes its first chunk early, but still stores it.
 */
function hasQueuedChunk(stream: ReadableStream<unknown>): boolean {
  const key = Object.getOwnPropertySymbols(stream).find(({ description }) => description === 'kState');
  const stateOf = (owner: unknown): { readonly controller?: unknown; readonly queueTotalSize?: number } | undefined =>
    key && Reflect.get(Object(owner) as object, key);
  return (stateOf(stateOf(stream)?.controller)?.queueTotalSize ?? 0) > 0;
}
