// The server's side of one HTTP/2 connection (RFC 9113). It opens no socket and sets no timer: `GrpcConnection` in
// ../server.ts feeds it the client's bytes and writes its output to the socket. It does not compress responses, and
// supports neither server push nor priorities. docs/adr/0015-own-grpc-server.md explains why grp does not use
// `node:http2`.
//
// Each call is a stream (stream.ts). A typical gRPC call looks like this:
//
//   client: HEADERS            opens the stream, and `options.accept` supplies its handlers
//   client: DATA, END_STREAM   `onData`, then `onEnd`
//   server: HEADERS, DATA      `stream.respond`, then `stream.write`
//   server: HEADERS            `stream.end` sends the trailers, and the connection forgets the stream
//
// In this file, `isLast` is the END_STREAM flag, and stream id 0 stands for the connection as a whole.
//
// Flow control: a "window" is the number of DATA bytes that the receiver still permits. Each direction has one window
// for the connection and one for each stream. Response data waits in its stream while either window is used up or the
// socket is full. The server replenishes its own windows as data arrives, whether or not the handlers have consumed it.
//
// Fairness: all clients share one thread, so `proceed` yields after a time slice, which is called a "turn".
// `FloodGuard` disconnects a client that floods the server with control frames, and `MemoryShare` limits the memory
// that one connection can occupy.
//
// A connection ends in one of two ways. `shutDown` refuses new calls and lets the open calls finish. `close`, which
// also follows an `Http2Error`, cancels them.
import type { Millis } from '@grp/core';
import { Queue } from '../queue.ts';
import {
  errorCodes,
  flags,
  frameBytesMax,
  frameHeaderBytes,
  FrameReader,
  frameTypes,
  Http2Error,
  settings,
  unpadded,
  type Frame,
} from './frames.ts';
import { HeaderDecoder, tableBytesDefault } from './headers.ts';
import { type MemoryPool, MemoryShare } from './memory.ts';
import { Http2Stream, noTrailers, type StreamHandlers, type StreamHost } from './stream.ts';

export interface Http2ConnectionOptions {
  readonly now: () => Millis;
  /** The memory budget, shared with other connections, for the headers of open calls and for buffered data. */
  readonly pool: MemoryPool;
  /** The maximum number of concurrent calls. Further calls get REFUSED_STREAM, so the client can safely retry them. */
  readonly streamsMax: number;
  /** Called when the headers of a request have arrived. Returns the handlers for the rest of the request. */
  readonly accept: (stream: Http2Stream) => StreamHandlers;
  /**
   * Called just before a frame is added to `output`, if that is empty or already holds at least `outputBytes`. The
   * caller should schedule a write in the first case, and write immediately in the second.
   */
  readonly onOutput: () => void;
}

/** The windows that this server grants to a client: for each stream, and for the whole connection. */
const streamWindowBytes = 4_194_304;
const connectionWindowBytes = 16_777_216;
/** The size with which every window starts, according to the RFC. */
const defaultWindowBytes = 65_535;
const windowMax = 2 ** 31 - 1;
/** `FloodGuard` treats a window update below this size as an empty frame, because normal clients grant much more. */
const smallGrantBytes = 1_024;
/** The size limit for the headers of a request, both before and after decompression. */
const headerBytesMax = 65_536;
/** When this much output has accumulated, it is written to the socket without waiting for more. */
export const outputBytes = 65_536;
/** The length of a turn: how long one connection may work before it yields to other clients. */
export const turnMs: Millis = 0.5;
/** `proceed` reads the clock only once per this many frames, and after each frame longer than `longFrameBytes`. */
const framesPerClockCheck = 8;
const longFrameBytes = 1_024;
/** A stream is reset when its waiting data has made no progress during more than this many calls of `endStuck`. */
const stuckChecksMax = 6;
const none = new Uint8Array(0);
/** The HPACK instruction that sets the size of the dynamic table to 0 (RFC 7541, section 6.3). */
const zeroTableSize = Buffer.of(0x20);

/** One HTTP/2 connection. Its streams call `headers`, `reset`, `tryWrite` and `pump` to send their responses. */
export class Http2Connection implements StreamHost {
  readonly output = new Output();
  readonly memory: MemoryShare;
  /** The number of frames received so far. The server watches it to detect a silent client. */
  frames = 0;
  readonly #options: Http2ConnectionOptions;
  readonly #reader = new FrameReader();
  readonly #headers = new HeaderDecoder(headerBytesMax);
  readonly #guard: FloodGuard;
  readonly #streams = new Map<number, Http2Stream>();
  /**
   * The streams that are waiting for the socket or for the connection's window. A stream whose own window is used up is
   * not added, because the update of that window resumes it.
   */
  readonly #waiting = new Queue<Http2Stream>();
  /** The part of a DATA frame that `onData` did not consume. The next `proceed` delivers it before any other frame. */
  #undelivered: { readonly stream: Http2Stream; readonly data: Buffer; readonly isLast: boolean } | undefined;
  #turnEndsAt: Millis = 0;
  /**
   * Set when the client limits HPACK's dynamic table for responses to less than the default. HPACK then requires the
   * next header block to begin with a size update, even though this server never uses that table.
   */
  #mustDropTable = false;
  /**
   * The header block that is being received. It spans a HEADERS frame and any number of CONTINUATION frames. `isLast`
   * is the END_STREAM flag of the HEADERS frame.
   */
  #block: { readonly stream: number; readonly isLast: boolean; readonly parts: Buffer[]; bytes: number } | undefined;
  /** The highest stream id that the client has used. */
  #lastStream = 0;
  /** How many more bytes of data the client accepts on the connection as a whole. */
  #sendWindow = defaultWindowBytes;
  /** The client's initial window for each stream. `Http2Stream.window` is relative to this value. */
  #initialWindow = defaultWindowBytes;
  /** The bytes of data received since the server last replenished the connection's window. */
  #received = 0;
  /** Whether the client has sent SETTINGS, which must be its first frame. */
  #hasSettings = false;
  /** Whether the socket is full (see `setBlocked`). */
  #isBlocked = false;
  /** `shutDown` leads to `draining`, in which the open calls finish. `close` leads to `closed` from any phase. */
  #phase: 'open' | 'draining' | 'closed' = 'open';

  constructor(options: Http2ConnectionOptions) {
    this.#options = options;
    this.#guard = new FloodGuard(options.now);
    this.memory = new MemoryShare(options.pool);

    // Start with the server's SETTINGS frame. Each setting takes 6 bytes: a 16-bit id and a 32-bit value.
    const ownSettings = [
      [settings.maxStreams, options.streamsMax],
      [settings.initialWindow, streamWindowBytes],
      [settings.maxHeaderList, headerBytesMax],
    ] as const;
    const content = Buffer.alloc(ownSettings.length * 6);
    for (const [at, [name, value]] of ownSettings.entries()) {
      content.writeUInt16BE(name, at * 6);
      content.writeUInt32BE(value, at * 6 + 2);
    }
    this.output.frame(frameTypes.settings, 0, 0, content);
    // No setting affects the connection's window, so enlarge it with an update.
    this.#sendNumber(frameTypes.windowUpdate, 0, connectionWindowBytes - defaultWindowBytes);
  }

  /** Whether the connection has ended. The caller should write the remaining output and then close the socket. */
  get isOver(): boolean {
    return this.#phase === 'closed' || (this.#phase === 'draining' && this.#streams.size === 0);
  }

  /** Returns the handlers of all open streams. */
  handlers(): readonly Http2Stream['handlers'][] {
    return Array.from(this.#streams.values(), ({ handlers }) => handlers);
  }

  /** Buffers bytes from the client. Call `proceed` to process them. */
  receive(bytes: Buffer): void {
    this.#reader.push(bytes);
  }

  /** Whether the current turn is used up. */
  get isLate(): boolean {
    return this.#options.now() >= this.#turnEndsAt;
  }

  /**
   * Processes the buffered frames for one turn. Returns false if it stopped early, in which case the caller must call
   * it again after other clients have had their turns. If the client violates the protocol, sends GOAWAY and closes the
   * connection.
   */
  proceed(): boolean {
    this.#turnEndsAt = this.#options.now() + turnMs;
    const rest = this.#undelivered;
    this.#undelivered = undefined;
    try {
      if (rest !== undefined) this.#deliver(rest.stream, rest.data, rest.isLast);
      while (this.#phase !== 'closed') {
        if (this.#undelivered !== undefined) return false;
        const frame = this.#reader.next();
        if (frame === undefined) return true;
        this.frames++;
        this.#take(frame);
        const checksClock = this.frames % framesPerClockCheck === 0 || frame.content.length > longFrameBytes;
        if (checksClock && this.isLate) return false;
      }
    } catch (cause) {
      if (!(cause instanceof Http2Error)) throw cause;
      this.#goAway(cause.code, cause.message);
      this.close();
    }
    return true;
  }

  /**
   * Resets the streams whose responses the client has stopped reading, to free their memory. The server calls this
   * every 10 seconds, so a stream is reset after about a minute without progress.
   */
  endStuck(): void {
    for (const stream of this.#streams.values()) {
      if (stream.checkStuck(stuckChecksMax)) this.reset(stream, errorCodes.enhanceYourCalm);
    }
  }

  /**
   * Applies backpressure from the socket. While it is blocked, response data waits, but other frames are still sent.
   */
  setBlocked(isBlocked: boolean): void {
    this.#isBlocked = isBlocked;
    if (!isBlocked) this.#pumpAll();
  }

  ping(): void {
    this.#sendFrame(frameTypes.ping, 0, 0, new Uint8Array(8));
  }

  /** Starts a graceful shutdown: sends GOAWAY and refuses new calls, but lets the open calls finish. */
  shutDown(): void {
    if (this.#phase !== 'open') return;
    this.#phase = 'draining';
    this.#goAway(errorCodes.none, '');
  }

  /** Cancels all streams, because the socket has closed or is about to be closed. */
  close(): void {
    this.#phase = 'closed';
    this.#undelivered = undefined;
    for (const stream of this.#streams.values()) {
      this.#forget(stream);
      stream.handlers?.onCancel();
    }
  }

  /**
   * Sends an encoded header block: the response's headers or, with `isLast`, the trailers that end the stream. For the
   * special value `noTrailers`, an empty DATA frame ends the stream instead.
   */
  headers(stream: Http2Stream, given: Uint8Array, isLast: boolean): void {
    if (given === noTrailers) this.#sendFrame(frameTypes.data, flags.endStream, stream.id);
    else this.#sendBlock(stream, given, isLast);
    if (!isLast) return;
    // The response is complete, so the client need not send the rest of its request.
    if (!stream.isClientDone) this.#sendNumber(frameTypes.reset, stream.id, errorCodes.none);
    this.#forget(stream);
  }

  /** Sends a header block as a HEADERS frame, followed by CONTINUATION frames if it does not fit into one frame. */
  #sendBlock(stream: Http2Stream, encoded: Uint8Array, isLast: boolean): void {
    const block = this.#mustDropTable ? Buffer.concat([zeroTableSize, encoded]) : encoded;
    this.#mustDropTable = false;
    for (let at = 0; at === 0 || at < block.length; at += frameBytesMax) {
      const type = at === 0 ? frameTypes.headers : frameTypes.continuation;
      const isFinalFrame = at + frameBytesMax >= block.length;
      const endFlags = (isFinalFrame ? flags.endHeaders : 0) | (at === 0 && isLast ? flags.endStream : 0);
      this.#sendFrame(type, endFlags, stream.id, block.subarray(at, at + frameBytesMax));
    }
  }

  /** Aborts a stream: sends RST_STREAM with this error code, and calls the stream's `onCancel`. */
  reset(stream: Http2Stream, code: number): void {
    if (stream.isOver) return;
    this.#sendNumber(frameTypes.reset, stream.id, code);
    this.#forget(stream);
    stream.handlers?.onCancel();
  }

  /**
   * The fast path for response data. Sends `parts`, which total `length` bytes, as one DATA frame if they fit and the
   * socket is not blocked. Otherwise sends nothing and returns false, and the stream queues the data.
   */
  tryWrite(stream: Http2Stream, parts: readonly Uint8Array[], length: number): boolean {
    const room = Math.min(frameBytesMax, this.#sendWindow, this.#windowOf(stream));
    if (length > room || this.#isBlocked) return false;
    this.#sendWindow -= length;
    stream.window -= length;
    this.#guard.noteData();
    this.#notifyOutput();
    this.output.header(frameTypes.data, 0, stream.id, length);
    for (const part of parts) this.output.add(part);
    return true;
  }

  /** Sends as much waiting data as the windows and the socket allow, and calls `stream.drained` if none is left. */
  pump(stream: Http2Stream): void {
    while (stream.hasWaiting) {
      const streamWindow = this.#windowOf(stream);
      const room = Math.min(this.#sendWindow, streamWindow, frameBytesMax);
      if (room <= 0 || this.#isBlocked) {
        if (streamWindow > 0 && !stream.isQueued) this.#waiting.push(stream);
        stream.isQueued ||= streamWindow > 0;
        return;
      }
      const parts = stream.takeWaiting(room);
      const length = parts.reduce((sum, part) => sum + part.length, 0);
      this.#sendWindow -= length;
      stream.window -= length;
      this.#guard.noteData();
      this.#sendFrame(frameTypes.data, 0, stream.id, ...parts);
    }
    stream.drained();
  }

  /** Resumes the waiting streams in order, until the socket is full or the connection's window is used up. */
  #pumpAll(): void {
    for (let { first } = this.#waiting; first !== undefined; { first } = this.#waiting) {
      if (this.#isBlocked || this.#sendWindow <= 0) return;
      // If the stream cannot send all its data, `pump` puts it at the back of the queue, so the streams take turns.
      this.#waiting.shift();
      first.isQueued = false;
      if (!first.isOver) this.pump(first);
    }
  }

  #windowOf(stream: Http2Stream): number {
    return this.#initialWindow + stream.window;
  }

  /** Handles one frame from the client. Throws an `Http2Error` for a violation that must end the connection. */
  #take(frame: Frame): void {
    const { type, stream } = frame;
    if (this.#block !== undefined && (type !== frameTypes.continuation || stream !== this.#block.stream)) {
      throw new Http2Error('protocol', 'a header block is interrupted');
    }
    if (!this.#hasSettings && type !== frameTypes.settings) throw new Http2Error('protocol', 'no settings came first');
    switch (type) {
      case frameTypes.data:
        return this.#takeData(frame);
      case frameTypes.headers:
        return this.#takeHeaders(frame);
      case frameTypes.continuation:
        return this.#takeBlock(frame.content, frame.flags);
      case frameTypes.reset:
        return this.#takeReset(frame);
      case frameTypes.settings:
        return this.#takeSettings(frame);
      case frameTypes.ping:
        return this.#takePing(frame);
      case frameTypes.windowUpdate:
        return this.#takeWindow(frame);
      case frameTypes.pushPromise:
        throw new Http2Error('protocol', 'clients push nothing');
      case frameTypes.priority:
        if (stream === 0) throw new Http2Error('protocol', 'the connection has no priority');
        if (frame.content.length !== 5) throw new Http2Error('frameSize', 'a priority has 5 bytes');
        return this.#guard.noteEmptyFrame();
      case frameTypes.goAway:
        if (stream !== 0) throw new Http2Error('protocol', 'a goodbye belongs to the connection');
        return this.#guard.noteEmptyFrame();
      default:
        return this.#guard.noteEmptyFrame(); // the RFC requires unknown frame types to be ignored
    }
  }

  #takeData(frame: Frame): void {
    const { stream: id, content } = frame;
    this.#checkWasOpened(id);
    this.#received += content.length;
    // Replenish a window once half of it is used, so that the client can keep sending while the update is in flight.
    if (this.#received * 2 > connectionWindowBytes) {
      this.#sendNumber(frameTypes.windowUpdate, 0, this.#received);
      this.#received = 0;
    }

    const isLast = (frame.flags & flags.endStream) !== 0;
    const data = unpadded(frame);
    if (data.length === 0 && !isLast) this.#guard.noteEmptyFrame();
    const stream = this.#streams.get(id);
    // The frame may have been in flight when this server ended the stream, so this is not an error.
    if (stream === undefined) return;
    if (stream.isClientDone) throw new Http2Error('streamClosed', `data after the end of stream ${id}`);

    // Account for the stream's window in the same way as for the connection's.
    stream.received += content.length;
    if (stream.received > streamWindowBytes) throw new Http2Error('flowControl', `too much data on stream ${id}`);
    if (!isLast && stream.received * 2 > streamWindowBytes) {
      this.#sendNumber(frameTypes.windowUpdate, id, stream.received);
      stream.received = 0;
    }

    // Reset the stream if its body is longer than its `content-length` header says.
    if (!stream.countBody(data.length)) return this.reset(stream, errorCodes.protocol);
    this.#deliver(stream, data, isLast);
  }

  /** Passes request data to the stream's handlers, and keeps whatever they do not consume for the next turn. */
  #deliver(stream: Http2Stream, data: Buffer, isLast: boolean): void {
    if (stream.isOver) return;
    const taken = data.length > 0 ? stream.handlers?.onData(data) : 0;
    if (taken !== undefined && taken < data.length) this.#undelivered = { stream, data: data.subarray(taken), isLast };
    else if (isLast) this.#endRequest(stream);
  }

  #takeHeaders(frame: Frame): void {
    const { stream, flags: frameFlags } = frame;
    // Even stream ids are reserved for servers.
    if (stream % 2 === 0) throw new Http2Error('protocol', `a client cannot open stream ${stream}`);
    this.#block = { stream, isLast: (frameFlags & flags.endStream) !== 0, parts: [], bytes: 0 };
    this.#takeBlock(unpadded(frame), frameFlags);
  }

  /** Adds a fragment to the current header block, and processes the block once it is complete. */
  #takeBlock(part: Buffer, frameFlags: number): void {
    const block = this.#block;
    if (block === undefined) throw new Http2Error('protocol', 'the end of a header block without its beginning');
    const isEnd = (frameFlags & flags.endHeaders) !== 0;
    if (part.length === 0 && !isEnd) this.#guard.noteEmptyFrame();
    block.bytes += part.length;
    if (block.bytes > headerBytesMax) throw new Http2Error('enhanceYourCalm', 'a header block is too long');
    // A block that arrives in a single frame needs no copy.
    if (isEnd && block.parts.length === 0) {
      this.#block = undefined;
      return this.#takeWholeBlock(block.stream, block.isLast, part);
    }
    block.parts.push(Buffer.from(part));
    if (!isEnd) return undefined;
    this.#block = undefined;
    return this.#takeWholeBlock(block.stream, block.isLast, Buffer.concat(block.parts));
  }

  /** Handles a complete header block, which either opens a stream or holds the trailers of a request. */
  #takeWholeBlock(id: number, isLast: boolean, block: Buffer): void {
    // Decode the block even if the stream will be refused. It may add table entries that later blocks refer to.
    const headers = this.#headers.decode(block);
    const openStream = this.#streams.get(id);
    if (openStream !== undefined) {
      // A second block must be the trailers, which end the request. Their values are ignored.
      if (!isLast || openStream.isClientDone) throw new Http2Error('protocol', `stream ${id} is opened twice`);
      return this.#headers.isMalformed ? this.reset(openStream, errorCodes.protocol) : this.#endRequest(openStream);
    }
    if (id <= this.#lastStream) {
      if (headers.has(':method')) throw new Http2Error('protocol', `stream ${id} is opened too late`);
      return undefined; // trailers of a stream that this server has ended
    }

    // The block opens a new stream. Its headers are charged to the client's memory until the stream ends.
    this.#lastStream = id;
    if (this.#headers.isMalformed) return this.#sendNumber(frameTypes.reset, id, errorCodes.protocol);
    const isAccepting = this.#phase === 'open' && this.#streams.size < this.#options.streamsMax;
    if (!isAccepting || !this.memory.take(this.#headers.bytes)) {
      return this.#sendNumber(frameTypes.reset, id, errorCodes.refusedStream);
    }
    const stream = new Http2Stream(id, headers, this.#headers.bytes, this);
    this.#streams.set(id, stream);
    stream.handlers = this.#options.accept(stream);
    if (isLast) this.#endRequest(stream);
  }

  /** Reports that the request is complete, or resets the stream if the body contradicts `content-length`. */
  #endRequest(stream: Http2Stream): void {
    stream.isClientDone = true;
    if (!stream.matchesContentLength) this.reset(stream, errorCodes.protocol);
    else if (!stream.isOver) stream.handlers?.onEnd();
  }

  #takeReset({ stream: id, content }: Frame): void {
    if (content.length !== 4) throw new Http2Error('frameSize', 'a reset has 4 bytes');
    this.#checkWasOpened(id);
    this.#guard.noteReset();
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#forget(stream);
    stream.handlers?.onCancel();
  }

  #takeSettings({ flags: frameFlags, stream, content }: Frame): void {
    this.#guard.noteEmptyFrame();
    this.#hasSettings = true;
    if (stream !== 0) throw new Http2Error('protocol', 'settings belong to the connection');
    const isAck = (frameFlags & flags.ack) !== 0;
    if (content.length % 6 !== 0 || (isAck && content.length > 0)) {
      throw new Http2Error('frameSize', `settings of ${content.length} bytes`);
    }
    if (isAck) return;
    const oldInitialWindow = this.#initialWindow;
    for (let at = 0; at < content.length; at += 6) {
      this.#takeSetting(content.readUInt16BE(at), content.readUInt32BE(at + 2));
    }
    this.#sendFrame(frameTypes.settings, flags.ack, 0, none);
    // A larger initial window also enlarges the windows of open streams, which may let their waiting data through.
    if (this.#initialWindow <= oldInitialWindow) return;
    for (const waiting of this.#streams.values()) if (waiting.hasWaiting) this.pump(waiting);
  }

  #takeSetting(name: number, value: number): void {
    if (name === settings.initialWindow) {
      if (value > windowMax) throw new Http2Error('flowControl', `a window of ${value} bytes`);
      this.#initialWindow = value;
    } else if (name === settings.headerTable) this.#mustDropTable ||= value < tableBytesDefault;
    else if (name === settings.push && value > 1) throw new Http2Error('protocol', `ENABLE_PUSH is ${value}`);
    else if (name === settings.maxFrame && (value < frameBytesMax || value >= 2 ** 24)) {
      throw new Http2Error('protocol', `frames of up to ${value} bytes`);
    }
  }

  #takePing({ flags: frameFlags, stream, content }: Frame): void {
    this.#guard.noteEmptyFrame();
    if (stream !== 0) throw new Http2Error('protocol', 'pings belong to the connection');
    if (content.length !== 8) throw new Http2Error('frameSize', 'a ping has 8 bytes');
    if ((frameFlags & flags.ack) === 0) this.#sendFrame(frameTypes.ping, flags.ack, 0, content);
  }

  /** Handles WINDOW_UPDATE, with which the client permits more response data on one stream or on the connection. */
  #takeWindow({ stream: id, content }: Frame): void {
    if (content.length !== 4) throw new Http2Error('frameSize', 'a window update has 4 bytes');
    const bytes = content.readUInt32BE(0) & windowMax; // the top bit is reserved
    if (bytes < smallGrantBytes) this.#guard.noteEmptyFrame();
    if (id !== 0) this.#checkWasOpened(id);
    const stream = this.#streams.get(id);
    const window = (id === 0 ? this.#sendWindow : stream === undefined ? 0 : this.#windowOf(stream)) + bytes;
    if (bytes === 0) throw new Http2Error('protocol', 'a window grows by 0 bytes');
    if (window > windowMax) throw new Http2Error('flowControl', 'a window is too large');
    if (id === 0) {
      this.#sendWindow = window;
      this.#pumpAll();
    } else if (stream !== undefined) {
      stream.window += bytes;
      if (stream.hasWaiting) this.pump(stream);
    }
  }

  /** Throws unless the client has already used this stream id or a higher one. The stream may have ended since then. */
  #checkWasOpened(id: number): void {
    if (id === 0 || id > this.#lastStream) throw new Http2Error('protocol', `stream ${id} is not open`);
  }

  #forget(stream: Http2Stream): void {
    if (!this.#streams.delete(stream.id)) return;
    stream.close();
  }

  /** Sends a frame whose payload is one 32-bit number: WINDOW_UPDATE or RST_STREAM. */
  #sendNumber(type: number, stream: number, value: number): void {
    const content = Buffer.alloc(4);
    content.writeUInt32BE(value);
    this.#sendFrame(type, 0, stream, content);
  }

  /** Sends GOAWAY. It names the highest stream id seen, so the client knows that later calls were not processed. */
  #goAway(code: number, reason: string): void {
    const content = Buffer.alloc(8);
    content.writeUInt32BE(this.#lastStream);
    content.writeUInt32BE(code, 4);
    this.#sendFrame(frameTypes.goAway, 0, 0, content, Buffer.from(reason));
  }

  #sendFrame(type: number, frameFlags: number, stream: number, ...parts: readonly Uint8Array[]): void {
    this.#notifyOutput();
    this.output.frame(type, frameFlags, stream, ...parts);
  }

  #notifyOutput(): void {
    const { length } = this.output;
    if (length === 0 || length >= outputBytes) this.#options.onOutput();
  }
}

/** The limits below apply to each period of this length. */
const floodPeriodMs: Millis = 10_000;
/**
 * The limit for "empty" frames, which carry no part of a request: pings, settings, priorities, small window updates,
 * DATA frames without data, and so on.
 */
const emptyFramesMax = 20_000;
/** The limit for cancelled calls. It lets a client cancel all its calls when it stops, but not again and again. */
const resetsMax = 20_000;

/**
 * Protects against denial of service by frames that are cheap to send but cost the server work, such as ping floods and
 * "rapid reset". Throws an `Http2Error`, which ends the connection, when a client exceeds a limit.
 */
class FloodGuard {
  readonly #now: () => Millis;
  #periodStart: Millis = -Infinity;
  #emptyFrames = 0;
  #resets = 0;

  constructor(now: () => Millis) {
    this.#now = now;
  }

  /** @throws Http2Error */
  noteEmptyFrame(): void {
    this.#startPeriodIfDue();
    if (++this.#emptyFrames > emptyFramesMax) {
      throw new Http2Error('enhanceYourCalm', 'too many frames without content');
    }
  }

  /**
   * Records that a DATA frame was sent, which allows the client two more empty frames. grpc-go responds to data with a
   * small window update and a ping to measure the network, so a busy client would otherwise look like a flood.
   */
  noteData(): void {
    this.#emptyFrames = Math.max(0, this.#emptyFrames - 2);
  }

  /** @throws Http2Error */
  noteReset(): void {
    this.#startPeriodIfDue();
    if (++this.#resets > resetsMax) throw new Http2Error('enhanceYourCalm', 'too many cancelled calls');
  }

  #startPeriodIfDue(): void {
    const now = this.#now();
    if (now - this.#periodStart < floodPeriodMs) return;
    this.#periodStart = now;
    this.#emptyFrames = 0;
    this.#resets = 0;
  }
}

/** A connection starts with a small output buffer, because there may be thousands of idle clients. */
const firstSlabBytes = 4_096;
/** Each new buffer is twice as large as the last, up to this size, but at least twice the size of its content. */
const slabBytes = 65_536;

/**
 * The frames that are waiting to be written to the socket. They are copied into one contiguous buffer, the "slab", so
 * that many responses go out in a single write. The bytes before `#start` have been handed to the socket, which may
 * still be using them. The bytes from `#start` to `#end` are pending.
 */
export class Output {
  #slab = Buffer.allocUnsafeSlow(firstSlabBytes);
  #start = 0;
  #end = 0;

  get length(): number {
    return this.#end - this.#start;
  }

  /** Appends a frame whose payload is the concatenation of `parts`. */
  frame(type: number, flags: number, stream: number, ...parts: readonly Uint8Array[]): void {
    let length = 0;
    for (const part of parts) length += part.length;
    this.header(type, flags, stream, length);
    for (const part of parts) this.add(part);
  }

  /**
   * Appends a frame header and reserves `length` bytes for the payload, which the caller must then supply with `add`.
   */
  header(type: number, flags: number, stream: number, length: number): void {
    this.#reserve(frameHeaderBytes + length);
    const [slab, at] = [this.#slab, this.#end];
    slab[at] = length >>> 16;
    slab[at + 1] = length >>> 8;
    slab[at + 2] = length;
    slab[at + 3] = type;
    slab[at + 4] = flags;
    slab.writeUInt32BE(stream, at + 5);
    this.#end = at + frameHeaderBytes;
  }

  add(bytes: Uint8Array): void {
    this.#slab.set(bytes, this.#end);
    this.#end += bytes.length;
  }

  /** Removes and returns all pending frames, without copying them. The result stays valid until `reuse` is called. */
  take(): Buffer {
    const taken = this.#slab.subarray(this.#start, this.#end);
    this.#start = this.#end;
    return taken;
  }

  /** Call this when the socket has finished with all results of `take`. Rewinds the slab, unless frames are pending. */
  reuse(): void {
    if (this.length > 0) return;
    this.#start = 0;
    this.#end = 0;
  }

  /**
   * Makes room for `bytes` more. A full slab is replaced rather than compacted, because the socket may still use it.
   */
  #reserve(bytes: number): void {
    if (this.#end + bytes <= this.#slab.length) return;
    const waiting = this.take();
    const usual = Math.min(slabBytes, 2 * this.#slab.length);
    const slab = Buffer.allocUnsafeSlow(Math.max(usual, 2 * (waiting.length + bytes)));
    slab.set(waiting);
    this.#slab = slab;
    this.#start = 0;
    this.#end = waiting.length;
  }
}
