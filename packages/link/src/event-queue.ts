import type { Address } from '@grp/core';

/** Why a peer may have failed: its port was refused, or it does not respond. */
export type Trouble = 'refused' | 'silent';

/** The events of a link for its user. */
export interface LinkListeners {
  readonly deliver: (from: Address, message: Uint8Array) => void;
  readonly reset: (peer: Address) => void;
  readonly writable: (peer: Address) => void;
  readonly trouble: (peer: Address, reason: Trouble) => void;
}

type Kind = 'deliver' | 'reset' | 'writable' | Trouble;
const noBytes = new Uint8Array(0);

/**
 * Events of a step that the listeners have not received yet, in order. They are kept in columns instead of objects, so
 * that a message needs no allocation.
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
   * Passes all events to the listeners, including events that are added meanwhile. A listener that throws does not stop
   * the others.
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
    // Frees the columns only if they were large. Otherwise the next turn reuses them.
    if (this.count > 1_024) [this.#kinds, this.#peers, this.#messages] = [[], [], []];
    else for (let index = 0; index < this.count; index++) this.#messages[index] = noBytes;
    this.count = 0;
    this.#isDraining = false;
  }
}
