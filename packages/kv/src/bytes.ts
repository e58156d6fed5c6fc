// Conversions between the forms in which keys and values appear, and helpers for key ranges.
//
// Users pass strings or bytes, and messages carry bytes. Inside the store, a key is a "binary string", which has one
// character for each byte (Latin-1). Such strings sort in the same order as their bytes, and unlike byte arrays they
// work as keys of a `Map`. Short values are stored in the same way, to save memory.

import { kvError } from './errors.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Converts bytes to a binary string. */
export function keyOf(bytes: Uint8Array): string {
  return bufferOf(bytes).toString('latin1');
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Converts a binary string to bytes. */
export function bytesOf(key: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < key.length; at++) bytes[at] = key.charCodeAt(at);
  return bytes;
}

/** A stored value: a binary string if it has at most `textBytesMax` bytes, and a byte array otherwise. */
export type Content = string | Uint8Array;

/** The longest value that is stored as a string. A `Uint8Array` would add about 200 bytes of overhead to each value. */
export const textBytesMax = 256;

const scratch = Buffer.alloc(textBytesMax);
const scratchViews = Array.from({ length: textBytesMax + 1 }, (_, length) => scratch.subarray(0, length));

/**
 * Returns the bytes of a stored key or value. The result may be a view of a shared buffer, so it is valid only until
 * the next call. This avoids an allocation, which would cost more than encoding the bytes.
 */
export function borrowedBytes(content: Content): Uint8Array {
  if (typeof content !== 'string') return content;
  return content.length > textBytesMax ? bytesOf(content) : (scratchViews[scratch.write(content, 'latin1')] as Buffer);
}

/** A value may stay in the buffer of its command if the rest of that buffer is at most this share of the value. */
const wastedShareMax = 1 / 64;

/**
 * Takes a value out of a command or a snapshot, whose bytes must never change afterwards. The value is copied, because
 * a view would keep the whole buffer from being garbage collected, unless it nearly fills that buffer.
 */
export function contentAt(bytes: Buffer, from: number, to: number): Content {
  const length = to - from;
  if (length <= textBytesMax) return bytes.toString('latin1', from, to);
  const view = new Uint8Array(bytes.buffer, bytes.byteOffset + from, length);
  return bytes.buffer.byteLength - length <= length * wastedShareMax ? view : view.slice();
}

export function contentOf(bytes: Uint8Array): Content {
  return contentAt(bufferOf(bytes), 0, bytes.length);
}

/**
 * Converts a user's key to bytes. A string is encoded as UTF-8, and bytes are copied.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function utf8(text: string | Uint8Array): Uint8Array<ArrayBuffer> {
  if (typeof text === 'string') return encoder.encode(wellFormed(text));
  // `instanceof` would fail for values from another realm, such as Jest's sandbox.
  const tag = Object.prototype.toString.call(text);
  if (tag === '[object Uint8Array]') return new Uint8Array(text);
  if (tag === '[object ArrayBuffer]') return new Uint8Array(text).slice();
  if (tag === '[object DataView]') return new Uint8Array(text.buffer, text.byteOffset, text.byteLength).slice();
  // Plain arrays and other typed arrays are accepted if each element fits into a byte.
  const isList = Array.isArray(text) || ArrayBuffer.isView(text);
  if (isList && Array.from<unknown>(text).every(isByte)) return new Uint8Array(text);
  const problem = `text or bytes are needed, not ${isList ? 'a list of other values' : typeof text}`;
  const hint = 'Nothing was done. To store another value, use JSON.stringify.';
  throw kvError('KV_REQUEST_INVALID', { context: { problem }, hint });
}

function isByte(value: unknown): boolean {
  return typeof value === 'number' && Number.isInteger(value) && value >= -128 && value <= 255;
}

/** Like `utf8`, but faster for short strings, because the result is allocated from Node's shared `Buffer` pool. */
export function pooledUtf8(text: string | Uint8Array): Uint8Array<ArrayBuffer> {
  return typeof text === 'string' ? Buffer.from(wellFormed(text)) : utf8(text);
}

/**
 * Converts a user's value to bytes. Unlike in a key, a lone surrogate is accepted, and becomes U+FFFD.
 * @throws GrpError KV_REQUEST_INVALID
 */
export function valueBytes(value: string | Uint8Array): Uint8Array<ArrayBuffer> {
  return typeof value === 'string' ? Buffer.from(value) : utf8(value);
}

/** Rejects a key with a lone surrogate. Encoding turns each into U+FFFD, so two different keys could collide. */
function wellFormed(text: string): string {
  if (text.isWellFormed()) return text;
  const problem = 'a key has half of a surrogate pair, which UTF-8 cannot store; toWellFormed() replaces it';
  throw kvError('KV_REQUEST_INVALID', { context: { problem } });
}

/** Decodes bytes as text. Invalid UTF-8 becomes U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Returns the `range_end` that selects all keys with this prefix. For example, the end for `app/` is `app0`. */
export function prefixEnd(prefix: Uint8Array): Uint8Array<ArrayBuffer> {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const byte = prefix[at] as number;
    if (byte === 0xff) continue;
    const end = prefix.slice(0, at + 1);
    end[at] = byte + 1;
    return end;
  }
  // The prefix is empty or all 0xff, so no key sorts after its range. A single zero byte means "no end".
  return new Uint8Array(1);
}

/** The keys from `from` up to, but not including, `to`. If `to` is undefined, the range has no end. */
export interface KeyRange {
  readonly from: string;
  readonly to: string | undefined;
}

/** Converts a request's `key` and `range_end` to a range. Returns undefined if the request is for a single key. */
export function rangeOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange | undefined {
  if (rangeEnd.length === 0) return undefined;
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return { from: keyOf(key), to: isOpen ? undefined : keyOf(rangeEnd) };
}

export function isWithin({ from, to }: KeyRange, key: string): boolean {
  return key >= from && (to === undefined || key < to);
}

/** Returns the range that contains only this key. */
export function onlyKey(key: string): KeyRange {
  return { from: key, to: `${key}\0` };
}

// The numbers of the enumerations in etcd's API.

/** `sortOrder` of a range request. */
export const sortOrders = { none: 0, ascending: 1, descending: 2 } as const;
/** `sortTarget` of a range request. */
export const sortTargets = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
/** `result` of a comparison. */
export const compareResults = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
/** `target` of a comparison. */
export const compareTargets = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;
/** `type` of an event. */
export const eventTypes = { put: 0, delete: 1 } as const;
