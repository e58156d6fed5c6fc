import type { ByteStream, Cancel, Clock, Logger, StreamEnd } from '@grp/core';
import { type ByteWriter, frameOf } from '@grp/core/wire';
import type { Dial } from './dial.ts';
import { FrameSender, handOver, keepalive } from './frames.ts';

/** Bytes that wait for one peer. Further messages are dropped. */
const queueBytesMax = 33_554_432;
const redialMinMs = 30;
/** Longest pause. Together with `dialTimeoutMs`, the next attempt starts at most 1.5 s after an outage. */
const redialMaxMs = 500;
/** The system repeats an unacknowledged connection request after 1 s and then after 2 s. A new attempt is faster. */
const dialTimeoutMs = 1_000;
/** A stream without a keep-alive for this many ticks is closed: 1.5 s. */
const silentTicksMax = 3;
/**
 * Peers of earlier versions send no keep-alives. If such a stream stays open for this many ticks, it counts as working.
 */
const provenTicks = 3;
/** A link can become dormant after this many ticks without a message: 5 s. */
const dormantTicks = 10;

interface LinkOptions {
  readonly group: string;
  readonly peer: string;
  readonly dial: Dial;
  /** Connects without encryption. Undefined: the peer must use the cluster's key, or there is no key. */
  readonly plainDial: () => Dial | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly addresses: PeerAddresses;
  /** The first frame of each stream. */
  readonly hello: () => Uint8Array;
  /** Whether the link needs no keep-alives while it carries no messages. */
  readonly mayBeDormant: () => boolean;
  /** `isPlain`: without encryption, so the peer has not proved that it has the key. */
  readonly onOpen: (isPlain: boolean) => void;
  readonly onBroken: () => void;
}

/** A stream to the peer, from its dial on. */
interface Connection {
  readonly stream: ByteStream;
  readonly frames: FrameSender;
  /** The peer has responded with a keep-alive. */
  hasResponded: boolean;
  /** This side has sent a keep-alive, so the peer closes the stream if it falls silent. */
  isWatched: boolean;
  /** Since the last tick. */
  hasSent: boolean;
  isHeard: boolean;
  openTicks: number;
  silentTicks: number;
}

/**
 * One stream to one peer. If it breaks or is silent, this opens another one. Otherwise, TCP could wait after an outage
 * for as long as the outage lasted.
 *
 * A dormant link sends no keep-alives, and expects none. If it has sent some before, the peer closes the stream once,
 * and the next one stays open. Its first message wakes it, so a stream that has died meanwhile is replaced within 1.5 s.
 */
export class Link {
  readonly #options: LinkOptions;
  #connection: Connection | undefined;
  #address = '';
  isOpen = false;
  #isClosed = false;
  #attempt = 0;
  /**
   * Whether the stream or the next attempt is unencrypted, because a peer of an earlier version has closed the
   * encrypted one.
   */
  #isPlain = false;
  #redialMs = redialMinMs;
  #cancelRedial: Cancel = () => {};
  /** Whether the peer responds with keep-alives. Earlier versions do not. */
  #sendsKeepAlives = false;
  /** Ticks since the last message. */
  #idleTicks = dormantTicks;

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#dial();
  }

  /** The address of the stream or of the next attempt. */
  get address(): string {
    return this.isOpen ? this.#address : this.#next();
  }

  /** False: there is no connection, or too many bytes are waiting. */
  send(write: (writer: ByteWriter) => void): boolean {
    const frames = this.#connection?.frames;
    this.#idleTicks = 0;
    if (!this.isOpen || frames === undefined || frames.waitingBytes > queueBytesMax) return false;
    frames.frame(write);
    return true;
  }

  /** There is a new sign or address of the peer, so connect now. `hasMoved`: the open stream goes to an old address. */
  hurry(hasMoved: boolean): void {
    if (this.isOpen && !hasMoved) return;
    this.#attempt = 0;
    this.#redialMs = redialMinMs;
    if (this.#connection === undefined) this.#dial();
    else if (this.#address !== this.#next()) this.#connection.stream.abort();
  }

  /**
   * Called at equal intervals. It counts ticks instead of time, so that a pause of this process does not count as
   * silence.
   */
  tick(): void {
    const connection = this.#connection;
    this.#idleTicks++;
    if (!this.isOpen || connection === undefined) return;
    if (++connection.openTicks === provenTicks && !this.#sendsKeepAlives) this.#proven();
    connection.silentTicks =
      connection.isHeard || !this.#sendsKeepAlives || this.#isDormant ? 0 : connection.silentTicks + 1;
    connection.isHeard = false;
    if (connection.silentTicks >= silentTicksMax) return this.#giveUp(connection);
    // Other messages get a response, too, so a keep-alive is needed only if there were none.
    if (connection.hasResponded && !(connection.hasSent && connection.isWatched)) this.#keepAlive(connection);
    connection.hasSent = false;
  }

  /** The peer has proved that it has the key. An unencrypted stream with its name could come from somebody else. */
  refusePlaintext(): void {
    if (this.#isPlain) this.#connection?.stream.abort();
  }

  /** Drops the messages that are under way, also those in the system's buffer, and connects again. */
  dropQueue(): void {
    if (this.isOpen) this.#connection?.stream.abort();
  }

  close(): void {
    this.#isClosed = true;
    this.isOpen = false;
    this.#cancelRedial();
    this.#connection?.frames.flush();
    this.#connection?.stream.end();
  }

  get #isDormant(): boolean {
    return this.#idleTicks >= dormantTicks && this.#options.mayBeDormant();
  }

  #keepAlive(connection: Connection): void {
    if (!this.isOpen || this.#isDormant || connection.frames.waitingBytes > queueBytesMax) return;
    connection.isWatched = true;
    connection.frames.frame((writer) => writer.raw(keepalive));
  }

  #giveUp({ hasResponded, stream }: Connection): void {
    const { group, peer, logger } = this.#options;
    // The peer may have been replaced by a server of an earlier version, which does not respond.
    if (!hasResponded) this.#sendsKeepAlives = false;
    else logger.log('info', 'raft.peer-silent', { group, peer, address: this.#address });
    stream.abort();
  }

  #next(): string {
    const { all } = this.#options.addresses;
    return all[this.#attempt % all.length] ?? '';
  }

  #dial(): void {
    const { hello, dial, plainDial, onOpen } = this.#options;
    this.#cancelRedial();
    this.#address = this.#next();
    const plain = this.#isPlain ? plainDial() : undefined;
    this.#isPlain = plain !== undefined;
    const stream = (plain ?? dial)(
      this.#address,
      {
        onOpen: () => {
          this.isOpen = !this.#isClosed;
          if (this.isOpen) onOpen(this.#isPlain);
        },
        onData: () => this.#heard(connection),
        onDrain: () => connection.frames.drained(),
        // The system ends the stream when the peer's process ends.
        onEnd: () => stream.abort(),
        onClose: (reason) => this.#closed(connection, reason),
      },
      { timeoutMs: dialTimeoutMs },
    );
    const frames = new FrameSender((bytes) => {
      connection.hasSent = true;
      return handOver(stream, bytes);
    });
    const connection: Connection = {
      stream,
      frames,
      hasResponded: false,
      isWatched: false,
      hasSent: false,
      isHeard: false,
      openTicks: 0,
      silentTicks: 0,
    };
    this.#connection = connection;
    stream.write(frameOf(hello()));
  }

  /** Every byte on this stream shows that the peer reads it. */
  #heard(connection: Connection): void {
    connection.isHeard = true;
    if (connection.hasResponded) return;
    connection.hasResponded = true;
    this.#sendsKeepAlives = true;
    this.#proven();
    this.#keepAlive(connection);
  }

  #proven(): void {
    this.#attempt = 0;
    this.#redialMs = redialMinMs;
    this.#options.addresses.worked(this.#address);
  }

  #closed({ hasResponded, openTicks }: Connection, reason: StreamEnd): void {
    const { clock, onBroken, plainDial } = this.#options;
    const wasOpen = this.isOpen;
    this.#isPlain = !wasOpen && !this.#isPlain && reason === 'reset' && plainDial() !== undefined;
    this.#connection = undefined;
    this.isOpen = false;
    if (this.#isClosed) return;
    if (!hasResponded && openTicks < provenTicks && !this.#isPlain) this.#attempt++;
    this.#cancelRedial = clock.wakeAt(clock.now() + this.#redialMs, () => this.#dial());
    this.#redialMs = Math.min(this.#redialMs * 2, redialMaxMs);
    if (wasOpen) onBroken();
  }
}

/** Addresses of one server. If there are more, the oldest are forgotten. */
const addressesMax = 8;

/** The known addresses of one server, the newest first. */
export class PeerAddresses {
  all: readonly string[] = [];
  #configured: string | undefined;
  #learned: readonly string[] = [];
  #announced: string | undefined;

  /** The address in the configuration of the log. */
  configure(address: string): void {
    if (address === this.#configured) return;
    this.#configured = address;
    this.#prefer([address]);
  }

  /** Addresses from elsewhere, the best first; they replace those that were learned before. */
  learn(addresses: readonly string[]): void {
    const before = this.#learned;
    if (addresses.length === before.length && addresses.every((address, index) => address === before[index])) return;
    this.#learned = addresses;
    const isKnownOtherwise = (address: string): boolean => address === this.#configured || address === this.#announced;
    this.all = this.all.filter((address) => !before.includes(address) || isKnownOtherwise(address));
    this.#prefer(addresses);
  }

  /** Adds the address that the server itself has sent. `moved`: it had sent another one before. */
  announce(address: string, isReached: boolean): 'known' | 'new' | 'moved' {
    const before = this.#announced;
    if (address === before) return 'known';
    this.#announced = address;
    // Behind an address translation (NAT), a server may send an address that does not work here. So a working address
    // stays first.
    if (before !== undefined || !isReached) this.#prefer([address]);
    else if (!this.all.includes(address)) this.all = [...this.all, address].slice(0, addressesMax);
    return before === undefined ? 'new' : 'moved';
  }

  /** The server has responded at this address. */
  worked(address: string): void {
    if (this.all[0] !== address) this.#prefer([address]);
  }

  #prefer(addresses: readonly string[]): void {
    this.all = [...new Set([...addresses, ...this.all])].slice(0, addressesMax);
  }
}
