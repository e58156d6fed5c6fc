import type { Millis } from '@grp/core';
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
import {
  Http2Stream,
  type MemoryPool,
  MemoryShare,
  noTrailers,
  Queue,
  type StreamHandlers,
  type StreamHost,
} from './stream.ts';

export interface Http2ConnectionOptions {
  readonly now: () => Millis;
  /** For the headers of open calls, and for data that waits. */
  readonly pool: MemoryPool;
  /** The most calls at the same time. Further ones are refused, and clients repeat them later. */
  readonly streamsMax: number;
  /** Called for each request. */
  readonly accept: (stream: Http2Stream) => StreamHandlers;
  /** Called when there is output after there was none, or when there is enough for a write. */
  readonly onOutput: () => void;
}

/** How much a client may send before the server allows more: on one stream, and on all streams together. */
const streamWindowBytes = 4_194_304;
const connectionWindowBytes = 16_777_216;
const defaultWindowBytes = 65_535;
const windowMax = 2 ** 31 - 1;
/** Smaller window updates count as frames without content, because normal clients increase a window by much more. */
const smallGrantBytes = 1_024;
const headerBytesMax = 65_536;
/** One write of the socket. */
export const outputBytes = 65_536;
/** After this time, other clients have their turn. */
export const turnMs: Millis = 0.5;
/** The time is read after so many frames, or after a long one. */
const framesPerClockCheck = 8;
const longFrameBytes = 1_024;
/** A client that takes nothing of a response while `endStuck` is called so often does not get the rest. */
const stuckChecksMax = 6;
const none = new Uint8Array(0);
/** The start of a header block for a client that has made its table smaller: this server does not use the table. */
const noTable = Buffer.of(0x20);

/**
 * The server's side of one HTTP/2 connection (RFC 9113): bytes in, bytes out. It opens no socket and sets no timer. Responses are
 * not compressed, and nothing is pushed.
 */
export class Http2Connection implements StreamHost {
  readonly output = new Output();
  readonly memory: MemoryShare;
  /** The number of received frames. */
  frames = 0;
  readonly #options: Http2ConnectionOptions;
  readonly #reader = new FrameReader();
  readonly #headers = new HeaderDecoder(headerBytesMax);
  readonly #guard: FloodGuard;
  readonly #streams = new Map<number, Http2Stream>();
  /** Streams whose data waits for the socket or for the connection's window, but not for their own windows. */
  readonly #waiting = new Queue<Http2Stream>();
  /** Data that was received, but not taken. */
  #rest: { readonly stream: Http2Stream; readonly data: Buffer; readonly isLast: boolean } | undefined;
  /** When others have their turn. */
  #until: Millis = 0;
  /** Whether the next header block must say that the table is not used. */
  #mustDropTable = false;
  /** The start of an incomplete header block. */
  #block: { readonly stream: number; readonly isLast: boolean; readonly parts: Buffer[]; bytes: number } | undefined;
  #lastStream = 0;
  #window = defaultWindowBytes;
  #streamWindow = defaultWindowBytes;
  #received = 0;
  #isSettled = false;
  #isBlocked = false;
  #isClosing = false;
  #isOver = false;

  constructor(options: Http2ConnectionOptions) {
    this.#options = options;
    this.#guard = new FloodGuard(options.now);
    this.memory = new MemoryShare(options.pool);
    const wanted = [
      [settings.maxStreams, options.streamsMax],
      [settings.initialWindow, streamWindowBytes],
      [settings.maxHeaderList, headerBytesMax],
    ] as const;
    const content = Buffer.alloc(wanted.length * 6);
    for (const [at, [name, value]] of wanted.entries()) {
      content.writeUInt16BE(name, at * 6);
      content.writeUInt32BE(value, at * 6 + 2);
    }
    this.output.frame(frameTypes.settings, 0, 0, content);
    this.#number(frameTypes.windowUpdate, 0, connectionWindowBytes - defaultWindowBytes);
  }

  /** The connection has ended. Close the socket when the output is written. */
  get isOver(): boolean {
    return this.#isOver || (this.#isClosing && this.#streams.size === 0);
  }

  /** What serves the open streams. */
  handlers(): readonly Http2Stream['handlers'][] {
    return Array.from(this.#streams.values(), ({ handlers }) => handlers);
  }

  /** Takes bytes of the client, for `proceed`. */
  receive(bytes: Buffer): void {
    this.#reader.push(bytes);
  }

  /** Whether other clients should have their turn. */
  get isLate(): boolean {
    return this.#options.now() >= this.#until;
  }

  /** Handles received frames. False: not everything was handled. Call it again after other clients had their turn. */
  proceed(): boolean {
    this.#until = this.#options.now() + turnMs;
    const rest = this.#rest;
    this.#rest = undefined;
    try {
      if (rest !== undefined) this.#give(rest.stream, rest.data, rest.isLast);
      while (!this.#isOver) {
        if (this.#rest !== undefined) return false;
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

  /** Call this from time to time: it ends responses that the client does not take. */
  endStuck(): void {
    for (const stream of this.#streams.values()) {
      if (stream.isStuck(stuckChecksMax)) this.reset(stream, errorCodes.enhanceYourCalm);
    }
  }

  /** Says whether the socket accepts more output. */
  setBlocked(isBlocked: boolean): void {
    this.#isBlocked = isBlocked;
    if (!isBlocked) this.#pumpAll();
  }

  /** Sends a ping to the client. */
  ping(): void {
    this.#control(frameTypes.ping, 0, 0, new Uint8Array(8));
  }

  /** Accepts no new calls. Those in progress may end. */
  shutDown(): void {
    if (this.#isClosing || this.#isOver) return;
    this.#isClosing = true;
    this.#goAway(errorCodes.none, '');
  }

  /** Ends all streams, because the socket has ended or must end. */
  close(): void {
    this.#isOver = true;
    this.#rest = undefined;
    for (const stream of this.#streams.values()) {
      this.#forget(stream);
      stream.handlers?.onCancel();
    }
  }

  headers(stream: Http2Stream, given: Uint8Array, isLast: boolean): void {
    if (given === noTrailers) this.#control(frameTypes.data, flags.endStream, stream.id);
    else this.#sendBlock(stream, given, isLast);
    if (!isLast) return;
    // The response is complete, so the client need not send the rest of its request.
    if (!stream.isClientDone) this.#number(frameTypes.reset, stream.id, errorCodes.none);
    this.#forget(stream);
  }

  #sendBlock(stream: Http2Stream, given: Uint8Array, isLast: boolean): void {
    const block = this.#mustDropTable ? Buffer.concat([noTable, given]) : given;
    this.#mustDropTable = false;
    for (let at = 0; at === 0 || at < block.length; at += frameBytesMax) {
      const type = at === 0 ? frameTypes.headers : frameTypes.continuation;
      const isWhole = at + frameBytesMax >= block.length;
      const ends = (isWhole ? flags.endHeaders : 0) | (at === 0 && isLast ? flags.endStream : 0);
      this.#control(type, ends, stream.id, block.subarray(at, at + frameBytesMax));
    }
  }

  reset(stream: Http2Stream, code: number): void {
    if (stream.isOver) return;
    this.#number(frameTypes.reset, stream.id, code);
    this.#forget(stream);
    stream.handlers?.onCancel();
  }

  writesNow(stream: Http2Stream, parts: readonly Uint8Array[], length: number): boolean {
    const room = Math.min(frameBytesMax, this.#window, this.#windowOf(stream));
    if (length > room || this.#isBlocked) return false;
    this.#window -= length;
    stream.window -= length;
    this.#guard.noteData();
    this.#wake();
    this.output.header(frameTypes.data, 0, stream.id, length);
    for (const part of parts) this.output.add(part);
    return true;
  }

  pump(stream: Http2Stream): void {
    while (stream.hasWaiting) {
      const own = this.#windowOf(stream);
      const room = Math.min(this.#window, own, frameBytesMax);
      if (room <= 0 || this.#isBlocked) {
        if (own > 0 && !stream.isQueued) this.#waiting.push(stream);
        stream.isQueued ||= own > 0;
        return;
      }
      const parts = stream.takeWaiting(room);
      const length = parts.reduce((sum, part) => sum + part.length, 0);
      this.#window -= length;
      stream.window -= length;
      this.#guard.noteData();
      this.#control(frameTypes.data, 0, stream.id, ...parts);
    }
    stream.drained();
  }

  #pumpAll(): void {
    for (let { first } = this.#waiting; first !== undefined; { first } = this.#waiting) {
      if (this.#isBlocked || this.#window <= 0) return;
      // The streams take turns, so this one is now the last.
      this.#waiting.shift();
      first.isQueued = false;
      if (!first.isOver) this.pump(first);
    }
  }

  #windowOf(stream: Http2Stream): number {
    return this.#streamWindow + stream.window;
  }

  #take(frame: Frame): void {
    if (this.#isOver) return;
    const { type, stream } = frame;
    if (this.#block !== undefined && (type !== frameTypes.continuation || stream !== this.#block.stream)) {
      throw new Http2Error('protocol', 'a header block is interrupted');
    }
    if (!this.#isSettled && type !== frameTypes.settings) throw new Http2Error('protocol', 'no settings came first');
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
        return this.#guard.noteEmptyFrame(); // unknown frames
    }
  }

  #takeData(frame: Frame): void {
    const { stream: id, content } = frame;
    this.#mustBeOpened(id);
    this.#received += content.length;
    if (this.#received * 2 > connectionWindowBytes) {
      this.#number(frameTypes.windowUpdate, 0, this.#received);
      this.#received = 0;
    }
    const isLast = (frame.flags & flags.endStream) !== 0;
    const data = unpadded(frame);
    if (data.length === 0 && !isLast) this.#guard.noteEmptyFrame();
    const stream = this.#streams.get(id);
    // The frame may have been on its way when this server ended the stream.
    if (stream === undefined) return;
    if (stream.isClientDone) throw new Http2Error('streamClosed', `data after the end of stream ${id}`);
    stream.received += content.length;
    if (stream.received > streamWindowBytes) throw new Http2Error('flowControl', `too much data on stream ${id}`);
    if (!isLast && stream.received * 2 > streamWindowBytes) {
      this.#number(frameTypes.windowUpdate, id, stream.received);
      stream.received = 0;
    }
    if (!stream.fits(data.length)) return this.reset(stream, errorCodes.protocol);
    this.#give(stream, data, isLast);
  }

  #give(stream: Http2Stream, data: Buffer, isLast: boolean): void {
    if (stream.isOver) return;
    const taken = data.length > 0 ? stream.handlers?.onData(data) : 0;
    if (taken !== undefined && taken < data.length) this.#rest = { stream, data: data.subarray(taken), isLast };
    else if (isLast) this.#clientDone(stream);
  }

  #takeHeaders(frame: Frame): void {
    const { stream, flags: given } = frame;
    if (stream % 2 === 0) throw new Http2Error('protocol', `a client cannot open stream ${stream}`);
    this.#block = { stream, isLast: (given & flags.endStream) !== 0, parts: [], bytes: 0 };
    this.#takeBlock(unpadded(frame), given);
  }

  #takeBlock(part: Buffer, given: number): void {
    const block = this.#block;
    if (block === undefined) throw new Http2Error('protocol', 'the end of a header block without its beginning');
    const isEnd = (given & flags.endHeaders) !== 0;
    if (part.length === 0 && !isEnd) this.#guard.noteEmptyFrame();
    block.bytes += part.length;
    if (block.bytes > headerBytesMax) throw new Http2Error('enhanceYourCalm', 'a header block is too long');
    if (isEnd && block.parts.length === 0) {
      this.#block = undefined;
      return this.#open(block.stream, block.isLast, part);
    }
    block.parts.push(Buffer.from(part));
    if (!isEnd) return undefined;
    this.#block = undefined;
    return this.#open(block.stream, block.isLast, Buffer.concat(block.parts));
  }

  #open(id: number, isLast: boolean, block: Buffer): void {
    // Always decoded, because later blocks refer to it.
    const headers = this.#headers.decode(block);
    const known = this.#streams.get(id);
    if (known !== undefined) {
      if (!isLast || known.isClientDone) throw new Http2Error('protocol', `stream ${id} is opened twice`);
      return this.#headers.isMalformed ? this.reset(known, errorCodes.protocol) : this.#clientDone(known);
    }
    if (id <= this.#lastStream) {
      if (headers.has(':method')) throw new Http2Error('protocol', `stream ${id} is opened too late`);
      return undefined; // trailers of a stream that this server has ended
    }
    this.#lastStream = id;
    if (this.#headers.isMalformed) return this.#number(frameTypes.reset, id, errorCodes.protocol);
    if (this.#isClosing || this.#streams.size >= this.#options.streamsMax || !this.memory.take(this.#headers.bytes)) {
      return this.#number(frameTypes.reset, id, errorCodes.refusedStream);
    }
    const stream = new Http2Stream(id, headers, this.#headers.bytes, this);
    this.#streams.set(id, stream);
    stream.handlers = this.#options.accept(stream);
    if (isLast) this.#clientDone(stream);
  }

  #clientDone(stream: Http2Stream): void {
    stream.isClientDone = true;
    if (!stream.fits(0, true)) this.reset(stream, errorCodes.protocol);
    else if (!stream.isOver) stream.handlers?.onEnd();
  }

  #takeReset({ stream: id, content }: Frame): void {
    if (content.length !== 4) throw new Http2Error('frameSize', 'a reset has 4 bytes');
    this.#mustBeOpened(id);
    this.#guard.noteReset();
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#forget(stream);
    stream.handlers?.onCancel();
  }

  #takeSettings({ flags: given, stream, content }: Frame): void {
    this.#guard.noteEmptyFrame();
    this.#isSettled = true;
    if (stream !== 0) throw new Http2Error('protocol', 'settings belong to the connection');
    const isAck = (given & flags.ack) !== 0;
    if (content.length % 6 !== 0 || (isAck && content.length > 0)) {
      throw new Http2Error('frameSize', `settings of ${content.length} bytes`);
    }
    if (isAck) return;
    const before = this.#streamWindow;
    for (let at = 0; at < content.length; at += 6) {
      this.#takeSetting(content.readUInt16BE(at), content.readUInt32BE(at + 2));
    }
    this.#control(frameTypes.settings, flags.ack, 0, none);
    if (this.#streamWindow <= before) return;
    for (const waiting of this.#streams.values()) if (waiting.hasWaiting) this.pump(waiting);
  }

  #takeSetting(name: number, value: number): void {
    if (name === settings.initialWindow) {
      if (value > windowMax) throw new Http2Error('flowControl', `a window of ${value} bytes`);
      this.#streamWindow = value;
    } else if (name === settings.headerTable) this.#mustDropTable ||= value < tableBytesDefault;
    else if (name === settings.push && value > 1) throw new Http2Error('protocol', `ENABLE_PUSH is ${value}`);
    else if (name === settings.maxFrame && (value < frameBytesMax || value >= 2 ** 24)) {
      throw new Http2Error('protocol', `frames of up to ${value} bytes`);
    }
  }

  #takePing({ flags: given, stream, content }: Frame): void {
    this.#guard.noteEmptyFrame();
    if (stream !== 0) throw new Http2Error('protocol', 'pings belong to the connection');
    if (content.length !== 8) throw new Http2Error('frameSize', 'a ping has 8 bytes');
    if ((given & flags.ack) === 0) this.#control(frameTypes.ping, flags.ack, 0, content);
  }

  #takeWindow({ stream: id, content }: Frame): void {
    if (content.length !== 4) throw new Http2Error('frameSize', 'a window update has 4 bytes');
    const bytes = content.readUInt32BE(0) & windowMax;
    if (bytes < smallGrantBytes) this.#guard.noteEmptyFrame();
    if (id !== 0) this.#mustBeOpened(id);
    const stream = this.#streams.get(id);
    const window = (id === 0 ? this.#window : stream === undefined ? 0 : this.#windowOf(stream)) + bytes;
    if (bytes === 0) throw new Http2Error('protocol', 'a window grows by 0 bytes');
    if (window > windowMax) throw new Http2Error('flowControl', 'a window is too large');
    if (id === 0) {
      this.#window = window;
      this.#pumpAll();
    } else if (stream !== undefined) {
      stream.window += bytes;
      if (stream.hasWaiting) this.pump(stream);
    }
  }

  #mustBeOpened(id: number): void {
    if (id === 0 || id > this.#lastStream) throw new Http2Error('protocol', `stream ${id} is not open`);
  }

  #forget(stream: Http2Stream): void {
    if (!this.#streams.delete(stream.id)) return;
    stream.close();
  }

  /** Sends a frame whose content is a number: a window update or a reset. */
  #number(type: number, stream: number, value: number): void {
    const content = Buffer.alloc(4);
    content.writeUInt32BE(value);
    this.#control(type, 0, stream, content);
  }

  #goAway(code: number, reason: string): void {
    const content = Buffer.alloc(8);
    content.writeUInt32BE(this.#lastStream);
    content.writeUInt32BE(code, 4);
    this.#control(frameTypes.goAway, 0, 0, content, Buffer.from(reason));
  }

  #control(type: number, given: number, stream: number, ...parts: readonly Uint8Array[]): void {
    this.#wake();
    this.output.frame(type, given, stream, ...parts);
  }

  #wake(): void {
    const { length } = this.output;
    if (length === 0 || length >= outputBytes) this.#options.onOutput();
  }
}

const windowMs: Millis = 10_000;
/** The most frames without content: pings, settings, priorities, empty data, and small window updates. */
const emptyFramesMax = 20_000;
/** The most calls that a client may cancel. It may cancel all of them when it stops, but not again and again. */
const resetsMax = 20_000;

/** Counts frames that cost the server more than the client, and ends the connection if there are too many. */
class FloodGuard {
  readonly #now: () => Millis;
  #from: Millis = -Infinity;
  #emptyFrames = 0;
  #resets = 0;

  constructor(now: () => Millis) {
    this.#now = now;
  }

  /** @throws Http2Error */
  noteEmptyFrame(): void {
    this.#renew();
    if (++this.#emptyFrames > emptyFramesMax) {
      throw new Http2Error('enhanceYourCalm', 'too many frames without content');
    }
  }

  /** Data was sent to the client. To measure the network, grpc-go responds with a small window update and a ping. */
  noteData(): void {
    this.#emptyFrames = Math.max(0, this.#emptyFrames - 2);
  }

  /** @throws Http2Error */
  noteReset(): void {
    this.#renew();
    if (++this.#resets > resetsMax) throw new Http2Error('enhanceYourCalm', 'too many cancelled calls');
  }

  #renew(): void {
    const now = this.#now();
    if (now - this.#from < windowMs) return;
    this.#from = now;
    this.#emptyFrames = 0;
    this.#resets = 0;
  }
}

/** A connection starts with little memory, because there may be thousands of idle clients. */
const firstSlabBytes = 4_096;
const slabBytes = 65_536;

/** Frames that wait to be written to the socket, one behind the other. */
export class Output {
  #slab = Buffer.allocUnsafeSlow(firstSlabBytes);
  #start = 0;
  #end = 0;

  get length(): number {
    return this.#end - this.#start;
  }

  /** Writes a frame with its content in parts. */
  frame(type: number, flags: number, stream: number, ...parts: readonly Uint8Array[]): void {
    let length = 0;
    for (const part of parts) length += part.length;
    this.header(type, flags, stream, length);
    for (const part of parts) this.add(part);
  }

  /** Writes the header of a frame, and has room for its content, which follows with `add`. */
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

  /** Returns all waiting frames. The memory belongs to the socket until `reuse`. */
  take(): Buffer {
    const taken = this.#slab.subarray(this.#start, this.#end);
    this.#start = this.#end;
    return taken;
  }

  /** The taken frames are no longer needed, so their memory can be used again. */
  reuse(): void {
    if (this.length > 0) return;
    this.#start = 0;
    this.#end = 0;
  }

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
