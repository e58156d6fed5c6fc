// Helpers with which the Serf layer sends its messages, wrapped in memberlist's user messages, and reports its results.
import type { Address } from '@grp/core';
import { encodeMessage } from '@grp/memberlist-wire';
import type { SerfOutput } from '../protocol/effects.ts';
import { sendDatagram, spread } from '../dissemination/gossip.ts';
import { drop, emit, type SwimState } from '../protocol/state.ts';

/**
 * Gossips a message, which replaces any queued message with the same key. In a small cluster, an `urgent` message is
 * also sent directly to all members. By default, messages that this node's application causes are urgent.
 */
export function broadcast(swim: SwimState, body: Uint8Array, key: string, urgent = swim.isOriginating): void {
  spread(swim, `serf:${key}`, encodeMessage({ type: 'user', body }), { urgent });
}

/** Sends one message in a datagram, which may be lost. */
export function sendTo(swim: SwimState, address: Address, body: Uint8Array): void {
  sendDatagram(swim, address, [encodeMessage({ type: 'user', body })], { piggyback: false });
}

export function output(swim: SwimState, result: SerfOutput): void {
  emit(swim, { type: 'output', output: result });
}

/** Counts a message as dropped. Returns false, so that a failed check can end with `return refuse(…)`. */
export function refuse(swim: SwimState, reason: string): false {
  drop(swim, `serf: ${reason}`);
  return false;
}
