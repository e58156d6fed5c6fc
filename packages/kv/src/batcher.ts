import { invariant, type Cancel, type Clock, type Millis } from '@grp/core';
import { detached } from '@grp/core/edge';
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
  readonly newRequestId: () => Uint8Array;
  /** Most bytes of one log entry. */
  readonly entryBytesMax: number;
  /** Most bytes of all waiting commands. */
  readonly waitingBytesMax: number;
  /** True if proposals can overtake each other, as over HTTP. Each part of a split batch then waits for the one before. */
  readonly sendsPartsInTurn?: boolean;
}

/** Most commands that leave together and whose responses may be long. */
const longResultsMax = 16;
/** A key with its value has less than 1 MB under all settings, so this many fit into a frame between servers (32 MiB). */
const entryValuesMax = 32;

interface Waiting {
  readonly command: Uint8Array;
  readonly hasLongResult: boolean;
  readonly resolve: (result: Uint8Array) => void;
  readonly reject: (cause: unknown) => void;
}

/**
 * Between distant hosts, an entry takes long. So the next one is proposed after this time, even if the last one is not
 * committed. With a longer time, the commands of all clients would gather in a few large entries, and wait for each other.
 */
const entryEveryMs: Millis = 5;
/** Each time so many more entries are unanswered, that time grows by `entryEveryMs`. So few entries pile up in an outage. */
const entriesPerStep = 32;
/**
 * Clients that got their responses together often send their next commands together. So the next entry waits for them,
 * at most for this share of the last entry's duration, and for `entryEveryMs`.
 */
const gatherShare = 0.25;
/** Most additional bytes of a command in a batch. */
const frameBytes = 8;
/** Each server executes an entry in one go, so more commands would hold up others for too long. */
const batchMax = 2_000;

/**
 * Proposes commands to the log. A single command is proposed at once. Commands that arrive before the last entry is
 * committed share the next one, because an entry costs each server much more than the commands in it.
 */
export class Batcher {
  readonly #options: BatcherOptions;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  #entries = 0;
  #leftAt: Millis = -Infinity;
  #endedAt: Millis = -Infinity;
  #gatherUntil: Millis = -Infinity;
  /**
   * The number of commands that the next entry waits for: those that were waiting when the last entry got its response,
   * plus the number in that entry.
   */
  #expected = 0;
  #isScheduled = false;
  #wakesAt: Millis | undefined;
  #cancelTimer: Cancel = () => {};

  constructor(options: BatcherOptions) {
    this.#options = options;
  }

  /** @param command has no request id, and `hasLongResult` if it asks for values @throws GrpError KV_OVERLOADED and what `propose` throws */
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
      // After all requests that were read from the socket together. Fake timers would discard a `queueMicrotask`.
      detached(() => void Promise.resolve().then(() => this.#flush()));
    });
  }

  #flush(): void {
    this.#isScheduled = false;
    this.#next();
  }

  #next(): void {
    const { clock, entryBytesMax } = this.#options;
    while (this.#waiting.length > 0) {
      const now = clock.now();
      const isFull = this.#waitingBytes >= entryBytesMax;
      const hasAll = this.#entries === 0 && (isFull || this.#waiting.length >= this.#expected);
      const pauseMs = entryEveryMs * Math.ceil(this.#entries / entriesPerStep);
      const leavesAt = this.#entries === 0 ? this.#gatherUntil : this.#leftAt + pauseMs;
      // The clock goes back when a test begins or ends its fake timers.
      const hasGoneBack = now < Math.max(this.#leftAt, this.#endedAt);
      if (!hasAll && now < leavesAt && !hasGoneBack) return this.#wakeAt(leavesAt);
      this.#leftAt = now;
      this.#send(this.#take());
    }
  }

  /** The parts of a batch count as one entry, so that splitting it adds no pauses. */
  #send(batch: readonly Waiting[]): void {
    const parts = splitByResponses(batch);
    const sequences = this.#options.sendsPartsInTurn === true ? [parts] : parts.map((part) => [part]);
    let unanswered = sequences.length;
    const onAnswered = (): void => {
      unanswered--;
      if (unanswered === 0) this.#ended(batch.length);
    };

    this.#entries++;
    for (const sequence of sequences) {
      this.#sendInTurn(sequence, onAnswered);
    }
  }

  /** If a part fails, the later ones fail with it: it may still take effect, and they must not overtake it. */
  #sendInTurn(parts: readonly (readonly Waiting[])[], onAnswered: () => void): void {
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
      this.#next();
    });
  }

  #ended(count: number): void {
    this.#entries--;
    this.#expected = this.#waiting.length + count;
    const now = this.#options.clock.now();
    this.#endedAt = now;
    this.#gatherUntil = now + Math.min(entryEveryMs, gatherShare * (now - this.#leftAt));
    this.#next();
  }

  /** Takes as many commands as fit into an entry, at least one. */
  #take(): readonly Waiting[] {
    let count = 0;
    let bytes = 0;
    let longResults = 0;
    for (const { command, hasLongResult } of this.#waiting) {
      if (hasLongResult) longResults++;
      if (count === batchMax || longResults > longResultsMax) break;
      if (count > 0 && bytes + command.length + frameBytes > this.#options.entryBytesMax) break;
      bytes += command.length + frameBytes;
      this.#waitingBytes -= command.length;
      count++;
    }
    const taken = this.#waiting.slice(0, count);
    this.#waiting = this.#waiting.slice(count);
    return taken;
  }
}

function resolveAll(batch: readonly Waiting[], result: Uint8Array): void {
  const results = codec.decodeBatchResults(result);
  invariant(results?.length === batch.length, 'each command of a batch has a response');
  for (const [index, { resolve }] of batch.entries()) resolve(results[index] as Uint8Array);
}

/**
 * Invariant: the response to a part fits into one frame, because it has few values, or only those of one command. For
 * example, 16 transactions that each read a key stay together. If each reads a prefix, they become 16 parts. Over HTTP, each
 * part costs a round trip, so a command without values never begins one.
 */
function splitByResponses(batch: readonly Waiting[]): readonly (readonly Waiting[])[] {
  if (batch.length === 1) return [batch];
  const parts: Waiting[][] = [[]];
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

/** How many values the response to a command or an operation can have, whatever the store contains. */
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

/** Whether a transaction changes nothing, so that it needs no entry in the log. */
export function isReadOnly(txn: TxnRequest): boolean {
  const operations = operationsOf(txn);
  return operations.length > 0 && operations.every(({ request }) => request.case === 'requestRange');
}

/** The response to a command. @throws GrpError if the command was refused */
export function unwrapResult<Request extends codec.CommandRequest>(bytes: Uint8Array): Carried<Request> {
  const ofPut = codec.readPutResult(bytes);
  if (ofPut !== undefined) return { revision: ofPut, value: {} } as Carried<Request>;
  const { revision, answer } = codec.decodeResult(bytes);
  if (answer.case === 'refusal') throw codec.errorOfRefusal(answer.value);
  return { revision: Number(revision), value: answer.value } as Carried<Request>;
}
