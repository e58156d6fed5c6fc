// One HTTP/2 stream, which carries a request and its response.
//
// A stream sits between two parties. Its owner (../call.ts or ../http-exchange.ts) receives the request through
// `StreamHandlers`, and responds with `respond`, `write` and `end`. Its connection (connection.ts) is the `StreamHost`,
// which turns the response into frames.
//
// Response data that cannot be sent immediately, because of flow control or a full socket, waits in the stream
// (waiting-data.ts). The stream is reset if the client's `MemoryShare` has no room for it. Flow control uses "windows":
// a window is the number of data bytes that the receiver still permits.
import { errorCodes } from './frames.ts';
import type { Headers } from './headers.ts';
import type { MemoryShare } from './memory.ts';
import { WaitingData } from './waiting-data.ts';

/** The callbacks through which a stream's owner receives its events. */
export interface StreamHandlers {
  /**
   * Delivers request data. It is a view into a larger buffer, so copy whatever you keep. Returns the number of bytes
   * consumed. The rest is delivered again after other clients have been served.
   */
  onData(bytes: Buffer): number;
  /** The request is complete. */
  onEnd(): void;
  /** The stream was reset by either side, or its connection has closed. No event follows this one. */
  onCancel(): void;
  /** All waiting data has been sent, after a `write` that returned false. */
  onDrain(): void;
}

/** What a stream needs from its connection. */
export interface StreamHost {
  /** Sends as much waiting data as flow control and the socket allow, and calls `stream.drained` if none is left. */
  pump(stream: Http2Stream): void;
  /** Sends a header block: the response's headers or, with `isLast`, the trailers that end the stream. */
  headers(stream: Http2Stream, block: Uint8Array, isLast: boolean): void;
  /** Sends RST_STREAM with this error code, ends the stream and calls its `onCancel`. */
  reset(stream: Http2Stream, code: number): void;
  /** Sends `parts` immediately as one DATA frame if that is possible. Otherwise sends nothing and returns false. */
  tryWrite(stream: Http2Stream, parts: readonly Uint8Array[], length: number): boolean;
  /** The client's memory budget, to which waiting data is charged. */
  readonly memory: MemoryShare;
}

/**
 * - `open`: the owner may write. `end` closes the stream.
 * - `blocked`: a `write` has left data waiting. When that is sent, the stream is open again, and calls `onDrain`.
 * - `ending`: `end` was called while data was waiting. The trailers follow that data, and close the stream.
 * - `closed`: the response is complete, the stream was reset, or its connection has closed.
 */
type Phase = 'open' | 'blocked' | 'ending' | 'closed';

/** Pass this to `end` to finish a response without trailers. `respond` must have been called before. */
export const noTrailers: Uint8Array = new Uint8Array(0);

const noHeaders: Headers = new Map();

/** One request and its response. */
export class Http2Stream {
  readonly id: number;
  /** The request's headers. `end` discards them if the response still has waiting data. */
  headers: Headers;
  readonly #host: StreamHost;
  handlers: StreamHandlers | undefined;
  /**
   * The stream's send window, relative to the initial window in the client's settings: the bytes granted by window
   * updates minus the bytes sent. It can be negative. Being relative, it needs no adjustment when the setting changes.
   */
  window = 0;
  /** Whether the stream is in the connection's queue of streams that have data to send. */
  isQueued = false;
  /** The bytes of data received since the server last replenished this stream's receive window. */
  received = 0;
  /**
   * How many more bytes the request must have according to its `content-length`, or undefined without that header. An
   * invalid header gives -1, which no request can satisfy.
   */
  #missingBytes: number | undefined;
  /** Whether the whole request has arrived. */
  isClientDone = false;
  #phase: Phase = 'open';
  /** Created on demand, because thousands of calls may be open. */
  #waiting: WaitingData | undefined;
  /** What to send at the end of the phase `ending`. */
  #trailers = noTrailers;
  readonly #headerBytes: number;

  /** @param headerBytes the memory that the connection has already charged for the headers, and that `close` frees */
  constructor(id: number, headers: Headers, headerBytes: number, host: StreamHost) {
    this.id = id;
    this.headers = headers;
    this.#headerBytes = headerBytes;
    const length = headers.get('content-length');
    if (length !== undefined) this.#missingBytes = /^\d+$/.test(length) ? Number(length) : -1;
    this.#host = host;
  }

  get isOver(): boolean {
    return this.#phase === 'closed';
  }

  get hasWaiting(): boolean {
    return this.#waiting !== undefined && !this.#waiting.isEmpty;
  }

  /** Counts `bytes` more of the request's body. Returns false if the total exceeds `content-length`. */
  countBody(bytes: number): boolean {
    if (this.#missingBytes === undefined) return true;
    this.#missingBytes -= bytes;
    return this.#missingBytes >= 0;
  }

  /** Whether the body so far has exactly the length in `content-length`, or there is no such header. */
  get matchesContentLength(): boolean {
    return this.#missingBytes === undefined || this.#missingBytes === 0;
  }

  /** Sends the response's headers, which must already be HPACK-encoded. */
  respond(block: Uint8Array): void {
    if (!this.isOver) this.#host.headers(this, block, /* isLast */ false);
  }

  /**
   * Sends response data, or queues it. The parts may be kept without copying, so the caller must not modify them.
   *
   * Returns false if data is waiting, in which case the caller should wait for `onDrain`. Also returns false if the
   * stream has ended, or was just reset because the client's memory budget is exhausted. No `onDrain` follows then.
   */
  write(parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return false;
    let length = 0;
    for (const part of parts) length += part.length;
    if (!this.hasWaiting && this.#host.tryWrite(this, parts, length)) return true;

    this.#waiting ??= new WaitingData(this.#host.memory);
    if (!this.#waiting.add(parts, length)) {
      this.#host.reset(this, errorCodes.enhanceYourCalm);
      return false;
    }
    this.#host.pump(this);
    if (this.#phase === 'open' && this.hasWaiting) this.#phase = 'blocked';
    return !this.hasWaiting;
  }

  /** Ends the response with these trailers, after any waiting data. */
  end(trailers: Uint8Array): void {
    if (this.isOver) return;
    if (!this.hasWaiting) return this.#host.headers(this, trailers, /* isLast */ true);
    this.#phase = 'ending';
    this.#trailers = trailers;
    // Thousands of finished responses may be waiting for a slow client, so release everything except their data.
    this.handlers = undefined;
    this.headers = noHeaders;
  }

  /** Resets the stream, which tells the client that the response is incomplete. */
  abort(): void {
    this.#host.reset(this, errorCodes.internal);
  }

  /** Removes and returns up to `bytesMax` of waiting data, which the connection sends as one DATA frame. */
  takeWaiting(bytesMax: number): readonly Uint8Array[] {
    const parts = this.#waiting?.take(bytesMax) ?? [];
    if (!this.hasWaiting) this.#waiting = undefined;
    return parts;
  }

  /** Counts one check, and returns true if the waiting data has made no progress for more than `checksMax` checks. */
  checkStuck(checksMax: number): boolean {
    return this.#waiting?.isEmpty === false && this.#waiting.countCheck() > checksMax;
  }

  /** Called by the connection when no more data is waiting. */
  drained(): void {
    if (this.#phase === 'ending') this.#host.headers(this, this.#trailers, /* isLast */ true);
    else if (this.#phase === 'blocked') {
      this.#phase = 'open';
      this.handlers?.onDrain();
    }
  }

  /** Called once by the connection, when the stream has ended for any reason. Frees the stream's memory. */
  close(): void {
    this.#phase = 'closed';
    this.#waiting?.discard();
    this.#waiting = undefined;
    this.#host.memory.free(this.#headerBytes);
  }
}
