// HTTP responses that stay open as long as their client wants: events, watches, the chat and the console.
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
  /** A text without meaning that shows that the stream still works; empty if the format has none. */
  readonly ping: string;
}

/** Server-sent events, which browsers can read. */
export const serverSentEvents: StreamFormat = {
  contentType: 'text/event-stream; charset=utf-8',
  // Tells the reader that it gets all events from now on, and that it should connect again after a second if the stream
  // breaks.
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
 * The streams of one port, and those of the whole process, take at most these shares of the open files. Both are below
 * the limits of `ConnectionGuard`, so requests still find room: of 1,024 files, it allows 512 connections, and 384 of
 * them may be streams.
 */
const portStreamsMax = Math.floor((descriptorsMax() ?? Infinity) / 4);
const processStreamsMax = Math.floor(((descriptorsMax() ?? Infinity) * 3) / 8);
const inProcess = { count: 0 };

/** The part of a reply that a stream needs. A plain `node:http` server has no `hijack`. */
type StreamReply = Pick<HttpReply, 'raw'> & Partial<Pick<HttpReply, 'hijack'>>;

/** One long response. Until `begin`, its route can still respond with an error. */
class HttpStream {
  readonly #reply: StreamReply;
  readonly #format: StreamFormat;
  readonly #out: Writable;
  readonly #gone = new AbortController();
  #hasBegun = false;
  /** Heartbeats since the last write, or since the client has last read. */
  #quietBeats = 0;

  constructor(reply: StreamReply, format: StreamFormat, isGzipped: boolean) {
    const { raw } = reply;
    this.#reply = reply;
    this.#format = format;
    // Each text is sent at once, not only when a block is full.
    this.#out = isGzipped ? flushingGzip() : raw;
    this.onDrain(() => (this.#quietBeats = 0));

    const leave = (): void => this.#gone.abort();
    if (isGzipped) this.onGone(() => this.#out.destroy());
    raw.on('close', leave).on('error', leave);
    // The client may have left while the route waited for something. Then there is no further event.
    if (raw.destroyed || raw.req.socket.destroyed) leave();

    // A pipelined response that waits for its turn gets no event when the connection ends.
    if (raw.socket !== null) return;
    const { socket } = raw.req;
    socket.once('close', leave);
    this.onGone(() => socket.off('close', leave));
  }

  /** Aborts when the response has ended, or the client has left. */
  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  /** Calls back when `signal` aborts; at once if it has. */
  onGone(cleanUp: () => void): void {
    if (this.signal.aborted) cleanUp();
    else this.signal.addEventListener('abort', cleanUp, { once: true });
  }

  /** Calls back whenever the client has caught up after `write` has returned false. */
  onDrain(resume: () => void): void {
    this.#out.on('drain', resume);
  }

  /** Sends the headers. Further calls do nothing. */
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

  /** False: write no more before `onDrain` calls back. */
  write(text: string): boolean {
    this.begin();
    this.#quietBeats = 0;
    return !this.signal.aborted && this.#out.write(text);
  }

  /**
   * Writes the texts as fast as the client reads them, and ends the response. The texts must end when `signal` aborts.
   * @throws the error of the texts if the response has not begun; afterwards, an error breaks the connection
   */
  async send(texts: AsyncIterable<string>): Promise<void> {
    try {
      for await (const text of texts) {
        if (this.write(text)) continue;
        await once(this.#out, 'drain', { signal: this.signal });
        // A fast client drains within the same turn of the event loop, and would keep all others waiting.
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

  /** Shows proxies that a quiet stream still works, and disconnects a client that no longer reads. */
  beat(): void {
    if (!this.#hasBegun) return;
    const { ping } = this.#format;
    const quietBeats = this.#quietBeats++;
    if (this.#out.writableNeedDrain || this.#out.writableEnded) {
      if (quietBeats >= blockedBeatsMax) this.destroy();
    } else if (quietBeats > 0 && ping !== '') this.#out.write(ping);
  }
}

/** The streams of one HTTP server. The server must accept more than `max` connections, so that requests find room. */
export class HttpStreams {
  readonly max: number;
  readonly #wanted: number;
  readonly #clock: Clock;
  readonly #beatMs: number;
  readonly #open = new Set<HttpStream>();
  #cancelBeat: Cancel | undefined;

  constructor(clock: Clock, { streamsMax, connectionsMax, eventPingMs }: HostConfig = hostConfig.resolve()) {
    // Configurations for 0.3.0 raise only `connectionsMax` to get more streams.
    this.#wanted = streamsMax === hostConfig.defaults.streamsMax ? Math.max(streamsMax, connectionsMax) : streamsMax;
    this.max = Math.min(this.#wanted, portStreamsMax);
    this.#clock = clock;
    this.#beatMs = eventPingMs;
  }

  capacity(): Capacity {
    const used = this.#open.size;
    const max = Math.min(this.max, used + processStreamsMax - inProcess.count);
    const wayOut =
      max < this.#wanted
        ? 'raise the limit of open files: ulimit -n, or LimitNOFILE'
        : 'raise the setting host.streamsMax';
    return { name: 'streams', used, max, wayOut };
  }

  /**
   * Counts a response as a stream until it ends, or its client leaves.
   * @param isGzipped compresses the stream; the client must accept gzip
   * @throws GrpError NODE_EVENTS_FULL
   */
  open(reply: StreamReply, format: StreamFormat, isGzipped = false): HttpStream {
    const { used, max, wayOut } = this.capacity();
    if (used >= max) {
      // Otherwise, refused clients would keep the connections that are meant for requests.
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

  #beatLater(): void {
    this.#cancelBeat = this.#clock.wakeAt(this.#clock.now() + this.#beatMs, () => {
      this.#beatLater();
      for (const stream of this.#open) stream.beat();
    });
  }
}

/** The streams of the server that has got a request. `createServer` of `@grp/http-server` decorates Fastify with them. */
export function streamsOf(reply: HttpReply): HttpStreams {
  return (reply as HttpReply & { readonly server: { readonly grpStreams: HttpStreams } }).server.grpStreams;
}

/** Loads `node:zlib` only now, because each command loads this file. */
function flushingGzip(): Gzip {
  const { constants, createGzip } = process.getBuiltinModule('node:zlib');
  return createGzip({ flush: constants.Z_SYNC_FLUSH });
}
