import type { ByteStream, Cancel, Clock, Millis, StreamHandlers, Streams } from '@grp/core';
import { TokenBucket, utf8 } from '@grp/core/wire';
import type { TrackerConfig } from '../config.ts';
import { LineReader } from '../wire/fields.ts';
import { decodeCommand, lineBytesMax } from '../wire/messages.ts';
import { hostOf } from '../hosts.ts';
import type { EvictReason, Input } from './state.ts';

type Open = ReturnType<typeof opened>;

function opened(number: number, stream: ByteStream, linesBurst: number) {
  return {
    number,
    stream,
    host: hostOf(stream.peer),
    reader: new LineReader(lineBytesMax),
    lines: new TokenBucket(linesBurst),
    /** The connection is closing. Its messages are ignored, and it is soon aborted. */
    isClosing: false,
    isPaused: false,
    /** Bytes that were written since the buffer was full; undefined: it is not full. */
    behindBytes: undefined as number | undefined,
    /** Cancels the deadline of an incomplete line. */
    cancelLine: undefined as Cancel | undefined,
    cancelHello: (): void => {},
    cancelPause: (): void => {},
  };
}

/** Time for a closing connection to receive the last lines. */
const closeMs = 1_000;
/** Bytes that can arrive while reading is paused. Further ones stay in the kernel. */
const pausedBytesMax = 262_144;

/**
 * The tracker's connections and their limits: number, origin, silence, speed and waiting bytes. It passes only complete
 * commands to the machine.
 */
export class ConnectionEdge {
  readonly #clock: Clock;
  readonly #config: TrackerConfig;
  readonly #push: (input: Input) => void;
  readonly #open = new Map<number, Open>();
  /** Connections without a hello, oldest first. */
  readonly #awaitingHello = new Set<Open>();
  readonly #hosts = new Map<string, number>();
  readonly #dropped = new Map<string, number>();
  #number = 0;
  #bytesIn = 0;
  #bytesOut = 0;
  #cancelAccept: Cancel = () => {};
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

  /** Since the start. */
  counts() {
    return {
      connections: this.#open.size,
      strangers: this.#awaitingHello.size,
      bytesIn: this.#bytesIn,
      bytesOut: this.#bytesOut,
      /** Refused and closed connections by reason, and lines that were dropped because the client read too slowly. */
      dropped: Object.fromEntries(this.#dropped),
    };
  }

  send(number: number, line: string, isDroppable: boolean): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    if (isDroppable && open.behindBytes !== undefined) return this.#drop('reader-behind');
    const bytes = utf8(`${line}\n`);
    this.#bytesOut += bytes.length;
    const hasRoom = open.stream.write(bytes);
    if (hasRoom && open.behindBytes === undefined) return;
    open.behindBytes = (open.behindBytes ?? 0) + bytes.length;
    if (open.behindBytes <= this.#config.sendQueueBytesMax) return;
    this.#drop('slow-reader');
    open.isClosing = true;
    open.stream.abort(); // it would not read a last message either
  }

  close(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    open.isClosing = true;
    forgetTimers(open);
    open.cancelHello = this.#after(closeMs, () => open.stream.abort());
    if (open.isPaused) open.stream.resume(); // otherwise its end would not be noticed
    open.stream.end();
  }

  registered(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined || open.isClosing) return;
    this.#awaitingHello.delete(open);
    open.cancelHello();
  }

  #after(ms: Millis, call: () => void): Cancel {
    return this.#clock.wakeAt(this.#clock.now() + ms, call);
  }

  #accept(stream: ByteStream): StreamHandlers | undefined {
    const { connectionsMax, connectionsPerHostMax, linesBurst, helloTimeoutMs, strangersMax } = this.#config;
    const host = hostOf(stream.peer);
    const fromHost = this.#hosts.get(host) ?? 0;
    if (this.#open.size >= connectionsMax || fromHost >= connectionsPerHostMax) {
      this.#drop(fromHost >= connectionsPerHostMax ? 'too-many-from-host' : 'too-many');
      return undefined;
    }
    const number = ++this.#number;
    const open = opened(number, stream, linesBurst);
    open.cancelHello = this.#after(helloTimeoutMs, () => this.#evict(open, 'hello'));
    this.#open.set(number, open);
    this.#hosts.set(host, fromHost + 1);
    this.#awaitingHello.add(open);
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

  #receive(open: Open, bytes: Uint8Array): void {
    this.#bytesIn += bytes.length;
    if (open.isClosing) return;
    open.reader.push(bytes);
    if (!open.isPaused) this.#readLines(open);
    else if (open.reader.heldBytes > pausedBytesMax) this.#evict(open, 'flood');
  }

  #readLines(open: Open): void {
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
      // An empty line is not a command, but counts for the rate limit.
      if (line.bytes.length > 0) {
        this.#push({ type: 'line', connection: open.number, decoded: decodeCommand(line.bytes) });
      }
    }
  }

  #pause(open: Open, ms: Millis): void {
    this.#drop('paused');
    open.isPaused = true;
    open.stream.pause();
    open.cancelPause = this.#after(ms, () => {
      open.isPaused = false;
      open.stream.resume();
      this.#readLines(open);
    });
  }

  /** The machine sends the reason, then the connection is closed. */
  #evict(open: Open, why: EvictReason): void {
    if (open.isClosing) return;
    this.#drop(why === 'hello' ? 'no-hello' : why);
    this.#awaitingHello.delete(open);
    this.#push({ type: 'evict', connection: open.number, why });
  }

  #closed(open: Open): void {
    forgetTimers(open);
    open.isClosing = true;
    if (!this.#open.delete(open.number)) return;
    this.#awaitingHello.delete(open);
    if (this.#open.size === 0) this.#onEmpty();
    const left = (this.#hosts.get(open.host) ?? 1) - 1;
    if (left === 0) this.#hosts.delete(open.host);
    else this.#hosts.set(open.host, left);
    this.#push({ type: 'closed', connection: open.number });
  }

  #drop(reason: string): void {
    this.#dropped.set(reason, (this.#dropped.get(reason) ?? 0) + 1);
  }
}

function forgetTimers(open: Open): void {
  open.cancelHello();
  open.cancelPause();
  open.cancelLine?.();
  open.cancelLine = undefined;
}
