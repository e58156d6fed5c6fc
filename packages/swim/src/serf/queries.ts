// Serf's queries: a member gossips a request to the whole cluster, and collects the responses.
//
// 1. The asker gossips the query (`askQuery`). Its Lamport time and a random id identify it.
// 2. Each member ignores duplicates, and gossips a new query on (`receiveQuery`).
// 3. If the query's filters select the member, it sends an acknowledgement if one was requested, and passes the query
//    to its application. Internal queries, such as those that manage keys, are answered by keys.ts instead.
// 4. The response goes to the asker in a datagram (`respond`). It may be lost, so the asker can request that extra
//    copies are relayed through `relayCount` other members.
// 5. The asker reports the result at the deadline, or as soon as all the selected members that it knows have responded.
//
// A query can overtake the news that its asker has joined. Such an "early" query is buffered until the asker is known
// (`keepEarly`, `takeEarlyQueries`). `refuse` counts a message as dropped and returns false.
import { invariant, type Address, type Millis } from '@grp/core';
import { sample } from '@grp/core/internal';
import { encodeSerf, type Endpoint, type SerfMessage } from '@grp/memberlist-wire';
import type { QueryOptions } from '../api.ts';
import { listedMembers } from '../membership/departure.ts';
import type { SwimState } from '../protocol/state.ts';
import { encodeFilters, readFilters } from './filters.ts';
import { removalIn, reportKeys, respondToInternal, respondToRemoval } from './keys.ts';
import { isLamportTime } from './lamport.ts';
import {
  unansweredMax,
  askedMax,
  earlyQueriesMax,
  passOnBytesMax,
  queriesPerTimeMax,
  queryBytesMax,
  queryTimeoutFactor,
  queryTimeoutMsMax,
  relayCountMax,
  responseBytes,
  responseBytesMax,
} from './limits.ts';
import { broadcast, output, refuse, sendTo } from './send.ts';
import type { ReceivedQuery, Asked, Purpose, QueryMessage } from './state.ts';

type ResponseMessage = Extract<SerfMessage, { type: 'query-response' }>;
/**
 * The bits of `flags`. In a query, `acknowledge` asks for acknowledgements, and `noBroadcast` stops receivers from
 * gossiping it on. In a response, `acknowledge` marks it as a mere acknowledgement.
 */
const queryFlags = { acknowledge: 1, noBroadcast: 2 } as const;
/** Queries whose names start with this are internal, and never reach the application. */
export const internalPrefix = '_serf_';

/**
 * The default timeout, as in Serf: gossip interval × 16 × ⌈log10(n + 1)⌉ for n members. The logarithm is calculated
 * with integers, because the result of `Math.log10` may differ between JavaScript engines.
 */
export function queryTimeoutMs(gossipIntervalMs: Millis, memberCount: number): Millis {
  let digits = 0;
  for (let power = 1; power < memberCount + 1; power *= 10) digits++;
  return gossipIntervalMs * queryTimeoutFactor * digits;
}

/**
 * Starts a query. `ticket` identifies the application's call, and `purpose` says whether it manages keys. The output
 * `query-result`, `key-report` or `refused` with this ticket follows, possibly before this function returns.
 */
export function askQuery(
  swim: SwimState,
  ticket: number,
  name: string,
  options: QueryOptions,
  purpose: Purpose = 'query',
): void {
  const message = queryMessage(swim, name, options);
  const body = encodeSerf(message);
  if (body.length > queryBytesMax || swim.queries.asked.size >= askedMax) {
    const reason = body.length > queryBytesMax ? 'query-too-long' : 'busy';
    return output(swim, { type: 'refused', ticket, reason, bytes: body.length });
  }

  swim.queries.clock.take(); // the message carries the clock's current time, which is now used up
  const key = queryKeyOf(message);
  swim.queries.asked.set(key, { ticket, purpose, ...expectedResponses(swim, options, message) });
  swim.queries.deadlines.set(key, swim.now + message.timeoutMs);
  broadcast(swim, body, broadcastKey(message));
  // This node answers its own query like any other member.
  if (recordIfNew(swim, message) && selectsThisNode(swim, message)) handleQuery(swim, message);
}

/** Ends a query of this node without a result. */
export function cancelQuery({ queries }: SwimState, ticket: number): void {
  for (const [key, asked] of queries.asked) {
    if (asked.ticket !== ticket) continue;
    queries.asked.delete(key);
    queries.deadlines.delete(key);
  }
}

/** Records a response or an acknowledgement for a query of this node. Ends the query if nothing else is awaited. */
export function takeResponse(swim: SwimState, response: ResponseMessage): void {
  const key = queryKeyOf(response);
  const asked = swim.queries.asked.get(key);
  if (asked === undefined) {
    refuse(swim, 'no-such-query'); // the query has ended, or this node never asked it
    return;
  }
  const wasAwaited =
    (response.flags & queryFlags.acknowledge) === 0
      ? storeResponse(swim, asked, response)
      : storeAck(swim, asked, response);
  const isComplete = asked.awaited.size === 0 && asked.unacknowledged.size === 0;
  if (wasAwaited && asked.endsEarly && isComplete) finishQuery(swim, key);
}

/** Reports the results of the queries of this node whose deadline has passed. */
export function expireQueries(swim: SwimState): void {
  const { now } = swim;
  const { deadlines } = swim.queries;
  for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) finishQuery(swim, key);
}

/** Handles a gossiped query. If it is new, passes on its original encoding, `body`, and answers it if selected. */
export function receiveQuery(swim: SwimState, message: QueryMessage, body: Uint8Array, from: Address): void {
  if (!recordIfNew(swim, message)) return;
  if ((message.flags & queryFlags.noBroadcast) === 0) {
    if (body.length <= passOnBytesMax) broadcast(swim, body.slice(), broadcastKey(message));
    else refuse(swim, 'too-long-to-pass-on');
  }
  if (!selectsThisNode(swim, message)) return;
  // Respond only to a member, or to the address that the datagram came from. Otherwise, a forged source in a query
  // could make the whole cluster flood a third party.
  const { address } = message.source;
  if (address === from || swim.list.at(address) !== undefined) handleQuery(swim, message);
  else if (body.length <= passOnBytesMax) keepEarly(swim, message);
  else refuse(swim, 'query-source');
}

/** Buffers a query from an unknown address, because it may have overtaken the news that its sender has joined. */
function keepEarly(swim: SwimState, message: QueryMessage): void {
  const { early } = swim.queries;
  // The filters have already been checked. The payload is copied, because it may share memory with the datagram.
  early.set({ ...message, filters: [], payload: new Uint8Array(message.payload) }, deadlineOf(swim, message));
  if (early.size <= earlyQueriesMax) return;

  const [oldest = message] = early.keys();
  early.delete(oldest);
  refuse(swim, 'query-source');
}

/** Handles the buffered queries whose senders have joined by now, and drops those that have expired. */
export function takeEarlyQueries(swim: SwimState): void {
  const { early } = swim.queries;
  if (early.size === 0) return;
  for (const [query, deadline] of early) {
    const isExpired = swim.now > deadline;
    if (!isExpired && swim.list.at(query.source.address) === undefined) continue;
    early.delete(query);
    if (isExpired) refuse(swim, 'query-source');
    else handleQuery(swim, query, deadline);
  }
}

function deadlineOf({ now }: SwimState, { timeoutMs }: QueryMessage): Millis {
  return now + bounded(timeoutMs, 0, queryTimeoutMsMax);
}

/**
 * Sends the application's response to a query. Does nothing if the query was already answered or has expired. An
 * oversized response is counted as dropped.
 */
export function respond(swim: SwimState, queryKey: string, payload: Uint8Array): void {
  const query = swim.queries.unanswered.get(queryKey);
  if (query === undefined) return;
  if (responseBytes(swim.self.name, payload) > responseBytesMax) {
    refuse(swim, 'response-too-long');
    return;
  }
  swim.queries.unanswered.delete(queryKey);
  if (swim.now <= query.deadline) sendResponse(swim, query, 0, payload);
}

function queryMessage(swim: SwimState, name: string, options: QueryOptions): QueryMessage {
  const { name: self, address } = swim.self;
  const { payload = new Uint8Array(), timeoutMs, acknowledge = false, relayCount = 0 } = options;
  const requestedMs = timeoutMs ?? queryTimeoutMs(swim.config.gossipIntervalMs, swim.list.liveCount);
  return {
    type: 'query',
    time: swim.queries.clock.time,
    id: swim.queries.idRandom.nextU32() >>> 1, // Serf draws 31 bits
    source: { address, name: self },
    filters: encodeFilters(options),
    flags: acknowledge ? queryFlags.acknowledge : 0,
    relayCount: bounded(Math.trunc(relayCount), 0, relayCountMax),
    timeoutMs: bounded(requestedMs, 1, queryTimeoutMsMax),
    name,
    payload,
  };
}

/** Works out which members a new query has to wait for, by applying its filters to this node's member list. */
function expectedResponses(
  swim: SwimState,
  options: QueryOptions,
  { filters }: QueryMessage,
): Omit<Asked, 'ticket' | 'purpose'> {
  const awaited = new Set<string>();
  // Filters that are invalid or too costly to match give undefined. This node then cannot tell who will respond.
  const selects = readFilters(filters);
  let isSelectionKnown = selects !== undefined;
  for (const member of listedMembers(swim)) {
    if (member.status !== 'alive' && member.status !== 'suspect') continue;
    const selected = selects?.(member);
    if (selected === undefined) isSelectionKnown = false;
    else if (selected) awaited.add(member.name);
  }
  const memberCount = swim.list.liveCount;
  return {
    memberCount,
    acknowledgements: new Set(),
    responses: new Map(),
    unacknowledged: new Set(options.acknowledge === true ? awaited : []),
    // If there is no known set of members to wait for, the query runs until its deadline.
    endsEarly: isSelectionKnown && awaited.size > 0,
    awaited,
    responsesMax: Math.max(64, 2 * memberCount), // members may join while the query is open
    responseBytes: 0,
  };
}

/** Records an acknowledgement. Returns true if the query was still waiting for it. */
function storeAck(swim: SwimState, asked: Asked, { from }: ResponseMessage): boolean {
  if (asked.acknowledgements.has(from)) return false;
  if (asked.acknowledgements.size >= asked.responsesMax) return refuse(swim, 'responses-limit');
  asked.acknowledgements.add(from);
  return asked.unacknowledged.delete(from);
}

/** Records a member's first response. Returns true if the query was still waiting for it. */
function storeResponse(swim: SwimState, asked: Asked, { from, payload }: ResponseMessage): boolean {
  if (asked.responses.has(from)) return false;
  const bytes = asked.responseBytes + payload.length;
  if (asked.responses.size >= asked.responsesMax || bytes > asked.responsesMax * responseBytesMax) {
    return refuse(swim, 'responses-limit');
  }
  asked.responses.set(from, payload.slice());
  asked.responseBytes = bytes;
  return asked.awaited.delete(from);
}

/** Ends a query of this node, and reports the responses that have arrived. */
function finishQuery(swim: SwimState, key: string): void {
  const asked = swim.queries.asked.get(key);
  invariant(asked !== undefined, 'a query ends only once');
  swim.queries.asked.delete(key);
  swim.queries.deadlines.delete(key);
  const { ticket, purpose, acknowledgements, memberCount } = asked;
  const responses = [...asked.responses].map(([from, payload]) => ({ from, payload }));
  if (purpose === 'keys') {
    const silent = asked.awaited.size > 0 && { silent: [...asked.awaited] };
    output(swim, { type: 'key-report', ticket, report: { ...reportKeys(responses, memberCount), ...silent } });
  } else {
    const result = { acknowledgements: [...acknowledgements], responses };
    output(swim, { type: 'query-result', ticket, result });
  }
}

/** Marks a query as seen. Returns false if it is a duplicate, is too old, or exceeds a limit. */
function recordIfNew(swim: SwimState, { time, id }: QueryMessage): boolean {
  if (!isLamportTime(time)) return refuse(swim, 'time-limit');
  swim.queries.clock.witness(time);
  // Ids are remembered only for recent Lamport times, so an older query could be an undetectable duplicate.
  if (swim.queries.recent.isOver(time)) return refuse(swim, 'query-old');
  const seen = swim.queries.recent.get(time) ?? new Set();
  if (seen.has(id)) return false;
  if (seen.size >= queriesPerTimeMax) return refuse(swim, 'queries-limit');
  if (seen.size === 0) swim.queries.recent.set(time, seen);
  seen.add(id);
  return true;
}

function selectsThisNode(swim: SwimState, { filters }: QueryMessage): boolean {
  if (filters.length === 0) return true;
  return readFilters(filters)?.(swim.self) ?? refuse(swim, 'filter');
}

/** Acknowledges a query that selects this node. Answers an internal query, and passes any other to the application. */
function handleQuery(swim: SwimState, query: QueryMessage, deadline = deadlineOf(swim, query)): void {
  const { time, id, source, relayCount, name, flags } = query;
  const payload = query.payload.slice();
  const received: ReceivedQuery = { time, id, source, relayCount, deadline };
  if ((flags & queryFlags.acknowledge) !== 0) sendResponse(swim, received, queryFlags.acknowledge, new Uint8Array());
  if (!name.startsWith(internalPrefix)) {
    return output(swim, { type: 'query', queryKey: keepUnanswered(swim, received), name, payload, from: source.name });
  }
  const command = name.slice(internalPrefix.length);
  const removal = removalIn(command, payload);
  if (removal !== undefined && swim.checksRemovals) {
    return output(swim, { type: 'check-removal', queryKey: keepUnanswered(swim, received), removal });
  }
  const response = removal === undefined ? respondToInternal(swim, command, payload) : respondToRemoval(swim, removal);
  if (response !== undefined) sendResponse(swim, received, 0, response);
}

/** Remembers a query whose response comes later, and returns the key with which to call `respond`. */
function keepUnanswered(swim: SwimState, query: ReceivedQuery): string {
  const queryKey = queryKeyOf(query);
  if (swim.queries.unanswered.size >= unansweredMax) makeRoom(swim);
  swim.queries.unanswered.set(queryKey, query);
  return queryKey;
}

/** Frees a slot in `unanswered` by removing the expired queries, or else the oldest one. */
function makeRoom(swim: SwimState): void {
  const { unanswered } = swim.queries;
  for (const [key, { deadline }] of unanswered) if (deadline < swim.now) unanswered.delete(key);
  if (unanswered.size < unansweredMax) return;
  const [oldest] = unanswered.keys();
  unanswered.delete(oldest as string);
  refuse(swim, 'answers-limit');
}

/**
 * Sends a response to the asker. `flags` is 0 for a real response, and `queryFlags.acknowledge` for an acknowledgement.
 */
function sendResponse(
  swim: SwimState,
  { time, id, source, relayCount }: ReceivedQuery,
  flags: number,
  payload: Uint8Array,
): void {
  const response: ResponseMessage = { type: 'query-response', time, id, from: swim.self.name, flags, payload };
  if (source.address === swim.self.address) return takeResponse(swim, response);
  const body = encodeSerf(response);
  sendTo(swim, source.address, body);
  if (relayCount > 0) relayResponse(swim, source, relayCount, body);
}

/**
 * Sends copies of a response through `relayCount` random members, in case the direct datagram is lost. Does nothing if
 * there are fewer other members than that.
 */
function relayResponse(swim: SwimState, source: Endpoint, relayCount: number, body: Uint8Array): void {
  if (swim.list.liveCount < relayCount + 1) return;
  const wrapped = encodeSerf({ type: 'relay', to: source.address, toName: source.name, body });
  if (wrapped.length > responseBytesMax) {
    refuse(swim, 'relay-too-long');
    return;
  }
  const others: Address[] = [];
  for (const { name, address, status } of listedMembers(swim)) {
    if (status === 'alive' && name !== swim.self.name && address !== source.address) others.push(address);
  }
  for (const address of sample(swim.queries.relayRandom, others, relayCount)) sendTo(swim, address, wrapped);
}

/** Clamps a value to the range. NaN becomes `min`. */
function bounded(value: number, min: number, max: number): number {
  return value > min ? Math.min(value, max) : min;
}

/** Identifies a query in the whole cluster. */
function queryKeyOf({ time, id }: Pick<QueryMessage, 'time' | 'id'>): string {
  return `${time}.${id}`;
}

/** The query's key in the gossip queue, where a message replaces any other with the same key. */
function broadcastKey(message: Pick<QueryMessage, 'time' | 'id'>): string {
  return `serf|query|${queryKeyOf(message)}`;
}
