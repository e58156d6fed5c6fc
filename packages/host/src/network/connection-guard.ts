// Prevents incoming connections from using up the file descriptors of the process, which the node also needs for its
// Raft logs and its outgoing connections.
//
// The guard counts the open connections on each port of the node, and closes a new connection immediately if that port,
// or the process as a whole, is at its limit. For example, with 1,024 descriptors, 512 are reserved. All ports together
// may then have 512 connections, and a single port may have 384.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server, Socket } from 'node:net';
import type { Clock, Logger, Millis } from '@grp/core';
import type { Capacity } from '../health/capacity.ts';

/** The diagnostics channel on which Node.js reports every accepted connection, whichever package opened the port. */
const accepted = 'net.server.socket';
/** Half of the descriptors, but at most this many, are reserved for files and outgoing connections. */
const reserveMax = 1_024;
/** A single port may use at most this share of the allowed connections, so that the other ports stay reachable. */
const portShare = 0.75;
/** Refused connections are logged at most once in this interval for each port. */
const logMs = 60_000;
const wayOut = 'close unused connections, or raise the limit of open files: ulimit -n, or LimitNOFILE';

interface GuardParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The number of open connections of all nodes in this process, which share its limit of descriptors. */
const inProcess = { count: 0 };

export class ConnectionGuard {
  readonly #ports: () => Readonly<Record<string, number>>;
  readonly #reserve: number;
  /** The limit for `inProcess.count`: all descriptors minus the reserve. */
  readonly #max: number;
  /** The number of open connections on each port. */
  readonly #byPort = new Map<number, number>();
  readonly #parts: () => GuardParts;
  readonly #loggedAt = new Map<number, Millis>();
  readonly #servers = new WeakSet<Server>();
  refusedCount = 0;

  /**
   * @param descriptors the maximum number of file descriptors of the process
   * @param ports returns the node's current ports, by role
   */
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

  /** Reports the usage of the busiest port or that of the whole process, whichever is closer to its limit. */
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
    // The Raft port may also use a quarter of the reserve, so that other servers can still connect when clients have
    // reached the limit.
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

  /** Logs the connections that Node.js itself drops because the server has a lower `maxConnections` of its own. */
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
