// A minimal gRPC client for benchmarks, which speaks HTTP/2 directly on a TCP or TLS socket. The same client drives
// grp's streams and etcd's unary calls.
//
// It does as little work per call as possible, so that a benchmark measures the server rather than the client. grpc-js
// needs 120 µs of CPU time per unary call, which on two cores would halve the throughput of any server. This client
// encodes the headers once and reuses them, sends all frames of one event loop turn in a single write, and does not
// decode responses.
//
// It is not a general client. It ignores response headers and trailers, including the gRPC status, and treats a call as
// successful if a message came back. It also sends each message as one DATA frame, so a message must fit in a frame.
//
// A "benchmark client" (`LoadWrite`) is a function that sends one request and passes its outcome to a callback.
// measuring.ts calls many of them in a loop to generate load.
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { parseAddress } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import {
  flags,
  type Frame,
  frameHeaderBytes,
  FrameReader,
  frameTypes,
  preface,
  settings,
  literalHeader,
} from '@grp/grpc/internal';
import type { ClientTls } from './encryption.ts';
import type { LoadWrite } from './measuring.ts';

/** The flow control window that the client offers, about 1 GiB, so that the server does not have to wait for it. */
const windowBytes = 0x3fff_0000;
/** The client replenishes the connection's window after receiving this many bytes. It never replenishes a stream's. */
const grantAtBytes = 8_388_608;
const noBytes = Buffer.alloc(0);

/** The callbacks of one gRPC call, which occupies one HTTP/2 stream. */
interface CallHandlers {
  /** Called with each complete gRPC message, without its five-byte prefix. */
  readonly onMessage: (message: Buffer) => void;
  /**
   * Called when the call ends. `hasMessage` says whether any message arrived, which for a unary call means success. It
   * is false if the connection closed first.
   */
  readonly onEnd: (hasMessage: boolean) => void;
}

interface OpenCall extends CallHandlers {
  hasMessage: boolean;
  /** The start of a message that has not arrived completely yet. */
  rest: Buffer;
  /** How many more bytes the server's flow control allows on this stream. */
  window: number;
}

/** One HTTP/2 connection. */
export class Http2Client {
  readonly #socket: Socket;
  readonly #authority: string;
  readonly #scheme: 'http' | 'https';
  readonly #calls = new Map<number, OpenCall>();
  /** The id of the next stream. HTTP/2 gives clients the odd ids. */
  #nextStream = 1;
  /** The frames that the next write to the socket will send. */
  #out: Buffer[] = [];
  readonly #in = new FrameReader();
  /** The bytes of data received since the connection's window was last replenished. */
  #received = 0;
  /** How many more bytes the server's flow control allows on the connection. 65,535 is HTTP/2's default. */
  #sendWindow = 65_535;
  /** The initial send window of a new stream, which the server's SETTINGS frame can change. */
  #streamWindow = 65_535;
  /** DATA frames that are waiting for the server to widen a window, oldest first. */
  #blocked: { readonly stream: number; readonly frame: Buffer }[] = [];

  /** @param address `host:port` */
  constructor(address: string, tls?: ClientTls) {
    this.#authority = address;
    this.#scheme = tls === undefined ? 'http' : 'https';
    const at = parseAddress(address);
    this.#socket = tls === undefined ? connect(at) : connectTls({ ...at, ...tls, ALPNProtocols: ['h2'] });
    this.#socket.setNoDelay();
    // `FrameReader` was written for servers, so it expects the stream to begin with the client's preface.
    this.#in.push(preface);
    this.#socket.on('data', (bytes) => {
      this.#in.push(bytes);
      for (let next = this.#in.next(); next !== undefined; next = this.#in.next()) this.#handleFrame(next);
    });
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => {
      for (const call of this.#calls.values()) call.onEnd(false);
      this.#calls.clear();
    });
    this.#write(preface);
    // Disable server push, and set the window of each stream. The connection's window needs a frame of its own.
    const ownSettings = new ByteWriter().u16(settings.push).u32(0).u16(settings.initialWindow).u32(windowBytes);
    this.#write(frame(frameTypes.settings, 0, 0, ownSettings.finish()));
    this.#grantWindow(windowBytes);
  }

  /** Encodes the headers for calls to the method at `path`. The result can be reused for any number of calls. */
  headers(path: string, metadata: Readonly<Record<string, string>> = {}): Buffer {
    const all = {
      ':method': 'POST',
      ':scheme': this.#scheme,
      ':path': path,
      ':authority': this.#authority,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...metadata,
    };
    return Buffer.concat(Object.entries(all).map(([name, value]) => literalHeader(name, value)));
  }

  /** Starts a unary call, which has one request and one response. */
  unary(headers: Buffer, message: Uint8Array, handlers: CallHandlers): void {
    this.#send(this.#open(headers, handlers), message, flags.endStream);
  }

  /** Makes a unary call. Resolves with its response, or with undefined if it failed. */
  ask(path: string, request: Uint8Array, headers?: Record<string, string>): Promise<Buffer | undefined> {
    return new Promise((resolve) => {
      let response: Buffer | undefined;
      this.unary(this.headers(path, headers), request, {
        onMessage: (message) => (response = Buffer.from(message)),
        onEnd: () => resolve(response),
      });
    });
  }

  /** Returns a benchmark client that makes the same unary call each time it is invoked. */
  repeated(path: string, request: Uint8Array): LoadWrite {
    const headers = this.headers(path);
    return (done) => this.unary(headers, request, { onMessage: () => {}, onEnd: done });
  }

  /** Opens a bidirectional stream. Returns a function that sends a message on it. */
  stream(headers: Buffer, handlers: CallHandlers): (message: Uint8Array) => void {
    const stream = this.#open(headers, handlers);
    return (message) => this.#send(stream, message, 0);
  }

  /**
   * Returns a benchmark client that sends all its requests on a single stream, with one request in flight at a time.
   * `next` supplies each request, and `isOk` checks its response.
   */
  inTurn(headers: Buffer, isOk: (response: Buffer) => boolean, next: () => Uint8Array): LoadWrite {
    let waiting: ((isOk: boolean) => void) | undefined;
    const send = this.stream(headers, {
      onMessage: (response) => waiting?.(isOk(response)),
      onEnd: () => waiting?.(false),
    });
    return (done) => {
      waiting = done;
      send(next());
    };
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Starts a call by sending its headers, and returns the id of its stream. */
  #open(headers: Buffer, handlers: CallHandlers): number {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#calls.set(stream, { ...handlers, hasMessage: false, rest: noBytes, window: this.#streamWindow });
    this.#write(frame(frameTypes.headers, flags.endHeaders, stream, headers));
    return stream;
  }

  /** Sends a message after gRPC's five-byte prefix: a compression flag and the length. */
  #send(stream: number, message: Uint8Array, frameFlags: number): void {
    const content = Buffer.allocUnsafe(5 + message.length);
    content[0] = 0; // not compressed
    content.writeUInt32BE(message.length, 1);
    content.set(message, 5);
    this.#sendFrame(stream, frame(frameTypes.data, frameFlags, stream, content));
  }

  /** Sends a DATA frame if flow control allows it. Otherwise, or if earlier frames are still waiting, queues it. */
  #sendFrame(stream: number, bytes: Buffer): void {
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    const size = bytes.length - frameHeaderBytes;
    if (this.#blocked.length > 0 || this.#sendWindow < size || call.window < size) {
      this.#blocked.push({ stream, frame: bytes });
      return;
    }
    this.#sendWindow -= size;
    call.window -= size;
    this.#write(bytes);
  }

  /** Buffers a frame. The first frame in the buffer schedules one write for all frames of this event loop turn. */
  #write(bytes: Buffer): void {
    if (this.#out.push(bytes) > 1) return;
    setImmediate(() => {
      const all = Buffer.concat(this.#out);
      this.#out = [];
      if (!this.#socket.destroyed) this.#socket.write(all);
    });
  }

  /** Allows the server to send this many more bytes on the connection. */
  #grantWindow(bytes: number): void {
    this.#write(frame(frameTypes.windowUpdate, 0, 0, new ByteWriter(4).u32(bytes).finish()));
  }

  #handleFrame({ type, flags: frameFlags, stream, content }: Frame): void {
    const call = this.#calls.get(stream);
    const isAck = (frameFlags & flags.ack) !== 0;
    if (type === frameTypes.data) {
      this.#received += content.length;
      if (this.#received > grantAtBytes) {
        this.#grantWindow(this.#received);
        this.#received = 0;
      }
      if (call !== undefined) deliverMessages(call, content);
    } else if (type === frameTypes.windowUpdate) this.#widenSendWindow(call, stream, content.readUInt32BE(0));
    else if (type === frameTypes.settings && !isAck) this.#applySettings(content);
    else if (type === frameTypes.ping && !isAck) this.#write(frame(frameTypes.ping, flags.ack, 0, content));
    else if (type === frameTypes.goAway) this.#socket.end();

    // SETTINGS and PING use the bit of END_STREAM for ACK, so check the type of the frame too.
    const mayEnd = type === frameTypes.data || type === frameTypes.headers;
    const endsStream = type === frameTypes.reset || (mayEnd && (frameFlags & flags.endStream) !== 0);
    if (call === undefined || !endsStream) return;
    this.#calls.delete(stream);
    call.onEnd(call.hasMessage);
  }

  /** Acknowledges the server's settings. Only the initial window size is applied, which also affects open streams. */
  #applySettings(content: Buffer): void {
    // Each setting is a two-byte id and a four-byte value.
    for (let at = 0; at + 6 <= content.length; at += 6) {
      if (content.readUInt16BE(at) !== settings.initialWindow) continue;
      const size = content.readUInt32BE(at + 2);
      for (const call of this.#calls.values()) call.window += size - this.#streamWindow;
      this.#streamWindow = size;
    }
    this.#write(frame(frameTypes.settings, flags.ack, 0, noBytes));
  }

  /** Handles a WINDOW_UPDATE frame, in which stream 0 means the whole connection, and retries the queued frames. */
  #widenSendWindow(call: OpenCall | undefined, stream: number, bytes: number): void {
    if (stream === 0) this.#sendWindow += bytes;
    else if (call !== undefined) call.window += bytes;
    for (const blocked of this.#blocked.splice(0)) this.#sendFrame(blocked.stream, blocked.frame);
  }
}

/**
 * Splits the payload of a DATA frame into gRPC messages. Each starts with a compression flag and a four-byte length.
 */
function deliverMessages(call: OpenCall, content: Buffer): void {
  const all = call.rest.length === 0 ? content : Buffer.concat([call.rest, content]);
  let at = 0;
  while (at + 5 <= all.length) {
    const end = at + 5 + all.readUInt32BE(at + 1);
    if (end > all.length) break;
    call.hasMessage = true;
    call.onMessage(all.subarray(at + 5, end));
    at = end;
  }
  call.rest = at === all.length ? noBytes : Buffer.from(all.subarray(at));
}

/** Encodes an HTTP/2 frame, whose header holds the length of the content, the type, the flags and the stream id. */
function frame(type: number, frameFlags: number, stream: number, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(frameHeaderBytes + content.length);
  bytes.writeUIntBE(content.length, 0, 3);
  bytes[3] = type;
  bytes[4] = frameFlags;
  bytes.writeUInt32BE(stream, 5);
  bytes.set(content, frameHeaderBytes);
  return bytes;
}

/** Opens a pool of connections. Returns a function that assigns them round-robin to clients, by the client's index. */
export function connectAll(address: string, connections: number, tls?: ClientTls): (client: number) => Http2Client {
  const pool = Array.from({ length: connections }, () => new Http2Client(address, tls));
  return (client) => pool[client % pool.length] as Http2Client;
}

/**
 * Encodes etcd's `message PutRequest { bytes key = 1; bytes value = 2; }`. 10 and 18 are the tags of the two fields.
 */
export function putRequest(key: string, valueBytes: number): Uint8Array {
  return new ByteWriter(valueBytes + 64).varint(10).text(key).varint(18).text('v'.repeat(valueBytes)).finish();
}
