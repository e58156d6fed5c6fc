import type { Address, Deadlines, Millis } from '@grp/core';
import type { LinkSettings } from './config.ts';
import type { EventQueue } from './event-queue.ts';
import type { ChunkPool } from './packer.ts';
import { SendWindow, type SendSettings } from './send-window.ts';
import {
  ackBytes,
  dataHeaderBytes,
  encodeReset,
  epochOf,
  frameHeaderBytes,
  framesAreSound,
  offsets,
  packetFlags,
  packetTypes,
  protocolVersion,
  readI32,
  readU16,
  sackBitsMax,
  totalBytes,
  usedFlag,
  writeI32,
  writeU16,
  type Id,
} from './wire.ts';

interface AckDelays {
  ackDelayMs: Millis;
  /**
   * Applies to a packet that follows the last one within this time. A single packet is not acknowledged so late, because
   * the sender would take the delay for a longer round trip, and repeat a lost packet later.
   */
  seriesAckDelayMs?: Millis;
}

/** What all peers of one node share. */
export interface Node {
  /** The acks of many peers wait longer. */
  readonly settings: SendSettings & AckDelays;
  /** The longest datagram that the transport can send. */
  readonly datagramBytes: number;
  /** Sends a datagram. The bytes change after the call. */
  readonly transmit: (to: Address, packet: Uint8Array) => void;
  readonly events: EventQueue;
  readonly pool: ChunkPool;
  readonly budget: ReassemblyBudget;
  /** Those that may have something to send at the end of this turn. */
  dirty: Peer[];
  /** When each peer is checked next. This may be earlier than its own deadline, but never later. */
  readonly timers: Deadlines<Peer>;
}

/** One session with a peer. It ends when one of the two nodes restarts. */
export interface Session {
  readonly local: Id;
  readonly remote: Id;
  /** The keys in packets to the peer and from it. */
  readonly outgoing: Id;
  readonly incoming: Id;
}

const sideMark = ' via ';

/**
 * The name of a peer that has dialled another address of this node than the advertised one, such as that of a seed. The
 * peer takes that address for another node, so this side session must not replace the one between the advertised addresses.
 */
export function sideName(source: Address, dialled: number): Address {
  return `${source}${sideMark}${dialled.toString(16)}` as Address;
}

/** Where the datagrams for a peer go. */
export function pathOf(name: Address): Address {
  return name.split(sideMark, 1)[0] as Address;
}

const never: Millis = Infinity;
const nothing: Id = { low: 0, high: 0 };
const ack = new Uint8Array(ackBytes + sackBitsMax / 8);
const plainAck = ack.subarray(0, ackBytes);

/**
 * One peer, and what a session with it does. `idle`: no session and nothing to send. `greeting`: sends hellos until the
 * peer responds. `open`: there is a session. `isProven`: the peer has used the session, so both sides have it.
 */
export class Peer {
  /** The name by which the user knows it. */
  readonly address: Address;
  /** Where each session begins, and where its datagrams go now. They differ after a NAT has changed the peer's port. */
  readonly firstPath: Address;
  path: Address;
  /** A packet of this session has come from `path`. Behind some forwarders none does, and other ports mean nothing. */
  isHeardOnPath = false;
  /** A new port of the peer, and the key that must come back from there. */
  challenge: { readonly path: Address; readonly key: Id } | undefined;
  readonly counters = { packetsSent: 0, packetsReceived: 0, messagesSent: 0, messagesDelivered: 0, resets: 0 };
  readonly drops = new Map<string, number>();
  readonly #node: Node;
  state: 'idle' | 'greeting' | 'open' = 'idle';
  isProven = false;
  isDirty = false;
  isGone = false;
  /** Our id while greeting. */
  local: Id = nothing;
  session: Session | undefined;
  send: SendWindow;
  receive: ReceiveWindow;
  readonly #stamp = { key: nothing, cumulative: 0 };

  /** When the timer of this peer fires. */
  wakeAt: Millis = never;
  greetAt: Millis = never;
  greetedAt: Millis = 0;
  greetCount = 0;
  heardAt: Millis;
  /** The bytes of all new data packets. */
  receivedBytes = 0;
  #keepaliveAt: Millis = never;
  #problemAt: Millis = never;
  problemCount = 0;
  refusedAt: Millis = -Infinity;
  /** The length of the message that `send` refused last. Undefined: nobody waits for room. */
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

  /** No messages are in progress in either direction. */
  get isQuiet(): boolean {
    return this.send.heldBytes === 0 && this.receive.isQuiet;
  }

  drop(reason: string): void {
    this.drops.set(reason, (this.drops.get(reason) ?? 0) + 1);
  }

  touch(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.#node.dirty.push(this);
  }

  /** The earliest time at which this peer needs something. */
  nextDeadline(): Millis {
    return Math.min(this.greetAt, this.#keepaliveAt, this.#problemAt, this.send.retransmitAt, this.receive.ackAt);
  }

  /**
   * If a deadline moves to a later time, the timer stays and is checked when it fires. So a series of packets sets no
   * timers.
   */
  arm(): void {
    const at = this.nextDeadline();
    if (at >= this.wakeAt) return;
    this.wakeAt = at;
    this.#node.timers.set(this, at);
  }

  /** Starts or stops the check for silence, which runs while a response of the peer is expected. */
  watch(now: Millis): void {
    const owes = this.state === 'greeting' || this.send.heldBytes > 0;
    if (!owes) {
      this.#problemAt = never;
      this.problemCount = 0;
    } else if (this.#problemAt === never) this.#problemAt = now + this.#node.settings.silentMs;
  }

  /** The peer has used the session, so its messages are never sent again in another one. */
  prove(): void {
    this.isProven = true;
    this.greetCount = 0;
    this.touch();
  }

  /** The peer has sent a packet. */
  heard(now: Millis): void {
    this.heardAt = now;
    this.problemCount = 0;
    const { keepaliveMs, silentMs } = this.#node.settings;
    this.#problemAt = this.send.heldBytes > 0 ? now + silentMs : never;
    if (keepaliveMs > 0) this.#keepaliveAt = now + keepaliveMs;
  }

  /** Handles a data or ack packet of the session. */
  take(packet: Uint8Array, type: number, now: Millis): void {
    this.counters.packetsReceived++;
    this.heard(now);
    const { send, receive } = this;
    if (type === packetTypes.data) {
      const receipt = receive.accept(packet, now);
      if (receipt === 'broken') return this.#tear('receive.broken', now);
      if (receipt === 'duplicate') this.drop('receive.duplicate');
      else if (receipt === 'taken') this.receivedBytes += packet.length;
      else return this.drop(`receive.${receipt}`);
    } else if (((packet[offsets.type] as number) & packetFlags.ackNow) !== 0) receive.ackDue = true;
    else this.#pong();
    this.#takeAcks(packet, type, now);
    if (receive.ackDue || send.heldBytes > send.inFlightBytes) this.touch();
    this.arm();
  }

  /** Sends waiting packets of the session, as far as the window allows, and an ack that is due. */
  flush({ outgoing }: Session, now: Millis): void {
    const { send, receive } = this;
    this.#stamp.key = outgoing;
    this.#stamp.cumulative = receive.next;
    const sentCount = send.flush(now, this.#stamp, this.#transmit);
    if ((receive.hasGap || sentCount === 0) && receive.ackDue) this.#acknowledge(outgoing, 0);
    if (sentCount > 0) {
      receive.acknowledged();
      this.watch(now);
    }
    this.arm();
  }

  /** Does what is due at this time, but for greetings. */
  wake(now: Millis): void {
    const { send, receive, session } = this;
    const { keepaliveMs, silentMs } = this.#node.settings;
    if (send.retransmitAt <= now) {
      if (!send.timeout(now)) return this.#tear('receive.astray', now);
      this.touch();
    }
    if (receive.ackAt <= now) this.hurryAck();
    if (this.#keepaliveAt <= now) {
      this.#keepaliveAt = now + keepaliveMs;
      if (session !== undefined) this.#acknowledge(session.outgoing, packetFlags.ackNow);
      if (this.#problemAt === Infinity) this.#problemAt = now + silentMs;
    }
    if (this.#problemAt <= now) {
      // Each hint doubles the time until the next one, so that a long outage causes few hints.
      this.problemCount++;
      this.#problemAt = now + silentMs * 2 ** Math.min(this.problemCount, 10);
      this.#node.events.add('silent', this.address);
    }
  }

  /** Asks for an ack, as a keepalive does. Only the callback of the last ping is called. */
  ping(onPong: () => void): void {
    this.#onPong = onPong;
    if (this.session !== undefined) this.#acknowledge(this.session.outgoing, packetFlags.ackNow);
  }

  #pong(): void {
    this.#onPong?.();
    this.#onPong = undefined;
  }

  /** Lets the next flush send an ack that waits for its timer. */
  hurryAck(): void {
    if (this.receive.ackAt === Infinity) return;
    this.receive.ackDue = true;
    this.receive.ackAt = Infinity;
    this.touch();
  }

  /** Tells the peer that its session is over here. */
  dismiss(): void {
    if (this.session === undefined) return;
    this.#node.transmit(this.path, encodeReset(this.session.incoming, this.receive.next === 0 ? 0 : usedFlag));
  }

  /**
   * Ends the session. If the peer never used it, it has delivered nothing, so the queued messages go into the next
   * session. Otherwise, they are lost, and the user is notified.
   */
  leave(now: Millis): void {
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
    this.watch(now);
    this.counters.resets++;
    events.add('reset', this.address);
    if (this.wantedBytes === undefined) return;
    this.wantedBytes = undefined;
    events.add('writable', this.address);
  }

  /** The peer's packets contradict each other. Ends the session, so that both sides notice. */
  #tear(reason: string, now: Millis): void {
    this.drop(reason);
    this.dismiss();
    this.leave(now);
  }

  #takeAcks(packet: Uint8Array, type: number, now: Millis): void {
    const { send } = this;
    const cumulative = readI32(packet, offsets.cumulative);
    if (type === packetTypes.ack && !send.isOfEpoch(cumulative, readU16(packet, offsets.epoch))) {
      return this.drop('receive.duplicate');
    }
    if (!send.acknowledge(cumulative, now)) return this.drop('receive.ack-of-unsent');
    if (type === packetTypes.ack && packet.length > ackBytes) send.acknowledgeSelectively(cumulative, packet, now);
    if (send.heldBytes === 0) this.watch(now);
    if (this.wantedBytes === undefined) return;
    // Waits until half of the queue is free, so that the caller is not woken for every datagram.
    const { heldBytes } = send;
    const max = this.#node.settings.queueBytesMax;
    if (heldBytes > 0 && (heldBytes > max / 2 || heldBytes + this.wantedBytes > max)) return;
    this.wantedBytes = undefined;
    this.#node.events.add('writable', this.address);
  }

  #acknowledge(key: Id, flags: number): void {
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
    // The NAT may have forgotten the new port, while it forwards the first one permanently.
    if (this.problemCount > 0 && this.path !== this.firstPath) this.#node.transmit(this.firstPath, packet);
  };

  #makeReceive(): ReceiveWindow {
    const { settings, budget, events } = this.#node;
    return new ReceiveWindow(settings, budget, (message) => {
      this.counters.messagesDelivered++;
      events.add('deliver', this.address, message);
    });
  }
}

/** No peer of any version repeats a packet before this time. */
const quickAckMs = 5;

/** Room for packets after a gap, at first. */
const earlyMin = 16;

/** With each ack. Packets may have been repeated only because a computer was busy for a while. */
const ackDelayGrowth = 1.01;

/** Whether a data packet was accepted, or why not. `broken`: it contradicts earlier packets of the peer. */
export type Receipt = 'taken' | 'duplicate' | 'beyond-window' | 'malformed' | 'no-room' | 'broken';

/**
 * The incoming half of a session: delivers packets in order and once, keeps those after a gap, and knows what to
 * acknowledge. Rejects replays, because each packet number is accepted once, wraps included.
 */
export class ReceiveWindow {
  readonly #settings: LinkSettings & AckDelays;
  readonly #reassembly: Reassembly;
  readonly #deliver: (message: Uint8Array) => void;
  /** Everything before it has been delivered. */
  next: number;
  /** How often numbers have wrapped at `next`. */
  epoch = 0;
  // Packets after a gap, by number. The array is created at the first gap, and grows.
  #early: (Uint8Array | undefined)[] = [];
  #mask = 0;
  #earlyCount = 0;
  #earlyBytes = 0;
  #highest = 0; // of the early ones
  #unacknowledged = 0;
  /** When the last packet was accepted in order. */
  #takenAt: Millis = -Infinity;
  /** The share of the ack delay that is used for this peer: less if it has sent packets again. */
  #ackDelayShare = 1;
  /** The ack should be sent at the end of this turn. */
  ackDue = false;
  /** When a delayed ack is sent. Infinity: none is due. */
  ackAt: Millis = Infinity;

  /** @param first the number of the first packet. Always 0, except in tests of the wrap of packet numbers */
  constructor(
    settings: LinkSettings & AckDelays,
    budget: ReassemblyBudget,
    deliver: (message: Uint8Array) => void,
    first: number = 0,
  ) {
    this.next = first | 0;
    this.#settings = settings;
    this.#reassembly = new Reassembly(budget);
    this.#deliver = deliver;
  }

  get hasGap(): boolean {
    return this.#earlyCount > 0;
  }

  get isQuiet(): boolean {
    return this.#earlyCount === 0 && !this.#reassembly.isOpen;
  }

  accept(packet: Uint8Array, now: Millis): Receipt {
    const number = readI32(packet, offsets.number);
    const distance = (number - this.next) | 0;
    if (readU16(packet, offsets.epoch) !== epochOf(number, { base: this.next, epoch: this.epoch })) return 'duplicate';
    if (distance < 0) return this.#again();
    if (distance >= this.#settings.windowPacketsMax) return 'beyond-window';
    if (!framesAreSound(packet, this.#settings.maxPayloadBytes)) return 'malformed';
    const asks = ((packet[offsets.type] as number) & packetFlags.ackNow) !== 0;
    if (distance > 0) return this.#keep(number, packet);

    const receipt = this.#open(packet);
    if (receipt !== 'taken') return receipt;
    this.#advance();
    if (this.#earlyCount > 0) {
      this.ackDue = true;
      const drained = this.#drain();
      if (drained !== 'taken') return drained;
    }
    if (asks || this.#unacknowledged >= this.#settings.ackEvery) this.ackDue = true;
    else if (this.ackAt === Infinity) this.ackAt = now + this.#ackDelayMs(now);
    this.#takenAt = now;
    return 'taken';
  }

  /** An ack has been sent, or is being sent. */
  acknowledged(): void {
    this.#ackDelayShare = Math.min(1, this.#ackDelayShare * ackDelayGrowth);
    this.#unacknowledged = 0;
    this.ackDue = false;
    this.ackAt = Infinity;
  }

  /** Writes the selective part of an ack packet; returns the length of the whole. */
  writeSack(ack: Uint8Array): number {
    if (this.#earlyCount === 0) return ackBytes;
    const bitCount = Math.min(sackBitsMax, (this.#highest - this.next) | 0);
    const byteCount = (bitCount + 7) >> 3;
    ack.fill(0, offsets.sack, offsets.sack + byteCount);
    for (let bit = 0; bit < bitCount; bit++) {
      if (this.#early[(this.next + 1 + bit) & this.#mask] === undefined) continue;
      (ack[offsets.sack + (bit >> 3)] as number) |= 1 << (bit & 7);
    }
    return ackBytes + byteCount;
  }

  clear(): void {
    this.#reassembly.clear();
    this.#early = [];
    this.#mask = 0;
    this.#earlyCount = 0;
    this.#earlyBytes = 0;
    this.acknowledged();
  }

  #ackDelayMs(now: Millis): Millis {
    const { ackDelayMs: usualMs, seriesAckDelayMs: seriesMs = 0 } = this.#settings;
    const ackDelayMs = now - this.#takenAt < seriesMs ? Math.max(usualMs, seriesMs) : usualMs;
    return Math.max(ackDelayMs * this.#ackDelayShare, Math.min(ackDelayMs, quickAckMs));
  }

  #again(): Receipt {
    this.ackDue = true; // our ack was lost or came too late for this peer, or the network doubles
    this.#ackDelayShare /= 2;
    return 'duplicate';
  }

  #keep(number: number, packet: Uint8Array): Receipt {
    this.ackDue = true;
    if (((number - this.next) | 0) > this.#mask) this.#growEarly((number - this.next) | 0);
    const row = number & this.#mask;
    if (this.#early[row] !== undefined) return 'duplicate';
    if (this.#earlyBytes + packet.length > this.#settings.reorderBytesMax) return 'no-room';
    this.#early[row] = packet;
    this.#earlyBytes += packet.length;
    if (this.#earlyCount++ === 0 || ((number - this.#highest) | 0) > 0) this.#highest = number;
    this.#unacknowledged++;
    return 'taken';
  }

  /** Makes room for a packet that is this far ahead. Most of many peers are never far ahead. */
  #growEarly(distance: number): void {
    const size = 2 ** Math.ceil(Math.log2(Math.max(earlyMin, distance + 1)));
    const before = this.#early;
    this.#early = Array.from({ length: size }, () => undefined);
    this.#mask = size - 1;
    for (const packet of before) {
      if (packet !== undefined) this.#early[readI32(packet, offsets.number) & this.#mask] = packet;
    }
  }

  /** Delivers the packets after a gap that is now filled. */
  #drain(): Receipt {
    while (this.#earlyCount > 0) {
      const row = this.next & this.#mask;
      const packet = this.#early[row];
      if (packet === undefined) break;
      const receipt = this.#open(packet);
      if (receipt === 'broken') return receipt;
      this.#early[row] = undefined;
      this.#earlyCount--;
      this.#earlyBytes -= packet.length;
      if (receipt !== 'taken') break; // treated as lost, so the peer sends it again
      this.#advance();
    }
    return 'taken';
  }

  #advance(): void {
    this.#unacknowledged++;
    this.next = (this.next + 1) | 0;
    if (this.next === 0) this.epoch = (this.epoch + 1) & 0xffff;
  }

  /** Delivers the messages of a packet with valid frames. */
  #open(packet: Uint8Array): Receipt {
    const flags = packet[offsets.type] as number;
    const end = packet.length;
    let at: number = dataHeaderBytes;
    const continues = (flags & packetFlags.continues) !== 0;
    if (continues !== this.#reassembly.isOpen) return 'broken';
    const more = (flags & packetFlags.more) !== 0;
    if (more && !this.#hasRoomForLast(packet, continues)) return 'no-room';
    while (at < end) {
      const from = at + frameHeaderBytes;
      const to = from + readU16(packet, at);
      const isLast = to === end;
      if (continues && at === dataHeaderBytes) {
        if (!this.#appendFragment(packet.subarray(from, to), isLast && more)) return 'broken';
      } else if (isLast && more) {
        this.#reassembly.begin(readI32(packet, from) >>> 0);
        this.#reassembly.append(packet.subarray(from + totalBytes, to));
      } else this.#deliver(packet.subarray(from, to));
      at = to;
    }
    return 'taken';
  }

  /** Adds a fragment to the open message. False: the message has another length than announced. */
  #appendFragment(fragment: Uint8Array, hasMore: boolean): boolean {
    if (!this.#reassembly.append(fragment)) return false;
    if (hasMore) return true;
    const whole = this.#reassembly.finish();
    if (whole === undefined) return false;
    this.#deliver(whole);
    return true;
  }

  /** Whether there is room for the message that the last frame begins, if it begins one. */
  #hasRoomForLast(packet: Uint8Array, continues: boolean): boolean {
    let at: number = dataHeaderBytes;
    let last = at;
    while (at < packet.length) {
      last = at;
      at += frameHeaderBytes + readU16(packet, at);
    }
    if (continues && last === dataHeaderBytes) return true;
    return this.#reassembly.hasRoom(readI32(packet, last + frameHeaderBytes) >>> 0);
  }
}

/** Room for unfinished messages, shared by all peers. */
export interface ReassemblyBudget {
  /** The bytes of all messages that have begun but not ended. */
  reserved: number;
  readonly maxBytes: number;
}

// Memory grows with the fragments that arrive, so a peer cannot make us reserve memory by announcing a long message.
const firstBytesMax = 262_144;

/** The message of a peer that arrives in fragments. There is never more than one, because packets are in order. */
class Reassembly {
  readonly #budget: ReassemblyBudget;
  #buffer: Uint8Array | undefined;
  #totalBytes = 0;
  #filledBytes = 0;

  constructor(budget: ReassemblyBudget) {
    this.#budget = budget;
  }

  get isOpen(): boolean {
    return this.#buffer !== undefined;
  }

  /** Whether there is room for a message of this size after the open one has ended. */
  hasRoom(totalBytes: number): boolean {
    const others = this.#budget.reserved - (this.isOpen ? this.#totalBytes : 0);
    return others + totalBytes <= this.#budget.maxBytes;
  }

  begin(totalBytes: number): void {
    this.#budget.reserved += totalBytes;
    this.#totalBytes = totalBytes;
    this.#filledBytes = 0;
    this.#buffer = new Uint8Array(Math.min(totalBytes, firstBytesMax));
  }

  /** False: longer than announced. */
  append(fragment: Uint8Array): boolean {
    const needed = this.#filledBytes + fragment.length;
    if (this.#buffer === undefined || needed > this.#totalBytes) return false;
    if (needed > this.#buffer.length) {
      const larger = new Uint8Array(Math.min(this.#totalBytes, Math.max(needed, 2 * this.#buffer.length)));
      larger.set(this.#buffer.subarray(0, this.#filledBytes));
      this.#buffer = larger;
    }
    this.#buffer.set(fragment, this.#filledBytes);
    this.#filledBytes = needed;
    return true;
  }

  /** The whole message; undefined when it is shorter than announced. */
  finish(): Uint8Array | undefined {
    const whole = this.#filledBytes === this.#totalBytes ? this.#buffer : undefined;
    this.clear();
    return whole;
  }

  clear(): void {
    if (this.#buffer === undefined) return;
    this.#budget.reserved -= this.#totalBytes;
    this.#buffer = undefined;
  }
}
