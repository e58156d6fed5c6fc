// Combines concurrent commands into batches, because a log entry costs each server much more than a command in it.
// `KvService` uses a `Batcher` in front of the replicated log, and the HTTP client uses it in front of its requests.
// Below, an "entry" is a batch that has been proposed. It is "in flight" until its response arrives.
//
// When the next batch is sent depends on the load:
// - If the batcher is idle, it sends a command without delay.
// - While an entry is in flight, new commands queue up. They are sent after `entryEveryMs`, or when the response
//   arrives.
// - After a response, the batcher waits briefly for the callers that it has just answered, because they often send
//   their next commands right away.
//
// A command has a "long result" if its response may contain stored values, such as a transaction with a read. The
// response to a batch must fit into one frame (a message between servers), so a batch whose commands return many values
// is split into several "parts", which are proposed separately.
//
// The file ends with helpers that classify requests and decode responses.
import { invariant, type Cancel, type Clock, type Millis } from '@grp/core';
import { detached } from '@grp/core/internal';
import type { Carried } from './backend.ts';
import * as codec from './codec.ts';
import { kvError } from './errors.ts';
import type { Command } from './log-messages.ts';
import type { RequestOp, TxnRequest } from './messages.ts';
import { isPartial } from './reads.ts';

export interface BatcherOptions {
  readonly clock: Clock;
  /** Proposes a command to the log, and resolves with its response. */
  readonly propose: (command: Uint8Array) => Promise<Uint8Array>;
  /** Returns a unique id for a proposal, by which the store recognizes a retry and applies it only once. */
  readonly newRequestId: () => Uint8Array;
  /** The maximum size of one batch. */
  readonly entryBytesMax: number;
  /** The maximum total size of the queued commands. Beyond it, `add` fails with KV_OVERLOADED. */
  readonly waitingBytesMax: number;
  /**
   * Set this if proposals can overtake each other, as they can over HTTP. Each part of a split batch is then sent only
   * after the previous part has been answered.
   */
  readonly sendsPartsInTurn?: boolean;
}

/** A batch holds at most this many commands that may return values. */
const longResultsMax = 16;
/**
 * The maximum number of values in the response to one entry, unless a single command asks for more. Under any settings,
 * a key and its value take less than 1 MB, so this many fit into a frame between servers (32 MiB).
 */
const entryValuesMax = 32;

interface QueuedCommand {
  readonly command: Uint8Array;
  readonly hasLongResult: boolean;
  readonly resolve: (result: Uint8Array) => void;
  readonly reject: (cause: unknown) => void;
}

/**
 * How long to wait after sending an entry before sending the next, if the first is still in flight. Between distant
 * hosts a commit takes a long time. Waiting for it would collect the commands of all clients in a few large entries,
 * where they would delay each other.
 */
const entryEveryMs: Millis = 5;
/**
 * The pause between entries grows in steps with the number of entries in flight: it is 5 ms for up to 32 entries,
 * 10 ms for up to 64, and so on. This backoff limits how many entries pile up during an outage.
 */
const entriesPerStep = 32;
/**
 * After a response, the next entry waits for the answered callers for at most this fraction of the last entry's round
 * trip, and never longer than `entryEveryMs`.
 */
const gatherShare = 0.25;
/** An upper bound for the bytes that the encoding of a batch adds to each command. */
const commandOverheadBytes = 8;
/** The maximum number of commands in a batch. A server applies an entry without yielding to other requests. */
const batchMax = 2_000;

/** Queues commands, proposes them in batches, and returns to each caller the response to its own command. */
export class Batcher {
  readonly #options: BatcherOptions;
  #waiting: QueuedCommand[] = [];
  #waitingBytes = 0;
  #entriesInFlight = 0;
  /** When the latest entry was sent, and when the latest response arrived. */
  #sentAt: Millis = -Infinity;
  #answeredAt: Millis = -Infinity;
  /** If no entry is in flight, the next batch is sent at this time, even without `#expectedCommands`. */
  #gatherUntil: Millis = -Infinity;
  /**
   * The number of queued commands at which the next batch is sent without further waiting. It is the size of the last
   * answered batch, plus the number of commands that were already queued at that time.
   */
  #expectedCommands = 0;
  /** Whether a microtask for `#flush` is pending. */
  #isScheduled = false;
  /** When the timer for the next batch fires, or undefined if no timer is set. */
  #wakesAt: Millis | undefined;
  #cancelTimer: Cancel = () => {};

  constructor(options: BatcherOptions) {
    this.#options = options;
  }

  /**
   * Queues a command, and resolves with its encoded response.
   * @param command must not have a request id, because the batch gets one for all its commands
   * @param hasLongResult whether the response may contain values
   * @throws GrpError KV_OVERLOADED, and the errors of `propose`
   */
  add(command: Uint8Array, hasLongResult = false): Promise<Uint8Array> {
    const { waitingBytesMax } = this.#options;
    if (this.#waitingBytes + command.length > waitingBytesMax) {
      return Promise.reject(kvError('KV_OVERLOADED', { context: { max: waitingBytesMax } }));
    }
    this.#waitingBytes += command.length;
    return new Promise((resolve, reject) => {
      this.#waiting.push({ command, hasLongResult, resolve, reject });
      if (this.#isScheduled) return;
      this.#isScheduled = true;
      // Flush in a microtask, so that commands that are added together, such as those from one socket read, share a
      // batch. This uses a promise because a test's fake timers would discard a `queueMicrotask` callback. `detached`
      // keeps the batch from inheriting the async context of its first caller.
      detached(() => void Promise.resolve().then(() => this.#flush()));
    });
  }

  /** Rejects the commands that have not been proposed yet. */
  failWaiting(cause: unknown): void {
    this.#waitingBytes = 0;
    for (const { reject } of this.#waiting.splice(0)) reject(cause);
  }

  #flush(): void {
    this.#isScheduled = false;
    this.#sendDueBatches();
  }

  /** Sends batches until the queue is empty or the next batch has to wait, in which case it sets a timer. */
  #sendDueBatches(): void {
    const { clock, entryBytesMax } = this.#options;
    while (this.#waiting.length > 0) {
      const now = clock.now();
      const isFull = this.#waitingBytes >= entryBytesMax;
      // With nothing in flight, waiting is pointless once the batch is full or the expected commands have arrived.
      const isGathered = this.#entriesInFlight === 0 && (isFull || this.#waiting.length >= this.#expectedCommands);
      const pauseMs = entryEveryMs * Math.ceil(this.#entriesInFlight / entriesPerStep);
      const sendAt = this.#entriesInFlight === 0 ? this.#gatherUntil : this.#sentAt + pauseMs;
      // The clock can jump backwards when a test installs or removes fake timers. The stored times are then useless.
      const hasGoneBack = now < Math.max(this.#sentAt, this.#answeredAt);
      if (!isGathered && now < sendAt && !hasGoneBack) return this.#wakeAt(sendAt);
      this.#sentAt = now;
      this.#send(this.#takeBatch());
    }
  }

  /** Proposes a batch. All its parts together count as one entry in flight, so that splitting adds no backoff. */
  #send(batch: readonly QueuedCommand[]): void {
    const parts = splitByResponses(batch);
    // Sequences are sent concurrently, and the parts within a sequence one after another.
    const sequences = this.#options.sendsPartsInTurn === true ? [parts] : parts.map((part) => [part]);
    let unanswered = sequences.length;
    const onAnswered = (): void => {
      unanswered--;
      if (unanswered === 0) this.#onBatchAnswered(batch.length);
    };

    this.#entriesInFlight++;
    for (const sequence of sequences) {
      this.#sendInTurn(sequence, onAnswered);
    }
  }

  /**
   * Proposes each part after the previous part has been answered. If a part fails, the remaining parts fail too without
   * being sent, because the failed part may still take effect and they must not overtake it.
   */
  #sendInTurn(parts: readonly (readonly QueuedCommand[])[], onAnswered: () => void): void {
    const [part, ...later] = parts;
    if (part === undefined) return onAnswered();

    const { propose, newRequestId } = this.#options;
    const commands = part.map(({ command }) => command);
    propose(codec.encodeBatch(commands, newRequestId())).then(
      (result) => {
        resolveAll(part, result);
        this.#sendInTurn(later, onAnswered);
      },
      (cause: unknown) => {
        for (const { reject } of parts.flat()) reject(cause);
        onAnswered();
      },
    );
  }

  #wakeAt(at: Millis): void {
    if (at === this.#wakesAt) return;
    this.#cancelTimer();
    this.#wakesAt = at;
    this.#cancelTimer = this.#options.clock.wakeAt(at, () => {
      this.#wakesAt = undefined;
      this.#sendDueBatches();
    });
  }

  #onBatchAnswered(count: number): void {
    this.#entriesInFlight--;
    this.#expectedCommands = this.#waiting.length + count;
    const now = this.#options.clock.now();
    this.#answeredAt = now;
    this.#gatherUntil = now + Math.min(entryEveryMs, gatherShare * (now - this.#sentAt));
    this.#sendDueBatches();
  }

  /** Removes as many commands from the queue as fit into an entry, but at least one. */
  #takeBatch(): readonly QueuedCommand[] {
    let count = 0;
    let bytes = 0;
    let longResults = 0;
    for (const { command, hasLongResult } of this.#waiting) {
      if (hasLongResult) longResults++;
      if (count === batchMax || longResults > longResultsMax) break;
      if (count > 0 && bytes + command.length + commandOverheadBytes > this.#options.entryBytesMax) break;
      bytes += command.length + commandOverheadBytes;
      this.#waitingBytes -= command.length;
      count++;
    }
    const taken = this.#waiting.slice(0, count);
    this.#waiting = this.#waiting.slice(count);
    return taken;
  }
}

function resolveAll(batch: readonly QueuedCommand[], result: Uint8Array): void {
  const results = codec.decodeBatchResults(result);
  invariant(results?.length === batch.length, 'each command of a batch has a response');
  for (const [index, { resolve }] of batch.entries()) resolve(results[index] as Uint8Array);
}

/**
 * Splits a batch into parts whose responses each fit into one frame. A part returns either at most `entryValuesMax`
 * values, or only the values of a single command, whose size the store's setting `answerBytesMax` limits. For example,
 * 16 transactions that each read one key stay together, but 16 that each read a prefix become 16 parts.
 *
 * A command that returns no values always joins the current part, because over HTTP each part costs a round trip.
 */
function splitByResponses(batch: readonly QueuedCommand[]): readonly (readonly QueuedCommand[])[] {
  if (batch.length === 1) return [batch];
  const parts: QueuedCommand[][] = [[]];
  let partValues = 0;
  for (const waiting of batch) {
    const values = waiting.hasLongResult ? mostValues(codec.decodeCommand(waiting.command)?.request) : 0;
    if (values > 0 && partValues > 0 && partValues + values > entryValuesMax) {
      parts.push([]);
      partValues = 0;
    }
    parts.at(-1)?.push(waiting);
    partValues += values;
  }
  return parts;
}

/**
 * Returns an upper bound for the number of values in the response, regardless of what the store contains. The cases
 * named `request…` are the operations inside a transaction. `prevKv` makes a write return the previous values.
 */
function mostValues(request: Command['request'] | RequestOp['request'] | undefined): number {
  switch (request?.case) {
    case 'put':
    case 'requestPut':
      return request.value.prevKv ? 1 : 0;
    case 'deleteRange':
    case 'requestDeleteRange':
      return request.value.prevKv ? mostKeys(request.value) : 0;
    case 'requestRange':
      return request.value.countOnly ? 0 : mostKeys(request.value);
    case 'txn':
    case 'requestTxn':
      return Math.max(mostValuesOfBranch(request.value.success), mostValuesOfBranch(request.value.failure));
    default:
      return 0;
  }
}

function mostValuesOfBranch(operations: readonly RequestOp[]): number {
  return operations.reduce((sum, { request }) => sum + mostValues(request), 0);
}

/** As in etcd, an empty `rangeEnd` selects a single key, and a `limit` of 0 means no limit. */
function mostKeys({ rangeEnd, limit = 0n }: { readonly rangeEnd: Uint8Array; readonly limit?: bigint }): number {
  if (rangeEnd.length === 0) return 1;
  return limit > 0n ? Number(limit) : Infinity;
}

/** Whether the response to a command may contain values. */
export function hasLongResult(request: codec.CommandRequest): boolean {
  return mostValues(request) > 0;
}

export function operationsOf({ success, failure }: TxnRequest): readonly RequestOp[] {
  return [...success, ...failure];
}

/** Whether a transaction has a read that may return less than its whole range. */
export function readsPartly(txn: TxnRequest): boolean {
  return operationsOf(txn).some(({ request }) =>
    request.case === 'requestTxn'
      ? readsPartly(request.value)
      : request.case === 'requestRange' && isPartial(request.value),
  );
}

/** Whether a transaction consists only of range reads, so that it can be answered without a log entry. */
export function isReadOnly(txn: TxnRequest): boolean {
  const operations = operationsOf(txn);
  return operations.length > 0 && operations.every(({ request }) => request.case === 'requestRange');
}

/**
 * Decodes the response to a command. `Carried` is the store's revision and the response type that matches the request.
 * @throws GrpError if the command was refused
 */
export function unwrapResult<Request extends codec.CommandRequest>(bytes: Uint8Array): Carried<Request> {
  const putRevision = codec.readPutResult(bytes);
  if (putRevision !== undefined) return { revision: putRevision, value: {} } as Carried<Request>;
  const { revision, answer } = codec.decodeResult(bytes);
  if (answer.case === 'refusal') throw codec.errorOfRefusal(answer.value);
  return { revision: Number(revision), value: answer.value } as Carried<Request>;
}
