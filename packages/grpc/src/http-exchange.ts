// Serves a request of HTTP/2 that is no gRPC call, such as one of curl, with a listener for HTTP/1.1. The request goes to
// the HTTP server through a connection in memory, so the listener gets the same objects and time limits as otherwise.
import type { ClientRequest, IncomingMessage, Server } from 'node:http';
import { duplexPair } from 'node:stream';
import type { CallOptions } from './call.ts';
import { literalHeader, type Headers } from './http2/headers.ts';
import { noTrailers, type Http2Stream, type MemoryShare, type StreamHandlers } from './http2/stream.ts';

/** These describe one connection, so they do not pass in either direction. */
const hopHeaders = new Set([
  'connection',
  'expect',
  'keep-alive',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
]);
/** The memory that an exchange counts for its parsers and buffers, and for each part of its body beside the bytes. */
const exchangeBytes = 32_768;
const partBytes = 512;

/** One request and its response. The body of the request counts against the client's memory until the response ends. */
export class HttpExchange implements StreamHandlers {
  readonly #stream: Http2Stream;
  readonly #memory: MemoryShare;
  /** Undefined: the exchange has ended. */
  #request: ClientRequest | undefined;
  #response: IncomingMessage | undefined;
  #heldBytes = 0;

  constructor(stream: Http2Stream, server: Server, { peer, memory }: Pick<CallOptions, 'peer' | 'memory'>) {
    this.#stream = stream;
    this.#memory = memory;
    if (!this.#hold(exchangeBytes)) return;

    try {
      this.#request = requestTo(server, stream.headers, peer);
      this.#request.on('response', (response) => this.#respond(response));
      this.#request.on('error', () => this.#response?.complete === true || this.#fail(500));
      this.#request.flushHeaders();
    } catch {
      this.#fail(400); // HTTP/1.1 does not allow its method, its path or a header
    }
  }

  onData(bytes: Buffer): number {
    if (this.#request !== undefined && this.#hold(bytes.length + partBytes)) this.#request.write(Buffer.from(bytes));
    return bytes.length;
  }

  onEnd(): void {
    this.#request?.end();
  }

  onCancel(): void {
    this.#close();
  }

  onDrain(): void {
    this.#response?.resume();
  }

  #respond(response: IncomingMessage): void {
    this.#response = response;
    const headers = Object.entries(response.headersDistinct).flatMap(([name, values = []]) =>
      hopHeaders.has(name) ? [] : values.map((value) => literalHeader(name, value)),
    );
    this.#stream.respond(Buffer.concat([literalHeader(':status', String(response.statusCode)), ...headers]));

    response.on('data', (bytes: Buffer) => this.#stream.write([bytes]) || response.pause());
    response.on('error', () => this.#fail(500));
    response.on('end', () => {
      this.#stream.end(noTrailers);
      this.#close();
    });
  }

  /** False: the client has used up its memory, and the exchange has ended. */
  #hold(bytes: number): boolean {
    const hasRoom = this.#memory.take(bytes);
    if (hasRoom) this.#heldBytes += bytes;
    else this.#fail(429);
    return hasRoom;
  }

  #fail(status: number): void {
    if (this.#response === undefined) this.#stream.end(literalHeader(':status', String(status)));
    else this.#stream.abort();
    this.#close();
  }

  #close(): void {
    this.#memory.free(this.#heldBytes);
    this.#heldBytes = 0;
    this.#request?.socket?.destroy();
    this.#request?.destroy();
    this.#request = undefined;
  }
}

function requestTo(server: Server, headers: Headers, peer: string): ClientRequest {
  const passed = [...headers].filter(([name]) => !name.startsWith(':') && !hopHeaders.has(name));
  if (!headers.has('content-length')) passed.push(['transfer-encoding', 'chunked']);

  return process.getBuiltinModule('node:http').request({
    method: headers.get(':method'),
    path: headers.get(':path'),
    headers: { host: headers.get(':authority') ?? '', ...Object.fromEntries(passed) },
    createConnection() {
      const [near, far] = duplexPair();
      near.on('close', () => far.destroy());
      far.on('close', () => near.push(null)); // after what the server has written
      server.emit('connection', Object.assign(far, { remoteAddress: peer }));
      return near;
    },
  });
}
