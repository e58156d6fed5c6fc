import { Deadlines, type Address, type Clock, type Millis, type Random } from '@grp/core';
import type { LinkSettings } from './config.ts';
import { EventQueue } from './event-queue.ts';
import { ChunkPool } from './packer.ts';
import { pathOf, Peer, sideName, type Node, type Session } from './peer.ts';
import {
  ackBytes,
  addressHash,
  dataHeaderBytes,
  decodeGreeting,
  encodeChallenge,
  encodeGreeting,
  encodeReset,
  offsets,
  packetTypes,
  protocolVersion,
  readI32,
  readId,
  resetBytes,
  sameId,
  sessionKey,
  usedFlag,
  type Greeting,
  type Id,
} from './wire.ts';

/** With more peers than this, acks wait longer. */
const pacePeers = 16;
/** The most by which the delay of acks grows: a datagram that is lost is repeated after this delay. */
const paceMax = 20;

export interface EngineOptions extends Pick<Node, 'settings' | 'datagramBytes' | 'transmit'> {
  /** The advertised address. */
  readonly self: Address | undefined;
  readonly random: Random;
  /** Such a peer may be busy although it sends no datagrams. */
  readonly hasStream?: (peer: Address) => boolean;
  /** Whether a session moves to a new port of its peer (default true). */
  readonly followsPorts?: boolean | undefined;
  /** The user sends to an address that has no peer yet. */
  readonly onDial?: ((path: Address) => void) | undefined;
}

/** A greeting that got a response and waits for the greeter's proof that it got the response. */
interface Pending {
  readonly session: Session;
  readonly windowPackets: number;
  readonly at: Millis;
}

/** The counters of one peer, since it became known here. */
export interface PeerStats {
  readonly peer: Address;
  readonly state: 'idle' | 'greeting' | 'open';
  /** Smoothed round trip; undefined before the first measurement. */
  readonly rttMs: Millis | undefined;
  readonly rtoMs: Millis;
  /** Waiting or not acknowledged, with headers. */
  readonly queuedBytes: number;
  readonly inFlightBytes: number;
  readonly windowBytes: number;
  readonly packetsSent: number;
  readonly packetsReceived: number;
  readonly messagesSent: number;
  readonly messagesDelivered: number;
  /** Of the current session. */
  readonly retransmits: number;
  readonly timeouts: number;
  readonly resets: number;
  /** How many packets were dropped here, by reason. */
  readonly drops: Readonly<Record<string, number>>;
}

/** Counters of all links of one process. */
export interface LinkStats {
  readonly peers: readonly PeerStats[];
  /** Drops that belong to no known peer. */
  readonly drops: Readonly<Record<string, number>>;
}

/**
 * The protocol of all links of one node, without I/O. Its methods take received datagrams and messages to send,
 * `transmit` sends datagrams, and `events` collects the events for the user. It sends only in `flush` and `wake`,
 * except for responses to unknown senders, which are never longer than the packet that they respond to.
 *
 * Two nodes agree on a session like this: a node that has something to send sends a hello with a new id. The peer responds
 * with its own id, and keeps its old session until a packet arrives that proves that the sender knows both ids. So a
 * forged or replayed hello ends no session, and an unknown sender never gets more bytes than it sent.
 *
 * A packet belongs to the session whose ids it has, whichever address it comes from. A hello may name the sender's
 * advertised address. The response then goes there, so only a node that receives at this address gets a session under
 * it.
 */
export class Engine {
  readonly events = new EventQueue();
  readonly peers = new Map<Address, Peer>();
  /** Drops that belong to no known peer, by reason. */
  readonly #drops = new Map<string, number>();
  readonly #settings: LinkSettings;
  readonly #random: Random;
  readonly #node: Node;
  readonly #hasStream: (peer: Address) => boolean;
  readonly #followsPorts: boolean;
  readonly #onDial: EngineOptions['onDial'];
  /** Undefined: this node announces no address, and ignores those of others. */
  readonly #self: Address | undefined;
  readonly #pending = new Map<Address, Pending>(); // the oldest first

  constructor({
    self,
    settings,
    random,
    datagramBytes,
    transmit,
    hasStream = () => false,
    onDial,
    followsPorts = true,
  }: EngineOptions) {
    this.#followsPorts = followsPorts;
    this.#onDial = onDial;
    this.#hasStream = hasStream;
    this.#self = settings.announcesAddress ? self : undefined;
    this.#settings = settings;
    this.#random = random;
    this.#node = {
      settings: { ...settings },
      datagramBytes,
      transmit,
      events: this.events,
      pool: new ChunkPool(datagramBytes),
      budget: { reserved: 0, maxBytes: settings.reassemblyBytesMax },
      dirty: [],
      timers: new Deadlines(),
    };
  }

  get needsFlush(): boolean {
    return this.#node.dirty.length > 0;
  }

  /** Whether all peers that respond have acknowledged everything. */
  get isFlushed(): boolean {
    for (const peer of this.peers.values()) if (peer.send.heldBytes > 0 && peer.problemCount < 2) return false;
    return true;
  }

  /** May be earlier than needed. Undefined: no timer is needed. */
  nextDeadline(): Millis | undefined {
    return this.#node.timers.earliest();
  }

  /** A copy of all counters. */
  stats(): LinkStats {
    const peers = [...this.peers.values()].map(({ address, state, send, counters, drops }) => ({
      peer: address,
      state,
      rttMs: send.roundTrips.smoothedMs,
      rtoMs: send.roundTrips.timeoutMs,
      queuedBytes: send.heldBytes,
      inFlightBytes: send.inFlightBytes,
      windowBytes: Math.round(send.congestion.bytes),
      ...counters,
      retransmits: send.retransmitCount,
      timeouts: send.timeoutCount,
      drops: Object.fromEntries(drops),
    }));
    return { peers, drops: Object.fromEntries(this.#drops) };
  }

  /** Queues a message. False: there is no room, or it is too long, and nothing was queued. */
  send(to: Address, message: Uint8Array, clock: Pick<Clock, 'now'>): boolean {
    const known = this.peers.get(to);
    if (known === undefined) this.#onDial?.(pathOf(to));
    const peer = known ?? this.#makePeer(to, clock.now());
    if (peer === undefined) this.#drop(undefined, 'send.peers-full');
    else if (message.length > this.#settings.maxPayloadBytes) peer.drop('send.too-long');
    else if (peer.send.add(message)) {
      peer.counters.messagesSent++;
      peer.touch();
      return true;
    } else {
      peer.wantedBytes = message.length;
      peer.drop('send.queue-full');
    }
    return false;
  }

  /** Handles a received datagram. */
  receive(from: Address, packet: Uint8Array, now: Millis): void {
    const known = this.peers.get(from);
    if (packet.length < resetBytes) return this.#drop(known, 'receive.short');
    if (packet[offsets.version] !== protocolVersion) return this.#drop(known, 'receive.version');
    const type = (packet[offsets.type] as number) & 0xf0;
    if (type !== packetTypes.data && type !== packetTypes.ack) return this.#receiveControl(from, known, packet, now);
    if (packet.length < (type === packetTypes.data ? dataHeaderBytes : ackBytes)) {
      return this.#drop(known, 'receive.short');
    }
    const peer = known?.session !== undefined && fits(known.session, packet) ? known : this.#peerOf(from, packet, now);
    if (peer === undefined) return;
    if (!peer.isProven) peer.prove();
    if (from === peer.path) peer.isHeardOnPath = true;
    else if (this.#followsPorts) this.#challenge(peer, from);
    peer.take(packet, type, now);
  }

  /** Forgets a peer, and tells it that the session has ended. */
  forget(address: Address): void {
    this.#pending.delete(address);
    const peer = this.peers.get(address);
    if (peer === undefined) return;
    peer.dismiss();
    peer.isGone = true;
    this.#node.timers.delete(peer);
    peer.send.clear();
    peer.receive.clear();
    this.peers.delete(address);
    this.#paceAcks();
  }

  /** The transport has reported that no process listens on the peer's port. */
  refused(address: Address, now: Millis): void {
    const peer = this.peers.get(address);
    if (peer === undefined || now - peer.refusedAt < this.#settings.rtoMinMs) return;
    peer.refusedAt = now; // one hint is enough for all packets in flight
    this.events.add('refused', address);
  }

  /** Sends waiting packets, as far as the windows allow, and acks that are due. */
  flush(now: Millis): void {
    const { dirty } = this.#node;
    if (dirty.length === 0) return;
    this.#node.dirty = [];
    for (const peer of dirty) {
      peer.isDirty = false;
      if (peer.isGone) continue;
      if (peer.session !== undefined) peer.flush(peer.session, now);
      else if (peer.state === 'idle' && peer.send.heldBytes > 0 && peer.greetAt === Infinity) this.#begin(peer, now);
    }
  }

  /** Does everything that is due at this time. */
  wake(now: Millis): void {
    const { timers } = this.#node;
    for (let peer = timers.takeDue(now); peer !== undefined; peer = timers.takeDue(now)) {
      peer.wakeAt = Infinity;
      if (peer.greetAt <= now) this.#greet(peer, now);
      if (peer.nextDeadline() <= now) peer.wake(now);
      peer.arm();
    }
  }

  #drop(peer: Peer | undefined, reason: string): void {
    if (peer === undefined) this.#drops.set(reason, (this.#drops.get(reason) ?? 0) + 1);
    else peer.drop(reason);
  }

  /** Takes time in proportion to the number of peers, so it is not used if the source of a packet is enough. */
  #find(test: (peer: Peer) => boolean): Peer | undefined {
    for (const peer of this.peers.values()) if (test(peer)) return peer;
    return undefined;
  }

  /**
   * A packet of the session has come from another port of the peer's host. Its source may be forged, so the session moves
   * only when a random key has come back from there, as in QUIC (RFC 9000 §8.2). No packet is shorter than the challenge.
   */
  #challenge(peer: Peer, path: Address): void {
    if (!peer.isHeardOnPath || hostOf(path) !== hostOf(peer.path)) return;
    if (peer.challenge?.path !== path) peer.challenge = { path, key: this.#freshId() };
    this.#node.transmit(path, encodeChallenge(peer.challenge.key));
  }

  /** The sender knows no session with the key of this packet. */
  #onReset(from: Address, packet: Uint8Array, now: Millis): void {
    const key = readId(packet, offsets.key);
    const moved = this.#find(({ challenge }) => challenge?.path === from && sameId(challenge.key, key));
    if (moved !== undefined) {
      moved.path = from;
      moved.challenge = undefined;
      return;
    }

    const peer = this.#find(({ session }) => session !== undefined && sameId(session.outgoing, key));
    if (peer === undefined) return this.#drop(this.peers.get(from), 'receive.stale');
    if (((packet[offsets.type] as number) & usedFlag) !== 0) peer.prove();
    peer.leave(now);
    if (peer.send.heldBytes > 0) this.#begin(peer, now);
  }

  #receiveControl(from: Address, known: Peer | undefined, packet: Uint8Array, now: Millis): void {
    const type = (packet[offsets.type] as number) & 0xf0;
    if (type === packetTypes.reset) return this.#onReset(from, packet, now);
    const greeting = decodeGreeting(packet);
    if (greeting === undefined) this.#drop(known, 'receive.malformed');
    else if (greeting.type === 'welcome') this.#onWelcome(known, greeting, now);
    else {
      const name = this.#nameOf(from, greeting);
      if (name !== undefined) this.#onHello(name, greeting, now);
    }
  }

  /** The first hello goes out at once. After repeated refusals, the next one waits longer. */
  #begin(peer: Peer, now: Millis): void {
    if (peer.greetCount === 0) this.#greet(peer, now);
    else peer.greetAt = now + Math.min(2 ** peer.greetCount, this.#settings.rtoMaxMs);
    peer.arm();
  }

  /** Sends a hello, the first time or again. */
  #greet(peer: Peer, now: Millis): void {
    const { rtoInitialMs, rtoMaxMs } = this.#settings;
    if (peer.state !== 'greeting') {
      peer.state = 'greeting';
      // If both sides say hello at the same time, both end up in the same session.
      peer.local = this.#pendingOf(peer.address, now)?.session.local ?? this.#freshId();
    }
    peer.greetAt = now + Math.min(rtoInitialMs * 2 ** peer.greetCount, rtoMaxMs);
    peer.greetedAt = now;
    peer.greetCount = Math.min(peer.greetCount + 1, 20);
    peer.watch(now);
    const hello = { type: 'hello', source: peer.local, destination: { low: 0, high: 0 } } as const;
    if (this.#self === undefined) return this.#say(peer.address, hello);
    this.#say(peer.address, { ...hello, name: { address: this.#self, dialled: addressHash(peer.address) } });
    this.#say(peer.address, { ...hello, name: 'doubled' }); // for peers that ignore named hellos
  }

  /** The name by which the user knows the sender of a hello. Undefined: the other hello of the pair counts. */
  #nameOf(from: Address, { name }: Greeting): Address | undefined {
    if (this.#self === undefined) return typeof name === 'object' ? undefined : from;
    if (typeof name !== 'object') return name === 'doubled' ? undefined : from;
    if (name.dialled === addressHash(this.#self)) return name.address;
    return from === name.address ? sideName(from, name.dialled) : from;
  }

  #onHello(from: Address, { source, windowPackets }: Greeting, now: Millis): void {
    const peer = this.peers.get(from);
    if (peer?.session !== undefined && sameId(peer.session.remote, source)) {
      if (peer.isProven) peer.drop('receive.stale');
      else this.#say(from, { type: 'welcome', source: peer.session.local, destination: source });
      return;
    }
    let pending = this.#pendingOf(from, now);
    if (pending === undefined || !sameId(pending.session.remote, source)) {
      const local = peer?.state === 'greeting' ? peer.local : this.#freshId();
      pending = { session: sessionOf(local, source), windowPackets, at: now };
      this.#pending.delete(from);
      this.#pending.set(from, pending);
      const [oldest] = this.#pending.keys();
      if (this.#pending.size > this.#settings.pendingMax) this.#pending.delete(oldest as Address);
    }
    this.#say(from, { type: 'welcome', source: pending.session.local, destination: source });
  }

  #onWelcome(known: Peer | undefined, { source, destination, windowPackets }: Greeting, now: Millis): void {
    const isGreeter = ({ state, local }: Peer): boolean => state === 'greeting' && sameId(destination, local);
    // A peer that knows this node by its source keeps one session with it, even if it is dialled at two addresses.
    const peer = known === undefined || this.#self !== undefined ? this.#find(isGreeter) : known;
    if (peer === undefined || !isGreeter(peer)) return this.#drop(known, 'receive.stale');
    this.#open(peer, sessionOf(peer.local, source), windowPackets);
    // The first round trip. Without it, an early loss would wait for the initial timeout. Only measured if one hello
    // was sent (Karn's algorithm).
    if (peer.greetCount === 1) peer.send.roundTrips.sample(now - peer.greetedAt);
    peer.heard(now);
    peer.receive.ackDue = true; // the ack proves that this side has the session
    peer.touch();
  }

  /**
   * Finds the peer of a packet that does not belong to a session with its source. It comes from another address of a
   * peer, is the expected proof, or belongs to a session that has ended here.
   */
  #peerOf(from: Address, packet: Uint8Array, now: Millis): Peer | undefined {
    const known = this.#find(({ session }) => session !== undefined && fits(session, packet));
    if (known !== undefined) return known;
    for (const [name, pending] of this.#pending) {
      if (fits(pending.session, packet) && this.#pendingOf(name, now) === pending) {
        return this.#prove(name, pending, now);
      }
    }
    this.#drop(this.peers.get(from), 'receive.unknown-session');
    this.#node.transmit(from, encodeReset(readId(packet, offsets.key)));
    return undefined;
  }

  #prove(name: Address, pending: Pending, now: Millis): Peer | undefined {
    const peer = this.peers.get(name) ?? this.#makePeer(name, now);
    if (peer === undefined) {
      this.#drop(undefined, 'receive.peers-full');
      return undefined;
    }
    if (peer.session !== undefined) peer.leave(now);
    this.#open(peer, pending.session, pending.windowPackets);
    return peer;
  }

  #open(peer: Peer, session: Session, windowPackets: number): void {
    // An id is used for one session only. Otherwise late packets of the old session could be accepted in the new one.
    if (this.#pending.get(peer.address)?.session.local === session.local) this.#pending.delete(peer.address);
    peer.session = session;
    peer.state = 'open';
    peer.isProven = false;
    peer.greetAt = Infinity;
    peer.send.peerPackets = windowPackets;
  }

  #say(to: Address, greeting: Omit<Greeting, 'windowPackets'>): void {
    this.#node.transmit(pathOf(to), encodeGreeting({ ...greeting, windowPackets: this.#settings.windowPacketsMax }));
  }

  #pendingOf(from: Address, now: Millis): Pending | undefined {
    const pending = this.#pending.get(from);
    return pending !== undefined && now - pending.at <= this.#settings.pendingMs ? pending : undefined;
  }

  #freshId(): Id {
    return { low: this.#random.nextU32() | 0, high: this.#random.nextU32() | 0 };
  }

  #makePeer(address: Address, now: Millis): Peer | undefined {
    if (this.peers.size >= this.#settings.peersMax && !this.#evict()) return undefined;
    const peer = new Peer(address, this.#node, now);
    this.peers.set(address, peer);
    this.#paceAcks();
    return peer;
  }

  /**
   * Each message to many peers causes as many acks. If acks wait longer, more of them travel with messages, and one ack
   * confirms more messages. The peers probably have as many peers, so this side also expects their acks later.
   */
  #paceAcks(): void {
    this.#node.settings.ackDelayMs = this.#settings.ackDelayMs * paceOf(this.peers.size);
  }

  /** This node belongs to a group with so many others, who wait for its acks as long as if it had a session with each. */
  expectPeers(count: number): void {
    this.#node.settings.seriesAckDelayMs = count > pacePeers ? this.#settings.ackDelayMs * paceOf(count) : 0;
  }

  /** Removes the peer that was silent for longest, unless messages to or from it are in progress. Streams go last. */
  #evict(): boolean {
    const heardAt = (peer: Peer): Millis => (this.#hasStream(peer.address) ? Infinity : peer.heardAt);
    let oldest: Peer | undefined;
    for (const peer of this.peers.values()) {
      if (peer.isQuiet && (oldest === undefined || heardAt(peer) < heardAt(oldest))) oldest = peer;
    }
    if (oldest === undefined) return false;
    this.forget(oldest.address);
    return true;
  }
}

function paceOf(peerCount: number): number {
  return Math.min(paceMax, Math.max(1, (peerCount / pacePeers) ** 2));
}

function hostOf(address: Address): string {
  return address.replace(/:\d+$/, '');
}

function sessionOf(local: Id, remote: Id): Session {
  return {
    local,
    remote,
    outgoing: sessionKey({ to: remote, from: local }),
    incoming: sessionKey({ to: local, from: remote }),
  };
}

/** Whether this data or ack packet comes from the peer of this session. */
function fits({ incoming }: Session, packet: Uint8Array): boolean {
  return readI32(packet, offsets.key) === incoming.low && readI32(packet, offsets.key + 4) === incoming.high;
}
