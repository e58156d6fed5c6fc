// Reads a web stream for a put. Unlike a Node.js stream, it cannot take a chunk back.

type Next = IteratorResult<unknown>;

/**
 * The chunks of a web stream. A put that fails never cancels it. If the put has taken a chunk, the stream stays locked, so that
 * nobody takes the rest for the whole.
 *
 * Invariant: the stream takes hold of its own source at once, but keeps its chunks until `next`. For example,
 * `ReadableStream.from(child.stdout)` listens to the child only from its first read on, and Node.js drops the output of a child
 * that exits before. But if the put reaches no server, the program can still read all of it, unless the stream gave a
 * chunk at once, as that of an uploaded file does.
 */
export class WebChunks implements AsyncIterator<unknown> {
  /** The stream no longer has its beginning. */
  hasTaken = false;
  readonly #stream: ReadableStream<unknown>;
  #reader: ReadableStreamDefaultReader<unknown>;
  #early: Promise<Next | undefined> | undefined;
  #isAsked = false;
  #isOver = false;

  /** Throws if somebody else is reading the stream. */
  constructor(stream: ReadableStream<unknown>) {
    this.#stream = stream;
    this.#reader = stream.getReader();
    this.#early = this.#wake();
  }

  async next(): Promise<Next> {
    this.#isAsked = true;
    const early = await this.#early;
    this.#early = undefined;
    return early ?? this.#read();
  }

  async return(): Promise<Next> {
    this.#isOver = true;
    this.#reader.releaseLock(); // withdraws a read that waits
    if (this.hasTaken) this.#lock();
    return { done: true, value: undefined };
  }

  /** Gives the stream back after the put has stored all of it. */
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

  /** The program still owns the stream, and a locked one would refuse its `cancel`. */
  #lock(): void {
    if (this.#stream.locked) return;
    const reader = this.#stream.getReader();
    this.#reader = reader;
    const value = (reason: unknown): Promise<void> => reader.cancel(reason);
    Reflect.defineProperty(this.#stream, 'cancel', { value, configurable: true, writable: true });
  }

  /** Begins a read and withdraws it, so its chunk goes into the stream's queue. Returns a chunk that came too fast for that. */
  async #wake(): Promise<Next | undefined> {
    // A new stream pulls only after some microtasks. This waits for all of them, but for no I/O.
    await new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
    if (this.#isOver || this.#isAsked || hasQueuedChunk(this.#stream)) return undefined;

    const read = this.#read();
    this.#reader.releaseLock();
    this.#reader = this.#stream.getReader();
    // An error of the stream itself comes again with the next read.
    return read.catch(() => undefined);
  }
}

/** No public API tells this. If the private state of Node.js changes, a put takes its first chunk early, and still stores it. */
function hasQueuedChunk(stream: ReadableStream<unknown>): boolean {
  const key = Object.getOwnPropertySymbols(stream).find(({ description }) => description === 'kState');
  const stateOf = (owner: unknown): { readonly controller?: unknown; readonly queueTotalSize?: number } | undefined =>
    key && Reflect.get(Object(owner) as object, key);
  return (stateOf(stateOf(stream)?.controller)?.queueTotalSize ?? 0) > 0;
}
