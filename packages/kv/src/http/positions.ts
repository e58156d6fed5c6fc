// The client's part in making a retried write take effect only once. The server's part is in ../positioned-log.ts.
//
// The store recognizes a retry by its request id, but remembers only the most recent ids. A very late retry could
// therefore be applied a second time. To prevent that, each attempt carries a "position": a log index that was
// committed before any attempt that may have taken effect. If the leader does not know the id, and may have forgotten
// ids from after that position, it refuses the attempt with `isTooOld` and a newer position. Then there are two cases:
// - No other attempt can have taken effect. The client retries with the newer position.
// - Another attempt is "in doubt": it is still in flight, or has failed with an unknown outcome. The write then fails
//   with an unknown outcome too.
//
// Responses include the server's position, so a busy client has a recent one. An idle or new client fetches a position
// before it writes. See "Each request once" in PROTOCOL.md.
import { GrpError, type Clock, type Millis } from '@grp/core';
import { settlesWithin } from '@grp/core/internal';
import { kvError } from '../errors.ts';

/** The fields that a server adds to its responses. */
export interface Positioned {
  readonly position?: number | undefined;
  /** True if the leader has refused the attempt because the attempt's position is too old to rule out a duplicate. */
  readonly isTooOld?: boolean;
}

/** Part of a server's status. */
interface Status extends Positioned {
  /** Why the server cannot serve requests. Null or absent if it can. */
  readonly notReady?: string | null;
}

/** One attempt at a write, at one server. */
interface Attempt<Response extends Positioned = Positioned> {
  readonly server: string;
  readonly signal: AbortSignal;
  /** Asks the server for its position. */
  readonly status: () => Promise<Status>;
  /** Makes a linearizable read, whose response also has a position. */
  readonly read: () => Promise<Positioned>;
  /**
   * Sends a harmless write with position 0, and returns the refusal. Returns undefined if the leader accepts the write,
   * which means that no position is too old.
   */
  readonly probe: () => Promise<Positioned | undefined>;
  /** Sends the write itself. It must pass the response to `Positions.note`. */
  readonly send: (position: number | undefined) => Promise<Response>;
}

/**
 * A position is refreshed before a write if it was received longer ago than this. With an older position, the write
 * would often be refused by the end of a failover.
 */
const freshMs: Millis = 1_000;

/** Tracks the latest position that a client has received, and chooses the position for each attempt of a write. */
export class Positions {
  readonly #clock: Clock;
  /** Undefined if the last response had no position. Writes are then sent without one. */
  #position: number | undefined = 0;
  #heardAt: Millis = -Infinity;
  /** The position requests in flight, by server. These promises never reject. */
  readonly #fetching = new Map<string, Promise<unknown>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a response's position, even if it has gone down, because a restored store can have a shorter log. */
  note({ position }: Positioned): void {
    this.#position = Number.isSafeInteger(position) ? position : undefined;
    this.#heardAt = this.#clock.now();
  }

  /**
   * Starts a write, and returns the function to call for each of its attempts. If that function returns a response with
   * `isTooOld`, the outcome of the write is unknown.
   *
   * The write moves to a newer position only while none of its attempts is in doubt. For example, it may do so after a
   * refused connection, but not while an unresponsive server has a copy of the write.
   */
  beginWrite<Response extends Positioned>(): (attempt: Attempt<Response>) => Promise<Response> {
    let position: number | undefined;
    /** The number of attempts that are in flight, or have ended with an unknown outcome. */
    let doubtCount = 0;
    const passedOver = new Set<string>();
    return async (attempt) => {
      const { signal, send } = attempt;
      if (doubtCount === 0 && this.#isStale()) await this.#refresh(attempt, passedOver);
      for (;;) {
        signal.throwIfAborted();
        if (doubtCount === 0) position = this.#position;
        doubtCount++;
        const response = await send(position).catch((cause: unknown) => {
          if (hasNotArrived(cause)) doubtCount--;
          throw cause;
        });
        if (response.isTooOld !== true) return response;
        doubtCount--;
        // This attempt had no effect. Retry with the position from the refusal, unless another attempt is in doubt.
        if (doubtCount > 0) return response;
      }
    };
  }

  #isStale(): boolean {
    return this.#clock.now() - this.#heardAt > freshMs;
  }

  /**
   * Fetches a fresh position. Concurrent writes to the same server share one request. If that request fails, is aborted
   * or takes longer than `freshMs`, each waiting write sends its own.
   */
  async #refresh(attempt: Attempt, passedOver: Set<string>): Promise<void> {
    const { server, signal } = attempt;
    const shared = this.#fetching.get(server);
    if (shared === undefined) {
      const own = this.#fetch(attempt, passedOver).finally(() => this.#fetching.delete(server));
      this.#fetching.set(server, Promise.allSettled([own]));
      await own;
      return;
    }
    await settlesWithin(this.#clock, shared, { ms: freshMs, signal });
    signal.throwIfAborted();
    if (this.#isStale()) await this.#fetch(attempt, passedOver);
  }

  /**
   * Gets a position from the attempt's server, normally from its status. If a proxy blocks the status, uses a read.
   *
   * A server that is not ready can report a position that is far behind, such as 0 while it is loading its log. A write
   * that was sent to two such servers would end with an unknown outcome. So the first visit to such a server throws, to
   * try the other servers first. A second visit gets the leader's position with a probe. A read would not work there,
   * because a server that is behind or has been removed can forward writes but cannot serve reads.
   * @param passedOver the servers from which this write has already failed to get a position
   * @throws if another server should be tried
   */
  async #fetch(attempt: Attempt, passedOver: Set<string>): Promise<void> {
    const { server, signal } = attempt;
    const isFirstVisit = !passedOver.has(server);
    try {
      const status = await attempt.status().catch((cause: unknown) => {
        signal.throwIfAborted();
        if (!mayBeRefusalOfProxy(cause)) throw cause;
      });
      if (status === undefined) return this.note(await attempt.read());
      if (typeof status.notReady !== 'string') return this.note(status);
      if (isFirstVisit) throw kvError('KV_UNAVAILABLE', { context: { problem: status.notReady } });
      this.note((await attempt.probe()) ?? status);
    } catch (cause) {
      passedOver.add(server);
      if (isOutage(cause)) throw cause;
      // A server that refuses the connection may be starting, so it is worth retrying. But if it hangs up on a second
      // visit too, it may be a proxy that blocks these requests.
      if (isConnectionError(cause) && (isFirstVisit || hasNotArrived(cause))) throw cause;
      // A proxy or custom transport does not let us fetch a position. Send the write with the old position. If that is
      // too old, the refusal brings a new one.
    }
  }
}

/** Whether the error could come from a proxy that blocks the route, by responding with an error or hanging up. */
function mayBeRefusalOfProxy(cause: unknown): boolean {
  return !hasNotArrived(cause) && (cause instanceof GrpError || isConnectionError(cause));
}

/** The HTTP statuses with which a proxy blocks a route. Unlike with 502, for example, retrying would not help. */
const routeRefusals: readonly unknown[] = [403, 404, 405, 501];

/** Whether the error means that the server is unavailable for now, rather than that the route is blocked. */
function isOutage(cause: unknown): boolean {
  if (!(cause instanceof GrpError) || routeRefusals.includes(cause.context['status'])) return false;
  return ['no-quorum', 'unreachable', 'failure'].includes(cause.kind);
}

function isConnectionError(cause: unknown): boolean {
  return !(cause instanceof GrpError) && typeof systemFieldsOf(cause).code === 'string';
}

/** Whether the error proves that the request reached no server of this store, and so cannot have taken effect. */
function hasNotArrived(cause: unknown): boolean {
  const { code, syscall } = systemFieldsOf(cause);
  if (cause instanceof GrpError) return code === 'KV_OTHER_STORE' || code === 'NODE_ROLE_ABSENT';
  return code === 'ECONNREFUSED' || syscall === 'connect' || syscall === 'getaddrinfo';
}

function systemFieldsOf(cause: unknown): { readonly code?: unknown; readonly syscall?: unknown } {
  return cause instanceof Error ? (cause as NodeJS.ErrnoException) : {};
}
