// The certificate authority (CA) of a cluster, which is derived from the cluster key. Every holder of the key arrives at
// the same private key, so a node or client can issue its own certificate, and all others trust it. Nothing is stored or
// exchanged. See docs/adr/0041-one-secret.md.
//
// Two derivations give the same name and public key, but not the same bytes, because ECDSA signatures are random. So an
// authority is identified by the fingerprint of its public key, and never by that of its certificate.
import {
  createECDH,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  type X509Certificate,
} from 'node:crypto';
import { fingerprintOf, serverNameOf } from './fingerprint.ts';
import { ids, signCertificate, type Party } from './x509.ts';

/** A certificate chain and its private key, in PEM format, as `node:tls` takes them. */
export interface Credentials {
  readonly cert: string;
  readonly key: string;
}

/** The order of the group of P-256. A private key is a number from 1 to this minus 1. */
const curveOrder = 0xffff_ffff_0000_0000_ffff_ffff_ffff_ffff_bce6_faad_a717_9e84_f3b9_cac2_fc63_2551n;

/** The authority of one cluster key. */
export class Authority {
  /** The certificate that clients trust, in PEM format. It is not secret. */
  readonly certificate: string;
  /** Identifies the authority. It is not secret, and reveals nothing about the cluster key. */
  readonly fingerprint: string;
  readonly #self: Party & { readonly privateKey: KeyObject };

  constructor(clusterKey: Uint8Array) {
    const privateKey = derivePrivateKey(clusterKey);
    const publicKey = createPublicKey(privateKey);
    this.fingerprint = fingerprintOf(publicKey);
    // During a rotation, a client trusts two authorities, and finds the right one by its name.
    this.#self = { name: `grp cluster ${this.fingerprint.slice(0, 16)}`, publicKey, privateKey };
    this.certificate = signCertificate(this.#self, this.#self, { use: 'authority' });
  }

  /**
   * Issues a server's certificate for these host names and IP addresses, and for `serverNameOf(fingerprint)`. The chain
   * includes the authority, so that a client that knows only the fingerprint can find it.
   */
  issueServer(hosts: readonly string[]): Credentials {
    const { cert, key } = this.#issue('grp node', { use: 'server', hosts: [serverNameOf(this.fingerprint), ...hosts] });
    return { cert: cert + this.certificate, key };
  }

  /** Issues a certificate with which a client proves that it has the cluster key. */
  issueClient(): Credentials {
    return this.#issue('grp key holder', { use: 'client' });
  }

  /**
   * Whether a certificate comes from `issueClient` of this authority. Certificates are public, so this says something
   * about a peer only if the peer has presented the certificate in a completed TLS handshake.
   */
  isOfKeyHolder(certificate: X509Certificate): boolean {
    // Despite its type, `keyUsage` is undefined for a certificate without extended key usages.
    const usages = certificate.keyUsage as readonly string[] | undefined;
    return usages?.includes(ids.clientAuth) === true && certificate.verify(this.#self.publicKey);
  }

  #issue(name: string, purpose: Parameters<typeof signCertificate>[2]): Credentials {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    return {
      cert: signCertificate({ name, publicKey }, this.#self, purpose),
      key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    };
  }
}

/**
 * Derives a P-256 key with HKDF-SHA256. The label separates it from all other uses of the cluster key. Changing anything
 * here gives every cluster a new authority, which its clients don't trust.
 */
function derivePrivateKey(clusterKey: Uint8Array): KeyObject {
  // Reducing 384 bits gives a valid number for every key, with a negligible bias (FIPS 186-5, A.2.1).
  const bits = Buffer.from(hkdfSync('sha256', clusterKey, '', 'grp certificate authority 1', 48));
  const number = (BigInt(`0x${bits.toString('hex')}`) % (curveOrder - 1n)) + 1n;
  const secret = Buffer.from(number.toString(16).padStart(64, '0'), 'hex');

  const curve = createECDH('prime256v1');
  curve.setPrivateKey(secret);
  const point = curve.getPublicKey(); // the byte 4, and then x and y
  const text = (part: Buffer): string => part.toString('base64url');
  const key = { kty: 'EC', crv: 'P-256', d: text(secret), x: text(point.subarray(1, 33)), y: text(point.subarray(33)) };
  return createPrivateKey({ format: 'jwk', key });
}
