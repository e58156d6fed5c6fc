// The certificates in `golden` were issued by grp 0.10.0, whose encoder was an independent library. Outside clients
// such as browsers, curl and Java accept them, so the signed bytes must stay the same.
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { fingerprintOf, serverNameOf } from '../src/fingerprint.ts';
import { signCertificate, type Party, type Purpose } from '../src/x509.ts';

function readGolden(use: Purpose['use']): X509Certificate {
  return new X509Certificate(readFileSync(new URL(`golden/${use}.pem`, import.meta.url)));
}

function subjectOf({ subject, publicKey }: X509Certificate): Party {
  return { name: subject.replace('CN=', ''), publicKey };
}

/** Returns the signed part of a certificate in hexadecimal, with a placeholder for the random bytes of its serial number. */
function signedPartOf({ raw, serialNumber }: X509Certificate): string {
  // The certificate and its signed part both begin with four bytes, of which the last two are the length.
  const signed = raw.subarray(4, 8 + raw.readUInt16BE(6));
  return signed.toString('hex').replace(serialNumber.slice(-30).toLowerCase(), 'RANDOM');
}

const authority = subjectOf(readGolden('authority'));
// DER needs one more byte for a length from 128 on, and another from 256 on.
const longHosts = [127, 128, 255, 256].map((length) => 'h'.repeat(length));
const usualHosts = ['server1', '*.s3.example', '10.0.0.1', '2001:db8::5', 'server1'];
const hosts = [serverNameOf(fingerprintOf(authority.publicKey)), ...usualHosts, ...longHosts];

test.each<Purpose>([{ use: 'authority' }, { use: 'client' }, { use: 'server', hosts }])(
  'a certificate for the use $use has the same signed bytes as its golden file',
  (purpose) => {
    const golden = readGolden(purpose.use);
    // The private key affects only the signature.
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const issued = new X509Certificate(signCertificate(subjectOf(golden), { ...authority, privateKey }, purpose));
    expect(signedPartOf(issued)).toBe(signedPartOf(golden));
  },
);
