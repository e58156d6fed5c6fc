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

// What a Serf agent does above memberlist: intents, user events, queries and key management. Agents of 0.9.4 to 0.10.x
// take this node for one of their own. Whatever peers send is handled or counted, never thrown.

type Relay = Extract<SerfMessage, { type: 'relay' }>;

/** The body of a user message of memberlist, by gossip or straight from `from`. */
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
  refuse(swim, 'serf-out-of-place'); // belongs into a response or a push-pull
}

/** The user state of this node's side of a push-pull. */
export function localSerfState(swim: SwimState): Uint8Array {
  const queryTime = swim.queries.clock.time;
  return encodeSerf({ type: 'push-pull', ...intentState(swim), ...eventState(swim), queryTime });
}

/**
 * The user state of the other side, after its member list has been merged. `isFirstJoin`: this node is new, so
 * events from before are not replayed. `gone`: see `mergePrunes`.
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

/** Has every member, this one included, execute a key action; `key-report` or `refused` with this ticket follows. */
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

/** Passes a response on for another member; nothing else, and to nobody but members. */
function onRelay(swim: SwimState, { to, body }: Relay): void {
  const message = decodeSerf(body);
  if (isMalformed(message) || message.type !== 'query-response' || body.length > responseBytesMax) {
    refuse(swim, 'relay-content');
  } else if (to === swim.self.address) takeResponse(swim, message);
  else if (swim.list.at(to) !== undefined) sendTo(swim, to, body.slice());
  else refuse(swim, 'relay-target');
}
