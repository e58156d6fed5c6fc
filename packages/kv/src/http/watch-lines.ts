// The server's side of `POST /v1/kv/watch`: the changes of one watch or of many, as lines of JSON. See PROTOCOL.md.
import { setImmediate } from 'node:timers/promises';
import { GrpError, type Cancel, type Clock, type Millis } from '@grp/core';
import { anySignal, shareSignal } from '@grp/core/compat';
import type { KvBackend, WatchedEvents, WatchedRange, WatchOptions } from '../backend.ts';
import { kvError } from '../errors.ts';
import { DeleteRangeRequest, Event } from '../messages.ts';
import { eventOf, KvService } from '../service.ts';
import type { Version } from '../store.ts';
import {
  invalid,
  jsonOf,
  leaderlessMs,
  parseMessage,
  signOfLifeMs,
  streamWatchesMax,
  type JsonObject,
  type WatchLine,
  type WatchRefusal,
} from './documents.ts';

interface WatchLinesOptions extends WatchOptions {
  readonly clock: Clock;
  readonly hasLeader?: () => boolean;
  /** Returns a long line in several texts, so that a large revision is never in memory as a whole (default false). */
  readonly inPieces?: boolean;
}

/** Whole revisions, in their order. */
interface Batch {
  readonly revision: number;
  readonly changes: readonly (Version | Event)[];
}

/** The changes of one watch, as a `Watcher` gives them. */
interface Feed {
  read(): Batch | undefined;
  readonly isIdle?: boolean;
  onReady: () => void;
  close(): void;
}

interface Watch {
  /** Its position in the request. */
  readonly id: number;
  readonly feed: Feed;
  readonly prevKv: boolean;
}

/**
 * Invariant: a watch that is not in `ready` has reported all changes up to the store's revision. Nothing is queued:
 * changes that a slow client has not read stay in the store's history.
 */
interface Stream {
  readonly watches: Watch[];
  readonly ready: Set<Watch>;
  wake: () => void;
}

/** A line before it is encoded. */
interface Line {
  readonly head: WatchLine;
  readonly changes?: Batch['changes'];
  readonly prevKv?: boolean;
}

const leaderCheckMs: Millis = 500;
/** Watches that are opened in one turn of the event loop. */
const turnWatches = 250;
/** Changes that are read in one go. The store cannot free them until they are written. */
const turnChanges = 1_000;
const pieceLength = 65_536;

/**
 * Changes as lines of JSON, and now and then lines that show that the server works and how far the store has come. Ends
 * if `hasLeader` returns false for 3 seconds. Only a `KvService` takes a body with a list of `watches`.
 * @throws GrpError KV_UNAVAILABLE if there is no leader at the start, and as `KvService.watch`
 */
export async function* watchLines(
  backend: KvBackend,
  body: JsonObject,
  options: WatchLinesOptions,
): AsyncGenerator<string, void, void> {
  for await (const line of unencodedLines(backend, body, options)) {
    if (options.inPieces === true) for (const piece of piecesOf(line)) yield piece;
    else yield [...piecesOf(line)].join('');
  }
}

async function* unencodedLines(
  backend: KvBackend,
  body: JsonObject,
  { clock, signal, hasLeader = () => true }: WatchLinesOptions,
): AsyncGenerator<Line, void, void> {
  const isList = backend instanceof KvService && body['watches'] !== undefined;
  const asked = isList ? parseWatchList(body) : parseRange(body);
  if (!hasLeader()) throw kvError('KV_UNAVAILABLE', { context: { problem: 'this server knows no leader' } });

  const stream: Stream = { watches: [], ready: new Set(), wake: () => {} };
  const wake = (): void => stream.wake();
  const ends = [signal, backend.closed].flatMap((end) => (end === undefined ? [] : shareSignal(end)));
  for (const end of ends) end.addEventListener('abort', wake);
  let cancelCheck: Cancel | undefined;
  let isCheckDue = false;
  const scheduleCheck = (): void => {
    isCheckDue = false;
    cancelCheck = clock.wakeAt(clock.now() + leaderCheckMs, () => {
      isCheckDue = true;
      wake();
    });
  };

  try {
    const first = Array.isArray(asked)
      ? await openList(stream, backend as KvService, asked, signal)
      : await openOne(stream, backend, asked, signal);
    yield first;

    const progress = progressAfter(first, isList);
    let ledAt = clock.now();
    scheduleCheck();
    while (!ends.some(({ aborted }) => aborted)) {
      if (isCheckDue) {
        const now = clock.now();
        scheduleCheck();
        if (hasLeader()) ledAt = now;
        if (now - ledAt >= leaderlessMs) return;
        yield* heartbeatLines(stream, progress, backend, now);
      } else if (stream.ready.size > 0) {
        for (const line of readReady(stream, isList)) {
          noteChanges(progress, line);
          yield line;
        }
      } else if (isList && progress.reported < 0) {
        // The client merges only streams that have caught up, so it learns of this at once.
        progress.reported = backend.revision;
        yield { head: { revision: progress.reported, behind: [] }, changes: [] };
      } else {
        await new Promise<void>((resolve) => (stream.wake = resolve));
      }
    }
  } catch (cause) {
    if (cause !== feedEnded) throw cause;
  } finally {
    cancelCheck?.();
    for (const end of ends) end.removeEventListener('abort', wake);
    for (const { feed } of stream.watches) feed.close();
  }
}

/** What a stream has told its client about the store's revision. */
interface Progress {
  readonly isList: boolean;
  /** The last revision that was sent. -1: a list of watches has not caught up yet. */
  reported: number;
  heartbeatAt: Millis;
  /** The store's revision at the last check. The changes of other backends take some time to reach their feed. */
  passed: number | undefined;
}

function progressAfter({ head: { revision = 0 } }: Line, isList: boolean): Progress {
  return { isList, reported: isList ? -1 : revision, heartbeatAt: -Infinity, passed: undefined };
}

/** In a list, the changes of one watch say nothing about the others. */
function noteChanges(progress: Progress, { head }: Line): void {
  if (progress.isList) return;
  progress.reported = head.revision ?? progress.reported;
  progress.passed = undefined;
}

/** The lines that are due at a check. A revision counts only for watches that have no unsent changes. */
function heartbeatLines({ ready }: Stream, progress: Progress, backend: KvBackend, now: Millis): readonly Line[] {
  const revision = backend instanceof KvService ? backend.revision : progress.passed;
  progress.passed = backend.revision;
  if (now - progress.heartbeatAt < signOfLifeMs) return [];
  progress.heartbeatAt = now;

  if (progress.isList) return [{ head: { revision, behind: Array.from(ready, ({ id }) => id) }, changes: [] }];
  if (ready.size > 0) return [];
  const signOfLife = { head: { signOfLifeMs } };
  if (revision === undefined || revision <= progress.reported) return [signOfLife];
  progress.reported = revision;
  return [signOfLife, { head: { revision }, changes: [] }];
}

/** @throws GrpError KV_REQUEST_INVALID */
function parseRange({ fromRevision, ...rest }: JsonObject): WatchedRange {
  if (fromRevision !== undefined && !(Number.isSafeInteger(fromRevision) && Number(fromRevision) >= 0)) {
    throw invalid('fromRevision must be a whole number');
  }
  const { key, rangeEnd, prevKv } = parseMessage(DeleteRangeRequest, rest);
  return { key, rangeEnd, prevKv, ...(fromRevision !== undefined && { fromRevision: Number(fromRevision) }) };
}

/** @throws GrpError KV_REQUEST_INVALID */
function parseWatchList({ watches, ...rest }: JsonObject): JsonObject[] {
  const [other] = Object.keys(rest);
  if (other !== undefined) throw invalid(`${other.slice(0, 40)} must not stand beside watches`);
  const isList = Array.isArray(watches) && watches.every((one) => typeof one === 'object' && one !== null);
  if (!isList || watches.length === 0 || watches.length > streamWatchesMax) {
    throw invalid(`watches must be a list of 1 to ${streamWatchesMax} objects`);
  }
  return watches as JsonObject[];
}

function add(stream: Stream, id: number, feed: Feed, prevKv = false): void {
  const watch = { id, feed, prevKv };
  feed.onReady = () => {
    if (stream.ready.add(watch).size === 1) stream.wake();
  };
  stream.watches.push(watch);
  stream.ready.add(watch);
}

/** Returns the first line. */
async function openOne(stream: Stream, backend: KvBackend, range: WatchedRange, signal?: AbortSignal): Promise<Line> {
  if (backend instanceof KvService) {
    if (range.fromRevision === undefined) await backend.barrier({ signal });
    const { fromRevision = backend.revision + 1 } = range;
    add(stream, 0, backend.beginWatcher({ ...range, fromRevision }), range.prevKv);
    return { head: { revision: fromRevision - 1, newest: backend.revision }, changes: [] };
  }

  const over = new AbortController();
  const watch = backend.watch(range, { signal: signal === undefined ? over.signal : anySignal([signal, over.signal]) });
  const batches = watch[Symbol.asyncIterator]();
  add(stream, 0, createFeed(batches, over));
  const { revision, changes } = unwrapBatch(await batches.next());
  return { head: { revision, newest: backend.revision }, changes };
}

/** Returns the first line. A watch that cannot begin does not keep the others from it. */
async function openList(stream: Stream, service: KvService, list: JsonObject[], signal?: AbortSignal): Promise<Line> {
  if (list.some(({ fromRevision }) => fromRevision === undefined)) await service.barrier({ signal });
  const { revision } = service;

  const refusals = new Map<string, WatchRefusal>();
  for (const [id, json] of list.entries()) {
    if (id > 0 && id % turnWatches === 0) await setImmediate(undefined, { signal });
    try {
      const range = { fromRevision: revision + 1, ...parseRange(json) };
      add(stream, id, service.beginWatcher(range), range.prevKv);
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code === 'KV_UNAVAILABLE') throw cause;
      // The client then asks another server.
      if (cause.code === 'KV_WATCHERS_FULL' && id === 0) throw cause;
      const refusal = refusals.get(cause.message) ?? { watches: [], error: { ...cause.toJSON(), kind: cause.kind } };
      refusal.watches.push(id);
      refusals.set(cause.message, refusal);
    }
  }
  return { head: { revision, newest: revision, refused: [...refusals.values()] }, changes: [] };
}

/**
 * Reads the watches in turn, so that one with much history does not hold up the others. Watches with the same changes
 * share a line: a put with 1,000 watches of its key is encoded and sent once.
 */
function readReady({ ready }: Stream, isList: boolean): Line[] {
  const lines: Line[] = [];
  let count = 0;
  let left = ready.size;
  for (const watch of ready) {
    if (left-- === 0 || count >= turnChanges) break;
    const { id, feed, prevKv } = watch;
    ready.delete(watch);

    let batch: Batch | undefined;
    try {
      batch = feed.read();
    } catch (cause) {
      if (!isList || !(cause instanceof GrpError) || cause.code !== 'KV_COMPACTED') throw cause;
      feed.close();
      lines.push({ head: { watches: [id], ended: true } });
    }
    if (batch === undefined) continue;
    if (feed.isIdle !== true) ready.add(watch);

    const { revision, changes } = batch;
    const last = lines.at(-1);
    if (last?.head.revision === revision && last.prevKv === prevKv && isSame(last.changes, changes)) {
      last.head.watches?.push(id);
      continue;
    }
    lines.push({ head: { revision, ...(isList && { watches: [id] }) }, changes, prevKv });
    count += changes.length;
  }
  return lines;
}

function isSame(one: Batch['changes'] | undefined, other: Batch['changes']): boolean {
  return one?.length === other.length && one.every((change, at) => change === other[at]);
}

function* piecesOf({ head, changes, prevKv }: Line): Generator<string, void, void> {
  if (changes === undefined) return yield `${JSON.stringify(head)}\n`;

  const { revision, ...rest } = head;
  let text = `{"revision":${revision},"events":[`;
  for (const [at, change] of changes.entries()) {
    if (text.length >= pieceLength) {
      yield text;
      text = '';
    }
    const event = 'key' in change ? eventOf(change, prevKv) : change;
    text += `${at === 0 ? '' : ','}${JSON.stringify(jsonOf(Event, event))}`;
  }
  const tail = JSON.stringify(rest).slice(1);
  return yield `${text}]${tail === '}' ? '' : ','}${tail}\n`;
}

/** Thrown when the watch of another backend has ended without an error. */
const feedEnded = new Error('the watch has ended');

function unwrapBatch(result: IteratorResult<WatchedEvents>): Batch {
  if (result.done === true) throw feedEnded;
  return { revision: result.value.revision, changes: result.value.events };
}

/** The watch of a backend that has no replica in this thread. */
function createFeed(batches: AsyncIterator<WatchedEvents>, over: AbortController): Feed {
  let outcome: PromiseSettledResult<IteratorResult<WatchedEvents>> | undefined;
  const fetch = async (): Promise<void> => {
    [outcome] = await Promise.allSettled([batches.next()]);
    feed.onReady();
  };
  const feed: Feed = {
    onReady: () => {},
    read() {
      const taken = outcome;
      outcome = undefined;
      if (taken === undefined) return void fetch();
      if (taken.status === 'rejected') throw taken.reason;
      return unwrapBatch(taken.value);
    },
    close() {
      over.abort();
      void batches.return?.();
    },
  };
  return feed;
}
