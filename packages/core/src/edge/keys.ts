import { utf8 } from '../wire/bytes.ts';
import { is, secret, type Check } from './checks.ts';

/** A key as programs give it: bytes, or base64. `Keyring` checks its length. */
export const keyCheck: Check = secret(is.either(is.bytes, is.string));

const keyLengths = new Set([16, 24, 32]);

/** A copy of the key. A string that is not the base64 of a key counts as its UTF-8 bytes, as it did in 0.1.0. */
export function keyBytes(key: Uint8Array | string): Uint8Array {
  if (typeof key !== 'string') return new Uint8Array(key);
  const text = key.trim();
  const isBase64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/.test(text);
  if (!isBase64) return utf8(key);
  const decoded = Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  return keyLengths.has(decoded.length) || !keyLengths.has(key.length) ? decoded : utf8(key);
}
