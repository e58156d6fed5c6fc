// Keeps track of the addresses of a Raft group's servers. Each `HostedGroup` has one `ServerDirectory`.
//
// A server has up to three addresses: `peer` for other servers, `client` for clients of the group's service, and `http`
// for the HTTP API. The configuration in the log holds only `peer`, and goes stale when a server moves. So the
// directory also uses the cluster file (an operator's list of servers), the membership (SWIM), and the "facts" that
// servers report about themselves when they poll each other. It passes the candidates for `peer` to the network, and
// lists all three addresses for clients and for status documents.
//
// NAT makes the addresses for clients ambiguous. With `--bind :7946 --advertise HOST:8946`, a service that listens on
// 7951 may be reachable from outside at 8951 or at 7951. If a server cannot find out, it reports both ports, and the
// other servers test them (see forwarded-ports.ts). The address as seen from outside is called the "outer" address.
import { formatAddress, type Clock, type HostPort, type Millis } from '@grp/core';
import { isLoopback, defined, tryParseAddress, type NodeName, type ServerId } from '@grp/core/internal';
import type { RaftNetwork, RaftStatus } from '@grp/raft';
import { allServers, type PeerFacts } from '@grp/raft/internal';
import { addressesOfRole, type Membership } from '../roles/membership.ts';
import { PeerForwarding } from '../network/forwarded-ports.ts';
import { advertisedPort } from '../network/ports.ts';
import type { GroupParts } from './group-options.ts';
import type { ServerFacts } from './rpc.ts';
import type { ClusterServer } from '../network/cluster-file.ts';

/** The kinds of address that a server offers to clients. */
const kinds = ['client', 'http'] as const;
type Kind = (typeof kinds)[number];

/**
 * Returns the `client` and `http` addresses that this server reports about itself. `client` comes from the cluster file
 * if that lists it. Otherwise, the addresses normally use the host of `peer`, at which other servers reach this one.
 */
export function ownAddresses(
  { options, ports, name, clients, forwarding, clientRole: role, isBesideApi = false }: GroupParts,
  peer: string,
): Pick<ServerFacts, Kind | 'otherPorts'> {
  const host = tryParseAddress(peer)?.host;
  const hasApi = options.roles.some(({ definition }) => definition.provides === 'api');
  const api = hasApi ? httpAddress(options.http, peer) : null;
  // An API that listens on a different host from the advertised one is not behind the NAT, so its port is not mapped.
  const isApiDirect = api !== null && tryParseAddress(api)?.host !== host;

  // Returns the outer address of a role's port. `otherPort` is a second candidate for the other servers to test.
  const outer = (of: string, port: number | undefined): { address: string | null; otherPort?: number | undefined } => {
    if (host === undefined || port === undefined) return { address: null };
    // `isBesideApi` means that the service listens on the same host as the API, so its port is not mapped either.
    if (isApiDirect && isBesideApi) return { address: formatAddress(host, port) };
    const address = formatAddress(host, forwarding?.outerPort(of, port) ?? advertisedPort(options, of, port));
    return { address, otherPort: forwarding?.otherPort(of, port) };
  };

  const isListed = options.ports.get(role ?? '')?.isInClusterFile === true;
  const listed = isListed ? options.cluster.find(({ id }) => id === name) : undefined;
  const client =
    role === undefined || listed !== undefined ? { address: listed?.client ?? null } : outer(role, ports[role]);

  const http = api === null || isApiDirect ? { address: api } : outer('http', options.http.port);

  const otherPorts = defined({ client: client.otherPort, http: http.otherPort });
  return {
    // `named` replaces the IP address with a DNS name if the node's TLS certificate is valid for that name.
    client: clients.named(client.address),
    http: clients.named(http.address),
    ...(Object.keys(otherPorts).length > 0 && { otherPorts }),
  };
}

/**
 * Returns the address of the HTTP API for nodes that reach this one at `peer`. Returns null if they cannot reach the
 * API, for example because it listens only on loopback and `peer` is not a loopback address.
 */
function httpAddress({ host, port }: HostPort, peer: string): string | null {
  const peerHost = tryParseAddress(peer)?.host;
  if (peerHost === undefined || port === 0) return null;
  if (isLoopback(host)) return isLoopback(peerHost) ? formatAddress(host, port) : null;
  const isEverywhere = host === '0.0.0.0' || host === '::';
  return formatAddress(isEverywhere ? peerHost : host, port);
}

/** The current addresses of one server of a group. */
export interface ServerAddresses {
  readonly id: ServerId;
  /** The node that runs it. */
  readonly node: NodeName;
  readonly voter: boolean;
  readonly leader: boolean;
  /** The address at which other servers reach it. */
  readonly peer: string;
  /** Its address for clients of the group's service. Null if that is unknown, or the group has no such service. */
  readonly client: string | null;
  readonly http: string | null;
  /** The time of its last response in ISO 8601; null for this server itself, and if it has never responded. */
  readonly answeredAt: string | null;
}

/** The addresses in a server's facts. `otherPorts` holds the second candidates of a server behind NAT. */
type Addresses = Pick<PeerFacts, 'peer'> & Partial<Pick<ServerFacts, Kind | 'otherPorts'>>;

interface ServerDirectoryOptions {
  /** The group's name in messages. It has a suffix, the lineage, if the group was restored, recovered or forked. */
  readonly group: () => string;
  /** The role whose port clients of the group use. */
  readonly clientRole: string | undefined;
  /** Whether the cluster file has the addresses of that role. */
  readonly isInClusterFile: boolean;
  readonly network: RaftNetwork;
  readonly clock: Clock;
  readonly membership: Membership | undefined;
  /** The current servers of the cluster file. */
  readonly cluster: () => readonly ClusterServer[];
  readonly status: () => RaftStatus | undefined;
  /** This server's own addresses. */
  readonly self: () => Addresses;
  readonly nodeOf: (id: ServerId) => NodeName;
  /** What another server has said about itself, and when. */
  readonly peer: (id: string) => { readonly facts: Addresses; readonly heardAt: Millis } | undefined;
}

/** When nothing else is known, a server's client port is assumed to be this far above its Raft port. */
const clientAboveRaft = 1;

export class ServerDirectory {
  readonly #options: ServerDirectoryOptions;
  /** The `peer` address that each server has reported for itself, by server id. */
  readonly #heard = new Map<string, string>();
  /**
   * What was last passed to the network for each server id, joined into one string so that changes are easy to detect.
   */
  readonly #published = new Map<string, string>();
  /** The port tests for servers behind NAT that report two possible ports, by server id. */
  readonly #forwarded = new Map<string, Partial<Record<Kind, PeerForwarding>>>();

  constructor(options: ServerDirectoryOptions) {
    this.#options = options;
  }

  /** Records the `peer` address that a server has reported for itself. */
  heard(id: string, address: string): void {
    if (this.#heard.get(id) === address) return;
    this.#heard.set(id, address);
    this.updateNetwork();
  }

  /**
   * Updates the network and starts any port tests that are due. Call it regularly, so that the addresses are known
   * before a client asks for them.
   */
  poll(): void {
    this.updateNetwork();
    for (const id of this.#published.keys()) for (const kind of kinds) this.#outerAddress(id, kind);
  }

  /** Passes each server's candidate addresses to the network, the most likely first, and forgets removed servers. */
  updateNetwork(): void {
    const { status, network, group, cluster, membership } = this.#options;
    const { configuration, id: self } = status() ?? {};
    if (configuration === undefined) return;
    const members = addressesOfRole(membership, 'raft');
    const ids = idsOf(configuration);

    for (const id of this.#published.keys()) {
      if (ids.includes(id)) continue;
      this.#published.delete(id);
      this.#heard.delete(id);
      this.#forwarded.delete(id);
      network.learn(group(), id, []);
    }

    for (const id of ids) {
      if (id === self) continue;
      const node = this.#options.nodeOf(id);
      const listed = cluster().find((server) => server.id === node)?.peer;
      const candidates = [listed, members.get(node), this.#heard.get(id), configuration.addresses[id]];
      const addresses = [...new Set(candidates.filter((address) => address !== undefined))];
      const key = [group(), ...addresses].join(' ');
      if (this.#published.get(id) === key || addresses.length === 0) continue;
      this.#published.set(id, key);
      network.learn(group(), id, addresses);
    }
  }

  /** For each other server, the address that the network is using or will try next. */
  addresses(): readonly string[] {
    const { network, group, status } = this.#options;
    const { configuration, id: self } = status() ?? {};
    return idsOf(configuration)
      .filter((id) => id !== self)
      .flatMap((id) => network.addressOf(group(), id) ?? this.#heard.get(id) ?? configuration?.addresses[id] ?? []);
  }

  /** All servers of the group, the leader first. */
  servers(): readonly ServerAddresses[] {
    const { status, self, peer: peerOf, clock } = this.#options;
    const { configuration, leader, id: ownId } = status() ?? {};
    if (configuration === undefined) return [];
    return idsOf(configuration)
      .map((id) => {
        const lastReport = id === ownId ? undefined : peerOf(id);
        const facts = id === ownId ? self() : lastReport?.facts;
        const peer = facts?.peer ?? this.#heard.get(id) ?? configuration.addresses[id] ?? '';
        return {
          id,
          node: this.#options.nodeOf(id),
          voter: configuration.voters.includes(id),
          leader: id === leader,
          peer,
          client:
            (lastReport && this.#outerAddress(id, 'client')) ?? facts?.client ?? this.#guessClientAddress(id, peer),
          http: (lastReport && this.#outerAddress(id, 'http')) ?? facts?.http ?? null,
          answeredAt:
            lastReport === undefined
              ? null
              : new Date(clock.wallMs() - (clock.now() - lastReport.heardAt)).toISOString(),
        };
      })
      .toSorted((a, b) => Number(b.leader) - Number(a.leader));
  }

  /**
   * For a server that reports two possible ports, returns the address that the port tests have chosen. Returns
   * undefined if the address in its facts should be used as it is.
   */
  #outerAddress(id: string, kind: Kind): string | undefined {
    const { peer: peerOf, self, clock } = this.#options;
    const facts = peerOf(id)?.facts;
    const address = facts?.[kind];
    const otherPort = facts?.otherPorts?.[kind] ?? 0;
    if (!facts || !address || !Number.isInteger(otherPort) || otherPort < 1 || otherPort > 65_535) return undefined;

    let forwarding = this.#forwarded.get(id)?.[kind];
    if (forwarding?.offer.address !== address || forwarding.offer.otherPort !== otherPort) {
      forwarding = new PeerForwarding({ address, otherPort, peer: facts.peer }, clock);
      this.#forwarded.set(id, { ...this.#forwarded.get(id), [kind]: forwarding });
    }

    // Several servers may be behind the same outer host, so the open port may belong to a different server. Ignore an
    // address that a server already reports as its own.
    const chosen = forwarding.address();
    const all = [self(), ...Array.from(this.#published.keys(), (one) => peerOf(one)?.facts)];
    return all.some((one) => one?.[kind] === chosen) ? undefined : chosen;
  }

  /**
   * Guesses the client address of a server that has not reported one. It tries the cluster file, then the membership,
   * and finally the port after the server's Raft port.
   */
  #guessClientAddress(id: string, peer: string): string | null {
    const { cluster, membership, clientRole, isInClusterFile } = this.#options;
    if (clientRole === undefined) return null;
    const node = this.#options.nodeOf(id);
    const listed = cluster().find((server) => server.id === node);
    if (listed !== undefined && isInClusterFile) return listed.client;
    const member = addressesOfRole(membership, clientRole).get(node);
    if (member !== undefined) return member;
    const parsed = tryParseAddress(peer);
    return parsed === undefined ? null : formatAddress(parsed.host, parsed.port + clientAboveRaft);
  }
}

function idsOf(configuration: RaftStatus['configuration'] | undefined): readonly string[] {
  return configuration === undefined ? [] : allServers(configuration);
}
