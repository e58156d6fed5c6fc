// A tracker beyond loopback. The address 0.0.0.0 counts as such, but reaches this test's own tracker.
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { once } from 'node:events';
import { authorityOf } from '@grp/certificates/internal';
import { parseAddress } from '@grp/core/internal';
import { testCertificate as cert, testKey as key } from '@grp/testkit/certificate';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { openTracker, openTrackerClient, type OpenTrackerClientOptions } from '../src/nodejs/open.ts';
import { portSecurity } from '../src/nodejs/port-security.ts';

const [oldKey, newKey] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
const unknown = 'ab'.repeat(32);

async function outcome(tracker: string, options: Partial<OpenTrackerClientOptions>): Promise<string> {
  try {
    await (await openTrackerClient({ tracker, nick: 'ann', ...options })).close();
    return 'in';
  } catch (cause) {
    return (cause as { readonly code: string }).code;
  }
}

test('a tracker beyond loopback needs a key, a certificate or insecure, and otherwise leaves its directory alone', async () => {
  const dataDir = join(await temporaryFolder(), 'data');
  await expect(openTracker({ bind: '0.0.0.0:0', dataDir })).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  expect(existsSync(dataDir)).toBe(false);
  for (const options of [{ keys: [oldKey] }, { tls: { cert, key } }, { insecure: true }]) {
    await (await openTracker({ bind: '0.0.0.0:0', ...options })).close();
  }
  await expect(openTracker({ bind: '127.0.0.1:0', tlsNames: ['a.test'] })).rejects.toThrow('tlsNames');
});

test('a client without TLS keeps to loopback, unless it is insecure', async () => {
  await using tracker = await openTracker({ bind: '127.0.0.1:0' });
  const remote = tracker.address.replace('127.0.0.1', '0.0.0.0');
  expect(await outcome(remote, {})).toBe('SECRET_UNENCRYPTED');
  expect(tracker.metrics().health.counts['connections']).toBe(0);
  expect(await outcome(remote, { insecure: true })).toBe('in');
});

test('clients trust a derived certificate by a fingerprint or by its authority, even beside an own certificate', async () => {
  await using tracker = await openTracker({ bind: '127.0.0.1:0', keys: [oldKey, newKey], tlsNames: ['tea.test'] });
  await using both = await openTracker({ bind: '127.0.0.1:0', keys: [oldKey], tls: { cert, key } });
  const [first = '', second = ''] = tracker.fingerprints;
  const { certificate: ca } = await authorityOf(oldKey);
  expect(await outcome(tracker.address, { tls: { fingerprints: [second] } })).toBe('in');
  expect(await outcome(tracker.address, { tls: { ca } })).toBe('in');
  expect(await outcome(tracker.address, { tls: { ca, servername: 'tea.test' } })).toBe('in');
  expect(await outcome(both.address, { tls: { fingerprints: [unknown, first] } })).toBe('in');
  expect(await outcome(both.address, { tls: { ca: cert } })).toBe('in');
  expect(await outcome(tracker.address, { tls: { fingerprints: [unknown] }, timeoutMs: 500 })).toBe('TRACKER_LOST');
  expect(await outcome(tracker.address, { tls: { fingerprints: [first], ca } })).toBe('ARGUMENT_INVALID');
});

test('loopback may stay plain, even a client that waits for the greeting', async () => {
  await using tracker = await openTracker({ bind: '127.0.0.1:0', keys: [oldKey] });
  expect(await outcome(tracker.address, {})).toBe('in');
  const silent = connect(parseAddress(tracker.address));
  expect(String(await once(silent, 'data'))).toContain('greeting');
  silent.destroy();
});

test.each([
  ['a key', { keys: [oldKey] }, [true, false]],
  ['a key and insecure', { keys: [oldKey], insecure: true }, [true, true]],
  ['a key, a certificate and insecure', { keys: [oldKey], tls: { cert, key }, insecure: true }, [true, false]],
  ['only a certificate', { tls: { cert, key } }, [false, false]],
  ['a client CA', { keys: [oldKey], tls: { cert, key, clientCa: cert } }, [false, false]],
])('who may stay plain with %s', async (_, options, expected) => {
  const network = { self: '127.0.0.1:1', bound: '127.0.0.1:1' } as Parameters<typeof portSecurity>[0];
  const { server } = await portSecurity(network, options);
  expect(['127.0.0.1', '192.0.2.1'].map((host) => server?.acceptsPlain(host))).toEqual(expected);
});
