// The public types of a swim member: its methods, the events that it emits, and the entries of its member list.
//
// A member finds out which other members are running by probing them and gossiping the results (SWIM). It speaks the
// protocol of HashiCorp's memberlist and Serf, so a cluster can mix "grp members", which run this library, with Serf
// agents. `Swim` has the basic methods. `OpenedSwim` extends it, and is what `createSwim` and `openSwim` return.
//
// A "seed" is the address of a running member, through which a new member joins. A member "refutes" a suspicion by
// announcing that it is still alive.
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

/**
 * The status of a member in this node's list.
 * - `alive`: it is believed to be running.
 * - `suspect`: it has failed a probe, but remains a member while it has time to refute the suspicion.
 * - `down`: it was declared failed.
 * - `left`: it announced that it was leaving, or was removed by force after it had failed.
 */
export type MemberStatus = 'alive' | 'suspect' | 'down' | 'left';
/** Key-value pairs that describe a member, at most 512 bytes when encoded. The key `grp` is reserved. */
export type Tags = Readonly<Record<string, string>>;

/** An entry of this node's member list. */
export interface Member {
  /** Identifies one run of the member as `name#startedAt`, so a restart changes it. A Serf agent has `name#0`. */
  readonly id: NodeId;
  /** Unique among running members. The wire protocol calls this field `Node`. */
  readonly name: string;
  readonly address: Address;
  readonly status: MemberStatus;
  /**
   * Orders the messages about this member. Only the member itself raises it, to refute a suspicion or to announce new
   * tags. It starts at the Unix time in seconds, or at 1 for a Serf agent.
   */
  readonly incarnation: number;
  /** The member's tags, without the reserved tag `grp`, which carries `startedAt`. */
  readonly tags: Tags;
  /** When the member started, in Unix milliseconds by its own clock. Undefined for a Serf agent. */
  readonly startedAt: number | undefined;
  /** When `status` last changed, in Unix milliseconds by this node's clock. */
  readonly changedAt: number;
  /** The smoothed round-trip time of this node's probes of the member. Undefined until one has been measured. */
  readonly rttMs: number | undefined;
}

/** An event that a member reports to its application. */
export type SwimEvent =
  /**
   * The member list has changed.
   * - `join`: a member is new or has restarted.
   * - `alive`: a member that was suspect or down has turned out to be running.
   * - `suspect`, `down` and `leave`: the member's status has become `suspect`, `down` or `left`.
   * - `update`: the member's tags or address have changed.
   */
  | { readonly type: 'join' | 'alive' | 'suspect' | 'down' | 'leave' | 'update'; readonly member: Member }
  /** A member that was down or had left is removed from the list. */
  | { readonly type: 'forget'; readonly member: Member }
  /** A member has called `sendEvent`. */
  | {
      readonly type: 'user-event';
      readonly name: string;
      readonly payload: Uint8Array;
      /** The Lamport time at which the event was sent. This is a logical counter, not a time of day. */
      readonly time: number;
      /** The sender allows receivers to handle only the last of several events with this name. */
      readonly coalesce: boolean;
    }
  /** The member named `from` has called `query`, and is waiting for this node's response. */
  | {
      readonly type: 'query';
      readonly name: string;
      readonly payload: Uint8Array;
      readonly from: string;
      /**
       * Sends the response. Only the first response is sent, and only before the query's deadline. The encoded response
       * is limited to 1,024 bytes, which always leaves room for a payload of 900 bytes.
       */
      respond(payload: Uint8Array): void;
    }
  /** Another running member has this node's name and started earlier, so this node has stopped. */
  | { readonly type: 'conflict'; readonly name: string; readonly address: Address }
  /** An internal check has found a bug in grp, so this member has stopped without notifying the others. */
  | { readonly type: 'fault'; readonly code: string; readonly message: string };

/** The options of a query. */
export interface QueryOptions {
  /** The payload that is delivered with the query. */
  readonly payload?: Uint8Array;
  /** Only members with these names are asked. An empty list asks all, as in Serf. */
  readonly names?: readonly string[];
  /** Only members whose tags match these regular expressions (RE2) are asked. */
  readonly tags?: Readonly<Record<string, string>>;
  /** How long to wait for responses. Default: 16 × ⌈log10(n + 1)⌉ gossip intervals for n members, as in Serf. */
  readonly timeoutMs?: number;
  /** Asks every member that the query selects to acknowledge it, whether or not its application responds. */
  readonly acknowledge?: boolean;
  /** Each response is also relayed through this many other members (0 to 5), in case the direct one is lost. */
  readonly relayCount?: number;
  readonly signal?: AbortSignal;
}

/** The members that have received a query, and their responses. */
export interface QueryResult {
  /** The names of the members that acknowledged the query. See the option `acknowledge`. */
  readonly acknowledgements: readonly string[];
  readonly responses: readonly { readonly from: string; readonly payload: Uint8Array }[];
}

/** The options of `join`. */
export interface JoinOptions extends WaitOptions {
  /**
   * Retries until a seed responds. With this option, `timeoutMs` has no default. If the member is one of its own seeds
   * and no other seed responds, the call resolves within about 20 s and the member continues alone. After the call has
   * resolved, the member keeps contacting any seeds that are missing from its list.
   */
  readonly keepTrying?: boolean | undefined;
}

/** The seeds that responded, and those that did not. */
export interface JoinResult {
  /** The seeds with which this node has exchanged member lists. */
  readonly contacted: readonly Address[];
  readonly failed: readonly { readonly seed: string; readonly code: string; readonly message: string }[];
}

/** The result of listing or changing the encryption keys of all members. */
export interface KeyReport {
  /** The number of members that responded, including this node. */
  readonly answered: number;
  /** The number of live members when the request was sent. */
  readonly members: number;
  /** For `list`: the number of members that have each key (in base64). */
  readonly keys: Readonly<Record<string, number>>;
  /** The error message of each member on which the request failed, by member name. */
  readonly errors: Readonly<Record<string, string>>;
  /** The names of the members that did not respond, if there are any. */
  readonly silent?: readonly string[];
}

/** The error SWIM_KEY_CHANGE_FAILED. Its `report` says which members have failed or stayed silent. */
export interface KeyChangeError extends Error {
  readonly report: KeyReport;
}

/** The round-trip time to a member. */
export interface RttReport {
  readonly name: string;
  /** The smoothed time that this node's probes have measured. Undefined until the first measurement. */
  readonly measuredMs: number | undefined;
  /**
   * The time estimated from network coordinates (Vivaldi). Undefined until an ack has brought the member's coordinate.
   */
  readonly estimatedMs: number | undefined;
}

/** Shows whether this member is overloaded or has network problems. */
export interface SwimHealth {
  /**
   * The local health score, from 0 (healthy) to `healthMax` (8 by default). Probe timeouts are multiplied by the score
   * plus one (Lifeguard §IV-A).
   */
  readonly score: number;
  /** The number of messages that are waiting to be gossiped. */
  readonly broadcastsQueued: number;
  /**
   * This member's advertised address, if the others respond to its probes but cannot reach it at that address, and
   * therefore list it as down. Otherwise undefined, even if no other member responds at all.
   */
  readonly unreachedAt?: Address | undefined;
  /** The number of dropped messages, by reason. */
  readonly dropped: Readonly<Record<string, number>>;
}

/** One member of a swim cluster. */
export interface Swim {
  /** This node's own entry in the list. */
  readonly self: Member;
  /** All members in the list: this one first, then the others by name. */
  members(): readonly Member[];
  /** Starts the member. It is alone until it calls `join`, or until another member joins through it. */
  start(): void;
  /**
   * Joins a cluster by exchanging member lists with the seeds, each given as `host:port`. Resolves when every seed has
   * responded or failed, provided that at least one has responded.
   * @throws GrpError SWIM_JOIN_FAILED (lists each seed and why it failed), SWIM_NAME_TAKEN, SWIM_STOPPED
   */
  join(seeds: readonly string[], options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<JoinResult>;
  /**
   * Announces that this member is leaving, waits for the news to spread, and then stops. The wait lasts at most
   * `timeoutMs`, which is 5 s by default.
   */
  leave(options?: { readonly timeoutMs?: number }): Promise<void>;
  /** Stops without notifying the others, like a crash. Further calls do nothing. Close the transport yourself. */
  stop(): void;
  /** Replaces this node's tags and notifies everyone. @throws GrpError SWIM_TAGS_TOO_LONG (512 bytes encoded) */
  setTags(tags: Tags): void;
  /**
   * Sends an event to every member. Events arrive in no particular order, and some can be lost in a burst. `coalesce`
   * tells the receivers that they may handle only the last of several events with this name.
   * @throws GrpError SWIM_EVENT_TOO_LONG (512 bytes)
   */
  sendEvent(name: string, payload: Uint8Array, options?: { readonly coalesce?: boolean }): void;
  /**
   * Sends a query to the members, and collects responses until all that were asked have responded or the deadline
   * has passed.
   * @throws GrpError SWIM_FILTER_INVALID
   */
  query(name: string, options?: QueryOptions): Promise<QueryResult>;
  /**
   * Manages the encryption keys of all members. To rotate a key, `install` the new one, `use` it for encrypting, and
   * then `remove` the old one. Each of these steps rejects with a {@link KeyChangeError} if a live member fails or does
   * not respond, and can then be repeated. `list` resolves with the responses that it gets.
   *
   * `remove` first asks all members. If one of them does not respond, still encrypts with the key, or is a node whose
   * key file lists it, no member removes the key.
   */
  readonly keys: {
    list(): Promise<KeyReport>;
    install(key: Uint8Array): Promise<KeyReport>;
    use(key: Uint8Array): Promise<KeyReport>;
    remove(key: Uint8Array): Promise<KeyReport>;
  };
  /** Returns the round-trip times to the other members in the list. */
  rtt(): readonly RttReport[];
  health(): SwimHealth;
  /** Returns the traffic that has been counted since the member was created, or since `resetBandwidth`. */
  bandwidth(): BandwidthReport;
  resetBandwidth(): void;
  /** Calls the listener for each event. Returns a function that removes the listener. */
  on(listener: (event: SwimEvent) => void): Cancel;
  events(options?: IterateOptions): AsyncIterable<SwimEvent>;
  // The remaining methods let other protocols use swim as their failure detector. They identify members by id, so a
  // restarted member is treated as a new one.

  /** Calls the listener when a member is declared down or leaves. To hear of the status `suspect`, use `on`. */
  onSuspect(listener: (member: NodeId) => void): Cancel;
  /** Calls the listener when a member joins, or turns out to be running after it was suspect or down. */
  onTrust(listener: (member: NodeId) => void): Cancel;
  /**
   * Reports that a member, given by name or id, seems to have failed. This node probes it immediately: directly,
   * through other members and over TCP. A hint alone never declares a member down, and hints start at most one probe
   * per member every `hintIntervalMs`. The hint is ignored if the member is unknown, is down or has left, if the id
   * belongs to an earlier run, or if this node is overloaded.
   */
  hint(member: NodeId | string): void;
}

/** What `openSwim` and `createSwim` return. `leave()` and `close()` release the sockets of `openSwim`. */
export interface OpenedSwim extends Swim, AsyncDisposable {
  /** Works like `Swim.join`, and also accepts the option `keepTrying`. */
  join(seeds: readonly string[], options?: JoinOptions): Promise<JoinResult>;
  on: Listenable<SwimEvent>['on'];
  events(options?: IterateOptions): AsyncIterableIterator<SwimEvent>;
  /** Works like `Swim.leave`. `signal` and `timeoutMs` only cut the wait short: the member stops in any case. */
  leave(options?: WaitOptions): Promise<void>;
  /** Works like `Swim.sendEvent`, with an empty payload by default. */
  sendEvent(name: string, payload?: Uint8Array, options?: { readonly coalesce?: boolean }): void;
  /**
   * Removes a member from the list of every node that has it as down or left. Those nodes emit `leave` if the member
   * was down, then emit `forget`, and stop trying to reach it. The member can join again later. The call does nothing
   * if this node lists the member as alive or suspect.
   */
  forget(name: string): void;
  /** Works like `Swim.keys`, and also accepts keys in base64. @throws GrpError SWIM_NO_KEYRING, SWIM_TIMEOUT */
  readonly keys: {
    list(options?: WaitOptions): Promise<KeyReport>;
    install(key: Uint8Array | string, options?: WaitOptions): Promise<KeyReport>;
    use(key: Uint8Array | string, options?: WaitOptions): Promise<KeyReport>;
    remove(key: Uint8Array | string, options?: WaitOptions): Promise<KeyReport>;
  };
  /** Stops without notifying the others, like a crash. Resolves when the sockets are closed. */
  close(): Promise<void>;
  /**
   * Resolves when this member has stopped. The value is the error that stopped it (SWIM_NAME_TAKEN or SWIM_BUG), or
   * `undefined` if the application did.
   */
  readonly closed: Closable['closed'];
  /** Calls `leave()` at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}
