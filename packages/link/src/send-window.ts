import { invariant, type Millis } from '@grp/core';
import type { LinkSettings } from './config.ts';
import { Packer, type Chunk, type ChunkPool } from './packer.ts';
import { dataHeaderBytes, epochOf, offsets, packetFlags, sackBitsMax, writeI32, writeU16, type Id } from './wire.ts';

// The states of a packet. Packets before `#first` and from `#end` on have no state.
const waiting = 0; // never sent
const inFlight = 1;
const received = 2; // acknowledged selectively, kept until everything before it is, too
const lost = 3; // to be sent again

const reorderingMin = 3; // RFC 5681 §3.2: three later packets arrived
const reorderingMax = 64;
// Few, because most of a hundred peers get a packet now and then.
const rowsMin = 8;
// After this many timeouts, late acks cannot be the reason.
const fruitlessMax = 4;
// Below that, a busy event loop would look like a loss.
const probeMinMs = 10;
// Copies of this many datagrams do little harm, even on a slow network.
const burstDatagrams = 4;

/** The settings of a link, and one that only other packages of grp set. */
export interface SendSettings extends LinkSettings {
  /** The shortest time between a probe and the repetition of a whole burst (default 0). */
  readonly burstWaitMs?: Millis | undefined;
}

/** A datagram, from when it is full until the peer has it and all before it. */
interface Packet {
  readonly bytes: Uint8Array;
  readonly chunk: Chunk;
  state: number;
  tries: number;
  /** Of the last transmission: which one it was, and when. */
  order: number;
  sentAt: Millis;
}

/** Fields that are written into a packet each time it is sent. */
export interface Stamp {
  readonly key: Id;
  /** The next packet that is expected from the peer. */
  readonly cumulative: number;
}

/**
 * The outgoing half of a session: packets that wait, that are in flight, or that are kept until all earlier ones have
 * arrived. Packet numbers are signed 32-bit numbers that wrap; only their differences are compared. #first ≤ #next ≤
 * #end: not yet acknowledged, not yet sent, not yet formed.
 */
export class SendWindow {
  readonly roundTrips: RoundTrips;
  readonly congestion: CongestionWindow;
  readonly #settings: SendSettings;
  readonly #datagramBytes: number;
  readonly #packer: Packer;
  #first: number;
  #next: number;
  #end: number;
  #epoch = 0; // of #end: how often its number has wrapped
  #firstEpoch = 0;

  // By number; the ring grows with the queue.
  #packets: (Packet | undefined)[] = Array.from({ length: rowsMin }, () => undefined);
  #mask = rowsMin - 1;

  #formedBytes = 0;
  /** The bytes of all packets that have left the queue, with headers. */
  releasedBytes = 0;
  inFlightBytes = 0;
  #lostCount = 0;
  #receivedCount = 0;
  #order = 0; // transmissions so far
  #newestOrder = 0; // of those acknowledged
  #newestTripMs: Millis = Infinity; // of the newest acknowledged packet that was sent once
  #highestReceived = 0;
  #recoverUntil: number; // losses before it belong to a decrease that has been made
  #reordering = reorderingMin;
  #unaskedBytes = 0; // since an ack was asked for
  #wasFull = false;
  #probed = false;
  #isAstray = false; // the last ack
  #fruitlessCount = 0; // timeouts since something new was acknowledged
  /** When to act if no ack comes; Infinity when nothing is in flight. */
  retransmitAt: Millis = Infinity;
  /** How many packets the peer has room for. */
  peerPackets: number;
  retransmitCount = 0;
  timeoutCount = 0;

  /** @param first the number of the first packet. Always 0, except in tests of the wrap of packet numbers */
  constructor(settings: SendSettings, datagramBytes: number, pool: ChunkPool, first: number = 0) {
    this.#first = this.#next = this.#end = this.#recoverUntil = first | 0;
    this.#settings = settings;
    this.#datagramBytes = datagramBytes;
    this.peerPackets = settings.windowPacketsMax;
    this.roundTrips = new RoundTrips(settings);
    this.congestion = new CongestionWindow(settings, datagramBytes);
    this.#packer = new Packer(pool, datagramBytes, (chunk, bytes) => this.#push(chunk, bytes));
  }

  /** The bytes of all packets that are not acknowledged, with headers. */
  get heldBytes(): number {
    return this.#formedBytes + this.#packer.openBytes;
  }

  /** False: the queue has no room, and nothing was added. */
  add(message: Uint8Array): boolean {
    const { heldBytes } = this;
    // An empty queue accepts any message, so that even a message above the limit can be sent.
    if (heldBytes > 0 && heldBytes + message.length > this.#settings.queueBytesMax) return false;
    this.#packer.add(message);
    return true;
  }

  /** Sends what the window allows: lost packets first, then new ones. Returns how many were sent. */
  flush(now: Millis, stamp: Stamp, transmit: (packet: Uint8Array) => void): number {
    let count = 0;
    if (this.#lostCount > 0) {
      for (let number = this.#first; number !== this.#next && this.#lostCount > 0; number = (number + 1) | 0) {
        const packet = this.#at(number);
        if (packet.state !== lost) continue;
        if (!this.#fits(number, packet)) return count;
        this.#lostCount--;
        this.retransmitCount++;
        this.#send(packet, now, stamp);
        transmit(packet.bytes);
        count++;
      }
    }
    for (;;) {
      if (this.#next === this.#end) {
        if (this.#packer.openBytes === 0) break;
        this.#wasFull = this.inFlightBytes > 0 && this.inFlightBytes + this.#packer.openBytes > this.congestion.bytes;
        if (this.#wasFull) break; // more messages may join this datagram while it waits
        this.#packer.close();
      }
      const packet = this.#at(this.#next);
      if (!this.#fits(this.#next, packet)) break;
      this.#next = (this.#next + 1) | 0;
      this.#send(packet, now, stamp);
      transmit(packet.bytes);
      count++;
    }
    return count;
  }

  /** Handles an ack of all packets before `cumulative`. False: some of them were never sent. */
  acknowledge(cumulative: number, now: Millis): boolean {
    const distance = (cumulative - this.#first) | 0;
    const isBeyond = ((cumulative - this.#next) | 0) > 0;
    this.#isAstray = distance < 0 || isBeyond; // usually an old ack that arrived after a newer one
    if (distance <= 0) return true;
    if (isBeyond) return false;
    let ackedBytes = 0;
    let sampleAt = -1;
    const hasGap = this.#receivedCount > 0;
    for (let number = this.#first; number !== cumulative; number = (number + 1) | 0) {
      const packet = this.#at(number);
      const { state, bytes } = packet;
      if (state === received) this.#receivedCount--;
      else ackedBytes += bytes.length;
      if (state === inFlight && packet.tries === 1) sampleAt = packet.sentAt;
      this.#settle(packet, now);
      this.#release(number, packet);
    }
    if (cumulative >>> 0 < this.#first >>> 0) this.#firstEpoch = (this.#firstEpoch + 1) & 0xffff;
    this.#first = cumulative;
    if (sampleAt >= 0) this.roundTrips.sample(now - sampleAt);
    this.#progress(ackedBytes, now, hasGap);
    if (this.#receivedCount > 0) this.#findLost(now);
    return true;
  }

  /** False: the ack is a replay from before the packet numbers wrapped. */
  isOfEpoch(cumulative: number, epoch: number): boolean {
    return epochOf(cumulative, { base: this.#first, epoch: this.#firstEpoch }) === epoch;
  }

  /** Handles selective acknowledgements: bit i stands for packet `cumulative + 1 + i`. */
  acknowledgeSelectively(cumulative: number, packet: Uint8Array, now: Millis): void {
    const bitCount = Math.min(sackBitsMax, 8 * (packet.length - offsets.sack));
    let ackedBytes = 0;
    for (let bit = 0; bit < bitCount; bit++) {
      const octet = packet[offsets.sack + (bit >> 3)] as number;
      if (octet === 0) {
        bit |= 7;
        continue;
      }
      if ((octet & (1 << (bit & 7))) === 0) continue;
      const number = (cumulative + 1 + bit) | 0;
      if (((number - this.#next) | 0) >= 0) break;
      if (((number - this.#first) | 0) < 0) continue;
      const selected = this.#at(number);
      if (selected.state === received) continue;
      ackedBytes += selected.bytes.length;
      this.#settle(selected, now);
      selected.state = received;
      if (this.#receivedCount++ === 0 || ((number - this.#highestReceived) | 0) > 0) this.#highestReceived = number;
    }
    if (ackedBytes > 0) this.#progress(ackedBytes, now, true);
    if (this.#receivedCount > 0) this.#findLost(now);
  }

  /**
   * At `retransmitAt`, first sends the last packet again as a probe (RFC 8985 §7), then all packets in flight (RFC 6298
   * §5.4). False: the session must end, because the acks of the peer contradict what was sent.
   */
  timeout(now: Millis): boolean {
    if (this.#next === this.#first) {
      this.retransmitAt = Infinity;
      return true;
    }
    if (this.#isAstray && this.#fruitlessCount >= fruitlessMax) return false;
    if (this.#probed) {
      this.#fruitlessCount++;
      this.timeoutCount++;
      this.roundTrips.backOff();
      this.congestion.timedOut();
      this.#recoverUntil = this.#next;
      // The peer may have dropped packets after a selective ack (RFC 2018 §8).
      const doubts = this.#fruitlessCount > fruitlessMax;
      for (let number = this.#first; number !== this.#next; number = (number + 1) | 0) {
        this.#lose(this.#at(number), doubts);
      }
    } else {
      this.#probed = true;
      this.roundTrips.probed();
      const last = this.#at(this.#next - 1);
      this.#lose(last.state === inFlight ? last : this.#at(this.#first));
    }
    this.retransmitAt = now + Math.max(this.roundTrips.timeoutMs, this.#burstWaitMs());
    return true;
  }

  /**
   * Round trips of short packets do not show that a network is slow. Example: at 64 kbit/s, a ping needs 25 ms, and a full
   * datagram 150 ms. A timeout of 50 ms would repeat the burst before its first ack. A gap shows a real loss.
   */
  #burstWaitMs(): Millis {
    if (this.#receivedCount > 0 || this.inFlightBytes <= burstDatagrams * this.#datagramBytes) return 0;
    return this.#settings.burstWaitMs ?? 0;
  }

  /** Starts again with the first packet, because the peer has restarted and has received none of them. */
  rewind(): void {
    invariant(this.#first === 0 && this.#epoch === 0, 'nothing was acknowledged before the peer was proven');
    for (let number = 0; number !== this.#next; number++) {
      this.#at(number).state = waiting;
      this.#at(number).tries = 0;
    }
    this.#next = 0;
    this.inFlightBytes = 0;
    this.#lostCount = 0;
    this.#receivedCount = 0;
    this.retransmitAt = Infinity;
  }

  /** Drops all packets and returns their memory. */
  clear(): void {
    for (let number = this.#first; number !== this.#end; number = (number + 1) | 0) {
      this.#release(number, this.#at(number));
    }
    this.#packer.clear();
    this.#first = this.#next = this.#end;
    this.inFlightBytes = 0;
    this.retransmitAt = Infinity;
  }

  #push(chunk: Chunk, bytes: Uint8Array): void {
    if (((this.#end - this.#first) | 0) > this.#mask) this.#grow();
    writeU16(bytes, offsets.epoch, this.#epoch);
    writeI32(bytes, offsets.number, this.#end);
    this.#packets[this.#end & this.#mask] = { bytes, chunk, state: waiting, tries: 0, order: 0, sentAt: 0 };
    this.#formedBytes += bytes.length;
    this.#end = (this.#end + 1) | 0;
    if (this.#end === 0) this.#epoch = (this.#epoch + 1) & 0xffff;
  }

  #at(number: number): Packet {
    return this.#packets[number & this.#mask] as Packet;
  }

  #release(number: number, { bytes, chunk }: Packet): void {
    this.#formedBytes -= bytes.length;
    this.releasedBytes += bytes.length;
    this.#packets[number & this.#mask] = undefined;
    this.#packer.release(chunk);
  }

  #fits(number: number, { bytes: { length } }: Packet): boolean {
    const room = Math.min(this.peerPackets, this.#settings.windowPacketsMax);
    const fits =
      (this.inFlightBytes === 0 || this.inFlightBytes + length <= this.congestion.bytes) &&
      ((number - this.#first) | 0) < room;
    if (!fits) this.#wasFull = true;
    return fits;
  }

  /** Brings a packet up to date, to be sent now. */
  #send(packet: Packet, now: Millis, stamp: Stamp): void {
    const { bytes } = packet;
    const { length } = bytes;
    if (this.inFlightBytes === 0) this.retransmitAt = now + this.#timeoutMs();
    this.inFlightBytes += length;
    this.#unaskedBytes += length;
    // Four acks per window, or per queue if that is shorter, are enough to keep sending.
    const windowBytes = this.congestion.bytes;
    const asks =
      this.#unaskedBytes * 4 >= Math.min(windowBytes, this.#settings.queueBytesMax) ||
      this.inFlightBytes + this.#datagramBytes > windowBytes ||
      this.#probed;
    if (asks) this.#unaskedBytes = 0;
    const type = bytes[offsets.type] as number;
    bytes[offsets.type] = asks ? type | packetFlags.ackNow : type & ~packetFlags.ackNow;
    writeI32(bytes, offsets.key, stamp.key.low);
    writeI32(bytes, offsets.key + 4, stamp.key.high);
    writeI32(bytes, offsets.cumulative, stamp.cumulative);
    packet.state = inFlight;
    packet.order = this.#order = (this.#order + 1) | 0;
    packet.sentAt = now;
    packet.tries++;
  }

  #timeoutMs(): Millis {
    const { timeoutMs } = this.roundTrips;
    return this.#probed ? timeoutMs : Math.min(timeoutMs, this.roundTrips.probeAfterMs());
  }

  /** The peer has received a packet. */
  #settle({ state, bytes, order, tries, sentAt }: Packet, now: Millis): void {
    if (state === inFlight) this.inFlightBytes -= bytes.length;
    else if (state === lost) this.#lostCount--;
    if (((order - this.#newestOrder) | 0) > 0) {
      this.#newestOrder = order;
      if (tries === 1) this.#newestTripMs = now - sentAt;
    }
    // The ack arrived less than a round trip after the packet was sent again, so the first packet was late, not lost.
    const { smoothedMs } = this.roundTrips;
    if (tries < 2 || smoothedMs === undefined || state === received) return;
    if (now - sentAt < smoothedMs / 2) this.#reordering = Math.min(2 * this.#reordering, reorderingMax);
  }

  #progress(ackedBytes: number, now: Millis, hasGap: boolean): void {
    this.congestion.acknowledged(ackedBytes, this.#wasFull);
    this.#wasFull = false;
    this.#fruitlessCount = 0;
    // The ack of a repeated packet may be the late one of its first copy. If that ended the backoff, a timeout that is too
    // short for a busy network would repeat every packet, and none could be measured (RFC 6298 §5). A gap shows a real loss.
    if (hasGap || this.heldBytes === 0) this.roundTrips.endBackoff();
    this.#probed = false;
    this.retransmitAt = this.#first === this.#next ? Infinity : now + this.#timeoutMs();
  }

  /**
   * A packet counts as lost when at least three packets that were sent after it have arrived (RFC 6675), or when one
   * has, and more than a round trip has passed (RFC 8985 §6.2). The second rule helps when only few packets are in
   * flight.
   */
  #findLost(now: Millis): void {
    // After a process was paused, the smoothed round trip is far too long, and acks beyond a gap do not correct it.
    const tripMaxMs = Math.max(4 * this.#newestTripMs, this.#settings.rtoMinMs);
    const tripMs = Math.min(this.roundTrips.smoothedMs ?? Infinity, tripMaxMs);
    // 1.25 round trips, and more where packets overtake each other. Acks of later packets postpone the timeout, so it is a limit.
    const waitMaxMs = Math.max(2 * tripMs, this.roundTrips.timeoutMs);
    const lateBefore = now - Math.min((1 + this.#reordering / 12) * tripMs, waitMaxMs);
    let found = false;
    let inWindow = false;
    for (let number = this.#first; ((number - this.#highestReceived) | 0) < 0; number = (number + 1) | 0) {
      const packet = this.#at(number);
      if (packet.state !== inFlight) continue;
      const laterCount = (this.#newestOrder - packet.order) | 0;
      const isLate = laterCount > 0 && packet.sentAt < lateBefore;
      if (laterCount < this.#reordering && !isLate) continue;
      this.#lose(packet);
      found = true;
      if (((number - this.#recoverUntil) | 0) >= 0) inWindow = true;
    }
    if (!found || !inWindow) return;
    this.congestion.lost();
    this.#recoverUntil = this.#next;
  }

  #lose(packet: Packet, doubts = false): void {
    if (packet.state === inFlight) this.inFlightBytes -= packet.bytes.length;
    else if (packet.state === received && doubts) this.#receivedCount--;
    else return;
    packet.state = lost;
    this.#lostCount++;
  }

  #grow(): void {
    const mask = 2 * this.#mask + 1;
    const packets: (Packet | undefined)[] = Array.from({ length: mask + 1 }, () => undefined);
    for (let number = this.#first; number !== this.#end; number = (number + 1) | 0) {
      packets[number & mask] = this.#at(number);
    }
    this.#packets = packets;
    this.#mask = mask;
  }
}

/** Retransmission timeout from measured round trips: RFC 6298 §2, with the bounds of the settings. */
class RoundTrips {
  readonly #settings: LinkSettings;
  /** Smoothed, in ms; undefined before the first measurement. */
  smoothedMs: Millis | undefined;
  #variationMs = 0;
  #timeoutMs: Millis;
  #backoff = 1;
  #probeBackoff = 1;

  constructor(settings: LinkSettings) {
    this.#settings = settings;
    this.#timeoutMs = settings.rtoInitialMs;
  }

  /** With the backoff of §5.5. */
  get timeoutMs(): Millis {
    const { ackDelayMs, rtoMaxMs } = this.#settings;
    // Allows for peers that delay their acks.
    return Math.min(Math.max(this.#timeoutMs, 2 * ackDelayMs) * this.#backoff, rtoMaxMs);
  }

  /** A packet that was sent only once has been acknowledged. Others are not measured (Karn's algorithm). */
  sample(ms: Millis): void {
    this.#backoff = this.#probeBackoff = 1;
    if (this.smoothedMs === undefined) {
      this.smoothedMs = ms;
      this.#variationMs = ms / 2;
    } else {
      this.#variationMs += (Math.abs(this.smoothedMs - ms) - this.#variationMs) / 4;
      this.smoothedMs += (ms - this.smoothedMs) / 8;
    }
    const { rtoMinMs, rtoMaxMs } = this.#settings;
    this.#timeoutMs = Math.min(rtoMaxMs, Math.max(rtoMinMs, this.smoothedMs + 4 * this.#variationMs));
  }

  endBackoff(): void {
    this.#backoff = 1;
  }

  backOff(): void {
    if (this.timeoutMs < this.#settings.rtoMaxMs) this.#backoff *= 2;
  }

  /**
   * The next probe waits longer until a round trip is measured, because packets that were sent twice measure none.
   * Otherwise, a peer that has become slow would be sent everything twice.
   */
  probed(): void {
    this.#probeBackoff *= 2;
  }

  /** How long after the last packet a probe is sent if no ack comes (RFC 8985 §7.2). Allows for a delayed ack. */
  probeAfterMs(): Millis {
    const { ackDelayMs, rtoInitialMs } = this.#settings;
    if (this.smoothedMs === undefined) return rtoInitialMs;
    return (Math.max(2 * this.smoothedMs, probeMinMs) + ackDelayMs) * this.#probeBackoff;
  }
}

/** How many bytes may be in flight: slow start and additive increase (RFC 5681), decrease by 0.7 (RFC 9438 §4.6). */
class CongestionWindow {
  readonly #settings: LinkSettings;
  readonly #datagramBytes: number;
  readonly #minBytes: number;
  #threshold = Infinity;
  bytes: number;

  constructor(settings: LinkSettings, datagramBytes: number) {
    this.#settings = settings;
    this.#datagramBytes = datagramBytes;
    this.#minBytes = Math.max(settings.windowBytesMin, 2 * datagramBytes);
    this.bytes = Math.max(settings.windowBytesInitial, this.#minBytes);
  }

  /** @param wasFull whether packets waited for the window. Otherwise, it must not grow */
  acknowledged(bytes: number, wasFull: boolean): void {
    if (!wasFull) return;
    const growth = this.bytes < this.#threshold ? bytes : (bytes * this.#datagramBytes) / this.bytes;
    this.bytes = Math.min(this.bytes + growth, Math.max(this.#settings.windowBytesMax, this.#minBytes));
  }

  /** The caller calls this at most once per window of packets. */
  lost(): void {
    this.#threshold = Math.max(this.bytes * 0.7, this.#minBytes);
    this.bytes = this.#threshold;
  }

  timedOut(): void {
    this.#threshold = Math.max(this.bytes * 0.7, this.#minBytes);
    this.bytes = this.#minBytes;
  }
}

/** The longest message that fits into one datagram. */
export function frameBytesOf(datagramBytes: number): number {
  return datagramBytes - dataHeaderBytes - 2;
}
