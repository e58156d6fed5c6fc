import { setImmediate } from 'node:timers/promises';
import { GrpError, type Cancel, type Clock, type Millis } from '@grp/core';
import { create, encodeShape, type ValueOf } from '@grp/core/wire';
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
  /** False: the client has not read the last responses yet; `resume` is called when it has. */
  readonly write: (revision: number, head: Uint8Array, events: readonly Uint8Array[]) => boolean;
  readonly fail: (cause: unknown) => void;
}

interface Watch {
  readonly id: bigint;
  /** A response that names only the watch, encoded. */
  readonly head: Uint8Array;
  readonly watcher: Watcher;
  readonly fromRevision: number;
  readonly prevKv: boolean;
  readonly fragment: boolean;
  /** Types of events that the client does not want. */
  readonly unwanted: ReadonlySet<number>;
  /** The client wants the present revision from time to time. */
  readonly reports: boolean;
}

type Control = Partial<ValueOf<typeof WatchResponse>>;

/** A watch that none is, and all watches of the stream. */
const noId = -1n;
/** How often etcd reports the revision to a watch that had no events. */
const reportMs: Millis = 600_000;
/** Clients take 4 MiB unless they say otherwise. */
const responseBytesMax = 1_500_000;
/** What the client has asked for and this server has not responded to. */
const requestsMax = 10_000;
/** Requests that are handled in one go, before other clients have their turn. */
const turnRequests = 200;
/** A watch without a start waits so long for what was acknowledged before it; then this server's replica counts. */
const barrierMs: Millis = 1_000;

/** All watches of one stream. What a slow client has not read stays in the store's history, not in a queue. */
export class WatchStream {
  readonly #options: WatchStreamOptions;
  readonly #watches = new Map<bigint, Watch>();
  readonly #ready = new Set<Watch>();
  readonly #requests: Uint8Array[] = [];
  #isTaking = false;
  #isBlocked = false;
  #isScheduled = false;
  #isClosed = false;
  #wantsReport = false;
  #lastId = 0n;
  #cancelReport: Cancel;

  constructor(options: WatchStreamOptions) {
    this.#options = options;
    this.#cancelReport = this.#armReport();
  }

  take(request: Uint8Array): void {
    if (this.#requests.length >= requestsMax) {
      this.#options.fail(kvError('KV_WATCHERS_FULL', { context: { max: requestsMax } }));
    } else this.#requests.push(request);
    if (this.#isTaking) return;
    this.#isTaking = true;
    this.#takeAll().catch(this.#options.fail);
  }

  /** The client has read what was written. */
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

  /** One after another: clients match the responses with their requests by the order. */
  async #takeAll(): Promise<void> {
    while (this.#requests.length > 0 && !this.#isClosed) {
      const requests = this.#requests.splice(0, turnRequests).map((bytes) => decode(WatchRequest, bytes).requestUnion);
      const needsBarrier = requests.some(
        ({ case: kind, value }) => kind === 'createRequest' && value.startRevision === 0n,
      );
      // Without a leader, a watch is better than none.
      if (needsBarrier) await this.#options.service.barrier({ timeoutMs: barrierMs }).catch(() => {});
      if (this.#isClosed) return;
      for (const { case: kind, value } of requests) {
        if (kind === 'createRequest') this.#create(value);
        else if (kind === 'cancelRequest') this.#cancel(value.watchId);
        else if (kind === 'progressRequest') this.#wantsReport = true;
      }
      this.#pump();
      if (this.#requests.length > 0) await setImmediate();
    }
    this.#isTaking = false;
  }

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
      const range = { key: key.length === 0 ? new Uint8Array(1) : key, rangeEnd, fromRevision };
      const watcher = service.openWatcher(range);
      const head = encoded({ watchId: id });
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
    while (this.#watches.has(this.#lastId)) this.#lastId++;
    return this.#lastId++;
  }

  #refuse(cancelReason: string): void {
    this.#sendControl({ watchId: noId, created: true, canceled: true, cancelReason });
  }

  #cancel(watchId: bigint): void {
    if (this.#drop(watchId)) this.#sendControl({ watchId, canceled: true });
  }

  #drop(id: bigint): boolean {
    const watch = this.#watches.get(id);
    if (watch === undefined) return false;
    watch.watcher.close();
    this.#ready.delete(watch);
    return this.#watches.delete(id);
  }

  /** After all changes that are applied in one go. */
  #schedule(watch: Watch): void {
    this.#ready.add(watch);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.#pump();
    });
  }

  /** Writes what the watches have to tell, until the client is behind. */
  #pump(): void {
    for (const watch of this.#ready) {
      if (this.#isBlocked || this.#isClosed) return;
      // Each in its turn, so that one that reads much history does not hold up the others.
      this.#ready.delete(watch);
      if (this.#read(watch)) this.#ready.add(watch);
    }
    if (!this.#wantsReport || this.#isBlocked || this.#isClosed) return;
    this.#wantsReport = false;
    for (const watch of this.#watches.values()) if (!this.#hasReached(watch)) return;
    this.#sendControl({ watchId: noId });
  }

  /** A client continues after the reported revision. If it has come up to 9 elsewhere, a report of 7 would repeat 8 and 9. */
  #hasReached({ fromRevision }: Watch): boolean {
    return this.#options.service.revision >= fromRevision - 1;
  }

  /** False: the watch has nothing more to tell now. */
  #read(watch: Watch): boolean {
    const { id, watcher, unwanted } = watch;
    let batch: ChangeBatch | undefined;
    try {
      batch = watcher.read();
    } catch (cause) {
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
    const wanted = unwanted.size === 0 ? changes : changes.filter((change) => !unwanted.has(unwantedTypeOf(change)));
    if (wanted.length > 0) this.#writeEvents(watch, wanted, revision);
    return !watcher.isIdle;
  }

  /** Cuts between revisions, and inside of one only for clients that put such parts together. */
  #writeEvents({ id, head, prevKv, fragment }: Watch, changes: readonly Version[], revision: number): void {
    let events: Uint8Array[] = [];
    let bytes = 0;
    for (const [at, change] of changes.entries()) {
      const event = this.#options.codec.encode(change, prevKv);
      const before = changes[at - 1]?.revision;
      const isSameRevision = before === change.revision;
      if (events.length > 0 && bytes + event.length > responseBytesMax && (fragment || !isSameRevision)) {
        const part = isSameRevision ? encoded({ watchId: id, fragment: true }) : head;
        this.#write(part, before ?? revision, events);
        events = [];
        bytes = 0;
      }
      events.push(event);
      bytes += event.length;
    }
    this.#write(head, revision, events);
  }

  #sendControl(control: Control): void {
    this.#write(encoded(control), this.#options.service.revision, []);
  }

  #write(head: Uint8Array, revision: number, events: readonly Uint8Array[]): void {
    if (!this.#options.write(revision, head, events)) this.#isBlocked = true;
  }

  /** With the revision, a client can continue at another server. */
  #armReport(): Cancel {
    const { clock } = this.#options;
    return clock.wakeAt(clock.now() + reportMs, () => {
      for (const watch of this.#watches.values()) {
        if (watch.reports && this.#hasReached(watch) && !this.#ready.has(watch) && !this.#isBlocked) {
          this.#sendControl({ watchId: watch.id });
        }
      }
      this.#cancelReport = this.#armReport();
    });
  }
}

/** Whether the range has an end that is not after its start. The end `\0` stands for no end. */
function isEmptyRange({ key, rangeEnd }: WatchCreateRequest): boolean {
  const hasEnd = rangeEnd.length > 1 || (rangeEnd[0] ?? 0) > 0;
  return hasEnd && compareBytes(key, rangeEnd) >= 0;
}

function encoded(control: Control): Uint8Array {
  return encodeShape(WatchResponse, create(WatchResponse, control));
}

/** As `filters` of a request has it: 0 for puts, 1 for deletions. */
function unwantedTypeOf({ version }: Version): number {
  return version === 0 ? eventTypes.delete : eventTypes.put;
}
