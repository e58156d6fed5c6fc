// Injected faults on streams, for `injectFaults` (faults.ts). Streams have to stay reliable and ordered, so they show
// the symptoms that TCP would show: a lost segment becomes a retransmission delay, and a stream to a blocked peer
// "stalls". A stalled stream neither sends nor delivers anything until the peer is unblocked or the stream times out.
//
// In this file, "inner" refers to the real stream that is being wrapped, and a stream's "owner" is the code that
// dialled or accepted it.
import type {
  Address,
  ByteStream,
  Cancel,
  Millis,
  Random,
  StreamEnd,
  StreamHandlers,
  Streams,
  Report,
} from '@grp/core';
import { chance, tryParseAddress, checkValue, is } from '@grp/core/internal';
import { acceptedBy, checkDial, guardedListener, writtenBytes } from './edge.ts';
import { delayOf, type FaultState } from './fault-state.ts';

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** Wraps each stream of `inner` in a `FaultStream`. Call `updateStalls` whenever the blocked peers have changed. */
export function faultStreams(inner: Streams, state: FaultState, random: Random): Streams & { updateStalls(): void } {
  const { blocked } = state;
  const open = new Set<FaultStream>();
  let accept: Accept | undefined;
  let isClosed = false;
  const isStalled = ({ peer, isAccepted }: FaultStream): boolean => {
    if (!isAccepted || blocked.size === 0) return blocked.has(peer);
    // An incoming stream comes from a random port, so match it by host. Skip our own host, where that would also stall
    // the streams of nodes that are not blocked.
    const host = hostOf(peer);
    return host !== hostOf(inner.self) && [...blocked].some((address) => hostOf(address) === host);
  };
  const add = (peer: Address, accepted?: ByteStream): FaultStream => {
    const stream = new FaultStream({ peer, inner: accepted, state, random, open });
    open.add(stream);
    stream.setStalled(isStalled(stream));
    return stream;
  };
  const onIncoming = (accepted: ByteStream): StreamHandlers | undefined => {
    const stream = add(accepted.peer, accepted);
    let isRefused = false;
    // If the peer is blocked, the listener learns of the stream only after `unblock`. Otherwise this runs
    // synchronously, and a refusal can be passed on to the inner streams.
    stream.deliver(() => {
      const handlers = acceptedBy(state.report, () => accept?.(stream));
      isRefused = handlers === undefined;
      if (handlers === undefined) stream.abort();
      else stream.attach(handlers);
    });
    if (!isRefused) return stream.innerHandlers;
    open.delete(stream);
    return undefined;
  };
  return {
    self: inner.self,
    dial(to, handlers, options) {
      checkDial(to, handlers, options);
      const stream = add(to);
      stream.attach(handlers);
      if (isClosed) stream.abort();
      else stream.dial(inner, options?.timeoutMs ?? dialTimeoutMsDefault);
      return stream;
    },
    onAccept(listener) {
      checkValue('onAccept', 'the listener', listener, is.function);
      accept = listener;
      const cancel = inner.onAccept(onIncoming);
      return () => {
        if (accept !== listener) return;
        accept = undefined;
        cancel();
      };
    },
    updateStalls() {
      for (const stream of open) stream.setStalled(isStalled(stream));
    },
    async close() {
      isClosed = true;
      accept = undefined;
      await inner.close();
      // Some streams would not notice the close: a stalled stream holds back its inner stream's events, and a delayed
      // dial has no inner stream yet.
      for (const stream of open) stream.finish('aborted');
    },
  };
}

function hostOf(address: Address): string {
  return tryParseAddress(address)?.host ?? address;
}

// If the owner ignores backpressure, the stream is aborted when this many bytes are queued, as a real stream would be.
const queuedBytesMax = 16_777_216;
// `write` returns false once this many bytes are queued. This matches a socket's high-water mark.
const queuedBytesHigh = 65_536;
// The smallest retransmission timeout of TCP on Linux; it doubles with each further loss (RFC 6298 §5.5).
const retransmitMs = 200;
const retransmissionsMax = 6;
// Roughly the payload of one TCP segment. Each segment of a write can be lost.
const segmentBytes = 1_400;
const dialTimeoutMsDefault = 10_000;

/** A delayed operation on the inner stream: the dial, a write or the end. */
interface QueuedOperation {
  /** When the operation is due. */
  readonly at: Millis;
  /** The size of a write, or 0 for the dial and the end. */
  readonly bytes: number;
  readonly run: () => void;
  /** Hands the buffer back to the owner if the stream ends before `run` is called. */
  readonly onFree: (() => void) | undefined;
}

interface FaultStreamParts {
  readonly peer: Address;
  /** The real stream if it is incoming. An outgoing stream gets its real stream later, in `dial`. */
  readonly inner: ByteStream | undefined;
  readonly state: FaultState;
  readonly random: Random;
  /** All streams that have not ended. */
  readonly open: Set<FaultStream>;
}

/**
 * One stream with faults. The dial, the writes and the end wait in one queue until their delay has passed, which keeps
 * them in order. While the stream is stalled, the queue stops, the inner stream is paused, and its events are held
 * back.
 *
 * The phase starts as 'open', even before the stream is connected. The owner's `end` moves it to 'ending', and `abort`
 * to 'aborted'. It becomes 'finished' when `onClose` is called.
 */
class FaultStream implements ByteStream {
  readonly peer: Address;
  /** True for an incoming stream, and false for one that we have dialled. */
  readonly isAccepted: boolean;
  /** The handlers to install on the inner stream. */
  readonly innerHandlers: StreamHandlers;
  readonly #parts: FaultStreamParts;
  /** Undefined while the dial is delayed or stalled. */
  #inner: ByteStream | undefined;
  #handlers: StreamHandlers = {};
  #queue: QueuedOperation[] = [];
  #queuedBytes = 0;
  /** When the most recently queued operation is due. Later operations must not overtake it. */
  #lastAt: Millis = -Infinity;
  /** The inner stream's events that were held back during a stall. */
  #held: (() => void)[] = [];
  #isStalled = false;
  /** The owner has paused the stream. This is independent of a stall, which also pauses the inner stream. */
  #isPaused = false;
  /** The inner stream has signalled backpressure and has not drained yet. */
  #isInnerFull = false;
  /** We have signalled backpressure to the owner, and have not called `onDrain` since. */
  #isOwnerWaiting = false;
  #phase: 'open' | 'ending' | 'aborted' | 'finished' = 'open';
  /** The inner stream has closed. During a stall, the owner has not been told yet. */
  #isInnerClosed = false;
  #cancelQueueTimer: Cancel = () => {};
  #cancelDialTimer: Cancel = () => {};
  #cancelStallTimer: Cancel = () => {};

  constructor(parts: FaultStreamParts) {
    this.#parts = parts;
    this.peer = parts.peer;
    this.#inner = parts.inner;
    this.isAccepted = parts.inner !== undefined;
    this.innerHandlers = {
      onOpen: () =>
        this.deliver(() => {
          this.#cancelDialTimer();
          return this.#handlers.onOpen?.();
        }),
      onData: (bytes) => this.deliver(() => this.#handlers.onData?.(bytes)),
      onPartialRecord: (byteCount) => this.deliver(() => this.#handlers.onPartialRecord?.(byteCount)),
      onOldKey: () => this.deliver(() => this.#handlers.onOldKey?.()),
      onEnd: () => this.deliver(() => this.#handlers.onEnd?.()),
      onDrain: () => {
        this.#isInnerFull = false;
        this.#pump();
      },
      onClose: (reason) => {
        this.#isInnerClosed = true;
        if (this.#phase === 'aborted') this.finish('aborted');
        else this.deliver(() => this.finish(reason));
      },
    };
  }

  attach(handlers: StreamHandlers): void {
    this.#handlers = handlers;
  }

  /** Connects after the delay, or after `unblock` if the peer is blocked. */
  dial(streams: Streams, timeoutMs: number): void {
    const { clock } = this.#parts.state;
    const deadline = clock.now() + Math.max(0, timeoutMs);
    this.#cancelDialTimer = clock.wakeAt(deadline, () => this.#fail('timeout'));
    this.#enqueue(this.#dueTimeOf(0), 0, () => {
      this.#inner = streams.dial(this.peer, this.innerHandlers, { timeoutMs: Math.max(0, deadline - clock.now()) });
      if (this.#isPaused) this.#inner.pause();
    });
    this.#pump();
  }

  /**
   * Delivers an event to the owner, or holds it back if the stream is stalled. Discards it if the stream has been
   * aborted or has finished.
   * @returns the handler's result, so that the inner stream can report the rejection of an async handler
   */
  deliver(event: () => unknown): unknown {
    if (!this.#isStalled) return this.#isLive() ? event() : undefined;
    this.#held.push(event);
    return undefined;
  }

  /** Starts or ends a stall. Ending it delivers the events that were held back, and restarts the queue. */
  setStalled(isStalled: boolean): void {
    if (isStalled === this.#isStalled || this.#phase === 'finished') return;
    this.#isStalled = isStalled;
    this.#cancelStallTimer();
    if (isStalled) {
      const { clock, stallTimeoutMs } = this.#parts.state;
      this.#inner?.pause();
      this.#cancelStallTimer = clock.wakeAt(clock.now() + stallTimeoutMs, () => this.#fail('timeout'));
      return;
    }

    for (const event of this.#held.splice(0)) this.#guard(() => this.deliver(event));
    // One of those handlers may have aborted the stream or blocked the peer again.
    if (this.#isStalled || !this.#isLive()) return;
    if (!this.#isPaused) this.#inner?.resume();
    this.#pump();
  }

  write(bytes: Uint8Array): boolean {
    return this.#send(writtenBytes(bytes));
  }

  give(bytes: Uint8Array, onFree: () => void): boolean {
    return this.#send(writtenBytes(bytes), onFree);
  }

  pause(): void {
    this.#isPaused = true;
    this.#inner?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    if (!this.#isStalled) this.#inner?.resume();
  }

  end(): void {
    if (this.#phase !== 'open') return;
    this.#phase = 'ending';
    this.#enqueue(this.#dueTimeOf(0), 0, () => this.#inner?.end());
    this.#pump();
  }

  abort(): void {
    if (!this.#isLive()) return;
    this.#phase = 'aborted';
    this.#discardPending();
    this.#inner?.abort();
    // Normally the inner stream's `onClose` calls `finish`. Without a live inner stream, we have to do it ourselves.
    if (this.#inner === undefined || this.#isInnerClosed) queueMicrotask(() => this.finish('aborted'));
  }

  /** Releases the timers and the queue, and calls the owner's `onClose`. Further calls do nothing. */
  finish(reason: StreamEnd): void {
    if (this.#phase === 'finished') return;
    this.#phase = 'finished';
    this.#cancelDialTimer();
    this.#cancelStallTimer();
    this.#discardPending();
    this.#parts.open.delete(this);
    this.#guard(() => this.#handlers.onClose?.(reason));
    this.#handlers = {};
  }

  /** Ends the stream because of a network fault. */
  #fail(reason: StreamEnd): void {
    const inner = this.#inner;
    this.finish(reason);
    inner?.abort();
  }

  /**
   * Calls one of the owner's handlers. If it fails, reports the error and aborts the stream. This is needed when the
   * call does not come from an event of the inner stream, whose own guard would catch the error.
   */
  #guard(call: () => unknown): void {
    const fail: Report = (error) => {
      this.#parts.state.report(error);
      this.abort();
    };
    guardedListener(fail, 'A handler of a stream', call)();
  }

  #isLive(): boolean {
    return this.#phase === 'open' || this.#phase === 'ending';
  }

  #discardPending(): void {
    this.#cancelQueueTimer();
    for (const { onFree } of this.#queue) if (onFree !== undefined) queueMicrotask(onFree);
    this.#queue = [];
    this.#held = [];
  }

  /**
   * Implements `write` and `give`. With `onFree`, the bytes are ours until we call it. Without it, the owner may reuse
   * them as soon as this returns, so they must be copied if they have to wait.
   */
  #send(bytes: Uint8Array, onFree?: () => void): boolean {
    if (this.#phase === 'open' && this.#queuedBytes >= queuedBytesMax) {
      this.#parts.state.countFault('stream-overflow');
      this.abort();
    }
    if (this.#phase !== 'open') {
      if (onFree !== undefined) queueMicrotask(onFree);
      return false;
    }

    const at = this.#dueTimeOf(bytes.length);
    const isDue = this.#inner !== undefined && !this.#isStalled && at <= this.#parts.state.clock.now();
    if (isDue && this.#queue.length === 0 && !this.#isInnerFull) {
      this.#forward(bytes, onFree);
    } else if (isDue && onFree !== undefined) {
      // The bytes are not delayed, and wait only for backpressure to end. Keep the owner's buffer as a real stream
      // would, because copying would slow down large transfers.
      this.#enqueue(at, bytes.length, () => this.#forward(bytes, onFree), onFree);
    } else {
      const copy = new Uint8Array(bytes); // `slice` of a Buffer would not copy
      onFree?.();
      this.#enqueue(at, copy.length, () => this.#forward(copy));
    }
    if (this.#queuedBytes >= queuedBytesHigh) this.#isOwnerWaiting = true;
    return !this.#isOwnerWaiting;
  }

  /** Writes to the inner stream, and records its backpressure. */
  #forward(bytes: Uint8Array, onFree?: () => void): void {
    const inner = this.#inner as ByteStream;
    let hasRoom: boolean;
    if (inner.give !== undefined && onFree !== undefined) hasRoom = inner.give(bytes, onFree);
    else {
      hasRoom = inner.write(bytes);
      onFree?.(); // the real stream has made a copy
    }
    if (hasRoom) return;
    this.#isInnerFull = true;
    this.#isOwnerWaiting = true;
  }

  #enqueue(at: Millis, bytes: number, run: () => void, onFree?: () => void): void {
    this.#queue.push({ at, bytes, run, onFree });
    this.#lastAt = at;
    this.#queuedBytes += bytes;
    if (this.#queue.length === 1) this.#armQueueTimer();
  }

  /**
   * Runs the queued operations that are due, and calls `onDrain` if the owner is waiting for it and no bytes are left.
   */
  #pump(): void {
    const now = this.#parts.state.clock.now();
    for (let [head] = this.#queue; head !== undefined && head.at <= now && this.#mayRunQueue(); [head] = this.#queue) {
      this.#queue.shift();
      this.#queuedBytes -= head.bytes;
      head.run();
    }
    this.#armQueueTimer();
    if (!this.#isOwnerWaiting || this.#isInnerFull || this.#queuedBytes > 0) return;
    this.#isOwnerWaiting = false;
    if (this.#isLive()) this.#guard(() => this.#handlers.onDrain?.());
  }

  #mayRunQueue(): boolean {
    return !this.#isStalled && !this.#isInnerFull;
  }

  #armQueueTimer(): void {
    const { clock } = this.#parts.state;
    const [head] = this.#queue;
    this.#cancelQueueTimer();
    if (head !== undefined && this.#mayRunQueue()) this.#cancelQueueTimer = clock.wakeAt(head.at, () => this.#pump());
  }

  /**
   * Returns when a write of this size is due: after the configured delay and any simulated retransmissions, but not
   * before earlier operations. The first attempt fails if any of its segments is lost. Each retransmission is treated
   * as a single segment.
   */
  #dueTimeOf(bytes: number): Millis {
    const { random, state } = this.#parts;
    const { loss } = state.settings;
    let delayMs = delayOf(state.settings, random);
    let lossChance = 1 - (1 - loss) ** Math.max(1, Math.ceil(bytes / segmentBytes));
    for (let count = 0; count < retransmissionsMax && chance(random, lossChance); count++) {
      delayMs += retransmitMs * 2 ** count;
      lossChance = loss;
    }
    return Math.max(this.#lastAt, state.clock.now() + delayMs);
  }
}
