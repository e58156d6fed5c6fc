// All the protocol state of one Raft server. `RaftMachine` (machine.ts) owns one `RaftState`, and most other files in
// this directory consist of functions that take it as their first argument.
//
// The machine does no I/O. It runs in "steps": each step handles a batch of inputs, changes this state, and collects
// "effects", such as messages to send and entries to write. The "host" is the code around the machine, which performs
// the effects and feeds their results back as inputs. A "ticket" is a number that matches a result to its request.
//
// The "hard state" is the term and vote. A leader numbers its heartbeats in "rounds". When a quorum has answered a
// round, no other leader can be elected for a while. That time is the leader's "lease", in which it may serve reads
// without asking anyone. A bare section number refers to the Raft paper.
//
// The file has three parts:
// - `RaftState`, and the options and stored data from which it is built when the server starts.
// - One class for the state of each area of the protocol, such as elections or reads.
// - Helpers that emit effects, or that change the term, vote, commit index and log while checking Raft's invariants.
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

/**
 * The protocol state of one server. These invariants hold after every step:
 * - `log.base.index` ≤ `snapshot.index`, so every compacted entry is in the snapshot.
 * - `applied` ≤ `applying` ≤ `commit` ≤ `log.lastIndex`.
 */
export class RaftState {
  readonly id: ServerId;
  readonly priority: number;
  readonly config: RaftConfig;
  /** Raft's safety rules. They are a table so that tests can break one on purpose. */
  readonly rules: Rules;
  readonly random: Random;
  /** The running timers. */
  readonly deadlines = new Deadlines<DeadlineName>();
  /** The time of this step. */
  now: Millis = 0;
  /** The effects of this step, in order. */
  effects: Effect[] = [];
  /** The last ticket that the machine has issued for a read from disk. */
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
  /** The commit index in the last `append-request` from a leader. */
  leaderCommit: LogIndex | undefined;
  /** The index that this server must apply after its start to count as caught up. See `setCatchUpIndex`. */
  catchUpIndex: LogIndex | undefined;
  /** Whether the disk is nearly full. The server then accepts no entries and starts no election. */
  isLowOnSpace = false;
  /** Whether this server's state machine differs from that of the majority. Such a server must not lead. */
  isQuarantined = false;
  /** Whether a disk write has been pending for too long. */
  isStalled = false;
  /** After a failed read of entries, the earliest time for the next read. This avoids a busy loop on a corrupt disk. */
  noReadBefore: Millis = -Infinity;
  /** The reason why this server has stopped after a disk failure. Once it is set, the machine ignores all inputs. */
  stoppedFor: string | undefined;
  /**
   * After its process was paused, a leader doesn't step down before this time. It first has to read the responses that
   * arrived during the pause.
   */
  graceUntil: Millis = 0;
  /** Extends the timeouts for other servers after they were wrongly suspected. */
  readonly peerBackoff: TimeoutBackoff;
  /** Extends the timeout for disk writes once a write that seemed stalled has completed. */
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
    // The stored commit index may lie beyond the usable end of a corrupt log.
    this.commit = Math.max(snapshotIndex, Math.min(restored?.commit ?? 0, log.last), log.base.index);
    this.snapshot = snapshot;
    this.applying = snapshotIndex;
    this.applied = this.applying;
    this.peerBackoff = new TimeoutBackoff(config.electionTimeoutMs);
    this.diskBackoff = new TimeoutBackoff(config.storageStallMs);
    this.recovery = new RecoveryState(restored?.damage ?? { log: false, hardState: false });
    invariant(log.base.index <= this.applied, 'what was compacted is in a snapshot');

    if (snapshot === undefined || this.log.term(snapshot.index) === snapshot.term) return;
    // The log doesn't match the snapshot: the server crashed after storing a received snapshot, but before emptying the
    // log. Finish that installation now.
    invariant(this.commit === snapshot.index || this.commit === log.base.index, 'the log is behind');
    installed(this, snapshot, /* isOnDisk */ false);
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

/** The options for creating a `RaftMachine`. */
export interface RaftMachineOptions {
  readonly id: ServerId;
  /**
   * An integer (default 0). Among the servers that are up to date, the one with the highest priority becomes the
   * leader. The highest id breaks a tie.
   */
  readonly priority?: number;
  readonly config: RaftConfig;
  readonly random: Random;
  /**
   * The group's initial configuration, which must be the same on all servers in it. Without it, this server waits to be
   * added to a group.
   */
  readonly bootstrap?: Configuration;
  readonly restored?: Restored;
  /** Only for a state machine that keeps its state on disk: the last entry that this state already contains. */
  readonly onDiskThrough?: LogIndex | undefined;
  /** Replaces safety rules, to test that the checkers catch the mistake. Never use it in production. */
  readonly rules?: Partial<Rules>;
}

/** What the host has read from storage. There is none when a server starts for the first time. */
export interface Restored {
  readonly hardState: HardState;
  readonly log: LogContents;
  /** The configurations in the log. */
  readonly configurations: readonly ConfigurationEntry[];
  readonly snapshot: SnapshotInfo | undefined;
  /**
   * An index that is known to be committed. It may be outdated, and it may lie beyond the usable end of a corrupt log.
   */
  readonly commit: LogIndex;
  readonly damage: Damage;
}

/**
 * The corruption that the storage has found. The storage must report it at every start, until the effect `recovered` is
 * on disk. The "usable" log is the part before the first corrupt entry.
 */
export interface Damage {
  /** Whether the usable log may lack entries, because of an incomplete write or because entries are corrupt. */
  readonly log: boolean;
  /** Whether the stored term and vote may be older than those that this server has sent to others. */
  readonly hardState: boolean;
  /** Set only if more than a torn last write is lost. The entries up to this index are known to be committed. */
  readonly committed?: LogIndex;
  /** The last entry that the server is known to have stored. Set only if the usable log ends before it. */
  readonly held?: LogPosition;
  /** Whether it is certain that the server stored nothing after `held` or, without `held`, after its usable log. */
  readonly isEndKnown?: boolean;
  /** The newest configuration that the server is known to have stored, even if it is not in the usable log. */
  readonly configuration?: ConfigurationEntry;
  /**
   * The terms of the stored entries, including those after a corrupt entry. A storage that sets this must be able to
   * read those entries, and to overwrite corrupt ones in place (see `repairThrough` in the effect `persist`).
   */
  readonly history?: History;
  /** Set if a snapshot is lost. The usable log ends at this index, and a gap separates it from the stored entries. */
  readonly gapAfter?: LogIndex;
}

/**
 * The machine's timers. `news` sends a new commit index that no entries have carried to the followers, `stall` detects
 * a write that takes too long, `transfer` is the timeout of a leadership handover, and `recovery` repeats the requests
 * of a server with a corrupt log or hard state.
 */
type DeadlineName = 'election' | 'heartbeat' | 'news' | 'stall' | 'transfer' | 'recovery';

/** The state of the election timer and of this server's candidacy. See roles.ts and election.ts. */
class ElectionState {
  /**
   * When this server last heard from a leader. It is also set when the server starts, because a leader's lease may
   * still rely on a response that this server sent before the restart.
   */
  leaderHeardAt: Millis = 0;
  /**
   * This server grants no pre-vote before this time, because a long message from the leader is still arriving. Unlike
   * `leaderHeardAt`, this is not a promise on which a lease may rely.
   */
  leaderMovesUntil: Millis = -Infinity;
  /** The number of voters that should start an election before this server, as assigned by the last leader. */
  rank: number | undefined;
  /** Peers with an open connection, if the host reports connections. */
  readonly connected = new Set<ServerId>();
  /** Peers that timed out although their connection is open. If one sends a message, it was a false alarm. */
  readonly doubted = new Set<ServerId>();
  /** How long this server has postponed its election because its own process was paused. */
  postponedMs: Millis = 0;
  /** The responses in the current election or pre-vote. True means that the vote was granted. */
  votes = new Map<ServerId, boolean>();
  /**
   * The number of the disk write that contains this server's vote for itself. The vote is valid once that is durable.
   */
  ownVoteNumber = 0;
  /** Whether the leader asked for the current election, in order to hand over to this server. */
  isTransfer = false;
  /** How many elections and pre-votes of this server have timed out since there was last a leader. */
  failedRounds = 0;
  /** When this server last became a candidate. */
  campaignedAt: Millis = 0;
  /**
   * How long the last vote took to arrive, if that exceeded the election timeout. It lengthens the next election, and
   * is reset to 0 once there is a leader.
   */
  lateVoteMs: Millis = 0;
  /**
   * Whether this server has refused a pre-vote because its own priority is higher. It does so at most once until there
   * is a leader again.
   */
  hasObjected = false;
}

/** What a follower has received from its leader, and what its next response must contain. See follower.ts. */
class FollowingState {
  /** The log is known to match that of the leader of `verifiedTerm` up to this index. */
  verified: LogIndex = 0;
  verifiedTerm: Term = 0;
  /** The leader of `verifiedTerm`. Unlike `RaftState.leader`, it stays set after an election timeout. */
  source: ServerId | undefined;
  /** The latest round of heartbeats that this server has received from that leader. */
  round = 0;
  /** The match index in the last response. */
  acknowledged: LogIndex = 0;
  /** Whether to send a response even if the match index has not risen. */
  mustRespond = false;
  /** The rejection to send in the next response. */
  mismatch: AppendResponse['mismatch'];
  /**
   * The snapshot that is being received. `offset` bytes of it are stored. While a chunk is being written, `saving` is
   * the offset at which that chunk ends.
   */
  staging: { readonly snapshot: SnapshotInfo; readonly offset: number; readonly saving?: number } | undefined;
}

/** The state of a leader, which is created anew for each term that it leads. See leader.ts. */
export class LeadingState {
  readonly followers = new Map<ServerId, Progress>();
  /** The number of the latest round of heartbeats. A round is "confirmed" when a quorum has responded to it. */
  round = 0;
  /** When each round began, for the rounds that are not confirmed yet. */
  rounds: { readonly round: number; readonly at: Millis }[] = [];
  /** The latest confirmed round, or 0 if there is none yet. */
  confirmedRound = 0;
  /** When `confirmedRound` began. The lease is measured from this time. */
  confirmedAt: Millis;
  /** Whether a round has begun whose heartbeats are not sent yet. */
  mustBeat = false;
  /** Whether to send the commit index to the followers even without entries. */
  mustSendCommit = false;
  /**
   * For each follower, the number of voters that should start an election before it. This cache is cleared when the
   * configuration or a priority changes.
   */
  readonly ranks = new Map<ServerId, number>();
  uncommittedBytes = 0;
  /** The entries that this leader has appended and not yet committed, with their sizes and when they were appended. */
  readonly uncommitted: { readonly index: LogIndex; readonly bytes: number; readonly at: Millis }[] = [];
  /** The last time at which an entry was appended or a read needed a round. */
  usedAt: Millis;
  /** Whether this leader has told another server to take over. If so, it has no lease for the rest of the term. */
  hasAbdicated = false;

  constructor(now: Millis) {
    this.confirmedAt = now;
    this.usedAt = now;
  }
}

/** The state of leadership handovers. A "transfer" is a handover that a caller has requested. See handover.ts. */
class HandoverState {
  /** Set during a handover. Proposals are refused meanwhile, so that the target can catch up with the log. */
  target: HandoverTarget | undefined;
  /** When this server last became the leader. */
  ledSince: Millis = 0;
  /** When the leader next checks whether to hand over to a voter with a higher priority. */
  handoverCheckAt: Millis = 0;
  /** When a handover last timed out. */
  failedAt: Millis = -Infinity;
  /** Multiplies the wait before a handover to a voter with a higher priority. It doubles with each attempt. */
  backOff = 1;
  /**
   * The term that this server was chosen to lead by a transfer with `isLasting`. In that term, it hands over to a voter
   * with a higher priority, but not to one that merely has a higher id.
   */
  chosenTerm: Term | undefined;
}

interface HandoverTarget {
  readonly id: ServerId;
  /** Identifies the caller's request. Absent if the leader started the handover by itself. */
  readonly ticket?: Ticket | undefined;
  /**
   * Whether this server is unable to keep leading. The handover then doesn't wait for a configuration change to end.
   */
  readonly isUrgent: boolean;
  /** Whether the target should keep the leadership even if another server with the same priority has a higher id. */
  readonly isLasting: boolean;
  /** Whether `timeout-now` was sent to the target. */
  isNotified: boolean;
}

/** When this server was too slow, and its "cooldown", during which it avoids leading. See slowness.ts. */
class SlownessState {
  /** When this server was last found to be too slow as leader. */
  noticedAt: Millis = -Infinity;
  /** When this server's disk last stalled. */
  stalledAt: Millis = -Infinity;
  /** The term in which this server last stepped down because entries waited too long in its queue. */
  yieldedTerm: Term | undefined;
  /** When the last cooldown began. */
  cooldownAt: Millis = -Infinity;
  /** The last term in which this server began a cooldown while it was the leader. */
  cooldownTerm: Term | undefined;
  /** The level of the last cooldown, which determines its duration. It is 0 before the first cooldown. */
  level = 0;
}

/** The queues of pending linearizable reads. See reads.ts. */
class ReadsState {
  /** On the leader: reads that wait for proof that this server still leads. */
  unproven: UnprovenRead[] = [];
  /** On a follower: reads for which the leader was asked for an index. */
  readonly forwarded = new Map<Ticket, { readonly leader: ServerId; readonly at: Millis }>();
  /** How long the last forwarded read waited for the leader. */
  waitedMs: Millis = 0;
  /** Reads that wait for the state machine to reach their index. `mustConfirm` marks those that rely on the lease. */
  unapplied: { readonly ticket: Ticket; readonly index: LogIndex; readonly mustConfirm: boolean }[] = [];
  /** Reads under a lease that are being served. The lease must still be valid afterwards. */
  readonly unconfirmed = new Set<Ticket>();
}

export interface UnprovenRead {
  readonly ticket: Ticket;
  /** The follower that forwarded the read, or undefined if it comes from a client of this server. */
  readonly from: ServerId | undefined;
  /** `read-index` always waits for a new round. `lease` skips the round if the lease is valid. */
  readonly mode: 'read-index' | 'lease';
  /**
   * The commit index that the read must see. Undefined until the leader has committed an entry of its own term (§8).
   */
  index: LogIndex | undefined;
  /** The round that must be confirmed. It is set together with `index`, unless the lease covers the read. */
  round: number | undefined;
}

/** The entries on their way to the state machine, and the schedule of snapshots. See applier.ts. */
class ApplierState {
  /** Identifies the pending disk read of committed entries that are no longer in memory. */
  reading: Ticket | undefined;
  /** The batches of entries that were handed to the state machine, but are not applied yet. */
  open: { readonly last: LogIndex; readonly bytes: number }[] = [];
  openBytes = 0;
  isTakingSnapshot = false;
  /** Whether to take a snapshot as soon as possible, even if none is due. */
  isSnapshotWanted = false;
  /** Whether this server's snapshots are already staggered against those of the others. See `shareOfPeriod`. */
  hasTurn = false;
  /** Bytes of entries handed to the state machine since the last snapshot. */
  bytesSince = 0;
  /** The value of `bytesSince` when this server last began to take a snapshot. */
  bytesTaken = 0;
  /** The index of the last command that was handed to the state machine since this server started. */
  commandIndex: LogIndex = 0;
  /** After a failed snapshot, the earliest time for an automatic retry. */
  noSnapshotBefore: Millis = -Infinity;
  /**
   * An entry up to this index is unreadable, so the log is compacted up to here as soon as a snapshot covers it. It is
   * 0 if no such entry was found.
   */
  damagedIndex: LogIndex = 0;
  /** The id of a snapshot that cannot be read. */
  damagedSnapshot: string | undefined;
  /** See `RaftMachineOptions.onDiskThrough`. It becomes 0 when a received snapshot replaces the state on disk. */
  onDiskThrough: LogIndex | undefined;
}

/** The progress of a server that is recovering from a corrupt log or hard state. See recovery.ts. */
class RecoveryState {
  /** A nonce that distinguishes this recovery from earlier ones, so that stale responses can be ignored. */
  life = 0;
  /** Whether this server is recovering. */
  isNeeded: boolean;
  /** Whether the term and vote may be lost, and some voter has yet to report its term. */
  isTermUnknown: boolean;
  /** The latest response from each server. */
  readonly reports = new Map<ServerId, RecoveryResponse>();
  /** The recovery ends when the log matches that of the leader of `term` up to the index `through`. */
  goal: { readonly term: Term; readonly through: LogIndex } | undefined;

  /** The corruption that was found when the server started. It is empty after the recovery. */
  damage: Partial<Damage>;
  /** When each other voter last sent a `recovery-request`. Only the status uses this. */
  readonly requestedAt = new Map<ServerId, Millis>();

  constructor(damage: Damage) {
    const { log, hardState } = damage;
    this.damage = damage;
    this.isNeeded = log || hardState;
    this.isTermUnknown = hardState;
  }
}

/** The search for good copies of corrupt entries while there is no leader. See repair.ts. */
class RepairState {
  /** What each other server has reported about its log. It is cleared when the term changes. */
  readonly reports = new Map<ServerId, LogReport>();
  /** For each running read from disk, the server that requested it. */
  readonly reads = new Map<Ticket, ServerId>();
  /** The server that has supplied the entries which are being written. */
  source: ServerId | undefined;
  /** The servers from which part of a long message has arrived since the last poll. */
  readonly sending = new Set<ServerId>();
  /** When this server last sent a `repair-request` to all others, which is called a poll. */
  polledAt: Millis = -Infinity;
  /** Lets successive polls rotate through the logs that this server could rebuild. */
  pollCount = 0;
}

/** The most that a `TimeoutBackoff` adds to a timeout. */
const extraMsMax = 3_000;
/** After this long without a false alarm, the extra time is halved. */
const calmMs = 60_000;

/**
 * Extra time that a server adds to a configured timeout. It doubles with each false alarm, and decays when there are
 * none. Without it, an overloaded machine that is always late would cause one election after another.
 */
class TimeoutBackoff {
  readonly #stepMs: Millis;
  #changedAt: Millis = 0;
  extraMs: Millis = 0;

  /** @param stepMs the extra time after the first false alarm */
  constructor(stepMs: Millis) {
    this.#stepMs = stepMs;
  }

  /** Call this when a peer or disk that had timed out responds after all. */
  falseAlarm(now: Millis): void {
    this.extraMs = Math.min(Math.max(this.extraMs * 2, this.#stepMs), extraMsMax);
    this.#changedAt = now;
  }

  /** Call this regularly while nothing is late, so that the extra time can decay. */
  calm(now: Millis): void {
    if (this.extraMs === 0 || now - this.#changedAt < calmMs) return;
    this.extraMs = this.extraMs > this.#stepMs ? this.extraMs / 2 : 0;
    this.#changedAt = now;
  }
}

/**
 * Returns the term and vote to start with. If the log or snapshot shows a later term than the hard state, the server
 * adopts that term. It has not voted in it, because a vote would have been stored together with the term.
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

/** Reports that a message was ignored, so that the host can count it. */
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

/** Appends entries in memory. The step's write stores them, and a configuration among them applies immediately. */
export function appendToLog(state: RaftState, entries: readonly Entry[]): void {
  const { log, configurations } = state;
  log.append(entries);
  const before = configurations.newest;
  configurations.append(entries);
  if (configurations.newest !== before) emitConfiguration(state);
}

/** Removes the entry at `index` and all later entries, together with their configurations. */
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

/**
 * Resets the log, the configuration and the indexes to a snapshot that has been installed.
 * @param isOnDisk whether the log on disk is already empty. If not, the next write empties it.
 */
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

/**
 * Returns the newest configuration that this server knows of. That is normally the newest one in its log. During a
 * recovery, it may come from an entry beyond the end of the usable log.
 */
export function knownConfiguration({ recovery, log, configurations }: RaftState): ConfigurationEntry {
  const lost = recovery.damage.configuration;
  return lost !== undefined && lost.index > log.lastIndex ? lost : configurations.newest;
}

export function emitConfiguration(state: RaftState): void {
  emit(state, { type: 'configuration', ...knownConfiguration(state) });
}

/**
 * The priority that a quarantined server reports (see `RaftState.isQuarantined`). It is lower than any priority that an
 * application can set, and leaders don't hand over to a server that reports it.
 */
export const quarantinePriority = -(2 ** 51) - 1;
