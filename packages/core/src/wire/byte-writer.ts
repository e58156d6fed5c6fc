// Writers for grp's binary formats, which are read with byte-reader.ts.
//
// `ByteWriter` encodes numbers, strings and nested messages into one buffer. `frameOf` adds the length prefix that
// separates messages in a stream, and `chunksOf` regroups a stream, such as a snapshot, into chunks of a convenient
// size.
//
// A "varint" is the variable-length integer of Protocol Buffers. Each byte holds seven bits of the value, lowest bits
// first, and has its top bit (0x80, the "continuation bit") set if another byte follows. For example, 300 is 0xAC 0x02.
import { freeMemory, utf8 } from './bytes.ts';

/** Values below this limit need at most seven bytes as a varint, and fit into a number. */
const smallVarintLimit = 1n << 49n;
/** The room that is left after a field that has made the buffer grow, so that a few more fields do not double it. */
const spareBytes = 256;

/**
 * Appends numbers, strings and bytes to a buffer that grows as needed. Fixed-size numbers are big-endian unless the
 * method name ends in `Le`.
 */
export class ByteWriter {
  #bytes: Uint8Array;
  #length = 0;
  /** Whether nobody else can refer to `#bytes`, so that the writer may free them when it has outgrown them. */
  #isPrivate: boolean;

  /** @param begin the expected size in bytes, or an existing buffer to write into until it is full */
  constructor(begin: number | Uint8Array = 256) {
    this.#bytes = typeof begin === 'number' ? new Uint8Array(begin) : begin;
    this.#isPrivate = typeof begin === 'number';
  }

  /** The number of bytes written. */
  get length(): number {
    return this.#length;
  }

  u8(value: number): this {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
    return this;
  }

  u16(value: number): this {
    return this.u8(value >>> 8).u8(value);
  }

  u32(value: number): this {
    this.#reserve(4);
    this.#length += 4;
    this.setU32(this.#length - 4, value);
    return this;
  }

  /** Overwrites four bytes that were written before. */
  setU32(at: number, value: number): void {
    this.#bytes[at] = value >>> 24;
    this.#bytes[at + 1] = value >>> 16;
    this.#bytes[at + 2] = value >>> 8;
    this.#bytes[at + 3] = value;
  }

  u32Le(value: number): this {
    return this.u8(value)
      .u8(value >>> 8)
      .u8(value >>> 16)
      .u8(value >>> 24);
  }

  /** Writes an integer from 0 to 2⁵³−1 in eight bytes. */
  u53Le(value: number): this {
    return this.u32Le(value % 0x1_0000_0000).u32Le(Math.floor(value / 0x1_0000_0000));
  }

  f64(value: number): this {
    return this.#float(value, { isLittleEndian: false });
  }

  f64Le(value: number): this {
    return this.#float(value, { isLittleEndian: true });
  }

  /** Writes an integer from 0 to 2⁵³−1 in one to eight bytes (LEB128, as in Protocol Buffers). */
  varint(value: number): this {
    let rest = value;
    this.#reserve(8);
    // Bit operations are faster than divisions, but only work below 2³¹.
    for (; rest >= 0x80 && rest < 0x8000_0000; rest >>>= 7) this.#bytes[this.#length++] = (rest & 0x7f) | 0x80;
    while (rest >= 0x80) {
      this.#bytes[this.#length++] = (rest % 0x80) + 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#bytes[this.#length++] = rest;
    return this;
  }

  /** Writes a 64-bit integer as a varint. A negative value is written in two's complement and takes ten bytes. */
  varint64(value: bigint): this {
    if (value >= 0n && value < smallVarintLimit) return this.varint(Number(value));
    // Write the low 49 bits as seven bytes with the continuation bit set, and then the remaining 15 bits.
    let low = Number(BigInt.asUintN(49, value));
    for (let count = 0; count < 7; count++) {
      this.u8((low % 0x80) + 0x80);
      low = Math.floor(low / 0x80);
    }
    return this.varint(Number(BigInt.asUintN(64, value) >> 49n));
  }

  /** Writes bytes without a length prefix. */
  raw(value: Uint8Array): this {
    this.#reserve(value.length);
    this.#bytes.set(value, this.#length);
    this.#length += value.length;
    return this;
  }

  /** Writes the length as a varint, and then the bytes. */
  bytes(value: Uint8Array): this {
    return this.varint(value.length).raw(value);
  }

  /** Writes the length in bytes as a varint, and then the string as UTF-8. */
  text(value: string): this {
    const { length } = value;
    if (length >= 0x80) return this.bytes(utf8(value));
    // Most strings are short and ASCII, and copying those directly is faster than calling the encoder. Their length
    // fits into one byte. `#length` moves only at the end, so the loop can still give up at a non-ASCII character.
    this.#reserve(1 + length);
    const bytes = this.#bytes;
    const from = this.#length + 1;
    for (let index = 0; index < length; index++) {
      const code = value.charCodeAt(index);
      if (code > 0x7f) return this.bytes(utf8(value));
      bytes[from + index] = code;
    }
    bytes[from - 1] = length;
    this.#length = from + length;
    return this;
  }

  /** Like `text`, but with a two-byte length. The caller must ensure that the UTF-8 has at most 65,535 bytes. */
  text16(value: string): this {
    const bytes = utf8(value);
    return this.u16(bytes.length).raw(bytes);
  }

  /** Decodes a lower-case hexadecimal string and writes its bytes, without a length prefix. */
  hex(digits: string): this {
    const count = digits.length >> 1;
    this.#reserve(count);
    for (let index = 0; index < count; index++) {
      this.#bytes[this.#length++] = (digitAt(digits, 2 * index) << 4) | digitAt(digits, 2 * index + 1);
    }
    return this;
  }

  /** Calls `write` to write a nested message, and puts its length in front of it as a varint. */
  nested(write: () => void): this {
    this.#reserve(1);
    const at = this.#length++;
    write();
    const size = this.#length - at - 1;
    if (size < 0x80) {
      this.#bytes[at] = size;
      return this;
    }
    // The length does not fit into the one byte that was reserved for it, so shift the content to make room.
    const lengthBytes = Math.ceil((32 - Math.clz32(size)) / 7);
    this.#reserve(lengthBytes);
    this.#bytes.copyWithin(at + lengthBytes, at + 1, this.#length);
    this.#length = at;
    this.varint(size);
    this.#length += size;
    return this;
  }

  /** Returns a view of everything that was written. Do not use the writer afterwards. */
  finish(): Uint8Array {
    this.#isPrivate = false;
    return this.#bytes.subarray(0, this.#length);
  }

  #float(value: number, { isLittleEndian }: { readonly isLittleEndian: boolean }): this {
    this.#reserve(8);
    new DataView(this.#bytes.buffer, this.#bytes.byteOffset).setFloat64(this.#length, value, isLittleEndian);
    this.#length += 8;
    return this;
  }

  #reserve(count: number): void {
    const needed = this.#length + count;
    if (needed <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(needed + spareBytes, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#length));
    if (this.#isPrivate) freeMemory(this.#bytes);
    this.#bytes = grown;
    this.#isPrivate = true;
  }
}

/** Returns the value of a lower-case hexadecimal digit. '0' to '9' are 0x30 to 0x39, and 'a' (10) is 0x57 + 10. */
function digitAt(text: string, index: number): number {
  const code = text.charCodeAt(index);
  return code <= 0x39 ? code - 0x30 : code - 0x57;
}

const chunkBytes = 65_536;
/** `chunksOf` does not copy pieces of at least this size, because that would cost more than an extra chunk. */
const largeBytes = 8_192;

/** Returns a frame for `FrameReader`: the length as a four-byte big-endian number, followed by the bytes. */
export function frameOf(bytes: Uint8Array): Uint8Array {
  return new ByteWriter(4 + bytes.length).u32(bytes.length).raw(bytes).finish();
}

/**
 * Regroups `pieces` into chunks of up to 64 KiB, without preserving their boundaries. Small pieces are copied together,
 * and large pieces are yielded as views.
 * @param done called when the iteration finishes, fails or is ended early, even before its first chunk
 */
export function chunksOf(pieces: Iterable<Uint8Array>, done: () => void): Generator<Uint8Array, void, void> {
  const chunks = regroup(pieces, done);
  // A generator that is ended before it has started skips its `finally`, so advance this one into its `try`.
  chunks.next();
  return chunks;
}

/** Yields an empty placeholder, which `chunksOf` discards, and then the chunks. */
function* regroup(pieces: Iterable<Uint8Array>, done: () => void): Generator<Uint8Array, void, void> {
  try {
    yield new Uint8Array(0);
    let chunk = new Uint8Array(chunkBytes);
    let size = 0;
    for (const piece of pieces) {
      const isLarge = piece.length >= largeBytes;
      if (size > 0 && (isLarge || size + piece.length > chunkBytes)) {
        yield chunk.subarray(0, size);
        chunk = new Uint8Array(chunkBytes);
        size = 0;
      }
      if (isLarge) {
        for (let from = 0; from < piece.length; from += chunkBytes) yield piece.subarray(from, from + chunkBytes);
      } else {
        chunk.set(piece, size);
        size += piece.length;
      }
    }
    if (size > 0) yield chunk.subarray(0, size);
  } finally {
    done();
  }
}
