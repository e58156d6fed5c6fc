// Serves one stream of etcd's `Watch` method, on which a client can run many watches. server.ts creates a `WatchStream`
// for each gRPC stream and for each watch of the JSON gateway.
//
//   client                      server
//   createRequest          ->
//                          <-   { watchId, created }
//                          <-   { watchId, events }, for as long as the range changes
//   progressRequest        ->
//                          <-   { watchId: -1 }
//   cancelRequest          ->
//                          <-   { watchId, canceled }
//
// The store's "revision" is a counter that increases with each command that changes a key. Each change is a `Version`
// of its key, and is sent as one event. A response without events or flags is a "progress report". It tells the client
// that it has all events up to the revision in the header, so that it can resume from there after a reconnect.
//
// Events are not queued for a slow client. Each watch has a `Watcher` (../watchers.ts), which is a cursor into the
// store's history, and the stream stops reading from it under backpressure. If the history is compacted past the
// cursor, the watch is cancelled with `compactRevision`.
import { setImmediate } from 'node:timers/promises';
import { GrpError, type Cancel, type Clock, type Millis } from '@grp/core';
import { create, encodeShape } from '@grp/core/internal';
import type { ValueOf } from '@grp/core/wire';
import { kvError } from '../errors.ts';
import { WatchRequest, WatchResponse, type WatchCreateRequest } from './messages.ts';
import { eventTypes } from '../bytes.ts';
import { compareBytes } from '../reads.ts';
import type { KvService } from '../service.ts';
import type { Version } from '../store.ts';
import type { ChangeBatch, Watcher } from '../watchers.ts';
import { decode } from './calls.ts';
import { etcdErrors, etcdStatusOf } from './errors.ts';
import type { EventCodec } from './responses.ts';

export interface WatchStreamOptions {
  readonly service: KvService;
  readonly clock: Clock;
  readonly codec: EventCodec;
  readonly watchesMax: number;
  /**
   * Sends a response, which consists of a header with `revision`, the encoded fields in `head`, and the encoded events.
   * Returns false to signal backpressure. The owner must then call `resume` once the client has caught up.
   */
  readonly write: (revision: number, head: Uint8Array, events: readonly Uint8Array[]) => boolean;
  /** Ends the whole stream with an error. */
  readonly fail: (cause: unknown) => void;
}

interface Watch {
  readonly id: bigint;
  /** The encoded `watchId` field, which precedes the events in this watch's responses. */
  readonly head: Uint8Array;
  readonly watcher: Watcher;
  /** The first revision that the watch reports. It may be in the future. */
  readonly fromRevision: number;
  /** Whether each event includes the key's previous value. */
  readonly prevKv: boolean;
  /** Whether the client can reassemble a revision that is split over several responses. */
  readonly fragment: boolean;
  /** Types of events that the client does not want. */
  readonly unwanted: ReadonlySet<number>;
  /** Whether the client has asked for periodic progress reports. */
  readonly reports: boolean;
}

/** The fields of a response other than its header and events. */
type Control = Partial<ValueOf<typeof WatchResponse>>;

/** The watch id in the response to a refused create request, and in a progress report for the whole stream. */
const noId = -1n;
/** The interval of periodic progress reports, as in etcd. */
const reportIntervalMs: Millis = 600_000;
/** Events are split into responses of about this size, well below the 4 MiB that clients accept by default. */
const responseBytesMax = 1_500_000;
/** The stream fails if more than this many requests are waiting to be handled. */
const requestsMax = 10_000;
/** How many requests are handled before yielding to the event loop, so that other clients are not starved. */
const requestsPerTurn = 200;
/** How long a watch without a start revision waits for this server's replica to catch up. See `#handleRequests`. */
const barrierMs: Millis = 1_000;

export class WatchStream {
  readonly #options: WatchStreamOptions;
  readonly #watches = new Map<bigint, Watch>();
  /** The watches that may have unsent changes, in the order in which they get their turn. */
  readonly #ready = new Set<Watch>();
  readonly #requests: Uint8Array[] = [];
  #isHandlingRequests = false;
  /** True from the time `write` signals backpressure until `resume` is called. */
  #isBlocked = false;
  /** Whether a microtask that calls `#pump` is pending. */
  #isPumpScheduled = false;
  #isClosed = false;
  /** Whether the client has sent a progress request that `#pump` has not handled yet. */
  #isReportRequested = false;
  #nextId = 0n;
  #cancelReport: Cancel;

  constructor(options: WatchStreamOptions) {
    this.#options = options;
    this.#cancelReport = this.#scheduleReports();
  }

  /** Accepts an encoded `WatchRequest` from the client. */
  take(request: Uint8Array): void {
    if (this.#requests.length >= requestsMax) {
      this.#options.fail(kvError('KV_WATCHERS_FULL', { context: { max: requestsMax } }));
    } else this.#requests.push(request);
    if (this.#isHandlingRequests) return;
    this.#isHandlingRequests = true;
    this.#handleRequests().catch(this.#options.fail);
  }

  /** Continues sending after backpressure. */
  resume(): void {
    this.#isBlocked = false;
    this.#pump();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelReport();
    for (const { watcher } of this.#watches.values()) watcher.close();
    this.#watches.clear();
  }

  /** Handles the queued requests in order, because clients match responses to requests by their order. */
  async #handleRequests(): Promise<void> {
    while (this.#requests.length > 0 && !this.#isClosed) {
      const requests = this.#requests
        .splice(0, requestsPerTurn)
        .map((bytes) => decode(WatchRequest, bytes).requestUnion);
      const needsBarrier = requests.some(
        ({ case: kind, value }) => kind === 'createRequest' && value.startRevision === 0n,
      );
      // A watch without a start revision begins after this replica's revision. Let the replica catch up first, so that
      // the watch does not report writes that were acknowledged before it. If that fails, for example without a leader,
      // start anyway, because a watch that begins too early is better than none.
      if (needsBarrier) await this.#options.service.barrier({ timeoutMs: barrierMs }).catch(() => {});
      if (this.#isClosed) return;
      for (const { case: kind, value } of requests) {
        if (kind === 'createRequest') this.#create(value);
        else if (kind === 'cancelRequest') this.#cancel(value.watchId);
        else if (kind === 'progressRequest') this.#isReportRequested = true;
      }
      this.#pump();
      if (this.#requests.length > 0) await setImmediate();
    }
    this.#isHandlingRequests = false;
  }

  /** Starts a watch or refuses it. A `watchId` of 0 lets the server choose, and a `startRevision` of 0 means "now". */
  #create(request: WatchCreateRequest): void {
    const { key, rangeEnd, startRevision, prevKv, fragment, filters, progressNotify: reports } = request;
    const { service, watchesMax } = this.#options;
    const id = request.watchId === 0n ? this.#newId() : request.watchId;
    if (startRevision < 0n) return this.#refuse(etcdErrors.compacted.details);
    if (isEmptyRange(request)) return this.#refuse('mvcc: watcher range is empty');
    if (this.#watches.has(id)) return this.#refuse('mvcc: duplicate watch ID provided on the WatchStream');
    if (this.#watches.size >= watchesMax) return this.#refuse('etcdserver: too many requests');

    const fromRevision = startRevision === 0n ? service.revision + 1 : Number(startRevision);
    try {
      // Keys are never empty, so an empty start becomes the lowest possible key, `\0`.
      const range = { key: key.length === 0 ? new Uint8Array(1) : key, rangeEnd, fromRevision };
      const watcher = service.openWatcher(range);
      const head = encodeControl({ watchId: id });
      const watch = { id, head, watcher, fromRevision, prevKv, fragment, unwanted: new Set(filters), reports };
      watcher.onReady = () => this.#schedule(watch);
      this.#watches.set(id, watch);
      this.#ready.add(watch);
    } catch (cause) {
      return this.#refuse(etcdStatusOf(cause).details);
    }
    return this.#sendControl({ watchId: id, created: true });
  }

  #newId(): bigint {
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  /** Refuses a create request. As in etcd, the response says that the watch was both created and cancelled. */
  #refuse(cancelReason: string): void {
    this.#sendControl({ watchId: noId, created: true, canceled: true, cancelReason });
  }

  #cancel(watchId: bigint): void {
    if (this.#drop(watchId)) this.#sendControl({ watchId, canceled: true });
  }

  /** Removes a watch without telling the client. Returns whether it existed. */
  #drop(id: bigint): boolean {
    const watch = this.#watches.get(id);
    if (watch === undefined) return false;
    watch.watcher.close();
    this.#ready.delete(watch);
    return this.#watches.delete(id);
  }

  /** Marks a watch as ready. Sending waits for a microtask, so that changes applied together are sent together. */
  #schedule(watch: Watch): void {
    this.#ready.add(watch);
    if (this.#isPumpScheduled) return;
    this.#isPumpScheduled = true;
    queueMicrotask(() => {
      this.#isPumpScheduled = false;
      this.#pump();
    });
  }

  /** Sends the changes of all ready watches until there is backpressure, and then answers a progress request. */
  #pump(): void {
    for (const watch of this.#ready) {
      if (this.#isBlocked || this.#isClosed) return;
      // Round robin: a watch with more to send goes to the back of the set, where this loop reaches it again. A watch
      // that replays a long history thus does not hold up the others.
      this.#ready.delete(watch);
      if (this.#sendNextBatch(watch)) this.#ready.add(watch);
    }
    if (!this.#isReportRequested || this.#isBlocked || this.#isClosed) return;
    // Every watch has now sent all its changes. Drop the request if a report is not yet safe for one of them.
    this.#isReportRequested = false;
    for (const watch of this.#watches.values()) if (!this.#mayReport(watch)) return;
    this.#sendControl({ watchId: noId });
  }

  /**
   * Whether a progress report is safe for this watch. Clients resume after the reported revision, so it must not move
   * them backwards. If a client got up to revision 9 from another server, a report of 7 would make it repeat 8 and 9.
   */
  #mayReport({ fromRevision }: Watch): boolean {
    return this.#options.service.revision >= fromRevision - 1;
  }

  /** Sends the watch's next batch of changes, and returns whether it may have more. */
  #sendNextBatch(watch: Watch): boolean {
    const { id, watcher, unwanted } = watch;
    let batch: ChangeBatch | undefined;
    try {
      batch = watcher.read();
    } catch (cause) {
      // If the next changes have been compacted, cancel only this watch, and report the oldest revision that is left.
      const oldest = cause instanceof GrpError && cause.code === 'KV_COMPACTED' ? cause.context['oldest'] : undefined;
      if (typeof oldest !== 'number') {
        this.#options.fail(cause);
        return false;
      }
      this.#drop(id);
      this.#sendControl({ watchId: id, canceled: true, compactRevision: BigInt(oldest) });
      return false;
    }
    if (batch === undefined) return false;
    const { changes, revision } = batch;
    const wanted = unwanted.size === 0 ? changes : changes.filter((change) => !unwanted.has(filterTypeOf(change)));
    if (wanted.length > 0) this.#writeEvents(watch, wanted, revision);
    return !watcher.isIdle;
  }

  /**
   * Sends changes, split into several responses if they exceed `responseBytesMax`. A single revision is split only if
   * the client has asked for fragments, and otherwise its response may exceed the limit.
   */
  #writeEvents({ id, head, prevKv, fragment }: Watch, changes: readonly Version[], revision: number): void {
    let events: Uint8Array[] = [];
    let bytes = 0;
    for (const [at, change] of changes.entries()) {
      const event = this.#options.codec.encode(change, prevKv);
      const lastRevision = changes[at - 1]?.revision;
      const isSameRevision = lastRevision === change.revision;
      if (events.length > 0 && bytes + event.length > responseBytesMax && (fragment || !isSameRevision)) {
        const partHead = isSameRevision ? encodeControl({ watchId: id, fragment: true }) : head;
        this.#write(partHead, lastRevision ?? revision, events);
        events = [];
        bytes = 0;
      }
      events.push(event);
      bytes += event.length;
    }
    this.#write(head, revision, events);
  }

  #sendControl(control: Control): void {
    this.#write(encodeControl(control), this.#options.service.revision, []);
  }

  #write(head: Uint8Array, revision: number, events: readonly Uint8Array[]): void {
    if (!this.#options.write(revision, head, events)) this.#isBlocked = true;
  }

  /** Schedules the periodic progress reports, for the watches that have asked for them and have no unsent changes. */
  #scheduleReports(): Cancel {
    const { clock } = this.#options;
    return clock.wakeAt(clock.now() + reportIntervalMs, () => {
      for (const watch of this.#watches.values()) {
        if (watch.reports && this.#mayReport(watch) && !this.#ready.has(watch) && !this.#isBlocked) {
          this.#sendControl({ watchId: watch.id });
        }
      }
      this.#cancelReport = this.#scheduleReports();
    });
  }
}

/** Whether the range has an end that is not after its start. The end `\0` stands for no end. */
function isEmptyRange({ key, rangeEnd }: WatchCreateRequest): boolean {
  const hasEnd = rangeEnd.length > 1 || (rangeEnd[0] ?? 0) > 0;
  return hasEnd && compareBytes(key, rangeEnd) >= 0;
}

function encodeControl(control: Control): Uint8Array {
  return encodeShape(WatchResponse, create(WatchResponse, control));
}

/** Returns the value in a request's `filters` that excludes this change: 0 for a put, and 1 for a deletion. */
function filterTypeOf({ version }: Version): number {
  // `version` counts the puts since the key was created, and is 0 for a deletion.
  return version === 0 ? eventTypes.delete : eventTypes.put;
}
