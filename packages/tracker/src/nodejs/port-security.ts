// Decides which certificate the port of `openTracker` presents, and who may connect without TLS. These are the rules of
// a node's ports for clients, for a tracker that runs without a node.
import { hostname } from 'node:os';
import { authorityOf, serverNameOf } from '@grp/certificates/internal';
import { checkValue, is, isInsecure, isLoopback, parseAddress, requireProtection } from '@grp/core/internal';
import type { Network } from '@grp/transport-udp';
import { interfaceAddresses, isWildcard, keyringOf } from '@grp/transport-udp/internal';
import { serverContext, type ServerSide, type TlsServerOptions } from './tls-streams.ts';

interface PortOptions {
  readonly tls?: TlsServerOptions | undefined;
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  readonly tlsNames?: readonly string[] | undefined;
  readonly insecure?: boolean | undefined;
}

const hint = 'Pass the option keyFile or tls. On a network that you trust, pass insecure: true.';

/**
 * `server` is undefined for a tracker with neither a key nor a certificate.
 * @throws GrpError PORT_UNPROTECTED, KEY_SIZE
 */
export async function portSecurity(
  network: Pick<Network, 'self' | 'bound'>,
  { tls, keys: givenKeys, tlsNames = [], insecure }: PortOptions,
): Promise<{ readonly server: ServerSide | undefined; readonly fingerprints: readonly string[] }> {
  const keys = keyringOf(givenKeys)?.keys() ?? [];
  const needsKeys = is.such('left out unless keys is given', () => tlsNames.length === 0 || keys.length > 0);
  checkValue('openTracker', 'tlsNames', tlsNames, needsKeys);
  const isProtected = keys.length > 0 || tls !== undefined;
  requireProtection({ address: network.bound, isProtected, insecure, what: 'the tracker', hint });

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

  const isOpenToAll = isInsecure(insecure) && tls === undefined;
  const server: ServerSide = {
    contextFor: (servername = '') => derived.get(servername) ?? usual,
    mutual: tls?.clientCa === undefined ? undefined : tls,
    // A plain connection has no client certificate, so it would bypass `clientCa`.
    acceptsPlain: (host) => keys.length > 0 && tls?.clientCa === undefined && (isLoopback(host) || isOpenToAll),
  };
  return { server, fingerprints };
}

/** Returns the names and addresses at which clients can reach the tracker. */
function hostsOf({ self, bound }: Pick<Network, 'self' | 'bound'>): readonly string[] {
  const { host } = parseAddress(bound);
  return ['localhost', hostname(), parseAddress(self).host, ...(isWildcard(host) ? interfaceAddresses() : [host])];
}
