import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import type { Capacity } from './capacity.ts';

/** Node.js reports each accepted connection here, whichever package has opened the port. */
const accepted = 'net.server.socket';
/** Descriptors that accepted connections leave to files and outgoing connections: half of all, but at most this many. */
const reserveMax = 1_024;
/** One port gets at most this share, so that the others still answer. */
const portShare = 0.75;

/** All hosts of a process share its descriptors. */
const inProcess = { count: 0 };

/** Closes new connections to the ports of a node before they take the file descriptors that its logs need. */
export class ConnectionGuard {
  readonly #ports: () => Readonly<Record<string, number>>;
  readonly #reserve: number;
  readonly #max: number;
  readonly #byPort = new Map<number, number>();
  refusedCount = 0;

  /** @param ports the ports of the node, by role */
  constructor(descriptors: number, ports: () => Readonly<Record<string, number>>) {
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
    const wayOut = 'close unused connections, or raise the limit of open files: ulimit -n, or LimitNOFILE';
    const fullest = Math.max(0, ...this.#byPort.values());
    const [used, max] = fullest / portShare > inProcess.count ? [fullest, this.#portMax] : [inProcess.count, this.#max];
    return { name: 'connections', used, max, wayOut };
  }

  get #portMax(): number {
    return Math.floor(this.#max * portShare);
  }

  readonly #onAccepted = (message: unknown): void => {
    const { socket } = message as { readonly socket: Socket };
    const { localPort: port } = socket;
    const ports = this.#ports();
    if (port === undefined || socket.destroyed || !Object.values(ports).includes(port)) return;
    // The other servers get in even when clients have taken all that they may.
    const max = this.#max + (port === ports['raft'] ? this.#reserve >> 2 : 0);
    if (inProcess.count >= max || (this.#byPort.get(port) ?? 0) >= this.#portMax) {
      this.refusedCount++;
      socket.destroy();
      return;
    }
    this.#count(port, 1);
    socket.once('close', () => this.#count(port, -1));
  };

  #count(port: number, change: number): void {
    inProcess.count += change;
    this.#byPort.set(port, (this.#byPort.get(port) ?? 0) + change);
  }
}
