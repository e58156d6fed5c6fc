import { invariant, sample, type Address, type Millis } from '@grp/core';
import { encodeSerf, type Endpoint, type SerfMessage } from '@grp/memberlist-wire';
import type { QueryOptions } from '../api.ts';
import { listedMembers } from '../membership/departure.ts';
import type { SwimState } from '../protocol/state.ts';
import { encodeFilters, readFilters } from './filters.ts';
import { respondToInternal, reportKeys } from './keys.ts';
import { isLamportTime } from './lamport.ts';
import {
  openQueriesMax,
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
import type { OpenQuery, Asked, Purpose, QueryMessage } from './state.ts';

// Serf's queries. One of this node is open until its deadline, or until all members that could respond have done so.
// One of another member is handled once and gossiped on. It gets a response if its filters select this node.

type ResponseMessage = Extract<SerfMessage, { type: 'query-response' }>;
const queryFlags = { acknowledge: 1, noBroadcast: 2 } as const;
export const internalPrefix = '_serf_';

/**
 * The default timeout, as in Serf: gossip interval × 16 × ⌈log10(n + 1)⌉. It uses whole numbers, because `Math.log10`
 * may differ between engines.
 */
export function queryTimeoutMs(gossipIntervalMs: Millis, memberCount: number): Millis {
  let digits = 0;
  for (let power = 1; power < memberCount + 1; power *= 10) digits++;
  return gossipIntervalMs * queryTimeoutFactor * digits;
}

/**
 * Starts a query. The output `query-result`, `key-report` or `refused` with this ticket follows, perhaps before this
 * returns.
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
  if (body.length > queryBytesMax || swim.queries.open.size >= askedMax) {
    const reason = body.length > queryBytesMax ? 'query-too-long' : 'busy';
    return output(swim, { type: 'refused', ticket, reason, bytes: body.length });
  }
  swim.queries.clock.take();
  const key = queryKeyOf(message);
  swim.queries.open.set(key, { ticket, purpose, ...expectedResponses(swim, options, message) });
  swim.queries.deadlines.set(key, swim.now + message.timeoutMs);
  broadcast(swim, body, broadcastKey(message));
  if (isNew(swim, message) && selectsThisNode(swim, message)) takeQuery(swim, message); // this node is asked like everyone else
}

/** Ends a query of this node without a result. */
export function cancelQuery({ queries }: SwimState, ticket: number): void {
  for (const [key, asked] of queries.open) {
    if (asked.ticket !== ticket) continue;
    queries.open.delete(key);
    queries.deadlines.delete(key);
  }
}

export function takeResponse(swim: SwimState, response: ResponseMessage): void {
  const key = queryKeyOf(response);
  const asked = swim.queries.open.get(key);
  if (asked === undefined) {
    refuse(swim, 'no-such-query'); // over, or never asked
    return;
  }
  const news =
    (response.flags & queryFlags.acknowledge) === 0
      ? storeResponse(swim, asked, response)
      : takeAck(swim, asked, response);
  if (news && asked.endsEarly && asked.awaited.size === 0 && asked.unacknowledged.size === 0) finishQuery(swim, key);
}

export function expireQueries(swim: SwimState): void {
  const { now } = swim;
  const { deadlines } = swim.queries;
  for (let key = deadlines.takeDue(now); key !== undefined; key = deadlines.takeDue(now)) finishQuery(swim, key);
}

/** A query that came by gossip; `body` is passed on as it is. */
export function receiveQuery(swim: SwimState, message: QueryMessage, body: Uint8Array, from: Address): void {
  if (!isNew(swim, message)) return;
  if ((message.flags & queryFlags.noBroadcast) === 0) {
    if (body.length <= passOnBytesMax) broadcast(swim, body.slice(), broadcastKey(message));
    else refuse(swim, 'too-long-to-pass-on');
  }
  if (!selectsThisNode(swim, message)) return;
  // Responses go to members, or back where the query came from: a forged source must not aim the cluster at a third party.
  const { address } = message.source;
  if (address === from || swim.list.at(address) !== undefined) takeQuery(swim, message);
  else if (body.length <= passOnBytesMax) keepEarly(swim, message);
  else refuse(swim, 'query-source');
}

/** The query may have overtaken the join of its sender. */
function keepEarly(swim: SwimState, message: QueryMessage): void {
  const { early } = swim.queries;
  early.set({ ...message, filters: [], payload: new Uint8Array(message.payload) }, deadlineOf(swim, message));
  if (early.size <= earlyQueriesMax) return;

  const [oldest = message] = early.keys();
  early.delete(oldest);
  refuse(swim, 'query-source');
}

/** Takes the queries whose senders have joined meanwhile, and drops those that are over. */
export function takeEarlyQueries(swim: SwimState): void {
  const { early } = swim.queries;
  if (early.size === 0) return;
  for (const [query, deadline] of early) {
    const isOver = swim.now > deadline;
    if (!isOver && swim.list.at(query.source.address) === undefined) continue;
    early.delete(query);
    if (isOver) refuse(swim, 'query-source');
    else takeQuery(swim, query, deadline);
  }
}

function deadlineOf({ now }: SwimState, { timeoutMs }: QueryMessage): Millis {
  return now + bounded(timeoutMs, 0, queryTimeoutMsMax);
}

/** Responds to a query once, and only before its deadline. A response that is too long is dropped and counted. */
export function respond(swim: SwimState, queryKey: string, payload: Uint8Array): void {
  const query = swim.queries.openQueries.get(queryKey);
  if (query === undefined) return;
  if (responseBytes(swim.self.name, payload) > responseBytesMax) {
    refuse(swim, 'response-too-long');
    return;
  }
  swim.queries.openQueries.delete(queryKey);
  if (swim.now <= query.deadline) sendResponse(swim, query, 0, payload);
}

function queryMessage(swim: SwimState, name: string, options: QueryOptions): QueryMessage {
  const { name: self, address } = swim.self;
  const { payload = new Uint8Array(), timeoutMs, acknowledge = false, relayCount = 0 } = options;
  const wanted = timeoutMs ?? queryTimeoutMs(swim.config.gossipIntervalMs, swim.list.liveCount);
  return {
    type: 'query',
    time: swim.queries.clock.time,
    id: swim.queries.idRandom.nextU32() >>> 1, // Serf draws 31 bits
    source: { address, name: self },
    filters: encodeFilters(options),
    flags: acknowledge ? queryFlags.acknowledge : 0,
    relayCount: bounded(Math.trunc(relayCount), 0, relayCountMax),
    timeoutMs: bounded(wanted, 1, queryTimeoutMsMax),
    name,
    payload,
  };
}

function expectedResponses(
  swim: SwimState,
  options: QueryOptions,
  { filters }: QueryMessage,
): Omit<Asked, 'ticket' | 'purpose'> {
  const awaited = new Set<string>();
  const selects = readFilters(filters);
  let known = selects !== undefined;
  for (const member of listedMembers(swim)) {
    if (member.status !== 'alive' && member.status !== 'suspect') continue;
    const selected = selects?.(member);
    if (selected === undefined) known = false;
    else if (selected) awaited.add(member.name);
  }
  const memberCount = swim.list.liveCount;
  return {
    memberCount,
    acknowledgements: new Set(),
    responses: new Map(),
    unacknowledged: new Set(options.acknowledge === true ? awaited : []),
    endsEarly: known && awaited.size > 0,
    awaited,
    responsesMax: Math.max(64, 2 * memberCount), // members may join while it is open
    responseBytes: 0,
  };
}

/** Records an acknowledgement. True if the query was waiting for it, so false for a relayed duplicate. */
function takeAck(swim: SwimState, asked: Asked, { from }: ResponseMessage): boolean {
  if (asked.acknowledgements.has(from)) return false;
  if (asked.acknowledgements.size >= asked.responsesMax) return refuse(swim, 'responses-limit');
  asked.acknowledgements.add(from);
  return asked.unacknowledged.delete(from);
}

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

function finishQuery(swim: SwimState, key: string): void {
  const asked = swim.queries.open.get(key);
  invariant(asked !== undefined, 'a query ends only once');
  swim.queries.open.delete(key);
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

function isNew(swim: SwimState, { time, id }: QueryMessage): boolean {
  if (!isLamportTime(time)) return refuse(swim, 'time-limit');
  swim.queries.clock.witness(time);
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

function takeQuery(swim: SwimState, query: QueryMessage, deadline = deadlineOf(swim, query)): void {
  const { time, id, source, relayCount, name, flags } = query;
  const payload = query.payload.slice();
  const openQuery: OpenQuery = { time, id, source, relayCount, deadline };
  if ((flags & queryFlags.acknowledge) !== 0) sendResponse(swim, openQuery, queryFlags.acknowledge, new Uint8Array());
  if (name.startsWith(internalPrefix)) {
    const what = name.slice(internalPrefix.length);
    const response = respondToInternal(swim, what, payload);
    if (response !== undefined) sendResponse(swim, openQuery, 0, response);
    return;
  }
  const queryKey = queryKeyOf(query);
  if (swim.queries.openQueries.size >= openQueriesMax) makeRoom(swim);
  swim.queries.openQueries.set(queryKey, openQuery);
  output(swim, { type: 'query', queryKey, name, payload, from: source.name });
}

function makeRoom(swim: SwimState): void {
  const { now } = swim;
  for (const [key, { deadline }] of swim.queries.openQueries) if (deadline < now) swim.queries.openQueries.delete(key);
  if (swim.queries.openQueries.size < openQueriesMax) return;
  for (const oldest of swim.queries.openQueries.keys()) {
    swim.queries.openQueries.delete(oldest);
    refuse(swim, 'answers-limit');
    return;
  }
}

function sendResponse(
  swim: SwimState,
  { time, id, source, relayCount }: OpenQuery,
  flags: number,
  payload: Uint8Array,
): void {
  const response: ResponseMessage = { type: 'query-response', time, id, from: swim.self.name, flags, payload };
  if (source.address === swim.self.address) return takeResponse(swim, response);
  const body = encodeSerf(response);
  sendTo(swim, source.address, body);
  if (relayCount > 0) relayResponse(swim, source, relayCount, body);
}

/** Sends the response through others too, in case the direct way loses it; not in a cluster too small to be worth it. */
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

/** NaN becomes `min`. */
function bounded(value: number, min: number, max: number): number {
  return value > min ? Math.min(value, max) : min;
}

/** Identifies a query in the whole cluster. */
function queryKeyOf({ time, id }: Pick<QueryMessage, 'time' | 'id'>): string {
  return `${time}.${id}`;
}

function broadcastKey(message: Pick<QueryMessage, 'time' | 'id'>): string {
  return `serf|query|${queryKeyOf(message)}`;
}
