// The TCP side of a member. The protocol uses TCP to exchange member lists and as a fallback for pings. Each connection
// carries one request and at most one response, and is then closed.
//
// `StreamEdge` translates between these connections and the state machine. A number, the "ticket", ties each response
// to its request:
// - Outgoing: the effect `exchange` opens a connection, and leads to exactly one input, `reply` or `no-reply`.
// - Incoming: a complete request becomes the input `request`, to which the machine responds with the effect `answer` or
//   `hang-up`.
//
// Every connection has a deadline, and both the number of incoming connections and their buffered bytes are limited, so
// a hostile or silent peer can tie up only a bounded amount of this node's resources.
import type { ByteStream, Cancel, StreamEnd, StreamHandlers } from '@grp/core';
import { encodeStream, isMalformed, StreamReader, type StreamMessage, type Wrapping } from '@grp/memberlist-wire';
import type { SwimConfig, SwimPorts } from '../config.ts';
import type { Effect, Input } from '../protocol/effects.ts';

type Exchange = Extract<Effect, { type: 'exchange' }>;
type EdgePorts = Required<Pick<SwimPorts, 'streams' | 'clock' | 'meter'>>;

/**
 * The limit on the buffered bytes of all incomplete requests together. It leaves room for a few requests of the largest
 * size that memberlist allows (20 MiB).
 */
const requestBytesMax = 64 * 1_048_576;

/** Sends and receives the machine's TCP messages. */
export class StreamEdge {
  readonly #ports: EdgePorts;
  readonly #wrapping: Wrapping;
  readonly #config: SwimConfig;
  /** Passes an input to the machine. Does nothing once the machine has stopped, because streams can close later. */
  readonly #push: (input: Input) => void;
  /** Incoming streams that are waiting for the machine's response, by ticket. */
  readonly #waiting = new Map<number, ByteStream>();
  readonly #open = new Set<ByteStream>();
  /** The number of open incoming streams. */
  #incoming = 0;
  /** The bytes received so far of all incomplete requests. */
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

  /** Sends a request on a new connection, and passes the response, or the reason why there is none, to the machine. */
  exchange({ ticket, to, message, timeoutMs }: Exchange): void {
    const { streams, clock, meter } = this.#ports;
    const reader = new StreamReader(this.#wrapping);
    let replyBytes = 0;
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
          replyBytes += bytes.length;
          const reply = reader.push(bytes);
          if (reply === undefined) return;
          if (isMalformed(reply)) {
            meter.drop(`stream: ${reply.malformed}`);
            fail('malformed');
            return;
          }
          meter.message('in', reply.type, replyBytes);
          settle({ type: 'reply', ticket, message: reply });
          stream.end(); // keep the timer running, in case the peer never closes its side
        },
        // If the peer ends the stream before its response is complete, the exchange has failed.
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

  /** Handles an incoming connection. Returns undefined to refuse it. */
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
    let hasRequest = false;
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
        if (hasRequest) return; // one request per stream
        const message = reader.push(bytes);
        if (message === undefined) {
          heldBytes += bytes.length;
          this.#requestBytes += bytes.length;
          if (this.#requestBytes <= requestBytesMax) return;
          meter.drop('stream-bytes-limit');
          stream.abort();
          return;
        }
        hasRequest = true;
        const requestBytes = heldBytes + bytes.length;
        release();
        if (isMalformed(message)) {
          meter.drop(`stream: ${message.malformed}`);
          stream.abort();
          return;
        }
        meter.message('in', message.type, requestBytes);
        this.#waiting.set(ticket, stream);
        this.#push({ type: 'request', ticket, from: stream.peer, message });
      },
      onEnd: () => {
        if (!hasRequest) stream.end();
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
    // A push-pull without Serf's state is the request or the response of `compareLists`. When many members join
    // together, these messages are frequent and usually short, so they skip the cost of compression.
    const isShort = message.type === 'push-pull' && message.userState.length === 0;
    const bytes = encodeStream(message, { ...this.#wrapping, compress: this.#config.compress && !isShort });
    this.#ports.meter.message('out', message.type, bytes.length);
    stream.write(bytes);
  }
}
