// Connects state transfers to the application's `capture` and `restore` callbacks.
//
// A new member receives the application's state from an existing member, the "donor". On the donor's side, a transfer
// is called a "donation". transfer/state-transfer.ts runs the protocol, but it is deterministic and cannot call the
// application. So group.ts passes its effects to the two classes in this file, which push the results back as inputs:
// - `Captures` runs on the donor. It captures the state, and reads one chunk each time that the protocol asks.
// - `Restores` runs on the new member. It passes the chunks to the application, and reports how many bytes were
//   consumed, which allows the donor to send more.
//
// A "reader" is an iterator from `messages()` or `events()`. Unlike a listener, it can lag behind the deliveries, and
// so can a state that the application updates from it. Both classes therefore first wait for the readers to catch up.
import { type Cancel, GrpError, type Check, type Report } from '@grp/core';
import { causeText, callbackError, callNow, checkValue, is, isThenable } from '@grp/core/internal';
import type { StateTransfer } from '../api.ts';
import { gmsError } from '../errors.ts';
import type { Listeners } from './listeners.ts';
import type { Input } from '../protocol/state.ts';
import { isRestoreAtomic } from './value-state.ts';

type Chunks = Iterator<Uint8Array> | AsyncIterator<Uint8Array>;

const noBytes = new Uint8Array(0);

/** What `Captures` and `Restores` need from their member. */
export interface TransferPorts {
  readonly state: StateTransfer | undefined;
  /** Passes an input to the protocol machine. */
  readonly push: (input: Input) => void;
  readonly report: Report;
  /**
   * Tracks the listeners and readers. `whenRead` calls back when the readers have processed the messages delivered so
   * far. `isStateIncomplete` is set if the application has missed messages, so that the state must not be given away.
   */
  readonly listeners: Listeners;
}

const chunksCheck = is.such(
  'a list or an iterator of Uint8Arrays (for a state that is one value, use valueState)',
  (value) => typeof value === 'object' && value !== null && (Symbol.asyncIterator in value || Symbol.iterator in value),
);
export const chunkCheck: Check = {
  ...is.bytes,
  wanted: 'a Uint8Array (for a state that is one value, use valueState)',
};

/**
 * Calls the application's `capture`. The caller must read the first chunk before the next delivery, because if
 * `capture` is a generator, its body starts to run only then.
 */
export function capturedChunks(state: StateTransfer | undefined): Chunks {
  const chunks = state === undefined ? [] : callNow('capture', () => state.capture());
  checkValue('state', 'the result of capture', chunks, chunksCheck);
  return Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]();
}

/** The donor's side of state transfers. Several can run concurrently, each identified by its donation number. */
export class Captures {
  readonly #ports: TransferPorts;
  /** The captured states that are being read. */
  readonly #open = new Map<number, Chunks>();
  /** Donations that wait for the readers to catch up. `isAsked` is set if `draw` was called during the wait. */
  readonly #waiting = new Map<number, { cancel: Cancel; isAsked: boolean }>();
  /**
   * The message of the last reported error. A refused member asks again every 50 ms, so repetitions of the error are
   * suppressed until a capture succeeds.
   */
  #lastReported: string | undefined;

  constructor(ports: TransferPorts) {
    this.#ports = ports;
  }

  /**
   * Captures the state for a donation. Called between two deliveries. If readers are behind, the capture waits until
   * they have processed exactly the messages that were delivered so far.
   */
  capture(donation: number): void {
    const { state, listeners } = this.#ports;
    if (state === undefined || listeners.areReadersDone) return this.#begin(donation);
    const wait = { cancel: () => {}, isAsked: false };
    this.#waiting.set(donation, wait);
    wait.cancel = listeners.whenRead((isInStep) => {
      this.#waiting.delete(donation);
      // If a listener received later messages during the wait, the state may already include them. The group cannot
      // tell whether listeners or readers update the state, so the capture fails, and the new member asks again.
      if (!isInStep) return this.#fail(donation, gmsError('GMS_READER_BUSY'));
      this.#begin(donation);
      if (wait.isAsked) this.draw(donation);
    });
  }

  /** Reads the next chunk of a donation, and passes it to the protocol machine as soon as it is available. */
  draw(donation: number): void {
    const wait = this.#waiting.get(donation);
    if (wait !== undefined) wait.isAsked = true;
    const failed = (cause: unknown): void => {
      if (this.#open.has(donation)) this.#fail(donation, captureError(cause));
    };
    try {
      const next = this.#open.get(donation)?.next();
      if (isThenable(next)) {
        void Promise.resolve(next)
          .then((result) => this.#forwardChunk(donation, result))
          .catch(failed);
      } else if (next !== undefined) this.#forwardChunk(donation, next);
    } catch (cause) {
      failed(cause);
    }
  }

  /** Releases a donation, whether it is complete or not. */
  end(donation: number): void {
    this.#waiting.get(donation)?.cancel();
    // The donation may end while it still waits for the readers, usually because the new member has given up.
    if (this.#waiting.delete(donation)) this.#report(gmsError('GMS_READER_BUSY'));
    const chunks = this.#open.get(donation);
    this.#open.delete(donation);
    // If `capture` is a generator, this runs its `finally` blocks.
    const cleanUp = async (): Promise<unknown> => chunks?.return?.();
    cleanUp().catch((cause: unknown) => this.#report(captureError(cause)));
  }

  stop(): void {
    for (const donation of this.#open.keys()) this.end(donation);
  }

  /** Calls the application's `capture`, unless its state is known to lack messages. */
  #begin(donation: number): void {
    if (this.#ports.state !== undefined && this.#ports.listeners.isStateIncomplete) {
      return this.#fail(donation, incompleteState('lost'));
    }
    try {
      this.#open.set(donation, capturedChunks(this.#ports.state));
    } catch (cause) {
      this.#fail(donation, captureError(cause));
    }
  }

  /** Passes a chunk to the protocol machine. The end of the iterator becomes an empty last chunk. */
  #forwardChunk(donation: number, { done, value }: IteratorResult<Uint8Array, unknown>): void {
    if (!this.#open.has(donation)) return;
    if (done === true) this.#lastReported = undefined;
    else checkValue('state', 'a chunk of capture', value, chunkCheck);
    this.#ports.push({ type: 'chunk', donation, bytes: done === true ? noBytes : value, isLast: done === true });
  }

  #fail(donation: number, error: GrpError): void {
    this.end(donation);
    this.#report(error);
    this.#ports.push({ type: 'capture-failed', donation, hasSkipped: this.#ports.listeners.isStateIncomplete });
  }

  #report(error: GrpError): void {
    if (error.message !== this.#lastReported) this.#ports.report(error);
    this.#lastReported = error.message;
  }
}

/** The ways in which the application's state can come to lack messages, as texts for GMS_STATE_INCOMPLETE. */
const gaps = {
  lost: {
    reason: 'its only reader was too slow, or ended before it had read them',
    advice:
      'It gives the state to no new member. Restart it, and read faster, raise bufferMax, or keep the loop running.',
  },
  unheard: {
    reason: 'one arrived while it had no listener and no reader',
    advice: 'It leaves the group. Add the listener before join(), and keep it until you call leave().',
  },
  partial: {
    reason: 'its transfer broke off, and no member with the state is left',
    advice: 'It has created a new group with the state that restore has left behind.',
  },
  'no-donor': {
    reason: 'no other member has the option state, and the group has delivered some before this one joined',
    advice: 'It keeps the state that it had. Start a member with the option state before others send.',
  },
} as const;

export function incompleteState(gap: keyof typeof gaps): GrpError {
  return gmsError('GMS_STATE_INCOMPLETE', { context: gaps[gap] });
}

export function captureError(cause: unknown): GrpError {
  if (cause instanceof GrpError && cause.code === 'GMS_STATE_NEEDS_CODEC') return cause;
  return callbackError('Capturing the state', cause);
}

/** A transfer whose chunks go directly to `restoreChunk`. */
interface DirectRestore {
  readonly transfer: number;
  /** Whether the next chunk is the first. */
  isFirst: boolean;
}

/**
 * The new member's side of state transfers. If a transfer is interrupted, the protocol begins another one with a higher
 * transfer number. Chunks go directly to `restoreChunk` if the application has that callback and no reader is behind.
 * Otherwise they are queued in a `Feed`.
 */
export class Restores {
  /** What the application threw when it last refused a state. */
  lastCause: unknown;
  /** Set while a non-atomic restore has begun but none has succeeded, so the application may hold half a state. */
  isPartial = false;
  readonly #ports: TransferPorts;
  /** Where the chunks of the current transfer go. Undefined if there is none, or `restoreChunk` has failed. */
  #target: Feed | DirectRestore | undefined;
  /**
   * Settles when the latest attempt has ended. The next attempt waits for it, so that calls of `restore` never overlap.
   */
  #lastAttempt: Promise<unknown> = Promise.resolve();
  /** Ends the wait for the readers. Only set during that wait. */
  #endWait: Cancel | undefined;

  constructor(ports: TransferPorts) {
    this.#ports = ports;
  }

  /**
   * Begins to restore a state, and aborts the previous transfer.
   * @param isBare no other member has a state, so the chunks are discarded and the application keeps its current state
   */
  begin(transfer: number, isBare: boolean): void {
    const { push, listeners } = this.#ports;
    const state = isBare ? undefined : this.#ports.state;
    this.abort();
    const mustWait = !listeners.areReadersDone;

    // `chunk` can call the application synchronously, so no queue is needed.
    if (state?.restoreChunk !== undefined && !mustWait) {
      this.#target = { transfer, isFirst: true };
      return this.#noteBegun(transfer);
    }

    const feed = new Feed((bytes) => push({ type: 'consumed', transfer, bytes }));
    this.#target = feed;
    // This path avoids promises, so that a member with nothing to restore joins as soon as the last chunk arrives.
    if (state === undefined) return feed.skip(() => this.#succeed(transfer));

    // Restore from the queue, once the previous attempt has ended and the readers have caught up.
    const attempt = (mustWait ? Promise.all([this.#lastAttempt, this.#waitForReaders()]) : this.#lastAttempt).then(
      async () => {
        if (feed.isAborted) return;
        this.#noteBegun(transfer);
        await restoreFrom(state, feed);
        // `restore` may have returned without reading all chunks.
        await feed.skipRest();
        this.#succeed(transfer);
      },
    );
    this.#lastAttempt = attempt.catch((cause: unknown) => {
      if (!feed.isAborted) this.#fail(transfer, cause);
    });
  }

  /** Takes the next chunk of the current transfer. It goes either into the feed or directly to `restoreChunk`. */
  chunk(bytes: Uint8Array, isLast: boolean): void {
    const target = this.#target;
    if (target instanceof Feed) target.add(bytes, isLast);
    else if (target !== undefined) this.#restoreDirectly(target, bytes, isLast);
  }

  #restoreDirectly(direct: DirectRestore, bytes: Uint8Array, isLast: boolean): void {
    const { state, push } = this.#ports;
    const { transfer, isFirst } = direct;
    direct.isFirst = false;
    try {
      restoreChunk(state, bytes, { isFirst, isLast });
    } catch (cause) {
      this.#target = undefined;
      return this.#fail(transfer, cause);
    }
    if (bytes.length > 0) push({ type: 'consumed', transfer, bytes: bytes.length });
    if (isLast) this.#succeed(transfer);
  }

  /** Abandons the current transfer. If it was still waiting for the readers, reports them as the cause. */
  abort(): void {
    if (this.#endWait !== undefined) this.#ports.report(gmsError('GMS_READER_BUSY'));
    this.stop();
  }

  stop(): void {
    if (this.#target instanceof Feed) this.#target.abort();
    this.#endWait?.();
    this.#target = undefined;
  }

  /**
   * Resolves when the readers have caught up, or when the transfer is abandoned. After an exclusion, a reader may still
   * hold older messages, which the application must not apply to the new state.
   */
  #waitForReaders(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        this.#endWait = undefined;
        resolve();
      };
      const cancel = this.#ports.listeners.whenRead(done);
      this.#endWait = () => {
        cancel();
        done();
      };
    });
  }

  /** Tells the protocol machine that the application is about to receive the state. */
  #noteBegun(transfer: number): void {
    this.isPartial = !isRestoreAtomic(this.#ports.state);
    this.#ports.push({ type: 'restoring', transfer });
  }

  #succeed(transfer: number): void {
    this.isPartial = false;
    this.#ports.listeners.isStateIncomplete = false;
    this.#ports.push({ type: 'restored', transfer, isOk: true, reason: '' });
  }

  #fail(transfer: number, cause: unknown): void {
    this.lastCause = cause;
    this.#ports.push({ type: 'restored', transfer, isOk: false, reason: causeText(cause) });
  }
}

/** Passes queued chunks to `restoreChunk` if the application has that callback, and otherwise to `restore`. */
async function restoreFrom(state: StateTransfer, chunks: Feed): Promise<void> {
  if (state.restoreChunk === undefined) return state.restore(chunks);
  let count = 0;
  for await (const bytes of chunks) restoreChunk(state, bytes, { isFirst: count++ === 0, isLast: false });
  restoreChunk(state, noBytes, { isFirst: count === 0, isLast: true });
}

function restoreChunk(
  state: StateTransfer | undefined,
  bytes: Uint8Array,
  position: { isFirst: boolean; isLast: boolean },
): void {
  callNow('restoreChunk', () => state?.restoreChunk?.(bytes, position));
}

/**
 * Queues the chunks of one transfer, and is the iterable that the application's `restore` receives. It reports each
 * chunk as consumed when the application takes it, so a slow `restore` applies backpressure to the donor.
 */
class Feed implements AsyncIterable<Uint8Array> {
  isAborted = false;
  readonly #consumed: (bytes: number) => void;
  readonly #chunks: Uint8Array[] = [];
  #isComplete = false;
  /** Resumes the iterator if it waits for a chunk. */
  #wakeUp: () => void = () => {};
  /** Set by `skip`. From then on, chunks are discarded instead of queued. */
  #onEnd: (() => void) | undefined;
  #onAbort: () => void = () => {};

  constructor(consumed: (bytes: number) => void) {
    this.#consumed = consumed;
  }

  add(bytes: Uint8Array, isLast: boolean): void {
    if (this.#onEnd === undefined && bytes.length > 0) this.#chunks.push(bytes);
    else if (bytes.length > 0) this.#consumed(bytes.length);
    this.#isComplete ||= isLast;
    if (this.#isComplete) this.#onEnd?.();
    this.#wakeUp();
  }

  abort(): void {
    this.isAborted = true;
    this.#onAbort();
    this.#wakeUp();
  }

  /** Discards the rest of the state, and calls `onEnd` when the last chunk has arrived. */
  skip(onEnd: () => void): void {
    this.#onEnd = onEnd;
    for (const bytes of this.#chunks.splice(0)) this.#consumed(bytes.length);
    if (this.#isComplete) onEnd();
  }

  /** Like `skip`, but resolves when the last chunk has arrived or the transfer is abandoned. */
  skipRest(): Promise<void> {
    return new Promise((resolve) => {
      this.#onAbort = resolve;
      if (this.isAborted) resolve();
      else this.skip(resolve);
    });
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, void> {
    for (;;) {
      if (this.isAborted) throw new Error('the member that gave the state is gone; another one follows');
      const bytes = this.#chunks.shift();
      if (bytes !== undefined) {
        this.#consumed(bytes.length);
        yield bytes;
      } else if (this.#isComplete) return;
      else await new Promise<void>((resolve) => (this.#wakeUp = resolve));
    }
  }
}
