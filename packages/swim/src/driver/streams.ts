import type { ByteStream, Cancel, StreamEnd, StreamHandlers } from '@grp/core';
import { encodeStream, isMalformed, StreamReader, type StreamMessage, type Wrapping } from '@grp/memberlist-wire';
import type { SwimConfig, SwimPorts } from '../config.ts';
import type { Effect, Input } from '../protocol/effects.ts';

type Exchange = Extract<Effect, { type: 'exchange' }>;
type EdgePorts = Required<Pick<SwimPorts, 'streams' | 'clock' | 'meter'>>;

/** Bytes of all incomplete requests together. Enough for a few of the largest that memberlist allows (20 MiB). */
const requestBytesMax = 64 * 1_048_576;

/**
 * Exchanges one message in each direction over a TCP stream. Each stream has a deadline, and there are at most
 * `streamsMax` incoming ones, so hostile or silent peers can use only limited resources.
 */
export class StreamEdge {
  readonly #ports: EdgePorts;
  readonly #wrapping: Wrapping;
  readonly #config: SwimConfig;
  /** Passes an input to the machine. After the machine has stopped, it does nothing, because streams end later. */
  readonly #push: (input: Input) => void;
  /** Incoming streams that wait for the machine's response. */
  readonly #waiting = new Map<number, ByteStream>();
  readonly #open = new Set<ByteStream>();
  #incoming = 0;
  #requestBytes = 0;
  #ticket = 0;
  #cancelAccept: Cancel = () => {};

  constructor(ports: EdgePorts, wrapping: Wrapping, config: SwimConfig, push: (input: Input) => void) {
    this.#ports = ports;
    this.#wrapping = wrapping;
    this.#config = config;
    this.#push = push;
  }

  start(): void {
    this.#cancelAccept = this.#ports.streams.onAccept((stream) => this.#accept(stream));
  }

  stop(): void {
    this.#cancelAccept();
    for (const stream of this.#open) stream.abort();
  }

  exchange({ ticket, to, message, timeoutMs }: Exchange): void {
    const { streams, clock, meter } = this.#ports;
    const reader = new StreamReader(this.#wrapping);
    let settled = false;
    let cancelTimer: Cancel = () => {};
    const settle = (input: Input): void => {
      if (settled) return;
      settled = true;
      this.#push(input);
    };
    const fail = (reason: StreamEnd | 'malformed'): void => {
      settle({ type: 'no-reply', ticket, reason });
      stream.abort();
    };
    const stream = streams.dial(
      to,
      {
        onData: (bytes) => {
          if (settled) return;
          const reply = reader.push(bytes);
          if (reply === undefined) return;
          if (isMalformed(reply)) {
            meter.drop(`stream: ${reply.malformed}`);
            fail('malformed');
            return;
          }
          meter.message('in', reply.type, bytes.length);
          settle({ type: 'reply', ticket, message: reply });
          stream.end(); // the deadline remains, in case the peer does not close the stream
        },
        // The stream has ended before the message was complete.
        onEnd: () => {
          if (!settled) fail('ended');
        },
        onClose: (reason) => {
          cancelTimer();
          this.#open.delete(stream);
          settle({ type: 'no-reply', ticket, reason });
        },
      },
      { timeoutMs },
    );
    this.#open.add(stream);
    cancelTimer = clock.wakeAt(clock.now() + timeoutMs, () => fail('timeout'));
    this.#write(stream, message);
  }

  respond(ticket: number, message: StreamMessage): void {
    const stream = this.#waiting.get(ticket);
    if (stream === undefined) return;
    this.#waiting.delete(ticket);
    this.#write(stream, message);
    stream.end();
  }

  hangUp(ticket: number): void {
    const stream = this.#waiting.get(ticket);
    this.#waiting.delete(ticket);
    stream?.end();
  }

  #accept(stream: ByteStream): StreamHandlers | undefined {
    const { clock, meter } = this.#ports;
    if (this.#incoming >= this.#config.streamsMax) {
      meter.drop('streams-limit');
      return undefined;
    }
    this.#incoming++;
    this.#open.add(stream);
    const ticket = ++this.#ticket;
    const reader = new StreamReader(this.#wrapping);
    let asked = false;
    let heldBytes = 0;
    const release = (): void => {
      this.#requestBytes -= heldBytes;
      heldBytes = 0;
    };
    const cancelTimer = clock.wakeAt(clock.now() + this.#config.streamTimeoutMs, () => {
      meter.drop('stream-timeout');
      stream.abort();
    });
    return {
      onData: (bytes) => {
        if (asked) return; // one request per stream
        const message = reader.push(bytes);
        if (message === undefined) {
          heldBytes += bytes.length;
          this.#requestBytes += bytes.length;
          if (this.#requestBytes <= requestBytesMax) return;
          meter.drop('stream-bytes-limit');
          stream.abort();
          return;
        }
        asked = true;
        release();
        if (isMalformed(message)) {
          meter.drop(`stream: ${message.malformed}`);
          stream.abort();
          return;
        }
        meter.message('in', message.type, bytes.length);
        this.#waiting.set(ticket, stream);
        this.#push({ type: 'request', ticket, from: stream.peer, message });
      },
      onEnd: () => {
        if (!asked) stream.end();
      },
      onClose: () => {
        cancelTimer();
        release();
        this.#incoming--;
        this.#open.delete(stream);
        this.#waiting.delete(ticket);
      },
    };
  }

  #write(stream: ByteStream, message: StreamMessage): void {
    // In a rush of joins, many members ask each other for a few others, so this must not cost much.
    const isShort = message.type === 'push-pull' && message.userState.length === 0;
    const bytes = encodeStream(message, { ...this.#wrapping, compress: this.#config.compress && !isShort });
    this.#ports.meter.message('out', message.type, bytes.length);
    stream.write(bytes);
  }
}
