import { sharedAbortController, shareSignal } from '@grp/core/compat';
import {
  kvError,
  type ExecuteOptions,
  type KvBackend,
  type WatchedEvents,
  type WatchedRange,
  type WatchOptions,
} from '@grp/kv';
import { errorOfData, send, type Call, type Channel, type Reply } from './thread-messages.ts';
import { detached, packings, type Method } from './thread-packing.ts';

interface Waiting {
  readonly resolve: (value: never) => void;
  readonly reject: (cause: unknown) => void;
}

/**
 * The backend of a `Kv` whose server runs on another thread. It has no queue of its own: the server limits the requests that
 * wait, and sends the changes of a watch only when they are asked for.
 */
export class ThreadBackend implements KvBackend {
  readonly #channel: Channel;
  readonly #waiting = new Map<number, Waiting>();
  readonly #over = sharedAbortController();
  #lastId: number;

  /** @param firstId keeps the calls of several backends on one channel apart */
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
      for (let call: Call = { type: 'watch', id, range: detached(range) }; ; call = { type: 'next', id }) {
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

  /** Takes a response of the server. */
  receive(reply: Reply): void {
    const waiting = this.#waiting.get(reply.id);
    this.#waiting.delete(reply.id);
    if (reply.type === 'value') waiting?.resolve(reply.value as never);
    else waiting?.reject(errorOfData(reply.error));
  }

  /** Ends all calls and watches. The server stays as it is. */
  close(): void {
    this.fail(kvError('KV_CLOSED'));
  }

  /** As `close`, if the server is gone. The calls that wait get this error. */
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
