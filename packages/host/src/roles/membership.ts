// The host's view of who is in the cluster, independent of the protocol that provides it (normally the role swim).
//
// Each member has a base address and a few tags, which are strings that all other members can read. The helpers here
// use the tags to publish and look up the ports of a member's roles and the name in its TLS certificate.
import { formatAddress, type Address, type Logger, type NodeId } from '@grp/core';
import { causeText, tryParseAddress } from '@grp/core/internal';
import { portOfRole } from '../network/ports.ts';

/** A node of the cluster, as the membership knows it. */
export interface ClusterMember {
  readonly id: NodeId;
  readonly name: string;
  /** The member's host and base port. The ports of its roles are normally at fixed offsets from that port. */
  readonly address: Address;
  readonly status: 'alive' | 'suspect' | 'down' | 'left';
  /** The tag `ports` lists the ports of the member's roles, for example `http:7953,raft:7950`. */
  readonly tags: Readonly<Record<string, string>>;
  /** When the member started, in Unix ms by its own clock. */
  readonly startedAt: number | undefined;
}

/** Knows which nodes belong to the cluster, and which of them are running. One role of a host can provide it. */
export interface Membership {
  readonly self: ClusterMember;
  /** Returns all known members, including this node. */
  members(): readonly ClusterMember[];
  setTags(tags: Readonly<Record<string, string>>): void;
  /** Removes a member that is down or has left from the lists of all members. */
  forget?(name: string): void;
}

/** The base port that is assumed if an address has none. */
export const defaultPort = 7_946;

/**
 * Whether `seed` is acceptable as an address to join through. The prefix `srv:` stands for SRV records, which are
 * looked up during the join. A bare port number is accepted here and fails only during the join, because the node may
 * still get in through its other seeds or the members that it remembers.
 */
export function isSeed(seed: string): boolean {
  const name = seed.replace(/^srv:/, '');
  return /^\d+$/.test(name) || tryParseAddress(name, defaultPort) !== undefined;
}

/** Returns the members that are running as far as this node knows, including those that are only suspected. */
export function livingMembers(membership: Membership): readonly ClusterMember[] {
  return membership.members().filter(({ status }) => status === 'alive' || status === 'suspect');
}

/** Returns the address at which a member serves a role, or undefined if it has announced no port for that role. */
export function addressOfRole({ address, tags }: ClusterMember, role: string): Address | undefined {
  const port = portOfRole(tags['ports'], role);
  const host = tryParseAddress(address)?.host;
  return port === undefined || host === undefined ? undefined : formatAddress(host, port);
}

/**
 * Returns the addresses at which the other live nodes serve a role, by node name. The node that started first comes
 * first.
 */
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

/** Adds a port to this node's tag `ports`, so that other nodes can find it. */
export function announcePort(membership: Membership, name: string, port: number, logger: Logger): void {
  const { tags } = membership.self;
  try {
    membership.setTags({ ...tags, ports: [tags['ports'] ?? [], `${name}:${port}`].flat().join(',') });
  } catch (cause) {
    // The tags would be too long. The node still works, but other nodes cannot find this port. If it is the port of the
    // HTTP API, their consoles cannot show this node.
    logger.log('warn', 'node.http-unannounced', { message: causeText(cause) });
  }
}

/** The tag that holds the DNS name in a member's certificate. */
const tlsNameTag = 'tls-name';

/** Tells the other nodes under which name TLS clients reach this node. An undefined `name` removes the tag. */
export function announceTlsName(membership: Membership, name: string | undefined, logger: Logger): void {
  const { [tlsNameTag]: before, ...tags } = membership.self.tags;
  if (before === name) return;
  try {
    membership.setTags(name === undefined ? tags : { ...tags, [tlsNameTag]: name });
  } catch (cause) {
    // The tags would be too long. The web pages of other nodes then use this node's IP address instead.
    logger.log('warn', 'node.name-unannounced', { message: causeText(cause) });
  }
}

/** Returns the TLS name in a member's tags, or undefined if the member has announced no valid name. */
export function parseTlsName(tags: Readonly<Record<string, string>>): string | undefined {
  return /^[\w.-]{1,253}$/.exec(tags[tlsNameTag] ?? '')?.[0];
}
