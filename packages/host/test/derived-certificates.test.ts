import { X509Certificate } from 'node:crypto';
import { Keyring, systemRandom } from '@grp/core';
import { nodeAead } from '@grp/transport-udp';
import { expect, test, vi } from 'vitest';
import { DerivedCertificates } from '../src/clients/derived-certificates.ts';

test('a certificate follows the addresses of the machine, and is issued again only for a new one', async () => {
  const keyring = new Keyring({ keys: [new Uint8Array(32)], aead: nodeAead(), random: systemRandom() });
  const onChange = vi.fn<() => void>();
  const addresses = ['10.0.0.5'];
  const derived = new DerivedCertificates(keyring, [], onChange, () => addresses);
  await derived.load();
  const covers = (address: string) => new X509Certificate(derived.all()[0]?.server.cert ?? '').checkIP(address);

  for (const address of ['10.0.0.5', '127.0.0.9', '10.8.0.2']) derived.reachedAt(address);
  expect([covers('10.8.0.2'), onChange.mock.calls.length]).toEqual([undefined, 1]);

  addresses.push('10.8.0.2');
  derived.reachedAt('10.8.0.2');
  derived.reachedAt('10.8.0.2');
  expect([covers('10.8.0.2'), covers('10.0.0.5'), onChange.mock.calls.length]).toEqual(['10.8.0.2', '10.0.0.5', 2]);
});
