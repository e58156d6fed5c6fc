// Serves HTTP/2 requests that are not gRPC calls, such as those from curl, with the server's `http1` listener.
//
// An `HttpExchange` is a small reverse proxy. It replays the request as HTTP/1.1 over an in-memory connection to the
// `node:http` server, and copies the response back to the HTTP/2 stream. The listener therefore gets the same request
// and response objects, and the same timeouts, as for a real HTTP/1.1 client.
import type { ClientRequest, IncomingMessage, Server } from 'node:http';
import { duplexPair } from 'node:stream';
import type { CallOptions } from './call.ts';
import { literalHeader, type Headers } from './http2/headers.ts';
import type { MemoryShare } from './http2/memory.ts';
import { noTrailers, type Http2Stream, type StreamHandlers } from './http2/stream.ts';
import { UploadCharge } from './upload-charge.ts';

/** Hop-by-hop headers apply to a single connection, so they are not forwarded in either direction. */
const hopHeaders = new Set([
  'connection',
  'expect',
  'keep-alive',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
]);
/** The memory that is charged to the client for the parsers and buffers of one exchange. */
const exchangeBytes = 32_768;
/** The overhead that is charged for each chunk of the request body, on top of its bytes. */
const partBytes = 512;

type Client = Pick<CallOptions, 'peer' | 'isKeyHolder'>;

/** The in-memory connections that carry the request of a client that has the cluster key. */
export const ofKeyHolders = new WeakSet<object>();

/** Proxies one request and its response. The request body is charged to the client's memory until the exchange ends. */
export class HttpExchange implements StreamHandlers {
  readonly #stream: Http2Stream;
  readonly #memory: MemoryShare;
  /** The HTTP/1.1 request, or undefined once the exchange has ended. */
  #request: ClientRequest | undefined;
  #response: IncomingMessage | undefined;
  #heldBytes = 0;
  #bodyBytes = 0;
  readonly #charge: UploadCharge;

  constructor(
    stream: Http2Stream,
    server: Server,
    { memory, uploads, ...client }: Client & Pick<CallOptions, 'memory' | 'uploads'>,
  ) {
    this.#charge = new UploadCharge(uploads, stream.headers.get(':path') ?? '');
    this.#stream = stream;
    this.#memory = memory;
    if (!this.#hold(exchangeBytes)) return;

    try {
      this.#request = requestTo(server, stream.headers, client);
      this.#request.on('response', (response) => this.#respond(response));
      this.#request.on('error', () => {
        if (this.#response?.complete !== true) this.#fail(500);
      });
      this.#request.flushHeaders();
    } catch {
      this.#fail(400); // The method, the path or a header is not valid in HTTP/1.1.
    }
  }

  onData(bytes: Buffer): number {
    if (this.#request === undefined) return bytes.length;
    this.#bodyBytes += bytes.length;
    try {
      this.#charge.growTo(this.#bodyBytes);
    } catch {
      this.#fail(429);
      return bytes.length;
    }
    if (this.#hold(bytes.length + partBytes)) this.#request.write(Buffer.from(bytes));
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

    response.on('data', (bytes: Buffer) => {
      if (!this.#stream.write([bytes])) response.pause();
    });
    response.on('error', () => this.#fail(500));
    response.on('end', () => {
      this.#stream.end(noTrailers);
      this.#close();
    });
  }

  /** Charges `bytes` to the client's memory. If there is no room, fails the exchange and returns false. */
  #hold(bytes: number): boolean {
    const hasRoom = this.#memory.take(bytes);
    if (hasRoom) this.#heldBytes += bytes;
    else this.#fail(429);
    return hasRoom;
  }

  /** Ends the exchange with an error status, or resets the stream if the response headers were already sent. */
  #fail(status: number): void {
    if (this.#response === undefined) this.#stream.end(literalHeader(':status', String(status)));
    else this.#stream.abort();
    this.#close();
  }

  #close(): void {
    this.#memory.free(this.#heldBytes);
    this.#heldBytes = 0;
    this.#charge.refund();
    this.#request?.socket?.destroy();
    this.#request?.destroy();
    this.#request = undefined;
  }
}

/** Starts an HTTP/1.1 request to `server` over an in-memory connection that appears to come from the client. */
function requestTo(server: Server, headers: Headers, { peer, isKeyHolder }: Client): ClientRequest {
  const passed = [...headers].filter(([name]) => !name.startsWith(':') && !hopHeaders.has(name));
  if (!headers.has('content-length')) passed.push(['transfer-encoding', 'chunked']);

  return process.getBuiltinModule('node:http').request({
    method: headers.get(':method'),
    path: headers.get(':path'),
    headers: { host: headers.get(':authority') ?? '', ...Object.fromEntries(passed) },
    createConnection() {
      const [near, far] = duplexPair();
      near.on('close', () => far.destroy());
      // End `near` instead of destroying it, so that what the server has already written can still be read.
      far.on('close', () => near.push(null));
      if (isKeyHolder === true) ofKeyHolders.add(far);
      server.emit('connection', Object.assign(far, { remoteAddress: peer }));
      return near;
    },
  });
}
