import { fnv1a } from '@grp/core/internal';

/** Red, green and blue, 0 … 255 each. */
export type Colour = readonly [red: number, green: number, blue: number];

const stateBytes = 3;

/**
 * The demo application of group communication. Its state is a colour, which every delivered message changes in a way
 * that depends on the order. Workers that have delivered the same messages in the same order therefore show the same
 * colour, and a broken guarantee is visible as a difference. The idea comes from the exercise "Groupy" of the KTH
 * course ID2201.
 */
export class Worker {
  #colour: Colour = [0, 0, 0];

  get colour(): Colour {
    return this.#colour;
  }

  /** The colour as `#rrggbb`. */
  get hex(): string {
    return `#${this.#colour.map((channel) => channel.toString(16).padStart(2, '0')).join('')}`;
  }

  /** Applies a delivered message to the colour. */
  deliver(payload: Uint8Array): void {
    this.#colour = nextColour(this.#colour, changeOf(payload));
  }

  /** Returns the state for new members. */
  capture(): Uint8Array {
    return Uint8Array.from(this.#colour);
  }

  /** Replaces the state with a result of `capture`. Returns false, and changes nothing, if the bytes are invalid. */
  restore(state: Uint8Array): boolean {
    const [red, green, blue] = state;
    if (red === undefined || green === undefined || blue === undefined || state.length !== stateBytes) return false;
    this.#colour = [red, green, blue];
    return true;
  }
}

/**
 * Rotates the channels by one place, and adds `change` to the last one. The rotation makes the order of changes matter.
 */
export function nextColour([red, green, blue]: Colour, change: number): Colour {
  return [green, blue, (red + change) & 0xff];
}

/** Reduces a message to one byte, by folding its FNV-1a hash. */
function changeOf(payload: Uint8Array): number {
  const hash = fnv1a(payload);
  return (hash ^ (hash >>> 8) ^ (hash >>> 16) ^ (hash >>> 24)) & 0xff;
}
