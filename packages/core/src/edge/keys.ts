import { utf8 } from '../wire/bytes.ts';
import { is, secret, type Check } from './checks.ts';
import { edgeError } from './errors.ts';
import { warnOnce } from './guard.ts';

/** A key as programs give it: bytes, or base64. `Keyring` checks its length. */
export const keyCheck: Check = secret(is.either(is.bytes, is.string));

const keyLengths = new Set([16, 24, 32]);

/**
 * A copy of the key. A string of 16, 24 or 32 characters counts as its UTF-8 bytes, as it does for nodes of 0.1.0. Other
 * strings are base64 in either alphabet, or hex.
 */
export function keyBytes(key: Uint8Array | string): Uint8Array {
  if (typeof key !== 'string') return new Uint8Array(key);
  const decoded = decodedKey(key);
  if (!keyLengths.has(key.length)) return decoded ?? utf8(key);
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
