// Identifies an authority without the cluster key. This file doesn't load the encoder for certificates.
import { createHash, type KeyObject } from 'node:crypto';

/** Returns the SHA-256 hash of a public key in its DER form (SPKI), as 64 hexadecimal digits. */
export function fingerprintOf(publicKey: KeyObject): string {
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest('hex');
}

/**
 * Returns the name that a client sends in its TLS handshake (SNI) to ask for a certificate from this authority. Every
 * such certificate has the name, so the client can verify it at any address of the node. The name also selects the right
 * authority while a node has several keys, or a certificate of its own. It is never looked up in the DNS (RFC 6761).
 */
export function serverNameOf(fingerprint: string): string {
  return `${fingerprint.slice(0, 32)}.grp.invalid`;
}
