// Builds and signs the three kinds of certificate that an `Authority` issues. The structures are those of RFC 5280,
// sections 4.1 and 4.2.1, and the library encodes them in DER. A library that knows these structures would take longer
// to load and warm up than the TLS handshake takes, and every command with a key issues two certificates.
import { createHash, randomBytes, sign, type KeyObject } from 'node:crypto';
import { ipBytesOf } from '@grp/core/internal';
import * as der from '@oslojs/asn1';

/** The subject or the issuer of a certificate. */
export interface Party {
  readonly name: string;
  readonly publicKey: KeyObject;
}

/** What a certificate may be used for. */
export type Purpose =
  | { readonly use: 'authority' | 'client' }
  | { readonly use: 'server'; readonly hosts: readonly string[] };

type Value = der.ASN1Encodable;

/** The object identifiers that the certificates use. */
export const ids = {
  commonName: '2.5.4.3',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
} as const;
/** The numbers of the fields that have a context-specific tag. */
const tags = { version: 0, extensions: 3, keyIdentifier: 0, dnsName: 2, ipAddress: 7 } as const;
/** The positions of bits in the extension `keyUsage`. */
const usageBits = { digitalSignature: 0, keyCertSign: 5 } as const;
const version3 = 2n;

/** Returns the signed certificate in PEM format. */
export function signCertificate(
  subject: Party,
  issuer: Party & { readonly privateKey: KeyObject },
  purpose: Purpose,
): string {
  const algorithm = sequence(oid('ecdsaWithSha256'));
  const serialNumber = new der.ASN1Integer(BigInt(`0x01${randomBytes(15).toString('hex')}`));
  // Certificates are valid at all times, so that neither a long uptime nor a wrong clock can stop a cluster. An expiry
  // would protect nothing, because a key holder can always issue a new certificate. Removing the key revokes them all.
  const validity = sequence(
    new der.ASN1UTCTime(70, 1, 1, 0, 0, 0),
    new der.ASN1GeneralizedTime(9_999, 12, 31, 23, 59, 59, 0),
  );
  const extensions = sequence(
    extension('subjectKeyIdentifier', new der.ASN1OctetString(keyIdOf(subject))),
    extension('authorityKeyIdentifier', sequence(implicit('keyIdentifier', keyIdOf(issuer)))),
    ...extensionsFor(purpose),
  );
  const content = sequence(
    explicit('version', new der.ASN1Integer(version3)),
    serialNumber,
    algorithm,
    nameOf(issuer),
    validity,
    nameOf(subject),
    der.parseASN1NoLeftoverBytes(spkiOf(subject)),
    explicit('extensions', extensions),
  );
  const signature = sign('sha256', der.encodeASN1(content), issuer.privateKey);
  const certificate = sequence(content, algorithm, new der.ASN1BitString(signature, signature.length * 8));
  const lines = Buffer.from(der.encodeASN1(certificate))
    .toString('base64')
    .replaceAll(/.{1,64}/g, '$&\n');
  return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
}

function extensionsFor(purpose: Purpose): readonly Value[] {
  const isAuthority = purpose.use === 'authority';
  // An authority may sign certificates, but none of further authorities: its path length is 0.
  const constraints = isAuthority ? sequence(new der.ASN1Boolean(true), new der.ASN1Integer(0n)) : sequence();
  const bit = usageBits[isAuthority ? 'keyCertSign' : 'digitalSignature'];
  const common = [
    extension('basicConstraints', constraints, { isCritical: true }),
    extension('keyUsage', new der.ASN1BitString(Uint8Array.of(0x80 >> bit), bit + 1), { isCritical: true }),
  ];
  const onlyFor = (use: 'clientAuth' | 'serverAuth'): Value => extension('extKeyUsage', sequence(oid(use)));
  if (purpose.use !== 'server') return isAuthority ? common : [...common, onlyFor('clientAuth')];

  const names = [...new Set(purpose.hosts)].map((host) => {
    const ip = ipBytesOf(host);
    return ip === undefined ? implicit('dnsName', Buffer.from(host)) : implicit('ipAddress', ip);
  });
  return [...common, onlyFor('serverAuth'), extension('subjectAltName', sequence(...names))];
}

function extension(id: keyof typeof ids, value: Value, { isCritical = false } = {}): Value {
  // DER omits a field that has its default value.
  const critical = isCritical ? [new der.ASN1Boolean(true)] : [];
  return sequence(oid(id), ...critical, new der.ASN1OctetString(der.encodeASN1(value)));
}

function nameOf({ name }: Party): Value {
  const attribute = sequence(oid('commonName'), new der.ASN1UTF8String(Buffer.from(name)));
  return sequence(new der.ASN1EncodableSet([attribute]));
}

function keyIdOf(party: Party): Uint8Array {
  return createHash('sha256').update(spkiOf(party)).digest().subarray(0, 20);
}

function spkiOf({ publicKey }: Party): Uint8Array {
  return publicKey.export({ type: 'spki', format: 'der' });
}

function sequence(...elements: Value[]): Value {
  return new der.ASN1EncodableSequence(elements);
}

function oid(id: keyof typeof ids): Value {
  return new der.ASN1ObjectIdentifier(der.encodeObjectIdentifier(ids[id]));
}

/** A field whose tag wraps a whole value. */
function explicit(field: keyof typeof tags, value: Value): Value {
  return new der.ASN1Value(der.ASN1Class.ContextSpecific, der.ASN1Form.Constructed, tags[field], der.encodeASN1(value));
}

/** A string of bytes whose tag replaces that of its type. */
function implicit(field: keyof typeof tags, bytes: Uint8Array): Value {
  return new der.ASN1Value(der.ASN1Class.ContextSpecific, der.ASN1Form.Primitive, tags[field], bytes);
}
