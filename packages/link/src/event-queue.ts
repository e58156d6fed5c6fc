// Buffers the events that the engine (engine.ts) produces for the user. Listeners are called only after the engine has
// finished its work, so they can safely call back into it, for example to send a response.
import type { Address } from '@grp/core';

/** Why a peer may have failed: nothing is listening on its port (`refused`), or it does not respond (`silent`). */
export type Trouble = 'refused' | 'silent';

/** The callbacks that receive the events. `Links` in links.ts describes what the events mean. */
export interface LinkListeners {
  readonly deliver: (from: Address, message: Uint8Array) => void;
  readonly reset: (peer: Address) => void;
  readonly writable: (peer: Address) => void;
  readonly trouble: (peer: Address, reason: Trouble) => void;
}

type Kind = 'deliver' | 'reset' | 'writable' | Trouble;
const noBytes = new Uint8Array(0);

/**
 * The events that the listeners have not received yet, in order. They are stored in three parallel arrays, so that
 * queueing a message does not allocate an object.
 */
export class EventQueue {
  #kinds: Kind[] = [];
  #peers: Address[] = [];
  #messages: Uint8Array[] = [];
  #isDraining = false;
  count = 0;

  add(kind: Kind, peer: Address, message: Uint8Array = noBytes): void {
    const index = this.count++;
    this.#kinds[index] = kind;
    this.#peers[index] = peer;
    this.#messages[index] = message;
  }

  /**
   * Passes all events to the listeners, including events that the listeners themselves cause. If a listener throws, the
   * error goes to `onListenerError`, and the remaining events are still delivered.
   */
  drain(listeners: LinkListeners, onListenerError: (cause: unknown) => void): void {
    if (this.#isDraining || this.count === 0) return;
    this.#isDraining = true;
    for (let index = 0; index < this.count; index++) {
      const kind = this.#kinds[index] as Kind;
      const peer = this.#peers[index] as Address;
      try {
        if (kind === 'deliver') listeners.deliver(peer, this.#messages[index] as Uint8Array);
        else if (kind === 'reset' || kind === 'writable') listeners[kind](peer);
        else listeners.trouble(peer, kind);
      } catch (cause) {
        onListenerError(cause);
      }
    }
    // Free the arrays if they have grown large. Otherwise reuse them, but let the messages be garbage collected.
    if (this.count > 1_024) [this.#kinds, this.#peers, this.#messages] = [[], [], []];
    else for (let index = 0; index < this.count; index++) this.#messages[index] = noBytes;
    this.count = 0;
    this.#isDraining = false;
  }
}
