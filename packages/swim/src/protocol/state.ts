// The state of one member's protocol machine (machine.ts). The rules that change it are functions in the other files,
// which take a `SwimState` as their first argument. Each group of fields below names the file that explains it.
//
// The end of this file has the helpers that emit effects, and the rules by which a node decides that it is overloaded.
//
// Timestamps of type `Millis` use the machine's monotonic clock, which `wallMs` converts to wall-clock time. A "step"
// is one call of `SwimMachine.step`. A "ticket" is the number that matches a reply to its request (effects.ts). "Live"
// members are those that are alive or suspect. A suspect or dead message is an "accusation", which the accused member
// "refutes" by announcing a higher incarnation. A "digest" is a checksum of the live members, which acks carry so that
// peers notice when their lists differ. A cluster is "small" or "large" as `canSweep` decides, except for gossip, which
// has its own limit.
import { Deadlines, type Address, type Keyring, type Millis, type Random } from '@grp/core';
import type { NodeState } from '@grp/memberlist-wire';
import type { SwimConfig } from '../config.ts';
import { CoordinateClient } from '../detection/coordinates.ts';
import type { Effect, MemberEventKind } from './effects.ts';
import { GossipQueue } from '../dissemination/gossip-queue.ts';
import { MemberList, type MemberFacts, type MemberRecord } from '../membership/members.ts';
import { LocalHealth, type RoundTrip } from './rules.ts';
import { EventState, IntentState, QueryState } from '../serf/state.ts';
import type { Suspicion } from '../detection/suspicion.ts';

/**
 * The versions that this node announces, which are those of a Serf agent. They are the lowest, highest and current
 * version of memberlist's protocol (1, 5, 2), and then of Serf's (2, 5, 5).
 */
const versions = Uint8Array.of(1, 5, 2, 2, 5, 5);

/** The options of a `SwimMachine`. */
export interface MachineOptions {
  readonly name: string;
  readonly address: Address;
  /** The member's encoded tags, including the tag with its start time. */
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly config: SwimConfig;
  readonly random: Random;
  /** How many bytes of a datagram are available for messages, including the overhead of each message. */
  readonly datagramBytes: number;
  /** Converts a time on the machine's monotonic clock into wall-clock time. */
  readonly wallMs: (at: Millis) => number;
  /**
   * Returns how far the real wall clock is now ahead of `wallMs`. A jump reveals that the host was suspended, on
   * systems whose monotonic clock stops meanwhile. Default: always 0.
   */
  readonly wallLeadMs?: (() => number) | undefined;
  readonly keyring?: Keyring | undefined;
  /** Whether to emit `check-removal` and await the response before a key is removed. Default: false. */
  readonly checksRemovals?: boolean | undefined;
}

/** Everything that one member knows. The fields that come from `MachineOptions` are described there. */
export class SwimState {
  readonly config: SwimConfig;
  readonly random: Random;
  readonly wallMs: (at: Millis) => number;
  readonly datagramBytes: number;
  /** The keys that encrypt this node's traffic. Any member can change them with a key query (serf/keys.ts). */
  readonly keyring: Keyring | undefined;
  readonly checksRemovals: boolean;
  readonly wallLeadMs: () => number;
  /** What `wallLeadMs` returned in the previous step. */
  lastWallLeadMs = 0;
  /** The time of this step. */
  now: Millis = 0;
  readonly deadlines = new Deadlines<DeadlineKey>();
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  /** The ticket of the last TCP exchange that this node started. */
  lastTicket = 0;
  /** All known members. `self` is the record of this node among them. */
  readonly list: MemberList;
  readonly self: MemberRecord;
  /** Lifeguard's local health: how far this node can trust its own observations. */
  readonly health: LocalHealth;
  /** Network coordinates (Vivaldi), from which round-trip times are estimated. */
  readonly coordinates: CoordinateClient;
  /** When this node started. Unlike `self.startedAt`, this is not a wall-clock time. */
  startedAt: Millis = 0;
  /** When this node last resumed after a pause, that is, when a timer last fired more than `stallMs` late. */
  resumedAt: Millis = -Infinity;
  /** When a timer last fired more than a fifth of `stallMs` late. */
  lateAt: Millis = -Infinity;
  /**
   * Until when this node is "strained": it assumes that its computer is overloaded, and probes more patiently. This
   * field and the next two belong to `noteFalseAlarm`.
   */
  strainedUntil: Millis = -Infinity;
  /** The last member that refuted an accusation, and when it did. */
  falseAlarm: { readonly name: string; readonly at: Millis } | undefined = undefined;
  /** When two different members last refuted accusations in quick succession. */
  alarmBurstAt: Millis = -Infinity;
  /** When the member list last changed. Until a change has had time to spread, a differing digest is expected. */
  changedAt: Millis = 0;
  /** The application has asked this node to leave. This is final. */
  leaving = false;
  /**
   * How many gossip intervals have passed since this node first sent its leave. It is −1 while the leave is delayed, so
   * that Serf agents get their advance notice (the leave intent) first.
   */
  leaveRounds = 0;
  /**
   * Whether Serf messages that are sent now are new to all members, and so are urgent (see `Urgent`). This is set while
   * an input from this node's application is handled, and by `announceSelf`.
   */
  isOriginating = false;
  /** Set while another node may be using this node's name. See name-guard.ts. */
  rival: Rival | undefined = undefined;
  readonly gossip: GossipState;
  readonly claims = new ClaimState();
  readonly probing = new ProbingState();
  readonly sync = new SyncState();
  readonly reconnect = new ReconnectState();
  readonly reachability = new ReachabilityState();
  readonly intents = new IntentState();
  readonly events = new EventState();
  readonly queries: QueryState;

  constructor(options: MachineOptions) {
    const { name, address, meta, incarnation, config, random, datagramBytes, wallMs, keyring } = options;
    this.config = config;
    this.wallMs = wallMs;
    this.wallLeadMs = options.wallLeadMs ?? (() => 0);
    this.datagramBytes = datagramBytes;
    this.keyring = keyring;
    this.checksRemovals = options.checksRemovals ?? false;
    this.list = new MemberList(name, random.fork('list'));
    this.self = this.list.add({ name, address, incarnation, meta, versions }, 'alive', 0);
    this.random = random.fork('runtime');
    this.health = new LocalHealth(config.healthMax);
    this.coordinates = new CoordinateClient(random.fork('coordinates'));
    this.gossip = new GossipState(config.broadcastsMax);
    this.queries = new QueryState(random.fork('serf'));
  }
}

/**
 * The names of the machine's timers. `onDeadline` in machine.ts explains each one. The part after a colon is the name
 * of a member or the sequence number of a ping.
 */
export type DeadlineKey =
  | 'round'
  | 'gossip'
  | 'repeat'
  | 'push-pull'
  | 'compare'
  | 'heal'
  | 'awake'
  | 'guard'
  | 'leave'
  | `${'suspicion' | 'forget' | 'hint' | 'earlier'}:${string}`
  | `${'probe' | 'again' | 'relay' | 'relay-end'}:${number}`;

/** The messages that this node is passing on. See gossip.ts. */
class GossipState {
  readonly queue: GossipQueue;
  /** Messages to send at the end of this step, without waiting for a gossip round. */
  urgent: Urgent[] = [];
  /** Urgent messages to send a second time after one gossip interval. */
  repeated: Urgent[] = [];
  /** The number of joins in the one-second window that began at `joinsFrom`. */
  joins = 0;
  joinsFrom: Millis = 0;
  /** When this node last saw a "rush": so many joins in one second that comparing lists is faster than gossip. */
  rushAt: Millis = -Infinity;

  constructor(broadcastsMax: number) {
    this.queue = new GossipQueue(broadcastsMax);
  }
}

/** An encoded message that goes directly to all live members if the cluster is small, and to `alsoTo` in any case. */
interface Urgent {
  readonly part: Uint8Array;
  readonly alsoTo: Address | undefined;
}

/** The state of the claims that members are alive, suspect or dead. See claims.ts. */
class ClaimState {
  /** The open suspicions by member name, oldest first. A member has one exactly while its status is `suspect`. */
  readonly suspicions = new Map<string, Suspicion>();
  /**
   * Live members for which a "leave intent", Serf's advance notice of a leave, has arrived. Their dead claim then makes
   * them `left`, not `down`. With `prune`, they are also added to `pruned`.
   */
  readonly leaveIntents = new Map<string, { readonly prune: boolean }>();
  /** Departed members that are hidden from the application, although their records are kept. See departure.ts. */
  readonly pruned = new Set<MemberRecord>();
  /**
   * New processes that claim a live member's name from another address. If a probe of the member fails before `until`,
   * the claimant replaces it.
   */
  readonly claimants = new Map<MemberRecord, { readonly facts: MemberFacts; readonly until: Millis }>();
  /**
   * Alive claims that seem to be about a member's previous process, by member name. `holdEarlierStart` delays them, so
   * that the member can refute them.
   */
  readonly earlierStarts = new Map<string, MemberFacts>();
}

/** The state of the failure detector. See ping.ts, probe.ts and relay.ts. */
class ProbingState {
  /** The running probes. Each is in both maps. */
  readonly bySequence = new Map<number, Probe>();
  readonly byTarget = new Map<string, Probe>();
  /**
   * Pings that this node has sent on behalf of other members, by the sequence number that this node chose. The
   * `sequence` in an entry is the requester's.
   */
  readonly relayed = new Map<number, { requester: Address; sequence: number; target: Address }>();
  /**
   * Members with a deferred "hint", which is the application's report that a member seems to have failed. A hint is
   * deferred if another about the same member was acted on less than `hintIntervalMs` ago.
   */
  readonly hinted = new Set<string>();
  /** The round-trip time over all members. It is the estimate for members that have not been measured yet. */
  roundTrip: RoundTrip | undefined = undefined;
  /** The number of the probe round that was scheduled last. */
  round = 0;
  /** When this node last began a "sweep": extra probes of members that may have failed along with a silent one. */
  sweptAt: Millis = -Infinity;
}

/**
 * A running probe. It starts with a direct ping, and is "widened" if that gets no ack in time: it then also asks other
 * members (relays) to ping the target, and pings the target over TCP.
 */
export interface Probe {
  readonly sequence: number;
  /** The key of the probe's timer in `SwimState.deadlines`. */
  readonly deadline: DeadlineKey;
  readonly target: MemberRecord;
  /** The target's incarnation when the probe began. If it has changed since, a failure does not accuse the target. */
  readonly incarnation: number;
  readonly startedAt: Millis;
  /**
   * The end of the probe's interval, which is the deadline of a widened probe. If this node's health is poor,
   * `directUntil` can be later.
   */
  readonly endsAt: Millis;
  /** Relays that have sent neither an ack nor a nack yet. */
  relays: Set<Address>;
  /** How many relays were asked, including those that have responded since. */
  relaysAsked: number;
  /** Whether the probe has been widened. */
  isWide: boolean;
  widenedAt: Millis;
  /** When the first, direct ping times out. */
  readonly directUntil: Millis;
  /** The first ping has timed out or was repeated, so an ack can no longer be used to measure the round trip. */
  isLate: boolean;
  /**
   * If the direct ping gets no ack, the probe ends without accusing the target. This is for the probes after the host
   * was suspended, when the network may not be back yet (sleep.ts).
   */
  isQuiet: boolean;
  /** If this probe is part of a sweep, the unanswered probe that triggered the sweep. */
  cause: Probe | undefined;
  /**
   * The ping over TCP has not been sent (`unused`), is in flight (`open`), or has failed. `refused` suggests that the
   * process has ended, and `silent` is any other failure.
   */
  stream: 'unused' | 'open' | 'silent' | 'refused';
  /** When the latest ping over TCP was started. */
  dialledAt: Millis;
  /** How long the host took to refuse the connection. */
  refusedMs: Millis;
  /** The ticket of the latest ping over TCP, or 0 if there was none. */
  ticket: number;
  /** How many times the ping over TCP was retried after a connection reset. */
  redials: number;
}

/** The state of joins and of exchanges of whole member lists (push-pulls). See exchange.ts and sync.ts. */
class SyncState {
  /** The running exchanges, by ticket. */
  readonly exchanges = new Map<number, Exchange>();
  readonly joins = new Set<Join>();
  /**
   * A join that begins before this time is treated as this node's first (`Exchange.isFirst`). It is Infinity until this
   * node learns of another member, and then lies `streamTimeoutMs` after that moment. It becomes -Infinity when a seed
   * responds.
   */
  newUntil: Millis = Infinity;
  /** Rate limit: the earliest time at which a peer's differing digest may trigger another exchange. */
  digestSyncAt: Millis = 0;
  /** Rate limit: the earliest time for another exchange to correct what a peer's list says about this node. */
  contradictAt: Millis = 0;
  /** When an ack last carried the same digest as this node's list. */
  agreedAt: Millis = -Infinity;
  /** How many periodic exchanges in a row were skipped because the digests were equal. */
  skipped = 0;
  /** The random fraction of an interval after which the first periodic exchange is due. Undefined after that. */
  firstShare: number | undefined = undefined;
}

/** A running exchange of lists. */
export interface Exchange {
  readonly to: Address;
  /** The exchange is part of a join. */
  readonly join: boolean;
  /** This node has sent only hashes of its members, and the peer replies with just the members that are missing. */
  readonly compares?: boolean;
  /** The exchange is part of this node's first join, so the cluster's earlier user events are not delivered. */
  readonly isFirst?: boolean;
  /** This node is contacting its own cluster again by itself, so all missed user events are delivered. */
  readonly isRejoin?: boolean;
}

/** The state of the attempts to reach failed members again. See reconnect.ts. */
class ReconnectState {
  /** Failed members that this node knows only from the lists of others, by name. `changedAt` is when they failed. */
  readonly heard = new Map<string, { readonly node: NodeState; readonly changedAt: Millis }>();
  /** The last ping to a member in `heard`. */
  ping: { readonly sequence: number; readonly address: Address } | undefined = undefined;
  /** The number of attempts so far. It rotates the choice between recent and older failures. */
  attempts = 0;
}

/** A running join, which exchanges lists with each "seed": an address at which the application expects a member. */
export interface Join {
  readonly ticket: number;
  /** The seeds that have not responded yet, by the ticket of their exchange. */
  readonly open: Map<number, Address>;
  /** The seeds that have responded. */
  readonly contacted: Address[];
  readonly failed: { readonly address: Address; readonly reason: string }[];
}

/** Another node that a peer lists as alive under this node's name, at a different address. */
export interface Rival {
  readonly address: Address;
  readonly incarnation: number;
  /**
   * Whether the rival has the earlier start time. This decides if its age is unknown or nearly equal to this node's.
   */
  readonly isOlderByClock: boolean;
  /** `asked`: the first ping is in flight. `silent`: it got no ack. `younger`: the rival is running and must stop. */
  state: 'asked' | 'silent' | 'younger';
  /** The ticket of the ping to the rival, while one is in flight. */
  ticket: number | undefined;
}

/** Tracks whether members can be reached at their advertised addresses. See reachability.ts. */
class ReachabilityState {
  /** How many of this node's probes have succeeded since another member last reached this node. */
  acksSinceProbed = 0;
  /** Whether the others respond to this node but list it as down, because they cannot reach it. */
  isUnreached = false;
  /**
   * Members that joined through this node from a host that they do not advertise, and have not responded to a probe
   * yet. Maps each name to the host that the join came from.
   */
  readonly joinedFrom = new Map<string, string>();
}

/**
 * Whether the cluster is small: at most `sweepMembersMax` live members (16 by default), so that one member can probe
 * all the others concurrently.
 */
export function canSweep({ list, config }: SwimState): boolean {
  return list.liveCount <= config.sweepMembersMax;
}

/**
 * For how many probe intervals this node is overloaded after a pause. `noteFalseAlarm` uses the same window to decide
 * whether a timer was late recently, and whether two false alarms form a burst.
 */
const overloadIntervals = 5;
/**
 * For how many probe intervals this node stays strained. `noteFalseAlarm` also looks back this far for a pause, and for
 * the previous false alarm.
 */
const strainIntervals = 15;
/**
 * For how many probe intervals a burst of false alarms is remembered. This is longer than the strain lasts, because
 * strain makes false alarms rarer even while the overload continues.
 */
const burstIntervals = 120;

/**
 * Whether this node should avoid the extra probes that suspicions and hints trigger, because the cluster is large and
 * this node is strained or was recently paused. If all members share an overloaded machine, each suspicion would
 * otherwise cause about `confirmersMax` TCP probes, whose load would cause further suspicions.
 */
export function isOverloaded({ list, config, now, resumedAt, health }: SwimState): boolean {
  if (health.isStrained) return true;
  return list.liveCount > config.sweepMembersMax && now - resumedAt < overloadIntervals * config.probeIntervalMs;
}

/**
 * Records a "false alarm": another member has refuted an accusation. In a large cluster, this may mean that both
 * members run on an overloaded machine. This node then becomes "strained", which means that it probes a quarter as
 * often and waits four times as long. That happens in two cases:
 * - This node was recently paused itself.
 * - Its timers are late, false alarms about different members have come in a burst, and they are still coming.
 *
 * Packet loss alone must not cause strain, and neither must a busy event loop with one slow peer at a time. For
 * example, bob pauses, and cid pauses ten seconds later. If that strained all busy members, they would detect a real
 * crash late.
 */
export function noteFalseAlarm(swim: SwimState, name: string): void {
  const { config, now, lateAt, resumedAt, falseAlarm: last } = swim;
  const strainMs = strainIntervals * config.probeIntervalMs;
  const recentMs = overloadIntervals * config.probeIntervalMs;
  // The time since the previous false alarm, provided that it was about a different member.
  const gapMs = last === undefined || last.name === name ? Infinity : now - last.at;
  swim.falseAlarm = { name, at: now };
  if (gapMs < recentMs) swim.alarmBurstAt = now;

  const wasPaused = now - resumedAt < strainMs;
  const isLate = now - lateAt < recentMs;
  const isRepeated = gapMs < strainMs && now - swim.alarmBurstAt < burstIntervals * config.probeIntervalMs;
  if (!canSweep(swim) && (wasPaused || (isLate && isRepeated))) swim.strainedUntil = now + strainMs;
}

export function nextTicket(swim: SwimState): number {
  return ++swim.lastTicket;
}

export function emit(swim: SwimState, effect: Effect): void {
  swim.effects.push(effect);
}

/** Reports that a message was dropped, so that the host can count it under `reason`. */
export function drop(swim: SwimState, reason: string): void {
  swim.effects.push({ type: 'drop', reason });
}

/** Tells the application what has happened to a member. */
export function emitMember(swim: SwimState, kind: MemberEventKind, record: MemberRecord): void {
  swim.effects.push({ type: 'member', kind, member: swim.list.view(record, swim.wallMs) });
}
