// Links as a deterministic machine, for a simulator that drives the protocol itself. Applications use `createLinks`.
import type { Address, Machine, Millis, Random, Wake } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';
import { linkConfig, type LinkSettings } from './config.ts';
import { Engine, type LinkStats } from './engine.ts';
import type { LinkListeners, Trouble } from './event-queue.ts';

/**
 * The inputs of a `LinkMachine`:
 * - `datagram`: A datagram has arrived.
 * - `send`: The user sends a message.
 * - `forget`: The user drops all state for a peer.
 * - `refused`: The transport has reported that nothing is listening on the peer's port.
 */
export type LinkInput =
  | { readonly type: 'datagram'; readonly from: Address; readonly payload: Uint8Array }
  | { readonly type: 'send'; readonly to: Address; readonly message: Uint8Array }
  | { readonly type: 'forget'; readonly peer: Address }
  | { readonly type: 'refused'; readonly peer: Address };

/**
 * The effects of a `LinkMachine`:
 * - `transmit`: Send this datagram.
 * - `deliver`: A message has arrived.
 * - `refuse`: The message of a `send` was not queued. If the queue was full, `writable` follows when it has room.
 * - `reset`: The session with the peer has ended, and messages may have been lost.
 * - `trouble`: The peer may have failed.
 */
export type LinkEffect =
  | { readonly type: 'transmit'; readonly to: Address; readonly payload: Uint8Array }
  | { readonly type: 'deliver'; readonly from: Address; readonly message: Uint8Array }
  | { readonly type: 'refuse'; readonly to: Address; readonly message: Uint8Array }
  | { readonly type: 'reset'; readonly peer: Address }
  | { readonly type: 'writable'; readonly peer: Address }
  | { readonly type: 'trouble'; readonly peer: Address; readonly reason: Trouble };

/** Options of `LinkMachine`. */
export interface LinkMachineOptions {
  readonly random: Random;
  /** The size of the largest datagram that the transport accepts. It must be at least 64 bytes. */
  readonly datagramBytes: number;
  /** This node's advertised address. It is required with the setting `announcesAddress`. */
  readonly self?: Address;
  readonly config?: Partial<LinkSettings>;
}

/**
 * All links of one node, as a state machine without I/O. Pass inputs to `step`, carry out the effects that it returns,
 * and pass a `wake` input at `nextDeadline`. The effects, including the bytes to transmit, are valid until the next
 * step. `createLinks` runs the same protocol, but avoids allocating an input or effect for each datagram.
 */
export class LinkMachine implements Machine<LinkInput, LinkEffect> {
  readonly #engine: Engine;
  #effects: LinkEffect[] = [];
  readonly #listeners: LinkListeners = {
    deliver: (from, message) => void this.#effects.push({ type: 'deliver', from, message }),
    reset: (peer) => void this.#effects.push({ type: 'reset', peer }),
    writable: (peer) => void this.#effects.push({ type: 'writable', peer }),
    trouble: (peer, reason) => void this.#effects.push({ type: 'trouble', peer, reason }),
  };

  /** @throws GrpError CONFIG_INVALID */
  constructor({ random, datagramBytes, self, config }: LinkMachineOptions) {
    const settings = linkConfig.resolve(config);
    if (settings.announcesAddress) checkValue('new LinkMachine', 'self', self, is.string);
    this.#engine = new Engine({
      settings,
      self,
      datagramBytes,
      random,
      transmit: (to, packet) => void this.#effects.push({ type: 'transmit', to, payload: packet.slice() }),
    });
  }

  step(inputs: readonly (LinkInput | Wake)[], now: Millis): readonly LinkEffect[] {
    this.#effects = [];
    for (const input of inputs) {
      this.#take(input, now);
      this.#engine.events.drain(this.#listeners, rethrow);
    }
    this.#engine.flush(now);
    return this.#effects;
  }

  nextDeadline(): Millis | undefined {
    return this.#engine.nextDeadline();
  }

  stats(): LinkStats {
    return this.#engine.stats();
  }

  #take(input: LinkInput | Wake, now: Millis): void {
    const engine = this.#engine;
    if (input.type === 'datagram') engine.receive(input.from, input.payload, now);
    else if (input.type === 'forget') engine.forget(input.peer);
    else if (input.type === 'refused') engine.refused(input.peer, now);
    else if (input.type === 'wake') engine.wake(now);
    else if (!engine.send(input.to, input.message, { now: () => now })) {
      const { to, message } = input;
      this.#effects.push({ type: 'refuse', to, message });
    }
  }
}

function rethrow(cause: unknown): never {
  throw cause;
}
