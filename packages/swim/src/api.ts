import type {
  Address,
  BandwidthReport,
  Cancel,
  Closable,
  IterateOptions,
  Listenable,
  NodeId,
  WaitOptions,
} from '@grp/core';

/** `suspect`: still a member. `left`: has left by itself. `down`: was declared failed. */
export type MemberStatus = 'alive' | 'suspect' | 'down' | 'left';
/** Texts that describe a member; at most 512 bytes when encoded. The name `grp` is reserved. */
export type Tags = Readonly<Record<string, string>>;

/** A member as this node's list has it. */
export interface Member {
  /** Identifies one start of the member: `name#startedAt`. A Serf agent has `name#0`. */
  readonly id: NodeId;
  /** Unique among running members. In messages: `Node`. */
  readonly name: string;
  readonly address: Address;
  readonly status: MemberStatus;
  /**
   * Only the member itself raises it, to refute a suspicion. It starts at the Unix time in seconds (for Serf agents at
   * 1).
   */
  readonly incarnation: number;
  /** The member's tags, without the one that contains `startedAt`. */
  readonly tags: Tags;
  /** When the member started: wall-clock ms of its own clock. Undefined for a Serf agent. */
  readonly startedAt: number | undefined;
  /** Wall-clock ms, by this node's clock, of the last change of `status`. */
  readonly changedAt: number;
  /** Smoothed round trip of probes from here, in ms; undefined before the first. */
  readonly rttMs: number | undefined;
}

/** An event of this member. */
export type SwimEvent =
  | { readonly type: 'join' | 'alive' | 'suspect' | 'down' | 'leave' | 'update'; readonly member: Member }
  /** A member that was down or had left is removed from the list. */
  | { readonly type: 'forget'; readonly member: Member }
  | {
      readonly type: 'user-event';
      readonly name: string;
      readonly payload: Uint8Array;
      /** Lamport time. */
      readonly time: number;
      /** The sender allows receivers to handle only the last of several events with this name. */
      readonly coalesce: boolean;
    }
  | {
      readonly type: 'query';
      readonly name: string;
      readonly payload: Uint8Array;
      readonly from: string;
      /** Responds once; ignored after the query's deadline. 900 bytes always fit: the limit is 1,024 when encoded. */
      respond(payload: Uint8Array): void;
    }
  /** Another running member has this node's name and started earlier, so this node has stopped. */
  | { readonly type: 'conflict'; readonly name: string; readonly address: Address }
  /** This member has stopped like after a crash, because a check has found a bug. */
  | { readonly type: 'fault'; readonly code: string; readonly message: string };

/** The options of a query. */
export interface QueryOptions {
  /** The bytes that the asked members get. */
  readonly payload?: Uint8Array;
  /** Only members with these names are asked. An empty list asks all, as in Serf. */
  readonly names?: readonly string[];
  /** Only members whose tags match these regular expressions (RE2) are asked. */
  readonly tags?: Readonly<Record<string, string>>;
  /** How long to wait for responses. Default: 16 × ⌈log10(n + 1)⌉ gossip intervals, as in Serf. */
  readonly timeoutMs?: number;
  /** Ask every member that receives the query for an acknowledgement. */
  readonly acknowledge?: boolean;
  /** Each response is also sent through this many other members (0 … 5). */
  readonly relayCount?: number;
  readonly signal?: AbortSignal;
}

/** The members that have received a query, and their responses. */
export interface QueryResult {
  readonly acknowledgements: readonly string[];
  readonly responses: readonly { readonly from: string; readonly payload: Uint8Array }[];
}

/** The options of `join`. */
export interface JoinOptions extends WaitOptions {
  /**
   * Tries again until a seed responds; `timeoutMs` then has no default. A member that is one of its own seeds continues
   * alone within about 20 s. After the call has resolved, the member keeps contacting seeds that are missing from its list.
   */
  readonly keepTrying?: boolean | undefined;
}

/** The seeds that responded, and those that did not. */
export interface JoinResult {
  /** Seeds with which the list was exchanged. */
  readonly contacted: readonly Address[];
  readonly failed: readonly { readonly seed: string; readonly code: string; readonly message: string }[];
}

/** The result of a change of keys on all members. */
export interface KeyReport {
  /** Members that responded, this node included. */
  readonly answered: number;
  readonly members: number;
  /** For `list`: the number of members that have each key (in base64). */
  readonly keys: Readonly<Record<string, number>>;
  readonly errors: Readonly<Record<string, string>>;
  /** The names of the members that did not respond, if there are any. */
  readonly silent?: readonly string[];
}

/** The round trip to a member. */
export interface RttReport {
  readonly name: string;
  /** From probes, smoothed; undefined before the first. */
  readonly measuredMs: number | undefined;
  /** From network coordinates (Vivaldi), also for members that this one has never probed. */
  readonly estimatedMs: number | undefined;
}

/** Whether a member is overloaded. */
export interface SwimHealth {
  /** From 0 (good) to 8: the local health multiplier minus one (Lifeguard §IV-A). */
  readonly score: number;
  readonly broadcastsQueued: number;
  /**
   * The advertised address of this member, if others respond to it but cannot reach it there, so that it is down in
   * their lists. Otherwise undefined, also if no other member responds.
   */
  readonly unreachedAt?: Address | undefined;
  /** The number of dropped messages, by reason. */
  readonly dropped: Readonly<Record<string, number>>;
}

/** One member of a swim cluster. */
export interface Swim {
  readonly self: Member;
  /** All members in the list: this one first, then the others by name. */
  members(): readonly Member[];
  /** Starts the member. It is alone until it calls `join`, or until another member joins through it. */
  start(): void;
  /**
   * Exchanges lists with the seeds, `host:port` each. Resolves when all have responded or failed, and at least one responded.
   * @throws GrpError SWIM_JOIN_FAILED (names each seed and why), SWIM_NAME_TAKEN (conflict), SWIM_STOPPED
   */
  join(seeds: readonly string[], options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<JoinResult>;
  /** Tells all members that this one leaves, waits until they know (at most `timeoutMs`, default 5 s), then stops. */
  leave(options?: { readonly timeoutMs?: number }): Promise<void>;
  /** Stops without notifying the others, like a crash. Further calls do nothing. Close the transport yourself. */
  stop(): void;
  /** Replaces this node's tags and notifies everyone. @throws GrpError SWIM_TAGS_TOO_LONG (512 bytes encoded) */
  setTags(tags: Tags): void;
  /**
   * Sends an event to every member, in no particular order. In a burst, some can be lost.
   * @throws GrpError SWIM_EVENT_TOO_LONG (512 bytes)
   */
  sendEvent(name: string, payload: Uint8Array, options?: { readonly coalesce?: boolean }): void;
  /** Asks members and collects the responses until the deadline. @throws GrpError SWIM_FILTER_INVALID */
  query(name: string, options?: QueryOptions): Promise<QueryResult>;
  readonly keys: {
    list(): Promise<KeyReport>;
    install(key: Uint8Array): Promise<KeyReport>;
    use(key: Uint8Array): Promise<KeyReport>;
    remove(key: Uint8Array): Promise<KeyReport>;
  };
  rtt(): readonly RttReport[];
  health(): SwimHealth;
  bandwidth(): BandwidthReport;
  resetBandwidth(): void;
  on(listener: (event: SwimEvent) => void): Cancel;
  events(options?: IterateOptions): AsyncIterable<SwimEvent>;
  // The functions of a failure detector, for other protocols. They use ids, so a restarted member counts as a new one.
  /** A member is down or has left. Only `on` reports suspects. */
  onSuspect(listener: (member: NodeId) => void): Cancel;
  /** A member has joined or returned. */
  onTrust(listener: (member: NodeId) => void): Cancel;
  /**
   * Asks for a probe of a member (a name or an id) that seems to have failed. The probe starts at once: directly,
   * through other members and over TCP. At most one for each member in `hintIntervalMs`. A hint alone never declares a
   * member down. Members that are unknown, restarted or gone are ignored.
   */
  hint(member: NodeId | string): void;
}

/** What `openSwim` and `createSwim` return. `leave()` and `close()` release the sockets of `openSwim`. */
export interface OpenedSwim extends Swim, AsyncDisposable {
  /** As `Swim.join`, with the option `keepTrying`. */
  join(seeds: readonly string[], options?: JoinOptions): Promise<JoinResult>;
  on: Listenable<SwimEvent>['on'];
  events(options?: IterateOptions): AsyncIterableIterator<SwimEvent>;
  /** `signal` and `timeoutMs` end the wait for the others. The member stops in any case. */
  leave(options?: WaitOptions): Promise<void>;
  /** The payload is empty by default. */
  sendEvent(name: string, payload?: Uint8Array, options?: { readonly coalesce?: boolean }): void;
  /**
   * Removes a member from all lists in which it is down or has left. They report `leave` if it was down, then `forget`,
   * and no longer try to reach it. It can join again. A member that is live here is ignored.
   */
  forget(name: string): void;
  /** A key is bytes or base64. @throws GrpError SWIM_NO_KEYRING, SWIM_TIMEOUT */
  readonly keys: {
    list(options?: WaitOptions): Promise<KeyReport>;
    install(key: Uint8Array | string, options?: WaitOptions): Promise<KeyReport>;
    use(key: Uint8Array | string, options?: WaitOptions): Promise<KeyReport>;
    remove(key: Uint8Array | string, options?: WaitOptions): Promise<KeyReport>;
  };
  /** Stops without notifying the others, like a crash. Resolves when the sockets are closed. */
  close(): Promise<void>;
  /** Resolves when this member has stopped: with SWIM_NAME_TAKEN or SWIM_BUG, or else with `undefined`. */
  readonly closed: Closable['closed'];
  /** Calls `leave()` at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}
