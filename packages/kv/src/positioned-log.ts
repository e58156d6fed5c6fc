// Prevents a retried write from being applied twice, even after the store has forgotten its request id.
//
// The store recognizes a retry by its request id, but remembers only recent ids (completed-requests.ts). So each
// attempt also carries a "position": a log index that was committed before the first attempt. Any earlier copy of the
// write must come after that index in the log. If the leader does not know the id, and has forgotten ids from after the
// position, it cannot rule out a duplicate. It then refuses the attempt with KV_POSITION_TOO_OLD.
//
// `KvService` sends its clients' writes through this file, which chooses the position for each attempt and decides
// whether a refused write can be retried. See "Each request once" in packages/kv/PROTOCOL.md.
import { GrpError } from '@grp/core';
import { mayRetry } from '@grp/core/internal';
import type { ReplicatedLog } from './backend.ts';
import { isRenewal } from './codec.ts';
import { forgottenError, kvError } from './errors.ts';

/** What the caller supplied with a write. */
interface Origin {
  /** Whether the caller chose the request id. If so, it may also have sent the write to other servers. */
  readonly hasCallersId: boolean;
  /** The position that the caller sent, if any. */
  readonly position: number | undefined;
}

/** One write, for which the caller calls `propose` once per attempt. */
export interface Attempts {
  propose(options: { readonly signal?: AbortSignal; readonly timeoutMs: number }): Promise<Uint8Array>;
  /** Becomes true if the leader has refused the position and this server must not retry the write. */
  isRefused: boolean;
}

/** Wraps a `ReplicatedLog`, and adds a position to each proposal. */
export class PositionedLog {
  readonly #log: ReplicatedLog;
  /** The position that the leader sent in its last refusal. It is ahead of this server's replica during catch-up. */
  #leadersPosition = 0;

  constructor(log: ReplicatedLog) {
    this.#log = log;
  }

  /** The highest log index that is known here to be committed, or undefined if the log does not report positions. */
  get position(): number | undefined {
    const applied = this.#log.position?.();
    return applied === undefined ? undefined : Math.max(applied, this.#leadersPosition);
  }

  /**
   * Starts a write, and returns the object through which to attempt it.
   *
   * The position must be older than every attempt that may have taken effect. So a retry gets a newer position only if
   * this server makes all the attempts, and all earlier attempts are known to have failed. For example, a put that
   * found no leader gets a newer position. A put whose connection to the leader broke is "in doubt", and keeps its
   * position.
   */
  begin(command: Uint8Array, origin: Origin): Attempts {
    // Renewing a lease twice is harmless, so renewals need no position.
    if (isRenewal(command)) return { propose: (options) => this.#log.propose(command, options), isRefused: false };

    const makesAllCopies = !origin.hasCallersId && origin.position === undefined;
    let position = makesAllCopies ? undefined : (origin.position ?? this.position);
    let isInDoubt = false;
    const attempts: Attempts = {
      isRefused: false,
      propose: async (options) => {
        if (makesAllCopies && !isInDoubt) position = this.position;
        try {
          return await this.#log.propose(command, { ...options, position });
        } catch (cause) {
          if (!isTooOld(cause)) {
            isInDoubt ||= !mayRetry(cause, { canFailOver: true });
            throw cause;
          }
          this.#leadersPosition = Number(cause.context['position']);
          attempts.isRefused = isInDoubt || !makesAllCopies;
          if (isInDoubt) throw forgottenError();
          throw origin.position === undefined ? behindError() : cause;
        }
      },
    };
    return attempts;
  }
}

/** Whether the leader refused an attempt because its position was too old. */
export function isTooOld(cause: unknown): cause is GrpError {
  return cause instanceof GrpError && cause.code === 'KV_POSITION_TOO_OLD';
}

/**
 * Replaces KV_POSITION_TOO_OLD for a caller that sent no position, and so may not know that code. Clients of every
 * release retry after KV_UNAVAILABLE.
 */
function behindError(): GrpError {
  return kvError('KV_UNAVAILABLE', {
    context: { problem: 'this server was too far behind the leader when the write arrived' },
    hint: 'This attempt has changed nothing. Send the write again.',
  });
}
