// Keeps a request with an id from taking effect twice, although the state remembers only the latest ids. The leader decides
// before it proposes, so the log needs no new kind of entry.
import { finalReasons } from '../network/frames.ts';
import type { Command, LogIndex, Term } from '../protocol/types.ts';
import type { Ended, Replica } from '../server/replica.ts';

/** How a proposal ends, on a server with a budget. */
export type Proposed =
  | Ended
  | { readonly type: 'full'; readonly problem: string }
  /** Not proposed, because the state may have forgotten its id. The reason ends with a newer position. */
  | { readonly type: 'refused'; readonly reason: `${typeof finalReasons.forgotten}:${LogIndex}` };

type Done = (ended: Proposed) => void;

/** A command, and the caller that waits for it. */
export interface GatedRequest {
  readonly id: string;
  readonly payload: Command;
  /** An index that was committed before the first attempt. Undefined: the request counts as new, unless its id is known. */
  readonly position: LogIndex | undefined;
  readonly done: Done;
}

interface GatePorts {
  readonly replica: Pick<Replica, 'read' | 'status'> & Partial<Pick<Replica, 'summary'>>;
  readonly propose: (payload: Command, done: Done) => void;
  /** The first response to a request. Undefined: the state does not know its id. */
  readonly responseTo: (id: string, command: Uint8Array) => Uint8Array | undefined;
  /** The state has forgotten no id of an entry after the returned index. */
  readonly forgottenThrough: (appliedIndex: LogIndex) => LogIndex;
}

/** Requests that wait for a new leader, or for the entry of another copy. More are refused with `overloaded`. */
export const gateWaitingMax = 65_536;

/**
 * Invariant: a leader proposes a request with a position only if no entry of the log has its id. Such an entry would come
 * after the position, so it is pending, remembered, or among the forgotten ones.
 *
 * Example: a put names position 100, and is applied at 105. A copy arrives when the state has forgotten the ids up to 110.
 * The leader cannot tell it from a new request, and refuses it.
 */
export class RequestGate {
  readonly #ports: GatePorts;
  /** The ids that this server has proposed and not applied yet, with the callers of their copies. */
  readonly #pending = new Map<string, Done[]>();
  /** The requests that wait until a new leader has applied the entries of earlier leaders. */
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
    if (this.#takePlace(done)) copies.push(done);
  }

  /** A linearizable read ends when the leader has applied an entry of its own term, and so all earlier ones. */
  #waitForEarlierEntries(request: GatedRequest, term: Term): void {
    if (!this.#takePlace(request.done)) return;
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

  /** False: too many requests wait, so this one is refused. */
  #takePlace(done: Done): boolean {
    if (this.#waitingCount >= gateWaitingMax) {
      done({ type: 'not-done', reason: 'overloaded', leader: undefined });
      return false;
    }
    this.#waitingCount++;
    return true;
  }
}

/** The newer position in the reason of a refusal. Undefined: it is another reason. */
export function positionInRefusal(reason: unknown): LogIndex | undefined {
  const [name, position] = String(reason).split(':');
  return name === finalReasons.forgotten ? Number(position) : undefined;
}
