// Remembers the responses to commands that change something, so that machine.ts can answer a retransmitted command
// without executing it twice.
//
// Only the latest responses are kept in full, but the ids of successful commands are kept for longer. For example, a
// client sets 20 topics, loses its connection before the first response, and retransmits all 20 commands. The last 16
// get their original responses and the first 4 get `lostResponse`, but none of them runs again.
import { toWire, trackerError } from '../errors.ts';
import type { Body } from '../ports.ts';

/** How many complete responses are kept. The number is small because each can take up to 8 KiB. */
const responsesMax = 16;
/**
 * How many ids of earlier commands are kept. This is the default of `requestsMax`, a client's limit on pending
 * requests.
 */
const idsMax = 256;

/** The responses to one session's recent commands, by request id. */
export class Responses {
  readonly #newest = new Map<number, Body>();
  /** The ids of successful commands that were evicted from `#newest`. The value is true if the response was empty. */
  readonly #earlier = new Map<number, boolean>();

  /** Returns the command's response, or undefined if the command is new or its response is no longer known. */
  get(id: number): Body | undefined {
    return this.#earlier.get(id) === true ? {} : this.#newest.get(id);
  }

  /** Whether the command is known to have run. */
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
    // A refused command has changed nothing, so it is safe to forget it and run it again.
    if (dropped['error'] !== undefined) return;
    this.#earlier.set(droppedId, Object.keys(dropped).length === 0);
    const [forgottenId = droppedId] = this.#earlier.keys();
    if (this.#earlier.size > idsMax) this.#earlier.delete(forgottenId);
  }
}

/**
 * Builds the response to a retransmitted command that has succeeded, but whose original response is no longer known. It
 * uses `TRACKER_LOST`, the code that clients also report when they lose a response with the connection.
 */
export function lostResponse(): Body {
  const message = 'The tracker has carried out the request, but its response was lost with a connection.';
  const hint = 'Read the present state. Do not send the request again.';
  return { error: { ...toWire(trackerError('TRACKER_LOST', { address: '' })), message, hint } };
}
