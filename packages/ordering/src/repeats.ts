import type { Address, Millis } from '@grp/core';
import type { Message } from './messages.ts';
import { transmit, type MemberState, type Wait } from './state.ts';

// When a message may be sent again.
//
// Invariant: the queue of a link never has two copies of a round, and no timer repeats a round while its response can
// be behind another message that is still arriving.
//
// Example: at 1 Mbit/s, a round of 400 KB needs three seconds. With a copy after each second, the queue would grow for ever.

/** Recognizes the copies of one message. */
type IsCopy = (message: Message) => boolean;

/** After so many times `resendMs` without a byte, a message no longer counts as arriving. */
const stalledPeriods = 4;

/** Whether the link to this peer still has such a message, or gets one from this step. False if the links do not tell. */
export function isUnderWay({ lines, effects }: MemberState, peer: Address, isCopy: IsCopy): boolean {
  if (lines === undefined) return false;
  const isNew = effects.some((each) => each.type === 'transmit' && isCopy(each.message) && each.to.includes(peer));
  return isNew || lines.underWay(peer).some(isCopy);
}

/** For kinds of which a view has only one message. */
export function isLike(message: Message): IsCopy {
  return ({ type, view }) => type === message.type && view === message.view;
}

/** Sends the message to the peers that have no copy under way. */
export function transmitOnce(
  state: MemberState,
  to: readonly Address[],
  message: Message,
  isCopy: IsCopy = isLike(message),
): void {
  const without = to.filter((peer) => !isUnderWay(state, peer, isCopy));
  transmit(state, without, message);
}

/**
 * A response is overdue. Whether the peer seems to have dropped the message. If not, ask again after `recheckMs`. It takes
 * two quiet checks in a row, because the message may have arrived just before the first.
 */
export function seemsLost(state: MemberState, peer: Address, wait: Wait, isCopy: IsCopy): boolean {
  if (state.lines === undefined) return true;

  const isQuiet = !isUnderWay(state, peer, isCopy) && !mayBeQueued(state, peer, wait);
  const isLost = isQuiet && wait.wasQuiet === true;
  wait.wasQuiet = isQuiet && !isLost;
  return isLost;
}

/** Long enough for a delayed ack. */
export function recheckMs({ config }: MemberState): Millis {
  return config.resendMs / 4;
}

/** Whether the response can be behind other messages of the peer. At most one window of them is ahead of it. */
function mayBeQueued({ lines, now, config }: MemberState, peer: Address, wait: Wait): boolean {
  const bytes = lines?.arrivedBytes(peer);
  if (bytes === undefined) return false;

  const { firstBytes = bytes, lastBytes } = wait.arrival ?? {};
  if (wait.arrival === undefined || bytes !== lastBytes) wait.arrival = { firstBytes, lastBytes: bytes, at: now };
  const isMoving = now - wait.arrival.at < stalledPeriods * config.resendMs;
  return isMoving && bytes - firstBytes <= config.windowBytesMax + config.payloadBytesMax;
}
