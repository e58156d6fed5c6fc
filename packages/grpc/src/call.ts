// Implements one gRPC call on top of one HTTP/2 stream. server.ts creates a `GrpcCall` for each request, and passes it
// to the application's method, which returns the `CallHandlers` that receive the call's events.
//
//   client: HEADERS (POST /package.Service/Method), messages, end of stream
//   server: HEADERS (status 200), messages, trailers (grpc-status)
//
// On the wire, each message has a 5-byte prefix, and may span several DATA frames or share one with other messages.
// `MessageReader` reassembles the messages. `serveUnary` covers the common case of one request and one response.
//
// Two budgets keep one client from starving the others. Buffered bytes are charged to the connection's `MemoryShare`,
// and the call fails if that is exhausted. CPU time is handed out in short "turns" (see `Turns` in turns.ts), and a
// client whose turn is over must wait for its next one.
import { smallRequestBytes } from '@grp/core/internal';
import { literalHeader, type Headers } from './http2/headers.ts';
import type { MemoryShare } from './http2/memory.ts';
import type { Http2Stream, StreamHandlers } from './http2/stream.ts';
import { StatusError, status, trailersOf, type GrpcStatus } from './status.ts';
import { UploadCharge, type Uploads } from './upload-charge.ts';
import { constants } from 'node:buffer';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, inflate } from 'node:zlib';

/** The callbacks through which a method receives the events of a call. */
export interface CallHandlers {
  /** Receives a request message. It is a view into a larger read buffer, so copy it if you want to keep it. */
  onMessage(message: Buffer): void;
  /** Called when the client has sent its last message. */
  onEnd?(): void;
  /** Called when the call is over, whether it completed, failed or was cancelled. This is always the last event. */
  onClose?(): void;
  /** Called when you can resume sending, after `send` has returned false. */
  onDrain?(): void;
}

/**
 * The response headers, encoded with HPACK (RFC 7541). 0x88 is entry 8 of the static table, `:status: 200`. 0x0f 0x10
 * starts a literal with the name of entry 31, `content-type`. `subarray(2)` keeps only the encoded value.
 */
const responseHead = Buffer.concat([
  Buffer.from([0x88, 0x0f, 0x10]),
  literalHeader('', 'application/grpc').subarray(2),
]);
const okStatus = { code: status.OK, details: '' };
const grpcType = /^application\/grpc(?:[+;]|$)/;
const notAllowed = literalHeader(':status', '405');
const unsupportedType = literalHeader(':status', '415');

/** Whether a request has the content type of gRPC. */
export function hasGrpcType(headers: Headers): boolean {
  return grpcType.test(headers.get('content-type') ?? '');
}

/** What a call needs from its connection. */
export interface CallOptions {
  /** The client's IP address. */
  readonly peer: string;
  /** Whether the client has proved to the node's listener that it has the cluster key. */
  readonly isKeyHolder?: boolean;
  /** The maximum size of a request message, both before and after decompression. */
  readonly requestBytesMax: number;
  /** The connection's share of the server's memory. `take` charges bytes to it, and `free` refunds them. */
  readonly memory: MemoryShare;
  readonly uploads?: Uploads | undefined;
  /**
   * Runs `unpack` after the connection's earlier decompressions have finished, so that only one runs at a time. Despite
   * the name, this is unrelated to the turns in which CPU time is shared.
   */
  readonly inTurn: (unpack: () => Promise<Buffer>) => Promise<Buffer>;
  /** Runs `work` immediately if the client has time left in its turn, and otherwise in a later turn. */
  readonly later: (work: () => void) => void;
  /** Whether the connection has used up its turn, so that its remaining messages must wait. */
  readonly isLate: () => boolean;
  /** The application's function that converts an error to the status for the client. */
  readonly errorOf: (cause: unknown, path: string, peer?: string) => GrpcStatus;
}

/** The reader of each call that has received a message in several pieces. */
const unfinishedReaders = new WeakMap<GrpcCall, MessageReader>();
/** The server checks every 10 s, so this is a minute. */
const stalledChecksMax = 6;

/** Counts one check, and fails the call if its client has long stopped in the middle of a message. */
export function endIfStalled(call: GrpcCall): void {
  const reader = unfinishedReaders.get(call);
  if (reader?.isIncomplete !== true || ++reader.stalledChecks <= stalledChecksMax) return;
  call.fail(refusal(status.DEADLINE_EXCEEDED, 'the rest of the request has not arrived'));
}

/**
 * The server's side of one gRPC call. A method responds with `send`, and finishes with `end` or `fail`. The server
 * itself calls `serve` and the `on…` methods.
 */
export class GrpcCall implements StreamHandlers {
  readonly #stream: Http2Stream;
  readonly #messages: MessageReader;
  readonly #options: CallOptions;
  #handlers: CallHandlers | undefined;
  /**
   * The tail of the queue of events that are waiting for a decompression. It is undefined while the queue is empty, and
   * uncompressed messages are then delivered synchronously.
   */
  #backlog: Promise<void> | undefined;
  #hasSentHeaders = false;
  /** Whether the call has ended. */
  isOver = false;

  constructor(stream: Http2Stream, options: CallOptions) {
    this.#stream = stream;
    this.#options = options;
    this.#messages = new MessageReader(options, stream);
  }

  /** The client's IP address. */
  get peer(): string {
    return this.#options.peer;
  }

  /** Whether the client has proved to the node's listener that it has the cluster key. */
  get isKeyHolder(): boolean {
    return this.#options.isKeyHolder === true;
  }

  /** The method that was called, as `/package.Service/Method`. */
  get path(): string {
    return this.#stream.headers.get(':path') ?? '';
  }

  /** The request's headers. */
  get metadata(): Headers {
    return this.#stream.headers;
  }

  /**
   * Checks that the request is a gRPC call, and then runs `begin`. If `begin` throws, the call fails with its error.
   */
  serve(begin: (call: GrpcCall) => CallHandlers): void {
    // Accepting only gRPC's content type keeps web pages from calling methods. Browsers let a page send some other
    // types to any server without a CORS preflight.
    const isPost = this.metadata.get(':method') === 'POST';
    if (!isPost || !hasGrpcType(this.metadata)) {
      this.isOver = true;
      return this.#stream.end(isPost ? unsupportedType : notAllowed);
    }
    try {
      this.#handlers = begin(this);
      // If `begin` has already ended the call, there were no handlers to notify at the time, so call `onClose` now.
      if (this.isOver) this.#close();
    } catch (cause) {
      this.fail(cause);
    }
  }

  /**
   * Sends one message, which is the concatenation of `parts`. Don't modify the parts afterwards. Returns false if the
   * call has ended, or if the client is reading too slowly, in which case you should wait for `onDrain`.
   */
  send(...parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return false;
    let length = 0;
    for (const part of parts) length += part.length;
    const isSmall = length <= smallResponseBytes;
    const head = Buffer.allocUnsafe(messageHeadBytes + (isSmall ? length : 0));
    head[0] = 0; // not compressed
    head.writeUInt32BE(length, 1);
    this.#sendHeadersOnce();
    if (!isSmall) return this.#stream.write([head, ...parts]);

    let at = messageHeadBytes;
    for (const part of parts) {
      head.set(part, at);
      at += part.length;
    }
    return this.#stream.write([head]);
  }

  /** Ends the call with a status (OK by default), which the client receives after all messages sent so far. */
  end(ended: GrpcStatus = okStatus): void {
    if (this.isOver) return;
    this.#sendHeadersOnce();
    this.#stream.end(trailersOf(ended));
    this.#close();
  }

  /** Ends the call with an error. A `StatusError` supplies its own status, and `errorOf` converts any other error. */
  fail(cause: unknown): void {
    if (!this.isOver) {
      this.end(cause instanceof StatusError ? cause.status : this.#options.errorOf(cause, this.path, this.peer));
    }
  }

  /** Builds the response with `make` when it is this client's turn, sends it, and ends the call. */
  respondLater(make: LateResponse): void {
    const { later, memory } = this.#options;
    const mustFit = (bytes: number): void => {
      if (bytes > alwaysFitsBytes && !memory.has(bytes)) throw refusal(status.RESOURCE_EXHAUSTED, noResponseMemoryText);
    };
    later(() => {
      if (this.isOver) return;
      try {
        this.send(...make(mustFit));
        this.end();
      } catch (cause) {
        this.fail(cause);
      }
    });
  }

  /**
   * Receives request data, and delivers the complete messages in it. Returns how many bytes were consumed. The
   * connection offers the rest again in its next turn.
   */
  onData(bytes: Buffer): number {
    let taken = bytes.length;
    if (this.isOver) return taken;
    try {
      taken = this.#messages.push(bytes, (message, isCompressed) => {
        if (isCompressed || this.#backlog !== undefined) this.#deliverLater(message, isCompressed);
        else if (!this.isOver) this.#handlers?.onMessage(message);
      });
    } catch (cause) {
      this.fail(cause);
    }
    if (this.#messages.isIncomplete) unfinishedReaders.set(this, this.#messages);
    if (!this.isOver) return taken;
    // The call has ended meanwhile. Free whatever the reader has buffered since, and discard the remaining bytes.
    this.#messages.discard();
    return bytes.length;
  }

  /** Called when the request is complete. The handlers learn of it only after all queued messages. */
  onEnd(): void {
    const end = (): void => {
      if (this.#messages.isIncomplete) this.fail(refusal(status.INTERNAL, 'the request ends inside a message'));
      else this.#notify('onEnd');
    };
    if (this.#backlog === undefined) end();
    else this.#enqueue(async () => end());
  }

  onCancel(): void {
    if (this.isOver) return;
    this.#close();
  }

  onDrain(): void {
    this.#notify('onDrain');
  }

  #notify(event: 'onEnd' | 'onDrain'): void {
    try {
      if (!this.isOver) this.#handlers?.[event]?.();
    } catch (cause) {
      this.fail(cause);
    }
  }

  /**
   * Queues a message for asynchronous delivery. Decompression is slow, so other clients get to run before each message.
   * Uncompressed messages that arrive in the meantime are queued too, which preserves the order.
   */
  #deliverLater(message: Buffer, isCompressed: boolean): void {
    const { memory, inTurn, requestBytesMax } = this.#options;
    const size = message.length + partBytes;
    if (this.isOver) return;
    if (!memory.take(size)) throw noMemory();
    const copy = Buffer.from(message);
    const unpack = async (): Promise<Buffer> =>
      this.isOver ? copy : decompressed(copy, this.metadata.get('grpc-encoding'), requestBytesMax);
    this.#enqueue(async () => {
      try {
        const whole = isCompressed ? await inTurn(unpack) : await setImmediate(copy);
        if (!this.isOver) this.#handlers?.onMessage(whole);
      } finally {
        memory.free(size);
      }
    });
  }

  /** Runs `act` after everything that is already in the backlog. If it throws, the call fails. */
  #enqueue(act: () => Promise<void>): void {
    const last = (this.#backlog ?? Promise.resolve())
      .then(act)
      .catch((cause: unknown) => this.fail(cause))
      .then(() => {
        if (this.#backlog === last) this.#backlog = undefined;
      });
    this.#backlog = last;
  }

  #sendHeadersOnce(): void {
    if (this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.#stream.respond(responseHead);
  }

  #close(): void {
    this.isOver = true;
    this.#messages.discard();
    try {
      this.#handlers?.onClose?.();
    } catch (cause) {
      // It is too late to send a status, but `errorOf` still lets the application see the error.
      this.#options.errorOf(cause, this.path, this.peer);
    }
  }
}

/** The size of a message's prefix: one byte that says whether it is compressed, and its length in four bytes. */
const messageHeadBytes = 5;
/**
 * A response of up to this size is copied into the same buffer as its prefix. Thousands of responses may be queued, and
 * each separate buffer costs an object.
 */
const smallResponseBytes = 512;
/** `MessageReader` calls `isLate` each time it has delivered this many messages. */
const messagesPerClockCheck = 16;

const decompressors = new Map([
  ['gzip', promisify(gunzip)],
  ['deflate', promisify(inflate)],
]);
const encodings = 'identity,deflate,gzip';
/** The overhead that is charged to the client's memory for each buffer that we hold, on top of its bytes. */
const partBytes = 128;

/** Splits the bytes of a request stream into messages. */
class MessageReader {
  readonly #options: CallOptions;
  readonly #stream: Http2Stream;
  /** Created on demand, because most messages are small. */
  #charge: UploadCharge | undefined;
  /** How many times `endIfStalled` has run since the last chunk arrived. */
  stalledChecks = 0;
  /** The chunks of the incomplete message, which add up to `#bytes`. */
  #parts: Buffer[] = [];
  #bytes = 0;
  /** How many bytes must be buffered before parsing resumes: the prefix at first, and then the whole message. */
  #neededBytes = messageHeadBytes;

  constructor(options: CallOptions, stream: Http2Stream) {
    this.#stream = stream;
    this.#options = options;
  }

  /**
   * Calls `take` for each complete message, with a view into a larger buffer, and buffers an incomplete message at the
   * end. Returns how many of `bytes` were consumed, which is all of them unless `isLate` has cut the loop short.
   * @throws StatusError if a message is too large or the client's memory is exhausted
   */
  push(bytes: Buffer, take: (message: Buffer, isCompressed: boolean) => void): number {
    // Continue the incomplete message from earlier calls, if there is one.
    let all = bytes;
    if (this.#bytes > 0) {
      this.#hold(bytes);
      if (this.#bytes < this.#neededBytes) return bytes.length;
      all = Buffer.concat(this.#parts);
      this.discard();
    }

    let at = 0;
    for (let count = 1; at + messageHeadBytes <= all.length; count++) {
      const end = at + this.#lengthAt(all, at);
      if (end > all.length) break;
      take(all.subarray(at + messageHeadBytes, end), /* isCompressed */ all[at] !== 0);
      at = end;
      // The buffered chunks held less than one message, so the unconsumed rest of `all` lies entirely within `bytes`.
      if (count % messagesPerClockCheck === 0 && this.#options.isLate()) return bytes.length - (all.length - at);
    }
    if (at === all.length) return bytes.length;

    // Keep the start of the next message.
    const rest = all.subarray(at);
    this.#neededBytes = rest.length < messageHeadBytes ? messageHeadBytes : this.#lengthAt(rest, 0);
    this.#hold(rest);
    return bytes.length;
  }

  get isIncomplete(): boolean {
    return this.#bytes > 0;
  }

  /** Discards the buffered chunks and frees their memory. */
  discard(): void {
    this.#options.memory.free(this.#bytes + this.#parts.length * partBytes);
    this.#charge?.refund();
    this.#bytes = 0;
    this.#parts = [];
    this.#neededBytes = messageHeadBytes;
  }

  #hold(bytes: Buffer): void {
    this.stalledChecks = 0;
    if (this.#neededBytes - messageHeadBytes > smallRequestBytes) {
      this.#charge ??= new UploadCharge(this.#options.uploads, this.#stream.headers.get(':path') ?? '');
      this.#charge.growTo(this.#bytes + bytes.length);
    }
    if (!this.#options.memory.take(bytes.length + partBytes)) throw noMemory();
    this.#parts.push(Buffer.from(bytes));
    this.#bytes += bytes.length;
  }

  /** Returns the length of the message at `at`, including its prefix. Throws if the message is too large. */
  #lengthAt(bytes: Buffer, at: number): number {
    const { requestBytesMax: bytesMax } = this.#options;
    const length = bytes.readUInt32BE(at + 1);
    if (length > bytesMax) {
      throw refusal(status.RESOURCE_EXHAUSTED, `a request of ${length} bytes; at most ${bytesMax} are taken`);
    }
    return messageHeadBytes + length;
  }
}

/** @throws StatusError if the encoding is missing or unsupported, the data is corrupt, or the result is too large */
async function decompressed(message: Buffer, encoding: string | undefined, maxOutputLength: number): Promise<Buffer> {
  if (encoding === undefined || encoding === 'identity') {
    throw refusal(status.INTERNAL, 'a request is compressed, but its headers do not say how');
  }
  const decompress = decompressors.get(encoding);
  if (decompress === undefined) {
    const details = `this server reads gzip and deflate, but not ${encoding}`;
    const trailers = { 'grpc-accept-encoding': encodings };
    throw new StatusError({ code: status.UNIMPLEMENTED, details, trailers });
  }
  try {
    return await decompress(message, { maxOutputLength: Math.min(maxOutputLength, constants.MAX_LENGTH) });
  } catch (cause) {
    const isTooLong = (cause as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE';
    throw isTooLong
      ? refusal(status.RESOURCE_EXHAUSTED, `a decompressed request has more than ${maxOutputLength} bytes`)
      : refusal(status.INTERNAL, 'a compressed request is corrupt');
  }
}

/** `mustFit` always allows a response of up to this size, because it can usually be sent without being queued. */
const alwaysFitsBytes = 16_384;
const noResponseMemoryText =
  'the server has no memory for this response; take the earlier responses first, or ask for less at the same time';

function noMemory(): StatusError {
  return refusal(status.RESOURCE_EXHAUSTED, 'the server has no memory for more requests; try again later');
}

function refusal(code: number, details: string): StatusError {
  return new StatusError({ code, details });
}

/**
 * Builds a response once it is the client's turn, and returns the parts of the message. Before allocating a large
 * response, call `mustFit` with its size. That throws RESOURCE_EXHAUSTED if the client's share of memory has no room,
 * for example because the client has not read its earlier responses.
 */
export type LateResponse = (mustFit: (bytes: number) => void) => readonly Uint8Array[];

/**
 * Handles one request, and resolves with the response message as a list of parts that are concatenated. `gone` returns
 * a signal that aborts if the call ends before the response is ready, for example because the client has cancelled it.
 */
export type UnaryAnswer = (request: Buffer, gone: () => AbortSignal) => Promise<readonly Uint8Array[]>;

/** Like `UnaryAnswer`, but it may also resolve with a `LateResponse`, which builds the response later. */
export type UnaryResponse = (...asked: Parameters<UnaryAnswer>) => Promise<readonly Uint8Array[] | LateResponse>;

/** Returns the handlers for a call with one request and one response. If `respond` rejects, the call fails. */
export function serveUnary(call: GrpcCall, respond: UnaryResponse): CallHandlers {
  return new UnaryHandlers(call, respond);
}

class UnaryHandlers implements CallHandlers {
  readonly #call: GrpcCall;
  readonly #respond: UnaryResponse;
  /** A call is `cancelled` if it has ended before `#respond` resolved. The last two phases are final. */
  #phase: 'awaiting-request' | 'working' | 'responded' | 'cancelled' = 'awaiting-request';
  /** Created on demand, because most methods never ask for a signal, and it costs more than the rest of the call. */
  #controller: AbortController | undefined;

  constructor(call: GrpcCall, respond: UnaryResponse) {
    this.#call = call;
    this.#respond = respond;
  }

  onMessage(request: Buffer): void {
    const call = this.#call;
    if (this.#phase !== 'awaiting-request') {
      return call.fail(refusal(status.INTERNAL, 'the call has more than one request'));
    }
    this.#phase = 'working';
    this.#respond(request, () => this.#goneSignal())
      .then((response) => {
        if (this.#phase === 'working') this.#phase = 'responded';
        if (typeof response === 'function') return call.respondLater(response);
        call.send(...response);
        return call.end();
      })
      .catch((cause: unknown) => call.fail(cause));
    return undefined;
  }

  onEnd(): void {
    if (this.#phase === 'awaiting-request') {
      this.#call.fail(refusal(status.INVALID_ARGUMENT, 'the call has no request'));
    }
  }

  onClose(): void {
    if (this.#phase === 'responded') return;
    this.#phase = 'cancelled';
    this.#controller?.abort();
  }

  #goneSignal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#phase === 'cancelled') this.#controller.abort();
    return this.#controller.signal;
  }
}
