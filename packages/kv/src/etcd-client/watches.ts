import { sleep, type Clock, type Millis } from '@grp/core';
import { create, encodeShape, list, message, type ValueOf } from '@grp/core/wire';
import type { WatchedEvents, WatchedRange } from '../backend.ts';
import { kvError, wentBackError } from '../errors.ts';
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../etcd/messages.ts';
import { Event } from '../messages.ts';
import { decodeResponse, decodeHeader, refusalOf, type Stream } from './responses.ts';

/** How far a watch has come. It lasts over all its connections. */
export interface Position {
  /** All changes up to this revision have arrived. */
  reported: number;
  /** The store is known to have had this revision. */
  seen: number;
  /** The store had this revision, and the watch then got no event for two checks. */
  presumed: number;
}

/** What a stream needs to know of its server. */
interface WatchServer {
  readonly clock: Clock;
  /** The revision of a linearizable read of this key. Undefined: the read has failed. */
  revision(key: Uint8Array, signal: AbortSignal): Promise<number | undefined>;
  /** Whether the response to a request for progress can be trusted. */
  supportsProgress(signal: AbortSignal): Promise<boolean>;
}

interface Watch {
  readonly range: WatchedRange;
  readonly position: Position;
  /** Given by the server. */
  id: bigint | undefined;
  /** What the reader has not taken yet. */
  queue: WatchedEvents[];
  queuedBytes: number;
  /** The store's revisions at the last checks, since the last event. */
  passed: number[];
  /** The number of checks since it was created. */
  checks: number;
  end: { readonly error: unknown } | undefined;
  wake: () => void;
}

const WatchedResponse = message({ events: list(11, Event) });
/** How often the watches learn how far the store has come. */
const checkIntervalMs: Millis = 2_500;
/** A watch that is not created after so many checks holds up all later ones, so the stream is replaced. */
const creationChecksMax = 4;
/** A watch whose reader is further behind is taken off the stream, and continues from etcd's history. */
const queuedBytesMax = 8_388_608;
/** The memory of a response besides its bytes. */
const responseBytes = 500;
/** The id in the response to a request for progress. */
const allWatches = -1n;

/** All watches at one server share a stream, because servers and proxies limit the streams of a connection. */
export class Watches {
  readonly #stream: Stream;
  readonly #server: WatchServer;
  readonly #over = new AbortController();
  readonly #open = new Set<Watch>();
  readonly #byId = new Map<bigint, Watch>();
  /** Only the first has been sent, because etcd's proxy does not respond to them in order. */
  readonly #uncreated: Watch[] = [];

  constructor(stream: Stream, server: WatchServer) {
    this.#stream = stream;
    this.#server = server;
    stream.on('data', (response: Buffer) => {
      try {
        this.#take(response);
      } catch (cause) {
        this.end(cause);
      }
    });
    // The watches connect again, and then learn of a lasting problem.
    stream.on('error', () => this.end());
    stream.on('end', () => this.end());
    this.#follow().catch((cause: unknown) => this.end(cause));
  }

  /** Aborts when the stream has ended. It does so with its last watch. */
  get ended(): AbortSignal {
    return this.#over.signal;
  }

  /**
   * Returns the changes after `position.reported`, and moves it. Ends if the watch must connect again.
   * @throws GrpError KV_COMPACTED, KV_DENIED
   */
  async *watch(
    range: WatchedRange,
    position: Position,
    signal: AbortSignal,
  ): AsyncGenerator<WatchedEvents, void, void> {
    if (this.ended.aborted) return;
    const watch: Watch = {
      range,
      position,
      id: undefined,
      queue: [],
      queuedBytes: 0,
      passed: [],
      checks: 0,
      end: undefined,
      wake() {},
    };
    const stop = (): void => this.#drop(watch);
    signal.addEventListener('abort', stop);
    this.#open.add(watch);
    if (this.#uncreated.push(watch) === 1) this.#createNext();
    try {
      while (!signal.aborted) {
        const { queue } = watch;
        watch.queue = [];
        watch.queuedBytes = 0;
        for (const batch of queue) if (!signal.aborted) yield batch;
        if (watch.queue.length > 0) continue;
        if (watch.end?.error !== undefined) throw watch.end.error;
        if (watch.end !== undefined) return;
        await new Promise<void>((resolve) => (watch.wake = resolve));
      }
    } finally {
      signal.removeEventListener('abort', stop);
      stop();
    }
  }

  /** Ends all watches. Without an error, they connect again. */
  end(error?: unknown): void {
    if (this.ended.aborted) return;
    this.#over.abort();
    this.#stream.cancel();
    for (const watch of this.#open) this.#drop(watch, error);
  }

  endIfUnused(): void {
    if (this.#open.size === 0) this.end();
  }

  #drop(watch: Watch, error?: unknown): void {
    if (!this.#open.delete(watch)) return;
    watch.end = { error };
    watch.wake();
    this.endIfUnused();
    if (watch.id !== undefined && this.#byId.delete(watch.id)) this.#cancel(watch.id);
  }

  #cancel(watchId: bigint): void {
    this.#write({ case: 'cancelRequest', value: { watchId } });
  }

  #write(requestUnion: ValueOf<typeof WatchRequest>['requestUnion']): void {
    if (!this.ended.aborted) this.#stream.write(encodeShape(WatchRequest, { requestUnion }));
  }

  #createNext(): void {
    while (this.#uncreated[0]?.end !== undefined) this.#uncreated.shift();
    const [watch] = this.#uncreated;
    if (watch === undefined) return;
    const { key, rangeEnd, prevKv = false } = watch.range;
    const wanted = { key, rangeEnd, prevKv, startRevision: BigInt(watch.position.reported + 1), progressNotify: true };
    this.#write({ case: 'createRequest', value: create(WatchCreateRequest, wanted) });
  }

  #take(response: Buffer): void {
    const { watchId, created, canceled, compactRevision, cancelReason } = decodeResponse(WatchResponse, response);
    if (watchId === allWatches && !created && !canceled) {
      // The response may be to a request from before the last one, and then says nothing of newer watches.
      for (const watch of this.#byId.values()) {
        if (watch.checks >= 2) this.#deliver(watch, decodeHeader(response).revision);
      }
      return;
    }
    const watch = created ? this.#uncreated.shift() : this.#byId.get(watchId);
    if (created) this.#createNext();
    if (watch === undefined) return;
    if (created && !canceled) {
      if (watch.end !== undefined) return this.#cancel(watchId);
      watch.id = watchId;
      this.#byId.set(watchId, watch);
    }
    if (compactRevision > 0n) {
      const context = { revision: watch.position.reported + 1, oldest: Number(compactRevision) };
      return this.#drop(watch, kvError('KV_COMPACTED', { context }));
    }
    // With a token that has ended, the watch logs in again.
    if (canceled) return this.#drop(watch, /^$|auth/.test(cancelReason) ? undefined : refusalOf(cancelReason));
    const { events } = decodeResponse(WatchedResponse, response);
    if (events.length > 0) watch.passed = [];
    // While a watch catches up, the header has the newest revision of the store, not that of the events.
    const reached = events.at(-1)?.kv?.modRevision ?? (created ? 0n : decodeHeader(response).revision);
    return this.#deliver(watch, reached, events, response.length);
  }

  #deliver(watch: Watch, reached: bigint, events: readonly Event[] = [], bytes = 0): void {
    const { position } = watch;
    if (watch.queuedBytes > queuedBytesMax) return this.#drop(watch);
    position.reported = Math.max(position.reported, Number(reached));
    position.seen = Math.max(position.seen, Number(reached));
    watch.queue.push({ revision: position.reported, events });
    watch.queuedBytes += bytes + responseBytes;
    return watch.wake();
  }

  /** Lets quiet watches learn how far the store has come, and all of them that it has gone back behind a proxy. */
  async #follow(): Promise<void> {
    const { ended } = this;
    let supportsProgress: boolean | undefined;
    for (let waitedFor: Watch | undefined, checks = 0; ; waitedFor = this.#uncreated[0]) {
      await sleep(this.#server.clock, checkIntervalMs, ended);
      checks = waitedFor !== undefined && waitedFor === this.#uncreated[0] ? checks + 1 : 0;
      if (checks === creationChecksMax) this.end();
      const watches = Array.from(this.#byId.values(), (watch) => [watch, watch.position.seen] as const);
      if (ended.aborted) return;
      const key = watches[0]?.[0].range.key;
      const revision = key && (await this.#server.revision(key, ended));
      if (revision === undefined) continue;
      for (const [watch, seen] of watches) {
        if (revision < seen) this.#drop(watch, wentBackError(seen, revision));
        if (watch.end !== undefined) continue;
        watch.checks++;
        if (watch.passed.push(revision) > 2) watch.position.presumed = watch.passed.shift() as number;
      }
      supportsProgress ??= await this.#server.supportsProgress(ended);
      if (supportsProgress) this.#write({ case: 'progressRequest', value: {} });
    }
  }
}
