// Byte-level helpers for the tokens and signatures that the tracker and its clients exchange.
import type { Random } from '@grp/core';
import { fromBase64, utf8 } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import type { TrackerCrypto } from './ports.ts';

export { fromBase64, toBase64 } from '@grp/core/internal';

/** Returns `count` random bytes. For secrets, pass a cryptographically secure source, such as `systemRandom`. */
export function randomBytes(random: Random, count: number): Uint8Array {
  const bytes = new Uint8Array(count);
  for (let at = 0; at < count; at += 4) {
    const word = random.nextU32();
    for (let shift = 0; shift < 4 && at + shift < count; shift++) bytes[at + shift] = (word >>> (8 * shift)) & 255;
  }
  return bytes;
}

/**
 * Builds the bytes to sign: the domain, a zero byte, and then each part prefixed with its length. Each kind of message
 * has its own domain, so that a signature for one kind cannot be reused for another.
 */
export function statement(domain: string, parts: readonly (string | Uint8Array)[]): Uint8Array {
  const writer = new ByteWriter().raw(utf8(`${domain}\0`));
  for (const part of parts) {
    const bytes = typeof part === 'string' ? utf8(part) : part;
    writer.u32(bytes.length).raw(bytes);
  }
  return writer.finish();
}

export function sameBytes(one: Uint8Array, other: Uint8Array): boolean {
  // Don't stop at the first difference, so that the running time reveals nothing about a secret.
  let difference = one.length ^ other.length;
  for (let at = 0; at < one.length; at++) difference |= (one[at] ?? 0) ^ (other[at] ?? 0);
  return difference === 0;
}

/** Whether the holder of `key` has signed `message`. `key` and `signature` are in base64url. Never throws. */
export function isSigned(crypto: TrackerCrypto, key: string, message: Uint8Array, signature: string): boolean {
  const publicKey = fromBase64(key);
  const bytes = fromBase64(signature);
  return publicKey !== undefined && bytes !== undefined && crypto.verify(publicKey, message, bytes);
}
