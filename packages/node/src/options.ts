import type { ClusterServer } from '@grp/chat';
import type { AnyLogger, Clock, ConfigOf, HostPort, Keyring, Logger, NodeId, Random } from '@grp/core';
import type { DeliveryLevel, QuorumRule } from '@grp/gms';
import type { Swim, SwimConfig, SwimPreset, Tags } from '@grp/swim';
import type { NodeConfig, nodeConfig } from './config.ts';
import type { NodeParts, RoleName } from './ports.ts';
import type { DataDir } from './data-dir.ts';
import type { NodeEventBody } from './http/events.ts';
import type { Recorder } from './record.ts';
import type { Network } from '@grp/transport-udp';
import type { TlsFiles } from './secrets.ts';

/**
 * Whether unencrypted raft streams are accepted. `auto`: from servers of a group that existed before the key, until
 * each has proved once that it has the key.
 */
export type RaftPlaintext = 'auto' | 'accept' | 'refuse';

/** The options of a node. Only `roles` is required. */
export interface NodeOptions {
  readonly roles: readonly RoleName[];
  /**
   * Unique among the running members, `[A-Za-z0-9.-]{1,63}`. Default: the name of the servers in the data folder, otherwise
   * the advertised host and port joined by `-`.
   */
  readonly name?: string | undefined;
  /** The base address (default `127.0.0.1:7946`). Each role uses the base port plus its offset. Port 0: free ports. */
  readonly bind?: string | undefined;
  /** The address that other nodes use, if it is not `bind`. */
  readonly advertise?: string | undefined;
  /**
   * Seeds: `host:port`, a DNS name (all its addresses), or `srv:_swim._udp.example` for SRV records. The node tries
   * them until one answers.
   */
  readonly join?: readonly string[] | undefined;
  /** The nodes create a new group only when this many of them are running (default 1). */
  readonly expect?: number | undefined;
  /** The address of the HTTP API (default `127.0.0.1` and base port + 7; a free port when the base port is 0). */
  readonly http?: string | undefined;
  /**
   * The folder for everything that the node must keep for its next start, such as the addresses of other nodes. Only
   * one process can use it. Without it, the node writes nothing to disk.
   */
  readonly dataDir?: string | undefined;
  /** The keys that encrypt all messages. Give this or `keyFile`. */
  readonly keyring?: Keyring | undefined;
  readonly keyFile?: string | undefined;
  /** The name of the cluster. Members with different labels ignore each other. */
  readonly label?: string | undefined;
  /** Timing of swim (default `lan`). */
  readonly preset?: SwimPreset | undefined;
  /** Certificate and private key in PEM, together: HTTP, chat and the tracker then speak TLS. */
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  /** Clients must present a certificate that this authority has signed. */
  readonly tlsClientCa?: string | undefined;
  /** The authority that signed the certificates of the other nodes, whose HTTP API this node uses. */
  readonly tlsTrust?: string | undefined;
  /** The default of `tlsClientCa` and `tlsTrust`. */
  readonly tlsCa?: string | undefined;
  /** `host:port` for the web page of the chat (default: none). */
  readonly web?: string | undefined;
  /**
   * Whether everybody with a chat account can read and change all files of the role dfs on that page (default false).
   */
  readonly webFiles?: boolean | undefined;
  /** `host:port` for S3 clients of the role dfs (default: none). With `tlsCert`, they need TLS. */
  readonly s3?: string | undefined;
  /** Names of the S3 server in the DNS. `photos.NAME` is then the host of the bucket `photos`. */
  readonly s3Domains?: readonly string[] | undefined;
  /** Whether a proxy in front of that page uses TLS to browsers (default false). */
  readonly webBehindProxy?: boolean | undefined;
  /** Folder of the built console, which is then served at `/`. */
  readonly console?: string | undefined;
  /**
   * The command that starts a node of this cluster, with `{name}` for its name. Operators see it when a node is down
   * (default: that of systemd or Kubernetes, if they run this node).
   */
  readonly startCommand?: string | undefined;
  /** A bearer token that HTTP clients must send. Needed where HTTP is reachable from other hosts. */
  readonly tokenFile?: string | undefined;
  /** Network faults for tests, from the start: probabilities from 0 to 1, and ms. */
  readonly loss?: number | undefined;
  readonly delayMs?: number | undefined;
  readonly duplicate?: number | undefined;
  /** With the same seed and `name`, the same datagrams are lost or repeated (default: random). */
  readonly seed?: number | undefined;
  /** CIDR ranges from which the node accepts datagrams and streams (default: all). */
  readonly allow?: readonly string[] | undefined;
  readonly tags?: Tags | undefined;
  /** Name of the group of the role gms (default `default`). Nodes with different names form separate groups. */
  readonly group?: string | undefined;
  /** When the role gms delivers a message (default `agreed`). All members of a group must have the same value. */
  readonly delivery?: DeliveryLevel | undefined;
  /**
   * Whether the group of the role gms needs a `majority` of its last view to continue (default). With `none`, it continues
   * down to one member, but also on each side of a partition. All members of a group must have the same value.
   */
  readonly quorum?: QuorumRule | undefined;
  /**
   * The file that names the first servers of the roles raft and chat, `cluster_config.json`; `name` says which one this
   * is, and its entry contains its addresses. Without this file, a node without seeds creates a group alone, and a node
   * with seeds joins one.
   */
  readonly clusterConfig?: string | undefined;
  /** False: with an empty data folder, this node never founds a raft group, but only joins one (default true). */
  readonly bootstrap?: boolean | undefined;
  /**
   * Names of the first voters of the metadata of the role dfs, the same on all its nodes. Their number stays. Default:
   * the group is founded as for the other roles, and its votes follow the hosts.
   */
  readonly dfsVoters?: readonly string[] | undefined;
  /** @deprecated The role dfs always keeps its stored content after a restart. */
  readonly keepBlocks?: boolean | undefined;
  /**
   * How the role dfs makes sure that names and versions are current when it reads them: by a `lease` of the leader, which needs
   * clocks of about the same speed, or by asking a `majority` of the servers each time (default `lease`).
   */
  readonly dfsReads?: 'lease' | 'majority' | undefined;
  /** Copies of the files and objects that clients put through this node without a number (default 3). */
  readonly dfsReplicas?: number | undefined;
  /**
   * Whether the store of the role kv takes its first revision from the clock. Its fencing tokens are then greater than
   * those of an earlier store whose folders are lost. Give it to all servers (default false).
   */
  readonly kvClockRevisions?: boolean | undefined;
  /**
   * Whether this node accepts the unencrypted streams of raft servers of earlier versions, although it has a key
   * (default `auto`: until each has proved the key once).
   */
  readonly raftPlaintext?: RaftPlaintext | undefined;
  /** Of the servers that are up to date, the one with the highest priority leads (default 0). */
  readonly priority?: number | undefined;
  /** Writes what the node sends, receives, delivers and decides to this file, for `grp lab replay` and `export`. */
  readonly record?: string | undefined;
  /** Settings of swim that differ from its preset. */
  readonly swim?: Partial<SwimConfig> | undefined;
  /** Limits and timings of the node itself: `nodeConfig`. */
  readonly config?: Partial<NodeConfig> | undefined;
  /** Also a logger of pino, or `console` (default: silent). */
  readonly logger?: AnyLogger | undefined;
}

/** Options that have been checked, with the defaults filled in and the files read. */
export interface ResolvedOptions {
  readonly given: NodeOptions;
  readonly roles: readonly RoleName[];
  readonly base: HostPort;
  readonly http: HostPort;
  readonly web: HostPort | undefined;
  readonly s3: HostPort | undefined;
  readonly seeds: readonly string[];
  /** The servers in the cluster file; empty without this file. */
  readonly cluster: readonly ClusterServer[];
  /** The host and port that a role listens on; port 0: a free one. */
  readonly hostOf: (role: RoleName) => string;
  readonly portOf: (role: RoleName) => number;
  readonly keyring: Keyring | undefined;
  readonly token: string | undefined;
  readonly tls: TlsFiles | undefined;
  /** The authority that signed the certificates of the other nodes; undefined: those that Node.js trusts. */
  readonly trust: Buffer | undefined;
  readonly config: ConfigOf<typeof nodeConfig.table>;
  readonly logger: Logger;
}

/** The parts of a node that its roles and raft groups use. */
export interface NodeContext {
  readonly name: string;
  /** Identifies this start of the node: `name#startedAt`. */
  readonly id: NodeId;
  readonly options: ResolvedOptions;
  /** The network of this role. For a role that opens its own port, that of raft. */
  readonly network: Network;
  /** The ports of all roles of this node. */
  readonly ports: Readonly<Partial<Record<RoleName, number>>>;
  readonly parts: NodeParts;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly dataDir: DataDir | undefined;
  /** The membership, for the roles after swim in the table. */
  readonly swim: Swim | undefined;
  /** Records messages and events, if the node was started with `record`. */
  readonly recorder: Recorder | undefined;
  /** The current token of the HTTP API. It can change while the node runs. */
  readonly token: () => string | undefined;
  /** Sends an event to the event stream. */
  readonly publish: (event: NodeEventBody) => void;
  /** Stops the node because of this error. */
  readonly fail: (cause: unknown) => void;
  /** `ready` may have changed. */
  readonly noteReady: () => void;
}
