// The client end of the protocol between a program and the thread that runs its server (`openKv({ thread })`). It turns
// each call of a `KvBackend` into a message with a new id, and settles the call when the reply with that id arrives.
// The server end is `callListener` in serve-thread.ts.
//
// This end needs no queue of its own. The server limits the number of pending requests, and a watch requests one batch
// of changes at a time, so nothing piles up behind a slow reader.
import { sharedAbortController, shareSignal } from '@grp/core/internal';
import type { ExecuteOptions, KvBackend, WatchedEvents, WatchedRange, WatchOptions } from '@grp/kv';
import { kvError } from '@grp/kv/internal';
import { errorOfData, send, type Call, type Channel, type Reply } from './thread-messages.ts';
import { packings, withOwnBuffers, type Method } from './thread-packing.ts';

interface Waiting {
  readonly resolve: (value: never) => void;
  readonly reject: (cause: unknown) => void;
}

/** The backend of a `Kv` whose server runs on a different thread. Its creator must pass each reply to `receive`. */
export class ThreadBackend implements KvBackend {
  readonly #channel: Channel;
  readonly #waiting = new Map<number, Waiting>();
  readonly #over = sharedAbortController();
  #lastId: number;

  /** @param firstId the ids of calls start after this number. Backends that share a channel need distinct ranges. */
  constructor(channel: Channel, firstId = 0) {
    this.#channel = channel;
    this.#lastId = firstId;
  }

  get closed(): AbortSignal {
    return this.#over.signal;
  }

  readonly execute: KvBackend['execute'] = (request, options) => this.#call('execute', request, options);
  readonly range: KvBackend['range'] = (request, options) => this.#call('range', request, options);
  readonly timeToLive: KvBackend['timeToLive'] = (request, options) => this.#call('timeToLive', request, options);
  readonly leases: KvBackend['leases'] = (options) => this.#call('leases', undefined, options);
  readonly members: NonNullable<KvBackend['members']> = (options) => this.#call('members', undefined, options);

  async *watch(range: WatchedRange, { signal }: WatchOptions = {}): AsyncGenerator<WatchedEvents, void, void> {
    const id = ++this.#lastId;
    try {
      // The first message opens the watch, and each later one requests its next batch.
      for (let call: Call = { type: 'watch', id, range: withOwnBuffers(range) }; ; call = { type: 'next', id }) {
        const events = await this.#ask<WatchedEvents | undefined>(id, call, signal);
        if (events === undefined) return;
        yield events;
      }
    } catch (cause) {
      if (signal?.aborted !== true && !this.closed.aborted) throw cause;
    } finally {
      if (!this.closed.aborted) send(this.#channel, { type: 'cancel', id });
    }
  }

  /** Settles the call that `reply` belongs to. Ignores a reply to an unknown or cancelled call. */
  receive(reply: Reply): void {
    const waiting = this.#waiting.get(reply.id);
    this.#waiting.delete(reply.id);
    if (reply.type === 'value') waiting?.resolve(reply.value as never);
    else waiting?.reject(errorOfData(reply.error));
  }

  /** Rejects the pending calls with KV_CLOSED and ends all watches. It does not stop the server. */
  close(): void {
    this.fail(kvError('KV_CLOSED'));
  }

  /** Like `close`, but rejects the pending calls with `error`. It is used when the server has failed. */
  fail(error: Error): void {
    this.#over.abort(kvError('KV_CLOSED'));
    for (const { reject } of this.#waiting.values()) reject(error);
    this.#waiting.clear();
  }

  async #call<Value>(method: Method, request: unknown, given: ExecuteOptions = {}): Promise<Value> {
    const { signal, timeoutMs, requestId } = given;
    const id = ++this.#lastId;
    const call = { type: 'call', id, method, request: packings[method].request.pack(request) } as const;
    const hasOptions = (signal ?? timeoutMs ?? requestId) !== undefined;
    const whole = hasOptions ? { ...call, options: { timeoutMs, requestId, hasSignal: signal !== undefined } } : call;
    return packings[method].response.unpack(await this.#ask(id, whole, signal)) as Value;
  }

  /** Sends a message and waits for its reply. If `signal` is aborted first, tells the server to cancel, and rejects. */
  #ask<Value>(id: number, call: Call, signal: AbortSignal | undefined): Promise<Value> {
    const result = new Promise<Value>((resolve, reject) => {
      signal?.throwIfAborted();
      this.closed.throwIfAborted();
      send(this.#channel, call);
      this.#waiting.set(id, { resolve, reject });
    });
    if (signal === undefined) return result;
    const cancel = (): void => {
      const waiting = this.#waiting.get(id);
      if (waiting === undefined) return;
      this.#waiting.delete(id);
      send(this.#channel, { type: 'cancel', id });
      waiting.reject(signal.reason);
    };
    shareSignal(signal).addEventListener('abort', cancel);
    return result.finally(() => signal.removeEventListener('abort', cancel));
  }
}
