// Ensures that only one running node uses this node's name (docs/adr/0004-an-id-for-each-start.md).
//
// When this node hears that its name is alive at another address, it pings that "rival" over TCP. The ack contains the
// rival's age, which is how long it has been running. Ages are compared instead of start times, because a host may
// restart with a wrong clock. There are three outcomes:
// - The rival is older. This node emits `conflict`, and its host stops it.
// - The rival is younger. This node sends it the member list, so that the rival runs the same check and stops.
// - The rival is silent, probably because it is a crashed predecessor of this node. Every second, this node pings the
//   rival again and announces itself, until the others list the name at this node's address.
import type { Address, Millis } from '@grp/core';
import type { StreamMessage } from '@grp/memberlist-wire';
import { exchangeLists, pushPullRound } from '../dissemination/exchange.ts';
import { readMeta, type MemberFacts } from './members.ts';
import { refute } from './self.ts';
import { emit, nextTicket, type Rival, type SwimState } from '../protocol/state.ts';

const askTimeoutMs = 1_000;
const retryMs = 1_000;
/** Ages that differ by less than this are treated as equal, because the ack takes some time to arrive. */
const sameAgeMs = 1_000;
/** The first byte of an ack payload that contains an age. */
const ageMark = 0x61; // 'a'

/** Handles a peer's claim that a member with this node's name is alive. */
export function onOwnName(swim: SwimState, facts: MemberFacts): void {
  const { self, leaving } = swim;
  if (leaving) return;
  const { startedAt } = readMeta(facts.meta);
  if (startedAt === self.startedAt && facts.address === self.address) {
    // The claim is about this very process, so the others have accepted it. Forget the rival, unless the first ping to
    // it is still in flight.
    if (swim.rival?.state !== 'asked') swim.rival = undefined;
    swim.deadlines.delete('guard');
    if (facts.incarnation > self.incarnation) refute(swim, facts.incarnation);
  } else if (facts.address === self.address) {
    // The claim is about an earlier process at this address. Override it with a higher incarnation.
    if (facts.incarnation >= self.incarnation) refute(swim, facts.incarnation);
  } else if (swim.rival === undefined) {
    const { address, incarnation } = facts;
    const ticket = askRival(swim, address);
    swim.rival = {
      address,
      incarnation,
      isOlderByClock: isOlderByClock(swim, startedAt, address),
      state: 'asked',
      ticket,
    };
  } else if (swim.rival.state !== 'asked' && facts.incarnation >= self.incarnation) {
    refute(swim, facts.incarnation);
  }
}

/** Handles the outcome of the ping to the rival. Returns false if the ticket belongs to a different TCP exchange. */
export function onRivalReply(swim: SwimState, ticket: number, outcome: StreamMessage | string): boolean {
  const rival = swim.rival;
  if (rival === undefined || rival.ticket !== ticket) return false;
  const isRunning = typeof outcome === 'object' && outcome.type === 'ack';
  if (isRunning && isRivalOlder(swim, rival, outcome.payload)) {
    emit(swim, { type: 'conflict', address: rival.address });
    return true;
  }
  rival.ticket = undefined;
  if (!isRunning && rival.state === 'silent') return true;

  rival.state = isRunning ? 'younger' : 'silent';
  if (swim.leaving) return true; // a refutation would undo this node's leave
  if (rival.incarnation >= swim.self.incarnation) refute(swim, rival.incarnation);
  // A running rival may have concluded that this node has crashed. Receiving this node's list makes it ask again.
  if (isRunning) exchangeLists(swim, rival.address);
  else pushPullRound(swim);
  swim.deadlines.set('guard', swim.now + retryMs);
  return true;
}

/**
 * Runs at the `guard` deadline. While the rival is silent, announces this node again by exchanging lists with a random
 * member, and pings the rival again in case it was only busy.
 */
export function announceAgain(swim: SwimState): void {
  if (swim.rival === undefined || swim.leaving) return;
  if (swim.rival.state === 'younger') {
    swim.rival = undefined; // if it has not stopped, the next claim about it starts a new check
    return;
  }
  swim.rival.ticket ??= askRival(swim, swim.rival.address);
  pushPullRound(swim);
  swim.deadlines.set('guard', swim.now + retryMs);
}

/** Pings the rival over TCP, and returns the ticket of that exchange. */
function askRival(swim: SwimState, address: Address): number {
  const { self } = swim;
  const ticket = nextTicket(swim);
  const message: StreamMessage = { type: 'ping', sequence: ticket, node: self.name, source: undefined };
  emit(swim, { type: 'exchange', ticket, to: address, message, timeoutMs: askTimeoutMs });
  return ticket;
}

/** Decides by the age in the rival's ack. If that is missing or too close to call, the start times decide. */
function isRivalOlder(swim: SwimState, { isOlderByClock }: Rival, payload: Uint8Array): boolean {
  const ageMs = readAge(payload);
  if (ageMs === undefined || Math.abs(ageMs - ageOf(swim)) < sameAgeMs) return isOlderByClock;
  return ageMs > ageOf(swim);
}

/**
 * Whether the rival has the earlier start time. A Serf agent has no start time, and is treated as older. The lower
 * address wins a tie.
 */
function isOlderByClock(swim: SwimState, startedAt: number | undefined, address: Address): boolean {
  const { self } = swim;
  const own = self.startedAt ?? 0;
  const theirs = startedAt ?? 0;
  return theirs < own || (theirs === own && address < self.address);
}

function ageOf({ now, startedAt }: SwimState): Millis {
  return now - startedAt;
}

/** Encodes how long this node has been running, as the payload of its ack to a ping over TCP. */
export function agePayload(swim: SwimState): Uint8Array {
  const payload = new Uint8Array(9);
  payload[0] = ageMark;
  new DataView(payload.buffer).setFloat64(1, ageOf(swim));
  return payload;
}

/** Decodes an `agePayload`. Returns undefined for the acks of Serf agents, which contain no age. */
export function readAge(payload: Uint8Array): Millis | undefined {
  if (payload[0] !== ageMark || payload.length !== 9) return undefined;
  const ageMs = new DataView(payload.buffer, payload.byteOffset, payload.length).getFloat64(1);
  return Number.isFinite(ageMs) && ageMs >= 0 ? ageMs : undefined;
}
