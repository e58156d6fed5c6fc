/**
 * The state machines and messages of a group, for your own drivers and simulators. Applications use `@grp/gms`.
 *
 * @module
 */
import { fnv1a } from '@grp/core/wire';
import { decode, type GroupMessage } from './messages.ts';

// For recorders of a group's messages, and the demo application of the role `gms`. Applications use `createGroup`.

/** A description of a message, for people and for recordings. */
export interface MessageDescription {
  /** The type: `request`, `ordered`, `ack`, `stable`, `propose`, `install`, … */
  readonly kind: string;
  /** The kind with its numbers: `ordered 7`, `ordered 8-11`, `install view 3`. */
  readonly label: string;
}

/** Describes a frame between members. Undefined: not a valid one. Never throws. */
export function describeMessage(bytes: Uint8Array): MessageDescription | undefined {
  const message = decode(bytes);
  return message === undefined ? undefined : { kind: message.kind, label: labelOf(message) };
}

function labelOf(message: GroupMessage): string {
  switch (message.kind) {
    case 'request':
    case 'ordered':
      return `${message.kind} ${range(message.first, message.count)}`;
    case 'ack':
    case 'need':
      return `${message.kind} ${message.received}`;
    case 'stable':
      return `stable ${message.stable}`;
    case 'propose':
      return `propose view ${message.current.epoch + 1}`;
    case 'sync':
    case 'install':
      return `${message.kind} view ${message.proposal.epoch}`;
    default:
      return message.kind;
  }
}

function range(first: number, count: number): string {
  return count === 1 ? String(first) : `${first}-${first + count - 1}`;
}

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
