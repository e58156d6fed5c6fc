// A client's part in applying a write once: all attempts of a write name a log position from before the first one.
import { GrpError, type Clock, type Millis } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import { kvError } from '../errors.ts';

/** The fields that a server adds to its responses. Servers up to 0.7.0 have neither. */
export interface Positioned {
  readonly position?: number;
  /** The leader has refused this attempt, because it may have forgotten the request id since the attempt's position. */
  readonly isTooOld?: boolean;
}

/** Part of a server's status. */
interface Status extends Positioned {
  readonly notReady?: string | null;
}

/** One attempt at a write, at one server. */
interface Attempt {
  readonly server: string;
  readonly signal: AbortSignal;
  /** Asks the server for its position. */
  readonly status: () => Promise<Status>;
  /** A linearizable read, whose response has a position, too. */
  readonly read: () => Promise<Positioned>;
  /** A write with position 0 that changes nothing. Undefined: the leader has accepted it, so no position is too old. */
  readonly probe: () => Promise<Positioned | undefined>;
  readonly send: (position: number | undefined) => Promise<Positioned>;
}

/** With an older position, a write would often be too old by the end of a failover. */
const freshMs: Millis = 1_000;

/** The position of the last response, and its use in writes. */
export class Positions {
  readonly #clock: Clock;
  /** Undefined: the last server has named none, so writes name none either. */
  #position: number | undefined = 0;
  #heardAt: Millis = -Infinity;
  /** The requests for a position that are under way, by server. They never reject. */
  readonly #fetching = new Map<string, Promise<unknown>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Takes the last position and not the greatest, because the log of a restored store can be shorter. */
  note({ position }: Positioned): void {
    this.#position = Number.isSafeInteger(position) ? position : undefined;
    this.#heardAt = this.#clock.now();
  }

  /**
   * Returns the function for the attempts of one write, whose `send` must `note` each response. If a result `isTooOld`, the
   * outcome of the write is unknown.
   *
   * Invariant: a write gets a newer position only while no attempt can have taken effect. For example, after a refused
   * connection it does, but not while a silent server has a copy.
   */
  beginWrite(): (attempt: Attempt) => Promise<Positioned> {
    let position: number | undefined;
    /** The attempts that are under way, or have ended with an unknown outcome. */
    let doubtCount = 0;
    const passedOver = new Set<string>();
    return async (attempt) => {
      const { signal, send } = attempt;
      if (doubtCount === 0 && this.#isOld()) await this.#renew(attempt, passedOver);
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
        if (doubtCount > 0) return response;
      }
    };
  }

  #isOld(): boolean {
    return this.#clock.now() - this.#heardAt > freshMs;
  }

  /** Writes that start together share one request. If it fails, is aborted or stays silent, each of them sends its own. */
  async #renew(attempt: Attempt, passedOver: Set<string>): Promise<void> {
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
    if (this.#isOld()) await this.#fetch(attempt, passedOver);
  }

  /**
   * The position of a server that is not ready can be far behind. For example, one that reads its log names 0, and a write
   * with copies at two such servers would end with an unknown outcome. So the others are asked first. If none is ready, the
   * leader's refusal of a probe has the position. A read would not do: a server that is removed or behind only forwards writes.
   * @param passedOver the servers that this write has left once
   * @throws if another server should be asked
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
      if (isUsable(status)) return this.note(status);
      if (isFirstVisit) throw kvError('KV_UNAVAILABLE', { context: { problem: String(status.notReady) } });
      this.note((await attempt.probe()) ?? status);
    } catch (cause) {
      passedOver.add(server);
      if (isOutage(cause)) throw cause;
      // A server that refuses the connection may be starting. But one that hangs up again may be a proxy.
      if (isConnectionError(cause) && (isFirstVisit || hasNotArrived(cause))) throw cause;
      // A proxy or a transport offers no position. So the old one serves, and a refusal brings a new one.
    }
  }
}

/** Whether the server is ready, or of a release without positions. */
function isUsable({ position, notReady }: Status): boolean {
  return position === undefined || typeof notReady !== 'string';
}

/** A proxy that passes only some routes responds with an error, or hangs up. */
function mayBeRefusalOfProxy(cause: unknown): boolean {
  return !hasNotArrived(cause) && (cause instanceof GrpError || isConnectionError(cause));
}

/** The HTTP statuses with which a proxy refuses a route. Waiting would not help, unlike after 502. */
const routeRefusals: readonly unknown[] = [403, 404, 405, 501];

function isOutage(cause: unknown): boolean {
  if (!(cause instanceof GrpError) || routeRefusals.includes(cause.context['status'])) return false;
  return ['no-quorum', 'unreachable', 'failure'].includes(cause.kind);
}

function isConnectionError(cause: unknown): boolean {
  return !(cause instanceof GrpError) && typeof systemFieldsOf(cause).code === 'string';
}

/** Whether the request has reached no server of the store. */
function hasNotArrived(cause: unknown): boolean {
  const { code, syscall } = systemFieldsOf(cause);
  if (cause instanceof GrpError) return code === 'KV_OTHER_STORE' || code === 'NODE_ROLE_ABSENT';
  return code === 'ECONNREFUSED' || syscall === 'connect' || syscall === 'getaddrinfo';
}

function systemFieldsOf(cause: unknown): { readonly code?: unknown; readonly syscall?: unknown } {
  return cause instanceof Error ? (cause as NodeJS.ErrnoException) : {};
}
