// Decides which clients may use a port without TLS. That depends on the node's secrets:
//
//   node has               from loopback    from other hosts
//   no key, no `tlsCert`   plain            plain (needs `insecure`)
//   `tlsCert` only         TLS              TLS
//   a key                  either           TLS (either with `insecure`, unless it also has `tlsCert`)
//   `tlsClientCa`          TLS              TLS
//
// On a node with a key, a port such as the HTTP API can make an exception for health probes (`servesProbes`).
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

export function plainPolicy({ keyring, tls, isInsecure }: ResolvedOptions, how: ListenerOptions): PlainPolicy {
  // A port behind a proxy gets no certificate from the key.
  const usesKey = keyring !== undefined && how.isBehindProxy !== true;
  if (!usesKey) return { requests: tls === undefined ? 'anywhere' : 'nowhere', probes: 'nowhere' };

  // A client without TLS would get around the client CA, even if it is only a proxy on this machine.
  const needsClientCertificate = tls?.ca !== undefined && how.asksCertificate !== false;
  const servesProbes = how.servesProbes === true;
  if (needsClientCertificate) return { requests: 'nowhere', probes: servesProbes ? 'loopback' : 'nowhere' };
  return {
    requests: isInsecure && tls === undefined ? 'anywhere' : 'loopback',
    probes: servesProbes ? 'anywhere' : 'nowhere',
  };
}

export function isFrom(origins: Origins, host: string): boolean {
  return origins === 'anywhere' || (origins === 'loopback' && isLoopback(host));
}
