// Describes the ports of a node's roles, and works out the ports at which other nodes reach them. Each role listens at
// a fixed offset from the node's base port.
import type { Aead, Clock, HostPort, Logger, Random } from '@grp/core';
import { tryParseAddress } from '@grp/core/internal';
import type { FaultOptions, Faults, Network, NetworkOptions, SeedsResult } from '@grp/transport-udp';

/** Describes the port that a role listens on. */
export interface RolePort {
  /** The role listens on the node's base port plus this offset. grp itself uses the offsets 0 to 8. */
  readonly offset: number;
  /**
   * What encrypts the port's traffic: the cluster key or TLS. If other hosts can reach the port, the node starts only
   * with a cluster key or with the option `insecure`. For a port for clients, `tlsCert` is enough too.
   */
  readonly protectedBy?: 'key' | 'tls';
  /**
   * Set this if the role opens the port itself, at `options.portOf(name)`. Injected faults do not affect such a port.
   */
  readonly isOpenedByRole?: boolean;
  /**
   * Whether the option `allowClients` applies to this port. By default, it does if `protectedBy` is `tls`, or if
   * `protectedBy` is absent and the role opens the port itself.
   */
  readonly isForClients?: boolean;
  /** If the cluster file lists this node, the role listens on the client address given there, and ignores `offset`. */
  readonly isInClusterFile?: boolean;
  /** Whether other nodes know this node by this port. If so, they can also ask for the node's status on it. */
  readonly answersStatus?: boolean;
  /** Whether each busy peer gets a connected UDP socket, which is faster for heavy traffic between few peers. */
  readonly connects?: boolean;
  /** The maximum number of incoming streams, in total and from one IP address (default: the network's limits). */
  readonly streams?: { readonly maxStreams: number; readonly maxStreamsPerPeer: number };
}

/**
 * Whether a port serves clients rather than other nodes. See `RolePort.isForClients` for the default. A port that no
 * role has declared, such as that of S3, serves clients.
 */
export function isForClients(port: RolePort | undefined): boolean {
  if (port === undefined) return true;
  return (
    port.isForClients ?? (port.protectedBy === undefined ? port.isOpenedByRole === true : port.protectedBy === 'tls')
  );
}

/** The offset of the HTTP API's port from the base port. */
export const httpOffset = 7;

/** All replicated roles of a node share this port. */
export const raftPort: RolePort = { offset: 4, protectedBy: 'key', answersStatus: true };

/** The options of a node that decide its ports. */
interface PortOptions {
  readonly given: { readonly advertise?: string | undefined };
  readonly base: HostPort;
  readonly ports: ReadonlyMap<string, RolePort>;
}

/**
 * Returns the port to advertise for the local `port` of a role. `role` may also be `http`, for the HTTP API.
 *
 * If the option `advertise` has a port, every port at its usual offset shifts with the base port: with the base port
 * 7946 and `advertise: HOST:8946`, 7950 is advertised as 8950. A port that was set to any other number stays as it is.
 */
export function advertisedPort({ given, base, ports }: PortOptions, role: string, port: number): number {
  const advertised = tryParseAddress(given.advertise ?? '')?.port ?? 0;
  const offset = role === 'http' ? httpOffset : ports.get(role)?.offset;
  return advertised !== 0 && base.port !== 0 && port - base.port === offset ? advertised + offset : port;
}

/**
 * Reads a role's port from a member's tag `ports`, which looks like `http:7953,raft:7950`. Returns undefined if the
 * port is missing or invalid.
 */
export function portOfRole(tag: string | undefined, role: string): number | undefined {
  const entry = tag?.split(',').find((part) => part.startsWith(`${role}:`));
  const port = Number(entry?.slice(role.length + 1));
  return Number.isInteger(port) && port > 0 && port <= 65_535 ? port : undefined;
}

/** The roles in the tag `ports` of a member. */
export function rolesOfPorts(tag: string | undefined): readonly string[] {
  return tag?.split(',').map((entry) => entry.replace(/:.*/, '')) ?? [];
}

/** A network with faults that can be changed while it runs. */
type FaultyNetwork = Network & { readonly faults: Faults };

/** What a node needs from its environment. `createHost` passes the real implementations, and tests pass their own. */
export interface HostParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly aead: Aead;
  openNetwork(options: NetworkOptions): Promise<Network>;
  injectFaults(network: Network, options: FaultOptions): FaultyNetwork;
  resolveSeeds(seeds: readonly string[], options: { readonly defaultPort: number }): Promise<SeedsResult>;
  /** Wraps the user's logger. `createHost` uses this to replace flags with option names (see option-names.ts). */
  readonly wrapLogger?: (logger: Logger) => Logger;
  /** Rewords why a role is not ready, for the error that is thrown when waiting for the node times out. */
  readonly reword?: (role: string, reason: string) => string;
}

/** How a role stops. */
export interface RoleStop {
  /** If true, the role tells the other nodes that it is leaving. If false, it stops as if it had crashed. */
  readonly leave: boolean;
  readonly timeoutMs: number;
  /** Aborts when the caller no longer wants to wait for the leave. */
  readonly signal: AbortSignal;
  /** The error that ends the node, if there is one. */
  readonly cause?: Error;
}
