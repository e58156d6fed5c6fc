/** One array with the bytes of all parts. A single part is returned as it is, not as a copy. */
export function joined(parts: readonly Uint8Array[]): Uint8Array {
  if (parts.length === 1) return parts[0] as Uint8Array;
  let size = 0;
  for (const part of parts) size += part.length;
  const whole = new Uint8Array(size);
  let offset = 0;
  for (const part of parts) {
    whole.set(part, offset);
    offset += part.length;
  }
  return whole;
}

/**
 * Frees the memory of these bytes now and not at the next garbage collection, which much received data would cause often.
 * Afterwards the array is empty. Does nothing if the bytes are a part of a larger buffer, because others may use the rest,
 * and on Node.js 20, which has no call for it.
 */
export function freeBytes(bytes: Uint8Array): void {
  const { buffer, length } = bytes;
  if (length > 0 && length === buffer.byteLength) (buffer as { transfer?(length: number): unknown }).transfer?.(0);
}

/** Stops at the first difference, so do not compare secrets with it. */
export function equalBytes(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false;
  for (let index = 0; index < one.length; index++) if (one[index] !== other[index]) return false;
  return true;
}

// Eight bytes at a time ("slicing by 8", Kounavis and Berry 2005): 1.4 GB/s in plain JavaScript, the same on every host.
const crcTables = makeTables();
/** For fewer bytes, a `DataView` costs more than it saves. */
const slicedBytesMin = 64;

/**
 * CRC-32 (IEEE 802.3, as in zlib) of `bytes[from … to)`.
 *
 * @param seed the checksum of the bytes before these; 0 if there are none
 */
export function crc32(bytes: Uint8Array, from = 0, to = bytes.length, seed = 0): number {
  const tables = crcTables;
  let crc = ~seed;
  let at = from;
  if (to - from >= slicedBytesMin) {
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (const end = Math.min(to, bytes.length); at + 8 <= end; at += 8) {
      const low = crc ^ words.getInt32(at, true);
      const high = words.getInt32(at + 4, true);
      crc =
        (tables[1_792 + (low & 255)] as number) ^
        (tables[1_536 + ((low >>> 8) & 255)] as number) ^
        (tables[1_280 + ((low >>> 16) & 255)] as number) ^
        (tables[1_024 + (low >>> 24)] as number) ^
        (tables[768 + (high & 255)] as number) ^
        (tables[512 + ((high >>> 8) & 255)] as number) ^
        (tables[256 + ((high >>> 16) & 255)] as number) ^
        (tables[high >>> 24] as number);
    }
  }
  for (; at < to; at++) crc = (crc >>> 8) ^ (tables[(crc ^ byte(bytes, at)) & 255] as number);
  return ~crc >>> 0;
}

function byte(bytes: Uint8Array, at: number): number {
  return bytes[at] as number;
}

// Table k holds the checksum of one byte followed by k zeros.
function makeTables(): Int32Array {
  const made = new Int32Array(8 * 256);
  for (let value = 0; value < 256; value++) {
    let crc = value;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb8_8320 : crc >>> 1;
    made[value] = crc;
  }
  for (let at = 256; at < made.length; at++) {
    const before = made[at - 256] as number;
    made[at] = (before >>> 8) ^ (made[before & 255] as number);
  }
  return made;
}

/** The offset basis of the 32-bit hash. */
const basis = 0x811c_9dc5;

/**
 * The hash FNV-1a (Fowler, Noll, Vo), 0 … 2³²−1: of the bytes, or of the UTF-16 units of a text. It spreads values; it
 * does not protect against somebody who looks for collisions.
 *
 * @param seed another start value gives another hash, and the hash of a first part continues it
 */
export function fnv1a(data: string | Uint8Array, seed = basis): number {
  let hash = seed;
  if (typeof data === 'string') {
    for (let index = 0; index < data.length; index++) hash = Math.imul(hash ^ data.charCodeAt(index), 0x0100_0193);
  } else for (const byte of data) hash = Math.imul(hash ^ byte, 0x0100_0193);
  return hash >>> 0;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const hexCodes = Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0));
/** Short texts are mostly ASCII names. Building them directly is faster than a call of the decoder. */
const shortBytesMax = 32;
/** Characters that one call puts together. */
const codesMax = 64;

/** UTF-8. A lone surrogate becomes U+FFFD. */
export function utf8(text: string): Uint8Array<ArrayBuffer> {
  return encoder.encode(text);
}

/** Undefined if the bytes are not UTF-8. */
export function fromUtf8(bytes: Uint8Array): string | undefined {
  return textIn(bytes, 0, bytes.length);
}

/** `fromUtf8` of `bytes[from … to)`. For a few bytes, a view of them would take longer than the text. */
export function textIn(bytes: Uint8Array, from: number, to: number): string | undefined {
  const short = to - from < shortBytesMax ? ascii(bytes, from, to) : undefined;
  if (short !== undefined) return short;
  try {
    return decoder.decode(bytes.subarray(from, to));
  } catch {
    return undefined;
  }
}

/** Two lower-case hexadecimal digits for each byte. */
export function hexOf(bytes: Uint8Array): string {
  return hexIn(bytes, 0, bytes.length);
}

/** `hexOf` of `bytes[from … to)`. */
export function hexIn(bytes: Uint8Array, from: number, to: number): string {
  let text = '';
  for (let at = from; at < to;) {
    const codes = codesFor(Math.min(codesMax, 2 * (to - at)));
    for (let index = 0; index < codes.length; at++) {
      codes[index++] = hexCodes[byte(bytes, at) >> 4] as number;
      codes[index++] = hexCodes[byte(bytes, at) & 15] as number;
    }
    text += flat(codes);
  }
  return text;
}

/** Base64url without padding (RFC 4648 §5). */
export function toBase64(bytes: Uint8Array): string {
  let binary = '';
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return btoa(binary).replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '');
}

/** Undefined for texts that `toBase64` never returns: other characters, an impossible length, additional bits. */
export function fromBase64(text: string): Uint8Array<ArrayBuffer> | undefined {
  try {
    const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
    const bytes = Uint8Array.from(binary, (letter) => letter.charCodeAt(0));
    return toBase64(bytes) === text ? bytes : undefined;
  } catch {
    return undefined;
  }
}

function ascii(bytes: Uint8Array, from: number, to: number): string | undefined {
  const codes = codesFor(to - from);
  for (let at = from; at < to; at++) {
    if (byte(bytes, at) > 0x7f) return undefined;
    codes[at - from] = byte(bytes, at);
  }
  return flat(codes);
}

/** A list for each length. To fill one again takes half the time of making a new one. */
const codeLists = Array.from({ length: codesMax + 1 }, (_, length) => Array.from({ length }, () => 0));

function codesFor(length: number): number[] {
  return codeLists[length] as number[];
}

// One call makes one flat string. A string built character by character is a tree that takes thirty times the memory.
function flat(codes: number[]): string {
  return String.fromCharCode.apply(undefined, codes);
}

const bytesMin = 16_384;

/** Like `freeBytes`, but does nothing for smaller arrays, for which the call takes longer than it saves. */
export function freeMemory(bytes: Uint8Array): void {
  if (bytes.length >= bytesMin) freeBytes(bytes);
}
