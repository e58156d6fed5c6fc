// The layer between the tracker's sockets and its state machine (machine.ts). It splits incoming bytes into lines,
// decodes them, and pushes them to the machine as inputs. In the other direction, server.ts calls `send`, `close` and
// `registered` to carry out the machine's effects. Both sides refer to a connection by its number.
//
// This layer also protects the tracker from clients that would use up its resources. For its limits, a "host" is an
// IPv4 address or an IPv6 /64 prefix.
// - It refuses connections beyond the limits for one host and for the whole tracker.
// - It pauses reading from a client that sends lines too fast.
// - It evicts a client that does not register in time (with `hello` or `resume`), takes too long to finish a line, or
//   sends too many bytes. To evict is to have the machine send an error and then close the connection.
// - It aborts the connection of a client that reads too slowly.
import type { ByteStream, Cancel, Clock, Millis, StreamHandlers, Streams } from '@grp/core';
import { utf8 } from '@grp/core/internal';
import { TokenBucket } from '@grp/core/wire';
import type { TrackerConfig } from '../config.ts';
import { LineReader } from '../wire/fields.ts';
import { decodeCommand, lineBytesMax } from '../wire/messages.ts';
import { hostOf } from '../hosts.ts';
import type { EvictReason, Input } from './state.ts';

type OpenConnection = ReturnType<typeof newOpenConnection>;

/** Creates the state that is kept for one open connection. */
function newOpenConnection(number: number, stream: ByteStream, linesBurst: number) {
  return {
    number,
    stream,
    host: hostOf(stream.peer),
    reader: new LineReader(lineBytesMax),
    /** Limits the rate of incoming lines. */
    lines: new TokenBucket(linesBurst),
    /** The connection is closing or closed. Incoming bytes are ignored, and no further lines are sent. */
    isClosing: false,
    isPaused: false,
    /** The bytes written since the stream signalled backpressure, or undefined if it has room. */
    behindBytes: undefined as number | undefined,
    /** Cancels the timeout for finishing an incomplete line. */
    cancelLine: undefined as Cancel | undefined,
    /** Cancels the timeout for registering. `close` reuses this field for the timer that aborts the connection. */
    cancelHello: (): void => {},
    cancelPause: (): void => {},
  };
}

/** How long a closing connection has to deliver its last lines before it is aborted. */
const closeMs = 1_000;
/**
 * A paused stream can still deliver bytes that it had already read, while later ones wait in the kernel. If more than
 * this many bytes pile up here during a pause, the client is evicted.
 */
const pausedBytesMax = 262_144;

export class ConnectionEdge {
  readonly #clock: Clock;
  readonly #config: TrackerConfig;
  readonly #push: (input: Input) => void;
  readonly #open = new Map<number, OpenConnection>();
  /** The connections that have not registered yet, oldest first. Settings and metrics call them "strangers". */
  readonly #awaitingHello = new Set<OpenConnection>();
  /** The number of open connections from each host. */
  readonly #hosts = new Map<string, number>();
  /** The counters that `counts` reports as `dropped`. */
  readonly #dropped = new Map<string, number>();
  /** The number of the latest connection. Numbers are never reused. */
  #number = 0;
  #bytesIn = 0;
  #bytesOut = 0;
  #cancelAccept: Cancel = () => {};
  /** Tells `stop` that the last connection has closed. */
  #onEmpty: () => void = () => {};

  constructor(clock: Clock, config: TrackerConfig, push: (input: Input) => void) {
    this.#clock = clock;
    this.#config = config;
    this.#push = push;
  }

  start(streams: Streams): void {
    this.#cancelAccept = streams.onAccept((stream) => this.#accept(stream));
  }

  /** Sends the remaining lines, then closes all connections. Resolves within about a second. */
  async stop(): Promise<void> {
    this.#cancelAccept();
    for (const { number } of Array.from(this.#open.values())) this.close(number);
    if (this.#open.size > 0) await new Promise<void>((resolve) => (this.#onEmpty = resolve));
  }

  /** Returns metrics. `connections` and `strangers` are current values, and the others are totals since the start. */
  counts() {
    return {
      connections: this.#open.size,
      strangers: this.#awaitingHello.size,
      bytesIn: this.#bytesIn,
      bytesOut: this.#bytesOut,
      /** How often a connection was refused, paused or cut off, or a line to a slow reader was dropped, by reason. */
      dropped: Object.fromEntries(this.#dropped),
    };
  }

  /**
   * Sends one line. Under backpressure, a droppable line (a relayed message) is discarded. Other lines are buffered up
   * to `sendQueueBytesMax`, and beyond that the connection is aborted.
   */
  send(number: number, line: string, isDroppable: boolean): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    if (isDroppable && open.behindBytes !== undefined) return this.#countDrop('reader-behind');
    const bytes = utf8(`${line}\n`);
    this.#bytesOut += bytes.length;
    const hasRoom = open.stream.write(bytes);
    if (hasRoom && open.behindBytes === undefined) return;
    open.behindBytes = (open.behindBytes ?? 0) + bytes.length;
    if (open.behindBytes <= this.#config.sendQueueBytesMax) return;
    this.#countDrop('slow-reader');
    open.isClosing = true;
    open.stream.abort(); // Don't send an error first, because the client would not read that either.
  }

  /** Closes a connection gracefully, and aborts it if it is still open after `closeMs`. */
  close(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    open.isClosing = true;
    cancelTimers(open);
    open.cancelHello = this.#after(closeMs, () => open.stream.abort());
    if (open.isPaused) open.stream.resume(); // A paused stream would not notice that the client has closed its side.
    open.stream.end();
  }

  /** Cancels the timeout for registering, because the machine has accepted this connection's `hello` or `resume`. */
  registered(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    this.#awaitingHello.delete(open);
    open.cancelHello();
  }

  #after(ms: Millis, call: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, call);
  }

  /** Starts serving a new connection, or returns undefined to refuse it. */
  #accept(stream: ByteStream): StreamHandlers | undefined {
    const { connectionsMax, connectionsPerHostMax, linesBurst, helloTimeoutMs, strangersMax } = this.#config;
    const host = hostOf(stream.peer);
    const fromHost = this.#hosts.get(host) ?? 0;
    if (this.#open.size >= connectionsMax || fromHost >= connectionsPerHostMax) {
      this.#countDrop(fromHost >= connectionsPerHostMax ? 'too-many-from-host' : 'too-many');
      return undefined;
    }

    const number = ++this.#number;
    const open = newOpenConnection(number, stream, linesBurst);
    open.cancelHello = this.#after(helloTimeoutMs, () => this.#evict(open, 'hello'));
    this.#open.set(number, open);
    this.#hosts.set(host, fromHost + 1);
    this.#awaitingHello.add(open);

    // If too many connections are unregistered, evict the oldest, so that idle ones cannot lock out new clients.
    const [oldest] = this.#awaitingHello;
    if (this.#awaitingHello.size > strangersMax && oldest !== undefined) this.#evict(oldest, 'hello');

    this.#push({ type: 'open', connection: number, peer: stream.peer });
    return {
      onData: (bytes) => this.#receive(open, bytes),
      onEnd: () => this.close(number),
      onDrain: () => (open.behindBytes = undefined),
      onClose: () => this.#closed(open),
    };
  }

  #receive(open: OpenConnection, bytes: Uint8Array): void {
    this.#bytesIn += bytes.length;
    if (open.isClosing) return;
    open.reader.push(bytes);
    if (!open.isPaused) this.#readLines(open);
    else if (open.reader.heldBytes > pausedBytesMax) this.#evict(open, 'flood');
  }

  /** Passes the buffered complete lines to the machine, as fast as the rate limit allows. */
  #readLines(open: OpenConnection): void {
    const { linesPerSecond: perSecond, linesBurst: burst, lineTimeoutMs } = this.#config;
    while (!open.isClosing) {
      const waitMs = open.lines.wait(this.#clock.now(), { perSecond, burst });
      if (waitMs > 0 && open.reader.heldBytes > 0) return this.#pause(open, waitMs);
      const line = open.reader.next();
      if (line === 'too-long') return this.#evict(open, 'too-long');
      if (line === 'incomplete') {
        if (open.reader.heldBytes > 0) open.cancelLine ??= this.#after(lineTimeoutMs, () => this.#evict(open, 'line'));
        return;
      }
      open.lines.take(this.#clock.now(), { perSecond, burst });
      open.cancelLine?.();
      open.cancelLine = undefined;
      // An empty line is ignored, but it has still used up a token of the rate limit.
      if (line.bytes.length > 0) {
        this.#push({ type: 'line', connection: open.number, decoded: decodeCommand(line.bytes) });
      }
    }
  }

  #pause(open: OpenConnection, ms: Millis): void {
    this.#countDrop('paused');
    open.isPaused = true;
    open.stream.pause();
    open.cancelPause = this.#after(ms, () => {
      open.isPaused = false;
      open.stream.resume();
      this.#readLines(open);
    });
  }

  /** Asks the machine to send the client an error that gives the reason, and then to close the connection. */
  #evict(open: OpenConnection, why: EvictReason): void {
    if (open.isClosing) return;
    this.#countDrop(why === 'hello' ? 'no-hello' : why);
    this.#awaitingHello.delete(open);
    this.#push({ type: 'evict', connection: open.number, why });
  }

  #closed(open: OpenConnection): void {
    cancelTimers(open);
    open.isClosing = true;
    if (!this.#open.delete(open.number)) return;
    this.#awaitingHello.delete(open);
    if (this.#open.size === 0) this.#onEmpty();
    const remaining = (this.#hosts.get(open.host) ?? 1) - 1;
    if (remaining === 0) this.#hosts.delete(open.host);
    else this.#hosts.set(open.host, remaining);
    this.#push({ type: 'closed', connection: open.number });
  }

  #countDrop(reason: string): void {
    this.#dropped.set(reason, (this.#dropped.get(reason) ?? 0) + 1);
  }
}

function cancelTimers(open: OpenConnection): void {
  open.cancelHello();
  open.cancelPause();
  open.cancelLine?.();
  open.cancelLine = undefined;
}
