// Moves the messages for a busy peer from reliable datagrams (engine.ts) to a byte stream (TCP), which needs a fraction
// of the CPU time. `LinkDriver` (links.ts) offers each message to `PeerStreams` first, and sends it in datagrams if the
// peer has no open stream. See "Byte streams" in PROTOCOL.md.
//
// A stream carries messages in one direction, from a `Sender` to a `Receiver`:
//
//   Sender                                          Receiver
//     | -- stream: greeting ------------------------> |
//     | <- stream: ticket (16 random bytes) --------- |
//     | -- datagram: the same ticket ---------------> |
//     | -- stream: messages, each after its length -> |
//     | <- stream: ack (bytes received, mod 2³²) ---- |
//
// The ticket tells the receiver which peer has opened the stream. It also keeps the messages in order: it is the last
// message that the sender sends in datagrams, and the receiver delivers nothing from the stream until it has arrived.
// Lengths and acks are 32-bit big-endian numbers.
//
// If an open stream breaks, messages may have been lost. Both sides then report a `reset` to the application and go
// back to datagrams.
//
// TCP can be slow to recover from packet loss, so the sender also gives up a stream that has stalled
// (stream-stalls.ts).
import type { Address, ByteStream, Cancel, Millis, Random, StreamHandlers, Streams } from '@grp/core';
import { FrameReader, equalBytes, freeBytes, joined } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import { ackDelayMs, StallWatch, type StallPorts } from './stream-stalls.ts';

export interface PeerStreamsOptions extends StallPorts {
  readonly streams: Streams;
  readonly random: Random;
  /** Sends a ticket to the peer in a datagram. Returns false if the datagram queue for that peer is full. */
  readonly sendTicket: (to: Address, ticket: Uint8Array) => boolean;
  /** Called when a peer has acknowledged everything that was flushed to its stream. */
  readonly onFlushed: () => void;
}

/** The state that decides when to open a stream to a peer. */
interface Traffic {
  /** The message bytes sent in datagrams since the time `since`. */
  bytes: number;
  since: Millis;
  /** How many streams to this peer have failed recently. It is the exponent of the backoff. */
  failures: number;
  /** The earliest time at which another stream may be opened. */
  dialAt: Millis;
}

/** A reusable buffer in which a sender collects outgoing messages. */
interface Block {
  readonly bytes: Uint8Array;
  used: number;
  /** How many flushed parts of the block are still waiting to be written. The block cannot be reused until then. */
  writes: number;
}

/** The first bytes that a sender writes. The last character is the protocol version. */
const greeting = new TextEncoder().encode('grplink1');
const ticketBytes = 16;
const ackBytes = 4;
/** The size of the length field before each message. */
const headerBytes = 4;

/** A stream is opened when `streamAfterBytes` are sent to one peer within this time. */
const trafficMs = 1_000;
/**
 * The wait before dialling again after a stream has failed. It doubles with each further failure, at most
 * `redialDoublingsMax` times, because the peer may not support streams or may be behind a firewall.
 */
const redialMs = 5_000;
const redialDoublingsMax = 8;
/** If a stream has lasted this long, the backoff starts again from `redialMs`. */
const steadyMs = 60_000;
/** A peer that has accepted the connection may be short of CPU, and another dial would only slow its handshake down. */
const dialLimits = { timeoutMs: 3_000, handshakeMs: 15_000 };
/** Limits the outgoing streams, because each needs a file descriptor. Further peers get datagrams. */
const sendersMax = 64;
/** The most incoming streams that are remembered while their ticket is outstanding. The oldest is dropped first. */
const ticketsMax = 256;
/** How long a receiver waits for its ticket, which may be held up in the sender's full datagram queue. */
const ticketMs = 60_000;
/**
 * The minimum exponent of the backoff after an overtaken stream, which gives a wait of 80 s. A new stream would suffer
 * the same packet loss.
 */
const overtakenFailures = 4;
/** The size of a `Block`. */
const blockBytes = 65_536;
/**
 * How many bytes a sender still writes to a stream that signals backpressure. A stream aborts if its buffer overflows
 * (at 16 MiB by default), so the rest of a long message has to wait in the sender.
 */
const blockedBytesMax = 4_194_304;
/** The most blocks kept for reuse. In a group of 16 members, a node that multicasts uses about four per peer. */
const freeBlocksMax = 64;

/** Keeps at most one outgoing and one incoming stream for each peer, and decides when to open an outgoing one. */
export class PeerStreams {
  readonly #options: PeerStreamsOptions;
  /** A pool that all senders share, because allocating a block costs more than filling it with messages. */
  readonly #freeBlocks: Block[] = [];
  readonly #traffic = new Map<Address, Traffic>();
  readonly #senders = new Map<Address, Sender>();
  readonly #receivers = new Map<Address, Receiver>();
  /**
   * Incoming streams whose ticket has not arrived yet. A stream stays here even after it has closed, so that its ticket
   * is still recognized and is not delivered to the application as a message.
   */
  readonly #unclaimed = new Set<Receiver>();

  constructor(options: PeerStreamsOptions) {
    this.#options = options;
    options.streams.onAccept((stream) => this.#accept(stream).handlers);
  }

  /** Whether the peers have acknowledged everything that was flushed to their streams. */
  get isFlushed(): boolean {
    for (const sender of this.#senders.values()) if (!sender.isFlushed) return false;
    return true;
  }

  /**
   * Queues a message on the stream to a peer. Returns false if the queue is full, and undefined if the peer has no open
   * stream, in which case the caller must send the message in datagrams.
   */
  send(to: Address, message: Uint8Array): boolean | undefined {
    const sender = this.#senders.get(to);
    return sender?.isOpen === true ? sender.send(message) : undefined;
  }

  has(peer: Address): boolean {
    return this.#senders.has(peer) || this.#receivers.has(peer);
  }

  of(peer: Address): { readonly sender: Sender | undefined; readonly receiver: Receiver | undefined } {
    return { sender: this.#senders.get(peer), receiver: this.#receivers.get(peer) };
  }

  flush(): void {
    for (const sender of this.#senders.values()) sender.flush();
  }

  /** Records that a message was sent in datagrams, and opens a stream if the rate to that peer is high enough. */
  noteSent(to: Address, bytes: number): void {
    const { clock, settings } = this.#options;
    let traffic = this.#traffic.get(to);
    if (traffic === undefined) {
      // Bound the memory. Forgetting the records only restarts the measurements and backoffs.
      if (this.#traffic.size >= settings.peersMax) this.#traffic.clear();
      traffic = { bytes: 0, since: -Infinity, failures: 0, dialAt: -Infinity };
      this.#traffic.set(to, traffic);
    }
    traffic.bytes += bytes;
    if (traffic.bytes < settings.streamAfterBytes) return;
    // The clock is read only once per `streamAfterBytes`. The first time, that merely starts the measurement.
    const now = clock.now();
    const isHighRate = now - traffic.since < trafficMs;
    traffic.bytes = 0;
    traffic.since = now;
    if (isHighRate && now >= traffic.dialAt && !this.#senders.has(to) && this.#senders.size < sendersMax) {
      this.#dial(to, traffic);
    }
  }

  /**
   * Must be called for each message that arrives in datagrams. Returns true if the message was a ticket, which the
   * caller must not deliver to the application.
   */
  noteReceived(from: Address, message: Uint8Array): boolean {
    // A peer sends no messages in datagrams while its stream is open, so it must have abandoned that stream.
    const current = this.#receivers.get(from);
    if (current !== undefined) this.#resetReceiver(from, current);

    if (message.length !== ticketBytes) return false;
    for (const receiver of this.#unclaimed) {
      if (!equalBytes(receiver.ticket, message)) continue;
      this.#unclaimed.delete(receiver);
      this.#receivers.set(from, receiver);
      // If the stream closed before its ticket arrived, the peer may have written messages to it that are now lost.
      if (receiver.isClosed) this.#resetReceiver(from, receiver);
      else receiver.begin(from);
      return true;
    }
    return false;
  }

  /** Called when the datagram queue for a peer has room again. Retries a ticket that did not fit earlier. */
  noteWritable(peer: Address): void {
    this.#senders.get(peer)?.sendTicket();
  }

  /**
   * Closes the streams of a peer without reporting a reset. Returns true if the application is waiting for `writable`
   * because the stream's queue was full. The stream will no longer emit that event, so the caller has to.
   */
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

  /** Opens a stream to the peer. When it closes, delays the next attempt, and reports a reset if it was open. */
  #dial(to: Address, traffic: Traffic): void {
    const { clock, listeners } = this.#options;
    const dialledAt = clock.now();
    const sender = new Sender(this.#options, this.#freeBlocks, to, () => {
      // The stream has closed. If `drop` closed it, there is nothing to report.
      if (this.#senders.get(to) !== sender) return;
      this.#senders.delete(to);
      if (sender.isOpen && clock.now() - dialledAt >= steadyMs) traffic.failures = 0;
      if (sender.stalls.isOvertaken) traffic.failures = Math.max(traffic.failures, overtakenFailures);
      traffic.dialAt = clock.now() + redialMs * 2 ** traffic.failures;
      traffic.failures = Math.min(traffic.failures + 1, redialDoublingsMax);
      if (sender.isOpen) listeners.reset(to);
      if (sender.isRefusing) listeners.writable(to);
    });
    this.#senders.set(to, sender);
  }

  /** Takes on an incoming stream, whose peer stays unknown until the ticket arrives. */
  #accept(stream: ByteStream): Receiver {
    const receiver = new Receiver(this.#options, stream, (from) => this.#resetReceiver(from, receiver));
    const [oldest] = this.#unclaimed;
    if (oldest !== undefined && this.#unclaimed.size >= ticketsMax) {
      this.#unclaimed.delete(oldest);
      oldest.close();
    }
    this.#unclaimed.add(receiver);
    return receiver;
  }

  /** Closes an incoming stream and reports a reset, unless the stream has already been dropped or replaced. */
  #resetReceiver(from: Address, receiver: Receiver): void {
    if (this.#receivers.get(from) !== receiver) return;
    this.#receivers.delete(from);
    receiver.close();
    this.#options.listeners.reset(from);
  }
}

/**
 * Sends messages to one peer over a byte stream. `send` copies them into blocks and `flush` writes them in batches, so
 * that one system call sends many messages.
 */
class Sender {
  readonly stalls: StallWatch;
  readonly #options: PeerStreamsOptions;
  readonly #peer: Address;
  readonly #stream: ByteStream;
  /** Whether the ticket has been queued as a datagram. From then on, messages use the stream. */
  isOpen = false;
  /** Whether `send` has refused a message, so that the application is waiting for `writable`. */
  isRefusing = false;
  #ticket: Uint8Array | undefined;
  /** Received bytes that do not yet form a whole ticket or ack. */
  #rest: Uint8Array = new Uint8Array(0);
  readonly #freeBlocks: Block[];
  #block: Block;
  /** How many bytes of the current block have been flushed. */
  #flushedBytes = 0;
  /** Flushed parts of blocks that have not been written to the stream yet, because of backpressure. */
  readonly #waiting: { readonly block: Block; readonly bytes: Uint8Array }[] = [];
  #waitingBytes = 0;
  /** The bytes written since the stream signalled backpressure. */
  #blockedBytes = 0;
  /** Whether the stream has signalled backpressure and has not drained since. */
  #isBlocked = false;
  /** The total of all flushed bytes, including those in `#waiting`. */
  #sentBytes = 0;
  /** How many of `#sentBytes` the peer has acknowledged. */
  releasedBytes = 0;
  #isClosed = false;

  constructor(options: PeerStreamsOptions, freeBlocks: Block[], peer: Address, onClose: () => void) {
    this.#options = options;
    this.#freeBlocks = freeBlocks;
    this.#peer = peer;
    this.#block = this.#takeBlock();
    this.stalls = new StallWatch(options, peer, this, () => this.#stream.abort());
    const handlers: StreamHandlers = {
      onData: (bytes) => this.#receive(bytes),
      onDrain: () => this.#onDrain(),
      onClose: () => {
        this.#stop();
        onClose();
      },
    };
    this.#stream = options.streams.dial(peer, handlers, dialLimits);
    this.#stream.write(greeting);
  }

  /** Whether the peer has acknowledged all flushed bytes. */
  get isFlushed(): boolean {
    return this.#sentBytes === this.releasedBytes;
  }

  /** The bytes that `send` has accepted and the peer has not acknowledged, whether flushed or not. */
  get heldBytes(): number {
    return this.#isClosed ? 0 : this.#sentBytes - this.releasedBytes + this.#block.used - this.#flushedBytes;
  }

  /** Only the bytes that backpressure holds up count toward the limit, and not those that merely await an ack. */
  get #isFull(): boolean {
    return this.#blockedBytes + this.#waitingBytes >= this.#options.settings.queueBytesMax;
  }

  /** Sends the ticket back to the peer in a datagram, if the ticket has arrived and has not been sent yet. */
  sendTicket(): void {
    if (this.#ticket !== undefined && !this.isOpen) this.isOpen = this.#options.sendTicket(this.#peer, this.#ticket);
  }

  /** Copies the message into the queue. Returns false if the queue is full. */
  send(message: Uint8Array): boolean {
    if (this.#isFull) {
      this.isRefusing = true;
      return false;
    }
    const { length } = message;
    // Write the length, which is never split across blocks, and then the message, which may be.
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

  /** Writes the messages queued since the last call to the stream, as far as backpressure allows. */
  flush(): void {
    const block = this.#block;
    const size = block.used - this.#flushedBytes;
    if (size === 0) return;

    block.writes++;
    this.#waiting.push({ block, bytes: block.bytes.subarray(this.#flushedBytes, block.used) });
    this.#waitingBytes += size;
    this.#sentBytes += size;
    this.#flushedBytes = block.used;

    this.#writeWaiting();
    this.stalls.start();
  }

  /** Aborts the stream, which drops any bytes that it has not sent yet. */
  close(): void {
    this.#stop();
    this.#stream.abort();
  }

  #stop(): void {
    this.#isClosed = true;
    this.stalls.stop();
  }

  /** Writes the flushed parts to the stream. After it signals backpressure, only a limited amount more is written. */
  #writeWaiting(): void {
    // A stream signals backpressure after about one block. Use only half of the rest of its buffer, to leave room for
    // the overhead of encryption.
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

  /** Writes to the stream, without a copy if the stream supports that. Returns false to signal backpressure. */
  #write(block: Block, bytes: Uint8Array): boolean {
    if (this.#stream.give !== undefined) return this.#stream.give(bytes, () => this.#onWritten(block));
    const hasRoom = this.#stream.write(bytes);
    this.#onWritten(block);
    return hasRoom;
  }

  /** Called when the stream no longer needs a part of `block`. Recycles the block once no part is in use. */
  #onWritten(block: Block): void {
    if (--block.writes > 0) return;
    if (block !== this.#block) this.#freeBlock(block);
    else if (this.#flushedBytes === block.used) block.used = this.#flushedBytes = 0;
  }

  /** Flushes the current block, and continues in an empty one. */
  #nextBlock(): void {
    this.flush();
    const full = this.#block;
    this.#block = this.#takeBlock();
    this.#flushedBytes = 0;
    if (full.writes === 0) this.#freeBlock(full);
  }

  #takeBlock(): Block {
    return this.#freeBlocks.pop() ?? { bytes: new Uint8Array(blockBytes), used: 0, writes: 0 };
  }

  #freeBlock(block: Block): void {
    block.used = 0;
    if (this.#freeBlocks.length < freeBlocksMax) this.#freeBlocks.push(block);
  }

  #onDrain(): void {
    this.#isBlocked = false;
    this.#blockedBytes = 0;
    this.#writeWaiting();
    if (!this.isRefusing || this.#isFull) return;
    this.isRefusing = false;
    this.#options.listeners.writable(this.#peer);
  }

  /** Handles bytes from the receiver, which sends first a ticket and then acks. */
  #receive(bytes: Uint8Array): void {
    let rest = joined([this.#rest, bytes]);
    if (this.#ticket === undefined && rest.length >= ticketBytes) {
      this.#ticket = rest.slice(0, ticketBytes);
      this.sendTicket();
      rest = rest.subarray(ticketBytes);
    }
    const wholeAckBytes = this.#ticket === undefined ? 0 : rest.length - (rest.length % ackBytes);
    if (wholeAckBytes > 0) {
      // Acks are cumulative, so only the last one matters. It holds the count modulo 2³², which is enough to recover
      // the full count, because less than 4 GiB is outstanding.
      const acked = new ByteReader(rest, wholeAckBytes - ackBytes).u32();
      this.releasedBytes = this.#sentBytes - ((this.#sentBytes - acked) >>> 0);
      this.stalls.noteAck();
      if (this.isFlushed) this.#options.onFlushed();
    }
    this.#rest = rest.slice(wholeAckBytes);
  }
}

/** Receives messages from one peer over a byte stream, once that peer has returned the ticket in a datagram. */
class Receiver {
  readonly ticket: Uint8Array;
  readonly handlers: StreamHandlers;
  /** The phase only moves forward. The stream can close in any phase. */
  #phase: 'awaiting-greeting' | 'awaiting-ticket' | 'delivering' | 'closed' = 'awaiting-greeting';
  readonly #options: PeerStreamsOptions;
  readonly #stream: ByteStream;
  readonly #reader: FrameReader;
  /** The peer that returned the ticket, or undefined until the ticket has arrived. */
  #from: Address | undefined;
  /** Bytes that cannot be handled yet: first an incomplete greeting, and later messages that overtook the ticket. */
  #early: Uint8Array = new Uint8Array(0);
  receivedBytes = 0;
  readonly #cancelTicketTimeout: Cancel;
  /** Set while an ack is delayed. */
  #cancelAck: Cancel | undefined;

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
    this.#cancelTicketTimeout = clock.wakeAt(clock.now() + ticketMs, () => stream.abort());
  }

  get isClosed(): boolean {
    return this.#phase === 'closed';
  }

  /** Whether the receiver is between messages, rather than in the middle of one. */
  get isQuiet(): boolean {
    return this.#reader.pendingBytes === 0;
  }

  /** Starts delivering messages. Called when the ticket arrives, which is after all messages sent before it. */
  begin(from: Address): void {
    this.#phase = 'delivering';
    this.#from = from;
    this.#cancelTicketTimeout();
    this.#acknowledge();
    const early = this.#early;
    this.#early = new Uint8Array(0);
    if (early.length > 0) this.#deliver(from, early);
    this.#stream.resume();
  }

  /** Aborts the stream. No further message is delivered, even if it has already been received. */
  close(): void {
    this.#stop();
    this.#stream.abort();
  }

  #stop(): void {
    this.#phase = 'closed';
    this.#cancelTicketTimeout();
    this.#cancelAck?.();
  }

  #receive(bytes: Uint8Array): void {
    switch (this.#phase) {
      case 'delivering':
        return this.#deliver(this.#from as Address, bytes);
      case 'awaiting-greeting':
        return this.#readGreeting(bytes);
      case 'awaiting-ticket':
        // Messages have overtaken the ticket. Stop reading until `begin`, so that they cannot pile up in memory.
        this.#early = joined([this.#early, bytes]);
        return this.#stream.pause();
      case 'closed':
        return;
    }
  }

  /** Responds with the ticket once the whole greeting has arrived. */
  #readGreeting(bytes: Uint8Array): void {
    this.#early = joined([this.#early, bytes]);
    if (this.#early.length < greeting.length) return;
    // A sender writes nothing after the greeting until it has the ticket, so extra bytes are an error too.
    if (!equalBytes(this.#early, greeting)) return this.#stream.abort();
    this.#early = new Uint8Array(0);
    this.#phase = 'awaiting-ticket';
    this.#stream.write(this.ticket);
  }

  #deliver(from: Address, bytes: Uint8Array): void {
    const { clock, listeners } = this.#options;
    this.receivedBytes += bytes.length;
    const messages = this.#reader.push(bytes);
    freeBytes(bytes); // the reader has copied them
    if (messages === undefined) return this.#stream.abort(); // a message is longer than `maxPayloadBytes`
    for (const message of messages) if (!this.isClosed) listeners.deliver(from, message);
    this.#cancelAck ??= clock.wakeAt(clock.now() + ackDelayMs, () => {
      this.#cancelAck = undefined;
      this.#acknowledge();
    });
  }

  #acknowledge(): void {
    this.#stream.write(new ByteWriter(ackBytes).u32(this.receivedBytes >>> 0).finish());
  }
}
