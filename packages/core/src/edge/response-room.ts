// Charges a large HTTP response to a `RequestAllowance`, from before it is built until its client has read it.
import type { Clock, Millis } from '../ports.ts';
import type { RequestAllowance } from './request-allowance.ts';

/** A response of up to this size needs no room, so that it never waits. The number of connections limits their sum. */
export const smallResponseBytes = 131_072;
/** A client that reads nothing of a large response for this long is disconnected, because others need the room. */
const unreadMs: Millis = 30_000;

interface Closing {
  on(event: 'close', listener: () => void): unknown;
  off(event: 'close', listener: () => void): unknown;
}

/** The part of `http.ServerResponse` that is needed here. */
interface Response extends Closing {
  readonly closed: boolean;
  readonly req: { readonly socket: Closing & { readonly destroyed: boolean } };
  prependOnceListener(event: 'finish', listener: () => void): unknown;
  setTimeout(ms: number, listener?: () => void): unknown;
  destroy(): unknown;
}

/** Builds a response. It calls `mustFit` with the size before it allocates that much, and lets an exception pass. */
type Build<Value> = (mustFit: (bytes: number) => void) => Value;

class NoRoom extends Error {
  readonly bytes: number;

  constructor(bytes: number) {
    super('there is no room for this response');
    this.bytes = bytes;
  }
}

export class ResponseRoom {
  readonly #allowance: RequestAllowance;
  readonly #response: Response;

  constructor(allowance: RequestAllowance, response: Response) {
    this.#allowance = allowance;
    this.#response = response;
  }

  /** Takes room for a response of this size if there is enough, even ahead of those that wait. */
  take(bytes: number): boolean {
    if (bytes <= smallResponseBytes) return true;
    const charged = this.#charged(bytes);
    if (!this.#allowance.take(charged)) return false;
    this.#hold(charged);
    return true;
  }

  /**
   * Calls `build`. If there is no room, waits for it and calls `build` again, which must therefore change nothing.
   * @throws the result of `busyError` if the wait is too long
   */
  async build<Value>(build: Build<Value>, clock: Clock, busyError: () => Error): Promise<Value> {
    try {
      return build((bytes) => {
        const mustQueue = bytes > smallResponseBytes && this.#allowance.hasWaiters;
        if (mustQueue || !this.take(bytes)) throw new NoRoom(bytes);
      });
    } catch (cause) {
      if (!(cause instanceof NoRoom)) throw cause;
      const charged = this.#charged(cause.bytes);
      if (!(await this.#allowance.reserve(charged, clock))) throw busyError();
      this.#hold(charged);
      if (this.#isGone) throw busyError();
      return build(() => {});
    }
  }

  get #isGone(): boolean {
    return this.#response.closed || this.#response.req.socket.destroyed;
  }

  /** A quarter is left free, because the body of the same request may be holding it. */
  #charged(bytes: number): number {
    return Math.min(bytes, Math.floor(0.75 * this.#allowance.maxBytes));
  }

  #hold(bytes: number): void {
    const response = this.#response;
    if (this.#isGone) return this.#allowance.free(bytes);
    // Node.js 20 does not close a pipelined response when its socket closes.
    const owners = [response, response.req.socket];
    const free = (): void => {
      for (const owner of owners) owner.off('close', free);
      this.#allowance.free(bytes);
      bytes = 0; // an event that is being emitted still calls a listener that was removed
    };
    for (const owner of owners) owner.on('close', free);
    response.setTimeout(unreadMs, () => void response.destroy());
    response.prependOnceListener('finish', () => void response.setTimeout(0));
  }
}
