import { X509Certificate } from 'node:crypto';
import { expect, test } from 'vitest';
import { keyHolderTls } from '../src/index.ts';
import { authorityOf, fingerprintOf, serverNameOf } from '../src/internal.ts';

const keyOf = (byte: number) => new Uint8Array(32).fill(byte);
const [ours, again, other] = await Promise.all([authorityOf(keyOf(1)), authorityOf(keyOf(1)), authorityOf(keyOf(2))]);

test('a key always gives the same authority, because clients store its fingerprint', () => {
  expect(ours.fingerprint).toBe('45ee2269766452a476543c7d91c93e65cc22aad97635182aa6f5b2a5df16fb1e');
  expect(fingerprintOf(new X509Certificate(ours.certificate).publicKey)).toBe(ours.fingerprint);
});

test('another key gives an authority with another name, so that a client can trust both', () => {
  expect(new X509Certificate(other.certificate).subject).not.toBe(new X509Certificate(ours.certificate).subject);
});

test('the authority that one host derives verifies the certificate that another has issued', () => {
  const server = new X509Certificate(again.issueServer([]).cert);
  const verifies = ({ certificate }: typeof ours) => {
    const authority = new X509Certificate(certificate);
    return [server.checkIssued(authority), server.verify(authority.publicKey)];
  };
  expect(verifies(ours)).toEqual([true, true]);
  expect(verifies(other)).toEqual([false, false]);
});

test('the certificate of a server is for its hosts, and for the name of its authority', () => {
  const server = new X509Certificate(ours.issueServer(['server1', '*.s3.example', '10.0.0.1', '2001:db8::5']).cert);
  const names = ['server1', 'photos.s3.example', serverNameOf(ours.fingerprint)];
  expect([...names, 'server2', serverNameOf(other.fingerprint)].filter((name) => server.checkHost(name))).toEqual(
    names,
  );
  expect(['10.0.0.1', '2001:db8::5', '10.0.0.2'].filter((ip) => server.checkIP(ip))).toEqual([
    '10.0.0.1',
    '2001:db8::5',
  ]);
});

test('only the authority may sign certificates, and none of further authorities', () => {
  const hexOf = (pem: string) => new X509Certificate(pem).raw.toString('hex');
  // The critical extensions basicConstraints and keyUsage, in DER.
  const ofAuthority = '30120603551d130101ff040830060101ff020100300e0603551d0f0101ff040403020204';
  const ofOthers = '300c0603551d130101ff04023000300e0603551d0f0101ff040403020780';
  expect(hexOf(ours.certificate)).toContain(ofAuthority);
  expect(hexOf(ours.issueClient().cert)).toContain(ofOthers);
  expect(hexOf(ours.issueServer([]).cert)).toContain(ofOthers);
});

test('certificates are valid whatever the clock says', () => {
  for (const pem of [ours.certificate, ours.issueServer([]).cert, ours.issueClient().cert]) {
    const { validFrom, validTo } = new X509Certificate(pem);
    expect([Date.parse(validFrom), new Date(validTo).getUTCFullYear()]).toEqual([0, 9999]);
  }
});

test('only the certificate of a client of the same authority proves that its holder has the key', () => {
  const proves = (pem: string) => ours.isOfKeyHolder(new X509Certificate(pem));
  expect(proves(again.issueClient().cert)).toBe(true);
  expect([other.issueClient().cert, ours.issueServer([]).cert, ours.certificate].filter(proves)).toEqual([]);
});

test('the text of a key file is refused as a key, because it would give another authority', async () => {
  const text = Buffer.from(keyOf(1)).toString('base64');
  await expect(keyHolderTls(text as never)).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(keyHolderTls(Buffer.from(text))).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
});
