import { type Address, Deadlines, type Keyring, type Millis, type Random, sample } from '@grp/core';
import {
  decodeFilter,
  decodeSerf,
  encodeFilter,
  encodeSerf,
  isMalformed,
  type Endpoint,
  type SerfMessage,
} from '@grp/memberlist-wire';
import { RE2JS } from 're2js';
import type { QueryOptions, Tags } from '../api.ts';
import {
  answerableMax,
  askedMax,
  filtersMax,
  filterStepsMax,
  isLamportTime,
  LamportClock,
  passOnBytesMax,
  queriesPerTimeMax,
  queryBytesMax,
  queryTimeoutFactor,
  queryTimeoutMsMax,
  RecentTimes,
  relayCountMax,
  responseBytes,
  responseBytesMax,
  type SerfContext,
  type SerfMember,
} from './context.ts';
import { UserEvents } from './events.ts';
import { Intents } from './intents.ts';
import { answerInternal, type KeyAction, keyQueries, reportKeys } from './keys.ts';

interface SerfOptions {
  readonly random: Random;
  /** The ring that seals this node's traffic: key queries of the cluster change it. Without one they are refused. */
  readonly keyring?: Keyring | undefined;
  readonly gossipIntervalMs: Millis;
}

type Relay = Extract<SerfMessage, { type: 'relay' }>;

/**
 * What a Serf agent does above memberlist: intents, user events, queries and key management, as agents of 0.9.4 to
 * 0.10.x do it, so that they take this node for one of their own. Pure and bounded; whatever peers send is handled or
 * counted, never thrown.
 */
export class SerfLayer {
  readonly #context: SerfContext;
  readonly intents: Intents;
  readonly events: UserEvents;
  readonly queries: Queries;

  constructor(context: SerfContext, options: SerfOptions) {
    this.#context = context;
    this.intents = new Intents(context);
    this.events = new UserEvents(context);
    this.queries = new Queries(context, options);
  }

  /** The body of a user message of memberlist, by gossip or straight from `from`. */
  receive(body: Uint8Array, from: Address): void {
    const message = decodeSerf(body);
    if (isMalformed(message)) return void this.#context.drop(`serf-${message.malformed}`);
    if (message.type === 'leave' || message.type === 'join') return this.intents.receive(message, body);
    if (message.type === 'user-event') return this.events.receive(message, body);
    if (message.type === 'query') return this.queries.receive(message, body, from);
    if (message.type === 'query-response') return this.queries.takeResponse(message);
    if (message.type === 'relay') return this.#relay(message);
    this.#context.drop('serf-out-of-place'); // belongs into a response or a push-pull
  }

  /** The user state of this node's side of a push-pull. */
  localState(): Uint8Array {
    const queryTime = this.queries.clock.time;
    return encodeSerf({ type: 'push-pull', ...this.intents.state(), ...this.events.state(), queryTime });
  }

  /**
   * The user state of the other side, after its member list has been merged. `join`: this node asked for the exchange in
   * order to join, so events from before it are not replayed; false for the side that was asked.
   */
  mergeState(state: Uint8Array, join: boolean): void {
    const message = decodeSerf(state);
    if (isMalformed(message) || message.type !== 'push-pull') {
      this.#context.drop(isMalformed(message) ? `serf-${message.malformed}` : 'serf-out-of-place');
      return;
    }
    const { queryTime } = message;
    if (isLamportTime(queryTime) && queryTime > 0) this.queries.clock.witness(queryTime - 1);
    this.intents.merge(message);
    this.events.merge(message, join);
  }

  /** Has every member, this one included, carry out a key action; `key-report` or `refused` with this ticket follows. */
  manageKeys(ticket: number, action: KeyAction, key: Uint8Array = new Uint8Array()): void {
    const payload = encodeSerf({ type: 'key-request', key });
    const name = internalPrefix + keyQueries[action];
    this.queries.ask(ticket, name, { payload }, 'keys');
  }

  /** Passes a response on for another member; nothing else, and to nobody but members. */
  #relay({ to, body }: Relay): void {
    const message = decodeSerf(body);
    if (isMalformed(message) || message.type !== 'query-response' || body.length > responseBytesMax)
      this.#context.drop('relay-content');
    else if (to === this.#context.address) this.queries.takeResponse(message);
    else if (this.#context.memberAt(to) !== undefined) this.#context.sendTo(to, body.slice());
    else this.#context.drop('relay-target');
  }
}

/** gossip interval × 16 × ⌈log10(n + 1)⌉, as Serf has it; counted in whole numbers, so that every engine agrees. */
export function queryTimeoutMs(gossipIntervalMs: Millis, memberCount: number): Millis {
  let digits = 0;
  for (let power = 1; power < memberCount + 1; power *= 10) digits++;
  return gossipIntervalMs * queryTimeoutFactor * digits;
}

type QueryMessage = Extract<SerfMessage, { type: 'query' }>;
type ResponseMessage = Extract<SerfMessage, { type: 'query-response' }>;
type Purpose = 'query' | 'keys';

const queryFlags = { acknowledge: 1, noBroadcast: 2 } as const;
const internalPrefix = '_serf_';

/** A query of this node that is open. */
interface Asked {
  readonly ticket: number;
  readonly purpose: Purpose;
  readonly memberCount: number;
  readonly acknowledgements: Set<string>;
  readonly responses: Map<string, Uint8Array>;
  /** Live members that are meant and have not answered, or not acknowledged: when nobody is left, it is over early. */
  readonly awaited: Set<string>;
  readonly unacknowledged: Set<string>;
  /** False when it cannot be known here who is meant. */
  readonly endsEarly: boolean;
  readonly answersMax: number;
  responseBytes: number;
}

/** A query that this node has seen and may still answer. */
interface Answerable extends Pick<QueryMessage, 'time' | 'id' | 'source' | 'relayCount'> {
  readonly deadline: Millis;
}

/**
 * Queries. Those of this node are open until the deadline, or until everyone who could answer has. Those of others are
 * taken once, passed on, and answered when this node is meant.
 */
class Queries {
  readonly #context: SerfContext;
  readonly #options: SerfOptions;
  readonly #relayRandom: Random;
  readonly #idRandom: Random;
  readonly clock = new LamportClock();
  readonly #open = new Map<string, Asked>();
  readonly #deadlines = new Deadlines<string>();
  readonly #recent = new RecentTimes<Set<number>>(this.clock);
  readonly #answerable = new Map<string, Answerable>();

  constructor(context: SerfContext, options: SerfOptions) {
    this.#context = context;
    this.#options = options;
    this.#relayRandom = options.random.fork('serf-relay');
    this.#idRandom = options.random.fork('serf-query');
  }

  /** `query-result`, `key-report` or `refused` with this ticket follows, perhaps before this returns. */
  ask(ticket: number, name: string, options: QueryOptions, purpose: Purpose = 'query'): void {
    const message = this.#message(name, options);
    const body = encodeSerf(message);
    if (body.length > queryBytesMax || this.#open.size >= askedMax) {
      const reason = body.length > queryBytesMax ? 'query-too-long' : 'busy';
      return this.#context.output({ type: 'refused', ticket, reason, bytes: body.length });
    }
    this.clock.take();
    const key = queryKeyOf(message);
    this.#open.set(key, { ticket, purpose, ...this.#expect(options, message) });
    this.#deadlines.set(key, this.#context.now() + message.timeoutMs);
    this.#context.broadcast(body, broadcastKey(message));
    if (this.#isNew(message) && this.#isMeant(message)) this.#take(message); // this node is asked like everyone else
  }

  takeResponse(response: ResponseMessage): void {
    const key = queryKeyOf(response);
    const asked = this.#open.get(key);
    if (asked === undefined) {
      this.#context.drop('no-such-query'); // over, or never asked
      return;
    }
    const news =
      (response.flags & queryFlags.acknowledge) === 0
        ? this.#takeAnswer(asked, response)
        : this.#takeAck(asked, response);
    if (news && asked.endsEarly && asked.awaited.size === 0 && asked.unacknowledged.size === 0) this.#finish(key);
  }

  nextDeadline(): Millis | undefined {
    return this.#deadlines.earliest();
  }

  wake(): void {
    const now = this.#context.now();
    for (let key = this.#deadlines.takeDue(now); key !== undefined; key = this.#deadlines.takeDue(now))
      this.#finish(key);
  }

  /** A query that came by gossip; `body` is passed on as it is. */
  receive(message: QueryMessage, body: Uint8Array, from: Address): void {
    if (!this.#isNew(message)) return;
    if ((message.flags & queryFlags.noBroadcast) === 0) {
      if (body.length <= passOnBytesMax) this.#context.broadcast(body.slice(), broadcastKey(message));
      else this.#context.drop('too-long-to-pass-on');
    }
    if (!this.#isMeant(message)) return;
    // Answers go to members, or back where the query came from: a forged source must not turn the cluster on a stranger.
    const { address } = message.source;
    if (address === from || this.#context.memberAt(address) !== undefined) this.#take(message);
    else this.#context.drop('query-source');
  }

  /** Answers once; ignored after the deadline. What is too long is refused and counted. */
  respond(queryKey: string, payload: Uint8Array): void {
    const query = this.#answerable.get(queryKey);
    if (query === undefined) return;
    if (responseBytes(this.#context.name, payload) > responseBytesMax)
      return void this.#context.drop('response-too-long');
    this.#answerable.delete(queryKey);
    if (this.#context.now() <= query.deadline) this.#send(query, 0, payload);
  }

  #message(name: string, options: QueryOptions): QueryMessage {
    const { name: self, address } = this.#context;
    const { payload = new Uint8Array(), timeoutMs, acknowledge = false, relayCount = 0 } = options;
    const wanted = timeoutMs ?? queryTimeoutMs(this.#options.gossipIntervalMs, this.#context.memberCount());
    return {
      type: 'query',
      time: this.clock.time,
      id: this.#idRandom.nextU32() >>> 1, // Serf draws 31 bits
      source: { address, name: self },
      filters: encodeFilters(options),
      flags: acknowledge ? queryFlags.acknowledge : 0,
      relayCount: bounded(Math.trunc(relayCount), 0, relayCountMax),
      timeoutMs: bounded(wanted, 1, queryTimeoutMsMax),
      name,
      payload,
    };
  }

  #expect(options: QueryOptions, { filters }: QueryMessage): Omit<Asked, 'ticket' | 'purpose'> {
    const awaited = new Set<string>();
    const selects = readFilters(filters);
    let known = selects !== undefined;
    for (const member of this.#context.members()) {
      if (member.status !== 'alive' && member.status !== 'suspect') continue;
      const selected = selects?.(member);
      if (selected === undefined) known = false;
      else if (selected) awaited.add(member.name);
    }
    const memberCount = this.#context.memberCount();
    return {
      memberCount,
      acknowledgements: new Set(),
      responses: new Map(),
      unacknowledged: new Set(options.acknowledge === true ? awaited : []),
      endsEarly: known && awaited.size > 0,
      awaited,
      answersMax: Math.max(64, 2 * memberCount), // members may join while it is open
      responseBytes: 0,
    };
  }

  /** True when it is news. Relayed copies are no news. */
  #takeAck(asked: Asked, { from }: ResponseMessage): boolean {
    if (asked.acknowledgements.has(from)) return false;
    if (asked.acknowledgements.size >= asked.answersMax) return this.#context.drop('responses-limit');
    asked.acknowledgements.add(from);
    return asked.unacknowledged.delete(from);
  }

  #takeAnswer(asked: Asked, { from, payload }: ResponseMessage): boolean {
    if (asked.responses.has(from)) return false;
    const bytes = asked.responseBytes + payload.length;
    if (asked.responses.size >= asked.answersMax || bytes > asked.answersMax * responseBytesMax)
      return this.#context.drop('responses-limit');
    asked.responses.set(from, payload.slice());
    asked.responseBytes = bytes;
    return asked.awaited.delete(from);
  }

  #finish(key: string): void {
    const asked = this.#open.get(key);
    if (asked === undefined) return;
    this.#open.delete(key);
    this.#deadlines.delete(key);
    const { ticket, purpose, acknowledgements, memberCount } = asked;
    const responses = [...asked.responses].map(([from, payload]) => ({ from, payload }));
    if (purpose === 'keys') {
      this.#context.output({ type: 'key-report', ticket, report: reportKeys(responses, memberCount) });
    } else {
      const result = { acknowledgements: [...acknowledgements], responses };
      this.#context.output({ type: 'query-result', ticket, result });
    }
  }

  #isNew({ time, id }: QueryMessage): boolean {
    if (!isLamportTime(time)) return this.#context.drop('time-limit');
    this.clock.witness(time);
    if (this.#recent.isOver(time)) return this.#context.drop('query-old');
    const seen = this.#recent.get(time) ?? new Set();
    if (seen.has(id)) return false;
    if (seen.size >= queriesPerTimeMax) return this.#context.drop('queries-limit');
    if (seen.size === 0) this.#recent.set(time, seen);
    seen.add(id);
    return true;
  }

  #isMeant({ filters }: QueryMessage): boolean {
    if (filters.length === 0) return true;
    const { name } = this.#context;
    const tags = this.#context.member(name)?.tags ?? {};
    return readFilters(filters)?.({ name, tags }) ?? this.#context.drop('filter');
  }

  #take(query: QueryMessage): void {
    const { time, id, source, relayCount, name, flags } = query;
    const payload = query.payload.slice();
    const timeoutMs = Math.min(Math.max(query.timeoutMs, 0), queryTimeoutMsMax);
    const answerable: Answerable = { time, id, source, relayCount, deadline: this.#context.now() + timeoutMs };
    if ((flags & queryFlags.acknowledge) !== 0) this.#send(answerable, queryFlags.acknowledge, new Uint8Array());
    if (name.startsWith(internalPrefix)) {
      const what = name.slice(internalPrefix.length);
      const answer = answerInternal(this.#context, this.#options.keyring, what, payload);
      if (answer !== undefined) this.#send(answerable, 0, answer);
      return;
    }
    const queryKey = queryKeyOf(query);
    if (this.#answerable.size >= answerableMax) this.#makeRoom();
    this.#answerable.set(queryKey, answerable);
    this.#context.output({ type: 'query', queryKey, name, payload, from: source.name });
  }

  #makeRoom(): void {
    const now = this.#context.now();
    for (const [key, { deadline }] of this.#answerable) if (deadline < now) this.#answerable.delete(key);
    if (this.#answerable.size < answerableMax) return;
    for (const oldest of this.#answerable.keys()) {
      this.#answerable.delete(oldest);
      this.#context.drop('answers-limit');
      return;
    }
  }

  #send({ time, id, source, relayCount }: Answerable, flags: number, payload: Uint8Array): void {
    const response: ResponseMessage = { type: 'query-response', time, id, from: this.#context.name, flags, payload };
    if (source.address === this.#context.address) return this.takeResponse(response);
    const body = encodeSerf(response);
    this.#context.sendTo(source.address, body);
    if (relayCount > 0) this.#relay(source, relayCount, body);
  }

  /** Sends the response through others too, in case the direct way loses it; not in a cluster too small to be worth it. */
  #relay(source: Endpoint, relayCount: number, body: Uint8Array): void {
    if (this.#context.memberCount() < relayCount + 1) return;
    const wrapped = encodeSerf({ type: 'relay', to: source.address, toName: source.name, body });
    if (wrapped.length > responseBytesMax) return void this.#context.drop('relay-too-long');
    const others: Address[] = [];
    for (const { name, address, status } of this.#context.members()) {
      if (status === 'alive' && name !== this.#context.name && address !== source.address) others.push(address);
    }
    for (const address of sample(this.#relayRandom, others, relayCount)) this.#context.sendTo(address, wrapped);
  }
}

/** What is no number becomes the least. */
function bounded(value: number, min: number, max: number): number {
  return value > min ? Math.min(value, max) : min;
}

/** One query of the whole cluster. */
function queryKeyOf({ time, id }: Pick<QueryMessage, 'time' | 'id'>): string {
  return `${time}.${id}`;
}

function broadcastKey(message: Pick<QueryMessage, 'time' | 'id'>): string {
  return `serf|query|${queryKeyOf(message)}`;
}

/** Which members a query is for, as the wire has it: each filter is one more condition. */
function encodeFilters({ names = [], tags = {} }: QueryOptions): Uint8Array[] {
  const filters = Object.entries(tags).map(([tag, expression]) => encodeFilter({ type: 'tag', tag, expression }));
  return names.length === 0 ? filters : [encodeFilter({ type: 'nodes', names }), ...filters];
}

/** Does the query concern this member? `undefined`: to find out would take too long. */
type Selector = (member: Pick<SerfMember, 'name' | 'tags'>) => boolean | undefined;

/** A tag that the member does not have counts as the empty text, as in Serf. `undefined`: a filter cannot be read. */
function readFilters(filters: readonly Uint8Array[]): Selector | undefined {
  if (filters.length > filtersMax) return undefined;
  const names: ReadonlySet<string>[] = [];
  const tags: { readonly tag: string; readonly pattern: Pattern }[] = [];
  for (const bytes of filters) {
    const filter = decodeFilter(bytes);
    if (isMalformed(filter)) return undefined;
    if (filter.type === 'nodes') {
      names.push(new Set(filter.names));
      continue;
    }
    const pattern = readPattern(filter.expression);
    if (pattern === undefined) return undefined;
    tags.push({ tag: filter.tag, pattern });
  }
  return (member) => (names.every((set) => set.has(member.name)) ? matchTags(tags, member.tags) : false);
}

function matchTags(filters: readonly { tag: string; pattern: Pattern }[], tags: Tags): boolean | undefined {
  let stepsLeft = filterStepsMax;
  for (const { tag, pattern } of filters) {
    const value = (Object.hasOwn(tags, tag) ? tags[tag] : undefined) ?? '';
    stepsLeft -= pattern.stepsMax(value);
    if (stepsLeft < 0) return undefined;
    if (!pattern.matches(value)) return false;
  }
  return true;
}

/** The longest expression, in characters. */
const expressionLengthMax = 256;
/** The largest compiled expression, in instructions. */
const instructionsMax = 2_000;

/** A tag filter's pattern, ready to be matched any number of times. */
interface Pattern {
  /** An upper limit of the steps that a match with this text takes. */
  stepsMax(text: string): number;
  matches(text: string): boolean;
}

/**
 * Reads a regular expression of Go (RE2), as Serf does. Undefined: it is invalid or exceeds a limit. RE2 follows all
 * alternatives at once, so no expression of a peer can stall this node.
 */
export function readPattern(expression: string): Pattern | undefined {
  if (expression.length > expressionLengthMax) return undefined;
  try {
    const compiled = RE2JS.compile(expression);
    const instructions = compiled.programSize();
    if (instructions > instructionsMax) return undefined;
    return { stepsMax: (text) => instructions * (text.length + 1), matches: (text) => compiled.test(text) };
  } catch {
    return undefined;
  }
}
