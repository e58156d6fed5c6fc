import { invariant, type Address } from '@grp/core';
import { encodeMessage, type Message } from '@grp/memberlist-wire';
import { sendDatagram } from '../dissemination/gossip.ts';
import { encodePing, newSequence, probeTimeoutMs } from './ping.ts';
import { drop, type SwimState } from '../protocol/state.ts';

// Probes on behalf of other members: this node pings their target, and sends them its ack or a nack. SWIM §4.1,
// Lifeguard §IV-A.

const relaysMax = 1_024;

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

/** False: the ack does not belong to a relayed probe. */
export function onRelayedAck(swim: SwimState, sequence: number, from: Address): boolean {
  const relayed = swim.probing.relayed.get(sequence);
  if (relayed === undefined) return false;
  const { list } = swim;
  const member = list.at(from);
  const target = list.at(relayed.target);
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

/** The time in which a late ack is still forwarded has passed. */
export function endRelay(swim: SwimState, sequence: number): void {
  swim.probing.relayed.delete(sequence);
}

function sendNack(swim: SwimState, to: Address, sequence: number): void {
  sendDatagram(swim, to, [encodeMessage({ type: 'nack', sequence })], { piggyback: false });
}
