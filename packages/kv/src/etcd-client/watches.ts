// Multiplexes all of a client's watches at one etcd server onto a single gRPC stream, because servers and proxies limit
// the number of streams per connection.
//
//   client -> server   createRequest (range, start revision)
//   server -> client   created, with a watch id
//   server -> client   events for that id, repeatedly
//   client -> server   cancelRequest (watch id)
//
// Events are queued for each watch until its "reader", the consumer of the generator, takes them. When a watch is
// dropped from the stream without an error, `EtcdBackend.watch` reconnects it from its `Position`.
//
// A watch resumes from a revision, which is a value of the store's change counter. That fails once etcd has "compacted"
// (dropped) that part of its history, so even a watch without events has to advance. A "check" runs every 2.5 s:
// - It reads the store's revision. This detects a store that was restored, and advances `Position.presumed`.
// - It sends a "progress request" if the server supports that. etcd answers with the revision up to which it has sent
//   all events on the stream, which advances `Position.reported`.
import type { Clock, Millis } from '@grp/core';
import { sleep, create, encodeShape, list, message } from '@grp/core/internal';
import type { ValueOf } from '@grp/core/wire';
import type { WatchedEvents, WatchedRange } from '../backend.ts';
import { kvError, wentBackError } from '../errors.ts';
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../etcd/messages.ts';
import { Event } from '../messages.ts';
import { decodeResponse, decodeHeader, refusalOf, type Stream } from './responses.ts';

/** How far a watch has advanced. The same object is used for all connections of the watch. */
export interface Position {
  /** All changes up to this revision have arrived. */
  reported: number;
  /** A revision that the store is known to have reached. A store below it was restored or replaced. */
  seen: number;
  /**
   * A revision up to which the watch has presumably missed nothing: a check saw the store at this revision, and no
   * event arrived during the next two checks. Unlike `reported`, etcd has not confirmed it. It starts at 0, and is
   * used only to skip compacted revisions after a reconnect.
   */
  presumed: number;
}

/** What a stream needs to know of its server. */
interface WatchServer {
  readonly clock: Clock;
  /** Returns the store's revision from a linearizable read of `key`, or undefined if the read fails. */
  revision(key: Uint8Array, signal: AbortSignal): Promise<number | undefined>;
  /** Whether the server's response to a progress request guarantees that all earlier events have been sent. */
  supportsProgress(signal: AbortSignal): Promise<boolean>;
}

interface Watch {
  readonly range: WatchedRange;
  readonly position: Position;
  /** Assigned by the server. Undefined until the server has created the watch. */
  id: bigint | undefined;
  /** The batches that the reader has not taken yet. */
  queue: WatchedEvents[];
  queuedBytes: number;
  /** The store's revision at each of the last two checks, oldest first. An event clears the list. */
  passed: number[];
  /** The number of successful checks since the server created the watch. */
  checks: number;
  /** Set when the watch is dropped from the stream. If `error` is undefined, the watch should reconnect. */
  end: { readonly error: unknown } | undefined;
  /** Wakes the reader if it is waiting. */
  wake: () => void;
}

/** The events of a watch response, which `WatchResponse` does not include. */
const WatchedResponse = message({ events: list(11, Event) });
const checkIntervalMs: Millis = 2_500;
/**
 * The stream is replaced if the server has not created a watch after this many checks, because that watch blocks the
 * creation of all later ones.
 */
const creationChecksMax = 4;
/**
 * A watch with more unread bytes than this is dropped from the stream. Once its reader has emptied the queue, it
 * reconnects and catches up from etcd's history.
 */
const queuedBytesMax = 8_388_608;
/** The estimated memory that a queued response needs in addition to its encoded size. */
const responseOverheadBytes = 500;
/** The watch id in the response to a progress request, which applies to the whole stream. */
const allWatches = -1n;

/** One watch stream to an etcd server, and the watches on it. */
export class Watches {
  readonly #stream: Stream;
  readonly #server: WatchServer;
  readonly #endController = new AbortController();
  /** All watches that have not been dropped, including those that the server has not created yet. */
  readonly #open = new Set<Watch>();
  readonly #byId = new Map<bigint, Watch>();
  /**
   * The watches that wait to be created. Only the first has had its request sent. Responses are matched to requests by
   * their order, and etcd's proxy can reorder the responses to concurrent requests.
   */
  readonly #uncreated: Watch[] = [];

  constructor(stream: Stream, server: WatchServer) {
    this.#stream = stream;
    this.#server = server;
    stream.on('data', (response: Buffer) => {
      try {
        this.#handleResponse(response);
      } catch (cause) {
        this.end(cause);
      }
    });
    // The error can be ignored. The watches reconnect, and will run into the problem again if it persists.
    stream.on('error', () => this.end());
    stream.on('end', () => this.end());
    this.#runChecks().catch((cause: unknown) => this.end(cause));
  }

  /** Aborts when the stream has ended, at the latest when its last watch is dropped. */
  get ended(): AbortSignal {
    return this.#endController.signal;
  }

  /**
   * Yields the changes after `position.reported`, and advances `position` as they arrive. Returns when `signal` aborts
   * or the watch has to reconnect.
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
    // If other watches are waiting to be created, the response for the previous one sends this watch's request.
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

  /** Ends the stream and all its watches. They fail with `error` if it is given, and reconnect otherwise. */
  end(error?: unknown): void {
    if (this.ended.aborted) return;
    this.#endController.abort();
    this.#stream.cancel();
    for (const watch of this.#open) this.#drop(watch, error);
  }

  endIfUnused(): void {
    if (this.#open.size === 0) this.end();
  }

  /** Removes a watch from the stream. Its reader still gets the queued batches, and then `error`, if any. */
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

  /** Sends the create request for the first watch in `#uncreated`, skipping those that were dropped while waiting. */
  #createNext(): void {
    while (this.#uncreated[0]?.end !== undefined) this.#uncreated.shift();
    const [watch] = this.#uncreated;
    if (watch === undefined) return;
    const { key, rangeEnd, prevKv = false } = watch.range;
    const wanted = { key, rangeEnd, prevKv, startRevision: BigInt(watch.position.reported + 1), progressNotify: true };
    this.#write({ case: 'createRequest', value: create(WatchCreateRequest, wanted) });
  }

  /** Handles a response, which reports progress, the creation or cancellation of a watch, or a watch's events. */
  #handleResponse(response: Buffer): void {
    const { watchId, created, canceled, compactRevision, cancelReason } = decodeResponse(WatchResponse, response);
    if (watchId === allWatches && !created && !canceled) {
      // Each check sends a progress request, and this response may belong to the previous one. It says nothing about
      // watches that were created after that request, so apply it only to those that have seen two checks.
      for (const watch of this.#byId.values()) {
        if (watch.checks >= 2) this.#deliver(watch, decodeHeader(response).revision);
      }
      return;
    }

    const watch = created ? this.#uncreated.shift() : this.#byId.get(watchId);
    if (created) this.#createNext();
    if (watch === undefined) return;
    if (created && !canceled) {
      // The watch was dropped while its create request was in flight.
      if (watch.end !== undefined) return this.#cancel(watchId);
      watch.id = watchId;
      this.#byId.set(watchId, watch);
    }

    // etcd sets `compactRevision` if the changes that the watch needs next have been compacted.
    if (compactRevision > 0n) {
      const context = { revision: watch.position.reported + 1, oldest: Number(compactRevision) };
      return this.#drop(watch, kvError('KV_COMPACTED', { context }));
    }
    // If the server gives no reason, or the auth token has expired, the watch reconnects, logging in again if needed.
    if (canceled) return this.#drop(watch, /^$|auth/.test(cancelReason) ? undefined : refusalOf(cancelReason));

    const { events } = decodeResponse(WatchedResponse, response);
    if (events.length > 0) watch.passed = [];
    // While a watch catches up, the header has the store's newest revision, which is ahead of the events sent so far.
    // So the header shows progress only in a notification, which has no events and is not a creation response.
    // For a creation response, 0 leaves the position unchanged.
    const reached = events.at(-1)?.kv?.modRevision ?? (created ? 0n : decodeHeader(response).revision);
    return this.#deliver(watch, reached, events, response.length);
  }

  /** Queues events for the reader, and advances the position to `reached`. Drops a watch whose queue is full. */
  #deliver(watch: Watch, reached: bigint, events: readonly Event[] = [], bytes = 0): void {
    const { position } = watch;
    if (watch.queuedBytes > queuedBytesMax) return this.#drop(watch);
    position.reported = Math.max(position.reported, Number(reached));
    position.seen = Math.max(position.seen, Number(reached));
    watch.queue.push({ revision: position.reported, events });
    watch.queuedBytes += bytes + responseOverheadBytes;
    return watch.wake();
  }

  /**
   * Runs the periodic checks until the stream ends. Comparing revisions here is necessary because a proxy can keep the
   * stream open while the cluster behind it is restored to an earlier revision.
   */
  async #runChecks(): Promise<void> {
    const { ended } = this;
    let supportsProgress: boolean | undefined;
    for (let waitedFor: Watch | undefined, checksWaited = 0; ; waitedFor = this.#uncreated[0]) {
      await sleep(this.#server.clock, checkIntervalMs, ended);

      // End the stream if the same watch has been waiting for its creation for too long.
      checksWaited = waitedFor !== undefined && waitedFor === this.#uncreated[0] ? checksWaited + 1 : 0;
      if (checksWaited === creationChecksMax) this.end();

      // Capture `seen` before the read. Events that arrive during the read can raise it above the revision returned.
      const watches = Array.from(this.#byId.values(), (watch) => [watch, watch.position.seen] as const);
      if (ended.aborted) return;
      const key = watches[0]?.[0].range.key;
      const revision = key && (await this.#server.revision(key, ended));
      if (revision === undefined) continue;

      for (const [watch, seen] of watches) {
        if (revision < seen) this.#drop(watch, wentBackError(seen, revision));
        if (watch.end !== undefined) continue;
        watch.checks++;
        // A revision becomes `presumed` once two further checks have passed without an event.
        if (watch.passed.push(revision) > 2) watch.position.presumed = watch.passed.shift() as number;
      }

      supportsProgress ??= await this.#server.supportsProgress(ended);
      if (supportsProgress) this.#write({ case: 'progressRequest', value: {} });
    }
  }
}
