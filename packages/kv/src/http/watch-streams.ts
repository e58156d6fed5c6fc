// Carries all watches of a client on a few HTTP responses.
//
// A stream's list of watches is fixed by its request, because nginx does not pass on a request's body before its end,
// and a load balancer sends a second request to another server. So new watches get a new stream, which also takes over
// the watches of smaller streams. A watch leaves its old stream only when the new one has accepted it.
import { FailoverBackoff, failoverDefaults, GrpError, sleep, type Cancel, type Clock, type Millis } from '@grp/core';
import { shareSignal } from '@grp/core/compat';
import { detached } from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type { WatchedEvents, WatchedRange } from '../backend.ts';
import { codeOf } from '../client/following.ts';
import { wentBackError } from '../errors.ts';
import { DeleteRangeRequest, Event } from '../messages.ts';
import {
  jsonOf,
  parseMessage,
  signOfLifeMs,
  signOfLifeMsBefore,
  streamWatchesMax,
  type JsonObject,
  type WatchLine,
} from './documents.ts';
import { receivedBytes } from './lines.ts';

/** A response of `/v1/kv/watch` whose first line has arrived. */
export interface OpenedStream {
  readonly first: WatchLine;
  readonly lines: AsyncIterator<string>;
  readonly onLine?: () => void;
  /** @param isSilent its server should not be asked first any more */
  readonly close: (isSilent?: boolean) => void;
}

interface WatchStreamsOptions {
  readonly clock: Clock;
  readonly closed: AbortSignal;
  /** Asks the servers until one accepts. @throws GrpError if they refuse */
  readonly open: (watches: readonly JsonObject[], signal: AbortSignal) => Promise<OpenedStream>;
  /** The store's revision, as a majority confirms it. */
  readonly revision: (signal: AbortSignal) => Promise<number>;
  /** Called when watches wait because the servers are full. */
  readonly onFull: (error: GrpError) => void;
}

/**
 * Invariant: each change before revision `next` was given to the reader, or is in `queue`; no later one is. So a watch
 * can continue on any stream that begins at or before `next`.
 */
interface Watch {
  readonly range: JsonObject;
  /** Its size in a request. */
  readonly bytes: number;
  readonly reportsProgress: boolean;
  next: number | undefined;
  /** A revision that the store is known to have had. A watch may also begin at one that is yet to come. */
  seen: number;
  hasBegun: boolean;
  stream: Stream | undefined;
  /** Its position in the stream's request. */
  id: number;
  readonly queue: { readonly batch: WatchedEvents; readonly bytes: number }[];
  queuedBytes: number;
  /** Its reader is behind, so it is on no stream until its queue is empty. */
  isPaused: boolean;
  isOver: boolean;
  error: unknown;
  wake: (() => void) | undefined;
}

interface Stream {
  readonly opened: OpenedStream;
  /** By their position in the request. The server also serves those that have left. */
  readonly watches: Map<number, Watch>;
  /** The size of these watches in a request. */
  bytes: number;
  leftCount: number;
  /** What the watches that have left have cost. When it exceeds `bytes`, a new stream is cheaper. */
  wastedBytes: number;
  hasCaughtUp: boolean;
  /** Checks since the last byte. Counting them, and not the time, keeps a paused process from blaming the server. */
  silentChecks: number;
  /** At the last check. */
  receivedBytes: number;
  signOfLifeMs: Millis;
}

/** A watch as it stood in a request. It may advance on its old stream meanwhile. */
interface Asked extends Pick<Watch, 'next' | 'seen'> {
  readonly watch: Watch;
}

const checkIntervalMs: Millis = 1_000;
/** A server may miss one heartbeat. */
const checksMax = (everyMs: Millis): number => 1 + Math.ceil((2.5 * everyMs) / checkIntervalMs);
/** A request whose watches have all ended gets this time to finish, because an abort counts as a failure in traces. */
const abortDelayMs: Millis = 1_000;
/** nginx takes bodies of 1 MiB by default. */
const requestBytesMax = 900_000;
const revisionBytes = ',"fromRevision":9007199254740991,'.length;
/** A new stream takes over those with up to so many times its watches. So 10,000 watches need about five streams. */
const mergeFactor = 8;
/** With more streams, small ones are merged even if no watch is new, or if they have not caught up. */
const streamsWanted = 6;
/** At each check, a watch that has left its stream counts as so many wasted bytes. */
const leftBytes = 1_000;
/** Changes that wait for the reader of one watch, and for all readers. */
const queueBytesMax = 4_194_304;
const queuesBytesMax = 67_108_864;
/** If the servers take no lists, each watch gets its own stream for this time, and so many are opened at once. */
const aloneMs: Millis = 60_000;
const aloneAtOnce = 32;
/** A watch that moves counts twice at its server. So none moves for this time after a server was full. */
const fullMs: Millis = 10_000;

/** Whether an error is the response of 0.3.0 or earlier to a list of watches. */
export function refusesLists(cause: unknown): boolean {
  return codeOf(cause) === 'KV_REQUEST_INVALID' || codeOf(cause) === 'NODE_BODY_TOO_LARGE';
}

/** The watches of one client. */
export class WatchStreams {
  readonly #options: WatchStreamsOptions;
  readonly #watches = new Set<Watch>();
  /** Watches that need a stream. */
  readonly #waiting = new Set<Watch>();
  readonly #streams = new Set<Stream>();
  readonly #backoff = new FailoverBackoff({
    firstMs: failoverDefaults.backoffMinMs,
    maxMs: failoverDefaults.backoffMaxMs,
  });
  /** Defined while streams are being opened. It aborts when no watch is left. */
  #opening: AbortController | undefined;
  #isRequesting = false;
  #cancelAbort: Cancel | undefined;
  #isTidyDue = false;
  #pauseMs: Millis = 0;
  #queuedBytes = 0;
  #aloneUntil: Millis = -Infinity;
  #fullUntil: Millis = -Infinity;
  #cancelCheck: Cancel | undefined;

  constructor(options: WatchStreamsOptions) {
    this.#options = options;
    options.closed.addEventListener('abort', () => {
      for (const watch of this.#watches) this.#end(watch);
      this.#opening?.abort();
    });
  }

  get count(): number {
    return this.#watches.size;
  }

  /** @param newest the greatest revision that the client has seen */
  async *watch(range: WatchedRange, newest: number, signal?: AbortSignal): AsyncGenerator<WatchedEvents, void, void> {
    if (this.#options.closed.aborted || signal?.aborted === true) return;
    const watch = newWatch(range, newest);
    const end = (): void => this.#end(watch);
    if (signal !== undefined) shareSignal(signal).addEventListener('abort', end);
    this.#watches.add(watch);
    this.#needStream(watch);

    try {
      while (!watch.isOver) {
        if (watch.queue.length > 0) yield this.#dequeue(watch);
        else if (watch.error !== undefined) throw watch.error;
        else if (watch.isPaused) this.#needStream(watch);
        else await new Promise<void>((resolve) => (watch.wake = resolve));
      }
    } finally {
      signal?.removeEventListener('abort', end);
      end();
    }
  }

  #enqueue(watch: Watch, batch: WatchedEvents, bytes: number): void {
    watch.queue.push({ batch, bytes });
    watch.queuedBytes += bytes;
    this.#queuedBytes += bytes;
    wake(watch);
  }

  #dequeue(watch: Watch): WatchedEvents {
    const { batch, bytes } = watch.queue.shift() as Watch['queue'][number];
    watch.queuedBytes -= bytes;
    this.#queuedBytes -= bytes;
    return batch;
  }

  #end(watch: Watch): void {
    if (watch.isOver) return;
    watch.isOver = true;
    this.#queuedBytes -= watch.queuedBytes;
    watch.queue.length = 0;
    this.#detach(watch);
    this.#watches.delete(watch);
    if (this.#watches.size === 0) this.#stopOpening();
    wake(watch);
  }

  #stopOpening(): void {
    const { clock } = this.#options;
    if (!this.#isRequesting) this.#opening?.abort();
    else this.#cancelAbort ??= clock.wakeAt(clock.now() + abortDelayMs, () => this.#opening?.abort());
  }

  /** The reader gets the error after the changes that have arrived. */
  #fail(watch: Watch, error: unknown): void {
    watch.error = error;
    this.#detach(watch);
    wake(watch);
  }

  /** Afterwards, the watch is on no stream and waits for none. A stream ends with its last watch. */
  #detach(watch: Watch): void {
    const { stream } = watch;
    this.#waiting.delete(watch);
    if (stream === undefined) return;
    watch.stream = undefined;
    stream.watches.delete(watch.id);
    stream.bytes -= watch.bytes;
    stream.leftCount++;
    if (stream.watches.size > 0) return;

    stream.opened.close();
    this.#streams.delete(stream);
    if (this.#streams.size === 0) this.#cancelCheck?.();
  }

  #needStream(watch: Watch): void {
    this.#detach(watch);
    watch.isPaused = false;
    this.#waiting.add(watch);
    if (this.#opening === undefined) detached(() => void this.#openAll());
  }

  /** Ends a stream, whose watches then need a new one. */
  #break(stream: Stream): void {
    if (stream.watches.size === 0) return;
    this.#pauseMs ||= failoverDefaults.backoffMinMs;
    for (const watch of stream.watches.values()) this.#needStream(watch);
  }

  /** One request at a time: the watches that begin meanwhile share the next one. */
  async #openAll(): Promise<void> {
    const { clock } = this.#options;
    while (this.#waiting.size > 0 || this.#isTidyDue) {
      this.#opening = new AbortController();
      const signal = shareSignal(this.#opening.signal);
      // Without a pause, this still gathers the watches that begin in one go.
      await (this.#pauseMs > 0 ? sleep(clock, this.#pauseMs, signal) : undefined);
      this.#pauseMs = 0;
      this.#isTidyDue = false;
      if (signal.aborted) continue;

      this.#isRequesting = true;
      await Promise.all(this.#plan().map((watches) => this.#open(watches, signal)));
      this.#isRequesting = false;
      this.#cancelAbort?.();
      this.#cancelAbort = undefined;
    }
    this.#opening = undefined;
  }

  /** The watches of the next streams. */
  #plan(): (readonly Watch[])[] {
    const now = this.#options.clock.now();
    if (now < this.#aloneUntil) return [...this.#waiting].slice(0, aloneAtOnce).map((watch) => [watch]);
    const watches = nextRequest(this.#waiting, now < this.#fullUntil ? [] : [...this.#streams]);
    return watches.length === 0 ? [] : [watches];
  }

  async #open(watches: readonly Watch[], signal: AbortSignal): Promise<void> {
    const { clock, open, revision } = this.#options;
    const asked = watches.map((watch) => ({ watch, next: watch.next, seen: watch.seen }));
    const list = watches.map(({ range, next }) => (next === undefined ? range : { ...range, fromRevision: next }));
    let opened: OpenedStream | undefined;
    try {
      opened = await open(list, signal);

      // A server's replica may only be behind, so a majority must say that the store has gone back.
      const { newest = Infinity } = opened.first;
      const confirmed = asked.some(({ seen }) => seen > newest) ? await revision(signal) : Infinity;
      for (const { watch, seen } of asked) if (seen > confirmed) this.#fail(watch, wentBackError(seen, confirmed));

      this.#adopt(opened, asked);
    } catch (cause) {
      opened?.close();
      if (signal.aborted) return;
      if (list.length > 1 && refusesLists(cause)) this.#aloneUntil = clock.now() + aloneMs;
      else if (cause instanceof GrpError) this.#refused(asked, cause);
      else this.#pauseMs = this.#backoff.next();
    }
  }

  /** A refused watch stays on its old stream if it has one. So a compaction does not end a quiet watch that moves. */
  #refused(asked: readonly Asked[], error: GrpError): void {
    const stranded = asked.filter(({ watch, next }) => this.#waiting.has(watch) && watch.next === next);
    if (error.code !== 'KV_WATCHERS_FULL') {
      // A watch without a start has missed nothing, and only asks again.
      for (const { watch, next } of stranded) {
        if (next !== undefined || error.code !== 'KV_COMPACTED') this.#fail(watch, error);
      }
      return;
    }

    this.#fullUntil = this.#options.clock.now() + fullMs;
    // Watches that have left this client's streams may be the ones that take the room.
    const stale = [...this.#streams].filter((one) => (stranded.length > 0 ? one.leftCount > 0 : isWasteful(one)));
    for (const stream of stale) this.#break(stream);
    if (stranded.length === 0 || stale.length > 0) return;
    this.#pauseMs ||= this.#backoff.next();
    this.#options.onFull(error);
  }

  /** Moves the accepted watches to their new stream, and reads it. */
  #adopt(opened: OpenedStream, asked: readonly Asked[]): void {
    const { revision = 0, newest = 0, refused = [], events = [] } = opened.first;
    const refusedIds = new Set(refused.flatMap(({ watches }) => watches));
    const stream = newStream(opened, asked.length === 1 && revision >= newest);
    for (const [id, { watch, next = revision + 1 }] of asked.entries()) {
      if (refusedIds.has(id)) continue;
      const wasWaiting = this.#waiting.has(watch);
      if (!wasWaiting && watch.stream === undefined) {
        stream.leftCount++;
        continue;
      }

      this.#detach(watch);
      [watch.stream, watch.id] = [stream, id];
      stream.watches.set(id, watch);
      stream.bytes += watch.bytes;
      if (wasWaiting) this.#announceStart(watch, next, newest);
    }

    if (stream.watches.size === 0) opened.close();
    else {
      if (this.#streams.add(stream).size === 1) this.#scheduleCheck();
      if (events.length > 0) this.#take(stream, opened.first, 0);
      void this.#read(stream);
    }

    if (refused.length === 0) this.#backoff.reset();
    for (const { watches, error } of refused) {
      this.#refused(
        watches.flatMap((id) => asked[id] ?? []),
        new GrpError(error),
      );
    }
  }

  /** Tells the reader of a watch that had no stream where it begins or resumes. */
  #announceStart(watch: Watch, next: number, newest: number): void {
    watch.next ??= next;
    watch.seen = Math.max(watch.seen, Math.min(watch.next - 1, newest));
    // A watch that nobody reads must not collect one such note for each failover.
    if (watch.queue.at(-1)?.batch.isResumed !== true) {
      this.#enqueue(watch, { revision: watch.next - 1, events: [], ...(watch.hasBegun && { isResumed: true }) }, 0);
    }
    watch.hasBegun = true;
  }

  /** Never waits for the reader of a watch. */
  async #read(stream: Stream): Promise<void> {
    try {
      for await (const text of { [Symbol.asyncIterator]: () => stream.opened.lines }) {
        stream.opened.onLine?.();
        if (stream.watches.size === 0) return;
        stream.silentChecks = 0;
        this.#take(stream, JSON.parse(text) as WatchLine, text.length);
      }
    } catch (cause) {
      // Any other error is a broken connection.
      if (cause instanceof GrpError) for (const watch of stream.watches.values()) this.#fail(watch, cause);
    }
    this.#break(stream);
  }

  #take(stream: Stream, line: WatchLine, length: number): void {
    const { revision = 0, events, watches: ids = [0] } = line;
    if (line.ended === true) {
      // The next request gets the reason, or finds a server that still has the changes.
      for (const watch of ids.flatMap((id) => stream.watches.get(id) ?? [])) this.#needStream(watch);
    } else if (events === undefined) {
      stream.signOfLifeMs = line.signOfLifeMs ?? signOfLifeMsBefore;
      stream.hasCaughtUp = true;
    } else if (events.length === 0) {
      const behind = new Set(line.behind);
      stream.hasCaughtUp = behind.size === 0;
      const batch = { revision, events: [] };
      for (const watch of stream.watches.values()) if (!behind.has(watch.id)) this.#deliver(watch, batch, 0);
    } else {
      const batch = { revision, events: events.map((event) => parseMessage(Event, event, true)) };
      const bytes = Math.ceil(length / ids.length);
      for (const id of ids) {
        const watch = stream.watches.get(id);
        if (watch === undefined) stream.wastedBytes += bytes;
        else this.#deliver(watch, batch, bytes);
      }
    }
  }

  #deliver(watch: Watch, batch: WatchedEvents, bytes: number): void {
    const { next = 0, queue } = watch;
    const { revision } = batch;
    if (revision < next) return;

    // Example: a watch asks a new stream for revision 7, and its old one delivers 7 and 8 meanwhile. Of a line with 7
    // to 9, only 9 is new.
    const isOld = (event: Event | undefined): boolean => (event?.kv?.modRevision || Infinity) < next;
    const fresh = isOld(batch.events[0]) ? { revision, events: batch.events.filter((one) => !isOld(one)) } : batch;
    const hasChanges = fresh.events.length > 0;
    const isFull = watch.queuedBytes >= queueBytesMax || (watch.queuedBytes > 0 && this.#queuedBytes >= queuesBytesMax);
    if (hasChanges && isFull) {
      watch.isPaused = true;
      this.#detach(watch);
      return;
    }

    watch.next = revision + 1;
    watch.seen = Math.max(watch.seen, revision);
    if (hasChanges || (watch.reportsProgress && queue.length === 0)) this.#enqueue(watch, fresh, bytes);
  }

  /** Leaves silent servers, and replaces streams that are too many or serve watches that have left. */
  #scheduleCheck(): void {
    const { clock } = this.#options;
    this.#cancelCheck = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      this.#scheduleCheck();
      for (const stream of this.#streams) {
        stream.wastedBytes += stream.leftCount * leftBytes;
        const bytes = receivedBytes(stream.opened.lines);
        if (bytes > stream.receivedBytes) stream.silentChecks = 0;
        stream.receivedBytes = bytes;
        if (++stream.silentChecks < checksMax(stream.signOfLifeMs)) continue;
        stream.opened.close(true);
        this.#break(stream);
      }

      this.#isTidyDue = this.#streams.size > streamsWanted || [...this.#streams].some(isWasteful);
      if (this.#opening === undefined) void this.#openAll();
    });
  }
}

function newWatch(asked: WatchedRange, newest: number): Watch {
  const { key, rangeEnd, prevKv = false, fromRevision, reportsProgress = true } = asked;
  const range = jsonOf(DeleteRangeRequest, create(DeleteRangeRequest, { key, rangeEnd, prevKv }));
  return {
    range,
    bytes: JSON.stringify(range).length + revisionBytes,
    reportsProgress,
    next: fromRevision,
    seen: Math.min((fromRevision ?? 1) - 1, newest),
    hasBegun: false,
    stream: undefined,
    id: 0,
    queue: [],
    queuedBytes: 0,
    isPaused: false,
    isOver: false,
    error: undefined,
    wake: undefined,
  };
}

function newStream(opened: OpenedStream, hasCaughtUp: boolean): Stream {
  const everyMs = opened.first.newest === undefined ? signOfLifeMsBefore : signOfLifeMs;
  const counts = { bytes: 0, leftCount: 0, wastedBytes: 0, silentChecks: 0, receivedBytes: 0 };
  return { opened, watches: new Map(), hasCaughtUp, signOfLifeMs: everyMs, ...counts };
}

function wake(watch: Watch): void {
  watch.wake?.();
  watch.wake = undefined;
}

function isWasteful({ wastedBytes, bytes }: Stream): boolean {
  return wastedBytes > bytes;
}

/** The waiting watches that fit into a request, and those of the streams that it should replace. */
function nextRequest(waiting: ReadonlySet<Watch>, streams: readonly Stream[]): readonly Watch[] {
  const watches: Watch[] = [];
  let bytes = 0;
  const fits = (count: number, more: number): boolean =>
    watches.length === 0 || (watches.length + count <= streamWatchesMax && bytes + more <= requestBytesMax);
  for (const watch of waiting) {
    if (!fits(1, watch.bytes)) return watches;
    watches.push(watch);
    bytes += watch.bytes;
  }

  const replaced: Stream[] = [];
  for (const stream of streams.toSorted((one, other) => one.watches.size - other.watches.size)) {
    // A move discards the lines that are on their way, so a watch that moved all the time would never catch up.
    const mayMove = streams.length > (stream.hasCaughtUp ? 1 : streamsWanted);
    const isSmall = stream.watches.size <= mergeFactor * Math.max(1, watches.length);
    if (!(isWasteful(stream) || (mayMove && isSmall)) || !fits(stream.watches.size, stream.bytes)) continue;
    for (const watch of stream.watches.values()) watches.push(watch);
    bytes += stream.bytes;
    replaced.push(stream);
  }
  return waiting.size > 0 || replaced.length > 1 || replaced.some(isWasteful) ? watches : [];
}
