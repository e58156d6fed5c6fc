// The server's side of `POST /v1/kv/watch`, which streams changes as lines of JSON. The client's side is in
// watch-streams.ts, and PROTOCOL.md describes the lines.
//
// A request has either a single watch or a list of watches. The response, called a "stream", consists of:
// - a first line, which says at which revision the watches start, and which of them were refused
// - lines with events, as the store changes
// - heartbeats, which show that the server is alive and tell quiet watches the store's current revision
//
// The revision is a counter that increases with each command that changes a key. For a list, a heartbeat is one line
// with the revision. For a single watch, it is a "sign of life", which has only the interval between heartbeats,
// followed by a line with the revision if that has advanced.
//
// Each watch has a `Watcher` (../watchers.ts), which reads the store's history on demand, so nothing is buffered for a
// slow client.
//
// A "check" runs every 500 ms. It sends the heartbeats that are due, and ends the stream if the server has had no
// leader for 3 s, so that the client moves to another server.
import { setImmediate } from 'node:timers/promises';
import { GrpError, type Cancel, type Clock, type Millis } from '@grp/core';
import { shareSignal } from '@grp/core/internal';
import type { WatchedRange, WatchOptions } from '../backend.ts';
import { kvError } from '../errors.ts';
import { DeleteRangeRequest, Event } from '../messages.ts';
import { eventOf, type KvService } from '../service.ts';
import type { ChangeBatch, Watcher } from '../watchers.ts';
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
  /** Returns whether this server currently knows a leader (default: always true). */
  readonly hasLeader?: () => boolean;
  /** Whether to yield a long line in pieces, so that its whole JSON text is never in memory (default false). */
  readonly inPieces?: boolean;
}

interface Watch {
  /** The watch's index in the request. */
  readonly id: number;
  readonly watcher: Watcher;
  /** Whether each event includes the key's previous value. */
  readonly prevKv: boolean;
}

/**
 * The watches of one response. `ready` holds those that may have unsent changes. A watch that is
 * not in `ready` has reported all changes up to the store's current revision.
 */
interface Stream {
  readonly watches: Watch[];
  readonly ready: Set<Watch>;
  /** Wakes the loop in `unencodedLines` if it is waiting. */
  wake: () => void;
}

/** A line before it is encoded. */
interface Line {
  /** All fields of the line except `events`, which is made from `changes` if those are set. */
  readonly head: WatchLine;
  readonly changes?: ChangeBatch['changes'];
  readonly prevKv?: boolean;
}

const leaderCheckMs: Millis = 500;
/** The number of watches to open before yielding to the event loop. */
const watchesPerTurn = 250;
/** `readReady` stops after this many changes, because they cannot be freed until they have been written. */
const changesPerTurn = 1_000;
/** A long line is split between events, once the current piece has at least this many characters. */
const pieceLength = 65_536;

/**
 * Serves a request to `/v1/kv/watch`. Yields the changes as lines of JSON, along with periodic heartbeats that report
 * the store's revision. Ends when `signal` aborts, the service closes, or `hasLeader` has returned false for 3 seconds.
 * @throws GrpError KV_REQUEST_INVALID, KV_UNAVAILABLE if there is no leader at the start, and the errors of
 * `KvService.watch`
 */
export async function* watchLines(
  service: KvService,
  body: JsonObject,
  options: WatchLinesOptions,
): AsyncGenerator<string, void, void> {
  for await (const line of unencodedLines(service, body, options)) {
    if (options.inPieces === true) for (const piece of piecesOf(line)) yield piece;
    else yield [...piecesOf(line)].join('');
  }
}

/**
 * Starts the watches and yields the first line. Each turn of the loop then does the first of these that applies: run a
 * due check, send the changes of the ready watches, announce that a list has caught up, or sleep until woken.
 */
async function* unencodedLines(
  service: KvService,
  body: JsonObject,
  { clock, signal, hasLeader = () => true }: WatchLinesOptions,
): AsyncGenerator<Line, void, void> {
  const isList = body['watches'] !== undefined;
  const requested = isList ? parseWatchList(body) : parseRange(body);
  if (!hasLeader()) throw kvError('KV_UNAVAILABLE', { context: { problem: 'this server knows no leader' } });

  const stream: Stream = { watches: [], ready: new Set(), wake: () => {} };
  const wake = (): void => stream.wake();
  const stopSignals = [signal, service.closed].flatMap((end) => (end === undefined ? [] : shareSignal(end)));
  for (const end of stopSignals) end.addEventListener('abort', wake);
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
    const first = Array.isArray(requested)
      ? await openList(stream, service, requested, signal)
      : await openOne(stream, service, requested, signal);
    yield first;

    const progress = progressAfter(first, isList);
    let leaderSeenAt = clock.now();
    scheduleCheck();
    while (!stopSignals.some(({ aborted }) => aborted)) {
      if (isCheckDue) {
        const now = clock.now();
        scheduleCheck();
        if (hasLeader()) leaderSeenAt = now;
        if (now - leaderSeenAt >= leaderlessMs) return;
        yield* heartbeatLines(stream, progress, service, now);
      } else if (stream.ready.size > 0) {
        for (const line of readReady(stream, isList)) {
          noteChanges(progress, line);
          yield line;
        }
      } else if (progress.type === 'list' && !progress.hasCaughtUp) {
        // All watches have caught up for the first time. Say so now rather than at the next heartbeat, because the
        // client waits for this before it saves connections by moving these watches to a stream with others.
        progress.hasCaughtUp = true;
        yield { head: { revision: service.revision, behind: [] }, changes: [] };
      } else {
        await new Promise<void>((resolve) => (stream.wake = resolve));
      }
    }
  } finally {
    cancelCheck?.();
    for (const end of stopSignals) end.removeEventListener('abort', wake);
    for (const { watcher } of stream.watches) watcher.close();
  }
}

/** What a stream has told its client about the store's revision. */
type Progress = { heartbeatAt: Millis } & (
  | { readonly type: 'single'; reportedRevision: number }
  /** `hasCaughtUp` is set once the client has been told that all watches have sent their backlog. */
  | { readonly type: 'list'; hasCaughtUp: boolean }
);

function progressAfter({ head: { revision = 0 } }: Line, isList: boolean): Progress {
  const heartbeatAt = -Infinity;
  return isList
    ? { type: 'list', hasCaughtUp: false, heartbeatAt }
    : { type: 'single', reportedRevision: revision, heartbeatAt };
}

/** Records that a line of changes was sent. Does nothing for a list, where a line says nothing about other watches. */
function noteChanges(progress: Progress, { head }: Line): void {
  if (progress.type === 'single') progress.reportedRevision = head.revision ?? progress.reportedRevision;
}

/**
 * Returns the heartbeat lines that are due at a check. A heartbeat's revision must not apply to a watch with unsent
 * changes, or the client would skip them. So a list names such watches in `behind`, and a single watch gets no
 * heartbeat until it has caught up.
 */
function heartbeatLines({ ready }: Stream, progress: Progress, { revision }: KvService, now: Millis): readonly Line[] {
  if (now - progress.heartbeatAt < signOfLifeMs) return [];
  progress.heartbeatAt = now;

  if (progress.type === 'list') {
    return [{ head: { revision, behind: Array.from(ready, ({ id }) => id) }, changes: [] }];
  }
  if (ready.size > 0) return [];
  const signOfLife = { head: { signOfLifeMs } };
  if (revision <= progress.reportedRevision) return [signOfLife];
  progress.reportedRevision = revision;
  return [signOfLife, { head: { revision }, changes: [] }];
}

/** @throws GrpError KV_REQUEST_INVALID */
function parseRange({ fromRevision, ...rest }: JsonObject): WatchedRange {
  if (fromRevision !== undefined && !(Number.isSafeInteger(fromRevision) && Number(fromRevision) >= 0)) {
    throw invalid('fromRevision must be a whole number');
  }
  // `DeleteRangeRequest` is used only because it has the same three fields as a watch.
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

function addWatch(stream: Stream, id: number, watcher: Watcher, prevKv = false): void {
  const watch = { id, watcher, prevKv };
  watcher.onReady = () => {
    if (stream.ready.add(watch).size === 1) stream.wake();
  };
  stream.watches.push(watch);
  stream.ready.add(watch);
}

/**
 * Starts a single watch, and returns the first line of the response. In that line, `revision` is the revision after
 * which the watch starts. `newest` is this server's own revision, from which the client can tell that the store may
 * have been restored to an earlier state.
 */
async function openOne(stream: Stream, service: KvService, range: WatchedRange, signal?: AbortSignal): Promise<Line> {
  // A watch that starts "now" must not report earlier writes, so wait until this replica has caught up.
  if (range.fromRevision === undefined) await service.barrier({ signal });
  const { fromRevision = service.revision + 1 } = range;
  addWatch(stream, 0, service.beginWatcher({ ...range, fromRevision }), range.prevKv);
  return { head: { revision: fromRevision - 1, newest: service.revision }, changes: [] };
}

/**
 * Starts a list of watches, and returns the first line of the response. A watch that cannot start is listed in
 * `refused`, and does not affect the others.
 */
async function openList(stream: Stream, service: KvService, list: JsonObject[], signal?: AbortSignal): Promise<Line> {
  if (list.some(({ fromRevision }) => fromRevision === undefined)) await service.barrier({ signal });
  const { revision } = service;

  const refusals = new Map<string, WatchRefusal>();
  for (const [id, json] of list.entries()) {
    if (id > 0 && id % watchesPerTurn === 0) await setImmediate(undefined, { signal });
    try {
      const range = { fromRevision: revision + 1, ...parseRange(json) };
      addWatch(stream, id, service.beginWatcher(range), range.prevKv);
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code === 'KV_UNAVAILABLE') throw cause;
      // If not even the first watch fits, fail the whole request, so that the client tries another server.
      if (cause.code === 'KV_WATCHERS_FULL' && id === 0) throw cause;
      const refusal = refusals.get(cause.message) ?? { watches: [], error: { ...cause.toJSON(), kind: cause.kind } };
      refusal.watches.push(id);
      refusals.set(cause.message, refusal);
    }
  }
  return { head: { revision, newest: revision, refused: [...refusals.values()] }, changes: [] };
}

/**
 * Reads one batch from each ready watch, round-robin, so that a watch with a long backlog does not starve the others.
 * Consecutive watches with the same changes share a line, so a put to a key with 1,000 watches is encoded and sent only
 * once.
 */
function readReady({ ready }: Stream, isList: boolean): Line[] {
  const lines: Line[] = [];
  let count = 0;
  // A watch with more changes is added to the end of the set again, and the loop must not visit it twice.
  let visitsLeft = ready.size;
  for (const watch of ready) {
    if (visitsLeft-- === 0 || count >= changesPerTurn) break;
    const { id, watcher, prevKv } = watch;
    ready.delete(watch);

    let batch: ChangeBatch | undefined;
    try {
      batch = watcher.read();
    } catch (cause) {
      if (!isList || !(cause instanceof GrpError) || cause.code !== 'KV_COMPACTED') throw cause;
      watcher.close();
      lines.push({ head: { watches: [id], ended: true } });
    }
    if (batch === undefined) continue;
    if (!watcher.isIdle) ready.add(watch);

    const { revision, changes } = batch;
    const last = lines.at(-1);
    if (last?.head.revision === revision && last.prevKv === prevKv && hasSameChanges(last.changes, changes)) {
      last.head.watches?.push(id);
      continue;
    }
    lines.push({ head: { revision, ...(isList && { watches: [id] }) }, changes, prevKv });
    count += changes.length;
  }
  return lines;
}

function hasSameChanges(one: ChangeBatch['changes'] | undefined, other: ChangeBatch['changes']): boolean {
  return one?.length === other.length && one.every((change, at) => change === other[at]);
}

/** Encodes a line as JSON, in one or more pieces. */
function* piecesOf({ head, changes, prevKv }: Line): Generator<string, void, void> {
  if (changes === undefined) return yield `${JSON.stringify(head)}\n`;

  const { revision, ...rest } = head;
  let text = `{"revision":${revision},"events":[`;
  for (const [at, change] of changes.entries()) {
    if (text.length >= pieceLength) {
      yield text;
      text = '';
    }
    text += `${at === 0 ? '' : ','}${JSON.stringify(jsonOf(Event, eventOf(change, prevKv)))}`;
  }
  // Append the remaining fields of the head, without their opening brace.
  const tail = JSON.stringify(rest).slice(1);
  return yield `${text}]${tail === '}' ? '' : ','}${tail}\n`;
}
