// Tells where a node's peers are before it has met any. Two options name them: `seeds`, the addresses through which the
// node joins, and `cluster`, the Raft servers in the cluster file.
import { isIP } from 'node:net';
import { tryParseAddress } from '@grp/core/internal';
import type { ResolvedOptions } from '../options/options.ts';
import { defaultPort } from '../roles/membership.ts';
import type { HostParts } from './ports.ts';

/** The hosts that the options name: the seeds, and the servers in the cluster file. */
export interface NamedPeers {
  /** Returns the IP addresses of all these hosts. Names that do not resolve are left out. */
  readonly resolved: () => Promise<readonly string[]>;
  /** The hosts of the seeds that were given as IP addresses, and so need no lookup. */
  readonly numeric: readonly string[];
  readonly hasUnresolvedSeed: () => Promise<boolean>;
}

/** Collects the hosts that the options name. The seeds are looked up at most once, and only when needed. */
export function namedPeers(
  { seeds, cluster }: Pick<ResolvedOptions, 'seeds' | 'cluster'>,
  parts: Pick<HostParts, 'resolveSeeds'>,
): NamedPeers {
  const hostsOf = (addresses: readonly string[]): string[] =>
    // The default port 1 is arbitrary. It only lets an address without a port be parsed.
    addresses.flatMap((address) => tryParseAddress(address, 1)?.host ?? []).filter((host) => isIP(host) !== 0);
  let lookup: ReturnType<HostParts['resolveSeeds']> | undefined;
  const lookUpSeeds = () => (lookup ??= parts.resolveSeeds(seeds, { defaultPort }));
  return {
    numeric: hostsOf(seeds),
    resolved: async () =>
      hostsOf([...(seeds.length > 0 ? (await lookUpSeeds()).addresses : []), ...cluster.map(({ peer }) => peer)]),
    hasUnresolvedSeed: async () => seeds.length > 0 && (await lookUpSeeds()).failures.length > 0,
  };
}
