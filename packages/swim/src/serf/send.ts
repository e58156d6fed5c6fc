import type { Address } from '@grp/core';
import { encodeMessage } from '@grp/memberlist-wire';
import type { SerfOutput } from '../protocol/effects.ts';
import { sendDatagram, spread } from '../dissemination/gossip.ts';
import { drop, emit, type SwimState } from '../protocol/state.ts';

// Serf's messages travel as user messages of memberlist.

/** Gossips a message. A newer one with the same key replaces an older one that is still queued. */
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

/** Counts a message that cannot be used. Returns false, so that a check can end with it. */
export function refuse(swim: SwimState, reason: string): false {
  drop(swim, `serf: ${reason}`);
  return false;
}
