// A server's part in applying a write once. The leader refuses an attempt whose id it may have forgotten since the position
// that the attempt names. This file decides which position that is, and what follows from a refusal.
import { GrpError } from '@grp/core';
import { mayRetry } from '@grp/core/edge';
import type { ReplicatedLog } from './backend.ts';
import { isRenewal } from './codec.ts';
import { forgottenError, kvError } from './errors.ts';

/** Where a write comes from. */
interface Origin {
  /** The caller has chosen the request id, so it may have sent copies to other servers. */
  readonly hasCallersId: boolean;
  /** The position that the caller has named. */
  readonly position: number | undefined;
}

/** The attempts of this server at one write. */
export interface Attempts {
  propose(options: { readonly signal?: AbortSignal; readonly timeoutMs: number }): Promise<Uint8Array>;
  /** The leader has refused the write, and this server must not repeat it. */
  isRefused: boolean;
}

/** The log of a server, for commands with request ids. */
export class PositionedLog {
  readonly #log: ReplicatedLog;
  /** From the last refusal. It is ahead of the replica while this server catches up. */
  #leadersPosition = 0;

  constructor(log: ReplicatedLog) {
    this.#log = log;
  }

  /** An index that is committed. Undefined: the log does not tell. */
  get position(): number | undefined {
    const applied = this.#log.position?.();
    return applied === undefined ? undefined : Math.max(applied, this.#leadersPosition);
  }

  /**
   * Invariant: the position is older than every attempt that may have taken effect. So a write gets a newer one only if this
   * server makes all its copies, and none has an unknown outcome. For example, a put that has found no leader gets one, but
   * not a put whose connection to the leader has broken.
   */
  begin(command: Uint8Array, origin: Origin): Attempts {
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

/** Whether the leader has refused an attempt for its position. */
export function isTooOld(cause: unknown): cause is GrpError {
  return cause instanceof GrpError && cause.code === 'KV_POSITION_TOO_OLD';
}

/** For a caller that knows no positions. The clients of all releases repeat a request after this code. */
function behindError(): GrpError {
  return kvError('KV_UNAVAILABLE', {
    context: { problem: 'this server was too far behind the leader when the write arrived' },
    hint: 'This attempt has changed nothing. Send the write again.',
  });
}
