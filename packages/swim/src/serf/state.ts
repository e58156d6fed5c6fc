// The state of the Serf layer (layer.ts). It is part of `SwimState`.
import { Deadlines, type Millis, type Random } from '@grp/core';
import type { SerfMessage } from '@grp/memberlist-wire';
import { LamportClock, RecentTimes } from './lamport.ts';

/** The state of join and leave intents. See intents.ts. */
export class IntentState {
  readonly clock = new LamportClock();
  /** The latest intent about each known member, by name. */
  readonly statuses = new Map<string, IntentStatus>();
  /** Intents that have overtaken their member's alive message, by name and oldest first. */
  readonly early = new Map<string, EarlyIntent>();
}

/** The Lamport time of the latest intent about a member, and whether that intent announces a leave. */
export interface IntentStatus {
  readonly time: number;
  readonly leaving: boolean;
}

interface EarlyIntent extends IntentStatus {
  readonly heardAt: Millis;
}

/** The state of user events. See events.ts. */
export class EventState {
  readonly clock = new LamportClock();
  readonly recent = new RecentTimes<SeenEvent[]>(this.clock);
  /** The total size of the names and payloads in `recent`. */
  bytes = 0;
  /** How many events this node has gossiped. The number gives each its own key in the gossip queue. */
  sent = 0;
}

export interface SeenEvent {
  readonly name: string;
  readonly payload: Uint8Array;
}

/** The state of queries. See queries.ts. */
export class QueryState {
  readonly relayRandom: Random;
  readonly idRandom: Random;
  readonly clock = new LamportClock();
  /** The unfinished queries that this node has asked, by query key. Each has an entry in `deadlines`. */
  readonly asked = new Map<string, Asked>();
  readonly deadlines = new Deadlines<string>();
  /** The ids of the queries seen at each recent Lamport time, to detect duplicates. */
  readonly recent = new RecentTimes<Set<number>>(this.clock);
  /** The received queries that the application has not responded to yet, by query key and oldest first. */
  readonly unanswered = new Map<string, ReceivedQuery>();
  /** Queries whose sender is not a known member yet, with their deadlines, oldest first. */
  readonly early = new Map<QueryMessage, Millis>();

  constructor(random: Random) {
    this.relayRandom = random.fork('serf-relay');
    this.idRandom = random.fork('serf-query');
  }
}

export type QueryMessage = Extract<SerfMessage, { type: 'query' }>;
/** Whether a query was asked by the application or manages keys. This decides how its result is reported. */
export type Purpose = 'query' | 'keys';

/** An unfinished query that this node has asked. */
export interface Asked {
  readonly ticket: number;
  readonly purpose: Purpose;
  /** The number of live members when the query began. */
  readonly memberCount: number;
  readonly acknowledgements: Set<string>;
  readonly responses: Map<string, Uint8Array>;
  /** The selected live members that have not responded yet. */
  readonly awaited: Set<string>;
  /** The selected live members that have not acknowledged yet. Empty if no acknowledgements were requested. */
  readonly unacknowledged: Set<string>;
  /**
   * Whether the query ends as soon as `awaited` and `unacknowledged` are empty. It waits for its deadline instead if
   * this node could not evaluate the filters, or if they select no member that this node knows.
   */
  readonly endsEarly: boolean;
  readonly responsesMax: number;
  /** The total size of the payloads in `responses`. */
  responseBytes: number;
}

/** A query that this node has seen and may still respond to. */
export interface ReceivedQuery extends Pick<QueryMessage, 'time' | 'id' | 'source' | 'relayCount'> {
  readonly deadline: Millis;
}
