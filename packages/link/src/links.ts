import {
  causeText,
  Events,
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
} from '@grp/core/edge';
import { linkConfig, type LinkSettings } from './config.ts';
import { Engine, type EngineOptions, type LinkStats } from './engine.ts';
import type { LinkListeners, Trouble } from './event-queue.ts';
import { frameBytesOf, type SendSettings } from './send-window.ts';
import { PeerStreams } from './streams.ts';

/** A transport that reports when no process listens on a peer's port, as connected sockets of transport-udp do. */
export interface RefusingTransport extends Transport {
  onRefused(listener: (peer: Address) => void): Cancel;
}

/** What links run on. */
export interface LinksOptions {
  /** Carries the datagrams and is closed with the links. It must copy what it sends. */
  readonly transport: Transport | RefusingTransport;
  /**
   * On the port of the transport, and closed with the links. With them, peers that get many messages get them over TCP,
   * which needs a fraction of the CPU time. Peers without streams, or behind a firewall, get datagrams.
   */
  readonly streams?: Streams | undefined;
  /** Default: the system's. */
  readonly clock?: Clock;
  /** Makes the session ids. An attacker who can predict them can forge packets. Default: the system's. */
  readonly random?: Random;
  readonly logger?: Logger;
  /**
   * Calls back at the end of this turn of the event loop (`setImmediate` in Node), so that all messages of a turn share
   * datagrams. Default: each message is sent at once, in its own datagram.
   */
  readonly defer?: (callback: () => void) => void;
  readonly config?: Partial<LinkSettings>;
  /** Gets the errors of listeners. Default: a process warning. */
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
  keys: secret(is.such('left out (use sealTransport, or openLinks)', () => false)),
};

/** An event of links. `Links` describes them. */
export type LinkEvent =
  | { readonly type: 'message'; readonly from: Address; readonly message: Uint8Array }
  | { readonly type: 'reset'; readonly peer: Address }
  | { readonly type: 'writable'; readonly peer: Address }
  | { readonly type: 'trouble'; readonly peer: Address; readonly reason: Trouble };

const eventNames: readonly LinkEvent['type'][] = ['message', 'reset', 'writable', 'trouble'];

/**
 * How far the messages to and from one peer have come. The counts include headers, but no acks, keepalives or repeated
 * packets. They can fall after a reset or `forget`, so only a rise is progress.
 */
export interface LinkProgress {
  /** Accepted by `send`, and not yet acknowledged. */
  readonly queuedBytes: number;
  /** Acknowledged by the peer's process. The kernel of a frozen process acknowledges nothing here. */
  readonly acknowledgedBytes: number;
  /** Includes the parts of unfinished messages. */
  readonly receivedBytes: number;
  /** A message of the peer has arrived in part, or waits for an earlier one. */
  readonly isReceiving: boolean;
}

/** Sends messages to any peer, in order and exactly once, until the peer restarts. */
export interface Links extends FifoTransport {
  /** A message of at most this size travels in one datagram. */
  readonly frameBytes: number;
  /** `send` copies the message, and nobody else uses the bytes of a received one: the user may free the memory of both. */
  readonly copies?: boolean;
  /** False: the queue to this peer is full and nothing was queued; `onWritable` tells when there is room. */
  send(to: string, message: Uint8Array): boolean;
  /** Sends at once what would be sent at the end of this turn. */
  flush(): void;
  /** There is room again, after `send` returned false. */
  onWritable(listener: (peer: Address) => void): Cancel;
  /** The peer's port was refused, or it has not acknowledged messages for some time. It may still be alive. */
  onTrouble(listener: (peer: Address, reason: Trouble) => void): Cancel;
  /** Drops everything kept for a peer; a later message begins a new session. */
  forget(peer: string): void;
  /** Tells a slow peer from a silent one. */
  progress?(peer: string): LinkProgress;
  /**
   * Follows the messages that were sent to this peer so far. The function returns true while one of them is under way:
   * until the peer has acknowledged them, or a reset or `forget` has dropped them. Later messages do not count.
   */
  track?(peer: string): () => boolean;
  /**
   * Call it from `onTrouble` if you can repeat what a reset drops. If the peer's stream has stalled while datagrams pass,
   * the link is then reset early, and continues with datagrams.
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
  #receiver: { readonly listener: (from: Address, message: Uint8Array) => unknown } | undefined;
  /** For `on` and `events`. The others are apart, so that a message needs no object without such a listener. */
  readonly #events: Events<LinkEvent>;
  readonly #resets: Events<Address>;
  readonly #writables: Events<Address>;
  readonly #problems: Events<{ readonly peer: Address; readonly reason: Trouble }>;
  readonly #onListenerError: (cause: unknown) => void;
  /** For events of the engine, which concern the streams of a peer, too. */
  readonly #listeners: LinkListeners;
  #state: 'open' | 'closing' | 'closed' = 'open';
  #onFlushed: () => void = () => {};
  #isScheduled = false;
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
    this.#problems = new Events(this.#onListenerError);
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
    const user: LinkListeners = {
      deliver: (from, message) => {
        if (this.#events.listenerCount > 0) this.#events.emit({ type: 'message', from, message });
        const result = this.#receiver?.listener(from, message);
        if (isThenable(result)) result.then(undefined, this.#onListenerError);
      },
      reset: (peer) => this.#resets.emit(peer),
      writable: (peer) => this.#writables.emit(peer),
      trouble: (peer, reason) => this.#problems.emit({ peer, reason }),
    };
    this.onReset((peer) => this.#events.emit({ type: 'reset', peer }));
    this.onWritable((peer) => this.#events.emit({ type: 'writable', peer }));
    this.onTrouble((peer, reason) => this.#events.emit({ type: 'trouble', peer, reason }));
    const streams = options.streams && this.#openStreams(options.streams, random, user);
    this.#streams = streams;
    this.#listeners = streams === undefined ? user : alsoFor(streams, user);
    transport.onReceive((from, packet) => {
      if (this.#state === 'closed') return;
      this.#engine.receive(from, packet, clock.now());
      this.#settle();
    });
    if ('onRefused' in transport) {
      transport.onRefused((peer) => {
        this.#engine.refused(peer, clock.now());
        this.#settle();
      });
    }
  }

  send(to: string, message: Uint8Array): boolean {
    if (typeof to !== 'string') checkValue('links.send', 'the address', to, is.string);
    if (!(message instanceof Uint8Array)) checkValue('links.send', 'the message', message, is.bytes);
    if (this.#state !== 'open') return false;
    const peer = to as Address;
    // The engine refuses and counts a message that is too long.
    const isStreamed = message.length > this.maxPayloadBytes ? undefined : this.#streams?.send(peer, message);
    const isQueued = isStreamed ?? this.#engine.send(peer, message, this.#clock);
    if ((isStreamed === true || this.#engine.needsFlush) && !this.#isScheduled) this.#schedule();
    if (isStreamed === undefined && isQueued) this.#streams?.noteSent(peer, message.length);
    return isQueued;
  }

  flush(): void {
    if (this.#state === 'closed') return;
    this.#engine.flush(this.#clock.now());
    this.#streams?.flush();
    this.#arm();
  }

  /** A new listener replaces the old one; after that, `cancel` of the old one has no effect. */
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
    return this.#problems.on(({ peer, reason }) => listener(peer, reason));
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
    const known = this.#engine.peers.get(peer as Address);
    const { sender, receiver } = this.#streams?.of(peer as Address) ?? {};
    return {
      queuedBytes: (known?.send.heldBytes ?? 0) + (sender?.heldBytes ?? 0),
      acknowledgedBytes: (known?.send.releasedBytes ?? 0) + (sender?.releasedBytes ?? 0),
      receivedBytes: (known?.receivedBytes ?? 0) + (receiver?.receivedBytes ?? 0),
      isReceiving: known?.receive.isQuiet === false || receiver?.isQuiet === false,
    };
  }

  track(peer: string): () => boolean {
    if (typeof peer !== 'string') checkValue('links.track', 'the address', peer, is.string);
    // A peer reads a stream only after all datagrams, so the last message is in the stream if any is.
    const sender = this.#streams?.of(peer as Address).sender;
    const queue = sender !== undefined && sender.heldBytes > 0 ? sender : this.#engine.peers.get(peer as Address)?.send;
    if (queue === undefined) return () => false;

    const end = queue.releasedBytes + queue.heldBytes;
    return () => queue.heldBytes > 0 && queue.releasedBytes < end;
  }

  /** For a member of a large group that has sessions with only a few of the others. Static, because it is not public. */
  static expectPeers(links: LinkDriver, count: number): void {
    links.#engine.expectPeers(count);
  }

  resetIfStalled(peer: string): void {
    checkValue('links.resetIfStalled', 'the address', peer, is.string);
    this.#streams?.of(peer as Address).sender?.resetIfStalled();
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
    for (const events of [this.#events, this.#resets, this.#writables, this.#problems]) events.close();
    // A peer that has got no ack at all would send its messages again to the next process at this address.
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
    for (const peer of this.#engine.peers.keys()) this.#engine.forget(peer); // also tells the peer
    await Promise.all([this.#transport.close(), this.#streams?.close()]);
  }

  get #isFlushed(): boolean {
    return this.#engine.isFlushed && this.#streams?.isFlushed !== false;
  }

  #openStreams(streams: Streams, random: Random, user: LinkListeners): PeerStreams {
    return new PeerStreams({
      streams,
      clock: this.#clock,
      random: random.fork('streams'),
      settings: this.#settings,
      sendTicket: (to, ticket) => {
        const isQueued = this.#engine.send(to, ticket, this.#clock);
        if (!this.#isScheduled) this.#schedule();
        return isQueued;
      },
      hasTicket: (peer) => this.#engine.peers.get(peer)?.send.heldBytes === 0,
      ping: (to, onPong) => this.#engine.peers.get(to)?.ping(onPong),
      listeners: {
        ...user,
        deliver: (from, message) => {
          try {
            user.deliver(from, message);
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

  /** Runs after every event: calls the listeners, and sends or schedules what is to be sent. */
  #settle(): void {
    const engine = this.#engine;
    if (engine.events.count > 0) engine.events.drain(this.#listeners, this.#onListenerError);
    if (engine.needsFlush && !this.#isScheduled) this.#schedule();
    this.#arm();
    if (this.#state === 'closing' && this.#isFlushed) this.#onFlushed();
  }

  #schedule(): void {
    if (this.#defer === undefined) return this.flush();
    this.#isScheduled = true;
    this.#defer(this.#flushScheduled);
  }

  readonly #flushScheduled = (): void => {
    this.#isScheduled = false;
    this.flush();
  };

  #arm(): void {
    const at = this.#engine.nextDeadline() ?? Infinity;
    if (at >= this.#armedAt || this.#state === 'closed') return; // a timer that fires too early checks again
    this.#cancelTimer();
    this.#armedAt = at;
    this.#cancelTimer = this.#clock.wakeAt(at, () => {
      this.#armedAt = Infinity;
      if (this.#state === 'closed') return;
      this.#engine.wake(this.#clock.now());
      this.#engine.flush(this.#clock.now());
      this.#settle();
    });
  }
}

function alsoFor(streams: PeerStreams, user: LinkListeners): LinkListeners {
  return {
    trouble: user.trouble,
    deliver: (from, message) => {
      if (!streams.noteReceived(from, message)) user.deliver(from, message);
    },
    reset: (peer) => {
      const isWaiting = streams.drop(peer);
      user.reset(peer);
      if (isWaiting) user.writable(peer);
    },
    writable: (peer) => {
      streams.noteWritable(peer);
      user.writable(peer);
    },
  };
}
