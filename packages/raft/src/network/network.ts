// Connects the Raft servers of a process to their peers and clients. All groups of the process share one port.
//
// `RaftNetwork` accepts every incoming stream, and routes it by its first frame (frames.ts):
// - The "hello" of another server names a group and a receiver, and goes to that `Group`.
// - The hello of a client names a group, which serves the stream with client-stream.ts.
// - Anything else may be a request from another node, and goes to `PeerRequests` (peer-requests.ts).
//
// `Group` holds the streams of one Raft group. Two servers are connected by two streams, one for each direction. A
// server sends messages only on the stream that it has opened (`Link`, link.ts). On a stream that it has accepted, it
// writes only keep-alives, by which the sender can tell that the stream still works. One timer ticks twice a second for
// all streams, and closes those that have fallen silent (ADR 13).
//
// On a slow network, one large frame can take longer to arrive than the timeouts allow. So a frame that is incomplete,
// but keeps arriving at a minimum rate, is reported as "progress" (ADR 38). If it comes from a server, the local Raft
// server is told, so that it does not consider the sender silent. If it comes from a client, the client is told,
// because a client moves to another server when its requests get no response.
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
import type { ByteStream, Cancel, Clock, Logger, StreamHandlers, Streams } from '@grp/core';
import {
  tryParseAddress,
  checkOptions,
  checkValue,
  guardedLogger,
  is,
  openChecks,
  required,
  type OptionChecks,
  Arrival,
  FrameReader,
  frameOf,
} from '@grp/core/internal';
import { clockCheck } from '../checks.ts';
import { decodeMessage, EntriesCodec, type Message, writeMessage } from '../protocol/messages.ts';
import { PeerRequests, requestBytesMax } from './peer-requests.ts';
import { allServers, allVoters, smallGroupMax } from '../protocol/configurations.ts';
import type { RaftPeers } from '../protocol/effects.ts';
import { serveStream, type ServeClient } from './client-stream.ts';
import { type Dial, dialer, type ResolveAddress } from './dial.ts';
import { Link, PeerAddresses } from './link.ts';
import type { Configuration, ServerId } from '../protocol/types.ts';
import * as frames from './frames.ts';
import type { ClientHello, Hello } from './frames.ts';
import type { PayloadCodec } from '../protocol/payload.ts';

/**
 * A stream is refused if it has sent more than this many bytes without completing its first frame. That frame may be a
 * request of the largest size, with its length, magic and version.
 */
const firstFrameBytesMax = requestBytesMax + 16;
/** How often streams are checked. */
const tickMs = 500;
/** A new stream must send its first frame within this many ticks (3 s). */
const helloTicksMax = 6;
/** The minimum time between two keep-alives on an accepted stream. */
const keepaliveGapMs = 400;
/**
 * An encrypted stream is decrypted in units called "records". While a client's record is incomplete, the client gets
 * keep-alives only if its frame has made progress within this time. If its bytes merely trickle in, below the minimum
 * rate for progress, the keep-alives stop, which makes the client try another server.
 */
const trickleMs = 1_500;

interface NetworkPorts {
  /** Opens and accepts streams. They are encrypted if the cluster has a key (`sealStreams` in `@grp/transport-udp`). */
  readonly streams: Streams;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Resolves the host names in addresses, anew for each connection. Without it, only IP addresses work. */
  readonly resolve?: ResolveAddress | undefined;
}

const portChecks: OptionChecks<NetworkPorts> = {
  streams: required(is.objectWith('dial', 'onAccept')),
  clock: required(clockCheck),
  logger: openChecks.logger,
  resolve: is.function,
};

/** The receiver of an accepted stream, chosen by its first frame. */
interface Receiver {
  /** The frame to send back periodically while bytes arrive. Streams of requests between nodes have none. */
  readonly keepalive?: Uint8Array;
  /** Handles a frame. Returns false if it is invalid, in which case the stream is closed. */
  take(frame: Uint8Array): boolean;
  /** Called when a large frame is still incomplete, but has made progress. */
  receiving?(): void;
  /** Returns the frame that reports such progress in place of the next keep-alive. Only client streams have this. */
  progress?(): Uint8Array | undefined;
  /** Called when the stream can accept bytes again after backpressure. */
  drained?(): void;
  close(): void;
}

/**
 * The connections to other Raft servers: one long-lived stream for each peer and direction. Several groups in one
 * process can share a network, and with it a port.
 *
 * Servers are identified by their ids. A server's address can come from the group's configuration, from `learn`, or
 * from the server itself when it connects.
 */
export class RaftNetwork {
  /** Requests between nodes, which use the same port as Raft's messages. */
  readonly requests: PeerRequests;
  readonly #ports: NetworkPorts;
  readonly #dial: Dial;
  readonly #groups = new Map<string, Group>();
  /** The addresses from `learn`, by group. They are kept here because the group may not have joined yet. */
  readonly #learned = new Map<string, Map<ServerId, readonly string[]>>();
  /** The accepted streams that have not sent their first frame yet, each with its age in ticks. */
  readonly #awaitingHello = new Map<ByteStream, number>();
  readonly #cancelAccept: Cancel;
  #cancelTick: Cancel | undefined;
  #droppedCount = 0;

  constructor(given: NetworkPorts) {
    const ports = checkOptions('new RaftNetwork', given, portChecks);
    this.#ports = { ...ports, logger: guardedLogger(ports.logger) };
    this.#dial = dialer(ports, ports.resolve);
    const hearsFrom = (address: string): boolean =>
      [...this.#groups.values()].some((group) => group.hearsFrom(address));
    this.requests = new PeerRequests({ dial: this.#dial, clock: ports.clock, hearsFrom });
    this.#cancelAccept = ports.streams.onAccept((stream) => this.#accept(stream));
  }

  /** The ports with which a `RaftClient` connects to servers in the same way as this network. */
  get dialing(): Pick<NetworkPorts, 'streams' | 'resolve'> {
    const { streams, resolve } = this.#ports;
    return { streams, resolve };
  }

  /** The number of dropped messages and refused streams. */
  get droppedCount(): number {
    return this.#droppedCount;
  }

  /** Connects a group to its peers, and accepts streams for it. Call `close` on the result to disconnect the group. */
  join(options: GroupOptions): RaftPeers & { close(): void } {
    const { clock, logger, streams } = this.#ports;
    const drop = (): void => void this.#droppedCount++;
    const learned = (id: ServerId): readonly string[] => this.#learned.get(options.group)?.get(id) ?? [];
    const group = new Group({ self: streams.self, dial: this.#dial, clock, logger, drop, learned }, options);
    this.#groups.set(options.group, group);
    for (const [id, addresses] of this.#learned.get(options.group) ?? []) group.learn(id, addresses);
    this.#scheduleTick();
    return {
      send: (to, message) => group.send(to, message),
      configure: (configuration) => group.configure(configuration),
      dropQueues: () => group.dropQueues(),
      close: () => {
        group.close();
        if (this.#groups.get(options.group) === group) this.#groups.delete(options.group);
      },
    };
  }

  /**
   * Sets the addresses of a server, best first, replacing those from earlier calls. Host names are resolved anew for
   * each connection. You can call this before the group has joined, and for a server that is not in its configuration.
   */
  learn(group: string, id: ServerId, given: readonly string[]): void {
    checkValue('network.learn', 'group', group, is.string);
    checkValue('network.learn', 'id', id, is.string);
    checkValue('network.learn', 'addresses', given, is.listOf(is.string));
    const addresses = [...given];
    const learned = this.#learned.get(group) ?? new Map<ServerId, readonly string[]>();
    this.#learned.set(group, learned.set(id, addresses));
    if (addresses.length === 0) learned.delete(id);
    this.#groups.get(group)?.learn(id, addresses);
  }

  /** Returns the address of the current connection to a server, or of the next attempt. Undefined if none is known. */
  addressOf(group: string, id: ServerId): string | undefined {
    checkValue('network.addressOf', 'group', group, is.string);
    checkValue('network.addressOf', 'id', id, is.string);
    return this.#groups.get(group)?.addressOf(id) ?? this.#learned.get(group)?.get(id)?.[0];
  }

  /** Disconnects all groups and stops accepting streams. You must close the constructor's `streams` yourself. */
  close(): void {
    this.#cancelAccept();
    this.#cancelTick?.();
    this.requests.close();
    for (const group of this.#groups.values()) group.close();
    this.#groups.clear();
    for (const stream of Array.from(this.#awaitingHello.keys())) stream.abort();
  }

  /**
   * Returns the handlers for an incoming stream. They split it into frames, route it by the first frame, and pass the
   * later frames to the receiver. As bytes arrive, they also send keep-alives back, and report the progress of a frame
   * that is still incomplete.
   */
  #accept(stream: ByteStream): StreamHandlers {
    const { clock } = this.#ports;
    const reader = new FrameReader(frames.frameBytesMax, { freesChunks: true });
    let receiver: Receiver | undefined; // undefined until the first frame is complete
    let totalBytes = 0; // limits the size of that first frame

    // These three describe the incomplete frame, and are reset when it is complete.
    const arrival = new Arrival(); // decides whether it is arriving fast enough to be making progress
    let partialBytes = 0;
    let hasFrameProgressed = false;

    // These three decide when to send a keep-alive, and which kind.
    let lastKeepaliveAt = -Infinity;
    let lastProgressAt = -Infinity;
    let hasProgressToReport = false; // the next keep-alive to a client is to report progress

    this.#awaitingHello.set(stream, 0);
    this.#scheduleTick();

    const refuse = (): void => {
      this.#droppedCount++;
      stream.abort();
    };
    const notePartialFrame = (byteCount: number): void => {
      partialBytes += byteCount;
      if (partialBytes < frames.partBytesMin || !arrival.advances(byteCount, clock.now())) return;
      // A client leaves a server that neither completes its requests nor reports progress. `arrival` treats the first
      // bytes of any frame as progress, so do not report those to the client. Otherwise, new requests would keep it
      // here although its earlier requests are stuck.
      hasProgressToReport ||= hasFrameProgressed;
      hasFrameProgressed = true;
      lastProgressAt = clock.now();
      receiver?.receiving?.();
    };
    const sendKeepaliveIfDue = (): void => {
      if (receiver?.keepalive === undefined || clock.now() - lastKeepaliveAt < keepaliveGapMs) return;
      lastKeepaliveAt = clock.now();
      stream.write((hasProgressToReport ? receiver.progress?.() : undefined) ?? receiver.keepalive);
      hasProgressToReport = false;
    };

    return {
      // Encrypted bytes have arrived, but cannot be decrypted until the rest of their record follows.
      onPartialRecord(byteCount) {
        notePartialFrame(byteCount);
        const isClient = receiver?.progress !== undefined; // only the receivers of clients have this method
        if (!isClient || clock.now() - lastProgressAt < trickleMs) sendKeepaliveIfDue();
      },
      onData: (bytes: Uint8Array) => {
        totalBytes += bytes.length;
        const received = reader.push(bytes);
        if (received === undefined) return refuse();
        for (const frame of received) {
          if (receiver === undefined) {
            receiver = this.#route(stream, frame);
            if (receiver === undefined) return refuse();
            this.#awaitingHello.delete(stream);
          } else if (!receiver.take(frame)) return refuse();
        }
        if (receiver === undefined && totalBytes > firstFrameBytesMax) return refuse();

        // If a frame was completed, start measuring afresh for the next one.
        if (received.length > 0) {
          arrival.end();
          partialBytes = 0;
          hasFrameProgressed = false;
        } else notePartialFrame(bytes.length);
        sendKeepaliveIfDue();
      },
      onDrain: () => receiver?.drained?.(),
      onEnd: () => stream.end(),
      onClose: () => {
        this.#awaitingHello.delete(stream);
        receiver?.close();
      },
    };
  }

  /** Finds the receiver of a stream by its first frame. Returns undefined if the stream must be refused. */
  #route(stream: ByteStream, frame: Uint8Array): Receiver | undefined {
    const hello = frames.decodeHello(frame);
    if (hello !== undefined) {
      const group = this.#groups.get(hello.group);
      // The stream is refused if no group has this name. But the name may be that of a local group with a new lineage,
      // so show the hello to each of them.
      if (group === undefined) {
        for (const localGroup of this.#groups.values()) localGroup.called(hello);
      }
      return hello.to === group?.self ? group?.accepted(stream, hello) : undefined;
    }
    const client = frames.decodeClientHello(frame);
    if (client === undefined) return this.requests.accept(stream, frame);
    // A client may not know the lineage, and then asks for the group by its bare name.
    const group =
      this.#groups.get(client.group) ?? [...this.#groups.values()].find((one) => one.clientGroup === client.group);
    return group?.acceptedClient(stream, client);
  }

  /** Schedules the next tick, unless there are no groups and no new streams to check. */
  #scheduleTick(): void {
    if (this.#cancelTick !== undefined || (this.#groups.size === 0 && this.#awaitingHello.size === 0)) return;
    const { clock } = this.#ports;
    this.#cancelTick = clock.wakeAt(clock.now() + tickMs, () => {
      this.#cancelTick = undefined;
      for (const group of this.#groups.values()) group.tick();
      for (const [stream, ticks] of this.#awaitingHello) {
        this.#awaitingHello.set(stream, ticks + 1);
        if (ticks >= helloTicksMax) stream.abort();
      }
      this.#scheduleTick();
    });
  }
}

/**
 * The most servers outside the configuration that this server connects to at a time. It has to connect to some, because
 * one of them may be a leader that is adding it to the group.
 */
const unknownPeersMax = 8;
/** `Group.learn` ignores new servers once it has addresses for this many. Also limits the size of `#refused`. */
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

interface GroupOptions {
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
  /** The address that this process listens on. In contrast, `GroupOptions.self` is the server's id. */
  readonly self: string;
  readonly dial: Dial;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Counts a dropped message. */
  readonly drop: () => void;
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

/** The streams of one group. */
class Group {
  readonly self: ServerId;
  readonly clientGroup: string | undefined;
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
  /** The streams of clients. The value is set only for clients that want to be sent the servers' addresses. */
  readonly #clients = new Map<ByteStream, ReturnType<typeof serveStream> | undefined>();
  readonly #entries: EntriesCodec;
  /** The servers of the Raft configuration, and any others for which it has an address. */
  #configured: ReadonlySet<ServerId> = new Set();
  #voters: readonly ServerId[] = [];

  constructor(ports: GroupPorts, options: GroupOptions) {
    this.#entries = new EntriesCodec(options.payloads);
    this.self = options.self;
    this.clientGroup = options.groupId?.clientGroup;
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
    // A server of the configuration has no link yet if these are its first addresses, so create one. For any other
    // server, only an existing link is told to dial.
    (this.#configured.has(id) && addresses.length > 0 ? this.#ensureLink(id) : this.#links.get(id))?.hurry();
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
    if (!isSent) this.#ports.drop();
  }

  dropQueues(): void {
    for (const link of this.#links.values()) link.dropQueue();
  }

  /**
   * Handles a stream that the network has accepted from another server, and returns its receiver. Returns undefined to
   * refuse it, because the sender belongs to another cluster or group.
   */
  accepted(stream: ByteStream, hello: Hello): Receiver | undefined {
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
  acceptedClient(stream: ByteStream, { wantsServers, label }: ClientHello): Receiver | undefined {
    const { serveClient, payloads, groupId: identity } = this.#options;
    if (serveClient === undefined || this.#isOtherLabel(label)) return undefined;
    const client = serveStream(stream, payloads, serveClient, wantsServers ? identity?.storeName : undefined);
    this.#clients.set(stream, wantsServers ? client : undefined);
    if (wantsServers) client.sendServers(this.#servers());
    return { ...client, close: () => this.#clients.delete(stream) };
  }

  /**
   * Handles a call from a server whose hello names a group that is not on this port. If the hello is addressed to this
   * server, and names this group with a lineage appended, that is reported to `onStranger`.
   */
  called({ group, to, label }: Hello): void {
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

    const servers = this.#clients.size === 0 ? [] : this.#servers();
    for (const client of this.#clients.values()) client?.sendServers(servers);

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
    for (const stream of [...this.#accepted.keys(), ...this.#clients.keys()]) stream.abort();
    this.#accepted.clear();
    this.#clients.clear();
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
    (link ?? this.#ensureLink(from)).hurry({ hasMoved: news === 'moved' });
    if (news !== 'known') this.#options.heard?.(from, address);
  }

  /** Whether a caller belongs to another cluster. If either side has no label, they are assumed to match. */
  #isOtherLabel(label: string | undefined): boolean {
    return label !== undefined && label !== (this.#options.groupId?.label ?? label);
  }

  /** The addresses of all servers in the configuration, including this one. */
  #servers(): readonly string[] {
    const { self: listenAddress } = this.#ports;
    const { address = listenAddress } = this.#options;
    return [...this.#configured].flatMap((id) => (id === this.self ? address : (this.addressOf(id) ?? [])));
  }

  #receive(from: ServerId, frame: Uint8Array): void {
    const message = decodeMessage(frame, this.#options.payloads);
    if (message === undefined) this.#ports.drop();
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
    const { self: listenAddress, dial, clock, logger } = this.#ports;
    const { group, address = listenAddress, connected, disconnected, groupId: identity } = this.#options;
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
          address,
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
