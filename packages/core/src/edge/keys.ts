// Converts an encryption key from the forms in which applications pass it into bytes.
import { utf8 } from '../wire/bytes.ts';
import { is, secret, type Check } from './checks.ts';
import { edgeError } from './errors.ts';

/** Checks a key option, which is bytes or a string. The length is checked later, by `Keyring`. */
export const keyCheck: Check = secret(is.either(is.bytes, is.string));

const keyLengths = new Set([16, 24, 32]);

/**
 * Returns the bytes of a key, always as a copy. A string is decoded as hex, base64 or base64url if possible, and
 * otherwise taken as UTF-8.
 * @throws GrpError KEY_AMBIGUOUS for a string of 16, 24 or 32 characters, which could also be meant as its own bytes
 */
export function keyBytes(key: Uint8Array | string): Uint8Array {
  if (typeof key !== 'string') return new Uint8Array(key);
  if (keyLengths.has(key.length)) throw edgeError('KEY_AMBIGUOUS', { context: { length: key.length } });
  return decodedKey(key) ?? utf8(key);
}

function decodedKey(key: string): Uint8Array | undefined {
  const text = key.trim().replaceAll('-', '+').replaceAll('_', '/');
  if (/^(?:[0-9a-f]{16}){2,4}$/i.test(text)) {
    return Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16));
  }
  const isBase64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/.test(text);
  return isBase64 ? Uint8Array.from(atob(text), (character) => character.charCodeAt(0)) : undefined;
}
