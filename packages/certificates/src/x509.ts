// Builds and signs the three kinds of certificate that an `Authority` issues. The structures are those of RFC 5280,
// sections 4.1 and 4.2.1, encoded in DER (ITU-T X.690). Every command with a key issues two certificates, so the file
// has its own small encoder, which is quicker to load than a library: see docs/adr/0039-code-that-we-write-ourselves.md.
import { createHash, randomBytes, sign, type KeyObject } from 'node:crypto';
import { ipBytesOf } from '@grp/core/internal';

/** The subject or the issuer of a certificate. */
export interface Party {
  readonly name: string;
  readonly publicKey: KeyObject;
}

/** What a certificate may be used for. */
export type Purpose =
  | { readonly use: 'authority' | 'client' }
  | { readonly use: 'server'; readonly hosts: readonly string[] };

/** An ASN.1 value in DER, with its tag and length. */
type Value = Uint8Array;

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
/** The first byte of each kind of value. */
const tags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectIdentifier: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  // These fields have an implicit tag, which replaces that of their type: 0x80 plus the number of the field.
  keyIdentifier: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  // These fields have an explicit tag, which wraps a whole value: 0xa0 plus the number of the field.
  version: 0xa0,
  extensions: 0xa3,
} as const;
/** The positions of bits in the extension `keyUsage`. */
const usageBits = { digitalSignature: 0, keyCertSign: 5 } as const;
const version3 = 2;
const booleanTrue: Value = encode('boolean', Uint8Array.of(0xff));

/** Returns the signed certificate in PEM format. */
export function signCertificate(
  subject: Party,
  issuer: Party & { readonly privateKey: KeyObject },
  purpose: Purpose,
): string {
  const algorithm = sequence(oid('ecdsaWithSha256'));
  // DER requires the shortest form of an integer. The leading 1 ensures that, and keeps the number positive.
  const serialNumber = encode('integer', Uint8Array.of(1), randomBytes(15));
  // Certificates are valid at all times, so that neither a long uptime nor a wrong clock can stop a cluster. An expiry
  // would protect nothing, because a key holder can always issue a new certificate. Removing the key revokes them all.
  // Apple accepts such a long validity only if it begins before July 2019.
  const validity = sequence(
    encode('utcTime', Buffer.from('700101000000Z')),
    encode('generalizedTime', Buffer.from('99991231235959Z')),
  );
  const extensions = sequence(
    extension('subjectKeyIdentifier', encode('octetString', keyIdOf(subject))),
    extension('authorityKeyIdentifier', sequence(encode('keyIdentifier', keyIdOf(issuer)))),
    ...extensionsFor(purpose),
  );
  const content = sequence(
    encode('version', encode('integer', Uint8Array.of(version3))),
    serialNumber,
    algorithm,
    nameOf(issuer),
    validity,
    nameOf(subject),
    spkiOf(subject),
    encode('extensions', extensions),
  );
  const signature = sign('sha256', content, issuer.privateKey);
  const certificate = sequence(content, algorithm, bitString(signature, 0));
  const lines = Buffer.from(certificate)
    .toString('base64')
    .replaceAll(/.{1,64}/g, '$&\n');
  return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
}

function extensionsFor(purpose: Purpose): readonly Value[] {
  const isAuthority = purpose.use === 'authority';
  // An authority may sign certificates, but none of further authorities: its path length is 0.
  const constraints = isAuthority ? sequence(booleanTrue, encode('integer', Uint8Array.of(0))) : sequence();
  const bit = usageBits[isAuthority ? 'keyCertSign' : 'digitalSignature'];
  const common = [
    extension('basicConstraints', constraints, { isCritical: true }),
    extension('keyUsage', bitString(Uint8Array.of(0x80 >> bit), 7 - bit), { isCritical: true }),
  ];
  const onlyFor = (use: 'clientAuth' | 'serverAuth'): Value => extension('extKeyUsage', sequence(oid(use)));
  if (purpose.use !== 'server') return isAuthority ? common : [...common, onlyFor('clientAuth')];

  const names = [...new Set(purpose.hosts)].map((host) => {
    const ip = ipBytesOf(host);
    return ip === undefined ? encode('dnsName', Buffer.from(host)) : encode('ipAddress', ip);
  });
  return [...common, onlyFor('serverAuth'), extension('subjectAltName', sequence(...names))];
}

function extension(id: keyof typeof ids, value: Value, { isCritical = false } = {}): Value {
  // DER omits a field that has its default value.
  const critical = isCritical ? [booleanTrue] : [];
  return sequence(oid(id), ...critical, encode('octetString', value));
}

function nameOf({ name }: Party): Value {
  const attribute = sequence(oid('commonName'), encode('utf8String', Buffer.from(name)));
  return sequence(encode('set', attribute));
}

function keyIdOf(party: Party): Uint8Array {
  return createHash('sha256').update(spkiOf(party)).digest().subarray(0, 20);
}

function spkiOf({ publicKey }: Party): Uint8Array {
  return publicKey.export({ type: 'spki', format: 'der' });
}

function sequence(...elements: readonly Value[]): Value {
  return encode('sequence', ...elements);
}

/** `unusedBits` is the number of bits at the end of the last byte that are not part of the string. */
function bitString(bytes: Uint8Array, unusedBits: number): Value {
  return encode('bitString', Uint8Array.of(unusedBits), bytes);
}

function oid(id: keyof typeof ids): Value {
  const [first, second, ...rest] = ids[id].split('.').map(Number) as [number, number, ...number[]];
  // The first two numbers are combined. Each number is written in base 128, with the top bit set in all but its last byte.
  const bytes = [first * 40 + second, ...rest].flatMap((number) =>
    digitsOf(number, 128).map((digit, index, digits) => (index < digits.length - 1 ? 0x80 | digit : digit)),
  );
  return encode('objectIdentifier', Uint8Array.from(bytes));
}

/** Encodes a value as its tag, the length of its content, and the content, which is the concatenation of `parts`. */
function encode(tag: keyof typeof tags, ...parts: readonly Uint8Array[]): Value {
  const content = Buffer.concat(parts);
  const length = digitsOf(content.length, 256);
  // A length of 128 or more is preceded by a byte that says how many bytes the length takes.
  const prefix = content.length < 128 ? [] : [0x80 | length.length];
  return Buffer.concat([Uint8Array.of(tags[tag], ...prefix, ...length), content]);
}

/** Returns the digits of a number in this base, with the most significant digit first. */
function digitsOf(number: number, base: number): readonly number[] {
  return number < base ? [number] : [...digitsOf(Math.floor(number / base), base), number % base];
}
