import { connect, type Socket } from 'node:net';
import { sha256 } from '@grp/s3/internal';
import { signedHeaders, type Key } from './s3-client.ts';

/** The content of a request, with its SHA-256. */
export interface Sent {
  readonly content: Uint8Array;
  readonly digest: string;
}

interface S3Response {
  readonly status: number;
  /** The length of the content. */
  readonly bytes: number;
  /** Its first `keptBytesMax` bytes. */
  readonly body: string;
}

export function sentOf(content: Uint8Array): Sent {
  return { content, digest: sha256(content) };
}

const nothing = sentOf(new Uint8Array(0));
/** All connections read into the same memory. */
const memory = Buffer.alloc(1_048_576);

/**
 * Sends one signed request after the other, for measurements. `node:http` needs more time than a server for many requests,
 * so all servers would seem equally fast.
 */
export class Connection {
  readonly #socket: Socket;
  readonly #host: string;
  readonly #key: Key;
  readonly #keptBytesMax: number;
  #waiting: PromiseWithResolvers<S3Response> | undefined;
  /** Of the present response. `length` is undefined until its head is complete. */
  #head = '';
  #length: number | undefined;
  #bytes = 0;
  #kept: Buffer[] = [];

  constructor({ host = '127.0.0.1', port, key, keptBytesMax = Infinity }: ConnectionOptions) {
    this.#host = `${host}:${port}`;
    this.#key = key;
    this.#keptBytesMax = keptBytesMax;
    const callback = (count: number): boolean => {
      this.#take(memory.subarray(0, count));
      return true;
    };
    this.#socket = connect({ host, port, noDelay: true, onread: { buffer: memory, callback } });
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

  #take(piece: Buffer): void {
    let content = piece;
    if (this.#length === undefined) {
      const text = this.#head + piece.toString('latin1', 0, 4_096);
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
  readonly key: Key;
  readonly keptBytesMax?: number;
}
