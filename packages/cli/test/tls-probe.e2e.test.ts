import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { probeRefusal } from '../src/client/tls.ts';

test('a server that demands a certificate says so, and one that is content says nothing', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'grp-probe-'));
  const [keyFile, certFile] = [join(folder, 'key.pem'), join(folder, 'cert.pem')];
  const subject = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=IP:127.0.0.1', '-days', '2'];
  const curve = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  execFileSync('openssl', ['req', '-x509', ...curve, '-keyout', keyFile, '-out', certFile, ...subject], {
    stdio: 'ignore',
  });
  const [key, cert] = [readFileSync(keyFile, 'utf8'), readFileSync(certFile, 'utf8')];
  const server = createServer({
    key,
    cert,
    ca: cert,
    requestCert: true,
    rejectUnauthorized: true,
    ALPNProtocols: ['h2'],
  });
  server.on('tlsClientError', () => {});
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const place = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  expect(await probeRefusal(place, { ca: cert })).toMatchObject({
    reason: expect.stringContaining('wants a certificate'),
  });
  expect(await probeRefusal(place, { ca: cert, cert, key })).toBeUndefined();
  expect(await probeRefusal(place, {})).toMatchObject({ reason: 'its certificate is not trusted' });
});
