// The framing layer of HTTP/2 (RFC 9113, sections 4 and 6): the protocol's constants, and the reader with which
// connection.ts splits a client's bytes into frames. A client first sends a fixed preface, and then a sequence of
// frames:
//
//   length (3 bytes) | type (1) | flags (1) | reserved bit and stream id (4) | payload (`length` bytes)

/** The frame types. The RFC calls `reset` RST_STREAM. */
export const frameTypes = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;
/** The flag bits of a frame. `ack` and `endStream` share a bit, because they apply to different frame types. */
export const flags = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 32 } as const;
/** The identifiers of the settings in a SETTINGS frame. */
export const settings = {
  headerTable: 1,
  push: 2,
  maxStreams: 3,
  initialWindow: 4,
  maxFrame: 5,
  maxHeaderList: 6,
} as const;
/** The length of the header of each frame. */
export const frameHeaderBytes = 9;
/** The default limit for the payload of a frame. This server neither sends nor accepts larger frames. */
export const frameBytesMax = 16_384;
/** The bytes with which every HTTP/2 client begins its connection. */
export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/** One frame of HTTP/2. */
export interface Frame {
  readonly type: number;
  readonly flags: number;
  /** The stream id, or 0 if the frame concerns the whole connection. */
  readonly stream: number;
  /** The payload. It is a view into the received bytes, not a copy. */
  readonly content: Buffer;
}

const noBytes = Buffer.alloc(0);

/** Checks the preface, and splits the bytes that follow it into frames. */
export class FrameReader {
  #bytes: Buffer = noBytes;
  #at = 0;
  #hasPreface = false;

  push(bytes: Buffer): void {
    this.#bytes = this.#at === this.#bytes.length ? bytes : Buffer.concat([this.#bytes.subarray(this.#at), bytes]);
    this.#at = 0;
  }

  /**
   * Returns the next frame, or undefined if it has not completely arrived yet.
   * @throws Http2Error if the preface is wrong or the frame is too large
   */
  next(): Frame | undefined {
    if (!this.#hasPreface) this.#readPreface();
    const [all, at] = [this.#bytes, this.#at];
    if (!this.#hasPreface || at + frameHeaderBytes > all.length) return this.#keepRest();
    const length = all.readUIntBE(at, 3);
    if (length > frameBytesMax) throw new Http2Error('frameSize', `a frame of ${length} bytes`);
    const start = at + frameHeaderBytes;
    if (start + length > all.length) return this.#keepRest();
    this.#at = start + length;
    const stream = all.readUInt32BE(at + 5) & 0x7fff_ffff;
    const content = all.subarray(start, this.#at);
    return { type: all[at + 3] as number, flags: all[at + 4] as number, stream, content };
  }

  /** Copies the unread bytes, so that an incomplete frame does not keep a large receive buffer in memory. */
  #keepRest(): undefined {
    this.#bytes = this.#at === this.#bytes.length ? noBytes : Buffer.from(this.#bytes.subarray(this.#at));
    this.#at = 0;
  }

  /** Compares as much of the preface as has arrived, so that another protocol is rejected at its first wrong byte. */
  #readPreface(): void {
    const length = Math.min(preface.length, this.#bytes.length);
    if (!this.#bytes.subarray(0, length).equals(preface.subarray(0, length))) {
      throw new Http2Error('protocol', 'this port serves gRPC, which needs HTTP/2');
    }
    this.#hasPreface = length === preface.length;
    if (this.#hasPreface) this.#at = length;
  }
}

/** Returns the payload of a DATA or HEADERS frame without its padding and priority fields. @throws Http2Error */
export function unpadded({ type, flags: frameFlags, content }: Frame): Buffer {
  let [start, end] = [0, content.length];
  if ((frameFlags & flags.padded) !== 0) {
    start = 1;
    end -= content[0] ?? 0;
  }
  if (type === frameTypes.headers && (frameFlags & flags.priority) !== 0) start += 5;
  if (start > end) throw new Http2Error('protocol', 'a frame has more padding than content');
  return content.subarray(start, end);
}

/** Error codes of HTTP/2 (RFC 9113, section 7). */
export const errorCodes = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

/** A connection error: the client has violated HTTP/2 or exceeded a limit. The connection sends GOAWAY and closes. */
export class Http2Error extends Error {
  readonly code: number;

  constructor(code: keyof typeof errorCodes, problem: string) {
    super(problem);
    this.code = errorCodes[code];
  }
}
