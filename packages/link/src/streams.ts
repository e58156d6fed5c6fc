import type { Address, ByteStream, Cancel, Clock, Millis, Random, StreamHandlers, Streams } from '@grp/core';
import { ByteReader, ByteWriter, FrameReader, equalBytes, freeBytes, joined } from '@grp/core/wire';
import type { LinkSettings } from './config.ts';
import type { LinkListeners } from './event-queue.ts';

export interface PeerStreamsOptions {
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: LinkSettings;
  /** Sends a ticket over the links. False: their queue is full. */
  readonly sendTicket: (to: Address, ticket: Uint8Array) => boolean;
  /** Whether the peer has acknowledged all datagrams, the last of which is the ticket. */
  readonly hasTicket: (peer: Address) => boolean;
  /** Asks a peer for a datagram. Either of the two can be lost. */
  readonly ping: (to: Address, onPong: () => void) => void;
  readonly listeners: LinkListeners;
  /** A peer has acknowledged everything. */
  readonly onFlushed: () => void;
}

/** What was sent to a peer over the links. */
interface Traffic {
  bytes: number;
  since: Millis;
  failures: number;
  /** No stream to this peer before that time. */
  dialAt: Millis;
}

/** Memory for messages on their way to a stream. The stream keeps it until it has sent them. */
interface Block {
  readonly bytes: Uint8Array;
  used: number;
  /** How many writes still need the bytes. */
  writes: number;
}

/**
 * How links use a byte stream. The sender opens it and writes `greeting`. The receiver responds with a random ticket. The
 * sender sends the ticket over the links, and from then on its messages over the stream: each after its length in four
 * bytes, big-endian. So the ticket proves who sends, and the receiver knows which message comes before those of the
 * stream. It acknowledges the number of bytes that it has received, modulo 2³².
 */
const greeting = new TextEncoder().encode('grplink1');
const ticketBytes = 16;
const ackBytes = 4;
const headerBytes = 4;

/** A peer that gets `streamAfterBytes` within this time gets a stream. */
const trafficMs = 1_000;
/** After a failure. Doubles with each further one: the peer may have a version without streams, or a firewall. */
const redialMs = 5_000;
const redialsMax = 8;
/** After a stream that lasted this long, earlier failures no longer count. */
const steadyMs = 60_000;
const dialTimeoutMs = 3_000;
/** One file descriptor each, as for connected sockets. */
const sendersMax = 64;
const ticketsMax = 256;
/** For the ticket, which may wait in a full queue of the sender's links. */
const ticketMs = 60_000;
/** Often enough for the sender to notice silence after 200 ms. */
const ackDelayMs = 20;
/**
 * After an outage, the kernel waits for about as long as the outage lasted before it sends again. Links are faster, so a
 * stream ends after this time without an acknowledgement.
 */
const silentMsMax = 1_500;
/** A silent stream ends earlier if so many pings have overtaken it. */
const pongsMax = 4;
/** A reset would restart a long transfer. So a transfer may be silent for this share of the time in which it has advanced. */
const graceShare = 1 / 2;
/** Enough for a segment that is lost twice. */
const graceMsMax = 600;
/** An overtaken stream counts as so many failures, because the next one would suffer the same losses. */
const overtakenFailures = 4;
const blockBytes = 65_536;
/** What a full stream is still given. It aborts at 16 MiB by default, so the rest of a long message waits here. */
const blockedBytesMax = 4_194_304;
/** The sender of a group with 16 members uses about four for each of the others. */
const freeBlocksMax = 64;

/**
 * Carries the messages of peers with much traffic over byte streams, which need a fraction of the CPU time of
 * datagrams. Messages stay in order: those over the links come first, then a ticket, then those over the stream. While a
 * stream is open, its sender sends nothing over the links. If it breaks, both sides report a reset and use the links.
 */
export class PeerStreams {
  readonly #options: PeerStreamsOptions;
  /** Used again and again: fresh memory costs more than the messages in it. */
  readonly #freeBlocks: Block[] = [];
  readonly #traffic = new Map<Address, Traffic>();
  readonly #senders = new Map<Address, Sender>();
  readonly #receivers = new Map<Address, Receiver>();
  /** Streams whose ticket has not arrived, also closed ones: their tickets are no messages for the application. */
  readonly #unclaimed = new Set<Receiver>();

  constructor(options: PeerStreamsOptions) {
    this.#options = options;
    options.streams.onAccept((stream) => this.#accept(stream).handlers);
  }

  /** Everything that was sent has been acknowledged. */
  get isFlushed(): boolean {
    for (const sender of this.#senders.values()) if (!sender.isFlushed) return false;
    return true;
  }

  /** Undefined: the peer has no stream, so the message must use the links. False: the queue of the stream is full. */
  send(to: Address, message: Uint8Array): boolean | undefined {
    const sender = this.#senders.get(to);
    return sender?.isOpen === true ? sender.send(message) : undefined;
  }

  has(peer: Address): boolean {
    return this.#senders.has(peer) || this.#receivers.has(peer);
  }

  /** The two streams of a peer. */
  of(peer: Address): { readonly sender: Sender | undefined; readonly receiver: Receiver | undefined } {
    return { sender: this.#senders.get(peer), receiver: this.#receivers.get(peer) };
  }

  flush(): void {
    for (const sender of this.#senders.values()) sender.flush();
  }

  /** A message was sent over the links. Opens a stream if there are many. */
  noteSent(to: Address, bytes: number): void {
    const { clock, settings } = this.#options;
    let traffic = this.#traffic.get(to);
    if (traffic === undefined) {
      if (this.#traffic.size >= settings.peersMax) this.#traffic.clear();
      traffic = { bytes: 0, since: -Infinity, failures: 0, dialAt: -Infinity };
      this.#traffic.set(to, traffic);
    }
    traffic.bytes += bytes;
    if (traffic.bytes < settings.streamAfterBytes) return;
    const now = clock.now();
    const isMuch = now - traffic.since < trafficMs;
    traffic.bytes = 0;
    traffic.since = now;
    if (isMuch && now >= traffic.dialAt && !this.#senders.has(to) && this.#senders.size < sendersMax) {
      this.#dial(to, traffic);
    }
  }

  /** A message arrived over the links. True: it was a ticket. */
  noteReceived(from: Address, message: Uint8Array): boolean {
    const current = this.#receivers.get(from);
    if (current !== undefined) this.#lost(from, current); // the sender uses the links again
    if (message.length !== ticketBytes) return false;
    for (const receiver of this.#unclaimed) {
      if (!equalBytes(receiver.ticket, message)) continue;
      this.#unclaimed.delete(receiver);
      this.#receivers.set(from, receiver);
      if (receiver.isClosed) this.#lost(from, receiver);
      else receiver.begin(from);
      return true;
    }
    return false;
  }

  /** The links have room for this peer again, perhaps for a ticket that they refused. */
  noteWritable(peer: Address): void {
    this.#senders.get(peer)?.sendTicket();
  }

  /** Closes the streams of a peer without a report. True: the user waits for `writable`, which the links now owe. */
  drop(peer: Address): boolean {
    const sender = this.#senders.get(peer);
    const receiver = this.#receivers.get(peer);
    for (const peers of [this.#senders, this.#receivers, this.#traffic]) peers.delete(peer);
    sender?.close();
    receiver?.close();
    return sender?.isRefusing === true;
  }

  close(): Promise<void> {
    for (const peer of [...this.#senders.keys(), ...this.#receivers.keys()]) this.drop(peer);
    for (const receiver of this.#unclaimed) receiver.close();
    return this.#options.streams.close();
  }

  #dial(to: Address, traffic: Traffic): void {
    const { clock, listeners } = this.#options;
    const dialledAt = clock.now();
    const sender = new Sender(this.#options, this.#freeBlocks, to, () => {
      if (this.#senders.get(to) !== sender) return;
      this.#senders.delete(to);
      if (sender.isOpen && clock.now() - dialledAt >= steadyMs) traffic.failures = 0;
      if (sender.isOvertaken) traffic.failures = Math.max(traffic.failures, overtakenFailures);
      traffic.dialAt = clock.now() + redialMs * 2 ** traffic.failures;
      traffic.failures = Math.min(traffic.failures + 1, redialsMax);
      if (sender.isOpen) listeners.reset(to);
      if (sender.isRefusing) listeners.writable(to);
    });
    this.#senders.set(to, sender);
  }

  #accept(stream: ByteStream): Receiver {
    const receiver = new Receiver(this.#options, stream, (from) => this.#lost(from, receiver));
    const [oldest] = this.#unclaimed;
    if (oldest !== undefined && this.#unclaimed.size >= ticketsMax) {
      this.#unclaimed.delete(oldest);
      oldest.close();
    }
    this.#unclaimed.add(receiver);
    return receiver;
  }

  #lost(from: Address, receiver: Receiver): void {
    if (this.#receivers.get(from) !== receiver) return;
    this.#receivers.delete(from);
    receiver.close();
    this.#options.listeners.reset(from);
  }
}

/** Sends messages to one peer over a byte stream. Collects them in blocks, so that one system call sends many. */
class Sender {
  readonly #options: PeerStreamsOptions;
  readonly #peer: Address;
  readonly #stream: ByteStream;
  /** The links deliver the ticket, so messages now use the stream. */
  isOpen = false;
  /** A message was refused, so the user waits for `writable`. */
  isRefusing = false;
  /** It has ended because datagrams are faster. */
  isOvertaken = false;
  #ticket: Uint8Array | undefined;
  /** Received bytes that are not a whole ticket or acknowledgement yet. */
  #rest: Uint8Array = new Uint8Array(0);
  readonly #freeBlocks: Block[];
  #block: Block;
  /** How many bytes of the block have been flushed. */
  #flushed = 0;
  /** Flushed parts of blocks that the stream has not been given yet, and their bytes. */
  readonly #waiting: { readonly block: Block; readonly bytes: Uint8Array }[] = [];
  #waitingBytes = 0;
  /** Bytes written since the stream's buffer was full. */
  #blockedBytes = 0;
  #isBlocked = false;
  #sentBytes = 0;
  /** Bytes that the peer has acknowledged. */
  releasedBytes = 0;
  #isClosed = false;
  /** The peer reads this stream: it has acknowledged something, or the ticket. Until then, the links watch the peer. */
  #isRead = false;
  #silentMs = 0;
  /** For how long it may be silent before the pings begin. */
  #graceMs = 0;
  /** It has been silent for longer. */
  #isOverdue = false;
  /** The responses to pings since the last acknowledgement. */
  #pongCount = 0;
  #cancelWatch: Cancel | undefined;
  #cancelPing: Cancel | undefined;

  constructor(options: PeerStreamsOptions, freeBlocks: Block[], peer: Address, onClose: () => void) {
    this.#options = options;
    this.#freeBlocks = freeBlocks;
    this.#peer = peer;
    this.#block = this.#takeBlock();
    const handlers: StreamHandlers = {
      onData: (bytes) => this.#receive(bytes),
      onDrain: () => this.#drained(),
      onClose: () => {
        this.#stop();
        onClose();
      },
    };
    this.#stream = options.streams.dial(peer, handlers, { timeoutMs: dialTimeoutMs });
    this.#stream.write(greeting);
  }

  /** The peer has everything that was sent. */
  get isFlushed(): boolean {
    return this.#sentBytes === this.releasedBytes;
  }

  /** Bytes that wait, or that the peer has not acknowledged. */
  get heldBytes(): number {
    return this.#isClosed ? 0 : this.#sentBytes - this.releasedBytes + this.#block.used - this.#flushed;
  }

  get #isFull(): boolean {
    return this.#blockedBytes + this.#waitingBytes >= this.#options.settings.queueBytesMax;
  }

  /** The peer accepts messages on this stream, after the ticket. */
  sendTicket(): void {
    if (this.#ticket !== undefined && !this.isOpen) this.isOpen = this.#options.sendTicket(this.#peer, this.#ticket);
  }

  /** Copies the message. False: the queue is full. */
  send(message: Uint8Array): boolean {
    if (this.#isFull) {
      this.isRefusing = true;
      return false;
    }
    const { length } = message;
    if (this.#block.used + headerBytes > this.#block.bytes.length) this.#nextBlock();
    for (let shift = 24; shift >= 0; shift -= 8) this.#block.bytes[this.#block.used++] = length >>> shift;
    for (let at = 0; at < length;) {
      if (this.#block.used === this.#block.bytes.length) this.#nextBlock();
      const { bytes, used } = this.#block;
      const part = Math.min(length - at, bytes.length - used);
      bytes.set(part === length ? message : message.subarray(at, at + part), used);
      this.#block.used += part;
      at += part;
    }
    return true;
  }

  /** Writes what was sent since the last call to the stream. */
  flush(): void {
    const block = this.#block;
    const size = block.used - this.#flushed;
    if (size === 0) return;

    block.writes++;
    this.#waiting.push({ block, bytes: block.bytes.subarray(this.#flushed, block.used) });
    this.#waitingBytes += size;
    this.#sentBytes += size;
    this.#flushed = block.used;

    this.#writeWaiting();
    if (this.#cancelWatch === undefined) this.#watch();
  }

  /** The peer gets a reset, unless everything has been sent. */
  close(): void {
    this.#stop();
    this.#stream.abort();
  }

  resetIfStalled(): void {
    if (this.#isOverdue) this.#ping(this.releasedBytes);
  }

  #stop(): void {
    this.#isClosed = true;
    this.#cancelWatch?.();
    this.#cancelPing?.();
  }

  #writeWaiting(): void {
    // A stream is full after about one block. Half of its remaining buffer leaves room for the encryption.
    const room = ((this.#stream.bufferBytesMax ?? Infinity) - blockBytes) / 2;
    while (!this.#isBlocked || this.#blockedBytes < Math.min(room, blockedBytesMax)) {
      const next = this.#waiting.shift();
      if (next === undefined) return;

      const { length } = next.bytes;
      this.#waitingBytes -= length;
      if (!this.#write(next.block, next.bytes)) this.#isBlocked = true;
      if (this.#isBlocked) this.#blockedBytes += length;
    }
  }

  #write(block: Block, bytes: Uint8Array): boolean {
    if (this.#stream.give !== undefined) return this.#stream.give(bytes, () => this.#written(block));
    const hasRoom = this.#stream.write(bytes);
    this.#written(block);
    return hasRoom;
  }

  #written(block: Block): void {
    if (--block.writes > 0) return;
    if (block !== this.#block) this.#freeBlock(block);
    else if (this.#flushed === block.used) block.used = this.#flushed = 0;
  }

  #nextBlock(): void {
    this.flush();
    const full = this.#block;
    this.#block = this.#takeBlock();
    this.#flushed = 0;
    if (full.writes === 0) this.#freeBlock(full);
  }

  #takeBlock(): Block {
    return this.#freeBlocks.pop() ?? { bytes: new Uint8Array(blockBytes), used: 0, writes: 0 };
  }

  #freeBlock(block: Block): void {
    block.used = 0;
    if (this.#freeBlocks.length < freeBlocksMax) this.#freeBlocks.push(block);
  }

  #drained(): void {
    this.#isBlocked = false;
    this.#blockedBytes = 0;
    this.#writeWaiting();
    if (!this.isRefusing || this.#isFull) return;
    this.isRefusing = false;
    this.#options.listeners.writable(this.#peer);
  }

  // First a ticket, then acknowledgements.
  #receive(bytes: Uint8Array): void {
    let rest = joined([this.#rest, bytes]);
    if (this.#ticket === undefined && rest.length >= ticketBytes) {
      this.#ticket = rest.slice(0, ticketBytes);
      this.sendTicket();
      rest = rest.subarray(ticketBytes);
    }
    const usable = this.#ticket === undefined ? 0 : rest.length - (rest.length % ackBytes);
    if (usable > 0) {
      const acked = new ByteReader(rest, usable - ackBytes).u32(); // modulo 2³²
      this.releasedBytes = this.#sentBytes - ((this.#sentBytes - acked) >>> 0);
      this.#isRead = true;
      this.#isOverdue = false;
      this.#pongCount = 0;
      if (this.isFlushed) {
        this.#graceMs = 0;
        this.#options.onFlushed();
      }
    }
    this.#rest = rest.slice(usable);
  }

  #watch(): void {
    const { clock, settings, listeners, hasTicket } = this.#options;
    const acked = this.releasedBytes;
    this.#cancelWatch = clock.wakeAt(clock.now() + settings.silentMs, () => {
      this.#cancelWatch = undefined;
      const isSilent = this.#isRead && !this.isFlushed && acked === this.releasedBytes;
      this.#silentMs = isSilent ? this.#silentMs + settings.silentMs : 0;
      if (this.#silentMs >= silentMsMax) return this.#stream.abort();

      const graceMs = this.#graceMs + settings.silentMs * (isSilent ? -1 : graceShare);
      this.#graceMs = Math.max(0, Math.min(graceMs, graceMsMax));
      this.#isOverdue = graceMs < 0;
      if (isSilent) listeners.trouble(this.#peer, 'silent');
      this.#isRead ||= hasTicket(this.#peer);
      if (!this.isFlushed) this.#watch();
    });
  }

  /**
   * Invariant: a stream ends early only if its peer responds to several pings in turn, and has time to acknowledge after each.
   * So a busy or distant peer, or a long queue, is no reason: these delay the pings, too.
   *
   * Example: a segment is lost three times, which costs TCP 1.4 s. Datagrams would need a few round trips.
   */
  #ping(acked: number): void {
    const { clock, ping } = this.#options;
    if (acked !== this.releasedBytes) return;
    this.isOvertaken = this.#pongCount >= pongsMax;
    if (this.isOvertaken) return this.#stream.abort();

    this.#cancelPing?.();
    ping(this.#peer, () => {
      if (this.#isClosed || acked !== this.releasedBytes) return;
      this.#pongCount++;
      this.#cancelPing = clock.wakeAt(clock.now() + ackDelayMs, () => this.#ping(acked));
    });
  }
}

/** Receives messages from one peer over a byte stream, once the peer has sent the ticket over the links. */
class Receiver {
  readonly ticket: Uint8Array;
  readonly handlers: StreamHandlers;
  isClosed = false;
  readonly #options: PeerStreamsOptions;
  readonly #stream: ByteStream;
  readonly #reader: FrameReader;
  /** The peer that sent the ticket. */
  #from: Address | undefined;
  #isGreeted = false;
  /** Received before the ticket; at first, the greeting. */
  #early: Uint8Array = new Uint8Array(0);
  receivedBytes = 0;
  #cancelTimer: Cancel | undefined;

  constructor(options: PeerStreamsOptions, stream: ByteStream, onClose: (from: Address) => void) {
    const { clock, random, settings } = options;
    this.#options = options;
    this.#stream = stream;
    this.#reader = new FrameReader(settings.maxPayloadBytes, { copies: true });
    const ticket = new ByteWriter(ticketBytes);
    while (ticket.length < ticketBytes) ticket.u32(random.nextU32());
    this.ticket = ticket.finish();
    this.handlers = {
      onData: (bytes) => this.#receive(bytes),
      onEnd: () => stream.abort(),
      onClose: () => {
        this.#stop();
        if (this.#from !== undefined) onClose(this.#from);
      },
    };
    this.#cancelTimer = clock.wakeAt(clock.now() + ticketMs, () => stream.abort());
  }

  /** No message has arrived in part. */
  get isQuiet(): boolean {
    return this.#reader.pendingBytes === 0;
  }

  /** The ticket has arrived over the links, and with it every message that was sent before this stream. */
  begin(from: Address): void {
    this.#from = from;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#acknowledge();
    const early = this.#early;
    this.#early = new Uint8Array(0);
    if (early.length > 0) this.#take(from, early);
    this.#stream.resume();
  }

  /** Nothing more of this stream is delivered. */
  close(): void {
    this.#stop();
    this.#stream.abort();
  }

  #stop(): void {
    this.isClosed = true;
    this.#cancelTimer?.();
  }

  #receive(bytes: Uint8Array): void {
    if (this.isClosed) return;
    if (this.#from !== undefined) return this.#take(this.#from, bytes);
    this.#early = joined([this.#early, bytes]);
    if (this.#isGreeted) return this.#stream.pause();
    if (this.#early.length < greeting.length) return;
    if (!equalBytes(this.#early, greeting)) return this.#stream.abort(); // the sender waits for the ticket
    this.#early = new Uint8Array(0);
    this.#isGreeted = true;
    this.#stream.write(this.ticket);
  }

  #take(from: Address, bytes: Uint8Array): void {
    const { clock, listeners } = this.#options;
    this.receivedBytes += bytes.length;
    const messages = this.#reader.push(bytes);
    freeBytes(bytes);
    if (messages === undefined) return this.#stream.abort();
    for (const message of messages) if (!this.isClosed) listeners.deliver(from, message);
    this.#cancelTimer ??= clock.wakeAt(clock.now() + ackDelayMs, () => {
      this.#cancelTimer = undefined;
      this.#acknowledge();
    });
  }

  #acknowledge(): void {
    this.#stream.write(new ByteWriter(ackBytes).u32(this.receivedBytes >>> 0).finish());
  }
}
