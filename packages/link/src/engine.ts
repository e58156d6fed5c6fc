// The link protocol of one node, without I/O: reliable, ordered messages over datagrams. `LinkDriver` (links.ts) and
// `LinkMachine` (protocol.ts) drive it, and PROTOCOL.md specifies it. This file keeps the table of peers, sets up
// sessions, and routes each packet to its session. The traffic within a session is handled in peer.ts.
//
// A node that has something to send starts a handshake, whose first two packets are called "greetings":
//
//   A                                            B
//   picks a random id    ------ hello ----->     picks a random id, and notes the handshake as "pending"
//   opens the session    <---- welcome -----
//                        --- data or ack --->    opens the session, and ends any older session with A
//
// Data and ack packets carry a "key" that is derived from both ids. A session is "proven" once a packet with its key
// has arrived, which shows that the peer has it too. B keeps its old session until then, so a forged or replayed hello
// cannot end a session. A packet with an unknown key is answered with a reset, which is how a node learns that its peer
// has restarted. No response to an unknown sender is longer than its request, which prevents amplification attacks.
//
// The key decides which session a packet belongs to, whatever address it comes from. A peer's "name" is the address by
// which the user knows it, and its "path" is the address to which its datagrams are sent. Two mechanisms rely on this:
// - If a NAT changes a peer's port, the path follows once the new port has answered a "challenge" (`#challenge`).
// - With the setting `announcesAddress`, a hello contains its sender's advertised address. That becomes the sender's
//   name, even if the host has several addresses and sends from a different one (`#nameOf`).
//
// A peer with something to send is "dirty", and `flush` visits only those peers.
// `peer.send.heldBytes` is the size of its queue, which holds both unsent and unacknowledged messages.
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

/** A node with more peers than this delays its acks for longer (see `#paceAcks`). */
const pacePeers = 16;
/** The largest factor by which the ack delay grows. It is limited because a longer delay also slows loss recovery. */
const paceMax = 20;

export interface EngineOptions extends Pick<Node, 'settings' | 'datagramBytes' | 'transmit'> {
  /** This node's advertised address. */
  readonly self: Address | undefined;
  readonly random: Random;
  /** Whether the peer has a TCP stream (streams.ts). Such a peer may be busy even though it sends no datagrams. */
  readonly hasStream?: (peer: Address) => boolean;
  /** Whether a session follows its peer to a new port, for example after a NAT has changed it (default true). */
  readonly followsPorts?: boolean | undefined;
  /** Called when the user sends to an address for which there is no peer yet. */
  readonly onDial?: ((path: Address) => void) | undefined;
}

/** A handshake whose hello this node has answered. It is completed by the first packet that has the session's key. */
interface Pending {
  readonly session: Session;
  /** How many packets the peer has room for. */
  readonly windowPackets: number;
  /** When the hello first arrived. */
  readonly at: Millis;
}

/**
 * The state and counters of the link to one peer. The counters start when the peer becomes known to this node. They
 * cover datagrams, but not traffic over TCP streams.
 */
export interface PeerStats {
  readonly peer: Address;
  /** `idle` means that there is no session, `greeting` that a handshake is in progress, and `open` that it is done. */
  readonly state: 'idle' | 'greeting' | 'open';
  /** The smoothed round-trip time. It is undefined before the first measurement. */
  readonly rttMs: Millis | undefined;
  /** The current retransmission timeout. */
  readonly rtoMs: Millis;
  /** The bytes that are unsent or unacknowledged, including headers. */
  readonly queuedBytes: number;
  readonly inFlightBytes: number;
  /** The size of the congestion window. */
  readonly windowBytes: number;
  readonly packetsSent: number;
  readonly packetsReceived: number;
  readonly messagesSent: number;
  readonly messagesDelivered: number;
  /** The number of retransmitted packets. Like `timeouts`, it starts again at 0 after a reset. */
  readonly retransmits: number;
  readonly timeouts: number;
  readonly resets: number;
  /** How many incoming packets were dropped and outgoing messages refused, by reason. */
  readonly drops: Readonly<Record<string, number>>;
}

/** The counters of all links of one node. */
export interface LinkStats {
  readonly peers: readonly PeerStats[];
  /** Drops that belong to no known peer. */
  readonly drops: Readonly<Record<string, number>>;
}

/**
 * The links of one node. The caller passes in datagrams and messages, and calls `wake` at `nextDeadline`. Afterwards,
 * it drains `events`, and calls `flush` to send the queued data and acks. Handshake packets, resets and keepalives
 * are transmitted without waiting for a flush.
 */
export class Engine {
  readonly events = new EventQueue();
  readonly peers = new Map<Address, Peer>();
  /** Drops that belong to no known peer, by reason. */
  readonly #drops = new Map<string, number>();
  readonly #settings: LinkSettings;
  readonly #random: Random;
  /** The settings, buffers, events and timers that all peers share. */
  readonly #node: Node;
  readonly #hasStream: (peer: Address) => boolean;
  readonly #followsPorts: boolean;
  readonly #onDial: EngineOptions['onDial'];
  /** The address that this node announces. If it is undefined, the node also ignores the announcements of others. */
  readonly #self: Address | undefined;
  /** The unfinished incoming handshakes by peer name, oldest first. */
  readonly #pending = new Map<Address, Pending>();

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
      // This is a copy because the ack delays in it are adjusted to the number of peers.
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

  /** Whether everything has been acknowledged, except by peers that have been reported as silent twice in a row. */
  get isFlushed(): boolean {
    for (const peer of this.peers.values()) if (peer.send.heldBytes > 0 && peer.silentReportCount < 2) return false;
    return true;
  }

  /** When to call `wake` next, or undefined if no timer is needed. The time may be earlier than necessary. */
  nextDeadline(): Millis | undefined {
    return this.#node.timers.earliest();
  }

  /** Returns a snapshot of all counters. */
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

  /** Queues a message. Returns false if it is too long, or if the peer's queue or the table of peers is full. */
  send(to: Address, message: Uint8Array, clock: Pick<Clock, 'now'>): boolean {
    const known = this.peers.get(to);
    if (known === undefined) this.#onDial?.(pathOf(to));
    const peer = known ?? this.#makePeer(to, clock.now());
    if (peer === undefined) this.#drop(undefined, 'send.peers-full');
    else if (message.length > this.#settings.maxPayloadBytes) peer.drop('send.too-long');
    else if (peer.send.add(message)) {
      peer.counters.messagesSent++;
      peer.markDirty();
      return true;
    } else {
      peer.wantedBytes = message.length; // the peer emits `writable` when there is room for this much
      peer.drop('send.queue-full');
    }
    return false;
  }

  /** Handles a received datagram: finds the session of a data or ack packet, and passes the packet to its peer. */
  receive(from: Address, packet: Uint8Array, now: Millis): void {
    const peerAtSource = this.peers.get(from);
    // A reset is the shortest kind of packet.
    if (packet.length < resetBytes) return this.#drop(peerAtSource, 'receive.short');
    if (packet[offsets.version] !== protocolVersion) return this.#drop(peerAtSource, 'receive.version');
    const type = (packet[offsets.type] as number) & 0xf0; // the low four bits are flags
    if (type !== packetTypes.data && type !== packetTypes.ack) {
      return this.#receiveControl(from, peerAtSource, packet, now);
    }
    if (packet.length < (type === packetTypes.data ? dataHeaderBytes : ackBytes)) {
      return this.#drop(peerAtSource, 'receive.short');
    }

    const peer =
      peerAtSource?.session !== undefined && belongsTo(peerAtSource.session, packet)
        ? peerAtSource
        : this.#handleUnmatched(from, packet, now);
    if (peer === undefined) return;

    if (!peer.isProven) peer.prove();
    if (from === peer.path) peer.isHeardOnPath = true;
    else if (this.#followsPorts) this.#challenge(peer, from);
    peer.onPacket(packet, type, now);
  }

  /** Forgets a peer, and tells it that the session has ended. */
  forget(address: Address): void {
    this.#pending.delete(address);
    const peer = this.peers.get(address);
    if (peer === undefined) return;
    peer.sendReset();
    peer.isForgotten = true;
    this.#node.timers.delete(peer);
    peer.send.clear();
    peer.receive.clear();
    this.peers.delete(address);
    this.#paceAcks();
  }

  /** Handles the transport's report that no process is listening on the peer's port. */
  refused(address: Address, now: Millis): void {
    const peer = this.peers.get(address);
    if (peer === undefined || now - peer.refusedAt < this.#settings.rtoMinMs) return;
    // Each packet in flight may cause such a report, so pass on at most one per `rtoMinMs`.
    peer.refusedAt = now;
    this.events.add('refused', address);
  }

  /** Sends queued packets as far as the windows allow, and any acks that are due. Starts handshakes where needed. */
  flush(now: Millis): void {
    const { dirty } = this.#node;
    if (dirty.length === 0) return;
    this.#node.dirty = [];
    for (const peer of dirty) {
      peer.isDirty = false;
      if (peer.isForgotten) continue;
      if (peer.session !== undefined) peer.flush(peer.session, now);
      else if (peer.state === 'idle' && peer.send.heldBytes > 0 && peer.greetAt === Infinity) {
        this.#startHandshake(peer, now);
      }
    }
  }

  /** Handles the timers that have expired. */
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

  /** Searches all peers. This takes linear time, so normal traffic is looked up by its source address instead. */
  #find(test: (peer: Peer) => boolean): Peer | undefined {
    for (const peer of this.peers.values()) if (test(peer)) return peer;
    return undefined;
  }

  /**
   * Handles a packet of the session that has come from an address other than the peer's path. If only the port differs,
   * a NAT may have changed it. But the source could also be forged, so the new path is validated first, as in QUIC (RFC
   * 9000 §8.2). The challenge is an ack with a random key, which the peer answers with a reset that repeats the key
   * (see `#onReset`). A challenge is never longer than the packet that caused it.
   */
  #challenge(peer: Peer, path: Address): void {
    if (!peer.isHeardOnPath || hostOf(path) !== hostOf(peer.path)) return;
    if (peer.challenge?.path !== path) peer.challenge = { path, key: this.#freshId() };
    this.#node.transmit(path, encodeChallenge(peer.challenge.key));
  }

  /**
   * Handles a reset, which says that its sender has no session with the given key. It either answers a challenge, which
   * confirms the peer's new path, or ends the session.
   */
  #onReset(from: Address, packet: Uint8Array, now: Millis): void {
    const key = readId(packet, offsets.key);
    const movedPeer = this.#find(({ challenge }) => challenge?.path === from && sameId(challenge.key, key));
    if (movedPeer !== undefined) {
      movedPeer.path = from;
      movedPeer.challenge = undefined;
      return;
    }

    const peer = this.#find(({ session }) => session !== undefined && sameId(session.outgoing, key));
    if (peer === undefined) return this.#drop(this.peers.get(from), 'receive.stale');
    // The flag says that the peer has received data in this session, so that data must not be sent again in the next.
    if (((packet[offsets.type] as number) & usedFlag) !== 0) peer.prove();
    // Ending the session drops the queued messages if it was proven. Otherwise they need a new session.
    peer.endSession(now);
    if (peer.send.heldBytes > 0) this.#startHandshake(peer, now);
  }

  /** Handles a packet that is neither data nor an ack. */
  #receiveControl(from: Address, peerAtSource: Peer | undefined, packet: Uint8Array, now: Millis): void {
    const type = (packet[offsets.type] as number) & 0xf0;
    if (type === packetTypes.reset) return this.#onReset(from, packet, now);
    const greeting = decodeGreeting(packet);
    if (greeting === undefined) this.#drop(peerAtSource, 'receive.malformed');
    else if (greeting.type === 'welcome') this.#onWelcome(peerAtSource, greeting, now);
    else {
      const name = this.#nameOf(from, greeting);
      if (name !== undefined) this.#onHello(name, greeting, now);
    }
  }

  /**
   * Starts a handshake. If earlier handshakes have not led to a proven session, the hello is delayed with exponential
   * backoff (2 ms, 4 ms, …), so that a peer that resets every session does not cause a busy loop. `greetCount` counts
   * the hellos since a session was last proven, and `greetAt` is when the next is due, or Infinity.
   */
  #startHandshake(peer: Peer, now: Millis): void {
    if (peer.greetCount === 0) this.#greet(peer, now);
    else peer.greetAt = now + Math.min(2 ** peer.greetCount, this.#settings.rtoMaxMs);
    peer.arm();
  }

  /** Sends or retransmits a hello, and schedules the next attempt. */
  #greet(peer: Peer, now: Millis): void {
    const { rtoInitialMs, rtoMaxMs } = this.#settings;
    if (peer.state !== 'greeting') {
      peer.state = 'greeting';
      // If the peer has sent a hello too, reuse the id from the response to it, so that both end up in one session.
      peer.local = this.#pendingOf(peer.address, now)?.session.local ?? this.#freshId();
    }
    peer.greetAt = now + Math.min(rtoInitialMs * 2 ** peer.greetCount, rtoMaxMs);
    peer.greetedAt = now;
    peer.greetCount = Math.min(peer.greetCount + 1, 20); // limits the exponent of the backoff
    peer.watchSilence(now); // reports the peer as silent if it does not respond

    const hello = { type: 'hello', source: peer.local, destination: { low: 0, high: 0 } } as const;
    if (this.#self === undefined) return this.#sendGreeting(peer.address, hello);
    // Send the hello twice: with this node's address, and in the plain form for peers that ignore announced addresses.
    // The plain form is marked `doubled`, so that all other peers can skip it.
    this.#sendGreeting(peer.address, { ...hello, name: { address: this.#self, dialled: addressHash(peer.address) } });
    this.#sendGreeting(peer.address, { ...hello, name: 'doubled' });
  }

  /**
   * Returns the name for the sender of a hello. A node that announces its address sends each hello in two forms (see
   * `#greet`), and this returns undefined for the form that should be ignored.
   *
   * The announced address becomes the name if the sender has dialled this node's advertised address. The welcome then
   * goes to that address, so a node cannot get a session under an address at which it does not receive.
   *
   * A sender that has dialled any other address, such as a seed address, takes this node for a different one, and may
   * have a second session with it. That session needs its own name. It gets the source address or, if that is the same
   * as the announced address, a `sideName`: the source address with a suffix, which `pathOf` removes again.
   */
  #nameOf(from: Address, { name }: Greeting): Address | undefined {
    if (this.#self === undefined) return typeof name === 'object' ? undefined : from;
    if (typeof name !== 'object') return name === 'doubled' ? undefined : from;
    if (name.dialled === addressHash(this.#self)) return name.address;
    return from === name.address ? sideName(from, name.dialled) : from;
  }

  /** Answers a hello with a welcome, and records the handshake as pending. An existing session is not affected. */
  #onHello(name: Address, { source, windowPackets }: Greeting, now: Millis): void {
    const peer = this.peers.get(name);
    if (peer?.session !== undefined && sameId(peer.session.remote, source)) {
      // The hello belongs to the current session. Unless that is proven, the peer may still be waiting for a welcome.
      if (peer.isProven) peer.drop('receive.stale');
      else this.#sendGreeting(name, { type: 'welcome', source: peer.session.local, destination: source });
      return;
    }
    let pending = this.#pendingOf(name, now);
    if (pending === undefined || !sameId(pending.session.remote, source)) {
      // If this node is sending hellos too, reuse their id, so that both sides end up in the same session.
      const local = peer?.state === 'greeting' ? peer.local : this.#freshId();
      pending = { session: sessionOf(local, source), windowPackets, at: now };
      // Delete the entry first, so that it moves to the end of the eviction order.
      this.#pending.delete(name);
      this.#pending.set(name, pending);
      const [oldest] = this.#pending.keys();
      if (this.#pending.size > this.#settings.pendingMax) this.#pending.delete(oldest as Address);
    }
    this.#sendGreeting(name, { type: 'welcome', source: pending.session.local, destination: source });
  }

  /** Opens the session if the welcome answers a hello that this node is still sending. */
  #onWelcome(peerAtSource: Peer | undefined, { source, destination, windowPackets }: Greeting, now: Millis): void {
    const isGreeter = ({ state, local }: Peer): boolean => state === 'greeting' && sameId(destination, local);
    // A welcome may come from a different address than the one that was dialled, so the peer is found by its id.
    // Without announced addresses, however, a welcome from a known address is accepted only for that peer. Otherwise,
    // this node could open two sessions with a peer that it has dialled at two addresses. That peer sees the same
    // source for both, and would replace one session with the other.
    const peer = peerAtSource === undefined || this.#self !== undefined ? this.#find(isGreeter) : peerAtSource;
    if (peer === undefined || !isGreeter(peer)) return this.#drop(peerAtSource, 'receive.stale');
    this.#open(peer, sessionOf(peer.local, source), windowPackets);
    // Measure the first round trip, so that an early loss need not wait for `rtoInitialMs`. After several hellos, it is
    // unclear which one the welcome answers, so nothing is measured (Karn's algorithm).
    if (peer.greetCount === 1) peer.send.roundTrips.sample(now - peer.greetedAt);
    peer.noteHeard(now);
    // Send an ack even if there is no data, to prove the session to the peer.
    peer.receive.ackDue = true;
    peer.markDirty();
  }

  /**
   * Handles a data or ack packet that does not match the session of its source address. Returns the peer if the packet
   * belongs to another open session, or completes a pending handshake. If no session has its key, responds with a reset
   * and returns undefined.
   */
  #handleUnmatched(from: Address, packet: Uint8Array, now: Millis): Peer | undefined {
    const owner = this.#find(({ session }) => session !== undefined && belongsTo(session, packet));
    if (owner !== undefined) return owner;
    for (const [name, pending] of this.#pending) {
      if (belongsTo(pending.session, packet) && this.#pendingOf(name, now) === pending) {
        return this.#completeHandshake(name, pending, now);
      }
    }
    this.#drop(this.peers.get(from), 'receive.unknown-session');
    this.#node.transmit(from, encodeReset(readId(packet, offsets.key)));
    return undefined;
  }

  /** Completes a pending handshake, replacing any older session. Returns undefined if there is no room for the peer. */
  #completeHandshake(name: Address, pending: Pending, now: Millis): Peer | undefined {
    const peer = this.peers.get(name) ?? this.#makePeer(name, now);
    if (peer === undefined) {
      this.#drop(undefined, 'receive.peers-full');
      return undefined;
    }
    if (peer.session !== undefined) peer.endSession(now);
    this.#open(peer, pending.session, pending.windowPackets);
    return peer;
  }

  #open(peer: Peer, session: Session, windowPackets: number): void {
    // Use each id for only one session. Otherwise, late packets of an old session could be accepted in a new one.
    if (this.#pending.get(peer.address)?.session.local === session.local) this.#pending.delete(peer.address);
    peer.session = session;
    peer.state = 'open';
    peer.isProven = false;
    peer.greetAt = Infinity;
    peer.send.peerPackets = windowPackets;
  }

  #sendGreeting(to: Address, greeting: Omit<Greeting, 'windowPackets'>): void {
    this.#node.transmit(pathOf(to), encodeGreeting({ ...greeting, windowPackets: this.#settings.windowPacketsMax }));
  }

  /** Returns the pending handshake with this peer, unless it has expired. */
  #pendingOf(name: Address, now: Millis): Pending | undefined {
    const pending = this.#pending.get(name);
    return pending !== undefined && now - pending.at <= this.#settings.pendingMs ? pending : undefined;
  }

  #freshId(): Id {
    return { low: this.#random.nextU32() | 0, high: this.#random.nextU32() | 0 };
  }

  /** Adds a peer to the table. Returns undefined if the table is full and no peer can be evicted. */
  #makePeer(address: Address, now: Millis): Peer | undefined {
    if (this.peers.size >= this.#settings.peersMax && !this.#evict()) return undefined;
    const peer = new Peer(address, this.#node, now);
    this.peers.set(address, peer);
    this.#paceAcks();
    return peer;
  }

  /**
   * Scales the ack delay with the number of peers, because a message to many peers causes just as many acks. With a
   * longer delay, more acks ride on data packets, and each covers more packets. The peers are assumed to do the same,
   * so this node's retransmission timers allow for the longer delay too.
   */
  #paceAcks(): void {
    this.#node.settings.ackDelayMs = this.#settings.ackDelayMs * paceOf(this.peers.size);
  }

  /**
   * Tells the engine that this node is in a group with `count` other members, even if it has sessions with only a few.
   * A member that sends to the whole group allows for the ack delay of that many peers, so this node may use that delay
   * too. It does so only for packets that follow each other closely (`seriesAckDelayMs`, which 0 turns off).
   */
  expectPeers(count: number): void {
    this.#node.settings.seriesAckDelayMs = count > pacePeers ? this.#settings.ackDelayMs * paceOf(count) : 0;
  }

  /**
   * Makes room for a new peer by forgetting the least recently heard peer that has no messages in progress. Peers with
   * a stream are chosen last. Returns false if all peers have messages in progress.
   */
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

/** The factor for the ack delay: 1 for up to 16 peers, 4 for 32 peers, 16 for 64 peers, and at most `paceMax`. */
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

/** Whether this data or ack packet has the key that the peer uses in this session. */
function belongsTo({ incoming }: Session, packet: Uint8Array): boolean {
  return readI32(packet, offsets.key) === incoming.low && readI32(packet, offsets.key + 4) === incoming.high;
}
