/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import type { RemoteInfo, Socket } from 'node:dgram';
import type { Address, BandwidthMeter, Cancel, Clock, Logger, Millis, Transport } from '@grp/core';
import { checkValue, is, warn, type Report } from '@grp/core/edge';
import { guardedListener } from './edge.ts';
import { Endpoints, type Endpoint, type Family, type Origins } from './endpoints.ts';
import { systemCode } from './errors.ts';
import type { NetworkSettings } from './options.ts';
import { makeUdp } from './bind.ts';

/** Datagrams, and reports of peers whose port is closed. */
export interface RefusingTransport extends Transport {
  /**
   * Calls the listener when a peer's host reports that nobody listens on its port. Only connected sockets receive this
   * (`connect`). Usually the peer has ended, but the report can also be forged or late, so check the peer. Only one
   * listener.
   */
  onRefused(listener: (peer: Address) => void): Cancel;
}

export interface DatagramOptions {
  /** The bound socket. */
  readonly socket: Socket;
  /** Peers with much traffic get a socket of their own, bound to this address, too, so that they see one address. */
  readonly connected: { readonly local: Endpoint; readonly clock: Clock } | undefined;
  readonly self: Address;
  readonly pathPayloadBytes?: number;
  readonly family: Family;
  readonly origins: Origins;
  readonly meter: BandwidthMeter;
  readonly logger: Logger;
  /** Gets the errors of listeners. Default: a process warning. */
  readonly report?: Report;
  readonly settings: NetworkSettings;
}

type Listener = (from: Address, payload: Uint8Array) => void;

/** What is known about a peer that may need its own socket. */
interface Traffic {
  /** Datagrams on the shared socket since `countedSince`. */
  sends: number;
  countedSince: Millis;
  /** Datagrams in both directions since the last sweep. */
  uses: number;
  socket: Socket | undefined;
  /** Set when the socket is connected. */
  outlet: Outlet | undefined;
}

// Errors of a connected socket are checked only for one of this many sends, because the check needs a callback. The
// system reports a closed port at the following send. The number is odd, so that this also works for programs that send
// in pairs.
const checkedEvery = 7;
/** The interval in which `connectedSends` are counted. A connected socket stays open with one datagram per interval. */
const countedMs = 1_000;
/** The most peers whose traffic is counted. */
const watchedMax = 4_096;

/**
 * A `Transport` over one UDP socket, with further ones for the peers with the most traffic if `connect` is set. It never
 * throws because of the network. Failed sends are counted: all on the shared socket, samples on connected ones.
 *
 * All sockets are bound to the port of the shared one. Linux passes a datagram to the socket that is connected to its
 * sender, otherwise to the shared one. Before a new socket is connected, it can receive datagrams of other peers. So each
 * socket passes on everything that it receives.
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
  #socketCount = 0;
  /** All sockets were in use since the last check, so a new peer waits for the next one. */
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
    if (typeof to !== 'string' || !(payload instanceof Uint8Array)) checkSend(to, payload);
    if (this.#closing !== undefined) return meter.drop('send.closed');
    if (payload.length > this.maxPayloadBytes) return meter.drop('send.too-long');
    const traffic = this.#traffic.get(to);
    const own = traffic?.outlet;
    const endpoint = own === undefined ? this.#endpoint(to) : undefined;
    if (own === undefined && endpoint === undefined) return;
    const { socket, afterSend, hasQueueSize } = own ?? this.#shared;
    const waitingBytes = hasQueueSize ? socket.getSendQueueSize() : 0;
    if (waitingBytes > settings.sendQueueBytesMax) return meter.drop('send.queue-full');
    try {
      const staged = (own ?? this.#shared).stage(payload, waitingBytes);
      if (endpoint !== undefined) socket.send(staged, endpoint.port, endpoint.host, afterSend);
      else if (own?.isChecked() === true) socket.send(staged, afterSend);
      else socket.send(staged);
    } catch (cause) {
      return meter.drop(`send.${systemCode(cause)}`);
    }
    meter.datagram('out', to, payload.length);
    if (traffic !== undefined) traffic.uses++;
    if (endpoint !== undefined) this.#note(to, traffic, endpoint);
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

  #endpoint(to: Address): Endpoint | undefined {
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
    // Node gives every datagram its own memory. A plain Uint8Array, because `slice` of a Buffer does not copy.
    this.#listener(from, new Uint8Array(message.buffer, message.byteOffset, message.length));
  }

  #sizeBuffers(socket: Socket): void {
    const { logger, settings } = this.#options;
    const wantedBytes = settings.socketBufferBytes;
    try {
      socket.setRecvBufferSize(wantedBytes);
      socket.setSendBufferSize(wantedBytes);
      // Linux reports twice the granted size, because it includes its own data.
      const grantedBytes = socket.getRecvBufferSize() / (process.platform === 'linux' ? 2 : 1);
      if (grantedBytes < wantedBytes) logger.log('debug', 'network.buffer-smaller', { wantedBytes, grantedBytes });
    } catch (cause) {
      logger.log('warn', 'network.buffer-refused', { wantedBytes, code: systemCode(cause) });
    }
  }

  /** Counts a use of the shared socket. After enough uses, the peer gets its own socket. */
  #note(peer: Address, known: Traffic | undefined, endpoint: Endpoint): void {
    const { connected, settings } = this.#options;
    if (connected === undefined || (known === undefined && this.#traffic.size >= watchedMax)) return;
    const now = connected.clock.now();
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

  #connect(peer: Address, traffic: Traffic, endpoint: Endpoint, local: Endpoint): void {
    const socket = makeUdp(local.family, { isShared: true });
    traffic.socket = socket;
    this.#socketCount++;
    const failed = (what: 'send' | 'receive', cause: unknown): void => {
      const code = systemCode(cause);
      this.#options.meter.drop(`${what}.${code}`);
      if (code === 'ECONNREFUSED') this.#refusedListener?.(peer);
    };
    socket.on('message', (message, origin) => {
      traffic.uses++;
      this.#receive(message, origin);
    });
    socket.on('error', (cause) => {
      failed('receive', cause);
      if (traffic.outlet === undefined) this.#disconnect(traffic); // it could not be bound or connected
    });
    socket.once('listening', () => {
      if (traffic.socket === socket) socket.connect(endpoint.port, endpoint.host);
    });
    socket.once('connect', () => {
      if (traffic.socket !== socket) return;
      this.#sizeBuffers(socket);
      traffic.outlet = new Outlet(socket, this.maxPayloadBytes, (error) => error !== null && failed('send', error));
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

  /** Closes a socket that has hardly been used since the last sweep. */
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

  #isBusy({ uses }: Traffic): boolean {
    return uses * countedMs >= this.#options.settings.connectedIdleMs;
  }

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

/** @throws GrpError ARGUMENT_INVALID */
export function checkSend(to: unknown, payload: unknown): void {
  checkValue('transport.send', 'the address', to, is.string);
  checkValue('transport.send', 'the payload', payload, is.bytes);
}

/**
 * Sends over one socket. Copies each datagram, because the caller may reuse its buffer. While nothing waits in the
 * socket, all earlier datagrams were sent, so one buffer is enough. A new buffer for each datagram would take 0.4 µs of
 * the 1.4 µs of a send.
 */
class Outlet {
  readonly socket: Socket;
  readonly afterSend: (error: Error | null) => void;
  /** Deno does not say how many bytes wait in a socket. */
  readonly hasQueueSize: boolean;
  readonly #area: Buffer;
  #view: Buffer;
  /** Sends since errors were last checked. */
  #unchecked = 0;

  /** @param datagramBytes the longest datagram */
  constructor(socket: Socket, datagramBytes: number, afterSend: (error: Error | null) => void) {
    this.socket = socket;
    this.afterSend = afterSend;
    this.hasQueueSize = typeof socket.getSendQueueSize === 'function';
    this.#area = Buffer.alloc(datagramBytes);
    this.#view = this.#area;
  }

  /** @param waitingBytes bytes that the socket has not passed to the system yet */
  stage(payload: Uint8Array, waitingBytes: number): Buffer {
    if (waitingBytes > 0 || !this.hasQueueSize) return Buffer.from(payload);
    if (this.#view.length !== payload.length) this.#view = this.#area.subarray(0, payload.length);
    this.#view.set(payload);
    return this.#view;
  }

  isChecked(): boolean {
    this.#unchecked = (this.#unchecked + 1) % checkedEvery;
    return this.#unchecked === 0;
  }
}
