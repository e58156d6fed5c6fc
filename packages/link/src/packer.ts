// Packs outgoing messages into data packets for a `SendWindow` (send-window.ts).
//
// A data packet is a header followed by "frames", each of which is a 16-bit length and that many bytes. A frame holds
// either a whole message or a fragment of a message that is too long for one datagram. The packer writes the frames and
// the packet's type and flags, and the send window fills in the rest of the header. PROTOCOL.md has the layout.
//
// Each message is copied once, straight into its packet. Packets are built in "chunks", which are buffers from a pool
// that all peers share. A chunk returns to the pool when all its packets have been acknowledged or dropped.
import {
  dataHeaderBytes,
  frameHeaderBytes,
  offsets,
  packetFlags,
  packetTypes,
  protocolVersion,
  totalBytes,
  writeI32,
  writeU16,
} from './wire.ts';

/** A buffer that holds several outgoing datagrams, one after the other. */
export interface Chunk {
  readonly bytes: Uint8Array;
  /** Where the next datagram starts. */
  used: number;
  /** How many of the completed datagrams in this chunk have not been released yet. */
  live: number;
}

/** The most memory that the pool keeps in unused chunks. */
const keptBytesMax = 2_097_152;

/**
 * Lends chunks to the packers of all peers. The most recently returned chunk is lent first, because it is likely to be
 * in the CPU cache.
 */
export class ChunkPool {
  readonly chunkBytes: number;
  readonly #kept: Chunk[] = [];

  /** @param datagramBytes the size of the largest datagram */
  constructor(datagramBytes: number) {
    // Keep chunks small, because every peer with unacknowledged data holds at least one.
    this.chunkBytes = Math.max(8_192, 4 * datagramBytes);
  }

  take(): Chunk {
    return this.#kept.pop() ?? { bytes: new Uint8Array(this.chunkBytes), used: 0, live: 0 };
  }

  giveBack(chunk: Chunk): void {
    chunk.used = 0;
    chunk.live = 0;
    if (this.#kept.length * this.chunkBytes < keptBytesMax) this.#kept.push(chunk);
  }
}

/**
 * Packs the messages for one peer. They are appended to the "open" datagram until it is full or `close` is called, and
 * the datagram is then passed to `onFormed`.
 */
export class Packer {
  readonly #pool: ChunkPool;
  readonly #datagramBytes: number;
  readonly #onFormed: (chunk: Chunk, bytes: Uint8Array) => void;
  #chunk: Chunk | undefined;
  // The open datagram is the range from `#start` up to `#at` in `#chunk`. `#start` is -1 if no datagram is open.
  #start = -1;
  #at = 0;
  #flags = 0;

  constructor(pool: ChunkPool, datagramBytes: number, onFormed: (chunk: Chunk, bytes: Uint8Array) => void) {
    this.#pool = pool;
    this.#datagramBytes = datagramBytes;
    this.#onFormed = onFormed;
  }

  /** The size of the open datagram including its header, or 0 if there is none. */
  get openBytes(): number {
    return this.#start < 0 ? 0 : this.#at - this.#start;
  }

  /** Copies a message into the open datagram or a new one. Splits the message only if it is too long for a datagram. */
  add(message: Uint8Array): void {
    const needed = frameHeaderBytes + message.length;
    if (dataHeaderBytes + needed > this.#datagramBytes) return this.#split(message);
    if (this.#start >= 0 && this.#at + needed > this.#start + this.#datagramBytes) this.close();
    if (this.#start < 0) this.#open();
    const { bytes } = this.#chunk as Chunk;
    writeU16(bytes, this.#at, message.length);
    bytes.set(message, this.#at + frameHeaderBytes);
    this.#at += needed;
  }

  /** Completes the open datagram, if there is one. */
  close(): void {
    if (this.#start < 0) return;
    const chunk = this.#chunk as Chunk;
    chunk.bytes[this.#start + offsets.version] = protocolVersion;
    chunk.bytes[this.#start + offsets.type] = packetTypes.data | this.#flags;
    const bytes = chunk.bytes.subarray(this.#start, this.#at);
    chunk.used = this.#at;
    chunk.live++;
    this.#start = -1;
    this.#onFormed(chunk, bytes);
  }

  /** Releases one datagram of this chunk. The chunk goes back to the pool once it has no completed or open datagram. */
  release(chunk: Chunk): void {
    if (--chunk.live > 0) return;
    if (chunk !== this.#chunk) return this.#pool.giveBack(chunk);
    if (this.#start >= 0) return;
    this.#chunk = undefined;
    this.#pool.giveBack(chunk);
  }

  /** Discards the open datagram. Completed datagrams must still be released individually. */
  clear(): void {
    this.#start = -1;
    const chunk = this.#chunk;
    this.#chunk = undefined;
    if (chunk !== undefined && chunk.live === 0) this.#pool.giveBack(chunk);
  }

  #open(): void {
    let chunk = this.#chunk;
    if (chunk === undefined || chunk.used + this.#datagramBytes > chunk.bytes.length) {
      if (chunk !== undefined && chunk.live === 0) this.#pool.giveBack(chunk);
      chunk = this.#pool.take();
      this.#chunk = chunk;
    }
    this.#start = chunk.used;
    this.#at = chunk.used + dataHeaderBytes;
    this.#flags = 0;
  }

  /**
   * Writes a long message as a series of fragments. The first fragment starts with the length of the whole message. The
   * flag `more` marks a packet whose last frame is continued, and `continues` marks the packet that continues it. The
   * last datagram stays open for further messages.
   */
  #split(message: Uint8Array): void {
    let offset = 0;
    while (offset < message.length) {
      // Fill up the open datagram only if at least a quarter of it is free. A smaller fragment isn't worth its header.
      const room = this.#start < 0 ? 0 : this.#start + this.#datagramBytes - this.#at;
      if (room < this.#datagramBytes / 4) {
        this.close();
        this.#open();
      }
      const { bytes } = this.#chunk as Chunk;
      const prefix = offset === 0 ? totalBytes : 0;
      const free = this.#start + this.#datagramBytes - this.#at - frameHeaderBytes - prefix;
      const end = Math.min(message.length, offset + free);
      writeU16(bytes, this.#at, prefix + end - offset);
      this.#at += frameHeaderBytes;
      if (prefix > 0) writeI32(bytes, this.#at, message.length);
      else this.#flags |= packetFlags.continues;
      this.#at += prefix;
      bytes.set(message.subarray(offset, end), this.#at);
      this.#at += end - offset;
      offset = end;
      if (offset === message.length) return;
      this.#flags |= packetFlags.more;
      this.close();
    }
  }
}
