// Reads a web stream for a put. Unlike a Node.js stream, it cannot take a chunk back.

type Next = IteratorResult<unknown>;

/**
 * The chunks of a web stream, which stays open if the put ends early.
 *
 * Invariant: the stream takes hold of its own source at once, but keeps its chunks until `next`. For example,
 * `ReadableStream.from(child.stdout)` listens to the child only from its first read on, and Node.js drops the output of a child
 * that exits before. But if the put reaches no server, the program must still be able to read all of it.
 */
export class WebChunks implements AsyncIterator<unknown> {
  /** The stream no longer has its beginning. */
  hasTaken = false;
  readonly #stream: ReadableStream<unknown>;
  #reader: ReadableStreamDefaultReader<unknown>;
  #early: Promise<Next | undefined> | undefined;
  #isOver = false;

  /** Throws if somebody else is reading the stream. */
  constructor(stream: ReadableStream<unknown>) {
    this.#stream = stream;
    this.#reader = stream.getReader();
    this.#early = this.#wake();
  }

  async next(): Promise<Next> {
    this.hasTaken = true;
    const early = await this.#early;
    this.#early = undefined;
    return early ?? ((await this.#reader.read()) as Next);
  }

  async return(): Promise<Next> {
    this.#isOver = true;
    this.#reader.releaseLock();
    return { done: true, value: undefined };
  }

  /** Begins a read and withdraws it, so its chunk goes into the stream's queue. Returns a chunk that came too fast for that. */
  async #wake(): Promise<Next | undefined> {
    // A new stream pulls only after some microtasks. This waits for all of them, but for no I/O.
    await new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
    if (this.#isOver || this.hasTaken || hasQueuedChunk(this.#stream)) return undefined;

    const read = this.#reader.read();
    this.#reader.releaseLock();
    this.#reader = this.#stream.getReader();
    // An error of the stream itself comes again with the next read.
    const early = await read.catch(() => undefined);
    if (early?.done === false) this.hasTaken = true;
    return early as Next | undefined;
  }
}

/** No public API tells this. If the private state of Node.js changes, a put takes its first chunk early, and still stores it. */
function hasQueuedChunk(stream: ReadableStream<unknown>): boolean {
  const key = Object.getOwnPropertySymbols(stream).find(({ description }) => description === 'kState');
  const stateOf = (owner: unknown): { readonly controller?: unknown; readonly queueTotalSize?: number } | undefined =>
    key && Reflect.get(Object(owner) as object, key);
  return (stateOf(stateOf(stream)?.controller)?.queueTotalSize ?? 0) > 0;
}
