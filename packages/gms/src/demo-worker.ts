import { fnv1a } from '@grp/core/wire';

/** Red, green and blue, 0 … 255 each. */
export type Colour = readonly [red: number, green: number, blue: number];

const stateBytes = 3;

/**
 * The demo application of group communication: a colour that every message changes. Messages in another order give
 * another colour. So workers with the same colour have delivered the same messages in the same order (KTH ID2201,
 * "Groupy").
 */
export class Worker {
  #colour: Colour = [0, 0, 0];

  get colour(): Colour {
    return this.#colour;
  }

  /** `#rrggbb`. */
  get hex(): string {
    return `#${this.#colour.map((channel) => channel.toString(16).padStart(2, '0')).join('')}`;
  }

  /** Changes the colour with a message. */
  deliver(payload: Uint8Array): void {
    this.#colour = nextColour(this.#colour, changeOf(payload));
  }

  /** Returns the state for new members. */
  capture(): Uint8Array {
    return Uint8Array.from(this.#colour);
  }

  /** Replaces the state. False: the bytes are no valid state, and nothing has changed. */
  restore(state: Uint8Array): boolean {
    const [red, green, blue] = state;
    if (red === undefined || green === undefined || blue === undefined || state.length !== stateBytes) return false;
    this.#colour = [red, green, blue];
    return true;
  }
}

/** Moves each channel by one place, and adds `change` to the last one. */
export function nextColour([red, green, blue]: Colour, change: number): Colour {
  return [green, blue, (red + change) & 0xff];
}

/** The change by a message: one byte that depends on all of its bytes (FNV-1a, folded). */
function changeOf(payload: Uint8Array): number {
  const hash = fnv1a(payload);
  return (hash ^ (hash >>> 8) ^ (hash >>> 16) ^ (hash >>> 24)) & 0xff;
}
