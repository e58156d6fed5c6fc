// The types that carry a node's configuration from the user to its roles:
// - `CommonOptions` is what the user passes to `createHost`, or to a function such as `openKv`.
// - `ResolvedOptions` is what `resolveOptions` makes of that, after checking it and reading the files that it names.
// - `HostContext` adds the running parts of the node, and is what each role receives. `RaftContext` extends it for the
//   node's Raft groups.
//
// A role is a service that a node runs, such as `swim`, `kv` or the HTTP API. "Host" in a name such as `HostContext`
// means the node itself, which hosts the roles.
import type { Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import type { KeyHolderTls } from '@grp/certificates';
import type {
  Address,
  Cancel,
  Clock,
  ConfigOf,
  HostPort,
  Keyring,
  Logger,
  NodeId,
  OpenOptions,
  Random,
  ClientListener,
  Report,
  Token,
} from '@grp/core';
import type { RaftConfig } from '@grp/raft';
import type { LogConfig } from '@grp/storage';
import type { FaultSettings, Network, NetworkSettings } from '@grp/transport-udp';
import type { TlsFiles } from '../clients/tls-files.ts';
import type { Tokens } from '../clients/tokens.ts';
import type { HostConfig, hostConfig } from '../config.ts';
import type { DataDir } from '../data/data-dir.ts';
import type { NodeEventBody } from '../http/events.ts';
import type { Membership } from '../roles/membership.ts';
import type { HostParts, RolePort } from '../network/ports.ts';
import type { Recorder } from '../data/record.ts';
import type { ClusterServer } from '../network/cluster-file.ts';

/** What the parts of a host know about each of its roles. */
export interface ListedRole {
  readonly definition: {
    readonly name: string;
    /** Set if the role supplies the list of the cluster's members, or serves the HTTP API. */
    readonly provides?: 'membership' | 'api';
    readonly isFrontEnd?: boolean;
  };
}

/** The options of a host apart from its roles. */
export interface CommonOptions extends OpenOptions {
  /**
   * The name of the node. It must match `[A-Za-z0-9.-]{1,63}`, and be unique among the running members. The default is
   * the name under which the data directory's Raft logs were written, or else the advertised host and port joined by
   * `-`.
   */
  readonly name?: string | undefined;
  /**
   * The base address to listen on (default `127.0.0.1:7946`). Each role uses the base port plus a fixed offset. With
   * port 0, the system picks a free port for each role.
   */
  readonly bind?: string | undefined;
  /**
   * The address at which other nodes reach this one, if it differs from `bind`. If it has a port, the advertised ports
   * of the roles are that port plus their offsets. A port that is configured separately is advertised unchanged.
   */
  readonly advertise?: string | undefined;
  /**
   * The seeds, which are nodes through which this node joins the cluster. Each is `host:port`, a DNS name (standing for
   * all its addresses), or `srv:_swim._udp.example` for SRV records. The node tries them until one responds.
   */
  readonly join?: readonly string[] | undefined;
  /**
   * The nodes create a new Raft group only when this many of them are running (default 1), and every entry of `join`
   * has answered.
   */
  readonly expect?: number | undefined;
  /**
   * The address of the HTTP API, if a role serves it. The default is `127.0.0.1` and the base port + 7, or a free port
   * if the base port is 0. Other ports that require a token, such as that of `kv`, listen on the same host.
   */
  readonly http?: string | undefined;
  /**
   * The directory for everything that the node must keep for its next start, such as the addresses of other nodes. Only
   * one process can use it. Without it, the node writes nothing to disk.
   */
  readonly dataDir?: string | undefined;
  /**
   * The cluster keys, as base64 or bytes. The first key encrypts outgoing messages, and any of them can decrypt. A node
   * needs a key to listen beyond loopback. It also derives its certificate for clients from the key.
   */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  /** Instead of `keys`: a file with one key in each line. `reload` reads it again. */
  readonly keyFile?: string | undefined;
  /** Instead of `keys`: a keyring, whose keys the program can change while the node runs. */
  readonly keyring?: Keyring | undefined;
  /**
   * Lets the node listen beyond loopback without a key (default: the variable `GRP_INSECURE`, or else false). A node
   * with a key then also accepts clients without TLS unless it has `tlsCert`, and an API on loopback needs no key.
   */
  readonly insecure?: boolean | undefined;
  /** The name of the cluster. Members with different labels ignore each other. */
  readonly label?: string | undefined;
  /** The set of timings for the membership protocol and for Raft elections (default `lan`). */
  readonly preset?: 'local' | 'lan' | 'wan' | undefined;
  /**
   * Further DNS names or IP addresses for the certificate that the node derives from its key, such as those of a load
   * balancer. The certificate always has `localhost`, the machine's name and addresses, and the host in `advertise`.
   */
  readonly tlsNames?: readonly string[] | undefined;
  /** A file with a certificate in PEM, which the ports for clients present instead of the derived one. */
  readonly tlsCert?: string | undefined;
  /** The file with the private key of `tlsCert`, in PEM. */
  readonly tlsKey?: string | undefined;
  /** A file with a CA certificate. Clients must present a certificate that this CA has signed. */
  readonly tlsClientCa?: string | undefined;
  /** A file with the CA that signed the other nodes' certificates. This node uses it when it connects to them as a client. */
  readonly tlsTrust?: string | undefined;
  /**
   * The command that starts a node of this cluster, with `{name}` in place of the node's name. It is shown to operators
   * when a node is down. If systemd or Kubernetes runs this node, the default is their command.
   */
  readonly startCommand?: string | undefined;
  /**
   * A file with the tokens that clients of the HTTP API and of `kv` must send. Each line has the form
   * `TOKEN [name=NAME] [right=all|write|read|metrics]`. If the HTTP API does not listen on loopback, the node needs a
   * cluster key, this option or `tlsClientCa`.
   */
  readonly tokenFile?: string | undefined;
  /** For tests: the share of sent datagrams that are lost, from 0 to 1. */
  readonly loss?: number | undefined;
  /** For tests: the delay of everything that the node sends to other nodes. */
  readonly delayMs?: number | undefined;
  /** For tests: the share of datagrams that are sent twice, from 0 to 1. */
  readonly duplicate?: number | undefined;
  /**
   * For tests: the random seed of the injected faults (default: random). With the same seed and `name`, the same
   * datagrams are lost or duplicated.
   */
  readonly seed?: number | undefined;
  /** CIDR ranges from which the ports between nodes, and that of the tracker, accept traffic (default: all). */
  readonly allow?: readonly string[] | undefined;
  /** CIDR ranges from which all ports for clients accept connections (default: all). Loopback is always accepted. */
  readonly allowClients?: readonly string[] | undefined;
  /**
   * The path of the cluster file (`cluster_config.json`), which lists the initial servers of the Raft groups with their
   * addresses. `name` selects this node's entry. Without this file, a node without seeds creates a group alone, and a
   * node with seeds joins an existing one.
   */
  readonly clusterConfig?: string | undefined;
  /**
   * Whether this node may create a new Raft group if its data directory is empty (default true). If false, it only
   * joins an existing group.
   */
  readonly bootstrap?: boolean | undefined;
  /** Of the servers that are up to date, the one with the highest priority leads (default 0). */
  readonly priority?: number | undefined;
  /**
   * This node's raft servers keep a replica of the data but never vote, for example at another site (default false).
   */
  readonly neverVote?: boolean | undefined;
  /** Writes what the node sends, receives, delivers and decides to this file, for `grp lab replay` and `export`. */
  readonly record?: string | undefined;
  /** The limits and timings of the node itself. See `hostConfig`. */
  readonly config?: Partial<HostConfig> | undefined;
  /** Settings for all ports between nodes, which override those that a role has chosen. See `networkConfig`. */
  readonly network?: Partial<NetworkSettings> | undefined;
  /** Settings for all Raft servers of this node, which override the preset. See `raftConfig`. */
  readonly raft?: Partial<RaftConfig> | undefined;
  /** Settings for the Raft logs. See `logConfig`. Give all servers the same `entryBytesMax`. */
  readonly raftLog?: Partial<LogConfig> | undefined;
  /** For tests: further network faults to inject. See `faultConfig`. */
  readonly faults?: Partial<FaultSettings> | undefined;
}

/** Options that have been checked, with the defaults filled in and the files read. */
export interface ResolvedOptions<Role extends ListedRole = ListedRole> {
  /** The user's options. `bind` and `advertise` may have been replaced (see loopback-names.ts). */
  readonly given: CommonOptions & { readonly roles: readonly Role[] };
  /** The given roles and the roles that they depend on, in the order in which they are opened. */
  readonly roles: readonly Role[];
  /** The port definitions, by role name. If any role is replicated, there is also an entry `raft`. */
  readonly ports: ReadonlyMap<string, RolePort>;
  /** The base address from `bind`. A role normally listens on this port plus a fixed offset. */
  readonly base: HostPort;
  /** The address on which the HTTP API listens, if a role serves it. */
  readonly http: HostPort;
  /** The addresses through which the node joins its cluster, from the option `join`. */
  readonly seeds: readonly string[];
  /** The servers in the cluster file; empty without this file. */
  readonly cluster: readonly ClusterServer[];
  /** Returns the host that a role is to listen on. */
  readonly hostOf: (role: string) => string;
  /** Returns the port that a role is to listen on, or 0 for any free port. */
  readonly portOf: (role: string) => number;
  /** Set if the node advertises a different address from the one in the options, and says why. */
  readonly advertiseReason?: string | undefined;
  /** The cluster keys. Undefined if the node does not encrypt its traffic with other nodes. */
  readonly keyring: Keyring | undefined;
  /** The keys that `keyFile` listed at the start. A keyring that is shared may have been rotated before that. */
  readonly listedKeys: readonly Uint8Array[] | undefined;
  /** Whether the option `insecure` or the variable `GRP_INSECURE` is set. */
  readonly isInsecure: boolean;
  /** The DNS names in the options `advertise`, `bind` and `http`. */
  readonly names: readonly string[];
  /** The tokens that the token file had at the start. A reload does not update this list. */
  readonly tokens: readonly Token[];
  /** The token that the node itself sends, as of the start. `HostContext.token` returns the current one. */
  readonly token: string | undefined;
  readonly tls: TlsFiles | undefined;
  /** The CA from which clients without the key must have a certificate, as of the start. */
  readonly clientCa: Buffer | undefined;
  /** The CA that signed the other nodes' certificates. If undefined, the default CAs of Node.js are trusted. */
  readonly trust: Buffer | undefined;
  readonly config: ConfigOf<typeof hostConfig.table>;
  readonly logger: Logger;
}

/** How a port for clients differs from the usual one. */
export interface ListenerOptions {
  /**
   * Whether the port asks clients for a certificate (default true). It then recognizes the holders of the cluster key,
   * and enforces `tlsClientCa`.
   */
  readonly asksCertificate?: boolean | undefined;
  /** Whether a proxy in front of the port handles TLS. The port is then plain, unless the node has `tlsCert`. */
  readonly isBehindProxy?: boolean | undefined;
  /**
   * Whether clients that need TLS may still connect without it, to send health probes. This applies only on a node with
   * a cluster key, and with `tlsClientCa` only on loopback. The server must check `isOnlyForProbes`.
   */
  readonly servesProbes?: boolean | undefined;
  /** Further DNS names for the certificate that the node derives from its key. */
  readonly names?: readonly string[] | undefined;
}

/** The listener of one of a node's ports for clients. */
export interface NodeListener extends ClientListener<Socket> {
  /** Returns the scheme for a URL of this port that names `host`. */
  schemeAt(host: string): 'http' | 'https';
  /** Whether a connection lacks TLS, and was accepted only because of `servesProbes`. */
  isOnlyForProbes(socket: Socket): boolean;
}

/** The certificate authority that is derived from a cluster key. Nothing in it is secret. */
export interface ClusterAuthority {
  /** The SHA-256 hash of its public key, in hex. It is the same on all nodes. */
  readonly fingerprint: string;
  /** Its certificate in PEM. The bytes differ between nodes, but each verifies the certificates of all nodes. */
  readonly certificate: string;
}

/** Opens a node's ports for clients. Its listeners enforce `allowClients`, handle TLS, and record refused clients. */
export interface Clients {
  /**
   * Returns the listener for one port. The node closes the port when it stops.
   * @param name identifies the port in the log and the metrics, for example the name of the role
   */
  listener(name: string, options?: ListenerOptions): NodeListener;
  readonly tokens: Omit<Tokens, 'replace'>;
  /** Returns the current content of `tlsCert` and its related files, or undefined if the node has no such option. */
  tls(): TlsFiles | undefined;
  /**
   * Returns the authority of each installed cluster key, with that of the primary key first. The list is empty without
   * a key, and until the node has a port for clients.
   */
  authorities(): readonly ClusterAuthority[];
  /** Calls `listener` when the result of `authorities` may have changed. */
  onAuthorities(listener: () => void): Cancel;
  /** Returns the TLS options with which this node connects to another node as a key holder, if it has an authority. */
  keyHolderTls(): KeyHolderTls | undefined;
  /**
   * For a declared port that handles TLS itself: returns the current certificate for a client that has sent this name
   * (SNI). Returns undefined if the node has neither a key nor `tlsCert`.
   */
  secureContext(servername?: string): SecureContext | undefined;
  /** For a declared port that handles TLS itself: whether a client with this IP address may do without TLS. */
  acceptsPlain(host: string): boolean;
  /**
   * Converts an address of this node to the form to give to clients. If the node's certificate is valid for one of its
   * DNS names, that name replaces the IP address, so that clients can verify the certificate.
   */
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
  /** The node's environment, such as the network and DNS lookups, which tests replace. */
  readonly parts: HostParts;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly dataDir: DataDir | undefined;
  /** The list of the cluster's members. Undefined if no role of this node provides one. */
  readonly membership: Membership | undefined;
  /** Records messages and events, if the node was started with `record`. */
  readonly recorder: Recorder | undefined;
  readonly clients: Clients;
  /** Returns the token that the node itself sends: the first one with the strongest right. A reload can change it. */
  readonly token: () => string | undefined;
  /** Sends an event to the event stream. */
  readonly publish: (event: NodeEventBody) => void;
  /** Stops the node because of this error. */
  readonly fail: (cause: unknown) => void;
  /**
   * Reports a background error, which no caller is waiting for, to the log and to `onError`. The node keeps running.
   */
  readonly report: Report;
  /** Tells the node that a role's readiness may have changed, so that the node checks it again. */
  readonly noteReady: () => void;
}

/** What the raft groups of a node use. */
export interface RaftContext extends HostContext {
  /** The network on the Raft port, which all groups of the node share. */
  readonly network: Network;
  /** The node's outer ports behind a NAT (see forwarded-ports.ts). If absent, `advertisedPort` determines them. */
  readonly forwarding?: {
    /** Returns the port at which a role's local `port` is believed to be reachable from outside. */
    outerPort(role: string, port: number): number;
    /** Returns a second candidate for other servers to test, if this node cannot test its ports itself. */
    otherPort(role: string, port: number): number | undefined;
  };
  /** The addresses of seeds that lead to a member with a different address. The role swim maintains them. */
  readonly seedAliases: Map<Address, readonly string[]>;
  /** Whether the data disk is full or failing. */
  readonly isDiskFull?: () => boolean;
  /** Removes a dead node from one of this node's Raft groups, at the request of a node that does not run that group. */
  readonly forget?: (group: string, node: string) => Promise<object>;
}
