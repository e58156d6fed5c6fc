// The response data of one stream (stream.ts) that could not be sent yet, because of flow control or a full socket. The
// data is charged to the client's `MemoryShare`, so a client that stops reading cannot exhaust the server's memory.
//
// Data arrives in "parts", which are byte arrays. A large part is queued without copying. Small parts are packed into a
// buffer one after another, so that many of them need only one queue entry.
import { Queue } from '../queue.ts';
import type { MemoryShare } from './memory.ts';

/** The memory that is charged for each queue entry, in addition to its bytes. */
const entryBytes = 128;
const smallPartBytesMax = 1_024;
/** Each buffer for small parts is twice as large as the previous buffer, within these bounds. */
const packBytes = { min: 64, max: 16_384 } as const;

export class WaitingData {
  readonly #memory: MemoryShare;
  readonly #entries = new Queue<Uint8Array>();
  /** The buffer into which small parts are currently being packed. */
  #pack: ArrayBuffer | undefined;
  #chargedBytes = 0;
  #checksWithoutProgress = 0;

  constructor(memory: MemoryShare) {
    this.#memory = memory;
  }

  get isEmpty(): boolean {
    return this.#entries.first === undefined;
  }

  /** Queues `parts`, which total `length` bytes. Returns false, and queues nothing, if the memory share has no room. */
  add(parts: readonly Uint8Array[], length: number): boolean {
    const bytes = length + entryBytes * parts.length;
    if (!this.#memory.take(bytes)) return false;
    this.#chargedBytes += bytes;
    for (const part of parts) {
      // A part that needs no entry of its own gets that charge back.
      if (part.length === 0 || this.#extendLastEntry(part)) this.#free(entryBytes);
      else this.#addEntry(part);
    }
    return true;
  }

  /** Removes and returns up to `bytesMax` of the oldest data. */
  take(bytesMax: number): readonly Uint8Array[] {
    const taken: Uint8Array[] = [];
    const entries = this.#entries;
    let room = bytesMax;
    while (room > 0 && entries.first !== undefined) {
      const { first } = entries;
      const part = first.subarray(0, room);
      taken.push(part);
      room -= part.length;
      this.#free(part.length);
      if (part.length < first.length) entries.first = first.subarray(part.length);
      else {
        entries.shift();
        this.#free(entryBytes);
      }
    }
    this.#checksWithoutProgress = 0;
    return taken;
  }

  /** Counts one check, and returns how many there have been since data was last taken. */
  countCheck(): number {
    return ++this.#checksWithoutProgress;
  }

  /** Frees the memory of the data that is left. The object must not be used afterwards. */
  discard(): void {
    this.#free(this.#chargedBytes);
  }

  /** Copies a small part behind the last entry, if that lies in `#pack` and there is room. Returns whether it did. */
  #extendLastEntry(part: Uint8Array): boolean {
    const { last } = this.#entries;
    if (last === undefined || last.buffer !== this.#pack || part.length > smallPartBytesMax) return false;
    const length = last.length + part.length;
    if (last.byteOffset + length > last.buffer.byteLength) return false;
    const extended = new Uint8Array(last.buffer, last.byteOffset, length);
    extended.set(part, last.length);
    this.#entries.last = extended;
    return true;
  }

  /** A small part starts a new `#pack`, unless it is the only part that is waiting. */
  #addEntry(part: Uint8Array): void {
    if (this.isEmpty || part.length > smallPartBytesMax) return this.#entries.push(part);
    const doubledBytes = Math.min(packBytes.max, 2 * (this.#pack?.byteLength ?? 0));
    this.#pack = new ArrayBuffer(Math.max(packBytes.min, part.length, doubledBytes));
    const copy = new Uint8Array(this.#pack, 0, part.length);
    copy.set(part);
    this.#entries.push(copy);
  }

  #free(bytes: number): void {
    this.#chargedBytes -= bytes;
    this.#memory.free(bytes);
  }
}
