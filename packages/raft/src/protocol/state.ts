import { Deadlines, invariant, type Millis, type Random } from '@grp/core';
import type { RaftConfig } from '../config.ts';
import type { Effect, Refusal, Ticket } from './effects.ts';
import type { AppendResponse, LogReport, Message, RecoveryResponse } from './messages.ts';
import type {
  Configuration,
  Entry,
  HardState,
  LogIndex,
  LogPosition,
  RoleName,
  ServerId,
  SnapshotInfo,
  Term,
} from './types.ts';
import { allServers, Configurations, emptyConfiguration, isVoter, type ConfigurationEntry } from './configurations.ts';
import type { History } from './history.ts';
import { DiskQueue, LogView, type LogContents } from './log.ts';
import type { Progress } from './progress.ts';
import { paperRules, type Rules } from './rules.ts';

// What a server knows, and what goes into its machine at a start. The rules are functions in the other files: each takes
// this state first.

/** Everything that one server knows. Always: base ≤ snapshot, and applied ≤ applying ≤ commit ≤ last. */
export class RaftState {
  readonly id: ServerId;
  readonly priority: number;
  readonly config: RaftConfig;
  readonly rules: Rules;
  readonly random: Random;
  readonly deadlines = new Deadlines<DeadlineName>();
  /** The time of this step. */
  now: Millis = 0;
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  lastTicket: Ticket = 0;
  role: RoleName = 'follower';
  term: Term;
  vote: ServerId | undefined;
  /** The leader that this server follows in this term; its own id while it leads. */
  leader: ServerId | undefined;
  readonly log: LogView;
  /** Writes that are not on disk yet. */
  readonly disk: DiskQueue;
  readonly configurations: Configurations;
  commit: LogIndex;
  /** The last entry that was handed to the state machine. */
  applying: LogIndex;
  /** The last entry that the state machine has applied. */
  applied: LogIndex;
  snapshot: SnapshotInfo | undefined;
  /** The snapshot with which the host is replacing the log. */
  installing: SnapshotInfo | undefined;
  /** The leader's commit index when it was last heard. */
  leaderCommit: LogIndex | undefined;
  /** The index that this server must apply after its start to count as caught up. See `setCatchUpIndex`. */
  catchUpIndex: LogIndex | undefined;
  isLowOnSpace = false;
  /** Its state differs from that of the majority, so it must not lead. */
  isQuarantined = false;
  /** The disk has not responded for too long. */
  isStalled = false;
  /** After entries could not be read, the next attempt waits, because the disk may be corrupt. */
  noReadBefore: Millis = -Infinity;
  stoppedFor: string | undefined;
  /** After a pause, a leader does not step down before this time, because it could not receive responses. */
  graceUntil: Millis = 0;
  /** Additional time for other servers while their connections are open. */
  readonly peerBackoff: TimeoutBackoff;
  /** Additional time for this server's disk. */
  readonly diskBackoff: TimeoutBackoff;
  readonly election = new ElectionState();
  readonly following = new FollowingState();
  leading = new LeadingState(0);
  readonly handover = new HandoverState();
  readonly slowness = new SlownessState();
  readonly reads = new ReadsState();
  readonly applier = new ApplierState();
  readonly recovery: RecoveryState;
  readonly repair = new RepairState();

  constructor({ id, priority = 0, config, rules, random, bootstrap, restored, onDiskThrough }: RaftMachineOptions) {
    this.id = id;
    this.priority = priority;
    this.config = config;
    this.rules = { ...paperRules, ...rules };
    this.random = random.fork('raft');
    const snapshot = restored?.snapshot;
    const snapshotIndex = snapshot?.index ?? 0;
    const log = restored?.log ?? { base: { index: 0, term: 0 }, runs: [], last: 0 };
    this.log = new LogView(log, this.rules);
    this.disk = new DiskQueue(this.log);
    this.applier.hasTurn = snapshot !== undefined;
    this.applier.onDiskThrough = onDiskThrough;
    this.configurations = new Configurations(
      { index: snapshotIndex, configuration: snapshot?.configuration ?? bootstrap ?? emptyConfiguration },
      restored?.configurations,
    );
    const { term, vote } = hardStateOf(restored);
    this.term = term;
    this.vote = vote;
    // The hint may be after the end of a corrupt log.
    this.commit = Math.max(snapshotIndex, Math.min(restored?.commit ?? 0, log.last), log.base.index);
    this.snapshot = snapshot;
    this.applying = snapshotIndex;
    this.applied = this.applying;
    this.peerBackoff = new TimeoutBackoff(config.electionTimeoutMs);
    this.diskBackoff = new TimeoutBackoff(config.storageStallMs);
    this.recovery = new RecoveryState(restored?.damage ?? { log: false, hardState: false });
    invariant(log.base.index <= this.applied, 'what was compacted is in a snapshot');
    if (snapshot === undefined || this.log.term(snapshot.index) === snapshot.term) return;
    // After a crash between the installation of a snapshot and the removal of the log, both exist. The snapshot counts.
    invariant(this.commit === snapshot.index || this.commit === log.base.index, 'the log is behind');
    installed(this, snapshot, false);
  }

  get commitTerm(): Term {
    return this.log.term(this.commit) ?? 0;
  }

  get configuration(): Configuration {
    return this.configurations.current;
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.id);
  }

  /** All other servers of the configuration. */
  get peers(): ServerId[] {
    return allServers(this.configuration).filter((id) => id !== this.id);
  }
}

/** The options of the machine of one server. */
export interface RaftMachineOptions {
  readonly id: ServerId;
  /**
   * A whole number (default 0). Of the servers that are up to date, the one with the highest priority leads, then the
   * highest id.
   */
  readonly priority?: number;
  readonly config: RaftConfig;
  readonly random: Random;
  /** The first servers of the cluster, the same on each of them. Without it, this server waits to be added. */
  readonly bootstrap?: Configuration;
  readonly restored?: Restored;
  /** Only for a state machine that keeps its state on disk: the last entry that it has at the start. */
  readonly onDiskThrough?: LogIndex | undefined;
  /** Only for tests of the checkers. */
  readonly rules?: Partial<Rules>;
}

/** The stored data that the host has read; nothing on the first start. */
export interface Restored {
  readonly hardState: HardState;
  readonly log: LogContents;
  /** The configurations in the log. */
  readonly configurations: readonly ConfigurationEntry[];
  readonly snapshot: SnapshotInfo | undefined;
  /** Everything up to here was committed. The value may be too low. It may also be after the end of a corrupt log. */
  readonly commit: LogIndex;
  readonly damage: Damage;
}

/** The corruption that the storage reports at each start, until the effect `recovered` is on disk. */
export interface Damage {
  /** Entries at the end of the log may be missing: incomplete writes, or corrupt acknowledged entries. */
  readonly log: boolean;
  /** The term and the vote may be older than those that this server has sent. */
  readonly hardState: boolean;
  /** Set if more than a torn write is lost: entries up to here are known to have been committed. */
  readonly committed?: LogIndex;
  /** The last entry that the server is known to have held, if its usable log ends before that one. */
  readonly held?: LogPosition;
  /** The server has certainly held no entry after `held`, or after its log. */
  readonly isEndKnown?: boolean;
  /** The newest configuration that the server is known to have held. */
  readonly configuration?: ConfigurationEntry;
  /**
   * The terms of the stored entries, also of those after a corrupt one. If set, the storage can read those, and honours
   * `repairThrough`.
   */
  readonly history?: History;
  /** The stored entries do not follow this index, because a snapshot is lost. */
  readonly gapAfter?: LogIndex;
}

type DeadlineName = 'election' | 'heartbeat' | 'news' | 'stall' | 'transfer' | 'recovery';

/** When this server starts an election, and its votes: `roles.ts`, `election.ts`. */
class ElectionState {
  /**
   * When the leader was last heard. A start of this server counts as well, because a leader's lease may depend on a
   * vote before it.
   */
  leaderHeardAt: Millis = 0;
  /** Until then, the leader is not suspected, because its next message is arriving. No lease depends on this. */
  leaderMovesUntil: Millis = -Infinity;
  /** How many other voters start an election before this one, as the last leader has said. */
  rank: number | undefined;
  /** Peers with an open connection, if the host reports connections. */
  readonly connected = new Set<ServerId>();
  /** Peers that were silent for too long although their connection is open. */
  readonly doubted = new Set<ServerId>();
  /** How much longer this server has waited for the leader because of its own pauses. */
  postponedMs: Millis = 0;
  votes = new Map<ServerId, boolean>();
  /** The write with this server's own vote. */
  ownVoteNumber = 0;
  isTransfer = false;
  failedRounds = 0;
  /** When this server last became a candidate. */
  campaignedAt: Millis = 0;
  /** How long the last vote took, if that was longer than the election timeout. 0 once there is a leader. */
  lateVoteMs: Millis = 0;
  /** Since the leader was last heard, this server has refused a pre-vote because its own priority is higher. */
  hasObjected = false;
}

/** What a follower has received from its leader: `follower.ts`. */
class FollowingState {
  /** Up to here, the log is known to equal that of this term's leader. */
  verified: LogIndex = 0;
  verifiedTerm: Term = 0;
  /** The leader of that term, also after this server has given it up. */
  source: ServerId | undefined;
  round = 0;
  acknowledged: LogIndex = 0;
  mustRespond = false;
  mismatch: AppendResponse['mismatch'];
  /** A snapshot that is being received: how many bytes are stored, and how many will be after the current chunk. */
  staging: { readonly snapshot: SnapshotInfo; readonly offset: number; readonly saving?: number } | undefined;
}

/** What a leader knows about its followers in this term: `leader.ts`. */
export class LeadingState {
  readonly followers = new Map<ServerId, Progress>();
  /** The last round of heartbeats. */
  round = 0;
  /** When each round began, for the rounds that are not confirmed yet. */
  rounds: { readonly round: number; readonly at: Millis }[] = [];
  confirmedRound = 0;
  confirmedAt: Millis;
  mustBeat = false;
  /** Whether to send the commit index to the followers even without entries. */
  mustSendCommit = false;
  /** The results of `rankOf` for each follower; empty after a change of voters or priorities. */
  readonly ranks = new Map<ServerId, number>();
  uncommittedBytes = 0;
  readonly uncommitted: { readonly index: LogIndex; readonly bytes: number; readonly at: Millis }[] = [];
  /** The last time at which an entry was appended or a read needed a round. */
  usedAt: Millis;
  /** After this leader has asked another server to take over, it has no lease for the rest of the term. */
  hasAbdicated = false;

  constructor(now: Millis) {
    this.confirmedAt = now;
    this.usedAt = now;
  }
}

/** A handover of the leadership: `leader.ts`. */
class HandoverState {
  /** Set during a handover. Then proposals are refused, so that the next leader can receive all entries. */
  target: HandoverTarget | undefined;
  ledSince: Millis = 0;
  /** The earliest time for a handover to a voter of higher priority. */
  handoverCheckAt: Millis = 0;
  /** When the last handover has timed out. */
  failedAt: Millis = -Infinity;
  backOff = 1;
  /** The term for which a transfer has chosen this server. As its leader, it hands over only to a higher priority. */
  chosenTerm: Term | undefined;
}

interface HandoverTarget {
  readonly id: ServerId;
  readonly ticket?: Ticket | undefined;
  /** This server cannot continue to lead, so it waits only for the next leader. */
  readonly isUrgent: boolean;
  /** The next leader keeps the leadership although another server has a higher id. */
  readonly isLasting: boolean;
  isNotified: boolean;
}

/** What a server remembers of being a slow leader: `slowness.ts`. */
class SlownessState {
  /** When it was last too slow as leader. */
  noticedAt: Millis = -Infinity;
  /** When its disk last stalled. */
  stalledAt: Millis = -Infinity;
  /** The term in which it last stepped down because its queue was too old. */
  yieldedTerm: Term | undefined;
  /** When its last cooldown began. */
  cooldownAt: Millis = -Infinity;
  /** The last term in which it began a cooldown as leader. */
  cooldownTerm: Term | undefined;
  /** The level of that cooldown, or 0 before the first one. */
  level = 0;
}

/** Pending reads: `reads.ts`. */
class ReadsState {
  /** On the leader: reads that wait for a round. */
  unproven: UnprovenRead[] = [];
  /** On a follower: reads for which the leader was asked for an index. */
  readonly forwarded = new Map<Ticket, { readonly leader: ServerId; readonly at: Millis }>();
  /** How long the last of them has waited for the leader. */
  waitedMs: Millis = 0;
  /** Reads with a known index that the state machine has not reached yet. */
  unapplied: { readonly ticket: Ticket; readonly index: LogIndex; readonly mustConfirm: boolean }[] = [];
  /** Reads under a lease that are being served. The lease must still be valid afterwards. */
  readonly unconfirmed = new Set<Ticket>();
}

export interface UnprovenRead {
  readonly ticket: Ticket;
  /** The server that forwarded the read; undefined: a client of this server. */
  readonly from: ServerId | undefined;
  readonly mode: 'read-index' | 'lease';
  /** The commit index at the time of the request; undefined while the leader does not know it (§8). */
  index: LogIndex | undefined;
  /** The round that must be confirmed; undefined until a round has started after the request. */
  round: number | undefined;
}

/** Entries on the way to the state machine, and its snapshots: `applier.ts`. */
class ApplierState {
  /** Entries that are being read from disk. */
  reading: Ticket | undefined;
  /** Handed to the state machine, but not applied yet. */
  open: { readonly last: LogIndex; readonly bytes: number }[] = [];
  openBytes = 0;
  isTakingSnapshot = false;
  /** A snapshot was requested. */
  isSnapshotWanted = false;
  /** Whether its snapshots are already shifted against those of the other servers: see `shareOfPeriod`. */
  hasTurn = false;
  /** Bytes of entries handed to the state machine since the last snapshot. */
  bytesSince = 0;
  /** The same value at the start of the current snapshot. */
  bytesTaken = 0;
  /** The last command that was handed over since the start. */
  commandIndex: LogIndex = 0;
  noSnapshotBefore: Millis = -Infinity;
  /** Entries up to here are removed as soon as a snapshot has them, because one of them cannot be read. */
  damagedIndex: LogIndex = 0;
  /** The id of a snapshot that cannot be read. */
  damagedSnapshot: string | undefined;
  /** As in `RaftMachineOptions`; 0 after a snapshot has replaced the state. */
  onDiskThrough: LogIndex | undefined;
}

/** What a server with a corrupt log or hard state has learned: `recovery.ts`. */
class RecoveryState {
  /** A nonce that distinguishes this start from earlier ones. */
  life = 0;
  isNeeded: boolean;
  isTermUnknown: boolean;
  readonly reports = new Map<ServerId, RecoveryResponse>();
  goal: { readonly term: Term; readonly through: LogIndex } | undefined;

  /** What the start has found; empty after the recovery. */
  damage: Partial<Damage>;
  /** When other voters have last said that they recover. */
  readonly requestedAt = new Map<ServerId, Millis>();

  constructor(damage: Damage) {
    const { log, hardState } = damage;
    this.damage = damage;
    this.isNeeded = log || hardState;
    this.isTermUnknown = hardState;
  }
}

/** The search for good copies of entries while there is no leader: `repair.ts`. */
class RepairState {
  readonly reports = new Map<ServerId, LogReport>();
  /** For each running read from disk, the server that requested it. */
  readonly reads = new Map<Ticket, ServerId>();
  /** The server that has supplied the entries which are being written. */
  source: ServerId | undefined;
  /** The servers of which a long message was arriving since the last poll. */
  readonly sending = new Set<ServerId>();
  polledAt: Millis = -Infinity;
  pollCount = 0;
}

/** Longest additional time. */
const extraMsMax = 3_000;
/** After this time without a false alarm, the additional time is halved. */
const calmMs = 60_000;

/**
 * Time that a server waits in addition to the configured timeout. Each false alarm doubles it. Otherwise, there would
 * be one election after another on a machine that is always late.
 */
class TimeoutBackoff {
  readonly #stepMs: Millis;
  #changedAt: Millis = 0;
  extraMs: Millis = 0;

  /** @param stepMs what the first false alarm adds */
  constructor(stepMs: Millis) {
    this.#stepMs = stepMs;
  }

  /** The silent peer or disk has responded after all. */
  falseAlarm(now: Millis): void {
    this.extraMs = Math.min(Math.max(this.extraMs * 2, this.#stepMs), extraMsMax);
    this.#changedAt = now;
  }

  /** There is no problem at the moment. */
  calm(now: Millis): void {
    if (this.extraMs === 0 || now - this.#changedAt < calmMs) return;
    this.extraMs = this.extraMs > this.#stepMs ? this.extraMs / 2 : 0;
    this.#changedAt = now;
  }
}

/**
 * The term and vote to start with. If the log shows a later term than the hard state, that term counts. This server has
 * not voted in it, because a vote would be on disk.
 */
function hardStateOf(restored: Restored | undefined): HardState {
  if (restored === undefined) return { term: 0, vote: undefined };
  const { hardState, log, snapshot, damage } = restored;
  const seen = Math.max(log.runs.at(-1)?.term ?? log.base.term, snapshot?.term ?? 0, damage.held?.term ?? 0);
  return seen > hardState.term ? { term: seen, vote: undefined } : hardState;
}

export function emit(state: RaftState, effect: Effect): void {
  state.effects.push(effect);
}

export function send(state: RaftState, to: ServerId, message: Message): void {
  state.effects.push({ type: 'send', to, message });
}

export function refuse(state: RaftState, ticket: Ticket, reason: Refusal): void {
  state.effects.push({ type: 'refused', ticket, reason, leader: state.leader });
}

/** Counts a message that cannot be used. */
export function drop(state: RaftState, reason: string): void {
  state.effects.push({ type: 'drop', reason });
}

export function setTerm(state: RaftState, term: Term, vote: ServerId | undefined): void {
  invariant(term > state.term, 'terms only rise');
  state.repair.reports.clear();
  state.term = term;
  state.vote = vote;
  state.disk.touchHardState();
}

export function setVote(state: RaftState, vote: ServerId): void {
  if (state.vote === vote) return;
  invariant(state.vote === undefined, 'one vote per term');
  state.vote = vote;
  state.disk.touchHardState();
}

export function setCommit(state: RaftState, index: LogIndex): void {
  invariant(index > state.commit, 'the commit index only rises');
  invariant(index <= state.log.lastIndex, 'what is committed is in the log');
  state.commit = index;
}

export function appendToLog(state: RaftState, entries: readonly Entry[]): void {
  const { log, configurations } = state;
  log.append(entries);
  const before = configurations.newest;
  configurations.append(entries);
  if (configurations.newest !== before) emitConfiguration(state);
}

export function truncateFrom(state: RaftState, index: LogIndex): void {
  const { log, configurations, disk } = state;
  invariant(state.role !== 'leader', 'a leader only appends to its log (§5.3)');
  invariant(index > state.commit, 'a committed entry is never removed');
  const before = configurations.newest;
  log.truncateFrom(index);
  configurations.truncateFrom(index);
  disk.truncated(index);
  if (configurations.newest !== before) emitConfiguration(state);
}

/** A snapshot has replaced the log. */
export function installed(state: RaftState, snapshot: SnapshotInfo, isOnDisk = true): void {
  const { index, term, configuration } = snapshot;
  invariant(index >= state.commit, 'a snapshot never takes back what is committed');
  state.log.reset(snapshot);
  state.disk.emptied({ index, term }, isOnDisk);
  state.configurations.reset({ index, configuration });
  state.snapshot = snapshot;
  state.commit = index;
  state.applying = index;
  state.applied = index;
  emitConfiguration(state);
}

/** The newest configuration of the log, or a later one that a corrupt log has lost and not got back yet. */
export function knownConfiguration({ recovery, log, configurations }: RaftState): ConfigurationEntry {
  const lost = recovery.damage.configuration;
  return lost !== undefined && lost.index > log.lastIndex ? lost : configurations.newest;
}

export function emitConfiguration(state: RaftState): void {
  emit(state, { type: 'configuration', ...knownConfiguration(state) });
}

/**
 * The priority that a quarantined server reports. It is below any that a program can set, so no leader hands over to
 * it.
 */
export const quarantinePriority = -(2 ** 51) - 1;
