import { createHash, createPrivateKey, createPublicKey, sign, verify, type KeyObject } from 'node:crypto';
import { checkValue, is, secret } from '@grp/core/edge';
import { trackerError } from '../errors.ts';
import type { TrackerCrypto } from '../ports.ts';

// The bytes before the 32 bytes of an Ed25519 key, in PKCS #8 and in the DER form of a public key (RFC 8410).
const privatePrefix = Buffer.from('302e020100300506032b657004220420', 'hex');
const publicPrefix = Buffer.from('302a300506032b6570032100', 'hex');
const keptMax = 1_024;
/** Tickets are shorter. Longer messages are checked each time, so that they do not fill the memory. */
const keptBytesMax = 1_024;

/**
 * Ed25519 and SHA-256 of `node:crypto`. The last thousand public keys are kept, because reading a key takes longer than
 * checking a signature. So are the last valid signatures, because a member shows the same ticket to many others.
 */
export function nodeCrypto(): TrackerCrypto {
  const keys = new Map<string, KeyObject>();
  const valid = new Set<string>();
  const keyOf = (bytes: Uint8Array): KeyObject => {
    const name = Buffer.from(bytes).toString('base64');
    const known = keys.get(name);
    if (known !== undefined) return known;
    const key = createPublicKey({ key: Buffer.concat([publicPrefix, bytes]), format: 'der', type: 'spki' });
    if (keys.size >= keptMax) keys.clear();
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
        if (valid.size >= keptMax) valid.clear();
        if (cacheKey.length <= keptBytesMax) valid.add(cacheKey);
        return true;
      } catch {
        return false; // the 32 bytes are not a point on the curve
      }
    },
    digest: (bytes) => new Uint8Array(createHash('sha256').update(bytes).digest()),
  };
}
