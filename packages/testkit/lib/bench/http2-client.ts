// gRPC over one TCP connection with as little work per call as possible, so that what is measured is the server and not this
// process: headers are one constant block, responses are counted and not decoded. The same client drives grp's streams and
// etcd's unary calls. grpc-js needs 120 µs of CPU time per unary call, which on two cores would halve any server.
import { connect, type Socket } from 'node:net';
import { parseAddress } from '@grp/core';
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
import type { LoadWrite } from './measuring.ts';

const windowBytes = 0x3fff_0000;
const grantAtBytes = 8_388_608;
const noBytes = Buffer.alloc(0);

/** What happens on one HTTP/2 stream. */
interface CallHandlers {
  /** A whole gRPC message, without its prefix. */
  readonly onMessage: (message: Buffer) => void;
  /** It is over; `hasMessage`: there was one, which a failed unary call has not. */
  readonly onEnd: (hasMessage: boolean) => void;
}

interface OpenCall extends CallHandlers {
  hasMessage: boolean;
  /** The beginning of a message whose rest has not arrived. */
  rest: Buffer;
  /** What the server takes now on this stream. */
  window: number;
}

/** One HTTP/2 connection without TLS. */
export class Http2Client {
  readonly #socket: Socket;
  readonly #authority: string;
  readonly #calls = new Map<number, OpenCall>();
  #nextStream = 1;
  #out: Buffer[] = [];
  readonly #in = new FrameReader();
  #received = 0;
  #sendWindow = 65_535;
  #streamWindow = 65_535;
  /** Messages that wait until the server takes more. */
  #blocked: { readonly stream: number; readonly frame: Buffer }[] = [];

  /** @param address `host:port` */
  constructor(address: string) {
    this.#authority = address;
    this.#socket = connect({ ...parseAddress(address), noDelay: true });
    this.#in.push(preface); // it reads what clients send, which begins like this
    this.#socket.on('data', (bytes) => {
      this.#in.push(bytes);
      for (let next = this.#in.next(); next !== undefined; next = this.#in.next()) this.#take(next);
    });
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => {
      for (const call of this.#calls.values()) call.onEnd(false);
      this.#calls.clear();
    });
    this.#write(preface);
    const own = new ByteWriter().u16(settings.push).u32(0).u16(settings.initialWindow).u32(windowBytes);
    this.#write(frame(frameTypes.settings, 0, 0, own.finish()));
    this.#grant(windowBytes);
  }

  /** The header block of a call; made once per path. */
  headers(path: string, metadata: Readonly<Record<string, string>> = {}): Buffer {
    const all = {
      ':method': 'POST',
      ':scheme': 'http',
      ':path': path,
      ':authority': this.#authority,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...metadata,
    };
    return Buffer.concat(Object.entries(all).map(([name, value]) => literalHeader(name, value)));
  }

  /** One request, one response. */
  unary(headers: Buffer, message: Uint8Array, handlers: CallHandlers): void {
    this.#send(this.#open(headers, handlers), message, flags.endStream);
  }

  /** The response of one call. Undefined: it failed. */
  ask(path: string, request: Uint8Array): Promise<Buffer | undefined> {
    return new Promise((resolve) => {
      let response: Buffer | undefined;
      this.unary(this.headers(path), request, {
        onMessage: (message) => (response = Buffer.from(message)),
        onEnd: () => resolve(response),
      });
    });
  }

  /** The same call again and again. */
  repeated(path: string, request: Uint8Array): LoadWrite {
    const headers = this.headers(path);
    return (done) => this.unary(headers, request, { onMessage: () => {}, onEnd: done });
  }

  /** A stream in both directions; gives how to send a message on it. */
  stream(headers: Buffer, handlers: CallHandlers): (message: Uint8Array) => void {
    const stream = this.#open(headers, handlers);
    return (message) => this.#send(stream, message, 0);
  }

  /** Requests on one stream, each after the response to the one before. */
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

  #open(headers: Buffer, handlers: CallHandlers): number {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#calls.set(stream, { ...handlers, hasMessage: false, rest: noBytes, window: this.#streamWindow });
    this.#write(frame(frameTypes.headers, flags.endHeaders, stream, headers));
    return stream;
  }

  #send(stream: number, message: Uint8Array, given: number): void {
    const content = Buffer.allocUnsafe(5 + message.length);
    content[0] = 0; // not compressed
    content.writeUInt32BE(message.length, 1);
    content.set(message, 5);
    this.#sendFrame(stream, frame(frameTypes.data, given, stream, content));
  }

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

  #write(bytes: Buffer): void {
    if (this.#out.push(bytes) > 1) return;
    setImmediate(() => {
      const all = Buffer.concat(this.#out);
      this.#out = [];
      if (!this.#socket.destroyed) this.#socket.write(all);
    });
  }

  #grant(bytes: number): void {
    this.#write(frame(frameTypes.windowUpdate, 0, 0, new ByteWriter(4).u32(bytes).finish()));
  }

  #take({ type, flags: given, stream, content }: Frame): void {
    const call = this.#calls.get(stream);
    const isAck = (given & flags.ack) !== 0;
    if (type === frameTypes.data) {
      this.#received += content.length;
      if (this.#received > grantAtBytes) {
        this.#grant(this.#received);
        this.#received = 0;
      }
      if (call !== undefined) takeMessages(call, content);
    } else if (type === frameTypes.windowUpdate) this.#widen(call, stream, content.readUInt32BE(0));
    else if (type === frameTypes.settings && !isAck) this.#configure(content);
    else if (type === frameTypes.ping && !isAck) this.#write(frame(frameTypes.ping, flags.ack, 0, content));
    else if (type === frameTypes.goAway) this.#socket.end();
    const mayEnd = type === frameTypes.data || type === frameTypes.headers;
    if (call === undefined || !(type === frameTypes.reset || (mayEnd && (given & flags.endStream) !== 0))) return;
    this.#calls.delete(stream);
    call.onEnd(call.hasMessage);
  }

  #configure(content: Buffer): void {
    for (let at = 0; at + 6 <= content.length; at += 6) {
      if (content.readUInt16BE(at) !== settings.initialWindow) continue;
      const size = content.readUInt32BE(at + 2);
      for (const call of this.#calls.values()) call.window += size - this.#streamWindow;
      this.#streamWindow = size;
    }
    this.#write(frame(frameTypes.settings, flags.ack, 0, noBytes));
  }

  #widen(call: OpenCall | undefined, stream: number, bytes: number): void {
    if (stream === 0) this.#sendWindow += bytes;
    else if (call !== undefined) call.window += bytes;
    for (const blocked of this.#blocked.splice(0)) this.#sendFrame(blocked.stream, blocked.frame);
  }
}

function takeMessages(call: OpenCall, content: Buffer): void {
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

function frame(type: number, given: number, stream: number, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(frameHeaderBytes + content.length);
  bytes.writeUIntBE(content.length, 0, 3);
  bytes[3] = type;
  bytes[4] = given;
  bytes.writeUInt32BE(stream, 5);
  bytes.set(content, frameHeaderBytes);
  return bytes;
}

/** The connection of each client, which some share. */
export function connectAll(address: string, connections: number): (client: number) => Http2Client {
  const pool = Array.from({ length: connections }, () => new Http2Client(address));
  return (client) => pool[client % pool.length] as Http2Client;
}

/** etcd's `message PutRequest { bytes key = 1; bytes value = 2; }`. */
export function putRequest(key: string, valueBytes: number): Uint8Array {
  return new ByteWriter(valueBytes + 64).varint(10).text(key).varint(18).text('v'.repeat(valueBytes)).finish();
}
