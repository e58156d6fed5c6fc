import {
  chance,
  defineConfig,
  formatAddress,
  fraction,
  parseAddress,
  type GrpError,
  fractional,
  systemClock,
  systemRandom,
  tryParseAddress,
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
} from '@grp/core';
import { checkOptions, checkValue, is, warn, type Report } from '@grp/core/edge';
import { checkSend, type RefusingTransport } from './datagrams.ts';
import { acceptedBy, checkDial, clockCheck, guardedListener, streamReports, writtenBytes } from './edge.ts';
import { canonicalHost } from './endpoints.ts';
import { networkError, systemCode } from './errors.ts';
import { lookUp } from './lookup.ts';

/** The settings of simulated faults. */
export const faultConfig = defineConfig({
  /** Probability that an outgoing datagram is lost. If all nodes have this setting, it is the loss of the network. */
  loss: fractional(0, 'probability', [0, 1]),
  /** Probability that an incoming datagram is lost. Use it if the peers have no faults. */
  lossIncoming: fractional(0, 'probability', [0, 1]),
  /** Probability that an outgoing datagram is sent twice, unless it is lost. */
  duplicate: fractional(0, 'probability', [0, 1]),
  /** Additional time for everything that is sent. */
  delayMs: fractional(0, 'ms', [0, 60_000]),
  /** Longest random delay of each datagram in addition to delayMs, so that datagrams can overtake each other. */
  delayJitterMs: fractional(0, 'ms', [0, 60_000]),
});

/** The current faults; see `faultConfig`. */
export type FaultSettings = ConfigOf<typeof faultConfig.table>;

/** Changes the faults of a running network. */
export interface Faults {
  get(): FaultSettings;
  /** Changes the given faults for traffic from now on. @throws GrpError CONFIG_INVALID */
  set(changes: Partial<FaultSettings>): void;
  /**
   * Blocks further peers in both directions. Datagrams are dropped. Streams stall, as in a partition: new ones end with
   * `timeout`, and open ones deliver nothing until `unblock` or until `stallTimeoutMs` is over.
   *
   * An incoming stream is recognised only by its host, because its port is random. Between nodes on one host, this is
   * not possible, so block on both sides.
   *
   * A host name blocks all its addresses, as soon as it has been looked up. If that fails, `onError` gets the error.
   */
  block(addresses: readonly string[]): void;
  /** Ends all blocks. */
  unblock(): void;
}

/** The options of `injectFaults`. */
export interface FaultOptions extends Partial<FaultSettings> {
  /** The clock for delays, which can be virtual. Default: the system's. */
  readonly clock?: Clock | undefined;
  /** Decides which datagrams are hit. Default: the system's. */
  readonly random?: Random | undefined;
  /** Delayed datagrams (default 4,096). More are dropped and counted. */
  readonly pendingMax?: number;
  /** Time in ms until a blocked stream ends (default 40,000, as with TCP keepalive). */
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
/** `faultConfig` checks the names and values. */
const settingsCheck = is.recordOf(is.anything);
const ownChecks = {
  clock: clockCheck,
  random: is.objectWith('fork'),
  pendingMax: is.whole({ max: Infinity }),
  stallTimeoutMs: is.duration,
};

/**
 * Returns the same network with simulated faults. Works with any `Transport` and `Streams`. Streams stay reliable: a
 * lost segment causes a retransmission after 200 ms, and after twice as long each further time.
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
  const { pendingMax = 4_096, stallTimeoutMs = 40_000, ...given } = rest;
  checkOptions('injectFaults', { clock, random, pendingMax, stallTimeoutMs }, ownChecks, { isKept: true });
  const drop = (what: string): void => network.meter?.drop(`fault.${what}`);
  const blocked = new Set<Address>();
  const ownReport = streamReports.get(network.streams);
  const report = ownReport ?? warn;
  const settings = faultConfig.resolve(given);
  const state: FaultState = { settings, blocked, clock, pendingMax, stallTimeoutMs, drop, report };
  const transport = faultTransport(network.transport, state, random.fork('datagrams'));
  const streams = faultStreams(network.streams, state, random.fork('streams'));
  if (ownReport !== undefined) streamReports.set(streams, ownReport);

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
        // A network of the program or of the simulator may have any kind of address.
        if (ownReport !== undefined) {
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
 * Blocks the addresses that a socket uses for this one: at once, or after the lookup of a name.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN
 */
async function blockResolved(blocked: Set<Address>, given: string): Promise<void> {
  const { host, port } = parseAddress(given);
  const known = canonicalHost(host);
  try {
    const found = known === undefined ? await lookUp(host) : [{ address: known }];
    if (!blocked.has(given as Address)) return; // `unblock` was called meanwhile
    for (const { address } of found) blocked.add(formatAddress(address, port));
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
  readonly drop: (what: string) => void;
  /** Gets the errors of handlers. */
  readonly report: Report;
}

function delayOf({ delayMs, delayJitterMs }: FaultSettings, random: Random): Millis {
  return delayMs + (delayJitterMs > 0 ? delayJitterMs * fraction(random) : 0);
}

function faultTransport(inner: Transport | RefusingTransport, state: FaultState, random: Random): RefusingTransport {
  const { blocked, clock, drop } = state;
  const pending = new Set<Cancel>();
  const depart = (to: Address, payload: Uint8Array): void => {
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
      depart(to, payload);
      if (!chance(random, state.settings.duplicate)) return;
      drop('duplicate');
      depart(to, payload);
    },
    onReceive(listener) {
      checkValue('transport.onReceive', 'the listener', listener, is.function);
      return inner.onReceive((from, payload) => {
        if (blocked.has(from)) return drop('blocked');
        if (chance(random, state.settings.lossIncoming)) return drop('loss-incoming');
        return listener(from, payload);
      });
    },
    // Not called for blocked peers, because there are no responses in a partition.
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

/** `Streams` with delays, which stall while their peer is blocked. `review`: the blocked peers have changed. */
function faultStreams(inner: Streams, state: FaultState, random: Random): Streams & { review(): void } {
  const { blocked } = state;
  const open = new Set<FaultStream>();
  let accept: Accept | undefined;
  let isClosed = false;
  const isStalled = ({ peer, isAccepted }: FaultStream): boolean => {
    if (!isAccepted || blocked.size === 0) return blocked.has(peer);
    const host = hostOf(peer); // its port is a random one
    return host !== hostOf(inner.self) && [...blocked].some((address) => hostOf(address) === host);
  };
  const add = (peer: Address, accepted?: ByteStream): FaultStream => {
    const stream = new FaultStream({ peer, inner: accepted, state, random, open });
    open.add(stream);
    stream.setStalled(isStalled(stream));
    return stream;
  };
  const arrive = (accepted: ByteStream): StreamHandlers | undefined => {
    const stream = add(accepted.peer, accepted);
    let isRefused = false;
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
      const cancel = inner.onAccept(arrive);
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
      // Stalled and unopened streams would otherwise not notice the end.
      for (const stream of open) stream.finish('aborted');
    },
  };
}

function hostOf(address: Address): string {
  return tryParseAddress(address)?.host ?? address;
}

// A writer that ignores `false` is disconnected at this limit, as on a real stream.
const queuedBytesMax = 16_777_216;
// The same as for a socket, above which `write` returns false.
const queuedBytesHigh = 65_536;
// The smallest retransmission timeout of TCP on Linux; it doubles with each further loss (RFC 6298 §5.5).
const retransmitMs = 200;
const retransmissionsMax = 6;
const segmentBytes = 1_400;
const dialTimeoutMsDefault = 10_000;

/** The dial, written bytes or the end of a stream, on their way to the peer. */
interface Departure {
  readonly at: Millis;
  readonly bytes: number;
  readonly run: () => void;
  /** Returns the owner's memory if `run` is never called. */
  readonly onFree: (() => void) | undefined;
}

interface FaultStreamParts {
  readonly peer: Address;
  /** The real stream, if the peer has opened it. */
  readonly inner: ByteStream | undefined;
  readonly state: FaultState;
  readonly random: Random;
  /** All streams that have not ended. */
  readonly open: Set<FaultStream>;
}

/**
 * One stream with faults. Everything that is sent waits for its delay, in order. While the peer is blocked, nothing is
 * sent, the real stream is paused, and its events wait until `unblock`.
 */
class FaultStream implements ByteStream {
  readonly peer: Address;
  readonly isAccepted: boolean;
  readonly innerHandlers: StreamHandlers;
  readonly #parts: FaultStreamParts;
  #inner: ByteStream | undefined; // none while a dial is delayed or stalled
  #handlers: StreamHandlers = {};
  #queue: Departure[] = [];
  #queuedBytes = 0;
  #lastAt: Millis = -Infinity;
  #held: (() => void)[] = []; // events during a stall; only `data` can occur more than once
  #isStalled = false;
  #isPaused = false;
  #isFull = false; // the real stream accepts no more bytes until it drains
  #owesDrain = false;
  #phase: 'open' | 'ending' | 'aborted' | 'finished' = 'open';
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
      onEnd: () => this.report(() => this.#handlers.onEnd?.()),
      onDrain: () => {
        this.#isFull = false;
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
    this.#depart(this.#arrivalOf(0), 0, () => {
      this.#inner = streams.dial(this.peer, this.innerHandlers, { timeoutMs: Math.max(0, deadline - clock.now()) });
      if (this.#isPaused) this.#inner.pause();
    });
    this.#pump();
  }

  /**
   * Reports an event to the owner now or after `unblock`, but not after the owner has aborted the stream.
   * @returns the result of the handler, so that the real stream reports a rejection
   */
  report(event: () => unknown): unknown {
    if (!this.#isStalled) return this.#isLive() ? event() : undefined;
    this.#held.push(event);
    return undefined;
  }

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
    for (const event of this.#held.splice(0)) this.#guard(() => this.report(event)); // which may stall or abort it again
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
    this.#depart(this.#arrivalOf(0), 0, () => this.#inner?.end());
    this.#pump();
  }

  abort(): void {
    if (!this.#isLive()) return;
    this.#phase = 'aborted';
    this.#clear();
    this.#inner?.abort();
    if (this.#inner === undefined || this.#innerIsGone) queueMicrotask(() => this.finish('aborted'));
  }

  /** Reports the end to the owner once, and releases everything. */
  finish(reason: StreamEnd): void {
    if (this.#phase === 'finished') return;
    this.#phase = 'finished';
    this.#cancelDialTimer();
    this.#cancelStallTimer();
    this.#clear();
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

  /** Calls a handler where no real stream does, which would catch its error. */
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

  #clear(): void {
    this.#cancelQueueTimer();
    for (const { onFree } of this.#queue) if (onFree !== undefined) queueMicrotask(onFree);
    this.#queue = [];
    this.#held = [];
  }

  /** Without `onFree`, the owner may use the bytes again at once. */
  #send(bytes: Uint8Array, onFree?: () => void): boolean {
    if (this.#phase === 'open' && this.#queuedBytes >= queuedBytesMax) {
      this.#parts.state.drop('stream-overflow');
      this.abort();
    }
    if (this.#phase !== 'open') {
      if (onFree !== undefined) queueMicrotask(onFree);
      return false;
    }
    const at = this.#arrivalOf(bytes.length);
    // A stream that is dialled after the network has closed never gets a real one.
    const isDue = this.#inner !== undefined && !this.#isStalled && at <= this.#parts.state.clock.now();
    if (isDue && this.#queue.length === 0 && !this.#isFull) {
      this.#forward(bytes, onFree);
    } else if (isDue && onFree !== undefined) {
      // The bytes only wait for room, as on a real stream. Copies would slow a large transfer down.
      this.#depart(at, bytes.length, () => this.#forward(bytes, onFree), onFree);
    } else {
      const copy = new Uint8Array(bytes); // `slice` of a Buffer would not copy
      onFree?.();
      this.#depart(at, copy.length, () => this.#forward(copy));
    }
    if (this.#queuedBytes >= queuedBytesHigh) this.#owesDrain = true;
    return !this.#owesDrain;
  }

  #forward(bytes: Uint8Array, onFree?: () => void): void {
    const inner = this.#inner as ByteStream;
    let hasRoom: boolean;
    if (inner.give !== undefined && onFree !== undefined) hasRoom = inner.give(bytes, onFree);
    else {
      hasRoom = inner.write(bytes);
      onFree?.(); // the real stream has made a copy
    }
    if (!hasRoom) this.#isFull = this.#owesDrain = true;
  }

  #depart(at: Millis, bytes: number, run: () => void, onFree?: () => void): void {
    this.#queue.push({ at, bytes, run, onFree });
    this.#lastAt = at;
    this.#queuedBytes += bytes;
    if (this.#queue.length === 1) this.#arm();
  }

  #pump(): void {
    const now = this.#parts.state.clock.now();
    for (let [head] = this.#queue; head !== undefined && head.at <= now && this.#mayDepart(); [head] = this.#queue) {
      this.#queue.shift();
      this.#queuedBytes -= head.bytes;
      head.run();
    }
    this.#arm();
    if (!this.#owesDrain || this.#isFull || this.#queuedBytes > 0) return;
    this.#owesDrain = false;
    if (this.#isLive()) this.#guard(() => this.#handlers.onDrain?.());
  }

  #mayDepart(): boolean {
    return !this.#isStalled && !this.#isFull;
  }

  #arm(): void {
    const { clock } = this.#parts.state;
    const [head] = this.#queue;
    this.#cancelQueueTimer();
    if (head !== undefined && this.#mayDepart()) this.#cancelQueueTimer = clock.wakeAt(head.at, () => this.#pump());
  }

  /** When these bytes reach the peer: after the delay, a retransmission for each lost segment, and all earlier ones. */
  #arrivalOf(bytes: number): Millis {
    const { random, state } = this.#parts;
    const { loss } = state.settings;
    let delayMs = delayOf(state.settings, random);
    let lossNow = 1 - (1 - loss) ** Math.max(1, Math.ceil(bytes / segmentBytes));
    for (let count = 0; count < retransmissionsMax && chance(random, lossNow); count++) {
      delayMs += retransmitMs * 2 ** count;
      lossNow = loss;
    }
    return Math.max(this.#lastAt, state.clock.now() + delayMs);
  }
}
