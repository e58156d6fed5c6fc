import { Deadlines, type Millis, type Random } from '@grp/core';
import type { SerfMessage } from '@grp/memberlist-wire';
import { LamportClock, RecentTimes } from './lamport.ts';

// The parts of a member's state that belong to Serf's functions. `SwimState` contains them.

/** Join and leave intents: `intents.ts`. */
export class IntentState {
  readonly clock = new LamportClock();
  /** By the name of a known member. */
  readonly statuses = new Map<string, IntentStatus>();
  /** By the name of a member that is not known yet, the oldest first. */
  readonly early = new Map<string, EarlyIntent>();
}

/** What the latest intent about a known member was. */
export interface IntentStatus {
  readonly time: number;
  readonly leaving: boolean;
}

/** An intent about a member that is not known yet. */
interface EarlyIntent extends IntentStatus {
  readonly heardAt: Millis;
}

/** User events: `events.ts`. */
export class EventState {
  readonly clock = new LamportClock();
  readonly recent = new RecentTimes<SeenEvent[]>(this.clock);
  /** The size of the events in `recent`. */
  bytes = 0;
  /** How many events this node has gossiped. The number gives each its own key in the gossip queue. */
  sent = 0;
}

export interface SeenEvent {
  readonly name: string;
  readonly payload: Uint8Array;
}

/** Queries: `queries.ts`. */
export class QueryState {
  readonly relayRandom: Random;
  readonly idRandom: Random;
  readonly clock = new LamportClock();
  /** This node's own queries, by their keys. Each has a deadline with the same key. */
  readonly open = new Map<string, Asked>();
  readonly deadlines = new Deadlines<string>();
  /** The ids of the queries that this node has seen. */
  readonly recent = new RecentTimes<Set<number>>(this.clock);
  readonly openQueries = new Map<string, OpenQuery>();
  /** Queries whose sender is not a member here yet, with their deadlines, the oldest first. */
  readonly early = new Map<QueryMessage, Millis>();

  constructor(random: Random) {
    this.relayRandom = random.fork('serf-relay');
    this.idRandom = random.fork('serf-query');
  }
}

export type QueryMessage = Extract<SerfMessage, { type: 'query' }>;
export type Purpose = 'query' | 'keys';

/** A query of this node that is open. */
export interface Asked {
  readonly ticket: number;
  readonly purpose: Purpose;
  readonly memberCount: number;
  readonly acknowledgements: Set<string>;
  readonly responses: Map<string, Uint8Array>;
  /** Live members that are meant and have not responded, or not acknowledged: when nobody is left, it is over early. */
  readonly awaited: Set<string>;
  readonly unacknowledged: Set<string>;
  /** False when it cannot be known here who is meant. */
  readonly endsEarly: boolean;
  readonly responsesMax: number;
  responseBytes: number;
}

/** A query that this node has seen and may still respond to. */
export interface OpenQuery extends Pick<QueryMessage, 'time' | 'id' | 'source' | 'relayCount'> {
  readonly deadline: Millis;
}
