// Manages "streams": HTTP responses that stay open for as long as the client wants, such as those for events, watches,
// the chat and the console.
//
// Each HTTP server has one `HttpStreams`. It limits the number of streams, so that they cannot use up the connections
// and file descriptors that ordinary requests need. It also runs one heartbeat timer for all of them. A heartbeat pings
// idle streams so that proxies keep them open, and disconnects clients that have stopped reading.
//
// A route calls `HttpStreams.open` to get an `HttpStream`. The headers are not sent until `begin` or the first write,
// so up to then the route can still respond with an error. The stream counts against the limit until its response ends
// or its client disconnects.
import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { Gzip } from 'node:zlib';
import type { Cancel, Clock } from '@grp/core';
import { hostConfig, type HostConfig } from '../config.ts';
import { httpError } from '../errors.ts';
import { descriptorsMax, type Capacity } from '../health/capacity.ts';
import type { HttpReply } from './router.ts';

/** The format of a stream of JSON texts. */
export interface StreamFormat {
  readonly contentType: string;
  /** Text before the first event. */
  readonly opening: string;
  readonly frame: (json: string) => string;
  /** A keep-alive text that readers ignore, or an empty string if the format has none. */
  readonly ping: string;
}

/** Server-sent events, which browsers can read. */
export const serverSentEvents: StreamFormat = {
  contentType: 'text/event-stream; charset=utf-8',
  // `: open` tells the reader that it will get all events from now on. `retry` tells it to reconnect after one second
  // if the stream breaks.
  opening: ': open\nretry: 1000\n\n',
  frame: (json) => `data: ${json}\n\n`,
  ping: ': ping\n\n',
};

/** One JSON text per line. */
export const jsonLines: StreamFormat = {
  contentType: 'application/x-ndjson; charset=utf-8',
  opening: '',
  frame: (json) => `${json}\n`,
  ping: '',
};

/** A client that has read nothing for this many heartbeats is disconnected. */
export const blockedBeatsMax = 4;
/**
 * The streams of one port may use a quarter of the process's file descriptors, and all streams together three eighths.
 * Both limits are below those that `ConnectionGuard` puts on connections, which leaves room for ordinary requests. For
 * example, with 1,024 descriptors the guard allows 512 connections, of which 384 may be streams.
 */
const portStreamsMax = Math.floor((descriptorsMax() ?? Infinity) / 4);
const processStreamsMax = Math.floor(((descriptorsMax() ?? Infinity) * 3) / 8);
/** The number of open streams on all HTTP servers of this process. */
const inProcess = { count: 0 };

/**
 * The part of a reply that a stream needs. `raw` is the `node:http` response, and `hijack` tells Fastify not to send a
 * response itself. A plain `node:http` server has no `hijack`.
 */
type StreamReply = Pick<HttpReply, 'raw'> & Partial<Pick<HttpReply, 'hijack'>>;

/** One long-lived response. Until `begin` is called, its route can still respond with an error instead. */
class HttpStream {
  readonly #reply: StreamReply;
  readonly #format: StreamFormat;
  /** Where text is written: either the response itself, or a gzip stream that is piped into it. */
  readonly #out: Writable;
  readonly #gone = new AbortController();
  #hasBegun = false;
  /** The number of heartbeats since the last `write` or drain event. Pings do not reset it. */
  #quietBeats = 0;

  constructor(reply: StreamReply, format: StreamFormat, isGzipped: boolean) {
    const { raw } = reply;
    this.#reply = reply;
    this.#format = format;
    this.#out = isGzipped ? flushingGzip() : raw;
    this.onDrain(() => (this.#quietBeats = 0));

    const markGone = (): void => this.#gone.abort();
    if (isGzipped) this.onGone(() => this.#out.destroy());
    raw.on('close', markGone).on('error', markGone);
    // If the client disconnected while the route was awaiting something, the close event has already fired.
    if (raw.destroyed || raw.req.socket.destroyed) markGone();

    // With HTTP pipelining, a response has no socket until the earlier responses are done. It gets no close event if
    // the connection ends during that time, so watch the request's socket instead.
    if (raw.socket !== null) return;
    const { socket } = raw.req;
    socket.once('close', markGone);
    this.onGone(() => socket.off('close', markGone));
  }

  /** Aborts when the response has ended, or the client has left. */
  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  /** Calls `cleanUp` when `signal` aborts, or immediately if it already has. */
  onGone(cleanUp: () => void): void {
    if (this.signal.aborted) cleanUp();
    else this.signal.addEventListener('abort', cleanUp, { once: true });
  }

  /** Calls back whenever the client has caught up after `write` has returned false. */
  onDrain(resume: () => void): void {
    this.#out.on('drain', resume);
  }

  /** Sends the headers and the format's opening text. Further calls do nothing. */
  begin(): void {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    this.#reply.hijack?.();
    if (this.signal.aborted) return;

    const { raw } = this.#reply;
    const { contentType, opening } = this.#format;
    raw.writeHead(200, {
      'content-type': contentType,
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'x-accel-buffering': 'no', // otherwise nginx buffers the stream
      ...(this.#out !== raw && { 'content-encoding': 'gzip' }),
    });
    raw.flushHeaders();
    if (this.#out !== raw) this.#out.pipe(raw);
    if (opening !== '') this.#out.write(opening);
  }

  /** Returns false if the client is gone, or if the caller should wait for `onDrain` before it writes more. */
  write(text: string): boolean {
    this.begin();
    this.#quietBeats = 0;
    return !this.signal.aborted && this.#out.write(text);
  }

  /**
   * Writes the texts as fast as the client reads them, and then ends the response. `texts` must end when `signal`
   * aborts.
   * @throws the error from `texts` if the response has not begun. After that, an error closes the connection instead.
   */
  async send(texts: AsyncIterable<string>): Promise<void> {
    try {
      for await (const text of texts) {
        if (this.write(text)) continue;
        await once(this.#out, 'drain', { signal: this.signal });
        // Yield to the event loop. A fast client drains within the same turn, and would starve everything else.
        await setImmediate();
      }
      this.end();
    } catch (cause) {
      if (!this.#hasBegun) throw cause;
      this.destroy();
    }
  }

  end(): void {
    this.begin();
    this.#out.end();
  }

  /** Ends the connection and drops buffered text. */
  destroy(): void {
    this.#reply.raw.destroy();
  }

  /**
   * Handles one heartbeat. Pings the stream if nothing was written since the previous heartbeat, so that proxies keep
   * it open. Disconnects a client that has stopped reading, even if the response has already been ended.
   */
  beat(): void {
    if (!this.#hasBegun) return;
    const { ping } = this.#format;
    const quietBeats = this.#quietBeats++;
    if (this.#out.writableNeedDrain || this.#out.writableEnded) {
      if (quietBeats >= blockedBeatsMax) this.destroy();
    } else if (quietBeats > 0 && ping !== '') this.#out.write(ping);
  }
}

/**
 * The streams of one HTTP server. The server must accept more than `max` connections, so that there is room for
 * ordinary requests.
 */
export class HttpStreams {
  /** The limit on streams for this server: `#configuredMax`, or less if there are too few file descriptors. */
  readonly max: number;
  /** The limit that the settings ask for. */
  readonly #configuredMax: number;
  readonly #clock: Clock;
  readonly #beatMs: number;
  readonly #open = new Set<HttpStream>();
  #cancelBeat: Cancel | undefined;

  constructor(clock: Clock, { streamsMax, eventPingMs }: HostConfig = hostConfig.resolve()) {
    this.#configuredMax = streamsMax;
    this.max = Math.min(this.#configuredMax, portStreamsMax);
    this.#clock = clock;
    this.#beatMs = eventPingMs;
  }

  /**
   * Returns the current usage. The limit is below `max` if other servers have taken much of the process-wide allowance.
   * `wayOut` tells an operator how to make room.
   */
  capacity(): Capacity {
    const used = this.#open.size;
    const max = Math.min(this.max, used + processStreamsMax - inProcess.count);
    const wayOut =
      max < this.#configuredMax
        ? 'raise the limit of open files: ulimit -n, or LimitNOFILE'
        : 'raise the setting host.streamsMax';
    return { name: 'streams', used, max, wayOut };
  }

  /**
   * Turns a response into a stream, which counts against the limit until it ends or its client disconnects.
   * @param isGzipped compresses the stream; the client must accept gzip
   * @throws GrpError NODE_EVENTS_FULL if the limit has been reached
   */
  open(reply: StreamReply, format: StreamFormat, isGzipped = false): HttpStream {
    const { used, max, wayOut } = this.capacity();
    if (used >= max) {
      // Close the connection, or refused clients would hold on to connections that are meant for ordinary requests.
      reply.raw.setHeader('connection', 'close');
      throw httpError('NODE_EVENTS_FULL', { context: { max }, hint: `Close one, or ${wayOut}.` });
    }

    const stream = new HttpStream(reply, format, isGzipped);
    if (this.#open.add(stream).size === 1) this.#beatLater();
    inProcess.count++;
    stream.onGone(() => {
      inProcess.count--;
      this.#open.delete(stream);
      if (this.#open.size === 0) this.#cancelBeat?.();
    });
    return stream;
  }

  /** Schedules the next heartbeat. The timer runs only while there are open streams. */
  #beatLater(): void {
    this.#cancelBeat = this.#clock.wakeAt(this.#clock.now() + this.#beatMs, () => {
      this.#beatLater();
      for (const stream of this.#open) stream.beat();
    });
  }
}

/**
 * Returns the `HttpStreams` of the server that received a request. `createServer` in `@grp/http-server` attaches it to
 * the Fastify instance.
 */
export function streamsOf(reply: HttpReply): HttpStreams {
  return (reply as HttpReply & { readonly server: { readonly grpStreams: HttpStreams } }).server.grpStreams;
}

/**
 * Creates a gzip stream that flushes after every write, so that events do not wait for a block to fill. `node:zlib` is
 * loaded on demand, because every command of the command line imports this file.
 */
function flushingGzip(): Gzip {
  const { constants, createGzip } = process.getBuiltinModule('node:zlib');
  return createGzip({ flush: constants.Z_SYNC_FLUSH });
}
