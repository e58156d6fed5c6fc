// Decides which clients may use a port without TLS. That depends on the node's secrets:
//
//   node has               from loopback    from other hosts
//   no key, no `tlsCert`   plain            plain (needs `insecure`)
//   `tlsCert` only         TLS              TLS
//   a key                  either           TLS (either with `insecure`, unless it also has `tlsCert`)
//   `tlsClientCa`          TLS              TLS
//
// A port can deviate from the table through its `ListenerOptions`:
// - With `isBehindProxy`, it is treated as if the node had no key, and it does not need `insecure`.
// - With `asksCertificate: false`, as for S3, it is treated as if the node had no `tlsClientCa`.
// - With `servesProbes`, as for the HTTP API, further clients may send health probes if the node has a key.
import { isLoopback } from '@grp/core/internal';
import type { ListenerOptions, ResolvedOptions } from '../options/options.ts';

type Origins = 'anywhere' | 'loopback' | 'nowhere';

/** From where a port accepts connections without TLS. */
interface PlainPolicy {
  /** The clients that are fully served. */
  readonly requests: Origins;
  /** The further clients that may connect, but only to send health probes. */
  readonly probes: Origins;
}

/** Returns the policy of one port. It holds while the node runs, because a reload only replaces existing secrets. */
export function plainPolicy(
  { keyring, tls, clientCa, isInsecure }: ResolvedOptions,
  how: ListenerOptions,
): PlainPolicy {
  // A port behind a proxy gets no certificate from the key.
  const usesKey = keyring !== undefined && how.isBehindProxy !== true;
  if (!usesKey) return { requests: tls === undefined ? 'anywhere' : 'nowhere', probes: 'nowhere' };

  // A client without TLS would get around the client CA, even if it is only a proxy on this machine.
  const needsClientCertificate = clientCa !== undefined && how.asksCertificate !== false;
  const servesProbes = how.servesProbes === true;
  if (needsClientCertificate) return { requests: 'nowhere', probes: servesProbes ? 'loopback' : 'nowhere' };
  return {
    requests: isInsecure && tls === undefined ? 'anywhere' : 'loopback',
    probes: servesProbes ? 'anywhere' : 'nowhere',
  };
}

/** Whether a client at `host` is among these origins. */
export function isFrom(origins: Origins, host: string): boolean {
  return origins === 'anywhere' || (origins === 'loopback' && isLoopback(host));
}
