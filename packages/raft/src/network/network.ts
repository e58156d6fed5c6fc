import {
  tryParseAddress,
  type ByteStream,
  type Cancel,
  type Clock,
  type Logger,
  type StreamHandlers,
  type Streams,
} from '@grp/core';
import { checkOptions, checkValue, guardedLogger, is, openChecks, required, type OptionChecks } from '@grp/core/edge';
import { Arrival } from '@grp/core/internal';
import { FrameReader, frameOf } from '@grp/core/wire';
import { clockCheck } from '../checks.ts';
import { decodeMessage, EntriesCodec, type Message, writeMessage } from '../protocol/messages.ts';
import { PeerRequests } from './peer-requests.ts';
import { allServers, allVoters, smallGroupMax } from '../protocol/configurations.ts';
import type { RaftPeers } from '../protocol/effects.ts';
import { serveStream, type ServeClient } from './client-stream.ts';
import { type Dial, dialer, type ResolveAddress } from './dial.ts';
import { Link, PeerAddresses } from './link.ts';
import type { Configuration, ServerId } from '../protocol/types.ts';
import * as frames from './frames.ts';
import type { ClientHello, Hello } from './frames.ts';
import type { PayloadCodec } from '../protocol/payload.ts';

/** Longest first frame of a stream: a hello, or a request of another node. */
const helloBytesMax = 16_384;
/** How often streams are checked. */
const tickMs = 500;
/** Ticks until a new stream must have sent its hello: 3 s. */
const helloTicksMax = 6;
/** Shortest time between two keep-alives on a stream. */
const keepaliveGapMs = 400;
/** A client whose encrypted record has not advanced for this long gets no more keep-alives, so it tries another server. */
const trickleMs = 1_500;

/** Unencrypted streams, for the upgrade of a cluster with a key from a version that does not encrypt raft's streams. */
export interface PlaintextPhase {
  /** The streams of the same port without encryption. */
  readonly streams: Streams;
  /** Whether unencrypted streams of this group are still accepted. */
  accepts(group: string): boolean;
  /** Called twice a second during the phase, with the servers that have not proved the key. False ends the phase. */
  continues?(group: string, unproven: readonly string[]): boolean;
  /**
   * All other servers of the group have proved that they have the key. From now on, unencrypted streams are refused.
   */
  ended(group: string): void;
}

interface NetworkPorts {
  /** Encrypted if the cluster has a key (`sealStreams` of `@grp/transport-udp`). */
  readonly streams: Streams;
  /** Absent: only streams of `streams` are accepted. */
  readonly plaintext?: PlaintextPhase | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Looks up the host names in addresses, for each connection (default: addresses contain no names). */
  readonly resolve?: ResolveAddress | undefined;
}

const portChecks: OptionChecks<NetworkPorts> = {
  streams: required(is.objectWith('dial', 'onAccept')),
  plaintext: is.objectWith('accepts', 'ended'),
  clock: required(clockCheck),
  logger: openChecks.logger,
  resolve: is.function,
};

/** A stream after its hello. */
interface Joined {
  /** The keep-alive that is sent from time to time while bytes arrive; none: other frames serve as responses. */
  readonly keepalive?: Uint8Array;
  /** False: the frame is invalid, so the stream must be closed. */
  take(frame: Uint8Array): boolean;
  /** A long frame has advanced. */
  receiving?(): void;
  /** What replaces the next keep-alive after that. Only clients get it. */
  progress?(): Uint8Array | undefined;
  drained?(): void;
  close(): void;
}

/**
 * The connections to other servers: one long-lived stream for each peer and direction. Several groups of one process
 * share the port, because the first frame of a stream names the group. Servers are identified by id. The address can
 * come from the server itself, from `learn` or from the configuration.
 */
export class RaftNetwork {
  /** Requests between nodes, besides raft's messages. */
  readonly requests: PeerRequests;
  readonly #ports: NetworkPorts;
  readonly #dial: Dial;
  readonly #groups = new Map<string, Group>();
  /** Addresses from `learn`, by group. The group may join later. */
  readonly #learned = new Map<string, Map<ServerId, readonly string[]>>();
  /** Streams without a hello, with their age in ticks. */
  readonly #strange = new Map<ByteStream, number>();
  readonly #cancel: Cancel;
  #cancelTick: Cancel | undefined;
  /** Groups that may need unencrypted streams. */
  readonly #plainGroups = new Set<string>();
  #cancelPlain: Cancel | undefined;
  #droppedCount = 0;

  constructor(given: NetworkPorts) {
    const ports = checkOptions('new RaftNetwork', given, portChecks);
    this.#ports = { ...ports, logger: guardedLogger(ports.logger) };
    this.#dial = dialer(ports, ports.resolve);
    const hearsFrom = (address: string): boolean =>
      [...this.#groups.values()].some((group) => group.hearsFrom(address));
    this.requests = new PeerRequests({ dial: this.#dial, clock: ports.clock, hearsFrom });
    this.#cancel = ports.streams.onAccept((stream) => this.#accept(stream));
    // Older servers may connect before the first group has joined. They are refused, and connect again.
    this.#hearPlaintext();
  }

  /** The number of dropped messages and refused streams. */
  get droppedCount(): number {
    return this.#droppedCount;
  }

  /** Opens the connections of a group, until `close`. */
  join(options: GroupOptions): RaftPeers & { close(): void } {
    const { clock, logger, streams } = this.#ports;
    const drop = (): void => void this.#droppedCount++;
    const plaintext = this.#plaintextOf(options.group);
    const group = new Group({ self: streams.self, dial: this.#dial, plaintext, clock, logger, drop }, options);
    this.#groups.set(options.group, group);
    for (const [id, addresses] of this.#learned.get(options.group) ?? []) group.learn(id, addresses);
    this.#wakeLater();
    return {
      send: (to, message) => group.send(to, message),
      configure: (configuration) => group.configure(configuration),
      dropQueues: () => group.dropQueues(),
      close: () => {
        group.close();
        this.#endPlaintext(options.group);
        if (this.#groups.get(options.group) === group) this.#groups.delete(options.group);
      },
    };
  }

  /**
   * Sets the addresses of a server, the best first. They replace those of earlier calls. Names are looked up for each
   * connection. The group can join later, and the server need not be in its configuration.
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

  /** The address of the current connection to a server, or of the next attempt. */
  addressOf(group: string, id: ServerId): string | undefined {
    return this.#groups.get(group)?.addressOf(id) ?? this.#learned.get(group)?.get(id)?.[0];
  }

  /** Closes all streams. Close the `Streams` port yourself. */
  close(): void {
    this.#cancel();
    this.#cancelPlain?.();
    this.#cancelTick?.();
    this.requests.close();
    for (const group of this.#groups.values()) group.close();
    this.#groups.clear();
    for (const stream of Array.from(this.#strange.keys())) stream.abort();
  }

  /** Accepts unencrypted streams only while a group may need them. */
  #plaintextOf(group: string): GroupPorts['plaintext'] {
    const { plaintext, clock, resolve } = this.#ports;
    if (plaintext?.accepts(group) !== true) {
      this.#endPlaintext(group);
      return undefined;
    }
    this.#plainGroups.add(group);
    this.#hearPlaintext();
    const ended = (): void => {
      this.#endPlaintext(group);
      plaintext.ended(group);
    };
    const continues = (unproven: readonly ServerId[]): boolean => plaintext.continues?.(group, unproven) !== false;
    return { dial: dialer({ streams: plaintext.streams, clock }, resolve), continues, ended };
  }

  #hearPlaintext(): void {
    this.#cancelPlain ??= this.#ports.plaintext?.streams.onAccept((stream) => this.#accept(stream, true));
  }

  #endPlaintext(group: string): void {
    this.#plainGroups.delete(group);
    if (this.#plainGroups.size > 0) return;
    this.#cancelPlain?.();
    this.#cancelPlain = undefined;
  }

  #accept(stream: ByteStream, isPlain = false): StreamHandlers {
    const { clock } = this.#ports;
    const reader = new FrameReader(frames.frameBytesMax);
    let joined: Joined | undefined;
    const arrival = new Arrival();
    let partBytes = 0;
    let hasBegun = false;
    let hasAdvanced = false;
    let advancedAt = -Infinity;
    let early = 0;
    let keepaliveAt = -Infinity;
    this.#strange.set(stream, 0);
    this.#wakeLater();
    const refuse = (): void => {
      this.#droppedCount++;
      stream.abort();
    };
    const advance = (byteCount: number): void => {
      partBytes += byteCount;
      if (partBytes < frames.partBytesMin || !arrival.advances(byteCount, clock.now())) return;
      // A client hears only of frames that take time. Otherwise, each new request would hide that earlier ones are stuck.
      hasAdvanced ||= hasBegun;
      hasBegun = true;
      advancedAt = clock.now();
      joined?.receiving?.();
    };
    const keepAlive = (): void => {
      if (joined?.keepalive === undefined || clock.now() - keepaliveAt < keepaliveGapMs) return;
      keepaliveAt = clock.now();
      stream.write((hasAdvanced ? joined.progress?.() : undefined) ?? joined.keepalive);
      hasAdvanced = false;
    };

    return {
      onPartialRecord(byteCount) {
        advance(byteCount);
        if (joined?.progress === undefined || clock.now() - advancedAt < trickleMs) keepAlive();
      },
      onData: (bytes: Uint8Array) => {
        early += bytes.length;
        const received = reader.push(bytes);
        if (received === undefined) return refuse();
        for (const frame of received) {
          if (joined === undefined) {
            joined = this.#join(stream, frame, isPlain);
            if (joined === undefined) return refuse();
            this.#strange.delete(stream);
          } else if (!joined.take(frame)) return refuse();
        }
        if (joined === undefined && early > helloBytesMax) return refuse();

        if (received.length > 0) {
          arrival.end();
          partBytes = 0;
          hasBegun = false;
        } else advance(bytes.length);
        keepAlive();
      },
      onDrain: () => joined?.drained?.(),
      onEnd: () => stream.end(),
      onClose: () => {
        this.#strange.delete(stream);
        joined?.close();
      },
    };
  }

  /** Finds the receiver of a stream by its first frame. Undefined: the stream is refused. */
  #join(stream: ByteStream, frame: Uint8Array, isPlain: boolean): Joined | undefined {
    const hello = frames.decodeHello(frame);
    if (hello !== undefined) {
      const group = this.#groups.get(hello.group);
      if (group === undefined && !isPlain) for (const other of this.#groups.values()) other.called(hello);
      return hello.to === group?.self ? group?.accepted(stream, hello, isPlain) : undefined;
    }
    if (isPlain) return undefined;
    const client = frames.decodeClientHello(frame);
    if (client === undefined) return this.requests.accept(stream, frame);
    const group =
      this.#groups.get(client.group) ?? [...this.#groups.values()].find((one) => one.clientGroup === client.group);
    return group?.acceptedClient(stream, client);
  }

  /** One timer for all streams, while there are any. */
  #wakeLater(): void {
    if (this.#cancelTick !== undefined || (this.#groups.size === 0 && this.#strange.size === 0)) return;
    const { clock } = this.#ports;
    this.#cancelTick = clock.wakeAt(clock.now() + tickMs, () => {
      this.#cancelTick = undefined;
      for (const group of this.#groups.values()) group.tick();
      for (const [stream, ticks] of this.#strange) {
        this.#strange.set(stream, ticks + 1);
        if (ticks >= helloTicksMax) stream.abort();
      }
      this.#wakeLater();
    });
  }
}

/**
 * The most servers outside the configuration to which this server connects at a time. One of them may be the leader
 * that adds it.
 */
const unknownPeersMax = 8;
/** Servers outside the configuration whose addresses are kept. */
const addressBooksMax = 256;
/** Accepted streams are closed after this many ticks of silence: 3 s. */
const silentTicksMax = 6;

/** Keeps apart two groups with the same name. */
export interface GroupGreeting {
  /** The text with which this server opens a stream to another one. */
  greeting(): string;
  /** Whether a stream with this text is accepted. It is empty if the sender has none. */
  admits(from: ServerId, greeting: string): boolean;
  /** False: the clients may mean another group, so their requests are refused. */
  mayServe(): boolean;
  /** The text by which clients recognize the group (default: they accept this server for any group). */
  readonly storeName?: (() => string) | undefined;
  /** The label of the cluster. Streams with another one are refused (default: labels are not compared). */
  readonly label?: string | undefined;
  /** Another name under which clients reach the group: its name without the lineage. */
  readonly clientGroup?: string | undefined;
  /** For a fork: the addresses in its log up to this entry are those of the original, and are not used. */
  readonly forkedAt?: number | undefined;
}

interface GroupOptions {
  readonly group: string;
  readonly groupId?: GroupGreeting | undefined;
  readonly self: ServerId;
  /** The address for other servers (default: where it listens). */
  readonly address?: string | undefined;
  readonly payloads: PayloadCodec;
  readonly receive: (from: ServerId, message: Message) => void;
  /** More bytes of a long message have arrived. */
  readonly receiving?: ((from: ServerId) => void) | undefined;
  /** @deprecated It is never called. Leave it out. */
  readonly slowRequests?: ((waitedMs: number) => void) | undefined;
  readonly connected: (peer: ServerId) => void;
  readonly disconnected: (peer: ServerId) => void;
  /** Another server has sent a new address of its own. */
  readonly heard?: ((peer: ServerId, address: string) => void) | undefined;
  /** A server has connected for an unknown group whose name is this group's name, `+` and a suffix. */
  readonly onStranger?: ((group: string) => void) | undefined;
  /** Serves clients on the same port; absent: their streams are refused. */
  readonly serveClient?: ServeClient | undefined;
}

interface GroupPorts {
  readonly self: string;
  readonly dial: Dial;
  /** For servers of a version without encryption. Undefined: there is no key, or unencrypted streams are refused. */
  readonly plaintext:
    | {
        readonly dial: Dial;
        readonly continues: (unproven: readonly ServerId[]) => boolean;
        readonly ended: () => void;
      }
    | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly drop: () => void;
}

/** A stream of another server. */
interface Accepted {
  readonly from: ServerId;
  readonly address: string;
  readonly isPlain: boolean;
  /** Whether the peer sends keep-alives. If it does, it has failed when it is silent. */
  sendsKeepalives: boolean;
  silentTicks: number;
}

/** The streams of one group. */
class Group {
  readonly self: ServerId;
  readonly clientGroup: string | undefined;
  readonly #ports: GroupPorts;
  readonly #options: GroupOptions;
  readonly #links = new Map<ServerId, Link>();
  readonly #addresses = new Map<ServerId, PeerAddresses>();
  readonly #accepted = new Map<ByteStream, Accepted>();
  /** The servers whose hello `admits` has refused lately. They run, and call again twice a second. */
  readonly #refused = new Map<ServerId, Pick<Accepted, 'from' | 'address' | 'silentTicks'>>();
  /** The streams of clients, and the client if it wants the addresses of the servers. */
  readonly #clients = new Map<ByteStream, ReturnType<typeof serveStream> | undefined>();
  readonly #entries: EntriesCodec;
  #configured: ReadonlySet<ServerId> = new Set();
  #voters: readonly ServerId[] = [];
  /**
   * The servers that may still run a version without encryption. At first, these are all servers in the configuration.
   * A server is removed when it has proved that it has the key. Servers that are added later must use the key.
   */
  #unproven: Set<ServerId> | undefined;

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
    if (this.#ports.plaintext !== undefined && this.#configured.size > 0) {
      this.#unproven ??= new Set([...this.#configured, this.self]);
      for (const id of this.#unproven) if (id === this.self || !this.#configured.has(id)) this.#mustSeal(id);
    }
    for (const id of this.#configured) {
      if (id === this.self) continue;
      const address = addresses[id];
      if (address !== undefined) this.#book(id).configure(address);
      if (this.#book(id).all.length > 0) this.#link(id).hurry(false);
    }
  }

  learn(id: ServerId, addresses: readonly string[]): void {
    if (id === this.self) return;
    if (!this.#addresses.has(id) && (addresses.length === 0 || this.#addresses.size >= addressBooksMax)) return;
    this.#book(id).learn(addresses);
    // The configuration may have no address for this server.
    (this.#configured.has(id) && addresses.length > 0 ? this.#link(id) : this.#links.get(id))?.hurry(false);
  }

  /** The current or last address of a server. */
  addressOf(id: ServerId): string | undefined {
    return this.#links.get(id)?.address ?? this.#addresses.get(id)?.all[0];
  }

  /** Whether a server at this address sends raft's messages now. A forwarder in front of a stopped server sends none. */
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
   * `isPlain`: the port is encrypted, but this stream is not. Undefined: the stream is refused, because its sender must
   * use the key, or belongs to another group.
   */
  accepted(stream: ByteStream, { from, address, groupId = '', label }: Hello, isPlain: boolean): Joined | undefined {
    if (this.#isOtherLabel(label)) return undefined;
    if (isPlain && this.#unproven?.has(from) !== true) return undefined;
    this.#refused.delete(from);
    if (this.#options.groupId?.admits(from, groupId) === false) {
      if (this.#refused.size < addressBooksMax) this.#refused.set(from, { from, address, silentTicks: 0 });
      return undefined;
    }

    const accepted: Accepted = { from, address, isPlain, sendsKeepalives: false, silentTicks: 0 };
    this.#accepted.set(stream, accepted);
    if (!isPlain) {
      this.#proved(from);
      this.#meet(accepted);
    }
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

  /** Undefined: this group serves no clients, or none of that cluster. */
  acceptedClient(stream: ByteStream, { wantsServers, label }: ClientHello): Joined | undefined {
    const { serveClient, payloads, groupId } = this.#options;
    if (serveClient === undefined || this.#isOtherLabel(label)) return undefined;
    const client = serveStream(stream, payloads, serveClient, wantsServers ? groupId?.storeName : undefined);
    this.#clients.set(stream, wantsServers ? client : undefined);
    if (wantsServers) client.sendServers(this.#servers());
    return { ...client, close: () => this.#clients.delete(stream) };
  }

  /** Handles a hello for a group that is not on this port. It may be this group with another lineage. */
  called({ group, to, label }: Hello): void {
    if (this.#isOtherLabel(label)) return;
    const { group: own, self, onStranger } = this.#options;
    if (to === self && group.startsWith(`${own}+`)) onStranger?.(group);
  }

  /** Called at equal intervals: sends keep-alives, and closes streams whose peer sends none. */
  tick(): void {
    for (const link of this.#links.values()) link.tick();
    for (const [id, refused] of this.#refused) if (++refused.silentTicks > silentTicksMax) this.#refused.delete(id);
    this.#checkPlaintext();
    const calling = new Set<ServerId>();
    for (const [stream, accepted] of this.#accepted) {
      calling.add(accepted.from);
      if (!this.#links.has(accepted.from) && !accepted.isPlain) this.#meet(accepted);
      if (accepted.sendsKeepalives && ++accepted.silentTicks > silentTicksMax) stream.abort();
    }
    const servers = this.#clients.size === 0 ? [] : this.#servers();
    for (const client of this.#clients.values()) client?.sendServers(servers);
    for (const [id, link] of this.#links) {
      if (this.#configured.has(id) || calling.has(id)) continue;
      // This server was removed from the group, or never belonged to it, and is silent now.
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
   * A server that waits to be added knows no other servers. So it connects to servers that have connected to it, to
   * respond to them.
   */
  #meet({ from, address }: Accepted): void {
    if (from === this.self || tryParseAddress(address) === undefined) return;
    const link = this.#links.get(from);
    const unknownPeerCount = [...this.#links.keys()].filter((id) => !this.#configured.has(id)).length;
    if (link === undefined && !this.#configured.has(from) && unknownPeerCount >= unknownPeersMax) return;
    const news = this.#book(from).announce(address, link?.isOpen === true);
    (link ?? this.#link(from)).hurry(news === 'moved');
    if (news !== 'known') this.#options.heard?.(from, address);
  }

  #isOtherLabel(label: string | undefined): boolean {
    return label !== undefined && label !== (this.#options.groupId?.label ?? label);
  }

  /** The addresses of all servers in the configuration, including this one. */
  #servers(): readonly string[] {
    const { address = this.#ports.self } = this.#options;
    return [...this.#configured].flatMap((id) => (id === this.self ? address : (this.addressOf(id) ?? [])));
  }

  #checkPlaintext(): void {
    const unproven = [...(this.#unproven ?? [])];
    if (unproven.length === 0 || this.#ports.plaintext?.continues(unproven) !== false) return;
    for (const id of unproven) this.#proved(id);
  }

  /** Refuses unencrypted streams of this server from now on. False: they were refused already. */
  #mustSeal(id: ServerId): boolean {
    if (this.#unproven?.delete(id) !== true) return false;
    if (this.#unproven.size === 0) this.#ports.plaintext?.ended();
    return true;
  }

  /**
   * The server has proved that it has the key. Its unencrypted streams are closed, because they could come from
   * somebody else.
   */
  #proved(id: ServerId): void {
    if (!this.#mustSeal(id)) return;
    this.#links.get(id)?.refusePlaintext();
    for (const [stream, { from, isPlain }] of this.#accepted) if (isPlain && from === id) stream.abort();
  }

  #receive(from: ServerId, frame: Uint8Array): void {
    const message = decodeMessage(frame, this.#options.payloads);
    if (message === undefined) this.#ports.drop();
    else this.#options.receive(from, message);
  }

  #book(id: ServerId): PeerAddresses {
    const book = this.#addresses.get(id) ?? new PeerAddresses();
    this.#addresses.set(id, book);
    return book;
  }

  #link(id: ServerId): Link {
    const known = this.#links.get(id);
    if (known !== undefined) return known;
    const { group, address = this.#ports.self, connected, disconnected, groupId } = this.#options;
    const { plaintext, dial, clock, logger } = this.#ports;
    const link = new Link({
      group,
      peer: id,
      dial,
      plainDial: () => (this.#unproven?.has(id) === true ? plaintext?.dial : undefined),
      clock,
      logger,
      addresses: this.#book(id),
      hello: () =>
        frames.encodeHello({
          group,
          from: this.self,
          to: id,
          address,
          groupId: groupId?.greeting(),
          label: groupId?.label,
        }),
      // Keep-alives between all pairs would grow with the square of the servers. An election needs only those of voters.
      mayBeDormant: () =>
        this.#configured.size > smallGroupMax && !(this.#voters.includes(id) && this.#voters.includes(this.self)),
      onOpen: (isPlain) => {
        if (!isPlain) this.#proved(id);
        connected(id);
      },
      onBroken: () => disconnected(id),
    });
    this.#links.set(id, link);
    return link;
  }
}
