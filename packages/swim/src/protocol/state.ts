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

// What a member knows. The rules are functions in the other files: each takes this state first.

/** Versions of protocol and delegate: lowest, highest, current (1, 5, 2 and 2, 5, 5), as Serf agents announce them. */
const versions = Uint8Array.of(1, 5, 2, 2, 5, 5);

/** The options of the machine of one member. */
export interface MachineOptions {
  readonly name: string;
  readonly address: Address;
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly config: SwimConfig;
  readonly random: Random;
  /** Bytes for messages in one datagram, including their overhead. */
  readonly datagramBytes: number;
  /** Converts a time of the machine into wall-clock time. */
  readonly wallMs: (at: Millis) => number;
  /** How far the real wall clock is ahead of `wallMs` now. It jumps when the host was suspended. Default: 0. */
  readonly wallLeadMs?: (() => number) | undefined;
  readonly keyring?: Keyring | undefined;
}

/** Everything that one member knows. */
export class SwimState {
  readonly config: SwimConfig;
  readonly random: Random;
  /** Converts a time of the machine into wall-clock time. */
  readonly wallMs: (at: Millis) => number;
  /** Bytes for messages in one datagram, including their overhead. */
  readonly datagramBytes: number;
  /** The keys that encrypt this node's traffic. Key queries of the cluster change them. */
  readonly keyring: Keyring | undefined;
  /** See `MachineOptions`. */
  readonly wallLeadMs: () => number;
  lastWallLeadMs = 0;
  /** The time of this step. */
  now: Millis = 0;
  readonly deadlines = new Deadlines<DeadlineKey>();
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  /** The number of the last exchange that this node has started. */
  lastTicket = 0;
  readonly list: MemberList;
  readonly self: MemberRecord;
  readonly health: LocalHealth;
  readonly coordinates: CoordinateClient;
  /** The start of this node in the machine's time, which never jumps. */
  startedAt: Millis = 0;
  /** When this node last continued after a pause. */
  resumedAt: Millis = -Infinity;
  /** When a timer was last late by a fifth of `stallMs`. */
  lateAt: Millis = -Infinity;
  /** See `noteFalseAlarm`. */
  strainedUntil: Millis = -Infinity;
  /** The last member that has refuted a suspicion, and when. */
  falseAlarm: { readonly name: string; readonly at: Millis } | undefined = undefined;
  /** When two members have last refuted suspicions in quick succession. */
  alarmBurstAt: Millis = -Infinity;
  /** When the list last changed. Lists are compared only some time after a change. */
  changedAt: Millis = 0;
  /** The application has asked this node to leave. This is final. */
  leaving = false;
  /** Gossip rounds in which this node has announced its leave. */
  leaveRounds = 0;
  /** True while an input of this node's own application is processed: its messages are new to all members. */
  isOriginating = false;
  /** Set while another node may have this node's name: `name-guard.ts`. */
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
    this.list = new MemberList(name, random.fork('list'));
    this.self = this.list.add({ name, address, incarnation, meta, versions }, 'alive', 0);
    this.random = random.fork('runtime');
    this.health = new LocalHealth(config.healthMax);
    this.coordinates = new CoordinateClient(random.fork('coordinates'));
    this.gossip = new GossipState(config.broadcastsMax);
    this.queries = new QueryState(random.fork('serf'));
  }
}

/** The names of the deadlines. A colon is followed by the name of a member, or the sequence number of a ping. */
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

/** The news that this node passes on: `gossip.ts`. */
class GossipState {
  readonly queue: GossipQueue;
  /** Sent at the end of this step. */
  urgent: Urgent[] = [];
  /** Sent once more after a gossip interval. */
  repeated: Urgent[] = [];
  /** Joins since the time `joinsFrom`, which is at most a second ago. */
  joins = 0;
  joinsFrom: Millis = 0;
  /** When this member last heard of very many joins. */
  rushAt: Millis = -Infinity;

  constructor(broadcastsMax: number) {
    this.queue = new GossipQueue(broadcastsMax);
  }
}

/** A message to all members at once, and to one more address that may not be a live member. */
interface Urgent {
  readonly part: Uint8Array;
  readonly alsoTo: Address | undefined;
}

/** What was said about other members: `claims.ts`. */
class ClaimState {
  /** By name, the oldest first. A member has a suspicion exactly while its status is `suspect`. */
  readonly suspicions = new Map<string, Suspicion>();
  /** Members whose Serf agent said that they leave: their end counts as a leave, not as a failure. */
  readonly leaveIntents = new Map<string, { readonly prune: boolean }>();
  /** Members that have left and are no longer shown. */
  readonly pruned = new Set<MemberRecord>();
  /** A second node with the name of a live member. It replaces the known one when that one no longer responds. */
  readonly claimants = new Map<MemberRecord, { readonly facts: MemberFacts; readonly until: Millis }>();
  /** By name: data with an earlier start time and a higher incarnation, while the known start can still refute it. */
  readonly earlierStarts = new Map<string, MemberFacts>();
}

/** The failure detector: `ping.ts`, `probe.ts` and `relay.ts`. */
class ProbingState {
  /** The running probes. Each is in both maps. */
  readonly bySequence = new Map<number, Probe>();
  readonly byTarget = new Map<string, Probe>();
  /** Pings on behalf of other members, by this node's own sequence number. */
  readonly relayed = new Map<number, { requester: Address; sequence: number; target: Address }>();
  /** Members with a hint that must wait, because the last one was too recent. */
  readonly hinted = new Set<string>();
  /** The round trip to all members together, for those that were not probed yet. */
  roundTrip: RoundTrip | undefined = undefined;
  /** The number of the round that is scheduled, or was last. */
  round = 0;
  sweptAt: Millis = -Infinity;
}

/** A running probe. */
export interface Probe {
  readonly sequence: number;
  /** The name of its deadline. */
  readonly deadline: DeadlineKey;
  readonly target: MemberRecord;
  readonly incarnation: number;
  readonly startedAt: Millis;
  readonly endsAt: Millis;
  /** Relays that have sent neither an ack nor a nack yet. */
  relays: Set<Address>;
  relaysAsked: number;
  /** The probe has become indirect: it also runs through relays and over TCP. */
  isWide: boolean;
  widenedAt: Millis;
  /** A response to the first ping is on time until then. */
  readonly directUntil: Millis;
  /** The next ack may be late or may respond to a repeated ping, so it gives no round trip. */
  isLate: boolean;
  /** It only asks whether the target is still there, and silence counts for nothing: see `wakeUp`. */
  isQuiet: boolean;
  /** In a sweep, the probe without a response that has started it. */
  cause: Probe | undefined;
  stream: 'unused' | 'open' | 'silent' | 'refused';
  dialledAt: Millis;
  /** How long the host took to refuse the connection. */
  refusedMs: Millis;
  /** The last exchange over TCP. */
  ticket: number;
  redials: number;
}

/** The exchange of whole lists: `exchange.ts` and `sync.ts`. */
class SyncState {
  /** By ticket. */
  readonly exchanges = new Map<number, Exchange>();
  readonly joins = new Set<Join>();
  /** A join before this time is the first one: no seed has responded yet, and no member has been known for long. */
  newUntil: Millis = Infinity;
  /** The earliest time for another exchange because of a different digest. */
  digestSyncAt: Millis = 0;
  /** The earliest time for another correction of a peer with wrong data. */
  contradictAt: Millis = 0;
  /** When a member last sent an ack with the digest of this list. */
  agreedAt: Millis = -Infinity;
  /** Periodic exchanges that were skipped since the last one, because digests were equal. */
  skipped = 0;
  /** The random part of the first interval after which this member exchanges lists; undefined afterwards. */
  firstShare: number | undefined = undefined;
}

/** A running exchange of lists. */
export interface Exchange {
  readonly to: Address;
  readonly join: boolean;
  /** The peer sends only members that this one does not know. */
  readonly compares?: boolean;
  /** It belongs to this node's first join, so the user events from before are skipped. */
  readonly isFirst?: boolean;
  /** This node looks for its own cluster by itself, so no user event is skipped. */
  readonly isRejoin?: boolean;
}

/** The search for failed members: `reconnect.ts`. */
class ReconnectState {
  /** Failed members that are only in the lists of others, by name, with the time of the failure. */
  readonly heard = new Map<string, { readonly node: NodeState; readonly changedAt: Millis }>();
  /** The last ping to one of them. */
  ping: { readonly sequence: number; readonly address: Address } | undefined = undefined;
  attempts = 0;
}

/** One `join` of the application: the seeds without a response, and the results of the others. */
export interface Join {
  readonly ticket: number;
  /** By the ticket of the exchange. */
  readonly open: Map<number, Address>;
  readonly contacted: Address[];
  readonly failed: { readonly address: Address; readonly reason: string }[];
}

/** Another member with this node's name that is alive in somebody's list at another address. */
export interface Rival {
  readonly address: Address;
  readonly incarnation: number;
  /** Whether the rival is older by the wall clocks of both. This counts if the rival does not send its age. */
  readonly isOlderByClock: boolean;
  /** `younger`: it is running and will stop by itself. */
  state: 'asked' | 'silent' | 'younger';
  /** Of the running request to it. */
  ticket: number | undefined;
}

/** Whether members can be reached at their advertised addresses: `reachability.ts`. */
class ReachabilityState {
  /** Probes of this node that others have responded to since one of them last probed it. */
  acksSinceProbed = 0;
  /** Whether the others respond to this node but list it as down, because they cannot reach it. */
  isUnreached = false;
  /** Members that joined through this node from another host than they advertise, and have not responded yet. */
  readonly joinedFrom = new Map<string, string>();
}

/** Whether the cluster is small enough for one member to probe all others at once. */
export function canSweep({ list, config }: SwimState): boolean {
  return list.liveCount <= config.sweepMembersMax;
}

/** After a pause, a member counts as overloaded for this many probe intervals. */
const overloadIntervals = 5;
/** A member is strained for so many probe intervals after the last false alarm. */
const strainIntervals = 15;
/** A burst of false alarms counts for so many probe intervals. Strain hides the overload, so this outlasts it. */
const burstIntervals = 120;

/**
 * Whether this member of a large cluster has just been paused, and so starts no probes besides its regular ones. If all
 * members share an overloaded machine, each suspicion would cause sixteen TCP probes, and these the next suspicions.
 */
export function isOverloaded({ list, config, now, resumedAt, health }: SwimState): boolean {
  if (health.isStrained) return true;
  return list.liveCount > config.sweepMembersMax && now - resumedAt < overloadIntervals * config.probeIntervalMs;
}

/**
 * Another member has refuted a suspicion. This member of a large cluster probably shares an overloaded machine with it if
 * it was paused itself, or if its timers are late and false alarms about different members have come in a burst and
 * continue. It is then strained: it probes a quarter as often, and waits four times as long.
 *
 * Invariant: neither packet loss alone, nor a busy event loop with one slow neighbour at a time, makes a member strained.
 * Example: bob pauses, and cid ten seconds later. If all busy members were strained then, they would find a crash late.
 */
export function noteFalseAlarm(swim: SwimState, name: string): void {
  const { config, now, lateAt, resumedAt, falseAlarm: last } = swim;
  const strainMs = strainIntervals * config.probeIntervalMs;
  const recentMs = overloadIntervals * config.probeIntervalMs;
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

/** Counts a message that cannot be used. */
export function drop(swim: SwimState, reason: string): void {
  swim.effects.push({ type: 'drop', reason });
}

/** Tells the application what has happened to a member. */
export function emitMember(swim: SwimState, kind: MemberEventKind, record: MemberRecord): void {
  swim.effects.push({ type: 'member', kind, member: swim.list.view(record, swim.wallMs) });
}
