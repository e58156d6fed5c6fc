import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server, Socket } from 'node:net';
import type { Clock, Logger, Millis } from '@grp/core';
import type { Capacity } from '../health/capacity.ts';

/** Node.js reports each accepted connection here, whichever package has opened the port. */
const accepted = 'net.server.socket';
/** Descriptors that accepted connections leave to files and outgoing connections: half of all, but at most this many. */
const reserveMax = 1_024;
/** One port gets at most this share, so that the others still respond. */
const portShare = 0.75;
/** The log reports closed connections once in this time for each port. */
const logMs = 60_000;
const wayOut = 'close unused connections, or raise the limit of open files: ulimit -n, or LimitNOFILE';

interface GuardParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** All hosts of a process share its descriptors. */
const inProcess = { count: 0 };

/** Closes new connections to the ports of a node before they take the file descriptors that its logs need. */
export class ConnectionGuard {
  readonly #ports: () => Readonly<Record<string, number>>;
  readonly #reserve: number;
  readonly #max: number;
  readonly #byPort = new Map<number, number>();
  readonly #parts: () => GuardParts;
  readonly #loggedAt = new Map<number, Millis>();
  readonly #servers = new WeakSet<Server>();
  refusedCount = 0;

  /** @param ports the ports of the node, by role */
  constructor(descriptors: number, ports: () => Readonly<Record<string, number>>, parts: () => GuardParts) {
    this.#parts = parts;
    this.#ports = ports;
    this.#reserve = Math.min(reserveMax, descriptors >> 1);
    this.#max = descriptors - this.#reserve;
  }

  start(): void {
    subscribe(accepted, this.#onAccepted);
  }

  stop(): void {
    unsubscribe(accepted, this.#onAccepted);
  }

  /** The fullest port, or all together if they are nearer to their limit. */
  capacity(): Capacity {
    const fullest = Math.max(0, ...this.#byPort.values());
    const [used, max] = fullest / portShare > inProcess.count ? [fullest, this.#portMax] : [inProcess.count, this.#max];
    return { name: 'connections', used, max, wayOut };
  }

  get #portMax(): number {
    return Math.floor(this.#max * portShare);
  }

  readonly #onAccepted = (message: unknown): void => {
    const { socket } = message as { readonly socket: Socket & { readonly server?: Server } };
    const { localPort: port } = socket;
    const ports = this.#ports();
    if (port === undefined || socket.destroyed || !Object.values(ports).includes(port)) return;
    if (socket.server !== undefined) this.#watch(socket.server, port);
    // The other servers get in even when clients have taken all that they may.
    const max = this.#max + (port === ports['raft'] ? this.#reserve >> 2 : 0);
    if (inProcess.count >= max || (this.#byPort.get(port) ?? 0) >= this.#portMax) {
      this.refusedCount++;
      this.#log(port, `it is at its limit for connections; ${wayOut}`);
      socket.destroy();
      return;
    }
    this.#count(port, 1);
    socket.once('close', () => this.#count(port, -1));
  };

  /** A port may have a lower limit of its own, at which Node.js closes connections. */
  #watch(server: Server, port: number): void {
    if (this.#servers.has(server)) return;
    this.#servers.add(server);
    server.on('drop', () => this.#log(port, `this port takes ${server.maxConnections} connections; close unused ones`));
  }

  #log(port: number, reason: string): void {
    const { clock, logger } = this.#parts();
    if (clock.now() < (this.#loggedAt.get(port) ?? -Infinity) + logMs) return;
    this.#loggedAt.set(port, clock.now());
    logger.log('warn', 'node.connections-refused', { port, reason });
  }

  #count(port: number, change: number): void {
    inProcess.count += change;
    this.#byPort.set(port, (this.#byPort.get(port) ?? 0) + change);
  }
}
