import { utf8 } from '../wire/bytes.ts';
import { is, secret, type Check } from './checks.ts';

/** A key as programs give it: bytes, or base64. `Keyring` checks its length. */
export const keyCheck: Check = secret(is.either(is.bytes, is.string));

const keyLengths = new Set([16, 24, 32]);

/**
 * A copy of the key. A string is base64 in either alphabet, or the hex of 24 or 32 bytes. Any other string counts as its
 * UTF-8 bytes, as it did in 0.1.0. That includes 32 hex digits.
 */
export function keyBytes(key: Uint8Array | string): Uint8Array {
  if (typeof key !== 'string') return new Uint8Array(key);
  const text = key.trim().replaceAll('-', '+').replaceAll('_', '/');
  if (/^[0-9a-f]{32}$/i.test(key)) return utf8(key);
  if (/^(?:[0-9a-f]{16}){3,4}$/i.test(text))
    return Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16));
  const isBase64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/.test(text);
  if (!isBase64) return utf8(key);
  const decoded = Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  return keyLengths.has(decoded.length) || !keyLengths.has(key.length) ? decoded : utf8(key);
}
