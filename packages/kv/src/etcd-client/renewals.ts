// Sends lease renewals to one etcd server. etcd accepts them only on a bidirectional stream (`LeaseKeepAlive`), so this
// file turns that stream into calls with one request and one response, which `Endpoints` can retry like any other.
import type { Cancel, Clock, Millis } from '@grp/core';
import { withResolvers, type Resolvers, decodeShape } from '@grp/core/internal';
import type { Metadata } from '@grpc/grpc-js';
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../messages.ts';
import type { Stream } from './responses.ts';

/**
 * A stream is abandoned if it delivers no response for this long. A follower forwards renewals to its leader, and waits
 * 7 s for a frozen leader even if a new one has been elected, which can be too late for the lease. In case the server
 * is merely slow, the timeout doubles each time it expires, up to `silentMsMax`.
 */
const silentMs: Millis = 1_000;
const silentMsMax: Millis = 8_000;
/** The timeout returns to `silentMs` once it has not expired for this long. */
const rememberMs: Millis = 10_000;

/**
 * The renewals in flight at one server. They share a stream, which stays open until no caller is waiting any more. The
 * client must not close its side earlier, because etcd's proxy would then drop the response.
 */
export class Renewals {
  readonly #clock: Clock;
  readonly #open: (metadata: Metadata) => Stream;
  #stream: Stream | undefined;
  /**
   * The unanswered renewals by lease id, oldest first. A renewal whose caller has given up keeps its place, so that its
   * response is not mistaken for the response to a later renewal.
   */
  readonly #sent = new Map<bigint | undefined, Resolvers<Buffer>[]>();
  /** The renewals whose callers are still waiting. */
  readonly #awaited = new Set<Resolvers<Buffer>>();
  #cancelTimer: Cancel = () => {};
  /** When the timeout last expired, and how long it was. */
  #silence = { at: -Infinity, ms: 0 };

  constructor(clock: Clock, open: (metadata: Metadata) => Stream) {
    this.#clock = clock;
    this.#open = open;
  }

  /**
   * Sends an encoded renewal, and returns the encoded response. Rejects if the stream fails, ends or stays silent, or
   * if `signal` aborts.
   */
  async renew(request: Uint8Array, metadata: Metadata, signal: AbortSignal): Promise<Buffer> {
    const stream = this.#stream ?? this.#openStream(metadata);
    const response = withResolvers<Buffer>();
    const id = decodeShape(LeaseKeepAliveRequest, request)?.ID;
    const leave = (): void => response.reject(new Error('the renewal was given up'));
    this.#sent.set(id, [...(this.#sent.get(id) ?? []), response]);
    this.#awaited.add(response);
    signal.addEventListener('abort', leave, { once: true });
    stream.write(request);
    try {
      return await response.promise;
    } finally {
      signal.removeEventListener('abort', leave);
      this.#awaited.delete(response);
      if (this.#awaited.size === 0) this.#end(stream, undefined);
    }
  }

  #openStream(metadata: Metadata): Stream {
    const stream = this.#open(metadata);
    this.#stream = stream;
    stream.on('data', (response: Buffer) => {
      if (stream !== this.#stream) return;
      const id = decodeShape(LeaseKeepAliveResponse, response)?.ID;
      const sent = this.#sent.get(id);
      sent?.shift()?.resolve(response);
      if (sent?.length === 0) this.#sent.delete(id);
      this.#restartSilenceTimer(stream);
    });
    stream.on('error', (cause) => this.#end(stream, cause));
    stream.on('end', () => this.#end(stream, new Error('the server has ended the stream of renewals')));
    this.#restartSilenceTimer(stream);
    return stream;
  }

  #restartSilenceTimer(stream: Stream): void {
    const now = this.#clock.now();
    const ms = now - this.#silence.at < rememberMs ? Math.min(2 * this.#silence.ms, silentMsMax) : silentMs;
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.wakeAt(now + ms, () => {
      this.#silence = { at: this.#clock.now(), ms };
      this.#end(stream, new Error(`no renewal got a response within ${ms} ms`));
    });
  }

  /** Cancels the stream and rejects all waiting renewals, unless the stream has already ended. */
  #end(stream: Stream, cause: Error | undefined): void {
    if (stream !== this.#stream) return;
    this.#stream = undefined;
    this.#cancelTimer();
    this.#sent.clear();
    for (const response of this.#awaited) response.reject(cause);
    this.#awaited.clear();
    stream.cancel();
  }
}
