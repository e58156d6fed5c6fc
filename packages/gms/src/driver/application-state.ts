import { jsonCodec, type Address, type Codec, causeText, type Cancel, type GrpError } from '@grp/core';
import {
  callbackError,
  callNow,
  checkOptions,
  checkValue,
  is,
  isThenable,
  type Check,
  type Report,
} from '@grp/core/edge';
import {
  decodeState,
  digestOf,
  encodeOlderState,
  encodeState,
  joined,
  levelOfState,
  stateDigest,
  typedArrayLevel,
} from '@grp/core/wire';
import type { StateTransfer } from '../api.ts';
import { codecCheck } from './checks.ts';
import { gmsError } from '../errors.ts';
import type { Listeners } from './listeners.ts';
import type { Input } from '../protocol/state.ts';

/** An application's state that is one value, for new members. */
export interface ValueState<State> {
  /** Called between two deliveries. */
  capture(): State;
  /** Called before the first delivery, with the state that another member has captured. It may return a promise. */
  restore(state: State): unknown;
  /** Default: JSON, in which a `Map`, a `Set`, a `bigint` and a typed array survive, too. */
  readonly codec?: Codec;
}

/**
 * Gives new members a state that is one value. It is encoded at once, so it should not be larger than some megabytes.
 * For a larger state, write a `StateTransfer`.
 * @example
 * let items = new Set<string>();
 * const state = valueState<Set<string>>({ capture: () => items, restore: (all) => (items = all) });
 * const group = createGroup(ports, { state });
 */
export function valueState<State>(state: ValueState<State>): StateTransfer {
  checkValue('valueState', 'the argument', state, is.objectWith('capture', 'restore'));
  // The object may have further members, as the instance of a class has.
  const { codec: given = jsonCodec } = checkOptions('valueState', { codec: state.codec }, { codec: codecCheck });
  const codec = given === jsonCodec ? stateCodec : given;
  const comparedCodec = given === jsonCodec ? digestCodec : given;
  const encoded = (writer: Codec): Uint8Array => {
    const value = callNow('capture', () => state.capture());
    const bytes = callNow('codec.encode', () => writer.encode(value));
    checkValue('valueState', 'the result of codec.encode', bytes, is.bytes);
    return new Uint8Array(bytes); // a copy, because it is sent while the state changes
  };
  const transfer: DigestedState = {
    capture: () => [encoded(codec)],
    // Hashes the decoded value, as a new member would get it, because the encoded bytes depend on the order of keys.
    [stateDigest]: async () => digestOf(await codec.decode(encoded(comparedCodec)), true),
    async restore(chunks) {
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) parts.push(chunk);
      await state.restore((await codec.decode(joined(parts))) as State);
    },
  };
  return transfer;
}

/** A state that may know its digest. */
export interface DigestedState extends StateTransfer {
  readonly [stateDigest]?: () => Promise<number>;
}

/** A `valueState` changes only after its last chunk has arrived. Any other state may change with the first one. */
export function isRestoreAtomic(state: StateTransfer | undefined): boolean {
  return state === undefined || stateDigest in state;
}

const stateCodec: Codec = {
  encode(value) {
    try {
      return encodeState(value).bytes;
    } catch {
      // A group has no log that could replace the state. So a new member gets what the older format can hold, with a
      // warning.
      return encodeOlderState(value).bytes;
    }
  },
  decode: (bytes) => decodeState(bytes).state,
};

/** Members of all releases must get the same digest, so a typed array counts as an object. */
const digestCodec: Codec = {
  ...stateCodec,
  encode(value) {
    try {
      return encodeOlderState(value, { isQuiet: true }).bytes;
    } catch {
      return encodeState(value).bytes; // a `BigInt64Array`, for which older releases have no digest
    }
  },
};

/** A member of an older release gets typed arrays as objects, as it does from a donor of 0.3.0. */
function chunkFor({ level }: Receiver, chunk: Uint8Array): Uint8Array {
  const isTooNew = level < typedArrayLevel && levelOfState(chunk) === typedArrayLevel;
  return isTooNew ? encodeOlderState(decodeState(chunk).state).bytes : chunk;
}

type Chunks = Iterator<Uint8Array> | AsyncIterator<Uint8Array>;

const nothing = new Uint8Array(0);

/** What a transfer of the state needs of its member. */
export interface TransferPorts {
  readonly state: StateTransfer | undefined;
  readonly push: (input: Input) => void;
  readonly report: Report;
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

/** Captures the state now. Read the first chunk at once, because a generator begins only then. */
export function capturedChunks(state: StateTransfer | undefined): Chunks {
  const chunks = state === undefined ? [] : callNow('capture', () => state.capture());
  checkValue('state', 'the result of capture', chunks, chunksCheck);
  return Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]();
}

/** A new member, and the newest format level of states that it reads. */
interface Receiver {
  readonly to: Address;
  readonly level: number;
}

/** Captures states of the application, which are read chunk by chunk for new members. */
export class Captures {
  readonly #ports: TransferPorts;
  readonly #open = new Map<number, Chunks>();
  readonly #receivers = new Map<number, Receiver>();
  /** Donations whose state is captured when the readers have caught up. */
  readonly #waiting = new Map<number, { cancel: Cancel; isAsked: boolean }>();
  /** A new member asks again every 50 ms, so an error is reported once until a transfer succeeds. */
  #reported: string | undefined;

  constructor(ports: TransferPorts) {
    this.#ports = ports;
  }

  /**
   * Called between two deliveries. If readers of `messages()` or `events()` are behind, the capture waits until they
   * have reached this position.
   */
  capture(donation: number, receiver: Receiver): void {
    const { state, listeners } = this.#ports;
    this.#receivers.set(donation, receiver);
    if (state === undefined || listeners.areReadersDone) return this.#begin(donation);
    const wait = { cancel: () => {}, isAsked: false };
    this.#waiting.set(donation, wait);
    wait.cancel = listeners.whenRead((isInStep) => {
      this.#waiting.delete(donation);
      // It is unknown whether the listeners or the readers keep the state. The new member asks again.
      if (!isInStep) return this.#fail(donation, gmsError('GMS_READER_BUSY'));
      this.#begin(donation);
      if (wait.isAsked) this.draw(donation);
    });
  }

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
          .then((result) => this.#take(donation, result))
          .catch(failed);
      } else if (next !== undefined) this.#take(donation, next);
    } catch (cause) {
      failed(cause);
    }
  }

  end(donation: number): void {
    this.#waiting.get(donation)?.cancel();
    if (this.#waiting.delete(donation)) this.#report(gmsError('GMS_READER_BUSY')); // the new member has given up
    const chunks = this.#open.get(donation);
    this.#open.delete(donation);
    this.#receivers.delete(donation);
    const cleanUp = async (): Promise<unknown> => chunks?.return?.(); // of a generator
    cleanUp().catch((cause: unknown) => this.#report(captureError(cause)));
  }

  stop(): void {
    for (const donation of this.#open.keys()) this.end(donation);
  }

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

  #take(donation: number, { done, value }: IteratorResult<Uint8Array, unknown>): void {
    if (!this.#open.has(donation)) return;
    if (done === true) this.#reported = undefined;
    else checkValue('state', 'a chunk of capture', value, chunkCheck);
    const receiver = this.#receivers.get(donation);
    const bytes = done === true ? nothing : receiver === undefined ? value : chunkFor(receiver, value);
    if (receiver !== undefined && levelOfState(bytes) > receiver.level) {
      return this.#fail(donation, gmsError('GMS_STATE_TOO_NEW', { context: { address: receiver.to } }));
    }
    this.#ports.push({ type: 'chunk', donation, bytes, isLast: done === true });
  }

  #fail(donation: number, error: GrpError): void {
    this.end(donation);
    this.#report(error);
    this.#ports.push({ type: 'capture-failed', donation });
  }

  #report(error: GrpError): void {
    if (error.message !== this.#reported) this.#ports.report(error);
    this.#reported = error.message;
  }
}

const gaps = {
  lost: {
    reason: 'its only reader was too slow and has lost some',
    advice: 'It gives the state to no new member. Restart it, and read faster or raise bufferMax.',
  },
  unheard: {
    reason: 'it has delivered some while it had no listener and no reader',
    advice: 'Begin to listen before join(), or right after it resolves.',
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
  return callbackError('Capturing the state', cause);
}

/** Passes the received state of the group to the application, one attempt after the other. */
export class Restores {
  /** What the application threw when it last refused a state. */
  lastCause: unknown;
  /** The application may have a part of a state. */
  isPartial = false;
  readonly #ports: TransferPorts;
  #feed: Feed | undefined;
  /** The current transfer, if the application restores the state without promises. */
  #direct: { readonly transfer: number; isFirst: boolean } | undefined;
  /** The application restores one state at a time. */
  #last: Promise<unknown> = Promise.resolve();
  /** Set while the state waits for the readers. */
  #endWait: Cancel | undefined;

  constructor(ports: TransferPorts) {
    this.#ports = ports;
  }

  /** @param isBare the donor has no state, so the application keeps its own */
  begin(transfer: number, isBare: boolean): void {
    const { push, listeners } = this.#ports;
    const state = isBare ? undefined : this.#ports.state;
    this.abort();
    const mustWait = !listeners.areReadersDone;
    if (state?.restoreChunk !== undefined && !mustWait) {
      this.#direct = { transfer, isFirst: true };
      return this.#noteBegun(transfer);
    }
    const feed = new Feed((bytes) => push({ type: 'consumed', transfer, bytes }));
    this.#feed = feed;
    // Without a promise, so that members without a state join at once.
    if (state === undefined) return feed.skip(() => this.#succeed(transfer));
    const attempt = (mustWait ? Promise.all([this.#last, this.#readersDone()]) : this.#last).then(async () => {
      if (feed.isAborted) return;
      this.#noteBegun(transfer);
      await restoreFrom(state, feed);
      await feed.skipRest();
      this.#succeed(transfer);
    });
    this.#last = attempt.catch((cause: unknown) => {
      if (!feed.isAborted) this.#fail(transfer, cause);
    });
  }

  chunk(bytes: Uint8Array, isLast: boolean): void {
    const { state, push } = this.#ports;
    this.#feed?.add(bytes, isLast);
    if (this.#direct === undefined) return;
    const { transfer, isFirst } = this.#direct;
    this.#direct.isFirst = false;
    try {
      restoreChunk(state, bytes, { isFirst, isLast });
    } catch (cause) {
      this.#direct = undefined;
      return this.#fail(transfer, cause);
    }
    if (bytes.length > 0) push({ type: 'consumed', transfer, bytes: bytes.length });
    if (isLast) this.#succeed(transfer);
  }

  /** The transfer is given up, and another one follows. */
  abort(): void {
    if (this.#endWait !== undefined) this.#ports.report(gmsError('GMS_READER_BUSY'));
    this.stop();
  }

  stop(): void {
    this.#feed?.abort();
    this.#endWait?.();
    this.#feed = undefined;
    this.#direct = undefined;
  }

  // Messages from before an exclusion must not be applied to the new state.
  #readersDone(): Promise<void> {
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

async function restoreFrom(state: StateTransfer, chunks: Feed): Promise<void> {
  if (state.restoreChunk === undefined) return state.restore(chunks);
  let count = 0;
  for await (const bytes of chunks) restoreChunk(state, bytes, { isFirst: count++ === 0, isLast: false });
  restoreChunk(state, nothing, { isFirst: count === 0, isLast: true });
}

function restoreChunk(
  state: StateTransfer | undefined,
  bytes: Uint8Array,
  position: { isFirst: boolean; isLast: boolean },
): void {
  callNow('restoreChunk', () => state?.restoreChunk?.(bytes, position));
}

/** The chunks of one state, as they arrive. The donor sends more when the application has read some. */
class Feed implements AsyncIterable<Uint8Array> {
  isAborted = false;
  readonly #consumed: (bytes: number) => void;
  readonly #chunks: Uint8Array[] = [];
  #isComplete = false;
  #wakeUp: () => void = () => {};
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

  /** Drops the rest of the state, because nobody reads it. Calls `onEnd` at its end. */
  skip(onEnd: () => void): void {
    this.#onEnd = onEnd;
    for (const bytes of this.#chunks.splice(0)) this.#consumed(bytes.length);
    if (this.#isComplete) onEnd();
  }

  /** Like `skip`. Resolves at the end of the state, or when the transfer is given up. */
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
