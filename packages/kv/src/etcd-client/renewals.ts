import type { Cancel, Clock, Millis } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { decodeShape } from '@grp/core/wire';
import type { Metadata } from '@grpc/grpc-js';
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../messages.ts';
import type { Stream } from './responses.ts';

/**
 * A follower passes a renewal to its leader, and waits 7 s for a frozen one even when there is a new leader. So a stream
 * that brings no response for this time is given up. For slow servers, the time doubles.
 */
const silentMs: Millis = 1_000;
const silentMsMax: Millis = 8_000;
/** A silence that is longer ago does not count as a sign of a slow server. */
const rememberMs: Millis = 10_000;

/**
 * The renewals of leases at one server. They share a stream, which stays open until the last one has its response:
 * etcd's proxy drops the response if the client ends its side before.
 */
export class Renewals {
  readonly #clock: Clock;
  readonly #open: (metadata: Metadata) => Stream;
  #stream: Stream | undefined;
  /** By lease, the oldest first. One whose caller has left keeps its place, so that no later one gets its response. */
  readonly #sent = new Map<bigint | undefined, Resolvers<Buffer>[]>();
  readonly #awaited = new Set<Resolvers<Buffer>>();
  #cancelTimer: Cancel = () => {};
  #silence = { at: -Infinity, ms: 0 };

  constructor(clock: Clock, open: (metadata: Metadata) => Stream) {
    this.#clock = clock;
    this.#open = open;
  }

  /** Returns the response. @throws the error of the stream */
  async renew(request: Uint8Array, metadata: Metadata, signal: AbortSignal): Promise<Buffer> {
    const stream = this.#stream ?? this.#begin(metadata);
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

  #begin(metadata: Metadata): Stream {
    const stream = this.#open(metadata);
    this.#stream = stream;
    stream.on('data', (response: Buffer) => {
      if (stream !== this.#stream) return;
      const id = decodeShape(LeaseKeepAliveResponse, response)?.ID;
      const sent = this.#sent.get(id);
      sent?.shift()?.resolve(response);
      if (sent?.length === 0) this.#sent.delete(id);
      this.#expect(stream);
    });
    stream.on('error', (cause) => this.#end(stream, cause));
    stream.on('end', () => this.#end(stream, new Error('the server has ended the stream of renewals')));
    this.#expect(stream);
    return stream;
  }

  #expect(stream: Stream): void {
    const now = this.#clock.now();
    const ms = now - this.#silence.at < rememberMs ? Math.min(2 * this.#silence.ms, silentMsMax) : silentMs;
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.wakeAt(now + ms, () => {
      this.#silence = { at: this.#clock.now(), ms };
      this.#end(stream, new Error(`no renewal got a response within ${ms} ms`));
    });
  }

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
