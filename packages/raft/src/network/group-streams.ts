// The streams of one Raft group on a `RaftNetwork` (network.ts): those to and from its other servers, and those of its
// clients.
//
// Two servers are connected by two streams, one for each direction. A server sends messages only on the stream that it
// has opened (`Link`, link.ts). On a stream that it has accepted, it writes only keep-alives (incoming-stream.ts).
//
// An address can lead to the wrong group, for example when another deployment reuses it. Four checks catch that:
// - The group's name, which is in every hello, separates the groups of one port. A group that was restored, recovered
//   or forked from another is named `NAME+LINEAGE`, where the "lineage" is a tag that tells it from its original.
// - The "label" in a hello names the cluster. It separates clusters whose groups have the same names.
// - The "greeting" in a server's hello carries the id of its group. It separates groups that have the same name and
//   label, but were created independently.
// - The "store name" identifies the group to its clients, for which the group is the store of their data. This check
//   runs the other way: the server sends the name, and the client compares it with the one that it expects.
// The last three come from the option `groupId` (`GroupGreeting`).
import type { ByteStream, Clock, Logger } from '@grp/core';
import { frameOf, tryParseAddress } from '@grp/core/internal';
import { allServers, allVoters, smallGroupMax } from '../protocol/configurations.ts';
import { decodeMessage, EntriesCodec, type Message, writeMessage } from '../protocol/messages.ts';
import type { PayloadCodec } from '../protocol/payload.ts';
import type { Configuration, ServerId } from '../protocol/types.ts';
import { serveStream, type ServeClient } from './client-stream.ts';
import type { Dial } from './dial.ts';
import * as frames from './frames.ts';
import type { ClientHello, Hello } from './frames.ts';
import type { Receiver } from './incoming-stream.ts';
import { Link, PeerAddresses } from './link.ts';

/**
 * The most servers outside the configuration that this server connects to at a time. It has to connect to some, because
 * one of them may be a leader that is adding it to the group.
 */
const unknownPeersMax = 8;
/** `learn` ignores new servers once it has addresses for this many. Also limits the size of `#refused`. */
const addressBooksMax = 256;
/** A stream from a server that sends keep-alives is closed after this many ticks of silence (3 s). */
const silentTicksMax = 6;

/**
 * Keeps apart two groups that have the same name. Each server puts a greeting, which identifies its group, into the
 * hello of its streams, and the receiver decides whether to accept it. The optional fields identify the group to
 * clients, and tell it from other clusters and from a group that it was copied from.
 */
export interface GroupGreeting {
  /** Returns the greeting that this server sends when it opens a stream to another server. */
  greeting(): string;
  /** Whether to accept a stream with this greeting. The greeting is empty if the sender has none. */
  admits(from: ServerId, greeting: string): boolean;
  /**
   * Whether this server may serve clients. While it is false, their requests are refused, because they may be meant for
   * another group.
   */
  mayServe(): boolean;
  /**
   * Returns the name by which clients recognize the group as their "store", the one that holds their data. The server
   * sends it to its clients. A client that has learned this server's address from another server disconnects if it
   * expects a different name. Without this function, clients have nothing to compare, and accept the server.
   */
  readonly storeName?: (() => string) | undefined;
  /** The label of the cluster. Streams with a different label are refused (default: labels are not compared). */
  readonly label?: string | undefined;
  /**
   * A second name under which clients can reach the group. A restored, recovered or forked group is called
   * `NAME+LINEAGE` on the wire, where the "lineage" is a tag that tells it from its original. This is the bare `NAME`.
   */
  readonly clientGroup?: string | undefined;
  /**
   * For a group that was forked from a copy of another: the last log index that it inherited. The addresses in entries
   * up to this index belong to the original group. The server removes them when it loads its log (server/node.ts), so
   * that they never reach the network.
   */
  readonly forkedAt?: number | undefined;
}

export interface GroupOptions {
  /** The group's name as it appears in hellos, which includes its lineage if it has one. */
  readonly group: string;
  /**
   * The checks that identify the group among others of the same name. Without them, every greeting is accepted. The
   * field `groupId` of a hello is something else: it holds the greeting, a string.
   */
  readonly groupId?: GroupGreeting | undefined;
  readonly self: ServerId;
  /** The address at which other servers reach this server (default: the address that it listens on). */
  readonly address?: string | undefined;
  readonly payloads: PayloadCodec;
  readonly receive: (from: ServerId, message: Message) => void;
  /** Called when more bytes of a large message have arrived, before the message is complete. */
  readonly receiving?: ((from: ServerId) => void) | undefined;
  /** `connected` and `disconnected` are called when this server's outgoing stream to a peer opens and ends. */
  readonly connected: (peer: ServerId) => void;
  readonly disconnected: (peer: ServerId) => void;
  /** Called when another server announces its address for the first time, or announces a different one. */
  readonly heard?: ((peer: ServerId, address: string) => void) | undefined;
  /**
   * Called when a server connects for a group that is not on this port, but whose name is this group's name followed by
   * `+` and a suffix. That may be this group with a new lineage, after a restore or a recovery.
   */
  readonly onStranger?: ((group: string) => void) | undefined;
  /** Serves clients on the same port. Without it, their streams are refused. */
  readonly serveClient?: ServeClient | undefined;
}

interface GroupPorts {
  readonly listenAddress: string;
  readonly dial: Dial;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly countDropped: () => void;
  /** Returns a server's addresses from `RaftNetwork.learn`. */
  readonly learned: (id: ServerId) => readonly string[];
}

/** An accepted stream from another server. */
interface Accepted {
  readonly from: ServerId;
  readonly address: string;
  /** Whether the peer has sent a keep-alive on this stream. Only then does silence mean that it has failed. */
  sendsKeepalives: boolean;
  silentTicks: number;
}

export class GroupStreams {
  readonly self: ServerId;
  readonly clientGroup: string | undefined;
  /** The address at which the other servers and the clients reach this server. */
  readonly #ownAddress: string;
  readonly #ports: GroupPorts;
  readonly #options: GroupOptions;
  /** The outgoing streams. A link redials with backoff, and its method `hurry` makes it dial without further delay. */
  readonly #links = new Map<ServerId, Link>();
  readonly #addresses = new Map<ServerId, PeerAddresses>();
  readonly #accepted = new Map<ByteStream, Accepted>();
  /**
   * The servers whose greeting was recently refused. `hearsFrom` includes them, because they are evidently running.
   * They dial again twice a second, which keeps their entries from expiring.
   */
  readonly #refused = new Map<ServerId, Pick<Accepted, 'from' | 'address' | 'silentTicks'>>();
  readonly #clients = new Set<ByteStream>();
  /** The clients that want to be kept informed of the servers' addresses. */
  readonly #subscribers = new Set<ReturnType<typeof serveStream>>();
  readonly #entries: EntriesCodec;
  /** The servers of the Raft configuration, and any others for which it has an address. */
  #configured: ReadonlySet<ServerId> = new Set();
  #voters: readonly ServerId[] = [];

  constructor(ports: GroupPorts, options: GroupOptions) {
    this.#entries = new EntriesCodec(options.payloads);
    this.self = options.self;
    this.clientGroup = options.groupId?.clientGroup;
    this.#ownAddress = options.address ?? ports.listenAddress;
    this.#ports = ports;
    this.#options = options;
  }

  configure(configuration: Configuration): void {
    const { addresses } = configuration;
    this.#configured = new Set([...allServers(configuration), ...Object.keys(addresses)]);
    this.#voters = allVoters(configuration);

    for (const id of this.#configured) {
      if (id === this.self) continue;
      const address = addresses[id];
      if (address !== undefined) this.#addressBook(id).configure(address);
      // If the server has an address and is not connected, dial it now.
      if (this.#addressBook(id).all.length > 0) this.#ensureLink(id).hurry();
    }
  }

  learn(id: ServerId, addresses: readonly string[]): void {
    if (id === this.self) return;
    if (!this.#addresses.has(id) && (addresses.length === 0 || this.#addresses.size >= addressBooksMax)) return;
    this.#addressBook(id).learn(addresses);
    // A server of the configuration has no link yet if these are its first addresses.
    if (this.#configured.has(id) && addresses.length > 0) this.#ensureLink(id);
    this.#links.get(id)?.hurry();
  }

  /** The current or last address of a server. */
  addressOf(id: ServerId): string | undefined {
    return this.#links.get(id)?.address ?? this.#addresses.get(id)?.all[0];
  }

  /** Whether a server that is known under this address has a stream to this server, or has just tried to open one. */
  hearsFrom(address: string): boolean {
    const callers = [...this.#accepted.values(), ...this.#refused.values()];
    return callers.some((one) => one.address === address || this.#addresses.get(one.from)?.all.includes(address));
  }

  send(to: ServerId, message: Message): void {
    const isSent = this.#links.get(to)?.send((writer) => writeMessage(writer, message, this.#entries)) === true;
    if (!isSent) this.#ports.countDropped();
  }

  dropQueues(): void {
    for (const link of this.#links.values()) link.dropQueue();
  }

  /**
   * Handles a stream that the network has accepted from another server, and returns its receiver. Returns undefined to
   * refuse it, because the sender belongs to another cluster or group.
   */
  acceptServer(stream: ByteStream, hello: Hello): Receiver | undefined {
    const { from, address, groupId: greeting = '', label } = hello;
    const { groupId: identity } = this.#options;
    if (this.#isOtherLabel(label)) return undefined;
    this.#refused.delete(from);
    if (identity?.admits(from, greeting) === false) {
      if (this.#refused.size < addressBooksMax) this.#refused.set(from, { from, address, silentTicks: 0 });
      return undefined;
    }

    const accepted: Accepted = { from, address, sendsKeepalives: false, silentTicks: 0 };
    this.#accepted.set(stream, accepted);
    this.#dialBack(accepted);
    return {
      keepalive: frameOf(frames.keepalive),
      take: (frame) => {
        accepted.silentTicks = 0;
        if (frames.isKeepalive(frame)) accepted.sendsKeepalives = true;
        else this.#receive(from, frame);
        return true;
      },
      receiving: () => {
        accepted.silentTicks = 0;
        this.#options.receiving?.(from);
      },
      close: () => this.#accepted.delete(stream),
    };
  }

  /**
   * Handles a stream that the network has accepted from a client, and returns its receiver. Returns undefined to refuse
   * it, because this group serves no clients, or the client belongs to another cluster.
   */
  acceptClient(stream: ByteStream, { wantsServers, label }: ClientHello): Receiver | undefined {
    const { serveClient, payloads, groupId: identity } = this.#options;
    if (serveClient === undefined || this.#isOtherLabel(label)) return undefined;
    const client = serveStream(stream, payloads, serveClient, wantsServers ? identity?.storeName : undefined);
    this.#clients.add(stream);
    if (wantsServers) {
      this.#subscribers.add(client);
      client.sendServers(this.#servers());
    }
    const close = (): void => {
      this.#clients.delete(stream);
      this.#subscribers.delete(client);
    };
    return { ...client, close };
  }

  /**
   * Handles a call from a server whose hello names a group that is not on this port. If the hello is addressed to this
   * server, and names this group with a lineage appended, that is reported to `onStranger`.
   */
  reportIfNewLineage({ group, to, label }: Hello): void {
    if (this.#isOtherLabel(label)) return;
    const { group: own, self, onStranger } = this.#options;
    if (to === self && group.startsWith(`${own}+`)) onStranger?.(group);
  }

  /** Sends keep-alives, closes silent streams and unneeded links, and sends changed addresses to the clients. */
  tick(): void {
    for (const link of this.#links.values()) link.tick();
    for (const [id, refused] of this.#refused) if (++refused.silentTicks > silentTicksMax) this.#refused.delete(id);

    // Check the accepted streams. A caller may still lack a link, for example because `unknownPeersMax` was reached.
    const calling = new Set<ServerId>();
    for (const [stream, accepted] of this.#accepted) {
      calling.add(accepted.from);
      if (!this.#links.has(accepted.from)) this.#dialBack(accepted);
      if (accepted.sendsKeepalives && ++accepted.silentTicks > silentTicksMax) stream.abort();
    }

    const servers = this.#subscribers.size === 0 ? [] : this.#servers();
    for (const client of this.#subscribers) client.sendServers(servers);

    for (const [id, link] of this.#links) {
      if (this.#configured.has(id) || calling.has(id)) continue;
      // The peer is not in the configuration and has no stream to this server, so the link is no longer needed.
      link.close();
      this.#links.delete(id);
      this.#addresses.delete(id);
    }
  }

  close(): void {
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    for (const stream of [...this.#accepted.keys(), ...this.#clients]) stream.abort();
    this.#accepted.clear();
    this.#clients.clear();
    this.#subscribers.clear();
  }

  /**
   * Notes the address in a caller's hello, and makes sure that there is a link to the caller. This includes callers
   * outside the configuration: a server that is waiting to be added knows no other servers, but must be able to respond
   * to the leader.
   */
  #dialBack({ from, address }: Accepted): void {
    if (from === this.self || tryParseAddress(address) === undefined) return;
    const link = this.#links.get(from);
    const unknownPeerCount = [...this.#links.keys()].filter((id) => !this.#configured.has(id)).length;
    if (link === undefined && !this.#configured.has(from) && unknownPeerCount >= unknownPeersMax) return;
    const news = this.#addressBook(from).announce(address, link?.isOpen === true);
    // The caller is evidently running, so dial it now. If it has moved, even an open stream may have to be replaced.
    this.#ensureLink(from).hurry({ hasMoved: news === 'moved' });
    if (news !== 'known') this.#options.heard?.(from, address);
  }

  /** Whether a caller belongs to another cluster. If either side has no label, they are assumed to match. */
  #isOtherLabel(label: string | undefined): boolean {
    return label !== undefined && label !== (this.#options.groupId?.label ?? label);
  }

  /** The addresses of all servers in the configuration, including this one. */
  #servers(): readonly string[] {
    return [...this.#configured].flatMap((id) => (id === this.self ? this.#ownAddress : (this.addressOf(id) ?? [])));
  }

  #receive(from: ServerId, frame: Uint8Array): void {
    const message = decodeMessage(frame, this.#options.payloads);
    if (message === undefined) this.#ports.countDropped();
    else this.#options.receive(from, message);
  }

  #addressBook(id: ServerId): PeerAddresses {
    const known = this.#addresses.get(id);
    if (known !== undefined) return known;
    // `tick` discards the book of a server outside the configuration, but what was learned about it still applies.
    const book = new PeerAddresses();
    book.learn(this.#ports.learned(id));
    this.#addresses.set(id, book);
    return book;
  }

  /** Returns the link to a server. If there is none, creates one, which starts to dial immediately. */
  #ensureLink(id: ServerId): Link {
    const known = this.#links.get(id);
    if (known !== undefined) return known;
    const { dial, clock, logger } = this.#ports;
    const { group, connected, disconnected, groupId: identity } = this.#options;
    const link = new Link({
      group,
      peer: id,
      dial,
      clock,
      logger,
      addresses: this.#addressBook(id),
      hello: () =>
        frames.encodeHello({
          group,
          from: this.self,
          to: id,
          address: this.#ownAddress,
          groupId: identity?.greeting(),
          label: identity?.label,
        }),
      // The keep-alives between all pairs of servers would grow quadratically. In a large group, only the links between
      // voters stay awake while idle, because an election needs them.
      mayBeDormant: () =>
        this.#configured.size > smallGroupMax && !(this.#voters.includes(id) && this.#voters.includes(this.self)),
      onOpen: () => connected(id),
      onBroken: () => disconnected(id),
    });
    this.#links.set(id, link);
    return link;
  }
}
