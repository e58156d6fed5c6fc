// Prevents a retried request from taking effect twice, even though the state remembers only the most recent request
// ids. `Budget` passes every command that has a request id through this gate.
//
// An unknown id could belong to a new request or to one that the state has forgotten. To tell them apart, a request
// carries a "position": a log index that was committed before its first attempt. Any entry for the request must come
// after that index. So the leader distinguishes four cases:
// 1. An entry with this id is proposed but not yet applied. The retry waits for it and shares its result.
// 2. The state remembers the id. The retry gets the stored response.
// 3. The state may have forgotten ids of entries after the position. The request is refused.
// 4. Otherwise, the log has no entry with this id, and the request is proposed.
//
// For example, a put has position 100 and is applied at index 105. A retry arrives after the state has forgotten the
// ids up to index 110. The leader cannot tell whether it was applied, and refuses it.
//
// The leader decides before it proposes, so the log needs no new kind of entry.
import { finalReasons } from '../network/frames.ts';
import type { Command, LogIndex, Term } from '../protocol/types.ts';
import type { Ended, Replica } from '../server/replica.ts';

/** The outcome of a proposal on a server with a `Budget`. `full` means that the state has no room for the command. */
export type Proposed =
  | Ended
  | { readonly type: 'full'; readonly problem: string }
  /**
   * The request was not proposed, because the state may have forgotten its id. The reason ends with the leader's
   * applied index, which the client can use as a newer position.
   */
  | { readonly type: 'refused'; readonly reason: `${typeof finalReasons.forgotten}:${LogIndex}` };

type Done = (ended: Proposed) => void;

/** A command, and the caller that waits for it. */
export interface GatedRequest {
  readonly id: string;
  readonly payload: Command;
  /**
   * An index that was committed before the first attempt. Without it, a request with an unknown id is treated as new.
   */
  readonly position: LogIndex | undefined;
  readonly done: Done;
}

interface GatePorts {
  readonly replica: Pick<Replica, 'read' | 'status'> & Partial<Pick<Replica, 'summary'>>;
  readonly propose: (payload: Command, done: Done) => void;
  /** Returns the stored response to a request, or undefined if the state does not know its id. */
  readonly responseTo: (id: string, command: Uint8Array) => Uint8Array | undefined;
  /** Returns an index such that the state still remembers the ids of all later entries. */
  readonly forgottenThrough: (appliedIndex: LogIndex) => LogIndex;
}

/**
 * The maximum number of requests that may wait for a new leader to catch up, or for the entry of an earlier attempt.
 * Further ones are refused with `overloaded`.
 */
export const gateWaitingMax = 65_536;

/** Deduplicates requests on the leader. A request with a position is proposed only if no log entry has its id. */
export class RequestGate {
  readonly #ports: GatePorts;
  /**
   * The ids that this server has proposed but not yet applied, each with the callbacks of the retries that wait for it.
   */
  readonly #pending = new Map<string, Done[]>();
  /** The requests that wait until this server, as a new leader, has applied the entries of earlier leaders. */
  #early: GatedRequest[] = [];
  /** The last term in which this server has applied all entries of earlier leaders. */
  #caughtUpTerm: Term | undefined;
  #waitingCount = 0;

  constructor(ports: GatePorts) {
    this.#ports = ports;
  }

  propose(request: GatedRequest): void {
    const { replica, responseTo, forgottenThrough } = this.#ports;
    const { id, payload, position = Infinity, done } = request;
    const { role, term, leader, appliedIndex } = replica.summary?.() ?? replica.status();
    if (role !== 'leader') return done({ type: 'not-done', reason: 'not-leader', leader });
    if (term !== this.#caughtUpTerm) return this.#waitForEarlierEntries(request, term);

    const copies = this.#pending.get(id);
    if (copies !== undefined) return this.#waitForEntry(copies, done);

    const answer = responseTo(id, payload.command);
    if (answer !== undefined) return done({ type: 'done', index: appliedIndex, answer });

    if (position < forgottenThrough(appliedIndex)) {
      return done({ type: 'refused', reason: `${finalReasons.forgotten}:${appliedIndex}` });
    }
    return this.#append(request);
  }

  #append({ id, payload, done }: GatedRequest): void {
    const copies: Done[] = [];
    this.#pending.set(id, copies);
    this.#ports.propose(payload, (ended) => {
      this.#pending.delete(id);
      this.#waitingCount -= copies.length;
      done(ended);
      for (const copy of copies) {
        copy(ended);
      }
    });
  }

  #waitForEntry(copies: Done[], done: Done): void {
    if (this.#reserveSlotOrRefuse(done)) copies.push(done);
  }

  /**
   * Holds a request until this leader has applied all entries of earlier terms, because one of them could have the same
   * id. A linearizable read serves as the barrier: it completes only after the leader has applied an entry of its own
   * term. All waiting requests share one read.
   */
  #waitForEarlierEntries(request: GatedRequest, term: Term): void {
    if (!this.#reserveSlotOrRefuse(request.done)) return;
    this.#early.push(request);
    if (this.#early.length > 1) return;

    this.#ports.replica.read(
      'read-index',
      (give) => give(undefined),
      (ended) => {
        const early = this.#early;
        this.#early = [];
        this.#waitingCount -= early.length;
        if (ended.type === 'done') this.#caughtUpTerm = term;
        for (const one of early) {
          if (ended.type === 'done') this.propose(one);
          else one.done(ended);
        }
      },
    );
  }

  /** Counts a request as waiting. If too many are waiting already, refuses it and returns false. */
  #reserveSlotOrRefuse(done: Done): boolean {
    if (this.#waitingCount >= gateWaitingMax) {
      done({ type: 'not-done', reason: 'overloaded', leader: undefined });
      return false;
    }
    this.#waitingCount++;
    return true;
  }
}

/**
 * Extracts the current position from the reason of an `id-forgotten` refusal. Returns undefined for any other reason.
 */
export function positionInRefusal(reason: unknown): LogIndex | undefined {
  const [name, position] = String(reason).split(':');
  return name === finalReasons.forgotten ? Number(position) : undefined;
}
