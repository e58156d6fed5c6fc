// Turns the client's option `tls` into the gRPC credentials for each server.
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { tryParseAddress } from '@grp/core/internal';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { Security } from './channels.ts';

/** The certificates and the key for TLS connections, each as text in PEM format. */
export interface ChatClientTls {
  /** The certificate authorities to trust. Default: those that Node.js trusts. */
  readonly ca?: string | undefined;
  /** Certificate of the client, for servers that require one. */
  readonly cert?: string | undefined;
  /** Private key of the certificate. */
  readonly key?: string | undefined;
}

/** Returns a function that gives the credentials and channel options for a server. */
export function securityOf(tls?: ChatClientTls): (server: string) => Security {
  const credentials =
    tls === undefined
      ? ChannelCredentials.createInsecure()
      : ChannelCredentials.createSsl(bytes(tls.ca), bytes(tls.key), bytes(tls.cert));
  return (server) => {
    const host = tryParseAddress(server)?.host ?? '';
    if (tls === undefined || isIP(host) === 0) return { credentials };
    // grpc-js would send the IP address as the server name (SNI), which TLS forbids. So send a dummy name, and check
    // the certificate against the real address.
    return {
      credentials: ChannelCredentials.createSsl(bytes(tls.ca), bytes(tls.key), bytes(tls.cert), {
        checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
      }),
      options: { 'grpc.ssl_target_name_override': 'unnamed.invalid' },
    };
  };
}

function bytes(pem: string | undefined): Buffer | null {
  return pem === undefined ? null : Buffer.from(pem);
}
