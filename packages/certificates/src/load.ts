// Loads the encoder for certificates only when a process needs an authority, so that others start faster.
import { checkValue, is, keySizes, secret } from '@grp/core/internal';
import type { Authority, Credentials } from './authority.ts';
import { serverNameOf } from './fingerprint.ts';

const isKey = is.such(
  'a Uint8Array or Buffer of 16, 24 or 32 bytes',
  (value) => is.bytes.holds(value) && keySizes.includes((value as Uint8Array).length),
);

/** The options of `tls.connect` with which a client trusts its cluster, and proves that it has the cluster key. */
export interface KeyHolderTls extends Credentials {
  /** The certificate of the cluster's authority. */
  readonly ca: string;
  /** The name to ask for and to verify, whichever address the client connects to. */
  readonly servername: string;
}

/** Loads the encoder for certificates, and returns a synchronous function that derives a cluster key's authority. */
export async function loadDerivation(): Promise<(clusterKey: Uint8Array) => Authority> {
  const { Authority } = await import('./authority.ts');
  return (clusterKey) => new Authority(clusterKey);
}

/** Derives the authority of a cluster key. */
export async function authorityOf(clusterKey: Uint8Array): Promise<Authority> {
  return (await loadDerivation())(clusterKey);
}

/** Returns the TLS options of a client that has the key of this authority. */
export function keyHolderTlsOf(authority: Authority): KeyHolderTls {
  return { ...authority.issueClient(), ca: authority.certificate, servername: serverNameOf(authority.fingerprint) };
}

/** Returns the TLS options of a client that has this cluster key. */
export async function keyHolderTls(clusterKey: Uint8Array): Promise<KeyHolderTls> {
  checkValue('keyHolderTls', 'clusterKey', clusterKey, secret(isKey));
  return keyHolderTlsOf(await authorityOf(clusterKey));
}
