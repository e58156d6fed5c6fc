// The replicated log as `KvService` uses it for the requests of clients. Proposals and read barriers are retried while
// the log is unavailable, for example during an election. When the time is up, they fail with KV_UNAVAILABLE.
import { GrpError, type Clock, type Millis } from '@grp/core';
import { detached, mayRetry, retryUntil } from '@grp/core/internal';
import type { ReadOptions, ReplicatedLog, WriteOptions } from './backend.ts';
import type { KvServiceConfig } from './config.ts';
import { kvError } from './errors.ts';
import { PositionedLog, type Attempts } from './positioned-log.ts';

interface RetryingLogOptions {
  readonly clock: Clock;
  readonly config: KvServiceConfig;
  /** Ends the retries. */
  readonly closed: AbortSignal;
  /** Returns the reason why writes must wait for now, if there is one. */
  readonly writeObstacle: (command: Uint8Array) => string | undefined;
}

export class RetryingLog {
  readonly #log: ReplicatedLog;
  readonly #writes: PositionedLog;
  readonly #options: RetryingLogOptions;
  /** The shared read barrier that is scheduled but has not started yet, so that more reads can still join it. */
  #nextBarrier: Promise<void> | undefined;

  constructor(log: ReplicatedLog, options: RetryingLogOptions) {
    this.#log = log;
    this.#writes = new PositionedLog(log);
    this.#options = options;
  }

  /** The highest log index that is known to be committed. */
  get position(): number | undefined {
    return this.#writes.position;
  }

  /** Resolves when this server's replica has everything that was acknowledged before the call. */
  barrier({ signal, timeoutMs }: ReadOptions = {}): Promise<void> {
    const refusal = this.divergenceError();
    if (refusal !== undefined) return Promise.reject(refusal);
    const begin = () =>
      this.#retrying(() => this.#log.readBarrier(signal === undefined ? {} : { signal }), signal, timeoutMs);
    if (signal !== undefined || timeoutMs !== undefined) return begin();
    // Reads that arrive together share one barrier, which starts in a microtask. A read must not join a barrier that
    // has already started, because it could then miss a write that was committed in between.
    this.#nextBarrier ??= Promise.resolve().then(() => {
      this.#nextBarrier = undefined;
      return begin();
    });
    return this.#nextBarrier;
  }

  /**
   * Proposes a command as one log entry, with retries, and returns the encoded response. `hasCallersId` means that the
   * caller chose the request id, and so may have sent the same command to other servers too.
   */
  propose(
    command: Uint8Array,
    { signal, timeoutMs, position }: WriteOptions,
    { hasCallersId }: { readonly hasCallersId: boolean },
  ): Promise<Uint8Array> {
    const { commandBytesMax } = this.#options.config;
    if (command.length > commandBytesMax) {
      throw kvError('KV_REQUEST_TOO_LARGE', { context: { bytes: command.length, max: commandBytesMax } });
    }
    const options = signal === undefined ? {} : { signal };
    const attempts = this.#writes.begin(command, { hasCallersId, position });
    const propose = (leftMs: Millis): Promise<Uint8Array> => {
      // This error is transient, so the write is retried.
      const problem = this.#options.writeObstacle(command);
      if (problem !== undefined) throw new GrpError({ code: 'KV_UNAVAILABLE', kind: 'no-quorum', message: problem });
      return attempts.propose({ ...options, timeoutMs: leftMs });
    };
    return this.#retrying(propose, signal, timeoutMs, attempts);
  }

  /** Rejects with KV_UNAVAILABLE if this server does not accept requests, as while it replays its log. */
  async checkServing(): Promise<void> {
    if (!this.#log.serving) throw this.#unavailable();
  }

  /**
   * Returns KV_UNAVAILABLE if this server's replica has diverged from the majority, and so must not be read. The error
   * makes the client switch to another server.
   */
  divergenceError(): GrpError | undefined {
    return this.#log.differs?.() === true ? this.#unavailable() : undefined;
  }

  #unavailable(): GrpError {
    return kvError('KV_UNAVAILABLE', { context: { problem: this.#log.notReady?.() ?? 'this server reads its log' } });
  }

  /**
   * Calls `ask` until it succeeds, and retries after transient errors, such as a missing leader. Retrying a write is
   * safe, because the state machine recognizes its request id.
   * @param write the attempts of a write. Retries stop if the leader has refused it for good.
   * @throws GrpError KV_UNAVAILABLE after `timeoutMs`, KV_CLOSED
   */
  #retrying<Value>(
    ask: (leftMs: Millis) => Promise<Value>,
    signal: AbortSignal | undefined,
    timeoutMs = this.#options.config.timeoutMs,
    write?: Attempts,
  ): Promise<Value> {
    const timedOut = (cause: GrpError): GrpError =>
      kvError('KV_UNAVAILABLE', { context: { problem: this.#log.notReady?.() ?? cause.message }, cause });
    const retriesAfter = (error: GrpError): boolean => write?.isRefused !== true && isTransient(error);
    const retry = {
      clock: this.#options.clock,
      timeoutMs,
      backoffMs: this.#options.config.retryMs,
      signal,
      retriesAfter,
      timedOut,
    };

    const attempt = (waitedMs: Millis): Promise<Value> => {
      signal?.throwIfAborted();
      if (this.#options.closed.aborted) throw kvError('KV_CLOSED');
      return ask(Math.max(0, timeoutMs - waitedMs));
    };
    // The log may open a connection to the leader that later requests share. It must not inherit this request's async
    // context.
    return detached(() => retryUntil(retry, attempt));
  }
}

/**
 * Whether an error of the log is worth a retry. A third-party log has error codes that `mayRetry` does not know, so
 * this also accepts the failures that `ReplicatedLog.propose` documents: conflicts and overload.
 */
function isTransient(error: GrpError): boolean {
  const isOverloaded = typeof error.context['retryAfterMs'] === 'number';
  return isOverloaded || error.kind === 'conflict' || mayRetry(error, { isRepeatable: true });
}
