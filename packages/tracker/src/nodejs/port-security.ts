// Decides which certificate the port of `openTracker` presents, and who may connect without TLS. These are the rules of a
// node's ports for clients, for a tracker that runs without a node.
import { hostname, networkInterfaces } from 'node:os';
import { authorityOf, serverNameOf } from '@grp/certificates/internal';
import { isLoopback, parseAddress } from '@grp/core/internal';
import type { Network } from '@grp/transport-udp';
import { isWildcard } from '@grp/transport-udp/internal';
import { serverContext, type ServerSide, type TlsServerOptions } from './tls-streams.ts';

interface PortOptions {
  readonly tls: TlsServerOptions | undefined;
  readonly keys: readonly Uint8Array[];
  readonly tlsNames: readonly string[];
  readonly isInsecure: boolean;
}

/** `server` is undefined for a tracker with neither a key nor a certificate. */
export async function portSecurity(
  network: Pick<Network, 'self' | 'bound'>,
  { tls, keys, tlsNames, isInsecure }: PortOptions,
): Promise<{ readonly server: ServerSide | undefined; readonly fingerprints: readonly string[] }> {
  const authorities = await Promise.all(keys.map((key) => authorityOf(key)));
  const fingerprints = authorities.map(({ fingerprint }) => fingerprint);
  const derived = new Map(
    authorities.map((authority) => [
      serverNameOf(authority.fingerprint),
      serverContext({ ...authority.issueServer([...hostsOf(network), ...tlsNames]), clientCa: tls?.clientCa }),
    ]),
  );
  const [usual] = tls === undefined ? derived.values() : [serverContext(tls)];
  if (usual === undefined) return { server: undefined, fingerprints };

  const server: ServerSide = {
    contextFor: (servername = '') => derived.get(servername) ?? usual,
    mutual: tls?.clientCa === undefined ? undefined : tls,
    // A plain connection has no client certificate, so it would bypass `clientCa`.
    acceptsPlain: (host) =>
      keys.length > 0 && tls?.clientCa === undefined && (isLoopback(host) || (isInsecure && tls === undefined)),
  };
  return { server, fingerprints };
}

/** Returns the names and addresses at which clients can reach the tracker. */
function hostsOf({ self, bound }: Pick<Network, 'self' | 'bound'>): readonly string[] {
  const { host } = parseAddress(bound);
  const all = Object.values(networkInterfaces()).flatMap((entries = []) => entries.map(({ address }) => address));
  return ['localhost', hostname(), parseAddress(self).host, ...(isWildcard(host) ? all : [host])];
}
