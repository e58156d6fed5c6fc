// Limits the memory that large requests of clients occupy together, so that a burst of them cannot exhaust the heap. A
// node's HTTP API and its etcd port share one `RequestAllowance`. Large responses use it too (response-room.ts).
//
// A request is "large" if its body has more than `smallRequestBytes`. Small requests are not counted at all, so they
// pay nothing for the limit, and uploads that fill the allowance cannot hold them up. Their number is limited in other
// ways, such as by the number of connections.
//
// There are two ways to get room:
// - HTTP/1.1 can make a client wait, by not reading its socket. An `AdmittedBody` reserves room for the whole body
//   before it reads on. Reserving in pieces could fill the allowance with half-read bodies, none of which can finish.
// - gRPC calls share a socket, so one of them cannot wait. They `take` room as bytes arrive, and fail if there is none.
import { withResolvers } from '../compat.ts';
import type { Clock, Millis } from '../ports.ts';

export const smallRequestBytes = 16_384;
/** Each waiting request occupies the buffers of its socket. */
const waitingMax = 256;
/** Half of the usual timeout of a client, which leaves it time to try another node. */
const waitMsMax: Millis = 5_000;

interface Waiter {
  readonly bytes: number;
  readonly admit: () => void;
}

export class RequestAllowance {
  readonly maxBytes: number;
  #usedBytes = 0;
  /** Oldest first. */
  readonly #waiting = new Set<Waiter>();

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  /** Takes room if there is enough. A request that is larger than the whole allowance gets it when it is unused. */
  take(bytes: number): boolean {
    if (this.#usedBytes > 0 && this.#usedBytes + bytes > this.maxBytes) return false;
    this.#usedBytes += bytes;
    return true;
  }

  /** Like `take`, but waits for its turn. Resolves with false if too many requests wait, or the wait is too long. */
  async reserve(bytes: number, clock: Clock): Promise<boolean> {
    if (this.#waiting.size === 0 && this.take(bytes)) return true;
    if (this.#waiting.size >= waitingMax) return false;

    const { promise, resolve } = withResolvers<boolean>();
    const waiter = { bytes, admit: () => resolve(true) };
    this.#waiting.add(waiter);
    const cancel = clock.wakeAt(clock.now() + waitMsMax, () => {
      this.#waiting.delete(waiter);
      resolve(false);
      this.#admitWaiting();
    });
    return promise.finally(cancel);
  }

  free(bytes: number): void {
    this.#usedBytes -= bytes;
    // Admit later, so that a gRPC request can hand its room from the reader to the handler without losing it.
    if (this.#waiting.size > 0) void Promise.resolve().then(() => this.#admitWaiting());
  }

  #admitWaiting(): void {
    for (const waiter of this.#waiting) {
      if (!this.take(waiter.bytes)) return;
      this.#waiting.delete(waiter);
      waiter.admit();
    }
  }
}
