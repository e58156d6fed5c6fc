// What a session remembers of its commands that change something, so that a repeated one takes effect once.
//
// Invariant: a command that has succeeded does not run again while its id is known, even if its response is gone. Example:
// a client sets 20 topics, and its connection breaks before the first response. It then sends all of them again.
import { toWire, trackerError } from '../errors.ts';
import type { Body } from '../ports.ts';

/** Responses that are kept. One can have 8 KiB. */
const responsesMax = 16;
/** Ids that are kept beyond them. A client has at most so many open requests, unless it raises `requestsMax`. */
const idsMax = 256;

/** The first responses of one session. */
export class Responses {
  readonly #newest = new Map<number, Body>();
  /** The earlier commands that have succeeded, and whether their response was empty. */
  readonly #earlier = new Map<number, boolean>();

  /** Undefined: the command is new, or only its id is known. */
  get(id: number): Body | undefined {
    return this.#earlier.get(id) === true ? {} : this.#newest.get(id);
  }

  /** Whether the command has run. One that was refused may be forgotten, because it has changed nothing. */
  has(id: number): boolean {
    return this.#newest.has(id) || this.#earlier.has(id);
  }

  set(id: number, response: Body): void {
    this.#earlier.delete(id);
    this.#newest.set(id, response);
    const [oldest] = this.#newest;
    if (oldest === undefined || this.#newest.size <= responsesMax) return;

    const [droppedId, dropped] = oldest;
    this.#newest.delete(droppedId);
    if (dropped['error'] !== undefined) return;
    this.#earlier.set(droppedId, Object.keys(dropped).length === 0);
    const [forgottenId = droppedId] = this.#earlier.keys();
    if (this.#earlier.size > idsMax) this.#earlier.delete(forgottenId);
  }
}

/** For a repeated command of which only the id is known. It has the code with which clients report a lost response. */
export function lostResponse(): Body {
  const message = 'The tracker has carried out the request, but its response was lost with a connection.';
  const hint = 'Read the present state. Do not send the request again.';
  return { error: { ...toWire(trackerError('TRACKER_LOST', { address: '' })), message, hint } };
}
