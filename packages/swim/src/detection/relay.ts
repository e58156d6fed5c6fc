// This node's part as a relay in another member's indirect probe (SWIM §4.1).
//
// A member whose ping got no ack sends an `indirect-ping` to a few relays. Each relay pings the target under its own
// sequence number, and forwards the ack under the requester's. If the target does not respond in time, the relay sends
// a nack, which shows the requester that its own network is working (Lifeguard §IV-A).
import { invariant, type Address } from '@grp/core';
import { encodeMessage, type Message } from '@grp/memberlist-wire';
import { sendDatagram } from '../dissemination/gossip.ts';
import { encodePing, newSequence, probeTimeoutMs } from './ping.ts';
import { drop, type SwimState } from '../protocol/state.ts';

/** This node relays at most this many probes concurrently. */
const relaysMax = 1_024;

/**
 * Pings a target on behalf of the member at `from`, provided that this node lists the target at the requested address.
 */
export function onIndirectPing(
  swim: SwimState,
  request: Extract<Message, { type: 'indirect-ping' }>,
  from: Address,
): void {
  const { list, deadlines, now } = swim;
  const target = list.get(request.node);
  const known = target !== undefined && target.address === request.target;
  if (!known || swim.probing.relayed.size >= relaysMax) {
    if (request.nack) sendNack(swim, from, request.sequence);
    drop(swim, known ? 'relay-limit' : 'unknown-target');
    return;
  }
  const sequence = newSequence(swim);
  swim.probing.relayed.set(sequence, { requester: from, sequence: request.sequence, target: target.address });
  sendDatagram(swim, target.address, [encodePing(swim, sequence, target)], { piggyback: false });
  // A nack is sent only if the requester asked for one and the target does not respond in time.
  deadlines.set(`${request.nack ? 'relay' : 'relay-end'}:${sequence}`, now + probeTimeoutMs(swim, target));
}

/** Forwards the target's ack to the requester. Returns false if the ack does not belong to a relayed probe. */
export function onRelayedAck(swim: SwimState, sequence: number, from: Address): boolean {
  const relayed = swim.probing.relayed.get(sequence);
  if (relayed === undefined) return false;
  const { list } = swim;
  const member = list.at(from);
  const target = list.at(relayed.target);
  // Drop an ack from a different member. An unknown source is taken to be another address of the target.
  if (from !== relayed.target && member !== undefined && member !== target) {
    drop(swim, 'source');
    return true;
  }
  if (member === undefined && target !== undefined) list.learnAddress(target, from);
  swim.probing.relayed.delete(sequence);
  swim.deadlines.delete(`relay:${sequence}`);
  swim.deadlines.delete(`relay-end:${sequence}`);
  const ack = encodeMessage({ type: 'ack', sequence: relayed.sequence, payload: new Uint8Array(0) });
  sendDatagram(swim, relayed.requester, [ack], { piggyback: false });
  return true;
}

/** The target has not responded in time, so the requester gets a nack. */
export function expireRelay(swim: SwimState, sequence: number): void {
  const relayed = swim.probing.relayed.get(sequence);
  invariant(relayed !== undefined, 'the deadline of a relayed probe ends with it');
  sendNack(swim, relayed.requester, relayed.sequence);
  // A late ack is still worth forwarding, so the entry stays for one more interval.
  swim.deadlines.set(`relay-end:${sequence}`, swim.now + swim.config.probeIntervalMs);
}

/** Forgets a relayed probe. An ack that arrives after this is no longer forwarded. */
export function endRelay(swim: SwimState, sequence: number): void {
  swim.probing.relayed.delete(sequence);
}

function sendNack(swim: SwimState, to: Address, sequence: number): void {
  sendDatagram(swim, to, [encodeMessage({ type: 'nack', sequence })], { piggyback: false });
}
