/** The numbers of the types of frames. */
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
/** The bits of the flags of a frame. */
export const flags = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 32 } as const;
/** The numbers of the settings in a SETTINGS frame. */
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
/** The largest content of a frame, unless the receiver allows more. */
export const frameBytesMax = 16_384;
/** What a client sends first. */
export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/** One frame of HTTP/2. */
export interface Frame {
  readonly type: number;
  readonly flags: number;
  /** 0: the connection. */
  readonly stream: number;
  readonly content: Buffer;
}

const noBytes = Buffer.alloc(0);

/** Cuts the bytes of a connection into frames. */
export class FrameReader {
  #bytes: Buffer = noBytes;
  #at = 0;
  #hasPreface = false;

  push(bytes: Buffer): void {
    this.#bytes = this.#at === this.#bytes.length ? bytes : Buffer.concat([this.#bytes.subarray(this.#at), bytes]);
    this.#at = 0;
  }

  /** Returns the next frame; undefined: it has not arrived as a whole. @throws Http2Error */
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

  /** Copies the rest, so that it does not keep the whole buffer in memory. */
  #keepRest(): undefined {
    this.#bytes = this.#at === this.#bytes.length ? noBytes : Buffer.from(this.#bytes.subarray(this.#at));
    this.#at = 0;
  }

  #readPreface(): void {
    const length = Math.min(preface.length, this.#bytes.length);
    if (!this.#bytes.subarray(0, length).equals(preface.subarray(0, length))) {
      throw new Http2Error('protocol', 'this port serves gRPC, which needs HTTP/2');
    }
    this.#hasPreface = length === preface.length;
    if (this.#hasPreface) this.#at = length;
  }
}

/** The content of a DATA or HEADERS frame without its padding and priority. @throws Http2Error */
export function unpadded({ type, flags: given, content }: Frame): Buffer {
  let [start, end] = [0, content.length];
  if ((given & flags.padded) !== 0) {
    start = 1;
    end -= content[0] ?? 0;
  }
  if (type === frameTypes.headers && (given & flags.priority) !== 0) start += 5;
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

/** The client has violated HTTP/2, so its connection ends. */
export class Http2Error extends Error {
  readonly code: number;

  constructor(code: keyof typeof errorCodes, problem: string) {
    super(problem);
    this.code = errorCodes[code];
  }
}
