import { causeText, formatAddress, tryParseAddress, type Address, type Logger, type NodeId } from '@grp/core';
import { portOfRole } from '../network/ports.ts';

/** A node of the cluster, as the membership knows it. */
export interface ClusterMember {
  readonly id: NodeId;
  readonly name: string;
  /** Its base address. */
  readonly address: Address;
  readonly status: 'alive' | 'suspect' | 'down' | 'left';
  /** The tag `ports` has the ports of its roles. */
  readonly tags: Readonly<Record<string, string>>;
  /** In Unix ms, by its own clock. */
  readonly startedAt: number | undefined;
}

/** Knows which nodes belong to the cluster, and which of them run. One role of a host can provide it. */
export interface Membership {
  readonly self: ClusterMember;
  /** With this node. */
  members(): readonly ClusterMember[];
  setTags(tags: Readonly<Record<string, string>>): void;
  /** Removes a member that is down or has left from the lists of all members. */
  forget?(name: string): void;
}

/** The base port of an address without a port. */
export const defaultPort = 7_946;

/**
 * Whether a node accepts a seed. `srv:` stands for SRV records, which are looked up during the join. A port alone fails
 * there, too, because the node may join through its other seeds or the members that it remembers.
 */
export function isSeed(seed: string): boolean {
  const name = seed.replace(/^srv:/, '');
  return /^\d+$/.test(name) || tryParseAddress(name, defaultPort) !== undefined;
}

/** The members that run, as far as this node knows. */
export function livingMembers(membership: Membership): readonly ClusterMember[] {
  return membership.members().filter(({ status }) => status === 'alive' || status === 'suspect');
}

/** The address of a member's role. Undefined: it does not have this role. */
export function addressOfRole({ address, tags }: ClusterMember, role: string): Address | undefined {
  const port = portOfRole(tags['ports'], role);
  const host = tryParseAddress(address)?.host;
  return port === undefined || host === undefined ? undefined : formatAddress(host, port);
}

/** The addresses of a role of the other live nodes, by name. The node that started first comes first. */
export function addressesOfRole(membership: Membership | undefined, role: string): ReadonlyMap<string, Address> {
  const others =
    membership === undefined ? [] : livingMembers(membership).filter(({ id }) => id !== membership.self.id);
  const sorted = others.toSorted((one, other) => (one.startedAt ?? 0) - (other.startedAt ?? 0));
  return new Map(
    sorted.flatMap((member) => {
      const address = addressOfRole(member, role);
      return address === undefined ? [] : [[member.name, address] as const];
    }),
  );
}

/** Adds a port to the tag `ports`, so that other nodes find it. */
export function announcePort(membership: Membership, name: string, port: number, logger: Logger): void {
  const { tags } = membership.self;
  try {
    membership.setTags({ ...tags, ports: [tags['ports'] ?? [], `${name}:${port}`].flat().join(',') });
  } catch (cause) {
    // The tags of this member are too long. Then the consoles of other nodes cannot show this one.
    logger.log('warn', 'node.http-unannounced', { message: causeText(cause) });
  }
}

/** The tag with the DNS name that a member's certificate has. */
const tlsNameTag = 'tls-name';

/** Tells the other nodes under which name TLS clients reach this one. */
export function announceTlsName(membership: Membership, name: string | undefined, logger: Logger): void {
  const { [tlsNameTag]: before, ...tags } = membership.self.tags;
  if (before === name) return;
  try {
    membership.setTags(name === undefined ? tags : { ...tags, [tlsNameTag]: name });
  } catch (cause) {
    // The tags of this member are too long. Then the web page of other nodes uses its IP address.
    logger.log('warn', 'node.name-unannounced', { message: causeText(cause) });
  }
}

/** Undefined: the member has announced no valid name. */
export function parseTlsName(tags: Readonly<Record<string, string>>): string | undefined {
  return /^[\w.-]{1,253}$/.exec(tags[tlsNameTag] ?? '')?.[0];
}
