// The secrets with which benchmarks encrypt: a cluster key for grp, and a certificate for servers that need one, such as
// etcd and NATS. Both are published here, so use them only on loopback.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Keyring, systemRandom } from '@grp/core';
import { nodeAead } from '@grp/transport-udp';
import { testCertificate, testKey } from '../certificate.ts';

/** The options of `tls.connect` for a client, in PEM format, so that they can be part of a plan. */
export interface ClientTls {
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
  readonly servername?: string;
}

export const clusterKey = new Uint8Array(32).fill(7);

export function newKeyring(): Keyring {
  return new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [clusterKey] });
}

/** Writes the cluster key into `folder`, and returns the path of its file. */
export function writeKeyFile(folder: string): string {
  const file = join(folder, 'cluster.key');
  writeFileSync(file, Buffer.from(clusterKey).toString('base64'), { mode: 0o600 });
  return file;
}

/**
 * One self-signed certificate is the CA, and also identifies all servers and clients. Like the certificates that grp
 * derives from its key, it uses the curve P-256.
 */
export const mutualTls = { ca: testCertificate, cert: testCertificate, key: testKey } as const satisfies ClientTls;

/** Writes the certificate and private key of `mutualTls` into `folder`, and returns their paths. */
export function writeCertificate(folder: string): { readonly cert: string; readonly key: string } {
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
  writeFileSync(files.cert, mutualTls.cert);
  writeFileSync(files.key, mutualTls.key, { mode: 0o600 });
  return files;
}
