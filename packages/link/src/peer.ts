// The traffic between this node and one peer. The engine (engine.ts) creates a `Peer` for each address, performs the
// handshake that opens a "session" with it, and passes it the session's packets. PROTOCOL.md has the details.
//
// - `Peer` connects the two directions, sends acks and keepalives, and reports a peer that has gone silent.
// - `SendWindow` (send-window.ts) queues outgoing packets, and retransmits them until they are acknowledged.
// - `ReceiveWindow` (receive-window.ts) puts incoming packets in order, and decides when to acknowledge.
//
// A peer starts as `idle`. When there is something to send, it is `greeting` until the handshake has succeeded, and
// then `open`. A handshake that the other side has started also makes it `open`. A reset makes it `idle` again.
//
// An open session is "proven" once the peer has sent a packet in it. That decides what happens when the session ends:
// the queued messages of an unproven session move to the next session. Those of a proven session are dropped, because
// the peer may already have delivered them, and the user gets a `reset` event.
//
// Data packets are numbered. A "cumulative" ack is the number of the next packet that the receiver needs, and
// "selective" acks (SACK) list the packets that it has beyond that. Data and the acks for it wait for the engine's
// next "flush", so that they can share datagrams. `send.heldBytes` counts the queued bytes, whether unsent or
// unacknowledged.
import type { Address, Deadlines, Millis } from '@grp/core';
import type { EventQueue } from './event-queue.ts';
import type { ChunkPool } from './packer.ts';
import { ReceiveWindow, type AckDelays, type ReassemblyBudget } from './receive-window.ts';
import { SendWindow, type SendSettings } from './send-window.ts';
import {
  ackBytes,
  encodeReset,
  offsets,
  packetFlags,
  packetTypes,
  protocolVersion,
  readI32,
  readU16,
  sackBitsMax,
  usedFlag,
  writeI32,
  writeU16,
  type Id,
} from './wire.ts';

/** What all peers of one node share. */
export interface Node {
  readonly settings: SendSettings & AckDelays;
  /** The longest datagram that the transport can send. */
  readonly datagramBytes: number;
  /** Sends a datagram. It must not keep `packet`, because the bytes are reused after the call. */
  readonly transmit: (to: Address, packet: Uint8Array) => void;
  /** The events for the user, which are delivered after the engine has finished its work. */
  readonly events: EventQueue;
  /** The buffers in which outgoing packets are built. */
  readonly pool: ChunkPool;
  readonly budget: ReassemblyBudget;
  /** The peers that may have something to send in the next flush. */
  dirty: Peer[];
  /** When each peer is checked next. This may be earlier than its own deadline, but never later. */
  readonly timers: Deadlines<Peer>;
}

/** The result of a handshake. It lasts until either node restarts, resets it or forgets the other. */
export interface Session {
  /** The random ids that this node and the peer have chosen for the session. */
  readonly local: Id;
  readonly remote: Id;
  /** The keys that identify the session in packets to the peer and from it. Both are derived from the two ids. */
  readonly outgoing: Id;
  readonly incoming: Id;
}

const sideMark = ' via ';

/**
 * Returns the name for a peer that has dialled this node at an address other than its advertised one, such as a seed
 * address. The peer regards the two addresses as different nodes, and may have a session with each. This "side session"
 * needs its own name, so that it does not replace the session between the advertised addresses.
 * @param dialled the hash of the address that the peer has dialled
 */
export function sideName(source: Address, dialled: number): Address {
  return `${source}${sideMark}${dialled.toString(16)}` as Address;
}

/** Returns the address in a peer's name, without the suffix that `sideName` may have added. */
export function pathOf(name: Address): Address {
  return name.split(sideMark, 1)[0] as Address;
}

const never: Millis = Infinity;
const noId: Id = { low: 0, high: 0 };
// All acks are written into this one buffer. `plainAck` is the part of it without selective acks.
const ack = new Uint8Array(ackBytes + sackBitsMax / 8);
const plainAck = ack.subarray(0, ackBytes);

/** One peer, and the current session with it. The engine manages the fields for the handshake and the path. */
export class Peer {
  /** The name by which the user knows this peer. */
  readonly address: Address;
  /** The address to which each new session sends its datagrams. */
  readonly firstPath: Address;
  /**
   * The address to which datagrams are sent now. It differs from `firstPath` after a NAT has changed the peer's port.
   */
  path: Address;
  /**
   * Whether a packet of this session has come from `path`. Behind some port forwarders, a peer always responds from a
   * different port. So until this is set, a different port is not taken as a sign that the peer has moved.
   */
  isHeardOnPath = false;
  /** A new port of the peer that is being validated, and the random key that must come back from it. */
  challenge: { readonly path: Address; readonly key: Id } | undefined;
  readonly counters = { packetsSent: 0, packetsReceived: 0, messagesSent: 0, messagesDelivered: 0, resets: 0 };
  readonly drops = new Map<string, number>();
  readonly #node: Node;
  state: 'idle' | 'greeting' | 'open' = 'idle';
  isProven = false;
  /** Whether this peer is listed in `Node.dirty`. */
  isDirty = false;
  /** Whether the engine has forgotten this peer. It may still be listed in `Node.dirty`. */
  isForgotten = false;
  /** The id that this node sends in its "hellos", the packets that start a handshake, while the state is `greeting`. */
  local: Id = noId;
  session: Session | undefined;
  send: SendWindow;
  receive: ReceiveWindow;
  /** The header fields for outgoing packets. The object is reused to avoid an allocation in each flush. */
  readonly #stamp = { key: noId, cumulative: 0 };

  /** This peer's deadline in `Node.timers`. */
  wakeAt: Millis = never;
  /** When to send the next hello. */
  greetAt: Millis = never;
  /** When the last hello was sent. */
  greetedAt: Millis = 0;
  /** How many hellos have been sent since a session was last proven. It determines their backoff. */
  greetCount = 0;
  /** When a packet last came from the peer. The engine evicts the least recently heard peer first. */
  heardAt: Millis;
  /** The total size of the accepted data packets, not counting duplicates. */
  receivedBytes = 0;
  #keepaliveAt: Millis = never;
  /** When to report the peer as silent, unless it is heard from first. */
  #silentAt: Millis = never;
  /** How many times in a row the peer has been reported as silent. */
  silentReportCount = 0;
  /** When the user was last told that nothing is listening on the peer's port. */
  refusedAt: Millis = -Infinity;
  /**
   * The length of the last message that the full queue refused. Undefined if the user is not waiting for `writable`.
   */
  wantedBytes: number | undefined;
  #onPong: (() => void) | undefined;

  constructor(address: Address, node: Node, now: Millis) {
    this.address = address;
    this.path = this.firstPath = pathOf(address);
    this.#node = node;
    this.heardAt = now;
    this.send = new SendWindow(node.settings, node.datagramBytes, node.pool);
    this.receive = this.#makeReceive();
  }

  /** Whether no messages are in progress in either direction. */
  get isQuiet(): boolean {
    return this.send.heldBytes === 0 && this.receive.isQuiet;
  }

  /** Counts a dropped packet or a refused message for the statistics. */
  drop(reason: string): void {
    this.drops.set(reason, (this.drops.get(reason) ?? 0) + 1);
  }

  /** Includes this peer in the engine's next flush. */
  markDirty(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.#node.dirty.push(this);
  }

  /** The earliest time at which this peer has work to do, or Infinity. */
  nextDeadline(): Millis {
    return Math.min(this.greetAt, this.#keepaliveAt, this.#silentAt, this.send.retransmitAt, this.receive.ackAt);
  }

  /**
   * Makes sure that the peer's timer fires no later than its next deadline. If the deadline has been postponed, the
   * timer is left to fire early, which saves updating it for every packet.
   */
  arm(): void {
    const at = this.nextDeadline();
    if (at >= this.wakeAt) return;
    this.wakeAt = at;
    this.#node.timers.set(this, at);
  }

  /** Starts or stops the check for silence, which runs while a response of the peer is expected. */
  watchSilence(now: Millis): void {
    const expectsResponse = this.state === 'greeting' || this.send.heldBytes > 0;
    if (!expectsResponse) {
      this.#silentAt = never;
      this.silentReportCount = 0;
    } else if (this.#silentAt === never) this.#silentAt = now + this.#node.settings.silentMs;
  }

  /** Records that the peer has used the session. From now on, queued messages are never moved to another session. */
  prove(): void {
    this.isProven = true;
    this.greetCount = 0;
    this.markDirty();
  }

  /** Records that a packet has arrived from the peer, which restarts the timers for silence and keepalives. */
  noteHeard(now: Millis): void {
    this.heardAt = now;
    this.silentReportCount = 0;
    const { keepaliveMs, silentMs } = this.#node.settings;
    this.#silentAt = this.send.heldBytes > 0 ? now + silentMs : never;
    if (keepaliveMs > 0) this.#keepaliveAt = now + keepaliveMs;
  }

  /**
   * Handles a data or ack packet of the session. An ack with the flag `ackNow` is a ping, and is answered with an ack.
   * Any other ack is taken as the response to this node's own ping, if there is one.
   */
  onPacket(packet: Uint8Array, type: number, now: Millis): void {
    this.counters.packetsReceived++;
    this.noteHeard(now);
    const { send, receive } = this;
    if (type === packetTypes.data) {
      const receipt = receive.accept(packet, now);
      if (receipt === 'broken') return this.#abortSession('receive.broken', now);
      if (receipt === 'duplicate') this.drop('receive.duplicate');
      else if (receipt === 'taken') this.receivedBytes += packet.length;
      else return this.drop(`receive.${receipt}`);
    } else if (((packet[offsets.type] as number) & packetFlags.ackNow) !== 0) receive.ackDue = true;
    else this.#pong();

    // Data packets carry a cumulative ack too.
    this.#takeAcks(packet, type, now);
    // Flush if an ack is due, or if data is waiting, for which the acks may have made room in the window.
    if (receive.ackDue || send.heldBytes > send.inFlightBytes) this.markDirty();
    this.arm();
  }

  /** Sends waiting packets of the session, as far as the window allows, and an ack that is due. */
  flush({ outgoing }: Session, now: Millis): void {
    const { send, receive } = this;
    this.#stamp.key = outgoing;
    this.#stamp.cumulative = receive.next;
    const sentCount = send.flush(now, this.#stamp, this.#transmit);
    // Data packets carry the cumulative ack, so a separate ack is needed only if none was sent, or for selective acks.
    if ((receive.hasGap || sentCount === 0) && receive.ackDue) this.#sendAck(outgoing, /* flags */ 0);
    if (sentCount > 0) {
      receive.acknowledged();
      this.watchSilence(now);
    }
    this.arm();
  }

  /** Handles the deadlines that have passed, except `greetAt`, which the engine handles. */
  wake(now: Millis): void {
    const { send, receive, session } = this;
    const { keepaliveMs, silentMs } = this.#node.settings;
    if (send.retransmitAt <= now) {
      // `timeout` gives up if the peer keeps acknowledging packet numbers that do not fit this session.
      if (!send.timeout(now)) return this.#abortSession('receive.astray', now);
      this.markDirty();
    }
    if (receive.ackAt <= now) this.hurryAck();
    if (this.#keepaliveAt <= now) {
      this.#keepaliveAt = now + keepaliveMs;
      if (session !== undefined) this.#sendAck(session.outgoing, packetFlags.ackNow);
      if (this.#silentAt === Infinity) this.#silentAt = now + silentMs;
    }
    if (this.#silentAt <= now) {
      // Each report doubles the time until the next, up to 10 times, so that a long outage causes only a few reports.
      this.silentReportCount++;
      this.#silentAt = now + silentMs * 2 ** Math.min(this.silentReportCount, 10);
      this.#node.events.add('silent', this.address);
    }
  }

  /** Asks the peer for an immediate ack, and calls `onPong` on its next ack. A new ping replaces the old callback. */
  ping(onPong: () => void): void {
    this.#onPong = onPong;
    if (this.session !== undefined) this.#sendAck(this.session.outgoing, packetFlags.ackNow);
  }

  #pong(): void {
    this.#onPong?.();
    this.#onPong = undefined;
  }

  /** Makes the next flush send the delayed ack, if there is one. */
  hurryAck(): void {
    if (this.receive.ackAt === Infinity) return;
    this.receive.ackDue = true;
    this.receive.ackAt = Infinity;
    this.markDirty();
  }

  /**
   * Sends a reset to tell the peer that the session has ended. `usedFlag` says that this node has received data in it,
   * in case the peer has not had an ack yet and would otherwise send that data again.
   */
  sendReset(): void {
    if (this.session === undefined) return;
    this.#node.transmit(this.path, encodeReset(this.session.incoming, this.receive.next === 0 ? 0 : usedFlag));
  }

  /**
   * Ends the session. If it was never proven, the peer is assumed to have delivered nothing, and the queued messages
   * are kept for the next session. Otherwise they are dropped, and the user gets a `reset` event.
   */
  endSession(now: Millis): void {
    const wasProven = this.isProven;
    this.session = undefined;
    this.state = 'idle';
    this.isProven = false;
    this.path = this.firstPath;
    this.isHeardOnPath = false;
    this.challenge = undefined;
    this.receive.clear();
    this.receive = this.#makeReceive();
    if (!wasProven) return this.send.rewind();

    const { settings, datagramBytes, pool, events } = this.#node;
    this.send.clear();
    this.send = new SendWindow(settings, datagramBytes, pool);
    this.#keepaliveAt = Infinity;
    this.watchSilence(now);
    this.counters.resets++;
    events.add('reset', this.address);
    // The new queue is empty, so a user who was waiting for room can continue.
    if (this.wantedBytes === undefined) return;
    this.wantedBytes = undefined;
    events.add('writable', this.address);
  }

  /** Ends the session on both sides, because the peer's packets are inconsistent with it. */
  #abortSession(reason: string, now: Millis): void {
    this.drop(reason);
    this.sendReset();
    this.endSession(now);
  }

  /** Applies the acks in a packet, and emits `writable` if they have made enough room in a full queue. */
  #takeAcks(packet: Uint8Array, type: number, now: Millis): void {
    const { send } = this;
    const cumulative = readI32(packet, offsets.cumulative);
    // Ignore a replayed ack from before the packet numbers wrapped around (see "epoch" at `ReceiveWindow`).
    if (type === packetTypes.ack && !send.isOfEpoch(cumulative, readU16(packet, offsets.epoch))) {
      return this.drop('receive.duplicate');
    }
    if (!send.acknowledge(cumulative, now)) return this.drop('receive.ack-of-unsent');
    if (type === packetTypes.ack && packet.length > ackBytes) send.acknowledgeSelectively(cumulative, packet, now);
    if (send.heldBytes === 0) this.watchSilence(now);

    if (this.wantedBytes === undefined) return;
    // Wait until half of the queue is free and the refused message fits, so that the user is not woken for every ack.
    const { heldBytes } = send;
    const max = this.#node.settings.queueBytesMax;
    if (heldBytes > 0 && (heldBytes > max / 2 || heldBytes + this.wantedBytes > max)) return;
    this.wantedBytes = undefined;
    this.#node.events.add('writable', this.address);
  }

  /** Sends an ack packet. With the flag `ackNow`, it asks for an ack in return, and so serves as a ping. */
  #sendAck(key: Id, flags: number): void {
    const { receive } = this;
    ack[offsets.version] = protocolVersion;
    ack[offsets.type] = packetTypes.ack | flags;
    writeU16(ack, offsets.epoch, receive.epoch);
    writeI32(ack, offsets.key, key.low);
    writeI32(ack, offsets.key + 4, key.high);
    writeI32(ack, offsets.cumulative, receive.next);
    const length = receive.writeSack(ack);
    this.#transmit(length === ackBytes ? plainAck : ack.subarray(0, length));
    receive.acknowledged();
  }

  readonly #transmit = (packet: Uint8Array): void => {
    this.counters.packetsSent++;
    this.#node.transmit(this.path, packet);
    // If a peer that has moved goes silent, try its first port too. The NAT may have dropped the new mapping, while the
    // first port may be forwarded permanently.
    if (this.silentReportCount > 0 && this.path !== this.firstPath) this.#node.transmit(this.firstPath, packet);
  };

  #makeReceive(): ReceiveWindow {
    const { settings, budget, events } = this.#node;
    return new ReceiveWindow(settings, budget, (message) => {
      this.counters.messagesDelivered++;
      events.add('deliver', this.address, message);
    });
  }
}
