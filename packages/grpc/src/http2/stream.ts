import { errorCodes } from './frames.ts';
import type { Headers } from './headers.ts';

/** The events of a stream, for its owner. */
export interface StreamHandlers {
  /**
   * Bytes from the client. They are part of a larger buffer, so copy what you keep. Returns how many were taken; the rest
   * comes again after other clients had their turn.
   */
  onData(bytes: Buffer): number;
  /** The client sends no more. */
  onEnd(): void;
  /** The response is no longer needed. Always the last event. */
  onCancel(): void;
  /** After a `write` that returned false: all data was sent. */
  onDrain(): void;
}

/** What a stream needs from its connection. */
export interface StreamHost {
  /** Writes what the client's windows allow now. */
  pump(stream: Http2Stream): void;
  /** Sends headers at the start or at the end of a response. */
  headers(stream: Http2Stream, block: Uint8Array, isLast: boolean): void;
  reset(stream: Http2Stream, code: number): void;
  /** Writes data at once, if possible. */
  writesNow(stream: Http2Stream, parts: readonly Uint8Array[], length: number): boolean;
  /** For data that waits for the client. */
  readonly memory: MemoryShare;
}

/** The memory for each waiting part in addition to its bytes. */
const partBytes = 128;
/** Parts up to this size share buffers, because an object for each one would cost more than its bytes. */
const smallBytes = 1_024;
const sharedBytes = { min: 64, max: 16_384 } as const;

/** For `end`, after `respond`. */
export const noTrailers: Uint8Array = new Uint8Array(0);

const noHeaders: Headers = new Map();

/** One request and its response. */
export class Http2Stream {
  readonly id: number;
  headers: Headers;
  readonly #host: StreamHost;
  handlers: StreamHandlers | undefined;
  /** How many bytes the client accepts on this stream, more than its settings say for all streams. */
  window = 0;
  /** Whether the connection will write the waiting data when it can. */
  isQueued = false;
  /** How often `isStuck` was asked since data was last sent. */
  #asked = 0;
  /** Received bytes for which the window was not increased yet. */
  received = 0;
  /** What is missing of the request's length, if its headers say the length. */
  #missing: number | undefined;
  isClientDone = false;
  isOver = false;
  /** Data that waits for the client. Made when it is needed, because thousands of calls may be open. */
  #waiting: Queue<Uint8Array> | undefined;
  /** The last buffer for small parts. */
  #shared: ArrayBuffer | undefined;
  /** Memory for the headers and the waiting data. */
  #memory: number;
  #trailers: Uint8Array | undefined;
  #wantsDrain = false;

  /** @param headerBytes the memory that was taken for the headers */
  constructor(id: number, headers: Headers, headerBytes: number, host: StreamHost) {
    this.id = id;
    this.headers = headers;
    this.#memory = headerBytes;
    const length = headers.get('content-length');
    if (length !== undefined) this.#missing = /^\d+$/.test(length) ? Number(length) : -1;
    this.#host = host;
  }

  /** Notes further bytes of the request. False: it is longer or shorter than its headers say. */
  fits(bytes: number, isLast = false): boolean {
    if (this.#missing === undefined) return true;
    this.#missing -= bytes;
    return isLast ? this.#missing === 0 : this.#missing >= 0;
  }

  respond(block: Uint8Array): void {
    if (!this.isOver) this.#host.headers(this, block, false);
  }

  /** False: the client reads too slowly, so wait for `onDrain`. The parts must not change any more. */
  write(parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return false;
    let length = 0;
    for (const part of parts) length += part.length;
    if (!this.hasWaiting && this.#host.writesNow(this, parts, length)) return true;
    const memory = length + partBytes * parts.length;
    if (!this.#host.memory.take(memory)) {
      this.#host.reset(this, errorCodes.enhanceYourCalm);
      return false;
    }
    this.#memory += memory;
    let shared = 0;
    for (const part of parts) if (part.length === 0 || this.#share(part)) shared++;
    this.#free(partBytes * shared);
    this.#host.pump(this);
    this.#wantsDrain = this.hasWaiting;
    return !this.#wantsDrain;
  }

  /** Ends the response after all waiting data. */
  end(trailers: Uint8Array): void {
    if (this.isOver) return;
    if (!this.hasWaiting) return this.#host.headers(this, trailers, true);
    this.#trailers = trailers;
    // Thousands of responses may wait for the client, so only they stay in memory.
    this.handlers = undefined;
    this.headers = noHeaders;
  }

  /** Tells the client that the response stays incomplete. */
  abort(): void {
    this.#host.reset(this, errorCodes.internal);
  }

  /** Adds a part to the waiting data. False: it needed an entry of its own. */
  #share(part: Uint8Array): boolean {
    const waiting = this.#waiting;
    const last = waiting?.last;
    if (waiting === undefined || last === undefined) {
      this.#waiting = new Queue(part);
      return false;
    }
    const isShared = last.buffer === this.#shared && part.length <= smallBytes;
    const length = (isShared ? last.length : 0) + part.length;
    if (isShared && last.byteOffset + length <= last.buffer.byteLength) {
      const both = new Uint8Array(last.buffer, last.byteOffset, length);
      both.set(part, last.length);
      waiting.last = both;
      return true;
    }
    if (part.length <= smallBytes) {
      const bytes = Math.min(sharedBytes.max, 2 * (this.#shared?.byteLength ?? 0));
      this.#shared = new ArrayBuffer(Math.max(sharedBytes.min, part.length, bytes));
      new Uint8Array(this.#shared).set(part);
      waiting.push(new Uint8Array(this.#shared, 0, part.length));
    } else waiting.push(part);
    return false;
  }

  get hasWaiting(): boolean {
    return this.#waiting?.first !== undefined;
  }

  /** For the connection: the next data, at most `bytesMax`. Small parts come together. */
  takeWaiting(bytesMax: number): readonly Uint8Array[] {
    const taken: Uint8Array[] = [];
    let [room, freed] = [bytesMax, 0];
    const waiting = this.#waiting ?? new Queue();
    for (let { first } = waiting; first !== undefined && room > 0; { first } = waiting) {
      const part = first.subarray(0, room);
      taken.push(part);
      room -= part.length;
      freed += part.length;
      if (part.length < first.length) waiting.first = first.subarray(part.length);
      else {
        waiting.shift();
        freed += partBytes;
      }
    }
    this.#free(freed);
    if (!this.hasWaiting) this.#waiting = this.#shared = undefined;
    this.#asked = 0;
    return taken;
  }

  /** Whether the client has taken nothing of the waiting data since this was called `times` times. */
  isStuck(times: number): boolean {
    return this.hasWaiting && ++this.#asked > times;
  }

  /** For the connection: all data was sent. */
  drained(): void {
    if (this.#trailers !== undefined) this.#host.headers(this, this.#trailers, true);
    else if (this.#wantsDrain) {
      this.#wantsDrain = false;
      this.handlers?.onDrain();
    }
  }

  /** For the connection: the stream has ended. */
  close(): void {
    this.isOver = true;
    this.#waiting = undefined;
    this.#free(this.#memory);
  }

  #free(bytes: number): void {
    this.#memory -= bytes;
    this.#host.memory.free(bytes);
  }
}

/** First in, first out. `shift` of a long array would take as long as the array. */
export class Queue<Item> {
  #items: (Item | undefined)[];
  #start = 0;

  constructor(...items: Item[]) {
    this.#items = items;
  }

  get first(): Item | undefined {
    return this.#items[this.#start];
  }

  set first(item: Item) {
    this.#items[this.#start] = item;
  }

  get last(): Item | undefined {
    return this.#items.at(-1);
  }

  set last(item: Item) {
    this.#items[this.#items.length - 1] = item;
  }

  push(item: Item): void {
    this.#items.push(item);
  }

  shift(): void {
    this.#items[this.#start++] = undefined;
    if (this.#start * 2 < this.#items.length) return;
    this.#items.splice(0, this.#start);
    this.#start = 0;
  }
}

/** The memory that all clients of a server may occupy together with requests and responses. */
export interface MemoryPool {
  used: number;
  readonly max: number;
}

/** The part of the memory that one client occupies. It may be as large as what is left for all others. */
export class MemoryShare {
  readonly #pool: MemoryPool;
  #own = 0;

  constructor(pool: MemoryPool) {
    this.#pool = pool;
  }

  has(bytes: number): boolean {
    const { used, max } = this.#pool;
    return this.#own + bytes <= max - used;
  }

  /** False: there is not enough left. */
  take(bytes: number): boolean {
    if (!this.has(bytes)) return false;
    this.#own += bytes;
    this.#pool.used += bytes;
    return true;
  }

  free(bytes: number): void {
    this.#own -= bytes;
    this.#pool.used -= bytes;
  }
}
