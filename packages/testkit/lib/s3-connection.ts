// A minimal S3 client on a raw TCP or TLS socket, for benchmarks and soak tests. For many kinds of request, `node:http`
// takes longer than the server does, which would make all servers seem equally fast.
//
// The client implements just enough of HTTP/1.1. It has one request in flight at a time, and takes the length of a
// response from `Content-Length`. If a response has a `Transfer-Encoding`, it closes the connection.
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { sha256 } from '@grp/s3/internal';
import { signedHeaders, type Key } from './s3-client.ts';

/** A request body with its SHA-256, so that a body that is sent many times is hashed only once. */
export interface Sent {
  readonly content: Uint8Array;
  readonly digest: string;
}

interface S3Response {
  readonly status: number;
  /** The length of the whole body. */
  readonly bytes: number;
  /** The first `keptBytesMax` bytes of the body, as text. */
  readonly body: string;
}

export function sentOf(content: Uint8Array): Sent {
  return { content, digest: sha256(content) };
}

const nothing = sentOf(new Uint8Array(0));
/**
 * The read buffer that all connections share. This is safe because `#receive` copies whatever it keeps before it
 * returns.
 */
const readBuffer = Buffer.alloc(1_048_576);

/** One keep-alive connection. Wait for the result of each `send` before calling it again. */
export class Connection {
  readonly #socket: Socket;
  readonly #host: string;
  readonly #key: Key;
  readonly #keptBytesMax: number;
  #waiting: PromiseWithResolvers<S3Response> | undefined;
  /** The status line and the headers of the current response, as far as they have arrived. */
  #head = '';
  /** The `Content-Length` of the current response. Undefined until all its headers have arrived. */
  #length: number | undefined;
  /** How many bytes of the body have arrived. */
  #bytes = 0;
  #kept: Buffer[] = [];

  constructor({ host = '127.0.0.1', port, key, ca, keptBytesMax = Infinity }: ConnectionOptions) {
    this.#host = `${host}:${port}`;
    this.#key = key;
    this.#keptBytesMax = keptBytesMax;
    const callback = (count: number): boolean => {
      this.#receive(readBuffer.subarray(0, count));
      return true;
    };
    const options = { host, port, onread: { buffer: readBuffer, callback } };
    this.#socket = (ca === undefined ? connect(options) : connectTls({ ...options, ca })).setNoDelay();
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => this.#waiting?.reject(new Error(`${this.#host} has closed the connection`)));
  }

  async send(method: string, url: string, { content, digest } = nothing): Promise<S3Response> {
    if (this.#socket.closed) throw new Error(`${this.#host} has closed the connection`);
    const headers = { host: this.#host, 'content-length': String(content.length) };
    const lines = Object.entries(signedHeaders(this.#key, { method, url, headers, payload: digest }));
    this.#waiting = Promise.withResolvers();
    this.#socket.cork();
    this.#socket.write(`${method} ${url} HTTP/1.1\r\n${lines.map((line) => `${line.join(': ')}\r\n`).join('')}\r\n`);
    if (content.length > 0) this.#socket.write(content);
    this.#socket.uncork();
    return this.#waiting.promise;
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Parses the next piece of the response, and resolves the pending `send` once the body is complete. */
  #receive(piece: Buffer): void {
    let content = piece;
    if (this.#length === undefined) {
      const text = this.#head + piece.toString('latin1', 0, 4_096);
      // `end` is where the body starts. It is 3 if the blank line after the headers has not arrived yet.
      const end = text.indexOf('\r\n\r\n') + 4;
      content = piece.subarray(end - this.#head.length);
      this.#head = end < 4 ? text : text.slice(0, end);
      if (end < 4) return;
      if (/\r\ntransfer-encoding:/i.test(this.#head)) return this.close();
      this.#length = Number(/\r\ncontent-length: (\d+)/i.exec(this.#head)?.[1] ?? 0);
    }
    if (this.#bytes < this.#keptBytesMax) {
      this.#kept.push(Buffer.from(content.subarray(0, this.#keptBytesMax - this.#bytes)));
    }
    this.#bytes += content.length;
    if (this.#bytes < this.#length) return;
    const response = {
      status: Number(this.#head.slice(9, 12)),
      bytes: this.#bytes,
      body: Buffer.concat(this.#kept).toString(),
    };
    [this.#head, this.#length, this.#bytes, this.#kept] = ['', undefined, 0, []];
    this.#waiting?.resolve(response);
  }
}

interface ConnectionOptions {
  readonly host?: string | undefined;
  readonly port: number;
  /** If set, the connection uses TLS, and trusts this CA. */
  readonly ca?: string;
  readonly key: Key;
  /** How many bytes of each response body to keep. The rest is only counted. By default, the whole body is kept. */
  readonly keptBytesMax?: number;
}
