// The incoming half of a session. Each `Peer` (peer.ts) has a `ReceiveWindow`, to which it passes the peer's data
// packets. send-window.ts is the other half.
//
// - `ReceiveWindow` puts the packets in order, drops duplicates, and decides when to acknowledge.
// - `Reassembly` joins the fragments of a message that spans several packets.
//
// A "cumulative" ack is the number of the next packet that the receiver needs, and "selective" acks (SACK) list the
// packets that it has beyond that. Acks are sent in a "flush", together with outgoing data.
import type { Millis } from '@grp/core';
import type { LinkSettings } from './config.ts';
import {
  ackBytes,
  dataHeaderBytes,
  epochOf,
  frameHeaderBytes,
  framesAreSound,
  offsets,
  packetFlags,
  readI32,
  readU16,
  sackBitsMax,
  totalBytes,
} from './wire.ts';

export interface AckDelays {
  /** The usual delay of an ack. The engine raises it above the configured value when there are many peers. */
  ackDelayMs: Millis;
  /**
   * A longer ack delay for members of a large group. It applies only to a packet that arrives within this time of the
   * previous packet. An isolated packet gets the usual delay, because its sender would mistake a long delay for a long
   * round trip, and be slower to retransmit.
   */
  seriesAckDelayMs?: Millis;
}

/** Duplicates never shorten the ack delay below this. With default settings, no release retransmits this soon. */
const quickAckMs = 5;

/** The initial capacity of the buffer for packets that arrive after a gap. */
const earlySlotsMin = 16;

/**
 * A shortened ack delay grows back by this factor with each ack, because the duplicates that shortened it may have come
 * from a machine that was only briefly overloaded.
 */
const ackDelayGrowth = 1.01;

/**
 * What became of a data packet. `taken` means that it was accepted. `broken` means that its fragments contradict
 * earlier packets, so the session must end. In all other cases the packet is just dropped.
 */
export type Receipt = 'taken' | 'duplicate' | 'beyond-window' | 'malformed' | 'no-room' | 'broken';

/**
 * Delivers the messages of each packet once and in order, and buffers "early" packets, which arrive while a previous
 * packet is missing.
 *
 * Packet numbers have 32 bits and wrap around, so they are compared by their difference, as in `(a - b) | 0`. Each
 * packet also carries an "epoch", the number of wraps so far, so that a replay from before a wrap is rejected too.
 */
export class ReceiveWindow {
  readonly #settings: LinkSettings & AckDelays;
  readonly #reassembly: Reassembly;
  readonly #deliver: (message: Uint8Array) => void;
  /** The number of the next packet to deliver. This is the cumulative ack. */
  next: number;
  /** The epoch of `next`. */
  epoch = 0;
  /** A ring buffer of early packets, indexed by `number & #mask`. It is allocated at the first gap, and grows. */
  #early: (Uint8Array | undefined)[] = [];
  #mask = 0;
  #earlyCount = 0;
  #earlyBytes = 0;
  /** The highest number of an early packet. */
  #highest = 0;
  /** The count of packets since the last ack, which is compared with `ackEvery`. */
  #unacknowledged = 0;
  /** When the last packet was accepted in order. */
  #takenAt: Millis = -Infinity;
  /**
   * The fraction of the ack delay that is used for this peer. A duplicate halves it, because it suggests that the peer
   * retransmits sooner than this node acknowledges.
   */
  #ackDelayShare = 1;
  /** Whether the next flush must send an ack. */
  ackDue = false;
  /** When the delayed ack becomes due, or Infinity if there is none. */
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

  /** Handles a data packet: delivers its messages if it is next in order, or else buffers it. Schedules the ack. */
  accept(packet: Uint8Array, now: Millis): Receipt {
    const number = readI32(packet, offsets.number);
    const distance = (number - this.next) | 0;
    if (readU16(packet, offsets.epoch) !== epochOf(number, { base: this.next, epoch: this.epoch })) return 'duplicate';
    if (distance < 0) return this.#onDuplicate();
    if (distance >= this.#settings.windowPacketsMax) return 'beyond-window';
    if (!framesAreSound(packet, this.#settings.maxPayloadBytes)) return 'malformed';
    const asksForAck = ((packet[offsets.type] as number) & packetFlags.ackNow) !== 0;
    if (distance > 0) return this.#keepEarly(number, packet);

    const receipt = this.#unpack(packet);
    if (receipt !== 'taken') return receipt;
    this.#advance();
    if (this.#earlyCount > 0) {
      // This packet has filled at least part of a gap, which the sender should learn without delay.
      this.ackDue = true;
      const drained = this.#drain();
      if (drained !== 'taken') return drained;
    }
    if (asksForAck || this.#unacknowledged >= this.#settings.ackEvery) this.ackDue = true;
    else if (this.ackAt === Infinity) this.ackAt = now + this.#ackDelayMs(now);
    this.#takenAt = now;
    return 'taken';
  }

  /** Records that an ack has been sent, either by itself or as part of a data packet. */
  acknowledged(): void {
    this.#ackDelayShare = Math.min(1, this.#ackDelayShare * ackDelayGrowth);
    this.#unacknowledged = 0;
    this.ackDue = false;
    this.ackAt = Infinity;
  }

  /**
   * Writes the selective acks into an ack packet, and returns the packet's length. Bit i says that the packet with
   * the number `next + 1 + i` has arrived.
   */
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

  /** How long to delay an ack: the usual or the longer delay (see `AckDelays`), shortened by `#ackDelayShare`. */
  #ackDelayMs(now: Millis): Millis {
    const { ackDelayMs: usualMs, seriesAckDelayMs: seriesMs = 0 } = this.#settings;
    const ackDelayMs = now - this.#takenAt < seriesMs ? Math.max(usualMs, seriesMs) : usualMs;
    return Math.max(ackDelayMs * this.#ackDelayShare, Math.min(ackDelayMs, quickAckMs));
  }

  /** Handles a packet that has already been delivered. */
  #onDuplicate(): Receipt {
    // Acknowledge again, because a duplicate usually means that the earlier ack was lost or late.
    this.ackDue = true;
    this.#ackDelayShare /= 2;
    return 'duplicate';
  }

  /** Buffers an early packet. It is acknowledged without delay, so that the sender learns of the gap. */
  #keepEarly(number: number, packet: Uint8Array): Receipt {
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

  /**
   * Enlarges the ring buffer for a packet that is this far ahead. It grows on demand, as most peers need little room.
   */
  #growEarly(distance: number): void {
    const size = 2 ** Math.ceil(Math.log2(Math.max(earlySlotsMin, distance + 1)));
    const oldBuffer = this.#early;
    this.#early = Array.from({ length: size }, () => undefined);
    this.#mask = size - 1;
    for (const packet of oldBuffer) {
      if (packet !== undefined) this.#early[readI32(packet, offsets.number) & this.#mask] = packet;
    }
  }

  /** Delivers the early packets that are now next in order. */
  #drain(): Receipt {
    while (this.#earlyCount > 0) {
      const row = this.next & this.#mask;
      const packet = this.#early[row];
      if (packet === undefined) break;
      const receipt = this.#unpack(packet);
      if (receipt === 'broken') return receipt;
      this.#early[row] = undefined;
      this.#earlyCount--;
      this.#earlyBytes -= packet.length;
      // If there is no room to reassemble its message, the packet is dropped. The peer will eventually retransmit it.
      if (receipt !== 'taken') break;
      this.#advance();
    }
    return 'taken';
  }

  #advance(): void {
    this.#unacknowledged++;
    this.next = (this.next + 1) | 0;
    if (this.next === 0) this.epoch = (this.epoch + 1) & 0xffff;
  }

  /**
   * Delivers the messages in a packet whose frames have been validated. Each frame is a length followed by a whole
   * message, with two exceptions. With the flag `continues`, the first frame is the next fragment of the message that
   * is being reassembled. With the flag `more`, the last frame is a fragment that the next packet continues.
   */
  #unpack(packet: Uint8Array): Receipt {
    const flags = packet[offsets.type] as number;
    const end = packet.length;
    let at: number = dataHeaderBytes;
    const continues = (flags & packetFlags.continues) !== 0;
    if (continues !== this.#reassembly.isOpen) return 'broken';
    const more = (flags & packetFlags.more) !== 0;
    // Check for room before delivering anything, because a rejected packet is retransmitted and handled again in full.
    if (more && !this.#hasRoomForLast(packet, continues)) return 'no-room';
    while (at < end) {
      const from = at + frameHeaderBytes;
      const to = from + readU16(packet, at);
      const isLast = to === end;
      if (continues && at === dataHeaderBytes) {
        if (!this.#appendFragment(packet.subarray(from, to), isLast && more)) return 'broken';
      } else if (isLast && more) {
        // A first fragment starts with the length of the whole message, in a field whose size is `totalBytes`.
        this.#reassembly.begin(readI32(packet, from) >>> 0);
        this.#reassembly.append(packet.subarray(from + totalBytes, to));
      } else this.#deliver(packet.subarray(from, to));
      at = to;
    }
    return 'taken';
  }

  /** Adds a fragment, and delivers the message if it is complete. Returns false if its length is not as announced. */
  #appendFragment(fragment: Uint8Array, hasMore: boolean): boolean {
    if (!this.#reassembly.append(fragment)) return false;
    if (hasMore) return true;
    const whole = this.#reassembly.finish();
    if (whole === undefined) return false;
    this.#deliver(whole);
    return true;
  }

  /**
   * For a packet with the flag `more`: if its last frame starts a new message, whether there is room for that message.
   */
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

/** Limits the memory for partly received messages. All peers share one budget. */
export interface ReassemblyBudget {
  /** The announced total size of all messages that are being reassembled. */
  reserved: number;
  readonly maxBytes: number;
}

/**
 * The largest initial buffer for a message. It then grows as fragments arrive, so that a peer cannot make this node
 * allocate a lot of memory just by announcing a long message.
 */
const initialBufferBytesMax = 262_144;

/**
 * Joins the fragments of a message. A peer has at most one incomplete message, because packets are handled in order.
 */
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

  /** Whether the budget has room for a message of this size, once the current message is complete. */
  hasRoom(totalBytes: number): boolean {
    const reservedByOthers = this.#budget.reserved - (this.isOpen ? this.#totalBytes : 0);
    return reservedByOthers + totalBytes <= this.#budget.maxBytes;
  }

  begin(totalBytes: number): void {
    this.#budget.reserved += totalBytes;
    this.#totalBytes = totalBytes;
    this.#filledBytes = 0;
    this.#buffer = new Uint8Array(Math.min(totalBytes, initialBufferBytesMax));
  }

  /** Returns false if no message has begun, or if the fragment would make it longer than announced. */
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

  /** Ends the message and returns it. Returns undefined if it is shorter than announced. */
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
