import { tryParseAddress, type Aead, type Clock, type HostPort, type Random } from '@grp/core';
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
}

/** How a role stops. */
export interface RoleStop {
  /** True: tell the other nodes. False: stop like a crash. */
  readonly leave: boolean;
  readonly timeoutMs: number;
  /** Aborts when the caller no longer wants to wait for the leave. */
  readonly signal: AbortSignal;
  /** The error that ends the node, if there is one. */
  readonly cause?: Error;
}

/** Every kind of reason why a node is not ready. The console has a rule for each. */
export const notReadyCodes = [
  /** The role has not finished its start: it reads its data, or joins a group. */
  'starting',
  'stopping',
  /** The data disk is full, or has an error. */
  'disk',
  'no-seed',
  /** The other members do not reach this node at its own address. */
  'unreached',
  /** A multicast group takes no messages here. */
  'group',
  /** A group of servers waits for the servers with which it is to begin. */
  'unfounded',
  /** This server must first be added to its group. */
  'not-added',
  'removed',
  /** The group of this server continues without it. */
  'superseded',
  'no-leader',
  /** The log has lost entries, and fetches them. */
  'recovering',
  'behind',
  /** The file server has not joined the file store. */
  'no-store',
  /** The data directory belongs to another group than that of the other nodes. */
  'other-group',
  /** The state of this server differs from that of the majority. */
  'differs',
  /** This member of a multicast group has made no progress for some seconds. */
  'lagging',
] as const;

/** Why a role is not ready, for programs. */
export type NotReadyCode = (typeof notReadyCodes)[number];

/** Why a role is not ready. */
export interface Unready {
  /** Other roles than those of grp can have codes of their own. */
  readonly code: NotReadyCode | (string & {});
  /** A text for operators, with what to do. */
  readonly reason: string;
  /** The command that helps, with which `reason` ends. */
  readonly command?: string;
}

/** Every kind of problem with which a node still works. */
export const warningCodes = [
  /** The process does not get the CPU in time. */
  'slow',
  /** The data disk is almost full. */
  'disk-low',
  /** Writes to the data disk take long. */
  'disk-slow',
  /** Stored content is corrupt. */
  'damage',
  /** The certificate ends soon, or has ended. */
  'certificate',
  /** The servers of a group have different states or outcomes. */
  'replicas',
  /** A running node of the cluster has another group with the same name. */
  'other-group',
  /** A new role waits until enough nodes have it. */
  'unfounded',
  'retiring',
  /** `allow` is set, but all networks reach the ports for clients. */
  'open-clients',
] as const;

/** A problem of a role that still works. */
export interface Impaired {
  readonly code: (typeof warningCodes)[number] | (string & {});
  readonly reason: string;
}
