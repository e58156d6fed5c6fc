import { createHash, createPrivateKey, createPublicKey, sign, verify, type KeyObject } from 'node:crypto';
import { checkValue, is, secret } from '@grp/core/internal';
import { trackerError } from '../errors.ts';
import type { TrackerCrypto } from '../ports.ts';

// `node:crypto` reads Ed25519 keys in DER. These headers turn the 32 raw bytes of a key into a PKCS #8 private key or
// an SPKI public key (RFC 8410).
const privatePrefix = Buffer.from('302e020100300506032b657004220420', 'hex');
const publicPrefix = Buffer.from('302a300506032b6570032100', 'hex');
/** The maximum number of entries in each of the two caches. A cache that is full is emptied. */
const cacheSizeMax = 1_024;
/**
 * A valid signature is cached only if key, signature and message together fit into this many bytes, as those of a
 * ticket do. This bounds the cache's memory.
 */
const cacheKeyBytesMax = 1_024;

/**
 * Returns the Ed25519 and SHA-256 functions that a tracker and its clients need, implemented with `node:crypto`.
 *
 * It caches up to 1,024 public keys, because parsing a key takes longer than checking a signature. It also caches valid
 * signatures, because a member presents the same ticket (its signed proof of membership) to many other members.
 */
export function nodeCrypto(): TrackerCrypto {
  const keys = new Map<string, KeyObject>();
  const valid = new Set<string>();
  const keyOf = (bytes: Uint8Array): KeyObject => {
    const name = Buffer.from(bytes).toString('base64');
    const known = keys.get(name);
    if (known !== undefined) return known;
    const key = createPublicKey({ key: Buffer.concat([publicPrefix, bytes]), format: 'der', type: 'spki' });
    if (keys.size >= cacheSizeMax) keys.clear();
    keys.set(name, key);
    return key;
  };
  return {
    signer(seed) {
      checkValue('signer', 'the seed', seed, secret(is.bytes));
      if (seed.length !== 32) throw trackerError('TRACKER_SEED_INVALID', { bytes: seed.length });
      const key = createPrivateKey({ key: Buffer.concat([privatePrefix, seed]), format: 'der', type: 'pkcs8' });
      const publicKey = new Uint8Array(createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(12));
      return { publicKey, sign: (message) => new Uint8Array(sign(undefined, message, key)) };
    },
    verify(publicKey, message, signature) {
      if (publicKey.length !== 32 || signature.length !== 64) return false;
      const cacheKey = Buffer.concat([publicKey, signature, message]).toString('latin1');
      if (valid.has(cacheKey)) return true;
      try {
        if (!verify(undefined, message, keyOf(publicKey), signature)) return false;
        if (valid.size >= cacheSizeMax) valid.clear();
        if (cacheKey.length <= cacheKeyBytesMax) valid.add(cacheKey);
        return true;
      } catch {
        return false; // the 32 bytes are not a point on the curve
      }
    },
    digest: (bytes) => new Uint8Array(createHash('sha256').update(bytes).digest()),
  };
}
