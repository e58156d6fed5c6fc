// Decides whether a message may be retransmitted. A timeout alone is not enough on a slow network: at 1 Mbit/s, a
// message of 400 KB takes three seconds, so a retransmission every second would make the link's queue grow for ever.
//
// The code that retransmits therefore consults the links (`MemberState.lines`) through this file:
// - `isUnderWay` and `transmitOnce` avoid sending a message while a copy is still in flight to the same peer.
// - `seemsLost` also waits while the response may be queued behind other data that is arriving from the peer. The
//   timers for DATA, SUBMIT and FETCH use it.
//
// Short, frequent messages such as PROPOSE and FINAL are repeated without these checks. If the links do not track their
// messages, the timers alone decide.
import type { Address, Millis } from '@grp/core';
import type { Message } from './messages.ts';
import { transmit, type MemberState, type Wait } from './state.ts';

/** Recognizes the copies of one message. */
type IsCopy = (message: Message) => boolean;

/** A partly received message is considered stalled if no byte has arrived for this many times `resendMs`. */
const stalledPeriods = 4;

/**
 * Whether a matching message is in flight to this peer, or is about to be sent by the machine's current step. Returns
 * false if the links do not track their messages.
 */
export function isUnderWay({ lines, effects }: MemberState, peer: Address, isCopy: IsCopy): boolean {
  if (lines === undefined) return false;
  const isNew = effects.some((each) => each.type === 'transmit' && isCopy(each.message) && each.to.includes(peer));
  return isNew || lines.underWay(peer).some(isCopy);
}

/** Matches messages by kind and view. Use it for kinds such as READY, whose messages in one view are all the same. */
export function isLike(message: Message): IsCopy {
  return ({ type, view }) => type === message.type && view === message.view;
}

/** Sends the message to those of the peers to which no copy is in flight. */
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
 * Call this when a response is overdue. Returns true if the message or its response seems lost, so that the caller
 * should retransmit. Otherwise the caller should check again later, for example after `recheckMs`.
 *
 * Two checks in a row must find nothing in flight, because the message may have arrived just before the first check.
 * The function updates `wait` to remember what it has seen.
 */
export function seemsLost(state: MemberState, peer: Address, wait: Wait, isCopy: IsCopy): boolean {
  if (state.lines === undefined) return true;

  const isQuiet = !isUnderWay(state, peer, isCopy) && !mayBeQueued(state, peer, wait);
  const isLost = isQuiet && wait.wasQuiet === true;
  wait.wasQuiet = isQuiet && !isLost;
  return isLost;
}

/** The delay between two calls of `seemsLost`. It leaves time for a delayed acknowledgement to arrive. */
export function recheckMs({ config }: MemberState): Millis {
  return config.resendMs / 4;
}

/**
 * Whether the response may be queued behind a message that is still arriving from the peer. Records the progress in
 * `wait`. Returns false once the transfer has stalled, or once more has arrived than could have been ahead of the
 * response, which is one send window plus one message.
 */
function mayBeQueued({ lines, now, config }: MemberState, peer: Address, wait: Wait): boolean {
  const bytes = lines?.arrivedBytes(peer);
  if (bytes === undefined) return false;

  const { firstBytes = bytes, lastBytes } = wait.arrival ?? {};
  if (wait.arrival === undefined || bytes !== lastBytes) wait.arrival = { firstBytes, lastBytes: bytes, at: now };
  const isMoving = now - wait.arrival.at < stalledPeriods * config.resendMs;
  return isMoving && bytes - firstBytes <= config.windowBytesMax + config.payloadBytesMax;
}
