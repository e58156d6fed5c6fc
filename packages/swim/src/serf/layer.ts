// The entry point of the Serf layer. HashiCorp's Serf adds join and leave intents (intents.ts), user events
// (events.ts), queries (queries.ts) and key management (keys.ts) to the membership protocol, memberlist. This layer
// does the same, so that Serf agents from 0.9.4 to 0.10.x accept this node as one of them.
//
// Serf's data travels in memberlist's user messages, and in the "user state" of a push-pull (an exchange of whole
// member lists). Invalid data from a peer is dropped and counted, and never causes an exception.
import type { Address } from '@grp/core';
import { decodeSerf, encodeSerf, isMalformed, type NodeState, type SerfMessage } from '@grp/memberlist-wire';
import type { SwimState } from '../protocol/state.ts';
import { eventState, mergeEvents, receiveEvent } from './events.ts';
import { intentState, mergeIntents, mergePrunes, receiveIntent } from './intents.ts';
import { keyQueries, type KeyAction } from './keys.ts';
import { isLamportTime } from './lamport.ts';
import { responseBytesMax } from './limits.ts';
import { askQuery, internalPrefix, receiveQuery, takeResponse } from './queries.ts';
import { refuse, sendTo } from './send.ts';

type Relay = Extract<SerfMessage, { type: 'relay' }>;

/** Decodes the body of a memberlist user message, and dispatches the Serf message in it. */
export function receiveSerf(swim: SwimState, body: Uint8Array, from: Address): void {
  const message = decodeSerf(body);
  if (isMalformed(message)) {
    refuse(swim, `serf-${message.malformed}`);
    return;
  }
  if (message.type === 'leave' || message.type === 'join') return receiveIntent(swim, message, body);
  if (message.type === 'user-event') return receiveEvent(swim, message, body);
  if (message.type === 'query') return receiveQuery(swim, message, body, from);
  if (message.type === 'query-response') return takeResponse(swim, message);
  if (message.type === 'relay') return onRelay(swim, message);
  refuse(swim, 'serf-out-of-place'); // the other types are valid only inside a query, a response or a push-pull
}

/** Encodes the user state that this node sends in a push-pull. */
export function localSerfState(swim: SwimState): Uint8Array {
  const queryTime = swim.queries.clock.time;
  return encodeSerf({ type: 'push-pull', ...intentState(swim), ...eventState(swim), queryTime });
}

/**
 * Merges the user state of a peer's push-pull. The peer's member list must have been merged first.
 * @param isFirstJoin this node is new to the cluster, so earlier user events are not delivered
 * @param gone the members that the peer lists as left: see `mergePrunes`
 */
export function mergeSerfState(
  swim: SwimState,
  state: Uint8Array,
  isFirstJoin: boolean,
  gone: readonly NodeState[] = [],
): void {
  const message = decodeSerf(state);
  if (isMalformed(message) || message.type !== 'push-pull') {
    refuse(swim, isMalformed(message) ? `serf-${message.malformed}` : 'serf-out-of-place');
    return;
  }
  const { queryTime } = message;
  if (isLamportTime(queryTime) && queryTime > 0) swim.queries.clock.witness(queryTime - 1);
  mergeIntents(swim, message);
  mergePrunes(swim, message, gone);
  mergeEvents(swim, message, isFirstJoin);
}

/** Asks all members, including this node, to execute a key action. The output `key-report` or `refused` follows. */
export function manageKeys(
  swim: SwimState,
  ticket: number,
  action: KeyAction,
  key: Uint8Array = new Uint8Array(),
): void {
  const payload = encodeSerf({ type: 'key-request', key });
  const name = internalPrefix + keyQueries[action];
  askQuery(swim, ticket, name, { payload }, 'keys');
}

/**
 * Forwards a query response on behalf of another member. Only responses are forwarded, and only to members, so that a
 * peer cannot use this node to send arbitrary data to arbitrary addresses.
 */
function onRelay(swim: SwimState, { to, body }: Relay): void {
  const message = decodeSerf(body);
  if (isMalformed(message) || message.type !== 'query-response' || body.length > responseBytesMax) {
    refuse(swim, 'relay-content');
  } else if (to === swim.self.address) takeResponse(swim, message);
  else if (swim.list.at(to) !== undefined) sendTo(swim, to, body.slice());
  else refuse(swim, 'relay-target');
}
