// Builds and signs the three kinds of certificate that an `Authority` issues, following RFC 5280.
import { createHash, randomBytes, sign, X509Certificate, type KeyObject } from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';

/** The subject or the issuer of a certificate. */
export interface Party {
  readonly name: string;
  readonly publicKey: KeyObject;
}

/** What a certificate may be used for. */
export type Purpose =
  | { readonly use: 'authority' | 'client' }
  | { readonly use: 'server'; readonly hosts: readonly string[] };

/**
 * Certificates are valid at all times, so that neither a long uptime nor a wrong clock can stop a cluster. An expiry
 * would protect nothing, because a key holder can always issue a new certificate. Removing the key revokes them all.
 */
const validity = { notBefore: new Date('1970-01-01T00:00:00Z'), notAfter: new Date('9999-12-31T23:59:59Z') };
const ecdsaWithSha256 = '1.2.840.10045.4.3.2';
const commonName = '2.5.4.3';

/** Returns the signed certificate in PEM format. */
export function signCertificate(
  subject: Party,
  issuer: Party & { readonly privateKey: KeyObject },
  purpose: Purpose,
): string {
  const algorithm = new x509.AlgorithmIdentifier({ algorithm: ecdsaWithSha256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: Uint8Array.of(1, ...randomBytes(15)).buffer, // The first byte keeps the number positive.
    signature: algorithm,
    issuer: nameOf(issuer),
    validity: new x509.Validity(validity),
    subject: nameOf(subject),
    subjectPublicKeyInfo: AsnConvert.parse(derOf(subject), x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([
      extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(subject))),
      extension(
        x509.id_ce_authorityKeyIdentifier,
        new x509.AuthorityKeyIdentifier({ keyIdentifier: new x509.KeyIdentifier(keyIdOf(issuer)) }),
      ),
      ...extensionsFor(purpose),
    ]),
  });
  const signature = sign('sha256', new Uint8Array(AsnConvert.serialize(tbsCertificate)), issuer.privateKey);
  const signatureValue = Uint8Array.from(signature).buffer;
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm: algorithm, signatureValue });
  return new X509Certificate(new Uint8Array(AsnConvert.serialize(certificate))).toString();
}

function extensionsFor(purpose: Purpose): readonly x509.Extension[] {
  const isAuthority = purpose.use === 'authority';
  const constraints = new x509.BasicConstraints(isAuthority ? { cA: true, pathLenConstraint: 0 } : {});
  const usage = new x509.KeyUsage(isAuthority ? x509.KeyUsageFlags.keyCertSign : x509.KeyUsageFlags.digitalSignature);
  const common = [
    extension(x509.id_ce_basicConstraints, constraints, { critical: true }),
    extension(x509.id_ce_keyUsage, usage, { critical: true }),
  ];
  const onlyFor = (use: string): x509.Extension => extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([use]));
  if (purpose.use !== 'server') return isAuthority ? common : [...common, onlyFor(x509.id_kp_clientAuth)];

  const names = [...new Set(purpose.hosts)].map(
    (host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host }),
  );
  const alternativeNames = extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names));
  return [...common, onlyFor(x509.id_kp_serverAuth), alternativeNames];
}

function extension(extnID: string, value: object, { critical = false } = {}): x509.Extension {
  return new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}

function nameOf({ name }: Party): x509.Name {
  const value = new x509.AttributeValue({ utf8String: name });
  const attribute = new x509.AttributeTypeAndValue({ type: commonName, value });
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
}

function keyIdOf(party: Party): Uint8Array {
  return createHash('sha256').update(derOf(party)).digest().subarray(0, 20);
}

function derOf({ publicKey }: Party): Uint8Array {
  return publicKey.export({ type: 'spki', format: 'der' });
}
