import { jsonCodec, type Codec, causeText } from '@grp/core';
import { joined } from '@grp/core/wire';
import type { StateTransfer } from './api.ts';
import type { Input } from './state.ts';

/** An application's state that is one value, for new members. */
export interface ValueState<State> {
  /** Called between two deliveries. */
  capture(): State;
  /** Called before the first delivery, with the state that another member has captured. */
  restore(state: State): void;
  /** Default: JSON. */
  readonly codec?: Codec;
}

/**
 * Gives new members a state that is one value. It is encoded at once, so it should not be larger than some megabytes.
 * For a larger state, write a `StateTransfer`.
 * @example
 * const items = new Set<string>();
 * const state = valueState<string[]>({
 *   capture: () => [...items],
 *   restore: (list) => list.forEach((item) => items.add(item)),
 * });
 * const group = createGroup(ports, { state });
 */
export function valueState<State>(state: ValueState<State>): StateTransfer {
  const { codec = jsonCodec } = state;
  return {
    capture: () => [codec.encode(state.capture())],
    async restore(chunks) {
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) parts.push(chunk);
      state.restore(codec.decode(joined(parts)) as State);
    },
  };
}

type Chunks = Iterator<Uint8Array> | AsyncIterator<Uint8Array>;

const nothing = new Uint8Array(0);

/** Captures states of the application, which are read chunk by chunk for new members. */
export function capturing(state: StateTransfer | undefined, push: (input: Input) => void) {
  const open = new Map<number, Chunks>();

  function take(donation: number, { done, value }: IteratorResult<Uint8Array, unknown>): void {
    if (open.has(donation))
      push({ type: 'chunk', donation, bytes: done === true ? nothing : value, isLast: done === true });
  }

  function fail(donation: number): void {
    if (open.delete(donation)) push({ type: 'capture-failed', donation });
  }

  return {
    /** Called between two deliveries. */
    capture(donation: number): void {
      try {
        open.set(donation, iteratorOf(state?.capture() ?? []));
      } catch {
        push({ type: 'capture-failed', donation });
      }
    },
    draw(donation: number): void {
      try {
        const next = open.get(donation)?.next();
        if (next instanceof Promise)
          next.then(
            (result) => take(donation, result),
            () => fail(donation),
          );
        else if (next !== undefined) take(donation, next);
      } catch {
        fail(donation);
      }
    },
    end(donation: number): void {
      const chunks = open.get(donation);
      open.delete(donation);
      try {
        void Promise.resolve(chunks?.return?.()).catch(() => {}); // lets a generator clean up
      } catch {
        // an error of the application
      }
    },
  };
}

function iteratorOf(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Chunks {
  return Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]();
}

/** Passes the received state of the group to the application, one attempt after the other. */
export function restoring(state: StateTransfer | undefined, push: (input: Input) => void) {
  let feed: Feed | undefined;
  /** The current transfer, if the application restores the state without promises. */
  let direct: { readonly transfer: number; isFirst: boolean } | undefined;
  /** The application restores one state at a time. */
  let last: Promise<unknown> = Promise.resolve();

  const succeed = (transfer: number): void => push({ type: 'restored', transfer, isOk: true, reason: '' });
  const fail = (transfer: number, cause: unknown): void =>
    push({ type: 'restored', transfer, isOk: false, reason: causeText(cause) });

  function abort(): void {
    feed?.abort();
    feed = undefined;
    direct = undefined;
  }

  return {
    abort,
    begin(transfer: number): void {
      abort();
      if (state?.restoreChunk !== undefined) {
        direct = { transfer, isFirst: true };
        return;
      }
      const own = new Feed((bytes) => push({ type: 'consumed', transfer, bytes }));
      feed = own;
      // Without a promise, so that members without a state join at once.
      if (state === undefined) return own.skip(() => succeed(transfer));
      const attempt = last.then(async () => {
        if (own.isAborted) return;
        await state.restore(own);
        await new Promise<void>((resolve) => own.skip(resolve));
        succeed(transfer);
      });
      last = attempt.catch((cause: unknown) => {
        if (!own.isAborted) fail(transfer, cause);
      });
    },
    chunk(bytes: Uint8Array, isLast: boolean): void {
      feed?.add(bytes, isLast);
      if (direct === undefined) return;
      const { transfer, isFirst } = direct;
      direct.isFirst = false;
      try {
        state?.restoreChunk?.(bytes, { isFirst, isLast });
      } catch (cause) {
        direct = undefined;
        return fail(transfer, cause);
      }
      if (bytes.length > 0) push({ type: 'consumed', transfer, bytes: bytes.length });
      if (isLast) succeed(transfer);
    },
  };
}

/** The chunks of one state, as they arrive. The donor sends more when the application has read some. */
class Feed implements AsyncIterable<Uint8Array> {
  isAborted = false;
  readonly #consumed: (bytes: number) => void;
  readonly #chunks: Uint8Array[] = [];
  #isComplete = false;
  #wakeUp: () => void = () => {};
  #onEnd: (() => void) | undefined;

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
    this.#wakeUp();
  }

  /** Drops the rest of the state, because nobody reads it. Calls `onEnd` at its end. */
  skip(onEnd: () => void): void {
    this.#onEnd = onEnd;
    for (const bytes of this.#chunks.splice(0)) this.#consumed(bytes.length);
    if (this.#isComplete) onEnd();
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
