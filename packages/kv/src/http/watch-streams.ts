// Multiplexes the watches of a `KvHttpClient` over a few "streams", which are long-lived responses to
// `POST /v1/kv/watch`. A program may have 100,000 watches, so they cannot each have a connection.
//
// A stream's list of watches is fixed by its request. We cannot add to it later, because nginx forwards a request's
// body only once it is complete, and a load balancer may send a second request to a different server. So new watches
// get a new stream. To keep the number of streams low, the new stream also takes over the watches of small existing
// streams. Such a watch leaves its old stream only after the server has accepted it on the new one.
//
// Nor can we remove a watch from a stream. The server keeps sending its changes, and we discard them. Once that has
// cost more than a new request would, the stream is "wasteful", and we replace it.
//
// The store's "revision" is a counter that increases with each command that changes a key. A watch remembers the next
// revision that it needs, and resumes from there on a new stream. That fails if the servers have "compacted" that
// revision, which means that they have dropped it from their history.
//
// Servers have a limited number of slots for watches. `fullMs` describes how we adapt when they are all in use.
//
// See docs/adr/0032-watches-share-fixed-streams.md for the design, and packages/kv/PROTOCOL.md for the wire format.
import { GrpError, type Cancel, type Clock, type Millis } from '@grp/core';
import { FailoverBackoff, failoverDefaults, sleep, shareSignal, detached, create } from '@grp/core/internal';
import type { WatchedEvents, WatchedRange } from '../backend.ts';
import { codeOf } from '../client/following.ts';
import { wentBackError } from '../errors.ts';
import { DeleteRangeRequest, Event } from '../messages.ts';
import { jsonOf, parseMessage, signOfLifeMs, streamWatchesMax, type JsonObject, type WatchLine } from './documents.ts';
import { receivedBytes } from './lines.ts';

/** A response of `/v1/kv/watch` whose first line has arrived. */
export interface OpenedStream {
  readonly first: WatchLine;
  readonly lines: AsyncIterator<string>;
  /** Called for each line after the first. */
  readonly onLine?: () => void;
  /**
   * Closes the connection.
   * @param isSilent the server has stopped sending, so the client should try other servers first from now on
   */
  readonly close: (isSilent?: boolean) => void;
}

interface WatchStreamsOptions {
  readonly clock: Clock;
  readonly closed: AbortSignal;
  /**
   * Opens a stream for these watches, trying the servers until one accepts.
   * @throws GrpError if the servers refuse the request
   */
  readonly open: (watches: readonly JsonObject[], signal: AbortSignal) => Promise<OpenedStream>;
  /** Reads the store's current revision, confirmed by a majority of the servers. */
  readonly revision: (signal: AbortSignal) => Promise<number>;
  /** Called when watches have to wait because the servers have reached their limit of watches. */
  readonly onFull: (error: GrpError) => void;
}

/** The life cycle of a watch, which only `#enter` advances. Its "reader" is the caller of `watch`. */
type WatchState =
  /** It needs a stream, because it is new, its stream broke, or it is resuming after a pause. */
  | { readonly type: 'waiting' }
  /** Its changes go into its queue. `id` is its index in the stream's request, by which the server refers to it. */
  | { readonly type: 'streaming'; readonly stream: Stream; readonly id: number }
  /** Its queue filled up, so it left its stream. It starts waiting when the reader has emptied the queue. */
  | { readonly type: 'paused' }
  /** The reader gets the error after the queued changes. */
  | { readonly type: 'failed'; readonly error: GrpError }
  /** The reader has stopped, or the client was closed. */
  | { readonly type: 'over' };

/**
 * Invariant: every change before revision `next` has been given to the reader or is in `queue`, and no later change
 * has. The watch can therefore continue on any stream that starts at or before `next`.
 */
interface Watch {
  /** The watched keys, as the JSON for a request, without `fromRevision`. */
  readonly range: JsonObject;
  /** How many bytes this watch adds to a request, at most. */
  readonly bytes: number;
  /** Whether the reader wants batches without events, which only say that the revision has advanced. */
  readonly reportsProgress: boolean;
  /**
   * The next revision that the watch needs. If the caller gave none, it is undefined until a server accepts the watch.
   */
  next: number | undefined;
  /**
   * A revision that the store is known to have reached, which lets us detect that it was restored to an earlier state.
   * `next - 1` would not do, because a watch may start at a future revision.
   */
  seen: number;
  /** Whether a server has accepted the watch before, so that its next start is reported as a resumption. */
  hasBegun: boolean;
  state: WatchState;
  readonly queue: { readonly batch: WatchedEvents; readonly bytes: number }[];
  queuedBytes: number;
  /** Wakes the reader, if it is waiting for changes. */
  wake: (() => void) | undefined;
}

interface Stream {
  readonly opened: OpenedStream;
  /** The watches that are still on this stream, by their index in its request. */
  readonly watches: Map<number, Watch>;
  /** The total `bytes` of `watches`, which is the size of a request that would replace this stream. */
  bytes: number;
  /** How many watches have left this stream. The server does not know that, and still serves them. */
  leftCount: number;
  /** The cost of the watches that have left, so far. Once it exceeds `bytes`, replacing the stream is cheaper. */
  wastedBytes: number;
  /** Whether the server last reported that it has no backlog of changes for this stream. */
  hasCaughtUp: boolean;
  /**
   * The number of periodic checks since the last byte arrived. We count checks rather than time, so that a process that
   * was suspended does not conclude that the server has gone silent.
   */
  silentChecks: number;
  /** How many bytes had arrived at the last check. Growth shows that the server is alive even during a long line. */
  receivedBytes: number;
}

/** The state of a watch when a request was sent. The watch may advance on its old stream while that is in flight. */
interface RequestedWatch extends Pick<Watch, 'next' | 'seen'> {
  readonly watch: Watch;
}

/** One round of `#openAll`: a pause, and then one request. */
interface Round {
  /** Aborted when no watch is left. */
  readonly controller: AbortController;
  phase: 'pausing' | 'requesting';
  /** Cancels the delayed abort that `#abortRound` has scheduled. */
  cancelAbort?: Cancel;
}

const checkIntervalMs: Millis = 1_000;
/** After how many silent checks we give up on a stream. This tolerates one missed heartbeat. */
const silentChecksMax = 1 + Math.ceil((2.5 * signOfLifeMs) / checkIntervalMs);
/**
 * When the last watch ends, a request in flight gets this long to finish, because traces show an abort as a failure.
 */
const abortDelayMs: Millis = 1_000;
/** Keeps a request below nginx's default limit of 1 MiB for a body. */
const requestBytesMax = 900_000;
/** The most that `fromRevision` and the separating commas add to a watch in a request. */
const revisionBytes = ',"fromRevision":9007199254740991,'.length;
/**
 * A new stream with n watches takes over existing streams with up to `mergeFactor * n` watches. The number of streams
 * thus grows logarithmically: 10,000 watches need about five.
 */
const mergeFactor = 8;
/** Above this number of streams, small streams are merged even if no watch is waiting or they have not caught up. */
const streamsWanted = 6;
/**
 * Each check adds this much to `wastedBytes` for every watch that has left the stream. A quiet watch causes no traffic,
 * but it still occupies one of the server's limited slots for watches.
 */
const leftWatchBytes = 1_000;
/** Limits on the queued changes of one watch and of all watches together. See `#deliver`. */
const queueBytesMax = 4_194_304;
const allQueuesBytesMax = 67_108_864;
/**
 * After a server has reported that it is full, streams are not merged for this long, because a watch occupies two slots
 * while it moves from one stream to another.
 */
const fullMs: Millis = 10_000;

/** The watches of one client. */
export class WatchStreams {
  readonly #options: WatchStreamsOptions;
  readonly #watches = new Set<Watch>();
  /** The watches in the state `waiting`. */
  readonly #waiting = new Set<Watch>();
  readonly #streams = new Set<Stream>();
  readonly #backoff = new FailoverBackoff({
    firstMs: failoverDefaults.backoffMinMs,
    maxMs: failoverDefaults.backoffMaxMs,
  });
  /** Defined while `#openAll` is running. */
  #round: Round | undefined;
  /** Makes `#openAll` run even if no watch is waiting, because there are too many streams or one is wasteful. */
  #isMergeDue = false;
  /** The delay before the next request. */
  #pauseMs: Millis = 0;
  #queuedBytes = 0;
  /** Until this time, streams are not merged (see `fullMs`). */
  #fullUntil: Millis = -Infinity;
  /** The size limit for a request. It shrinks whenever a proxy refuses a list of watches as too large. */
  #requestBytesMax = requestBytesMax;
  #cancelCheck: Cancel | undefined;

  constructor(options: WatchStreamsOptions) {
    this.#options = options;
    options.closed.addEventListener('abort', () => {
      for (const watch of this.#watches) this.#end(watch);
      this.#round?.controller.abort();
    });
  }

  get count(): number {
    return this.#watches.size;
  }

  /**
   * Yields the changes in `range` until `signal` is aborted or the client is closed. It survives broken connections.
   * @param newest the highest revision that the client has seen
   */
  async *watch(range: WatchedRange, newest: number, signal?: AbortSignal): AsyncGenerator<WatchedEvents, void, void> {
    if (this.#options.closed.aborted || signal?.aborted === true) return;
    const watch = newWatch(range, newest);
    const end = (): void => this.#end(watch);
    if (signal !== undefined) shareSignal(signal).addEventListener('abort', end);
    this.#watches.add(watch);
    this.#needStream(watch);

    try {
      while (watch.state.type !== 'over') {
        if (watch.queue.length > 0) yield this.#dequeue(watch);
        else if (watch.state.type === 'failed') throw watch.state.error;
        else if (watch.state.type === 'paused') this.#needStream(watch);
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

  /** Changes the state of a watch, and keeps `#waiting` and the streams' lists of watches in step with it. */
  #enter(watch: Watch, state: WatchState): void {
    const former = watch.state;
    watch.state = state;
    if (former.type === 'waiting') this.#waiting.delete(watch);
    else if (former.type === 'streaming') this.#leaveStream(watch, former.stream, former.id);

    if (state.type === 'waiting') this.#waiting.add(watch);
    else if (state.type === 'streaming') {
      state.stream.watches.set(state.id, watch);
      state.stream.bytes += watch.bytes;
    }
  }

  /** Takes a watch off its stream, and closes the stream if this was its last watch. */
  #leaveStream(watch: Watch, stream: Stream, id: number): void {
    stream.watches.delete(id);
    stream.bytes -= watch.bytes;
    stream.leftCount++;
    if (stream.watches.size > 0) return;

    stream.opened.close();
    this.#streams.delete(stream);
    if (this.#streams.size === 0) this.#cancelCheck?.();
  }

  #end(watch: Watch): void {
    if (watch.state.type === 'over') return;
    this.#queuedBytes -= watch.queuedBytes;
    watch.queue.length = 0;
    this.#enter(watch, { type: 'over' });
    this.#watches.delete(watch);
    if (this.#watches.size === 0 && this.#round !== undefined) this.#abortRound(this.#round);
    wake(watch);
  }

  /** Aborts a round: immediately, or after `abortDelayMs` if its request is in flight. */
  #abortRound(round: Round): void {
    const { clock } = this.#options;
    if (round.phase === 'pausing') round.controller.abort();
    else round.cancelAbort ??= clock.wakeAt(clock.now() + abortDelayMs, () => round.controller.abort());
  }

  #fail(watch: Watch, error: GrpError): void {
    if (watch.state.type === 'over') return;
    this.#enter(watch, { type: 'failed', error });
    wake(watch);
  }

  /** Makes a watch wait for a new stream, and starts `#openAll` unless it is running. */
  #needStream(watch: Watch): void {
    this.#enter(watch, { type: 'waiting' });
    // The streams are shared, so they must not inherit the async context of this watch's caller.
    if (this.#round === undefined) detached(() => void this.#openAll());
  }

  /** Abandons a stream. Its watches get a new stream after a short delay. */
  #abandon(stream: Stream): void {
    if (stream.watches.size === 0) return;
    this.#pauseMs ||= failoverDefaults.backoffMinMs;
    for (const watch of stream.watches.values()) this.#needStream(watch);
  }

  /**
   * Opens streams until no watch is waiting. It works in rounds that do not overlap, so all watches that start during
   * one round can share the request of the next.
   */
  async #openAll(): Promise<void> {
    const { clock } = this.#options;
    while (this.#waiting.size > 0 || this.#isMergeDue) {
      const round: Round = { controller: new AbortController(), phase: 'pausing' };
      this.#round = round;
      const signal = shareSignal(round.controller.signal);
      // Await even if there is no delay, so that watches that are started in the same tick share a request.
      await (this.#pauseMs > 0 ? sleep(clock, this.#pauseMs, signal) : undefined);
      this.#pauseMs = 0;
      this.#isMergeDue = false;
      if (signal.aborted) continue;

      round.phase = 'requesting';
      const replaceable = clock.now() < this.#fullUntil ? [] : [...this.#streams];
      const watches = nextRequest(this.#waiting, replaceable, this.#requestBytesMax);
      if (watches.length > 0) await this.#open(watches, signal);
      round.cancelAbort?.();
    }
    this.#round = undefined;
  }

  /** Opens one stream for `watches`. If that fails, watches that are still waiting are retried in the next round. */
  async #open(watches: readonly Watch[], signal: AbortSignal): Promise<void> {
    const { open, revision } = this.#options;
    const requested = watches.map((watch) => ({ watch, next: watch.next, seen: watch.seen }));
    const list = watches.map(({ range, next }) => (next === undefined ? range : { ...range, fromRevision: next }));
    let opened: OpenedStream | undefined;
    try {
      opened = await open(list, signal);

      // If the server has a lower revision than a watch has seen, the store may have been restored from a backup. But
      // this server may also just be lagging, so ask a majority before failing the watch.
      // `newest` is the server's revision.
      const { newest = Infinity } = opened.first;
      const confirmed = requested.some(({ seen }) => seen > newest) ? await revision(signal) : Infinity;
      for (const { watch, seen } of requested) if (seen > confirmed) this.#fail(watch, wentBackError(seen, confirmed));

      this.#adopt(opened, requested);
    } catch (cause) {
      opened?.close();
      if (signal.aborted) return;
      if (watches.length > 1 && codeOf(cause) === 'NODE_BODY_TOO_LARGE') {
        this.#requestBytesMax = watches.reduce((sum, { bytes }) => sum + bytes, 0) / 2;
      } else if (cause instanceof GrpError) this.#handleRefusal(requested, cause);
      else this.#pauseMs = this.#backoff.next();
    }
  }

  /**
   * Handles watches that a server has refused. A watch that was only moving stays on its old stream. This matters for a
   * quiet watch: its `next` may have been compacted, although it has missed nothing.
   */
  #handleRefusal(requested: readonly RequestedWatch[], error: GrpError): void {
    // A watch is stranded if it has no stream to fall back on. If it has advanced since the request, the refusal is
    // stale, and the watch simply tries again.
    const stranded = requested.filter(({ watch, next }) => watch.state.type === 'waiting' && watch.next === next);
    if (error.code !== 'KV_WATCHERS_FULL') {
      // A watch without a start revision cannot have missed anything, so it tries again after KV_COMPACTED.
      for (const { watch, next } of stranded) {
        if (next !== undefined || error.code !== 'KV_COMPACTED') this.#fail(watch, error);
      }
      return;
    }

    this.#fullUntil = this.#options.clock.now() + fullMs;
    // The server's slots may be occupied by watches that have left our own streams, so close those streams to free
    // them. If no watch is stranded, there is no hurry, and we close only the wasteful streams.
    const toClose = [...this.#streams].filter((one) => (stranded.length > 0 ? one.leftCount > 0 : isWasteful(one)));
    for (const stream of toClose) this.#abandon(stream);
    if (stranded.length === 0 || toClose.length > 0) return;
    this.#pauseMs ||= this.#backoff.next();
    this.#options.onFull(error);
  }

  /** Moves the watches that the server has accepted to their new stream, and starts reading it. */
  #adopt(opened: OpenedStream, requested: readonly RequestedWatch[]): void {
    const { revision = 0, newest = 0, refused = [], events = [] } = opened.first;
    const refusedIds = new Set(refused.flatMap(({ watches }) => watches));
    // The watches start after `revision`, and the server is at `newest`. A single watch has therefore caught up if it
    // starts there. A list has caught up only once the server says so in a later line.
    const stream = newStream(opened, requested.length === 1 && revision >= newest);
    for (const [id, { watch, next = revision + 1 }] of requested.entries()) {
      if (refusedIds.has(id)) continue;
      const wasWaiting = watch.state.type === 'waiting';
      // The watch has ended, failed or paused while the request was in flight.
      if (!wasWaiting && watch.state.type !== 'streaming') {
        stream.leftCount++;
        continue;
      }

      this.#enter(watch, { type: 'streaming', stream, id });
      if (wasWaiting) this.#announceStart(watch, next, newest);
    }

    if (stream.watches.size === 0) opened.close();
    else {
      if (this.#streams.add(stream).size === 1) this.#scheduleCheck();
      // The first line may already have changes. Its size is not known here, so it is counted as 0 bytes.
      if (events.length > 0) this.#handleLine(stream, opened.first, 0);
      void this.#read(stream);
    }

    if (refused.length === 0) this.#backoff.reset();
    for (const { watches, error } of refused) {
      this.#handleRefusal(
        watches.flatMap((id) => requested[id] ?? []),
        new GrpError(error),
      );
    }
  }

  /** Queues a batch without events, which tells the reader at which revision a waiting watch starts or resumes. */
  #announceStart(watch: Watch, next: number, newest: number): void {
    watch.next ??= next;
    watch.seen = Math.max(watch.seen, Math.min(watch.next - 1, newest));
    // If the reader is not reading, the queue must not grow by one such batch for each failover.
    if (watch.queue.at(-1)?.batch.isResumed !== true) {
      this.#enqueue(watch, { revision: watch.next - 1, events: [], ...(watch.hasBegun && { isResumed: true }) }, 0);
    }
    watch.hasBegun = true;
  }

  /** Reads a stream until it ends. It never waits for a reader, so a slow reader cannot hold up other watches. */
  async #read(stream: Stream): Promise<void> {
    try {
      for await (const text of { [Symbol.asyncIterator]: () => stream.opened.lines }) {
        stream.opened.onLine?.();
        if (stream.watches.size === 0) return;
        stream.silentChecks = 0;
        this.#handleLine(stream, JSON.parse(text) as WatchLine, text.length);
      }
    } catch (cause) {
      // A `GrpError` fails the watches. Any other error means that the connection broke, and they get a new stream.
      if (cause instanceof GrpError) for (const watch of stream.watches.values()) this.#fail(watch, cause);
    }
    this.#abandon(stream);
  }

  /** Handles one line from the server. `length` is its size, which is divided among the watches that it concerns. */
  #handleLine(stream: Stream, line: WatchLine, length: number): void {
    // On a stream with a single watch, the lines do not name the watch.
    const { revision = 0, events, watches: ids = [0] } = line;
    if (line.ended === true) {
      // The server has compacted the next changes of these watches. A new request either reaches a server that still
      // has the changes, or is refused with the error to report.
      for (const watch of ids.flatMap((id) => stream.watches.get(id) ?? [])) this.#needStream(watch);
    } else if (events === undefined) {
      // A heartbeat on a stream with a single watch. The server sends it only when it has no backlog.
      stream.hasCaughtUp = true;
    } else if (events.length === 0) {
      // A progress report: all watches except those in `behind` have received every change up to `revision`.
      const behind = new Set(line.behind);
      stream.hasCaughtUp = behind.size === 0;
      const batch = { revision, events: [] };
      for (const [id, watch] of stream.watches) if (!behind.has(id)) this.#deliver(watch, batch, 0);
    } else {
      const batch = { revision, events: events.map((event) => parseMessage(Event, event, /* ignoresUnknown */ true)) };
      const bytes = Math.ceil(length / ids.length);
      for (const id of ids) {
        const watch = stream.watches.get(id);
        if (watch === undefined) stream.wastedBytes += bytes;
        else this.#deliver(watch, batch, bytes);
      }
    }
  }

  /**
   * Queues the part of `batch` that the watch has not received yet. If the queue is full, pauses the watch instead. No
   * change is lost by that: `next` stays the same, so a later stream sends the batch again.
   */
  #deliver(watch: Watch, batch: WatchedEvents, bytes: number): void {
    const { next = 0, queue } = watch;
    const { revision } = batch;
    if (revision < next) return;

    // After a move, the two streams can overlap. Suppose that a watch requests a new stream from revision 7, and its
    // old stream delivers 7 and 8 in the meantime. If the new stream then sends 7 to 9 in one line, only 9 is new.
    // `modRevision` is the revision of the change. An event that lacks it is treated as new.
    const isOld = (event: Event | undefined): boolean => (event?.kv?.modRevision || Infinity) < next;
    const fresh = isOld(batch.events[0]) ? { revision, events: batch.events.filter((one) => !isOld(one)) } : batch;
    const hasChanges = fresh.events.length > 0;
    // The overall limit does not apply to a watch with an empty queue, so slow readers cannot starve the others.
    const isFull =
      watch.queuedBytes >= queueBytesMax || (watch.queuedBytes > 0 && this.#queuedBytes >= allQueuesBytesMax);
    if (hasChanges && isFull) return this.#enter(watch, { type: 'paused' });

    watch.next = revision + 1;
    watch.seen = Math.max(watch.seen, revision);
    if (hasChanges || (watch.reportsProgress && queue.length === 0)) this.#enqueue(watch, fresh, bytes);
  }

  /**
   * Schedules the periodic check, which abandons streams whose server has gone silent, and starts a round of `#openAll`
   * if there are too many streams or one is wasteful.
   */
  #scheduleCheck(): void {
    const { clock } = this.#options;
    this.#cancelCheck = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      this.#scheduleCheck();
      for (const stream of this.#streams) {
        stream.wastedBytes += stream.leftCount * leftWatchBytes;
        const bytes = receivedBytes(stream.opened.lines);
        if (bytes > stream.receivedBytes) stream.silentChecks = 0;
        stream.receivedBytes = bytes;
        if (++stream.silentChecks < silentChecksMax) continue;
        stream.opened.close(/* isSilent */ true);
        this.#abandon(stream);
      }

      this.#isMergeDue = this.#streams.size > streamsWanted || [...this.#streams].some(isWasteful);
      if (this.#round === undefined) void this.#openAll();
    });
  }
}

function newWatch(watched: WatchedRange, newest: number): Watch {
  const { key, rangeEnd, prevKv = false, fromRevision, reportsProgress = true } = watched;
  // `DeleteRangeRequest` is used only because it has exactly the fields that describe a watched range.
  const range = jsonOf(DeleteRangeRequest, create(DeleteRangeRequest, { key, rangeEnd, prevKv }));
  return {
    range,
    bytes: JSON.stringify(range).length + revisionBytes,
    reportsProgress,
    next: fromRevision,
    // The revision before the start is known to have existed only if the client has seen it or a later revision.
    seen: Math.min((fromRevision ?? 1) - 1, newest),
    hasBegun: false,
    state: { type: 'waiting' },
    queue: [],
    queuedBytes: 0,
    wake: undefined,
  };
}

function newStream(opened: OpenedStream, hasCaughtUp: boolean): Stream {
  const counts = { bytes: 0, leftCount: 0, wastedBytes: 0, silentChecks: 0, receivedBytes: 0 };
  return { opened, watches: new Map(), hasCaughtUp, ...counts };
}

function wake(watch: Watch): void {
  watch.wake?.();
  watch.wake = undefined;
}

function isWasteful({ wastedBytes, bytes }: Stream): boolean {
  return wastedBytes > bytes;
}

/**
 * Chooses the watches for the next request: as many waiting watches as fit, and then the watches of the streams that
 * the new stream should replace, smallest first. Returns an empty list if a request would gain nothing.
 */
function nextRequest(waiting: ReadonlySet<Watch>, streams: readonly Stream[], bytesMax: number): readonly Watch[] {
  const watches: Watch[] = [];
  let bytes = 0;
  // The first addition always fits, so that even an oversized watch gets its request.
  const fits = (count: number, moreBytes: number): boolean =>
    watches.length === 0 || (watches.length + count <= streamWatchesMax && bytes + moreBytes <= bytesMax);
  for (const watch of waiting) {
    if (!fits(1, watch.bytes)) return watches;
    watches.push(watch);
    bytes += watch.bytes;
  }

  const replaced: Stream[] = [];
  for (const stream of streams.toSorted((one, other) => one.watches.size - other.watches.size)) {
    // Moving a watch discards the lines in flight, so a watch with a backlog would never catch up if it kept moving. A
    // stream that has not caught up is therefore replaced only if it is wasteful or there are too many streams.
    const mayMove = streams.length > (stream.hasCaughtUp ? 1 : streamsWanted);
    const isSmall = stream.watches.size <= mergeFactor * Math.max(1, watches.length);
    if (!(isWasteful(stream) || (mayMove && isSmall)) || !fits(stream.watches.size, stream.bytes)) continue;
    for (const watch of stream.watches.values()) watches.push(watch);
    bytes += stream.bytes;
    replaced.push(stream);
  }
  // If no watch is waiting, replacing a single stream would just recreate it, which helps only if it is wasteful.
  return waiting.size > 0 || replaced.length > 1 || replaced.some(isWasteful) ? watches : [];
}
