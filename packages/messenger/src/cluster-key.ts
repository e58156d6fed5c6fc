// Keeps the cluster key from being used as a channel's key, which every member gets.
import { X509Certificate } from 'node:crypto';
import { authorityOf, fingerprintOf } from '@grp/certificates/internal';
import type { TlsClientOptions } from '@grp/tracker';
import { messengerError } from './errors.ts';

/**
 * Refuses a key from which one of the authorities that `tls` trusts is derived.
 * @throws GrpError MESSENGER_CLUSTER_KEY
 */
export async function refuseClusterKey(
  keys: readonly Uint8Array[],
  { fingerprints = [], ca }: TlsClientOptions,
): Promise<void> {
  // `ca` may also be a buffer or a list.
  const certificates =
    [ca]
      .flat()
      .join('\n')
      .match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  const trusted = [...fingerprints, ...certificates.map((pem) => fingerprintOf(new X509Certificate(pem).publicKey))];
  if (trusted.length === 0) return;
  for (const key of keys) {
    if (trusted.includes((await authorityOf(key)).fingerprint)) throw messengerError('MESSENGER_CLUSTER_KEY');
  }
}
