// The UDP `Transport` of a network, which network.ts creates.
//
// By default, all datagrams go through one socket, the "shared socket". With the setting `connect` on Linux, each busy
// peer also gets a "connected socket" of its own. Sending on a connected socket is cheaper, and only a connected socket
// learns that the peer's port is closed (`onRefused`).
//
// A peer gets a connected socket once we have sent it `connectedSends` datagrams within a second. Every
// `connectedIdleMs`, a "sweep" closes the connected sockets that averaged less than one datagram per second. There are
// at most `connectedPeersMax` of them, and all other peers stay on the shared socket.
//
// All sockets are bound to the same address and port, so peers see no difference. Linux delivers a datagram to the
// socket that is connected to its sender, or else to the shared socket. Between its bind and its connect, however, a
// new socket can receive datagrams from any peer. Every socket therefore passes on all that it receives.
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import type { RemoteInfo, Socket } from 'node:dgram';
import type { Address, BandwidthMeter, Cancel, Clock, Logger, Millis, Transport, Report } from '@grp/core';
import { checkValue, is, warn } from '@grp/core/internal';
import { guardedListener } from './edge.ts';
import { Endpoints, type Endpoint, type Family, type Origins } from './endpoints.ts';
import { systemCode } from './errors.ts';
import type { NetworkSettings } from './options.ts';
import { makeUdp } from './bind.ts';

/** A `Transport` that can also report that a peer's port is closed. */
export interface RefusingTransport extends Transport {
  /**
   * Calls the listener when a peer's host reports that nothing listens on the peer's port. Only connected sockets
   * receive these reports (see the setting `connect`). A report usually means that the peer's process has ended, but it
   * can be forged or stale, so probe the peer before you rely on it. A second call replaces the listener.
   */
  onRefused(listener: (peer: Address) => void): Cancel;
}

export interface DatagramOptions {
  /** The shared socket, already bound. */
  readonly socket: Socket;
  /** Enables connected sockets. `local` is the address of the shared socket, to which they are bound as well. */
  readonly connected: { readonly local: Endpoint; readonly clock: Clock } | undefined;
  /** The address at which peers reach this node. */
  readonly self: Address;
  /** The largest payload that every network path is expected to carry. It is only passed on to the protocols. */
  readonly pathPayloadBytes?: number;
  readonly family: Family;
  /** Converts a sender's host and port to an address, or to undefined if the allow-list excludes the host. */
  readonly origins: Origins;
  readonly meter: BandwidthMeter;
  readonly logger: Logger;
  /** Receives the errors that listeners throw. By default, they become process warnings. */
  readonly report?: Report;
  readonly settings: NetworkSettings;
}

type Listener = (from: Address, payload: Uint8Array) => void;

/** The recent traffic with one peer, and its connected socket if it has one. */
interface Traffic {
  /** Datagrams sent to the peer through the shared socket since `countedSince`. */
  sends: number;
  countedSince: Millis;
  /** Datagrams since the last sweep: all that were sent to the peer, and those received on its connected socket. */
  uses: number;
  /** The peer's socket. It is set as soon as it is created, before it is bound and connected. */
  socket: Socket | undefined;
  /** The sending side of `socket`, set once that is connected. Until then, sends use the shared socket. */
  outlet: Outlet | undefined;
}

// A send reports its error only through a callback, which costs time. On a connected socket, we therefore pass a
// callback with only one send in this many. The number is odd because the system reports a closed port on the send
// after the one that hit it. When every second send fails, an even interval could miss all of the failures.
const checkedEvery = 7;
/**
 * The window in which sends are counted towards `connectedSends`. A connected socket also needs an average of one
 * datagram per window to stay open.
 */
const countedMs = 1_000;
/** The maximum number of peers whose traffic is counted. Further peers stay on the shared socket. */
const watchedMax = 4_096;

/**
 * Sends and receives datagrams. It never throws because of the network, but counts dropped datagrams in the meter. On
 * connected sockets, only a sample of the failed sends is counted (see `checkedEvery`).
 */
export class UdpTransport implements RefusingTransport {
  readonly self: Address;
  readonly maxPayloadBytes: number;
  readonly pathPayloadBytes: number | undefined;
  readonly delivery = 'best-effort';
  readonly #options: DatagramOptions;
  readonly #endpoints = new Endpoints();
  readonly #shared: Outlet;
  readonly #traffic = new Map<Address, Traffic>();
  /** The number of connected sockets, including those that are still connecting. */
  #socketCount = 0;
  /** Set when `#makeRoom` has found all connected sockets busy. It does not search again until the next sweep. */
  #isFull = false;
  #cancelSweep: Cancel = () => {};
  #listener: Listener | undefined;
  #refusedListener: ((peer: Address) => void) | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: DatagramOptions) {
    const { socket, self, meter, settings } = options;
    this.#options = options;
    this.self = self;
    this.maxPayloadBytes = settings.datagramBytesMax;
    this.pathPayloadBytes = options.pathPayloadBytes;
    socket.on('error', (cause) => meter.drop(`receive.${systemCode(cause)}`));
    socket.on('message', (message, origin) => this.#receive(message, origin));
    this.#shared = new Outlet(socket, this.maxPayloadBytes, (error) => {
      if (error !== null) meter.drop(`send.${systemCode(error)}`);
    });
    this.#sizeBuffers(socket);
    this.#scheduleSweep();
  }

  send(to: Address, payload: Uint8Array): void {
    const { meter, settings } = this.#options;
    // This is the hot path, so run the full check only if the cheap type test fails.
    if (typeof to !== 'string' || !(payload instanceof Uint8Array)) checkSend(to, payload);
    if (this.#closing !== undefined) return meter.drop('send.closed');
    if (payload.length > this.maxPayloadBytes) return meter.drop('send.too-long');

    const traffic = this.#traffic.get(to);
    const connectedOutlet = traffic?.outlet;
    // A connected socket knows its destination. Only a send through the shared socket needs an endpoint.
    const endpoint = connectedOutlet === undefined ? this.#findEndpoint(to) : undefined;
    if (connectedOutlet === undefined && endpoint === undefined) return;

    const { socket, afterSend, hasQueueSize } = connectedOutlet ?? this.#shared;
    const waitingBytes = hasQueueSize ? socket.getSendQueueSize() : 0;
    if (waitingBytes > settings.sendQueueBytesMax) return meter.drop('send.queue-full');
    try {
      const staged = (connectedOutlet ?? this.#shared).stage(payload, waitingBytes);
      if (endpoint !== undefined) socket.send(staged, endpoint.port, endpoint.host, afterSend);
      else if (connectedOutlet?.isChecked() === true) socket.send(staged, afterSend);
      else socket.send(staged);
    } catch (cause) {
      return meter.drop(`send.${systemCode(cause)}`);
    }

    meter.datagram('out', to, payload.length);
    if (traffic !== undefined) traffic.uses++;
    if (endpoint !== undefined) this.#countSharedSend(to, traffic, endpoint);
  }

  onRefused(given: (peer: Address) => void): Cancel {
    const listener = this.#guarded('onRefused', given);
    this.#refusedListener = listener;
    return () => {
      if (this.#refusedListener === listener) this.#refusedListener = undefined;
    };
  }

  onReceive(given: Listener): Cancel {
    const listener = this.#guarded('onReceive', given);
    this.#listener = listener;
    return () => {
      if (this.#listener === listener) this.#listener = undefined;
    };
  }

  close(): Promise<void> {
    this.#closing ??= this.#release();
    return this.#closing;
  }

  /** Checks a listener, and wraps it so that its errors are reported instead of thrown into the socket's event. */
  #guarded<Args extends readonly unknown[]>(call: string, listener: (...args: Args) => void): (...args: Args) => void {
    checkValue(call, 'the listener', listener, is.function);
    return guardedListener(this.#options.report ?? warn, `The listener of ${call}`, listener);
  }

  async #release(): Promise<void> {
    this.#listener = undefined;
    this.#refusedListener = undefined;
    this.#cancelSweep();
    for (const traffic of this.#traffic.values()) this.#disconnect(traffic);
    this.#traffic.clear();
    await new Promise<void>((resolve) => this.#options.socket.close(() => resolve()));
  }

  /** Returns the endpoint for an address. If this socket cannot send there, counts a drop and returns undefined. */
  #findEndpoint(to: Address): Endpoint | undefined {
    const { meter, family } = this.#options;
    const endpoint = this.#endpoints.find(to);
    if (endpoint?.family === family) return endpoint;
    meter.drop(endpoint === undefined ? 'send.no-address' : 'send.other-family');
    return undefined;
  }

  #receive(message: Buffer, { address, port }: RemoteInfo): void {
    const { meter, origins } = this.#options;
    const from = origins.find(address, port);
    if (from === undefined) return meter.drop('receive.not-allowed');
    meter.datagram('in', from, message.length);
    if (this.#listener === undefined) return meter.drop('receive.no-listener');
    // Node.js allocates new memory for every datagram, so the listener may keep it. Pass a plain Uint8Array, because a
    // Buffer's `slice` unexpectedly shares memory instead of copying.
    this.#listener(from, new Uint8Array(message.buffer, message.byteOffset, message.length));
  }

  #sizeBuffers(socket: Socket): void {
    const { logger, settings } = this.#options;
    const wantedBytes = settings.socketBufferBytes;
    try {
      socket.setRecvBufferSize(wantedBytes);
      socket.setSendBufferSize(wantedBytes);
      // Linux reports twice the size that it granted, because it adds room for its own bookkeeping.
      const grantedBytes = socket.getRecvBufferSize() / (process.platform === 'linux' ? 2 : 1);
      if (grantedBytes < wantedBytes) logger.log('debug', 'network.buffer-smaller', { wantedBytes, grantedBytes });
    } catch (cause) {
      logger.log('warn', 'network.buffer-refused', { wantedBytes, code: systemCode(cause) });
    }
  }

  /** Counts a send through the shared socket, and gives the peer a connected socket if it has become busy enough. */
  #countSharedSend(peer: Address, known: Traffic | undefined, endpoint: Endpoint): void {
    const { connected, settings } = this.#options;
    if (connected === undefined || (known === undefined && this.#traffic.size >= watchedMax)) return;
    const now = connected.clock.now();
    // `uses` starts at 1, because `send` could not count this datagram without a record.
    const traffic = known ?? { sends: 0, countedSince: now, uses: 1, socket: undefined, outlet: undefined };
    if (known === undefined) this.#traffic.set(peer, traffic);
    if (now - traffic.countedSince > countedMs) {
      traffic.sends = 0;
      traffic.countedSince = now;
    }

    if (traffic.socket !== undefined || ++traffic.sends < settings.connectedSends) return;
    traffic.sends = 0;
    if (this.#socketCount < settings.connectedPeersMax || this.#makeRoom()) {
      this.#connect(peer, traffic, endpoint, connected.local);
    }
  }

  /** Creates the peer's socket, binds it to the shared socket's address, and then connects it to the peer. */
  #connect(peer: Address, traffic: Traffic, endpoint: Endpoint, local: Endpoint): void {
    const socket = makeUdp(local.family, { isShared: true });
    traffic.socket = socket;
    this.#socketCount++;
    const onFailure = (what: 'send' | 'receive', cause: unknown): void => {
      const code = systemCode(cause);
      this.#options.meter.drop(`${what}.${code}`);
      if (code === 'ECONNREFUSED') this.#refusedListener?.(peer);
    };
    socket.on('message', (message, origin) => {
      traffic.uses++;
      this.#receive(message, origin);
    });
    socket.on('error', (cause) => {
      onFailure('receive', cause);
      if (traffic.outlet === undefined) this.#disconnect(traffic); // it could not be bound or connected
    });

    // Binding and connecting are asynchronous, and `#disconnect` may have closed this socket in the meantime.
    socket.once('listening', () => {
      if (traffic.socket === socket) socket.connect(endpoint.port, endpoint.host);
    });
    socket.once('connect', () => {
      if (traffic.socket !== socket) return;
      this.#sizeBuffers(socket);
      traffic.outlet = new Outlet(socket, this.maxPayloadBytes, (error) => error !== null && onFailure('send', error));
    });
    socket.bind({ port: local.port, address: local.host, exclusive: true });
  }

  #disconnect(traffic: Traffic): void {
    const { socket } = traffic;
    if (socket === undefined) return;
    traffic.socket = undefined;
    traffic.outlet = undefined;
    this.#socketCount--;
    socket.close();
  }

  /** Closes one connected socket that is not busy, so that another peer can have one. Returns false if all are busy. */
  #makeRoom(): boolean {
    if (this.#isFull) return false;
    for (const traffic of this.#traffic.values()) {
      if (traffic.socket === undefined || this.#isBusy(traffic)) continue;
      this.#disconnect(traffic);
      return true;
    }
    this.#isFull = true;
    return false;
  }

  /**
   * Whether the peer has had enough traffic since the last sweep to keep its socket at the next one. With the default
   * `connectedIdleMs` of 30 seconds, that takes 30 datagrams.
   */
  #isBusy({ uses }: Traffic): boolean {
    return uses * countedMs >= this.#options.settings.connectedIdleMs;
  }

  /**
   * Every `connectedIdleMs`, closes the connected sockets that are not busy, and forgets all peers without a socket.
   */
  #scheduleSweep(): void {
    const { connected, settings } = this.#options;
    if (connected === undefined) return;
    const { clock } = connected;
    this.#cancelSweep = clock.wakeAt(clock.now() + settings.connectedIdleMs, () => {
      this.#isFull = false;
      for (const [peer, traffic] of this.#traffic) {
        if (!this.#isBusy(traffic) || traffic.socket === undefined) {
          this.#disconnect(traffic);
          this.#traffic.delete(peer);
        }
        traffic.uses = 0;
      }
      this.#scheduleSweep();
    });
  }
}

/**
 * Checks the types of the arguments of `transport.send`.
 * @throws GrpError ARGUMENT_INVALID
 */
export function checkSend(to: unknown, payload: unknown): void {
  checkValue('transport.send', 'the address', to, is.string);
  checkValue('transport.send', 'the payload', payload, is.bytes);
}

/**
 * The sending side of one socket.
 *
 * The caller may reuse its buffer as soon as `send` returns, so every datagram has to be copied. Allocating a buffer
 * for each copy would take 0.4 µs of the 1.4 µs that a send costs. We avoid that with one reusable buffer, which is
 * safe whenever the socket's send queue is empty, because the system has then taken all earlier datagrams.
 */
class Outlet {
  readonly socket: Socket;
  /** The callback for `socket.send`, which counts a failure. */
  readonly afterSend: (error: Error | null) => void;
  /** False on Deno, whose sockets don't report the size of their send queue. */
  readonly hasQueueSize: boolean;
  /** The reusable buffer. */
  readonly #buffer: Buffer;
  /** The part of `#buffer` that the previous datagram used. It is reused if the next datagram has the same length. */
  #view: Buffer;
  /** The number of sends since the last one that was checked for errors. */
  #unchecked = 0;

  /** @param datagramBytes the size of the longest datagram */
  constructor(socket: Socket, datagramBytes: number, afterSend: (error: Error | null) => void) {
    this.socket = socket;
    this.afterSend = afterSend;
    this.hasQueueSize = typeof socket.getSendQueueSize === 'function';
    this.#buffer = Buffer.alloc(datagramBytes);
    this.#view = this.#buffer;
  }

  /**
   * Returns a copy of the payload to hand to the socket.
   * @param waitingBytes the bytes that the socket has not yet passed to the system
   */
  stage(payload: Uint8Array, waitingBytes: number): Buffer {
    if (waitingBytes > 0 || !this.hasQueueSize) return Buffer.from(payload);
    if (this.#view.length !== payload.length) this.#view = this.#buffer.subarray(0, payload.length);
    this.#view.set(payload);
    return this.#view;
  }

  /** Counts a send, and returns true if it is the one in `checkedEvery` that should be checked for errors. */
  isChecked(): boolean {
    this.#unchecked = (this.#unchecked + 1) % checkedEvery;
    return this.#unchecked === 0;
  }
}
