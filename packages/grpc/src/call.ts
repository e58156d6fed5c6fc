import { literalHeader, type Headers } from './http2/headers.ts';
import type { Http2Stream, MemoryShare, StreamHandlers } from './http2/stream.ts';
import { StatusError, status, trailersOf, type GrpcStatus } from './status.ts';
import { constants } from 'node:buffer';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, inflate } from 'node:zlib';

/** The functions that serve a call. */
export interface CallHandlers {
  /** The message shares memory with everything that was read at the same time. So copy it if you keep it. */
  onMessage(message: Buffer): void;
  /** The client sends no more messages. */
  onEnd?(): void;
  /** The call has ended, because it was completed, refused or cancelled by the client. Always the last event. */
  onClose?(): void;
  /** Continue, after a `send` that returned false. */
  onDrain?(): void;
}

/** `:status: 200` from the fixed table, then a literal whose name is number 31 there. */
const responseHead = Buffer.concat([
  Buffer.from([0x88, 0x0f, 0x10]),
  literalHeader('', 'application/grpc').subarray(2),
]);
const done = { code: status.OK, details: '' };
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
  /** The longest message, also after decompression. */
  readonly requestBytesMax: number;
  readonly memory: MemoryShare;
  /** Decompresses one message of the connection after the other. */
  readonly inTurn: (unpack: () => Promise<Buffer>) => Promise<Buffer>;
  /** Runs this at once, or after other clients if this one has used up its time. */
  readonly later: (work: () => void) => void;
  /** Whether this client has used up its time, so that further messages must wait. */
  readonly isLate: () => boolean;
  readonly errorOf: (cause: unknown, path: string, peer?: string) => GrpcStatus;
}

/** One call of a client. */
export class GrpcCall implements StreamHandlers {
  readonly #stream: Http2Stream;
  readonly #messages: MessageReader;
  readonly #options: CallOptions;
  #handlers: CallHandlers | undefined;
  /** The last message that is not decompressed, or that waits for one. */
  #unpacking: Promise<void> | undefined;
  #hasResponded = false;
  /** The call has ended. */
  isOver = false;

  constructor(stream: Http2Stream, options: CallOptions) {
    this.#stream = stream;
    this.#options = options;
    this.#messages = new MessageReader(options);
  }

  /** The client's IP address. */
  get peer(): string {
    return this.#options.peer;
  }

  get path(): string {
    return this.#stream.headers.get(':path') ?? '';
  }

  get metadata(): Headers {
    return this.#stream.headers;
  }

  /** @param begin may throw an error, with which the call is refused */
  serve(begin: (call: GrpcCall) => CallHandlers): void {
    // Web pages can send other types to any server without asking it first.
    const isPost = this.metadata.get(':method') === 'POST';
    if (!isPost || !hasGrpcType(this.metadata)) {
      this.isOver = true;
      return this.#stream.end(isPost ? unsupportedType : notAllowed);
    }
    try {
      this.#handlers = begin(this);
      if (this.isOver) this.#close();
    } catch (cause) {
      this.fail(cause);
    }
  }

  /** Sends a message, which may be in parts. False: the client reads too slowly, so wait for `onDrain`. */
  send(...parts: readonly Uint8Array[]): boolean {
    if (this.isOver) return false;
    let length = 0;
    for (const part of parts) length += part.length;
    const isSmall = length <= smallResponseBytes;
    const head = Buffer.allocUnsafe(messageHeadBytes + (isSmall ? length : 0));
    head[0] = 0;
    head.writeUInt32BE(length, 1);
    this.#respond();
    if (!isSmall) return this.#stream.write([head, ...parts]);
    let at = messageHeadBytes;
    for (const part of parts) {
      head.set(part, at);
      at += part.length;
    }
    return this.#stream.write([head]);
  }

  /** Ends the call after all sent messages. */
  end(ended: GrpcStatus = done): void {
    if (this.isOver) return;
    this.#respond();
    this.#stream.end(trailersOf(ended));
    this.#close();
  }

  fail(cause: unknown): void {
    if (!this.isOver) {
      this.end(cause instanceof StatusError ? cause.status : this.#options.errorOf(cause, this.path, this.peer));
    }
  }

  /** Makes the response in the client's turn, and sends it. */
  respondLater(make: LateResponse): void {
    const { later, memory } = this.#options;
    const mustFit = (bytes: number): void => {
      if (bytes > smallBytes && !memory.has(bytes)) throw refusal(status.RESOURCE_EXHAUSTED, untaken);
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

  onData(bytes: Buffer): number {
    let taken = bytes.length;
    if (this.isOver) return taken;
    try {
      taken = this.#messages.push(bytes, (message, isCompressed) => {
        if (isCompressed || this.#unpacking !== undefined) this.#takeLater(message, isCompressed);
        else if (!this.isOver) this.#handlers?.onMessage(message);
      });
    } catch (cause) {
      this.fail(cause);
    }
    if (!this.isOver) return taken;
    this.#messages.close();
    return bytes.length;
  }

  onEnd(): void {
    const end = (): void => {
      if (this.#messages.isIncomplete) this.fail(refusal(status.INTERNAL, 'the request ends inside a message'));
      else this.#notify('onEnd');
    };
    if (this.#unpacking === undefined) end();
    else this.#afterOthers(async () => end());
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

  /** Compressed messages take long, so other clients have their turn before each one. Later messages keep their order. */
  #takeLater(message: Buffer, isCompressed: boolean): void {
    const { memory, inTurn, requestBytesMax } = this.#options;
    const size = message.length + partBytes;
    if (this.isOver) return;
    if (!memory.take(size)) throw noMemory();
    const copy = Buffer.from(message);
    const unpack = async (): Promise<Buffer> =>
      this.isOver ? copy : decompressed(copy, this.metadata.get('grpc-encoding'), requestBytesMax);
    this.#afterOthers(async () => {
      try {
        const whole = isCompressed ? await inTurn(unpack) : await setImmediate(copy);
        if (!this.isOver) this.#handlers?.onMessage(whole);
      } finally {
        memory.free(size);
      }
    });
  }

  #afterOthers(act: () => Promise<void>): void {
    const last = (this.#unpacking ?? Promise.resolve())
      .then(act)
      .catch((cause: unknown) => this.fail(cause))
      .then(() => {
        if (this.#unpacking === last) this.#unpacking = undefined;
      });
    this.#unpacking = last;
  }

  #respond(): void {
    if (this.#hasResponded) return;
    this.#hasResponded = true;
    this.#stream.respond(responseHead);
  }

  #close(): void {
    this.isOver = true;
    this.#messages.close();
    try {
      this.#handlers?.onClose?.();
    } catch (cause) {
      this.#options.errorOf(cause, this.path, this.peer); // too late for a status, but the program learns of it
    }
  }
}

/** A flag, and the length in 32 bits. */
const messageHeadBytes = 5;
/** A response of this size is one part with its head: thousands of them may wait, and each part is an object. */
const smallResponseBytes = 512;
/** The time is read after so many messages. */
const messagesPerClockCheck = 16;

const decompressors = new Map([
  ['gzip', promisify(gunzip)],
  ['deflate', promisify(inflate)],
]);
const encodings = 'identity,deflate,gzip';
/** The memory for each part in addition to its bytes. */
const partBytes = 128;

/** Puts the messages of a call together. */
class MessageReader {
  readonly #options: Pick<CallOptions, 'requestBytesMax' | 'memory' | 'isLate'>;
  #parts: Buffer[] = [];
  #bytes = 0;
  /** The length of the message with its head. Known after the head has arrived. */
  #wanted = messageHeadBytes;

  constructor(options: Pick<CallOptions, 'requestBytesMax' | 'memory' | 'isLate'>) {
    this.#options = options;
  }

  /**
   * Calls `take` for each message, until it is late. Its bytes are part of a larger buffer. Returns how many bytes it has
   * taken. @throws StatusError
   */
  push(bytes: Buffer, take: (message: Buffer, isCompressed: boolean) => void): number {
    let all = bytes;
    if (this.#bytes > 0) {
      this.#hold(bytes);
      if (this.#bytes < this.#wanted) return bytes.length;
      all = Buffer.concat(this.#parts);
      this.close();
    }
    let at = 0;
    for (let count = 1; at + messageHeadBytes <= all.length; count++) {
      const end = at + this.#lengthAt(all, at);
      if (end > all.length) break;
      take(all.subarray(at + messageHeadBytes, end), all[at] !== 0);
      at = end;
      // What is left is part of `bytes`, because an earlier part had no whole message.
      if (count % messagesPerClockCheck === 0 && this.#options.isLate()) return bytes.length - (all.length - at);
    }
    if (at === all.length) return bytes.length;
    const rest = all.subarray(at);
    this.#wanted = rest.length < messageHeadBytes ? messageHeadBytes : this.#lengthAt(rest, 0);
    this.#hold(rest);
    return bytes.length;
  }

  get isIncomplete(): boolean {
    return this.#bytes > 0;
  }

  /** Drops an incomplete message. */
  close(): void {
    this.#options.memory.free(this.#bytes + this.#parts.length * partBytes);
    this.#bytes = 0;
    this.#parts = [];
    this.#wanted = messageHeadBytes;
  }

  #hold(bytes: Buffer): void {
    if (!this.#options.memory.take(bytes.length + partBytes)) throw noMemory();
    this.#parts.push(Buffer.from(bytes));
    this.#bytes += bytes.length;
  }

  #lengthAt(bytes: Buffer, at: number): number {
    const { requestBytesMax: bytesMax } = this.#options;
    const length = bytes.readUInt32BE(at + 1);
    if (length > bytesMax) {
      throw refusal(status.RESOURCE_EXHAUSTED, `a request of ${length} bytes; at most ${bytesMax} are taken`);
    }
    return messageHeadBytes + length;
  }
}

/** @throws StatusError */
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

/** Smaller responses are made in any case, because the client usually takes them at once. */
const smallBytes = 16_384;
const untaken =
  'the server has no memory for this response; take the earlier responses first, or ask for less at the same time';

function noMemory(): StatusError {
  return refusal(status.RESOURCE_EXHAUSTED, 'the server has no memory for more requests; try again later');
}

function refusal(code: number, details: string): StatusError {
  return new StatusError({ code, details });
}

/**
 * Makes a response when the server has time for it. Call `mustFit` before you need much memory: it throws an error if the
 * client has not taken the earlier responses.
 */
export type LateResponse = (mustFit: (bytes: number) => void) => readonly Uint8Array[];

/**
 * Responds to one request with one response, which may be in parts. `gone` returns a signal that aborts when the
 * response is no longer needed.
 */
export type UnaryAnswer = (request: Buffer, gone: () => AbortSignal) => Promise<readonly Uint8Array[]>;

/** Makes the response of a call. */
export type UnaryResponse = (...asked: Parameters<UnaryAnswer>) => Promise<readonly Uint8Array[] | LateResponse>;

/** Serves a call that has one request and one response. */
export function serveUnary(call: GrpcCall, respond: UnaryResponse): CallHandlers {
  return new UnaryHandlers(call, respond);
}

class UnaryHandlers implements CallHandlers {
  readonly #call: GrpcCall;
  readonly #respond: UnaryResponse;
  #isAsked = false;
  #hasResponded = false;
  #isGone = false;
  /** Most calls do not ask for a signal, and it costs more than the rest of the call. */
  #controller: AbortController | undefined;

  constructor(call: GrpcCall, respond: UnaryResponse) {
    this.#call = call;
    this.#respond = respond;
  }

  onMessage(request: Buffer): void {
    const call = this.#call;
    if (this.#isAsked) return call.fail(refusal(status.INTERNAL, 'the call has more than one request'));
    this.#isAsked = true;
    this.#respond(request, () => this.#gone())
      .then((response) => {
        this.#hasResponded = true;
        if (typeof response === 'function') return call.respondLater(response);
        call.send(...response);
        return call.end();
      })
      .catch((cause: unknown) => call.fail(cause));
    return undefined;
  }

  onEnd(): void {
    if (this.#isAsked) return;
    this.#call.fail(new StatusError({ code: status.INVALID_ARGUMENT, details: 'the call has no request' }));
  }

  onClose(): void {
    this.#isGone = !this.#hasResponded;
    if (this.#isGone) this.#controller?.abort();
  }

  #gone(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#isGone) this.#controller.abort();
    return this.#controller.signal;
  }
}
