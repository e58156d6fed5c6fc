// Readers for grp's binary formats, which are written with byte-writer.ts.
//
// `ByteReader` decodes numbers, strings and nested messages from a complete buffer. `FrameReader` splits a stream, such
// as a TCP connection, into length-prefixed frames. Their input may be corrupt or hostile, so both report invalid data
// through a flag or a return value instead of throwing.
//
// A "varint" is the variable-length integer of Protocol Buffers. Each byte holds seven bits of the value, lowest bits
// first, and has its top bit (0x80) set if another byte follows. For example, 300 is 0xAC 0x02.
import { freeMemory, textIn, hexIn, joined } from './bytes.ts';

const nothing = new Uint8Array(0);
/** The maximum nesting depth of messages. Other Protocol Buffers decoders have the same limit. */
const depthMax = 100;

/**
 * Reads what a `ByteWriter` wrote. Fixed-size numbers are big-endian unless the method name ends in `Le`.
 *
 * It never throws. After the first invalid or missing value, `isBroken` is true and all further values are 0 or empty.
 * So a decoder can read all its fields and check for errors once at the end.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  #offset: number;
  /** Where reading must stop: at the end of the input, or of the nested message that is being read. */
  #end: number;
  #isBroken = false;
  #depth = 0;

  constructor(bytes: Uint8Array, offset = 0) {
    this.#bytes = bytes;
    this.#offset = offset;
    this.#end = bytes.length;
  }

  /** The position of the next byte. */
  get offset(): number {
    return this.#offset;
  }

  get isBroken(): boolean {
    return this.#isBroken;
  }

  /** The number of bytes left in the message, or in the nested message that is being read. */
  get remaining(): number {
    return this.#isBroken ? 0 : this.#end - this.#offset;
  }

  /** Returns `value` if all reads were valid and consumed the input completely. Otherwise returns undefined. */
  whole<Value>(value: Value): Value | undefined {
    return this.#isBroken || this.#offset !== this.#end ? undefined : value;
  }

  u8(): number {
    return this.#advance(1) ? this.#byte(1) : 0;
  }

  u16(): number {
    return this.#advance(2) ? (this.#byte(2) << 8) | this.#byte(1) : 0;
  }

  u32(): number {
    if (!this.#advance(4)) return 0;
    return ((this.#byte(4) << 24) | (this.#byte(3) << 16) | (this.#byte(2) << 8) | this.#byte(1)) >>> 0;
  }

  u32Le(): number {
    if (!this.#advance(4)) return 0;
    return ((this.#byte(1) << 24) | (this.#byte(2) << 16) | (this.#byte(3) << 8) | this.#byte(4)) >>> 0;
  }

  /** Reads an eight-byte integer. A value above 2⁵³−1 is invalid. */
  u53Le(): number {
    return this.#checkSafeInteger(this.u32Le() + this.u32Le() * 0x1_0000_0000);
  }

  f64(): number {
    return this.#float({ isLittleEndian: false });
  }

  f64Le(): number {
    return this.#float({ isLittleEndian: true });
  }

  /** Reads a Protocol Buffers varint of up to ten bytes. A value above 2⁵³−1 is invalid. */
  varint(): number {
    // Fast path for a value of one byte.
    const first = this.#bytes[this.#offset] as number;
    if (first < 0x80 && this.#offset < this.#end && !this.#isBroken) {
      this.#offset++;
      return first;
    }

    let value = 0;
    let scale = 1;
    for (let count = 0; count < 10 && this.remaining > 0; count++) {
      const byte = this.#bytes[this.#offset++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return this.#checkSafeInteger(value);
      scale *= 0x80;
    }
    return this.fail(0);
  }

  /** Like `varint`, but for unsigned values of up to 64 bits. */
  varint64(): bigint {
    // Numbers are much faster than bigints, but a number can hold only seven of the ten 7-bit groups. So collect the
    // low 49 bits and the remaining bits in two numbers, and combine them at the end.
    const halves = [0, 0] as [number, number];
    for (let count = 0; count < 10 && this.remaining > 0; count++) {
      const byte = this.#bytes[this.#offset++] as number;
      halves[count < 7 ? 0 : 1] += (byte & 0x7f) * 0x80 ** (count % 7);
      if (byte >= 0x80) continue;
      const [low, high] = halves;
      return high === 0 ? BigInt(low) : BigInt.asUintN(64, BigInt(low) + (BigInt(high) << 49n));
    }
    return this.fail(0n);
  }

  /**
   * Reads the length of a list whose items take at least `bytesEach` bytes each. The length is invalid if it exceeds
   * `max` or the items cannot fit into the remaining bytes, so corrupt input cannot cause a huge allocation.
   */
  count(max = Infinity, bytesEach = 1): number {
    const value = this.varint();
    return value > max || value * bytesEach > this.remaining ? this.fail(0) : value;
  }

  /** Returns a view of the next `length` bytes, not a copy. */
  raw(length: number): Uint8Array {
    return this.#advance(length) ? this.#bytes.subarray(this.#offset - length, this.#offset) : nothing;
  }

  /** Skips `length` bytes, and returns the position of the first of them. */
  skip(length: number): number {
    this.#advance(length);
    return this.#offset - length;
  }

  /** Reads a varint length and then that many bytes. Returns a view, not a copy. */
  bytes(): Uint8Array {
    return this.raw(this.varint());
  }

  /** Reads a varint length and then a string of that many bytes. Malformed UTF-8 is invalid. */
  text(): string {
    return this.utf8(this.varint());
  }

  /** Like `text`, but with a two-byte length. */
  text16(): string {
    return this.utf8(this.u16());
  }

  /** Reads `length` bytes as a UTF-8 string. */
  utf8(length: number): string {
    if (!this.#advance(length)) return '';
    return textIn(this.#bytes, this.#offset - length, this.#offset) ?? this.fail('');
  }

  /** Reads `length` bytes and returns them as a hexadecimal string. */
  hex(length: number): string {
    return this.#advance(length) ? hexIn(this.#bytes, this.#offset - length, this.#offset) : '';
  }

  /**
   * Reads a varint length, and calls `read` to decode a nested message of that length. `read` cannot go past the end of
   * the message, and any bytes that it leaves unread are skipped.
   */
  nested<Value>(read: () => Value): Value {
    const size = this.varint();
    const outerEnd = this.#end;
    const end = this.#offset + size;
    if (end > outerEnd || this.#depth >= depthMax) this.fail(0);
    else this.#end = end;
    this.#depth++;
    const value = read();
    this.#depth--;
    this.#end = outerEnd;
    if (!this.#isBroken) this.#offset = end;
    return value;
  }

  /** Marks the input as invalid. Returns `value`, so that a caller can write `return reader.fail(0)`. */
  fail<Value>(value: Value): Value {
    this.#isBroken = true;
    return value;
  }

  /** Consumes `count` bytes. If fewer remain, marks the input as invalid and returns false. */
  #advance(count: number): boolean {
    if (count > this.remaining) return this.fail(false);
    this.#offset += count;
    return true;
  }

  #float({ isLittleEndian }: { readonly isLittleEndian: boolean }): number {
    if (!this.#advance(8)) return 0;
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset).getFloat64(this.#offset - 8, isLittleEndian);
  }

  /** Returns the byte `back` positions before the offset, which `#advance` has already moved past the value. */
  #byte(back: number): number {
    return this.#bytes[this.#offset - back] as number;
  }

  #checkSafeInteger(value: number): number {
    return this.#isBroken || value > Number.MAX_SAFE_INTEGER ? this.fail(0) : value;
  }
}

/** Each frame starts with a header that holds its length as a four-byte big-endian number. */
const headerBytes = 4;

export interface FrameReaderOptions {
  /**
   * If true, every frame is a copy, and the caller may reuse a chunk as soon as `push` returns. By default, frames are
   * views of the chunks where possible.
   */
  readonly copies?: boolean;
  /**
   * If true, the chunks that lie entirely inside a large frame are freed once that frame has been put together. The
   * caller must then not use a chunk after its next call of `push`.
   */
  readonly freesChunks?: boolean;
}

/** Splits a byte stream into length-prefixed frames. It buffers only the frame that is still incomplete. */
export class FrameReader {
  readonly #frameBytesMax: number;
  readonly #copies: boolean;
  readonly #freesChunks: boolean;
  /** The bytes received so far of the header or frame body that is incomplete. `#pendingBytes` is their total. */
  #chunks: Uint8Array[] = [];
  #pendingBytes = 0;
  /** The length of the unfinished frame, once its header has arrived. */
  #frameBytes: number | undefined;

  constructor(frameBytesMax: number, { copies = false, freesChunks = false }: FrameReaderOptions = {}) {
    this.#frameBytesMax = frameBytesMax;
    this.#copies = copies;
    this.#freesChunks = freesChunks;
  }

  /** How many bytes of the incomplete frame have arrived, including its header. */
  get pendingBytes(): number {
    return this.#pendingBytes + (this.#frameBytes === undefined ? 0 : headerBytes);
  }

  /**
   * Adds the next chunk of the stream, and returns the frames that it completes, without their headers. Returns
   * undefined if a frame is longer than `frameBytesMax`, which makes the stream invalid. Without `copies`, a frame is
   * copied only if it spans several chunks.
   */
  push(chunk: Uint8Array): Uint8Array[] | undefined {
    const frames: Uint8Array[] = [];
    let at = 0;
    for (;;) {
      // The loop alternates between headers and bodies. `end` is where the current one ends in this chunk.
      const end = at + (this.#frameBytes ?? headerBytes) - this.#pendingBytes;
      if (end > chunk.length) break;
      const isInThisChunk = this.#pendingBytes === 0;
      const piece = this.#complete(chunk.subarray(at, end));
      at = end;

      if (this.#frameBytes === undefined) {
        this.#frameBytes = new ByteReader(piece).u32();
        if (this.#frameBytes > this.#frameBytesMax) return undefined;
      } else {
        this.#frameBytes = undefined;
        // A body from several chunks is already a copy. `slice` is not used because on a Buffer it does not copy.
        frames.push(this.#copies && isInThisChunk ? new Uint8Array(piece) : piece);
      }
    }

    // Keep the start of the next header or body until the rest arrives.
    if (at < chunk.length) {
      this.#chunks.push(this.#copies ? new Uint8Array(chunk.subarray(at)) : chunk.subarray(at));
      this.#pendingBytes += chunk.length - at;
    }
    return frames;
  }

  /** Joins the buffered bytes with the `last` part of a header or body, and empties the buffer. */
  #complete(last: Uint8Array): Uint8Array {
    if (this.#pendingBytes === 0) return last;
    const piece = joined([...this.#chunks, last]);
    // A chunk that also holds an earlier frame is here only as a view of its end, which `freeMemory` leaves alone.
    if (this.#freesChunks) for (const chunk of this.#chunks) freeMemory(chunk);
    this.#chunks = [];
    this.#pendingBytes = 0;
    return piece;
  }
}
