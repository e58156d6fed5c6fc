// `injectFaults`, which wraps a network to simulate packet loss, duplication, delay and partitions. A partition
// is simulated by "blocking" peers, which stops the traffic with them in both directions.
//
// Datagrams are simply dropped, duplicated or held back by a timer (`faultTransport`). Streams have to stay reliable
// and ordered, so they show the symptoms that TCP would show (`FaultStream`): a lost segment becomes a retransmission
// delay, and a stream to a blocked peer "stalls". A stalled stream neither sends nor delivers anything until the peer
// is unblocked or the stream times out.
//
// Except for `lossIncoming` and blocks, faults apply only to outgoing traffic. In this file, "inner" refers to the real
// transport or stream that is being wrapped, and a stream's "owner" is the code that dialled or accepted it.
import {
  defineConfig,
  formatAddress,
  type GrpError,
  fractional,
  systemClock,
  systemRandom,
  type Address,
  type BandwidthMeter,
  type ByteStream,
  type Cancel,
  type Clock,
  type ConfigOf,
  type Millis,
  type Random,
  type StreamEnd,
  type StreamHandlers,
  type Streams,
  type Transport,
  type Report,
} from '@grp/core';
import {
  chance,
  fraction,
  parseAddress,
  tryParseAddress,
  checkOptions,
  checkValue,
  is,
  warn,
} from '@grp/core/internal';
import { checkSend, type RefusingTransport } from './datagrams.ts';
import { acceptedBy, checkDial, clockCheck, guardedListener, streamReports, writtenBytes } from './edge.ts';
import { canonicalHost } from './endpoints.ts';
import { networkError, systemCode } from './errors.ts';
import { lookUp } from './lookup.ts';

/** The settings of simulated faults. */
export const faultConfig = defineConfig({
  /** Probability that an outgoing datagram is lost. Set it on all nodes to simulate a network with this loss rate. */
  loss: fractional(0, 'probability', [0, 1]),
  /** Probability that an incoming datagram is lost. Use it if the peers do not simulate loss themselves. */
  lossIncoming: fractional(0, 'probability', [0, 1]),
  /** Probability that an outgoing datagram is sent twice, unless it is lost. */
  duplicate: fractional(0, 'probability', [0, 1]),
  /** The delay that is added to everything that is sent, both datagrams and streams. */
  delayMs: fractional(0, 'ms', [0, 60_000]),
  /** The maximum random delay that is added on top of delayMs. It lets datagrams overtake each other. */
  delayJitterMs: fractional(0, 'ms', [0, 60_000]),
});

/** The current faults; see `faultConfig`. */
export type FaultSettings = ConfigOf<typeof faultConfig.table>;

/** Changes the faults of a running network. */
export interface Faults {
  get(): FaultSettings;
  /**
   * Changes the given settings and keeps the others. Affects only future traffic.
   * @throws GrpError CONFIG_INVALID
   */
  set(changes: Partial<FaultSettings>): void;
  /**
   * Blocks these peers in both directions, in addition to those already blocked. Datagrams are dropped. Streams stall,
   * as in a partition: new streams end with `timeout`, and open streams deliver nothing until `unblock` is called or
   * `stallTimeoutMs` expires.
   *
   * An incoming stream comes from a random port, so it is matched only by its host. Streams that come from this node's
   * own host are never matched. To separate two nodes on one host, call `block` on both of them.
   *
   * A host name blocks all its addresses as soon as it has been looked up. If the lookup fails, `onError` gets the
   * error.
   */
  block(addresses: readonly string[]): void;
  /** Unblocks all peers. */
  unblock(): void;
}

/** The options of `injectFaults`. */
export interface FaultOptions extends Partial<FaultSettings> {
  /** The clock for delays, which can be virtual. Default: the system clock. */
  readonly clock?: Clock | undefined;
  /** Decides which datagrams are affected. Default: the system's random source. */
  readonly random?: Random | undefined;
  /** How many datagrams may be delayed at the same time (default 4,096). Further datagrams are dropped and counted. */
  readonly pendingMax?: number;
  /** A stream that stays blocked for this many ms ends with `timeout` (default 40,000, as with TCP keepalive). */
  readonly stallTimeoutMs?: number;
}

/** The parts of a network that `injectFaults` needs. */
export interface FaultyParts {
  readonly transport: Transport;
  readonly streams: Streams;
  /** If given, counts injected faults as `fault.…`. */
  readonly meter?: BandwidthMeter;
  close(): Promise<void>;
}

const networkCheck = is.such('a network, as from openNetwork', (value) =>
  is.objectWith('send').holds((value as Partial<FaultyParts> | undefined)?.transport),
);
/** Checks only for an object, because `faultConfig` validates the names and values. */
const settingsCheck = is.recordOf(is.anything);
const optionChecks = {
  clock: clockCheck,
  random: is.objectWith('fork'),
  pendingMax: is.whole({ max: Infinity }),
  stallTimeoutMs: is.duration,
};

/**
 * Wraps a network so that it simulates faults. Use the result's `faults` to change them at any time. Works with any
 * `Transport` and `Streams`. Streams stay reliable: a lost segment is delayed as if it were retransmitted after 200 ms,
 * and that wait doubles with each further loss.
 * @throws GrpError CONFIG_INVALID
 * @example
 * const lossy = injectFaults(await openNetwork({ bind: '127.0.0.1:0' }), {
 *   clock,
 *   random,
 *   loss: 0.02,
 *   delayMs: 20,
 * });
 * lossy.faults.block(['10.0.0.2:7946' as Address]);
 */
export function injectFaults<Parts extends FaultyParts>(
  network: Parts,
  options: FaultOptions = {},
): Parts & { readonly faults: Faults } {
  checkValue('injectFaults', 'the network', network, networkCheck);
  checkValue('injectFaults', 'options', options, settingsCheck);
  const { clock = systemClock(), random = systemRandom(), ...rest } = options;
  const { pendingMax = 4_096, stallTimeoutMs = 40_000, ...initialFaults } = rest;
  // `isKept` makes the check refuse a value of the wrong type instead of converting it, because we ignore its result.
  checkOptions('injectFaults', { clock, random, pendingMax, stallTimeoutMs }, optionChecks, { isKept: true });

  const drop = (what: string): void => network.meter?.drop(`fault.${what}`);
  const blocked = new Set<Address>();
  // The error reporter of the wrapped network. It is undefined unless this package has created the network's streams.
  const networkReport = streamReports.get(network.streams);
  const report = networkReport ?? warn;
  const settings = faultConfig.resolve(initialFaults);
  const state: FaultState = { settings, blocked, clock, pendingMax, stallTimeoutMs, drop, report };
  const transport = faultTransport(network.transport, state, random.fork('datagrams'));
  const streams = faultStreams(network.streams, state, random.fork('streams'));
  if (networkReport !== undefined) streamReports.set(streams, networkReport);

  const faults: Faults = {
    get: () => state.settings,
    set(changes) {
      checkValue('faults.set', 'the changes', changes, settingsCheck);
      state.settings = faultConfig.resolve({ ...state.settings, ...changes });
    },
    block(addresses) {
      const list: unknown = addresses instanceof Set ? [...addresses] : addresses;
      checkValue('faults.block', 'the addresses', list, is.listOf(is.string));
      for (const address of addresses) {
        blocked.add(address as Address);
        // Resolve the address only if this package has created the streams. The application's own network, or the
        // simulator's, may use addresses that are not `host:port`.
        if (networkReport !== undefined) {
          blockResolved(blocked, address).then(
            () => streams.review(),
            (cause: unknown) => report(cause as GrpError),
          );
        }
      }
      streams.review();
    },
    unblock() {
      blocked.clear();
      streams.review();
    },
  };
  return {
    ...network,
    transport,
    streams,
    faults,
    async close() {
      await Promise.all([transport.close(), streams.close()]);
      await network.close();
    },
  };
}

/**
 * Also blocks `peer` in the form in which sockets report it: as a canonical IP address, or as all addresses of a host
 * name. An IP address is blocked synchronously, and a name after its lookup.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN
 */
async function blockResolved(blocked: Set<Address>, peer: string): Promise<void> {
  const { host, port } = parseAddress(peer);
  const ip = canonicalHost(host);
  try {
    const resolved = ip === undefined ? await lookUp(host) : [{ address: ip }];
    if (!blocked.has(peer as Address)) return; // `unblock` was called meanwhile
    for (const { address } of resolved) blocked.add(formatAddress(address, port));
  } catch (cause) {
    throw networkError('NETWORK_HOST_UNKNOWN', { cause, context: { host, reason: systemCode(cause) } });
  }
}

/** The current faults of one network. */
interface FaultState {
  settings: FaultSettings;
  readonly blocked: Set<Address>;
  readonly clock: Clock;
  readonly pendingMax: number;
  readonly stallTimeoutMs: Millis;
  /** Counts an injected fault in the meter, as `fault.<what>`. */
  readonly drop: (what: string) => void;
  /** Receives the errors that handlers throw. */
  readonly report: Report;
}

function delayOf({ delayMs, delayJitterMs }: FaultSettings, random: Random): Millis {
  return delayMs + (delayJitterMs > 0 ? delayJitterMs * fraction(random) : 0);
}

/** Wraps `inner` so that its datagrams are dropped, duplicated and delayed as the current faults say. */
function faultTransport(inner: Transport | RefusingTransport, state: FaultState, random: Random): RefusingTransport {
  const { blocked, clock, drop } = state;
  // The timers of the delayed datagrams.
  const pending = new Set<Cancel>();
  const sendDelayed = (to: Address, payload: Uint8Array): void => {
    const waitMs = delayOf(state.settings, random);
    if (waitMs === 0) return inner.send(to, payload);
    if (pending.size >= state.pendingMax) return drop('delay-full');
    const copy = new Uint8Array(payload); // `slice` of a Buffer would share the sender's memory
    const cancel = clock.wakeAt(clock.now() + waitMs, () => {
      pending.delete(cancel);
      if (blocked.has(to)) drop('blocked'); // the peer was blocked meanwhile
      else inner.send(to, copy);
    });
    pending.add(cancel);
  };
  return {
    delivery: 'best-effort',
    self: inner.self,
    maxPayloadBytes: inner.maxPayloadBytes,
    pathPayloadBytes: inner.pathPayloadBytes,
    send(to, payload) {
      if (typeof to !== 'string' || !(payload instanceof Uint8Array)) checkSend(to, payload);
      if (blocked.has(to)) return drop('blocked');
      if (chance(random, state.settings.loss)) return drop('loss');
      sendDelayed(to, payload);
      if (!chance(random, state.settings.duplicate)) return;
      drop('duplicate'); // only counts the fault
      sendDelayed(to, payload);
    },
    onReceive(listener) {
      checkValue('transport.onReceive', 'the listener', listener, is.function);
      return inner.onReceive((from, payload) => {
        if (blocked.has(from)) return drop('blocked');
        if (chance(random, state.settings.lossIncoming)) return drop('loss-incoming');
        return listener(from, payload);
      });
    },
    // Suppress reports about blocked peers, because in a real partition no response would arrive from their host.
    onRefused(listener) {
      checkValue('transport.onRefused', 'the listener', listener, is.function);
      return 'onRefused' in inner ? inner.onRefused((peer) => !blocked.has(peer) && listener(peer)) : () => {};
    },
    close() {
      for (const cancel of pending) cancel();
      return inner.close();
    },
  };
}

type Accept = (stream: ByteStream) => StreamHandlers | undefined;

/** Wraps each stream of `inner` in a `FaultStream`. Call `review` whenever the set of blocked peers has changed. */
function faultStreams(inner: Streams, state: FaultState, random: Random): Streams & { review(): void } {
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
    stream.report(() => {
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
    review() {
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
  /** We have signalled backpressure to the owner, who is now waiting for `onDrain`. */
  #owesDrain = false;
  #phase: 'open' | 'ending' | 'aborted' | 'finished' = 'open';
  /** The inner stream has closed. During a stall, the owner has not been told yet. */
  #innerIsGone = false;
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
        this.report(() => {
          this.#cancelDialTimer();
          return this.#handlers.onOpen?.();
        }),
      onData: (bytes) => this.report(() => this.#handlers.onData?.(bytes)),
      onPartialRecord: (byteCount) => this.report(() => this.#handlers.onPartialRecord?.(byteCount)),
      onOldKey: () => this.report(() => this.#handlers.onOldKey?.()),
      onEnd: () => this.report(() => this.#handlers.onEnd?.()),
      onDrain: () => {
        this.#isInnerFull = false;
        this.#pump();
      },
      onClose: (reason) => {
        this.#innerIsGone = true;
        if (this.#phase === 'aborted') this.finish('aborted');
        else this.report(() => this.finish(reason));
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
  report(event: () => unknown): unknown {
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

    for (const event of this.#held.splice(0)) this.#guard(() => this.report(event));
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
    if (this.#inner === undefined || this.#innerIsGone) queueMicrotask(() => this.finish('aborted'));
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
      this.#parts.state.drop('stream-overflow');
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
    if (this.#queuedBytes >= queuedBytesHigh) this.#owesDrain = true;
    return !this.#owesDrain;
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
    this.#owesDrain = true;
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
    if (!this.#owesDrain || this.#isInnerFull || this.#queuedBytes > 0) return;
    this.#owesDrain = false;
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
