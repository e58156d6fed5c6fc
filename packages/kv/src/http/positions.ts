// A client's part in applying a write once: all attempts of a write name a log position from before the first one.
import { GrpError, type Clock, type Millis } from '@grp/core';

/** The fields that a server adds to its responses. Servers up to 0.7.0 have neither. */
export interface Positioned {
  readonly position?: number;
  /** The leader has refused this attempt, because it may have forgotten the request id since the attempt's position. */
  readonly isTooOld?: boolean;
}

/** One attempt at a write, at one server. */
interface Attempt {
  readonly server: string;
  readonly signal: AbortSignal;
  /** Asks the server for its position. */
  readonly status: () => Promise<Positioned>;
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
    const hungUp = new Set<string>();
    return async (attempt) => {
      const { signal, send } = attempt;
      if (doubtCount === 0 && this.#clock.now() - this.#heardAt > freshMs) await this.#fetch(attempt, hungUp);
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

  /**
   * A proxy or a transport may not offer the status. Then the old position serves, and a refusal brings a new one.
   * @param hungUp the servers whose connection has failed once. The second time, it may be how a proxy refuses the status.
   * @throws if the write would fail at this server, too, and then with an unknown outcome
   */
  async #fetch({ server, status }: Attempt, hungUp: Set<string>): Promise<void> {
    try {
      this.note(await status());
    } catch (cause) {
      if (isOutage(cause)) throw cause;
      if (!isConnectionError(cause) || hungUp.has(server)) return;
      hungUp.add(server);
      throw cause;
    }
  }
}

function isOutage(cause: unknown): boolean {
  return cause instanceof GrpError && ['no-quorum', 'unreachable', 'failure'].includes(cause.kind);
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
