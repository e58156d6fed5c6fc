// Low-level helpers that read and write Protocol Buffers fields with few allocations. hot-codec.ts and model.ts use
// them for the messages that a server handles thousands of times per second.
//
// They are fast because they are not general. The writer needs a buffer whose size was computed in advance, the reader
// expects the fields in one fixed order, and field numbers must be below 16, so that each tag is a single byte. (A tag
// is the field number times 8, plus the wire type. A varint has 7 bits per byte, with 0x80 set in all but its last.)
//
// The file also defines two representations of bytes that are used throughout the package:
// - A `ByteRange` refers to a part of a buffer without copying it.
// - A "key" is a string with one character for each byte (see `keyOf`). Request ids and hashes are held as keys,
//   because a `Map` compares strings by value, but byte arrays by identity.
import { textIn, utf8 as encodeUtf8 } from '@grp/core/internal';

/** Up to this many bytes, copying in a loop is faster than `Uint8Array.set`. */
const loopMax = 40;

/** Returns the tag of a length-delimited field (wire type 2): bytes, a string or a nested message. */
export function field(number: number): number {
  return number * 8 + 2;
}

/** Returns the tag of a varint field (wire type 0). */
export function numberField(number: number): number {
  return number * 8;
}

/** A part of a byte array. It is cheaper to create than a `Uint8Array` view. */
export class ByteRange {
  readonly bytes: Uint8Array;
  readonly from: number;
  readonly to: number;

  constructor(bytes: Uint8Array, from = 0, to = bytes.length) {
    this.bytes = bytes;
    this.from = from;
    this.to = to;
  }

  get length(): number {
    return this.to - this.from;
  }

  view(): Uint8Array {
    return this.bytes.subarray(this.from, this.to);
  }
}

export function hasSameBytes(one: ByteRange, other: ByteRange): boolean {
  const { length } = one;
  if (length !== other.length) return false;
  for (let at = 0; at < length; at++) if (one.bytes[one.from + at] !== other.bytes[other.from + at]) return false;
  return true;
}

const emptyRange = new ByteRange(new Uint8Array(0));

/** Encodes a text as UTF-8. A lone surrogate becomes U+FFFD. */
export function utf8(text: string): ByteRange {
  return new ByteRange(encodeUtf8(text));
}

/** Decodes UTF-8. Returns undefined if the bytes are not valid UTF-8. */
export function decodeText({ bytes, from, to }: ByteRange): string | undefined {
  return textIn(bytes, from, to);
}

/** Whether the bytes are valid UTF-8. ASCII is recognized without decoding it. */
export function isText(range: ByteRange): boolean {
  return isAscii(range) || decodeText(range) !== undefined;
}

function isAscii({ bytes, from, to }: ByteRange): boolean {
  let all = 0;
  for (let at = from; at < to; at++) all |= bytes[at] as number;
  return all < 0x80;
}

/** Converts bytes to a key: a string with one character for each byte. */
export function keyOf({ bytes, from, to }: ByteRange): string {
  let at = from;
  let key = '';
  for (; to - at >= keyStep; at += keyStep) key += key16(bytes, at);
  for (; at < to; at++) key += String.fromCharCode(bytes[at] as number);
  return key;
}

/** Converts a key back to bytes. */
export function bytesOfKey(key: string): Uint8Array {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = key.charCodeAt(at);
  return bytes;
}

/** The number of bytes that `key16` converts in one call. */
const keyStep = 16;

/** Converts 16 bytes to a key. The arguments are spelled out, because this is the fastest way to build the string. */
function key16(b: Uint8Array, at: number): string {
  const of = (offset: number): number => b[at + offset] as number;
  return String.fromCharCode(
    of(0),
    of(1),
    of(2),
    of(3),
    of(4),
    of(5),
    of(6),
    of(7),
    of(8),
    of(9),
    of(10),
    of(11),
    of(12),
    of(13),
    of(14),
    of(15),
  );
}

/** The number of bytes that `FieldWriter.number` writes, including the tag. As in proto3, a zero is left out. */
export function numberSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

/** The number of bytes that `FieldWriter.bytes` writes for this length. An empty value is left out. */
export function bytesSize(length: number): number {
  return length === 0 ? 0 : 1 + varintSize(length) + length;
}

function varintSize(value: number): number {
  let size = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size++;
  return size;
}

/** Writes fields into a buffer, which must be long enough. As in proto3, empty values are left out. */
export class FieldWriter {
  readonly #bytes: Uint8Array;
  /** The offset of the next field. */
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  number(tag: number, value: number): this {
    if (value === 0) return this;
    this.#bytes[this.at++] = tag;
    return this.#varint(value);
  }

  bytes(tag: number, { bytes, from, to }: ByteRange): this {
    const length = to - from;
    if (length === 0) return this;
    this.open(tag, length);
    if (length <= loopMax) for (let at = from; at < to; at++) this.#bytes[this.at++] = bytes[at] as number;
    else {
      this.#bytes.set(bytes.subarray(from, to), this.at);
      this.at += length;
    }
    return this;
  }

  /** Writes one byte for each character. `text` must be a key, or plain ASCII such as a name or an error code. */
  key(tag: number, text: string): this {
    if (text.length === 0) return this;
    this.open(tag, text.length);
    for (let at = 0; at < text.length; at++) this.#bytes[this.at++] = text.charCodeAt(at);
    return this;
  }

  /** Writes a key as a string with two hexadecimal digits for each byte. */
  hex(tag: number, key: string): this {
    if (key.length === 0) return this;
    this.open(tag, key.length * 2);
    for (let at = 0; at < key.length; at++) {
      const byte = key.charCodeAt(at);
      this.#bytes[this.at++] = digit(byte >> 4);
      this.#bytes[this.at++] = digit(byte & 15);
    }
    return this;
  }

  /** Writes the tag and length of a length-delimited field. The caller writes the content next. */
  open(tag: number, length: number): this {
    this.#bytes[this.at++] = tag;
    return this.#varint(length);
  }

  #varint(value: number): this {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.#bytes[this.at++] = (rest % 0x80) + 0x80;
    this.#bytes[this.at++] = rest;
    return this;
  }
}

/** Returns the ASCII code of the lower-case hexadecimal digit for a value from 0 to 15. */
function digit(value: number): number {
  return value + (value < 10 ? 48 : 87); // '0' is 48, and 'a' is 87 + 10
}

/**
 * Reads fields in the order in which the caller asks for them. It never throws. If a field is malformed or a
 * required field is missing, the reader is "broken", and all later reads return zero or an empty value. So read all
 * fields first, and check `isWhole` before using any of them.
 */
export class FieldReader {
  readonly #bytes: Uint8Array;
  #at: number;
  #end: number;
  #isBroken = false;

  constructor(bytes: Uint8Array, from = 0, to = bytes.length) {
    this.#bytes = bytes;
    this.#at = from;
    this.#end = to;
  }

  /** Whether all reads have succeeded and have consumed the whole input. */
  get isWhole(): boolean {
    return !this.#isBroken && this.#at === this.#end;
  }

  /** Steps into a nested message, which must be non-empty and the last field of the input. */
  enter(tag: number): this {
    const length = this.#takeTag(tag) ? this.#varint() : 0;
    if (length === 0 || this.#at + length !== this.#end) this.#isBroken = true;
    return this;
  }

  /** Reads a required number. */
  number(tag: number): number {
    if (this.#takeTag(tag)) return this.#varint();
    this.#isBroken = true;
    return 0;
  }

  /** Reads an optional number. Returns 0 if the field is absent. */
  numberOr0(tag: number): number {
    return this.#takeTag(tag) ? this.#varint() : 0;
  }

  /** Reads required bytes. */
  bytes(tag: number): ByteRange {
    const value = this.bytesOrNone(tag);
    if (value.length === 0) this.#isBroken = true;
    return value;
  }

  /** Reads optional bytes. Returns an empty range if the field is absent. */
  bytesOrNone(tag: number): ByteRange {
    const length = this.#takeTag(tag) ? this.#varint() : 0;
    const end = this.#at + length;
    if (end > this.#end) this.#isBroken = true;
    if (this.#isBroken || length === 0) return emptyRange;
    this.#at = end;
    return new ByteRange(this.#bytes, end - length, end);
  }

  /** Reads a required string and validates it, but returns its UTF-8 bytes. */
  utf8(tag: number): ByteRange {
    const value = this.bytes(tag);
    if (!isText(value)) this.#isBroken = true;
    return value;
  }

  /** Reads a required string. */
  text(tag: number): string {
    const text = decodeText(this.bytes(tag));
    if (text === undefined) this.#isBroken = true;
    return text ?? '';
  }

  /** Consumes the next byte if it is this tag, and returns whether it was. */
  #takeTag(tag: number): boolean {
    if (this.#isBroken || this.#at >= this.#end || this.#bytes[this.#at] !== tag) return false;
    this.#at++;
    return true;
  }

  /** Reads a varint. Marks the reader as broken if the varint is truncated or exceeds `Number.MAX_SAFE_INTEGER`. */
  #varint(): number {
    let value = 0;
    for (let scale = 1; scale < Number.MAX_SAFE_INTEGER && this.#at < this.#end; scale *= 0x80) {
      const byte = this.#bytes[this.#at++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80 && value <= Number.MAX_SAFE_INTEGER) return value;
      if (byte < 0x80) break;
    }
    this.#isBroken = true;
    return 0;
  }
}
