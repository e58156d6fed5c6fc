import { tryParseAddress, type Aead, type Clock, type HostPort, type Logger, type Random } from '@grp/core';
import type { FaultOptions, Faults, Network, NetworkOptions, SeedsResult } from '@grp/transport-udp';

/** The port of a role. */
export interface RolePort {
  /** Added to the base port. grp uses 0 to 8. */
  readonly offset: number;
  /** What protects its traffic: the cluster key or TLS. The host warns if other hosts reach it without that. */
  readonly protectedBy?: 'key' | 'tls';
  /** The role listens itself, at `options.portOf(name)`, so simulated faults do not affect it. */
  readonly isOpenedByRole?: boolean;
  /** `allowClients` covers it (default: if `protectedBy` is `tls`; without `protectedBy`, if the role opens it). */
  readonly isForClients?: boolean;
  /** It is the address for clients in the cluster file. */
  readonly isInClusterFile?: boolean;
  /** Other nodes know this node by this port, and can ask for its status there. */
  readonly answersStatus?: boolean;
  /** Uses a connected socket for each peer, for much traffic between few peers. */
  readonly connects?: boolean;
  /** Limits for incoming streams, in total and from one IP address (default: those of the network). */
  readonly streams?: { readonly maxStreams: number; readonly maxStreamsPerPeer: number };
}

/** The distance of the HTTP API from the base port. */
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
 * The port at which others reach a port of a role, or of `http`. With `advertise: HOST:PORT`, all ports at their usual
 * distance from the base port move with it. A port with a number of its own does not.
 */
export function advertisedPort({ given, base, ports }: PortOptions, role: string, port: number): number {
  const advertised = tryParseAddress(given.advertise ?? '')?.port ?? 0;
  const offset = role === 'http' ? httpOffset : ports.get(role)?.offset;
  return advertised !== 0 && base.port !== 0 && port - base.port === offset ? advertised + offset : port;
}

/** Reads a port from the tag `ports` of a member, such as `http:7953,raft:7950`; undefined if it is missing or invalid. */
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

/** The parts that a node uses. `createHost` passes the real ones; tests pass their own. */
export interface HostParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly aead: Aead;
  openNetwork(options: NetworkOptions): Promise<Network>;
  injectFaults(network: Network, options: FaultOptions): FaultyNetwork;
  resolveSeeds(seeds: readonly string[], options: { readonly defaultPort: number }): Promise<SeedsResult>;
  /** Changes the lines on their way to the given logger. */
  readonly wrapLogger?: (logger: Logger) => Logger;
  /** Changes the reasons in the error of a wait that has timed out. */
  readonly reword?: (role: string, reason: string) => string;
}

/** How a role stops. */
export interface RoleStop {
  /** True: notify the other nodes. False: stop like a crash. */
  readonly leave: boolean;
  readonly timeoutMs: number;
  /** Aborts when the caller no longer wants to wait for the leave. */
  readonly signal: AbortSignal;
  /** The error that ends the node, if there is one. */
  readonly cause?: Error;
}
