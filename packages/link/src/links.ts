// The public interface of @grp/link, `Links`, and its implementation, `LinkDriver`.
//
// The protocol itself is in engine.ts, and does no I/O. The driver connects it to a datagram transport, a clock and the
// user's listeners. It passes in each datagram, delivers the resulting events, and keeps one timer set for the engine's
// next deadline. With the option `defer`, sending waits until the end of the turn of the event loop, so that messages
// can share datagrams. With the option `streams`, the messages to a busy peer go over TCP instead (streams.ts).
//
// The engine talks to each peer in a "session", which a handshake opens. A "reset" reports that a session or a stream
// has ended, so that messages may have been lost. Later messages still get through.
//
// A driver starts as `open`. `close` makes it `closing`: it accepts no more messages, and waits up to `closeMs` for the
// queued messages to be acknowledged. It is then `closed`, tells its peers so, and closes the transport.
import {
  systemClock,
  systemRandom,
  type Address,
  type Cancel,
  type Clock,
  type Closable,
  type FifoTransport,
  type GrpError,
  type IterateOptions,
  type Listenable,
  type Logger,
  type Millis,
  type Random,
  type Streams,
  type Transport,
} from '@grp/core';
import {
  causeText,
  Events,
  callbackError,
  checkOptions,
  checkValue,
  Ending,
  guardedLogger,
  is,
  isThenable,
  openChecks,
  reporterOf,
  required,
  secret,
  type OptionChecks,
} from '@grp/core/internal';
import { linkConfig, type LinkSettings } from './config.ts';
import { Engine, type EngineOptions, type LinkStats } from './engine.ts';
import type { LinkListeners, Trouble } from './event-queue.ts';
import { frameBytesOf, type SendSettings } from './send-window.ts';
import { PeerStreams } from './streams.ts';

/** A transport that reports when no process listens on a peer's port, as connected sockets of transport-udp do. */
export interface RefusingTransport extends Transport {
  onRefused(listener: (peer: Address) => void): Cancel;
}

/** The options of `createLinks`. Only `transport` is required. */
export interface LinksOptions {
  /**
   * Carries the datagrams, and is closed with the links. Its `send` must copy the bytes, since the links reuse them.
   */
  readonly transport: Transport | RefusingTransport;
  /**
   * TCP streams on the same port as the transport, which are closed with the links. If they are given, the messages to
   * a busy peer go over TCP, which needs a fraction of the CPU time. Peers that have no streams or are behind a
   * firewall still get datagrams.
   */
  readonly streams?: Streams | undefined;
  /** Defaults to the system clock. */
  readonly clock?: Clock;
  /** Generates the session ids. An attacker who can predict them can forge packets. Defaults to `systemRandom()`. */
  readonly random?: Random;
  readonly logger?: Logger;
  /**
   * Schedules a callback for the end of this turn of the event loop (`setImmediate` in Node.js), so that all messages
   * of a turn can share datagrams. Without it, each message is sent immediately.
   */
  readonly defer?: (callback: () => void) => void;
  readonly config?: Partial<LinkSettings>;
  /** Receives the errors that listeners throw. By default, they become process warnings. */
  readonly onError?: ((error: GrpError) => void) | undefined;
}

const linksChecks: OptionChecks<LinksOptions & { readonly keys?: never }> = {
  transport: required(is.objectWith('send', 'onReceive')),
  streams: is.objectWith('dial', 'onAccept'),
  clock: is.objectWith('now', 'wakeAt'),
  random: is.objectWith('nextU32'),
  logger: openChecks.logger,
  defer: is.function,
  config: is.recordOf(is.anything),
  onError: openChecks.onError,
  // Not an option here. It gets its own error, which says how to encrypt links.
  keys: secret(is.such('left out (use sealTransport, or openLinks)', () => false)),
};

/** An incoming message, or an event that `Links` also reports through `onReset`, `onWritable` or `onTrouble`. */
export type LinkEvent =
  | { readonly type: 'message'; readonly from: Address; readonly message: Uint8Array }
  | { readonly type: 'reset'; readonly peer: Address }
  | { readonly type: 'writable'; readonly peer: Address }
  | { readonly type: 'trouble'; readonly peer: Address; readonly reason: Trouble };

const eventNames: readonly LinkEvent['type'][] = ['message', 'reset', 'writable', 'trouble'];

/**
 * The progress of the traffic to and from one peer. The byte counts include headers, but not acks, keepalives or
 * retransmissions. They can fall after a reset or `forget`, so treat only an increase as progress.
 */
export interface LinkProgress {
  /** The bytes that `send` has accepted and the peer has not acknowledged yet. */
  readonly queuedBytes: number;
  /** The bytes that the peer's process has acknowledged. TCP acks from the kernel of a frozen process do not count. */
  readonly acknowledgedBytes: number;
  /** The bytes received from the peer, including the parts of incomplete messages. */
  readonly receivedBytes: number;
  /** Whether a message from the peer has only partly arrived, or is waiting for an earlier message. */
  readonly isReceiving: boolean;
}

/**
 * Sends messages to any peer, with no need to connect first. They arrive in order and exactly once, unless a reset
 * reports that some may have been lost, for example because the peer has restarted.
 */
export interface Links extends FifoTransport {
  /** A message of at most this size travels in one datagram. */
  readonly frameBytes: number;
  /**
   * If true, `send` copies its message, and the links do not use a received message after delivering it. The caller may
   * then free the memory of both.
   */
  readonly copies?: boolean;
  /**
   * Queues a message. Returns false if the queue to this peer is full, and `onWritable` then reports when it has room.
   * It also returns false, with no `onWritable` to follow, if the message is longer than `maxPayloadBytes`, if there is
   * no room for another peer, or if the links are closed.
   */
  send(to: string, message: Uint8Array): boolean;
  /** Sends immediately what would otherwise be sent at the end of this turn of the event loop. */
  flush(): void;
  /** Calls the listener when a full queue, for which `send` has returned false, has room again. */
  onWritable(listener: (peer: Address) => void): Cancel;
  /**
   * Calls the listener when nothing is listening on a peer's port, or when the peer has not responded for `silentMs`.
   * This is only a hint: the peer may still be alive, and the link keeps trying.
   */
  onTrouble(listener: (peer: Address, reason: Trouble) => void): Cancel;
  /** Drops all state for a peer, including queued messages. A later message starts a new session. */
  forget(peer: string): void;
  /** Returns byte counts for this peer, with which you can tell a slow peer from a silent one. */
  progress?(peer: string): LinkProgress;
  /**
   * Returns a function that tells whether any of the messages sent to this peer so far is still in flight. That ends
   * when the peer has acknowledged them, or when a reset or `forget` has dropped them. Later messages are ignored.
   */
  track?(peer: string): () => boolean;
  /**
   * Gives up the TCP stream to this peer early if it has stalled while datagrams still get through. The link is then
   * reset, and continues with datagrams. Call this from `onTrouble` if you can resend the messages that a reset loses.
   */
  resetIfStalled?(peer: string): void;
  stats(): LinkStats;
}

/** What `createLinks` and `openLinks` return. */
export interface OpenedLinks extends Links, Listenable<LinkEvent>, AsyncDisposable {
  readonly closed: Closable['closed'];
}

/**
 * Creates links on a datagram transport. The README says what they guarantee.
 * @throws GrpError CONFIG_INVALID
 * @example
 * const links = createLinks({ transport, defer: setImmediate });
 * links.on('message', ({ from, message }) => links.send(from, message));
 */
export function createLinks(options: LinksOptions): OpenedLinks {
  return new LinkDriver(checkOptions('createLinks', options, linksChecks));
}

/** Implements `Links`. Other packages of grp construct it directly to pass options that `createLinks` does not have. */
export class LinkDriver implements OpenedLinks {
  readonly self: Address;
  readonly maxPayloadBytes: number;
  readonly frameBytes: number;
  readonly delivery = 'fifo';
  readonly copies = true;
  readonly on: OpenedLinks['on'];
  readonly #ending = new Ending();
  readonly closed = this.#ending.closed;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #defer: ((callback: () => void) => void) | undefined;
  readonly #settings: LinkSettings;
  readonly #engine: Engine;
  readonly #streams: PeerStreams | undefined;
  /** The listener of `onReceive`. The wrapper object tells two registrations of the same function apart. */
  #receiver: { readonly listener: (from: Address, message: Uint8Array) => unknown } | undefined;
  /**
   * Serves `on` and `events`. The methods such as `onReceive` and `onReset` keep their listeners separately, so no
   * event object is allocated for a message unless this emitter has listeners.
   */
  readonly #events: Events<LinkEvent>;
  readonly #resets: Events<Address>;
  readonly #writables: Events<Address>;
  readonly #troubles: Events<{ readonly peer: Address; readonly reason: Trouble }>;
  readonly #onListenerError: (cause: unknown) => void;
  /** Receives the engine's events and passes them to the user, by way of the streams if there are any. */
  readonly #listeners: LinkListeners;
  #state: 'open' | 'closing' | 'closed' = 'open';
  /** Ends the wait in `#close`, once everything has been acknowledged. */
  #onFlushed: () => void = () => {};
  /** Whether a flush has been scheduled with `defer`. */
  #isScheduled = false;
  /** When the timer fires, or Infinity if it is not set. */
  #armedAt: Millis = Infinity;
  #cancelTimer: Cancel = () => {};

  constructor(
    options: LinksOptions & Pick<EngineOptions, 'onDial' | 'followsPorts'> & Pick<SendSettings, 'burstWaitMs'>,
  ) {
    const { transport, clock = systemClock(), random = systemRandom(), defer } = options;
    const logger = guardedLogger(options.logger);
    const report = reporterOf({ onError: options.onError });
    this.#settings = linkConfig.resolve(options.config);
    this.#transport = transport;
    this.#clock = clock;
    this.#defer = defer;
    this.self = transport.self;
    this.maxPayloadBytes = this.#settings.maxPayloadBytes;
    // Stay within the path's MTU, if the transport knows it, so that IP need not fragment the datagrams.
    const datagramBytes = Math.min(transport.maxPayloadBytes, transport.pathPayloadBytes ?? Infinity);
    this.frameBytes = frameBytesOf(datagramBytes);

    this.#onListenerError = (cause) => {
      logger.log('error', 'link.listener-failed', { reason: causeText(cause) });
      report(callbackError('A listener of the links', cause));
    };
    this.#events = new Events(this.#onListenerError, eventNames);
    this.on = this.#events.on.bind(this.#events);
    this.#resets = new Events(this.#onListenerError);
    this.#writables = new Events(this.#onListenerError);
    this.#troubles = new Events(this.#onListenerError);

    this.#engine = new Engine({
      settings: { ...this.#settings, burstWaitMs: options.burstWaitMs },
      self: transport.self,
      datagramBytes,
      random,
      transmit: (to, packet) => transport.send(to, packet),
      hasStream: (peer) => this.#streams?.has(peer) === true,
      onDial: options.onDial,
      followsPorts: options.followsPorts,
    });

    // Connect the engine's events to the user's listeners.
    const userListeners: LinkListeners = {
      deliver: (from, message) => {
        if (this.#events.listenerCount > 0) this.#events.emit({ type: 'message', from, message });
        const result = this.#receiver?.listener(from, message);
        if (isThenable(result)) result.then(undefined, this.#onListenerError);
      },
      reset: (peer) => this.#resets.emit(peer),
      writable: (peer) => this.#writables.emit(peer),
      trouble: (peer, reason) => this.#troubles.emit({ peer, reason }),
    };
    this.onReset((peer) => this.#events.emit({ type: 'reset', peer }));
    this.onWritable((peer) => this.#events.emit({ type: 'writable', peer }));
    this.onTrouble((peer, reason) => this.#events.emit({ type: 'trouble', peer, reason }));
    const streams = options.streams && this.#openStreams(options.streams, random, userListeners);
    this.#streams = streams;
    this.#listeners = streams === undefined ? userListeners : routeThroughStreams(streams, userListeners);

    // Connect the transport to the engine.
    transport.onReceive((from, packet) => {
      if (this.#state === 'closed') return;
      this.#engine.receive(from, packet, clock.now());
      this.#afterInput();
    });
    if ('onRefused' in transport) {
      transport.onRefused((peer) => {
        this.#engine.refused(peer, clock.now());
        this.#afterInput();
      });
    }
  }

  send(to: string, message: Uint8Array): boolean {
    if (typeof to !== 'string') checkValue('links.send', 'the address', to, is.string);
    if (!(message instanceof Uint8Array)) checkValue('links.send', 'the message', message, is.bytes);
    if (this.#state !== 'open') return false;
    const peer = to as Address;
    // `isStreamed` is undefined if the message is left to the engine, and false if the stream's queue is full. A
    // message that is too long always goes to the engine, which refuses and counts it.
    const isStreamed = message.length > this.maxPayloadBytes ? undefined : this.#streams?.send(peer, message);
    const isQueued = isStreamed ?? this.#engine.send(peer, message, this.#clock);
    if ((isStreamed === true || this.#engine.needsFlush) && !this.#isScheduled) this.#scheduleFlush();
    // The streams count the bytes that are sent as datagrams, to decide when a peer is busy enough for TCP.
    if (isStreamed === undefined && isQueued) this.#streams?.noteSent(peer, message.length);
    return isQueued;
  }

  flush(): void {
    if (this.#state === 'closed') return;
    this.#engine.flush(this.#clock.now());
    this.#streams?.flush();
    this.#arm();
  }

  /** Sets the listener for incoming messages. It replaces any earlier listener, whose `Cancel` then has no effect. */
  onReceive(listener: (from: Address, message: Uint8Array) => void): Cancel {
    checkValue('links.onReceive', 'the listener', listener, is.function);
    const receiver = { listener };
    this.#receiver = receiver;
    return () => {
      if (this.#receiver === receiver) this.#receiver = undefined;
    };
  }

  onReset(listener: (peer: Address) => void): Cancel {
    return this.#resets.on(listener);
  }

  onWritable(listener: (peer: Address) => void): Cancel {
    return this.#writables.on(listener);
  }

  onTrouble(listener: (peer: Address, reason: Trouble) => void): Cancel {
    checkValue('links.onTrouble', 'the listener', listener, is.function);
    return this.#troubles.on(({ peer, reason }) => listener(peer, reason));
  }

  events(options?: IterateOptions): AsyncIterableIterator<LinkEvent> {
    return this.#events.iterate(options);
  }

  forget(peer: string): void {
    checkValue('links.forget', 'the address', peer, is.string);
    if (this.#state !== 'open') return;
    this.#streams?.drop(peer as Address);
    this.#engine.forget(peer as Address);
  }

  progress(peer: string): LinkProgress {
    checkValue('links.progress', 'the address', peer, is.string);
    // Add up the datagrams and the two streams. A queue counts bytes as "held" until an ack "releases" them.
    const datagrams = this.#engine.peers.get(peer as Address);
    const { sender, receiver } = this.#streams?.of(peer as Address) ?? {};
    return {
      queuedBytes: (datagrams?.send.heldBytes ?? 0) + (sender?.heldBytes ?? 0),
      acknowledgedBytes: (datagrams?.send.releasedBytes ?? 0) + (sender?.releasedBytes ?? 0),
      receivedBytes: (datagrams?.receivedBytes ?? 0) + (receiver?.receivedBytes ?? 0),
      isReceiving: datagrams?.receive.isQuiet === false || receiver?.isQuiet === false,
    };
  }

  track(peer: string): () => boolean {
    if (typeof peer !== 'string') checkValue('links.track', 'the address', peer, is.string);
    // It is enough to track the last message. If the stream holds any messages, the last is among them, because the
    // peer reads a stream only after all earlier datagrams.
    const sender = this.#streams?.of(peer as Address).sender;
    const queue = sender !== undefined && sender.heldBytes > 0 ? sender : this.#engine.peers.get(peer as Address)?.send;
    if (queue === undefined) return () => false;

    // The last message is acknowledged when the total of released bytes reaches `end`. A reset empties the queue.
    const end = queue.releasedBytes + queue.heldBytes;
    return () => queue.heldBytes > 0 && queue.releasedBytes < end;
  }

  /** Sets the size of the node's group (see `Engine.expectPeers`). It is static to keep it off the public object. */
  static expectPeers(links: LinkDriver, count: number): void {
    links.#engine.expectPeers(count);
  }

  resetIfStalled(peer: string): void {
    checkValue('links.resetIfStalled', 'the address', peer, is.string);
    this.#streams?.of(peer as Address).sender?.stalls.resetIfStalled();
  }

  stats(): LinkStats {
    return this.#engine.stats();
  }

  close(): Promise<void> {
    return this.#ending.end(() => this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#state = 'closing';
    this.#receiver = undefined;
    for (const events of [this.#events, this.#resets, this.#writables, this.#troubles]) events.close();
    // Send the delayed acks now. A peer that has not received any ack assumes that nothing was delivered, and would
    // send its messages again to the next process at this address.
    for (const peer of this.#engine.peers.values()) peer.hurryAck();
    this.flush();

    if (!this.#isFlushed) {
      await new Promise<void>((resolve) => {
        const cancel = this.#clock.wakeAt(this.#clock.now() + this.#settings.closeMs, resolve);
        this.#onFlushed = () => {
          cancel();
          resolve();
        };
      });
    }

    this.#state = 'closed';
    this.#cancelTimer();
    // Forgetting a peer also sends it a reset.
    for (const peer of this.#engine.peers.keys()) this.#engine.forget(peer);
    await Promise.all([this.#transport.close(), this.#streams?.close()]);
  }

  /** Whether closing has nothing to wait for. It ignores datagrams to a peer reported as silent twice in a row. */
  get #isFlushed(): boolean {
    return this.#engine.isFlushed && this.#streams?.isFlushed !== false;
  }

  /** Creates the streams, and gives them access to the engine for their tickets and pings. */
  #openStreams(streams: Streams, random: Random, userListeners: LinkListeners): PeerStreams {
    return new PeerStreams({
      streams,
      clock: this.#clock,
      random: random.fork('streams'),
      settings: this.#settings,
      // A "ticket" is a random token that the receiver of a new stream issues. The sender returns it as its last
      // message in datagrams, which identifies the stream and marks where the stream's messages belong in the order.
      sendTicket: (to, ticket) => {
        const isQueued = this.#engine.send(to, ticket, this.#clock);
        if (!this.#isScheduled) this.#scheduleFlush();
        return isQueued;
      },
      // The ticket was the last message in the queue, so an empty queue shows that the peer has acknowledged it.
      hasTicket: (peer) => this.#engine.peers.get(peer)?.send.heldBytes === 0,
      ping: (to, onPong) => this.#engine.peers.get(to)?.ping(onPong),
      listeners: {
        ...userListeners,
        // Messages from a stream bypass the engine's event queue, which is what catches a listener's errors otherwise.
        deliver: (from, message) => {
          try {
            userListeners.deliver(from, message);
          } catch (cause) {
            this.#onListenerError(cause);
          }
        },
      },
      onFlushed: () => {
        if (this.#state === 'closing' && this.#isFlushed) this.#onFlushed();
      },
    });
  }

  /**
   * Runs after the engine has handled a datagram, a refusal or a timer. Calls the listeners, and schedules more work.
   */
  #afterInput(): void {
    const engine = this.#engine;
    if (engine.events.count > 0) engine.events.drain(this.#listeners, this.#onListenerError);
    if (engine.needsFlush && !this.#isScheduled) this.#scheduleFlush();
    this.#arm();
    if (this.#state === 'closing' && this.#isFlushed) this.#onFlushed();
  }

  #scheduleFlush(): void {
    if (this.#defer === undefined) return this.flush();
    this.#isScheduled = true;
    this.#defer(this.#runScheduledFlush);
  }

  readonly #runScheduledFlush = (): void => {
    this.#isScheduled = false;
    this.flush();
  };

  /**
   * Sets the timer for the engine's next deadline. If it is already set for an earlier time, it is left alone, because
   * this method runs again when the timer fires.
   */
  #arm(): void {
    const at = this.#engine.nextDeadline() ?? Infinity;
    if (at >= this.#armedAt || this.#state === 'closed') return;
    this.#cancelTimer();
    this.#armedAt = at;
    this.#cancelTimer = this.#clock.wakeAt(at, () => {
      this.#armedAt = Infinity;
      if (this.#state === 'closed') return;
      this.#engine.wake(this.#clock.now());
      this.#engine.flush(this.#clock.now());
      this.#afterInput();
    });
  }
}

/**
 * Wraps the user's listeners so that the streams see the engine's events first. The streams consume the messages that
 * are tickets, and a reset closes the peer's streams.
 */
function routeThroughStreams(streams: PeerStreams, userListeners: LinkListeners): LinkListeners {
  return {
    trouble: userListeners.trouble,
    deliver: (from, message) => {
      if (!streams.noteReceived(from, message)) userListeners.deliver(from, message);
    },
    reset: (peer) => {
      // If the stream has refused a message, the user is waiting for `writable`. A closed stream cannot emit that.
      const isWaiting = streams.drop(peer);
      userListeners.reset(peer);
      if (isWaiting) userListeners.writable(peer);
    },
    writable: (peer) => {
      streams.noteWritable(peer);
      userListeners.writable(peer);
    },
  };
}
