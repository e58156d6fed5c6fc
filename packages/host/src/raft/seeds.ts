// Tells the `Founder` of `@grp/raft` who is behind an entry of `--join`. An empty node creates a Raft group only when
// every entry has answered, because a silent host may have the data. One current address of a name is enough: in
// Kubernetes, the name of a service also stands for pods that have gone or have not started.
import { formatAddress, type Address } from '@grp/core';
import { isLoopback, parseAddress } from '@grp/core/internal';
import { isOwnHost, isWildcard } from '@grp/transport-udp/internal';
import { raftPort } from '../network/ports.ts';
import type { RaftContext } from '../options/options.ts';
import { addressesOfRole, addressOfRole, defaultPort, livingMembers } from '../roles/membership.ts';

type SeedContext = Pick<RaftContext, 'options' | 'parts' | 'network' | 'membership' | 'seedAliases'>;

/** Looks up one entry of `--join`. See `FounderPorts.seeds` for the result. */
export async function locateSeed(context: SeedContext, entry: string): Promise<readonly (readonly string[])[]> {
  const found = await context.parts.resolveSeeds([entry], { defaultPort }).catch(() => undefined);
  return (found?.addresses ?? []).flatMap((address) => raftPortsBehind(context, address));
}

function raftPortsBehind(context: SeedContext, address: Address): readonly (readonly string[])[] {
  const { membership, seedAliases } = context;
  if (isThisNode(context, address)) return [[]];

  const member = membership && livingMembers(membership).find((one) => one.address === address);
  if (member !== undefined) {
    // A member without a Raft port has no group, so it is enough that it runs.
    const raft = addressOfRole(member, 'raft');
    return [raft === undefined ? [] : [raft]];
  }

  // A node that does not run the membership protocol has its Raft port at the usual offset.
  const { host, port } = parseAddress(address);
  const usual = [formatAddress(host, port + raftPort.offset)];
  // We don't know which member is behind an alias, such as a load balancer, so all of them can answer in its place.
  return seedAliases.has(address) ? [usual, [...addressesOfRole(membership, 'raft').values()]] : [usual];
}

function isThisNode({ options: { base }, network, membership }: SeedContext, address: Address): boolean {
  const { host, port } = parseAddress(address);
  if (address === membership?.self.address || formatAddress(host, port + raftPort.offset) === network.self) return true;
  if (port !== base.port) return false;
  if (isWildcard(base.host)) return isOwnHost(host);
  // Debian resolves the host's own name to 127.0.1.1, where a node that is bound to its real address does not listen.
  return host === base.host || (isLoopback(host) && !isLoopback(base.host));
}
