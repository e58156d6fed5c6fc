import type { Socket } from 'node:net';
import type { Clock, ConfigOf, HostPort, Keyring, Logger, NodeId, OpenOptions, Random } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import type { ClientListener, Report, Token } from '@grp/core/edge';
import type { RaftConfig } from '@grp/raft';
import type { LogConfig } from '@grp/storage';
import type { FaultSettings, HandshakeMeter, Network, NetworkSettings } from '@grp/transport-udp';
import type { TlsFiles } from '../clients/tls-files.ts';
import type { Tokens } from '../clients/tokens.ts';
import type { HostConfig, hostConfig } from '../config.ts';
import type { DataDir } from '../data/data-dir.ts';
import type { NodeEventBody } from '../http/events.ts';
import type { Membership } from '../roles/membership.ts';
import type { HostParts, RolePort } from '../network/ports.ts';
import type { Recorder } from '../data/record.ts';

/**
 * Whether unencrypted raft streams are accepted. `auto`: from servers of a group that existed before the key, until
 * each has proved once that it has the key.
 */
export type RaftPlaintext = 'auto' | 'accept' | 'refuse';

/** What the parts of a host know about each of its roles. */
export interface ListedRole {
  readonly definition: {
    readonly name: string;
    readonly provides?: 'membership' | 'api';
    readonly isFrontEnd?: boolean;
  };
}

/** The options of a host apart from its roles. */
export interface CommonOptions extends OpenOptions {
  /**
   * Unique among the running members, `[A-Za-z0-9.-]{1,63}`. Default: the name of the servers in the data directory, otherwise
   * the advertised host and port joined by `-`.
   */
  readonly name?: string | undefined;
  /** The base address (default `127.0.0.1:7946`). Each role uses the base port plus its offset. Port 0: free ports. */
  readonly bind?: string | undefined;
  /** The address that others use, if it is not `bind`. With a port, the ports of all roles move with the base port. */
  readonly advertise?: string | undefined;
  /**
   * Seeds: `host:port`, a DNS name (all its addresses), or `srv:_swim._udp.example` for SRV records. The node tries
   * them until one responds.
   */
  readonly join?: readonly string[] | undefined;
  /** The nodes create a new Raft group only when this many of them are running (default 1). */
  readonly expect?: number | undefined;
  /**
   * The address of the HTTP API, if a role serves it (default `127.0.0.1` and base port + 7; a free port when the base
   * port is 0). Other ports that need the token listen on the same host.
   */
  readonly http?: string | undefined;
  /**
   * The directory for everything that the node must keep for its next start, such as the addresses of other nodes. Only
   * one process can use it. Without it, the node writes nothing to disk.
   */
  readonly dataDir?: string | undefined;
  /** The keys that encrypt all messages, as base64 or bytes. The first one encrypts, and all decrypt. */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  /** Instead of `keys`: a file with one key in each line. `reload` reads it again. */
  readonly keyFile?: string | undefined;
  /** Instead of `keys`: a keyring, whose keys the program can change while the node runs. */
  readonly keyring?: Keyring | undefined;
  /**
   * Whether this node, which has a key, has streams with nodes and client programs that do not know TLS (default
   * `accept`). Such streams have no forward secrecy. `handshakes` in the status shows whether there are any.
   */
  readonly oldHandshake?: 'accept' | 'refuse' | undefined;
  /** The name of the cluster. Members with different labels ignore each other. */
  readonly label?: string | undefined;
  /** Timing of the membership and of elections (default `lan`). */
  readonly preset?: 'local' | 'lan' | 'wan' | undefined;
  /** A file with a certificate in PEM. With it and `tlsKey`, the ports for clients use TLS. */
  readonly tlsCert?: string | undefined;
  /** The file with the private key of `tlsCert`, in PEM. */
  readonly tlsKey?: string | undefined;
  /** Clients must present a certificate that this CA has signed. */
  readonly tlsClientCa?: string | undefined;
  /** The CA that signed the certificates of the other nodes, whose HTTP API this node uses. */
  readonly tlsTrust?: string | undefined;
  /** The default of `tlsClientCa` and `tlsTrust`. */
  readonly tlsCa?: string | undefined;
  /**
   * The command that starts a node of this cluster, with `{name}` for its name. Operators see it when a node is down
   * (default: that of systemd or Kubernetes, if they run this node).
   */
  readonly startCommand?: string | undefined;
  /**
   * A file with the tokens that clients of the HTTP API and of `kv` must send, one in each line:
   * `TOKEN [name=NAME] [right=all|read|metrics]`. If other hosts reach the HTTP API, it needs this or `tlsClientCa`.
   */
  readonly tokenFile?: string | undefined;
  /** For tests: the share of sent datagrams that are lost, from 0 to 1. */
  readonly loss?: number | undefined;
  /** For tests: the delay of everything that the node sends to other nodes. */
  readonly delayMs?: number | undefined;
  /** For tests: the share of datagrams that are sent twice, from 0 to 1. */
  readonly duplicate?: number | undefined;
  /** With the same seed and `name`, the same datagrams are lost or repeated (default: random). */
  readonly seed?: number | undefined;
  /** CIDR ranges from which the ports between nodes, and that of the tracker, accept traffic (default: all). */
  readonly allow?: readonly string[] | undefined;
  /** CIDR ranges from which all ports for clients accept connections (default: all). Loopback is always accepted. */
  readonly allowClients?: readonly string[] | undefined;
  /**
   * The file that names the first servers of the Raft groups, `cluster_config.json`; `name` says which one this
   * is, and its entry contains its addresses. Without this file, a node without seeds creates a group alone, and a node
   * with seeds joins one.
   */
  readonly clusterConfig?: string | undefined;
  /** False: with an empty data directory, this node never founds a raft group, but only joins one (default true). */
  readonly bootstrap?: boolean | undefined;
  /**
   * Whether this node accepts the unencrypted streams of raft servers of earlier versions, although it has a key
   * (default `auto`: only with the log of a preview, until each has proved the key once).
   */
  readonly raftPlaintext?: RaftPlaintext | undefined;
  /** Of the servers that are up to date, the one with the highest priority leads (default 0). */
  readonly priority?: number | undefined;
  /**
   * This node's raft servers keep a replica of the data but never vote, for example at another site (default false).
   */
  readonly neverVote?: boolean | undefined;
  /** Writes what the node sends, receives, delivers and decides to this file, for `grp lab replay` and `export`. */
  readonly record?: string | undefined;
  /** Limits and timings of the node itself: `hostConfig`. */
  readonly config?: Partial<HostConfig> | undefined;
  /** Settings of all ports between nodes: `networkConfig`. They replace those that a role has chosen for its port. */
  readonly network?: Partial<NetworkSettings> | undefined;
  /** Settings of all raft servers of this node that differ from the preset: `raftConfig`. */
  readonly raft?: Partial<RaftConfig> | undefined;
  /** Settings of their logs: `logConfig`. Give all servers the same `entryBytesMax`. */
  readonly raftLog?: Partial<LogConfig> | undefined;
  /** Further network faults for tests: `faultConfig`. */
  readonly faults?: Partial<FaultSettings> | undefined;
}

/** Options that have been checked, with the defaults filled in and the files read. */
export interface ResolvedOptions<Role extends ListedRole = ListedRole> {
  readonly given: CommonOptions & { readonly roles: readonly Role[] };
  /** In the order in which they are opened. */
  readonly roles: readonly Role[];
  /** The ports of the roles, by name, and that of raft if a role is replicated. */
  readonly ports: ReadonlyMap<string, RolePort>;
  readonly base: HostPort;
  readonly http: HostPort;
  readonly seeds: readonly string[];
  /** The servers in the cluster file; empty without this file. */
  readonly cluster: readonly ClusterServer[];
  /** The host and port that a role listens on; port 0: a free one. */
  readonly hostOf: (role: string) => string;
  readonly portOf: (role: string) => number;
  /** Why the node advertises another address than the options name. */
  readonly advertiseReason?: string | undefined;
  readonly keyring: Keyring | undefined;
  /** Options of `sealStreams` that all ports of the node share. */
  readonly handshakes: { readonly oldHandshake: 'accept' | 'refuse'; readonly meter: HandshakeMeter };
  /** The DNS names in the options `advertise`, `bind` and `http`. */
  readonly names: readonly string[];
  /** The tokens at the start, and the one of them that the node itself uses. */
  readonly tokens: readonly Token[];
  readonly token: string | undefined;
  readonly tls: TlsFiles | undefined;
  /** The CA that signed the certificates of the other nodes; undefined: those that Node.js trusts. */
  readonly trust: Buffer | undefined;
  readonly config: ConfigOf<typeof hostConfig.table>;
  readonly logger: Logger;
}

/** The listener of a node for its clients. It checks their networks, does TLS, and records refusals. */
export interface Clients {
  /**
   * The listener for one port. The node closes the port when it stops.
   * @param name for the log and the metrics, such as the name of the role
   * @param options `asksCertificate`: whether clients need a certificate if the node has `tlsClientCa` (default true)
   */
  listener(name: string, options?: { readonly asksCertificate?: boolean }): ClientListener<Socket>;
  readonly tokens: Omit<Tokens, 'replace'>;
  /** The current TLS files; undefined: the node has no TLS. */
  tls(): TlsFiles | undefined;
  /** An address of this node as clients are told it: with the node's DNS name, if its certificate has that name. */
  named(address: string | null): string | null;
}

/** The parts of a node that its roles and raft groups use. */
export interface HostContext {
  readonly name: string;
  /** Identifies this start of the node: `name#startedAt`. */
  readonly id: NodeId;
  readonly options: ResolvedOptions;
  /** The ports of all roles of this node. */
  readonly ports: Readonly<Record<string, number>>;
  readonly parts: HostParts;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly dataDir: DataDir | undefined;
  /** Undefined: no role provides it. */
  readonly membership: Membership | undefined;
  /** Records messages and events, if the node was started with `record`. */
  readonly recorder: Recorder | undefined;
  readonly clients: Clients;
  /** The first of the current tokens with the greatest right. It can change while the node runs. */
  readonly token: () => string | undefined;
  /** Sends an event to the event stream. */
  readonly publish: (event: NodeEventBody) => void;
  /** Stops the node because of this error. */
  readonly fail: (cause: unknown) => void;
  /** Passes an error that no call waits for to the log and to `onError`. The node continues. */
  readonly report: Report;
  /** `ready` may have changed. */
  readonly noteReady: () => void;
}

/** What the raft groups of a node use. */
export interface RaftContext extends HostContext {
  /** The port of raft. */
  readonly network: Network;
  /** What the node has found out about its ports behind NAT (default: they move with `advertise`). */
  readonly forwarding?: {
    outerPort(role: string, port: number): number;
    otherPort(role: string, port: number): number | undefined;
  };
  /** Whether the data disk is full or fails. */
  readonly isDiskFull?: () => boolean;
  /** Removes a dead node from a Raft group of this node, for a node that lacks the group. */
  readonly forget?: (group: string, node: string) => Promise<object>;
}
