import type { Address, ByteStream, Cancel, Clock, Millis, StreamEnd, StreamHandlers } from '@grp/core';
import { writtenBytes } from '../edge.ts';
import { noBytes, type Refusal, type Session, type SessionEvents } from './session.ts';
import { tlsMark } from './tls.ts';

/** What the streams of one port share. */
export interface SealingPort {
  readonly clock: Clock;
  /** A handshake has succeeded. The result is called when the stream has closed. */
  opened?(kind: Session['kind'], peer: Address): Cancel;
  /** The dialer of an incoming stream has passed the handshake. */
  proven(stream: SealedStream): void;
  closed(stream: SealedStream): void;
  refused?(peer: Address, why: Refusal): void;
}

type StartSession = (connection: ByteStream, events: SessionEvents) => Session;

/** How an outgoing stream gets its connections. */
export interface Dialling {
  readonly connect: (handlers: StreamHandlers) => ByteStream;
  /** For each connection, with its handshake: a host may accept the connection and send nothing. */
  readonly timeoutMs: Millis;
  readonly start: StartSession;
  /** For a second connection, if the peer closes the first one without a response. */
  readonly startOld?: StartSession | undefined;
}

/** How an incoming stream gets its session. */
export interface Accepting {
  /** For the handshake. */
  readonly timeoutMs: Millis;
  readonly markBytes: number;
  /** Undefined: no handshake has this mark. */
  readonly start: (connection: ByteStream, events: SessionEvents, mark: Uint8Array) => Session | undefined;
}

interface Waiting {
  readonly bytes: Uint8Array;
  readonly onFree: () => void;
}

/** Bytes that can wait for the end of the handshake. A writer that continues at this limit loses the stream. */
const waitingBytesMax = 16_777_216;
/** From this size on, `write` returns false, as that of a socket does. */
const waitingBytesHigh = 65_536;
const nothing = (): void => {};

/**
 * One encrypted stream, of `sealStreams` or of the tracker's `tlsStreams`. It buffers writes during the handshake, and
 * received bytes while it is paused.
 */
export class SealedStream implements ByteStream {
  readonly peer: Address;
  readonly #port: SealingPort;
  readonly #innerHandlers: StreamHandlers = {
    onData: (bytes) => this.#take(bytes),
    onEnd: () => this.#takeEnd(),
    onDrain: () => this.#session?.onDrain(),
    onClose: (end) => this.#closed(end),
  };
  readonly #sessionEvents: SessionEvents = {
    opened: () => this.#open(),
    data: (bytes) => this.#deliver(bytes),
    ended: () => this.#deliver('end'),
    drained: () => this.#reason ?? this.#handlers.onDrain?.(),
    failed: (why) => this.#refuse(why),
  };
  /** The connection below. Undefined: it has closed. */
  #inner: ByteStream | undefined;
  #handlers: StreamHandlers = {};

  /** Undefined: this side is the acceptor. */
  #dialling: Dialling | undefined;
  #accepting: Accepting | undefined;
  /** The mark: the first bytes of an incoming stream, which show the handshake that it uses. */
  #mark = noBytes;
  #session: Session | undefined;
  /** The peer has not responded to TLS so far. If it closes the connection now, it may only know the old handshake. */
  #mayBeOld = false;
  #cancelTimeout: Cancel = nothing;
  #uncount: Cancel = nothing;

  #isOpen = false;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** What has arrived while the owner had paused the stream. */
  #held: (Uint8Array | 'end')[] = [];
  /** The last bytes have completed no record. */
  #isInRecord = false;
  #isPaused = false;
  #isEnding = false;
  /** The owner knows that the peer has ended its side. */
  #hasEnded = false;
  #reason: StreamEnd | undefined;

  constructor(port: SealingPort, peer: Address) {
    this.#port = port;
    this.peer = peer;
  }

  get bufferBytesMax(): number | undefined {
    return this.#inner?.bufferBytesMax;
  }

  attach(handlers: StreamHandlers): void {
    this.#handlers = handlers;
  }

  /** Starts an outgoing stream. */
  dial(dialling: Dialling): void {
    this.#dialling = dialling;
    this.#mayBeOld = dialling.startOld !== undefined;
    this.#session = dialling.start(this.#connect(dialling), this.#sessionEvents);
  }

  /**
   * Starts an incoming stream, and returns its handlers. If its first byte shows that it is not encrypted, the handlers
   * that `plain` returns get it.
   */
  accept(inner: ByteStream, accepting: Accepting, plain?: () => StreamHandlers | undefined): StreamHandlers {
    this.#inner = inner;
    this.#accepting = accepting;
    this.#failAfter(accepting.timeoutMs, 'aborted');
    let target = this.#innerHandlers;
    let isFirst = true;
    return {
      onData: (bytes) => {
        const handlers = isFirst && bytes.length > 0 && bytes[0] !== tlsMark[0] ? plain?.() : undefined;
        isFirst &&= bytes.length === 0;
        if (handlers !== undefined) {
          target = handlers;
          this.#inner = undefined;
          this.#cancelTimeout();
          this.#port.closed(this);
        }
        return target.onData?.(bytes);
      },
      onEnd: () => target.onEnd?.(),
      onDrain: () => target.onDrain?.(),
      onClose: (reason) => target.onClose?.(reason),
    };
  }

  write(bytes: Uint8Array): boolean {
    return this.give(new Uint8Array(writtenBytes(bytes)), nothing); // `slice` of a Buffer would not copy
  }

  give(given: Uint8Array, onFree: () => void): boolean {
    const bytes = writtenBytes(given);
    if (!this.#isOpen && !this.#isEnding && this.#waitingBytes >= waitingBytesMax) this.fail('aborted');
    if (this.#reason !== undefined || this.#isEnding) {
      queueMicrotask(onFree);
      return false;
    }
    if (this.#isOpen) return (this.#session as Session).give(bytes, onFree);
    this.#waiting.push({ bytes, onFree });
    this.#waitingBytes += bytes.length;
    return this.#waitingBytes < waitingBytesHigh;
  }

  pause(): void {
    this.#isPaused = true;
    if (this.#isOpen) this.#inner?.pause(); // the handshake must be read
  }

  resume(): void {
    this.#isPaused = false;
    for (const next of this.#held.splice(0)) this.#deliver(next);
    if (!this.#isPaused) this.#inner?.resume();
  }

  end(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    if (this.#isOpen && this.#reason === undefined) this.#session?.end();
  }

  abort(): void {
    this.fail('aborted');
  }

  #connect({ connect, timeoutMs }: Dialling): ByteStream {
    this.#failAfter(timeoutMs, 'timeout');
    this.#inner = connect(this.#innerHandlers);
    return this.#inner;
  }

  #failAfter(timeoutMs: Millis, reason: StreamEnd): void {
    const { clock } = this.#port;
    this.#cancelTimeout = clock.wakeAt(clock.now() + timeoutMs, () => this.fail(reason));
  }

  #take(chunk: Uint8Array): void {
    if (this.#reason !== undefined || chunk.length === 0) return;
    this.#mayBeOld = false;
    if (this.#session === undefined) return this.#takeMark(chunk);

    const { length } = chunk; // the session may free it
    this.#isInRecord = this.#isOpen;
    this.#session.onData(chunk);
    if (this.#isInRecord && this.#reason === undefined) this.#handlers.onPartialRecord?.(length);
  }

  /** Reads the mark of an incoming stream, and starts that session. */
  #takeMark(chunk: Uint8Array): void {
    const { markBytes, start } = this.#accepting as Accepting;
    const wanted = markBytes - this.#mark.length;
    this.#mark = Buffer.concat([this.#mark, chunk.subarray(0, wanted)]);
    if (this.#mark.length < markBytes) return;
    this.#session = start(this.#inner as ByteStream, this.#sessionEvents, this.#mark);
    if (this.#session === undefined) return this.#refuse('no-key');
    this.#take(chunk.subarray(wanted));
  }

  #takeEnd(): void {
    if (this.#reason !== undefined) return;
    if (this.#mayBeOld) this.#inner?.abort(); // and `#closed` dials again
    else if (this.#session === undefined) this.fail('reset');
    else this.#session.onEnd();
  }

  #open(): void {
    const session = this.#session;
    if (this.#reason !== undefined || session === undefined) return;
    this.#cancelTimeout();
    this.#isOpen = true;
    this.#uncount = this.#port.opened?.(session.kind, this.peer) ?? nothing;
    if (this.#isPaused) this.#inner?.pause();

    let hasRoom = true;
    for (const { bytes, onFree } of this.#waiting.splice(0)) hasRoom = session.give(bytes, onFree) && hasRoom;
    if (this.#isEnding) session.end();

    if (this.#dialling === undefined) this.#port.proven(this);
    else this.#handlers.onOpen?.();
    // Without room, the session reports the drain itself.
    if (hasRoom && this.#waitingBytes >= waitingBytesHigh) this.#sessionEvents.drained();
  }

  /** Passes decrypted bytes or their end to the owner, now or when it resumes. */
  #deliver(next: Uint8Array | 'end'): void {
    this.#isInRecord = false;
    if (this.#reason !== undefined) return;
    if (this.#isPaused) return void this.#held.push(next);
    if (next !== 'end') return this.#handlers.onData?.(next);
    this.#hasEnded = true;
    this.#handlers.onEnd?.();
    if (this.#inner === undefined) this.fail('ended');
  }

  #refuse(why: Refusal | undefined): void {
    if (why !== undefined && this.#reason === undefined) this.#port.refused?.(this.peer, why);
    this.fail('reset');
  }

  /** Like `abort`, with another reason. */
  fail(reason: StreamEnd): void {
    if (this.#reason !== undefined) return;
    this.#reason = reason;
    if (this.#inner === undefined) queueMicrotask(() => this.#finish(reason));
    else this.#inner.abort();
  }

  #closed(end: StreamEnd): void {
    this.#inner = undefined;
    const hasNoFailure = this.#reason === undefined;
    if (hasNoFailure && this.#mayBeOld && (end === 'reset' || end === 'aborted')) return this.#dialAgain();
    // The owner still gets the last bytes and their end.
    if (hasNoFailure && end === 'ended' && !this.#hasEnded) return;
    this.#finish((this.#reason ??= end));
  }

  #finish(reason: StreamEnd): void {
    this.#cancelTimeout();
    this.#session?.close();
    this.#uncount();
    this.#port.closed(this);
    this.#held = [];
    for (const { onFree } of this.#waiting.splice(0)) onFree();
    this.#handlers.onClose?.(reason);
    this.#handlers = {};
  }

  /** Every stream tries TLS first, so that a peer gets it as soon as it is upgraded. */
  #dialAgain(): void {
    this.#mayBeOld = false;
    this.#cancelTimeout();
    this.#session?.close();
    const dialling = this.#dialling as Dialling;
    this.#session = dialling.startOld?.(this.#connect(dialling), this.#sessionEvents);
  }
}
