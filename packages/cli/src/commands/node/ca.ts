// The command `grp node ca`, which prints the certificate authorities that a cluster derives from its keys.
import { nodeApi } from '@grp/node/api';
import type { ResponseOf } from '../../client/http-client.ts';
import { command, GrpCommand } from '../../frame/base.ts';
import { toggle } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';

type CaDocument = ResponseOf<typeof nodeApi.ca>;

/** Returns what a node with the keys in this file would report. */
async function deriveAuthorities(keyFile: string): Promise<CaDocument> {
  const { readClusterKeys } = await import('../../client/keys.ts');
  const { authorityOf } = await import('@grp/certificates/internal');
  const derived = await Promise.all((await readClusterKeys(keyFile)).map((key) => authorityOf(key)));
  const authorities = derived.map(({ fingerprint, certificate }) => ({ fingerprint, certificate }));
  return document('grp.node.ca/1', { authorities });
}

export const NodeCa = command(GrpCommand, {
  summary: "Print the cluster's CA certificate, for curl and other clients",
  description: `A node with a cluster key issues its own TLS certificate, from a certificate authority (CA) that it derives from the key. Programs such as curl, etcdctl, S3 clients and Prometheus need this CA to trust the nodes. It is not secret, and gives no access.
The command prints one certificate, in PEM, for each key that the node has installed. During a key rotation, there are two. With --key-file and without --node, it asks no node, and prints one for each key in that file.`,
  examples: {
    "On a node's host": 'grp node ca > ca.pem',
    'From the key, without a running node': 'grp node ca --key-file cluster.key > ca.pem',
    'From a node on another host': 'grp node ca --node server1 --key-file cluster.key > ca.pem',
  },
  flags: { fingerprint: toggle('print only the fingerprints, for --fingerprint of "grp chat" and "grp messenger"') },
  oneNode: false,
  onlyPrints: true,
  async run({ flags }) {
    const offlineFile = this.isTyped('key-file') && !this.isTyped('node') ? flags['key-file'] : undefined;
    const response =
      offlineFile === undefined ? await this.request(nodeApi.ca, {}, flags) : await deriveAuthorities(offlineFile);
    const { authorities } = response;
    return this.show(response, () =>
      flags.fingerprint
        ? authorities.map(({ fingerprint }) => fingerprint).join(',')
        : authorities.map(({ certificate }) => certificate.trimEnd()).join('\n'),
    );
  },
});
