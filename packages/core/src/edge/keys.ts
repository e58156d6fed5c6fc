// Converts an encryption key from the forms in which applications pass it into bytes.
import { utf8 } from '../wire/bytes.ts';
import { is, secret, type Check } from './checks.ts';
import { edgeError } from './errors.ts';
import { warnOnce } from './guard.ts';

/** Checks a key option, which is bytes or a string. The length is checked later, by `Keyring`. */
export const keyCheck: Check = secret(is.either(is.bytes, is.string));

const keyLengths = new Set([16, 24, 32]);

/**
 * Returns the bytes of a key, always as a copy. A string of 16, 24 or 32 characters is taken as UTF-8, because nodes of
 * release 0.1.0 read it that way. Any other string is decoded as hex, base64 or base64url if possible, and otherwise
 * also taken as UTF-8.
 */
export function keyBytes(key: Uint8Array | string): Uint8Array {
  if (typeof key !== 'string') return new Uint8Array(key);
  const decoded = decodedKey(key);
  if (!keyLengths.has(key.length)) return decoded ?? utf8(key);
  // Warn if the string would also decode to a valid key. For example, a 16-byte key has 24 characters in base64.
  if (keyLengths.has(decoded?.length ?? 0)) {
    const error = edgeError('KEY_AMBIGUOUS', { context: { length: key.length } });
    warnOnce(error, error.hint ?? '');
  }
  return utf8(key);
}

function decodedKey(key: string): Uint8Array | undefined {
  const text = key.trim().replaceAll('-', '+').replaceAll('_', '/');
  if (/^(?:[0-9a-f]{16}){2,4}$/i.test(text)) {
    return Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16));
  }
  const isBase64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/.test(text);
  return isBase64 ? Uint8Array.from(atob(text), (character) => character.charCodeAt(0)) : undefined;
}
