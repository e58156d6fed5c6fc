import type { Address, Millis } from '@grp/core';
import type { StreamMessage } from '@grp/memberlist-wire';
import { exchangeLists, pushPullRound } from '../dissemination/exchange.ts';
import { readMeta, type MemberFacts } from './members.ts';
import { refute } from './self.ts';
import { emit, nextTicket, type Rival, type SwimState } from '../protocol/state.ts';

// Ensures that only one running node has this name. Of two, the one that has been running for longer stays. Ages are
// compared instead of start times, because a host may restart with a wrong clock. The node asks the rival over TCP. If
// there is no response, it asks again and announces itself until the others accept it.

const askTimeoutMs = 1_000;
const retryMs = 1_000;
/** Ages that differ by less count as equal, because the response takes some time to arrive. */
const sameAgeMs = 1_000;
const ageMark = 0x61; // 'a'

/** Another member's list contains a member with this node's name. */
export function onOwnName(swim: SwimState, facts: MemberFacts): void {
  const { self, leaving } = swim;
  if (leaving) return;
  const { startedAt } = readMeta(facts.meta);
  if (startedAt === self.startedAt && facts.address === self.address) {
    if (swim.rival?.state !== 'asked') swim.rival = undefined; // the others know this node
    swim.deadlines.delete('guard');
    if (facts.incarnation > self.incarnation) refute(swim, facts.incarnation);
  } else if (facts.address === self.address) {
    // The entry is from an earlier start of this node, so its incarnation must be exceeded.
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

/** The end of an exchange. False: it was not the request to the rival. */
export function onRivalReply(swim: SwimState, ticket: number, outcome: StreamMessage | string): boolean {
  const rival = swim.rival;
  if (rival === undefined || rival.ticket !== ticket) return false;
  const isRunning = typeof outcome === 'object' && outcome.type === 'ack';
  if (isRunning && isOlder(swim, rival, outcome.payload)) {
    emit(swim, { type: 'conflict', address: rival.address });
    return true;
  }
  rival.ticket = undefined;
  if (!isRunning && rival.state === 'silent') return true;

  rival.state = isRunning ? 'younger' : 'silent';
  if (swim.leaving) return true; // a refutation would list a member as alive that has just left
  if (rival.incarnation >= swim.self.incarnation) refute(swim, rival.incarnation);
  // The rival may have taken this node for crashed. This list makes it ask again.
  if (isRunning) exchangeLists(swim, rival.address);
  else pushPullRound(swim);
  swim.deadlines.set('guard', swim.now + retryMs);
  return true;
}

/** Announces this node again, until the others accept it. A silent rival may only be busy, so it is asked again. */
export function announceAgain(swim: SwimState): void {
  if (swim.rival === undefined || swim.leaving) return;
  if (swim.rival.state === 'younger') {
    swim.rival = undefined; // if it is still running, it is asked again
    return;
  }
  swim.rival.ticket ??= askRival(swim, swim.rival.address);
  pushPullRound(swim);
  swim.deadlines.set('guard', swim.now + retryMs);
}

/** Returns the ticket of the request. */
function askRival(swim: SwimState, address: Address): number {
  const { self } = swim;
  const ticket = nextTicket(swim);
  const message: StreamMessage = { type: 'ping', sequence: ticket, node: self.name, source: undefined };
  emit(swim, { type: 'exchange', ticket, to: address, message, timeoutMs: askTimeoutMs });
  return ticket;
}

function isOlder(swim: SwimState, { isOlderByClock }: Rival, payload: Uint8Array): boolean {
  const ageMs = readAge(payload);
  if (ageMs === undefined || Math.abs(ageMs - ageOf(swim)) < sameAgeMs) return isOlderByClock;
  return ageMs > ageOf(swim);
}

function isOlderByClock(swim: SwimState, startedAt: number | undefined, address: Address): boolean {
  const { self } = swim;
  const own = self.startedAt ?? 0;
  const theirs = startedAt ?? 0;
  return theirs < own || (theirs === own && address < self.address);
}

function ageOf({ now, startedAt }: SwimState): Millis {
  return now - startedAt;
}

/** The payload of the response to a ping over TCP: how long this node has been running. */
export function agePayload(swim: SwimState): Uint8Array {
  const payload = new Uint8Array(9);
  payload[0] = ageMark;
  new DataView(payload.buffer).setFloat64(1, ageOf(swim));
  return payload;
}

/** Undefined for the response of a Serf agent or an earlier version, which does not contain the age. */
export function readAge(payload: Uint8Array): Millis | undefined {
  if (payload[0] !== ageMark || payload.length !== 9) return undefined;
  const ageMs = new DataView(payload.buffer, payload.byteOffset, payload.length).getFloat64(1);
  return Number.isFinite(ageMs) && ageMs >= 0 ? ageMs : undefined;
}
