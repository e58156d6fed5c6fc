// Keys are stored as texts with one character for each byte. So they sort like their bytes, and a `Map` can find them.

import { kvError } from './errors.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Converts bytes to a key. */
export function keyOf(bytes: Uint8Array): string {
  return bufferOf(bytes).toString('latin1');
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Converts a key to bytes. */
export function bytesOf(key: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < key.length; at++) bytes[at] = key.charCodeAt(at);
  return bytes;
}

/** A value in memory. */
export type Content = string | Uint8Array;

/** An array needs 200 bytes more than its content, so smaller values are kept like keys. */
export const textBytesMax = 256;

const scratch = Buffer.alloc(textBytesMax);
const scratchViews = Array.from({ length: textBytesMax + 1 }, (_, length) => scratch.subarray(0, length));

/** The bytes of a key or a value, valid only until the next call. New memory would cost more than all work on them. */
export function borrowedBytes(content: Content): Uint8Array {
  if (typeof content !== 'string') return content;
  return content.length > textBytesMax ? bytesOf(content) : (scratchViews[scratch.write(content, 'latin1')] as Buffer);
}

/** Copies a value out of a larger buffer, which would otherwise stay in memory. */
export function contentAt(bytes: Buffer, from: number, to: number): Content {
  return to - from <= textBytesMax ? bytes.toString('latin1', from, to) : new Uint8Array(bytes.subarray(from, to));
}

export function contentOf(bytes: Uint8Array): Content {
  return contentAt(bufferOf(bytes), 0, bytes.length);
}

/** Converts the user's key: text to UTF-8; bytes are copied. @throws GrpError KV_REQUEST_INVALID */
export function utf8(text: string | Uint8Array): Uint8Array<ArrayBuffer> {
  if (typeof text === 'string') return encoder.encode(wellFormed(text));
  // Not `instanceof`, which fails for values of another realm, as under Jest.
  const tag = Object.prototype.toString.call(text);
  if (tag === '[object Uint8Array]') return new Uint8Array(text);
  if (tag === '[object ArrayBuffer]') return new Uint8Array(text).slice();
  if (tag === '[object DataView]') return new Uint8Array(text.buffer, text.byteOffset, text.byteLength).slice();
  // Other lists work if each number is a byte.
  const isList = Array.isArray(text) || ArrayBuffer.isView(text);
  if (isList && Array.from<unknown>(text).every(isByte)) return new Uint8Array(text);
  const problem = `text or bytes are needed, not ${isList ? 'a list of other values' : typeof text}`;
  const hint = 'Nothing was done. To store another value, use JSON.stringify.';
  throw kvError('KV_REQUEST_INVALID', { context: { problem }, hint });
}

function isByte(value: unknown): boolean {
  return typeof value === 'number' && Number.isInteger(value) && value >= -128 && value <= 255;
}

/** The same as `utf8`. Buffers of short texts share memory, which is much faster than an array for each. */
export function pooledUtf8(text: string | Uint8Array): Uint8Array<ArrayBuffer> {
  return typeof text === 'string' ? Buffer.from(wellFormed(text)) : utf8(text);
}

/** Converts the user's value. As in a `Buffer`, half of a surrogate pair becomes U+FFFD. @throws as `utf8` */
export function valueBytes(value: string | Uint8Array): Uint8Array<ArrayBuffer> {
  return typeof value === 'string' ? Buffer.from(value) : utf8(value);
}

/** Two keys that differ only in such a half would become one key. */
function wellFormed(text: string): string {
  if (text.isWellFormed()) return text;
  const problem = 'a key has half of a surrogate pair, which UTF-8 cannot store; toWellFormed() replaces it';
  throw kvError('KV_REQUEST_INVALID', { context: { problem } });
}

/** Decodes bytes as text. Invalid UTF-8 becomes U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** The `range_end` for all keys with this prefix. */
export function prefixEnd(prefix: Uint8Array): Uint8Array<ArrayBuffer> {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const byte = prefix[at] as number;
    if (byte === 0xff) continue;
    const end = prefix.slice(0, at + 1);
    end[at] = byte + 1;
    return end;
  }
  return new Uint8Array(1); // there is no key after those with this prefix
}

/** A range of keys, without `to`. Undefined: no end. */
export interface KeyRange {
  readonly from: string;
  readonly to: string | undefined;
}

/** The range of `key` and `range_end` in a request; undefined if it is one key. */
export function rangeOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange | undefined {
  if (rangeEnd.length === 0) return undefined;
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return { from: keyOf(key), to: isOpen ? undefined : keyOf(rangeEnd) };
}

/** Whether a key is in the range. */
export function isWithin({ from, to }: KeyRange, key: string): boolean {
  return key >= from && (to === undefined || key < to);
}

/** One key as a range. */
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
