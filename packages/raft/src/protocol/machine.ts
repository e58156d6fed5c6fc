// The entry point of the Raft protocol for one server. `RaftMachine` does no I/O and reads no clock, so the same code
// runs in production and in simulations. Its "host", normally `Replica` in server/replica.ts, calls `step` with a batch
// of inputs and performs the effects that come back. Both are defined in effects.ts.
//
// A step has three phases:
// 1. Each input is dispatched through `inputHandlers`, and each message through `messageHandlers`.
// 2. `runDeadlines` fires the timers that are due.
// 3. `endStep` sends, writes and applies what has changed. Doing this once per step batches the work of many inputs.
//
// This file also detects a stalled disk and reports the server's status. The protocol's state is in `RaftState`
// (state.ts), and its rules are functions in the modules imported below.
//
// A bare section number such as §8 refers to the Raft paper (Ongaro and Ousterhout, 2014). "Ongaro 2014" is the
// dissertation.
import { invariant, type Machine, type Millis, type Wake } from '@grp/core';
import type { Effect, Input, Ticket } from './effects.ts';
import type { Message } from './messages.ts';
import type { Configuration, LogIndex, RoleName, ServerId, Term } from './types.ts';
import * as applier from './applier.ts';
import { serverNamed, type ConfigurationEntry } from './configurations.ts';
import * as election from './election.ts';
import * as follower from './follower.ts';
import * as handover from './handover.ts';
import * as leader from './leader.ts';
import * as reads from './reads.ts';
import * as recovery from './recovery.ts';
import * as repair from './repair.ts';
import { becomeFollower } from './roles.ts';
import { considerYielding, recordStall, sitOutElection, wasSlow } from './slowness.ts';
import { drop, emit, knownConfiguration, RaftState, refuse, send, type RaftMachineOptions } from './state.ts';

/** If a timer is late by more than this, we assume that the process or its computer was paused. */
const lateMs = 3;

/** The status of a server at one moment: its role, its term, and how far its log has got. */
export interface RaftStatus extends recovery.RecoveryStatus {
  readonly id: ServerId;
  readonly role: RoleName;
  readonly term: Term;
  readonly vote: ServerId | undefined;
  readonly leader: ServerId | undefined;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /**
   * The index of the last applied command, or of the snapshot if that is newer. 0 means that the state machine has no
   * data.
   */
  readonly commandIndex?: LogIndex;
  /** The last entry that is synced to this server's disk. */
  readonly durableIndex: LogIndex;
  /** The first entry that has not been compacted away. */
  readonly firstIndex: LogIndex;
  /** The last entry that the newest snapshot covers, or 0 if there is no snapshot. */
  readonly snapshotIndex: LogIndex;
  readonly configuration: Configuration;
  /** The index of the log entry that holds `configuration`, or 0 for the group's initial configuration. */
  readonly configurationIndex: LogIndex;
  /** The newest configuration that is known to be committed. */
  readonly committedConfiguration: ConfigurationEntry;
  /**
   * Whether this server has applied the commands that were acknowledged before it started, is not far behind now, and
   * knows the voters of its group. It may still lack the latest commands, so use `read` if you need them.
   */
  readonly isCaughtUp: boolean;
  /** True while this server recovers from a possible loss of log entries, or of its term and vote. */
  readonly isRecovering: boolean;
  /** True while this server's disk is nearly full. It then accepts no entries, and does not stand for election. */
  readonly isLowOnSpace?: boolean;
  /**
   * True if, within the last minute, this server was the leader and its network, disk or CPU was too slow for the load.
   */
  readonly isSlow?: boolean;
  /**
   * Describes any corruption that this server has found on its disk within the last day. Corruption found at startup
   * appears here only if the server is the sole voter.
   */
  readonly damage?: string;
  /** Why the server has stopped, or undefined while it is running. */
  readonly stoppedFor: string | undefined;
  /** The progress of each follower. Empty unless this server is the leader. */
  readonly followers: Readonly<Record<string, FollowerStatus>>;
  /**
   * The other servers that granted a vote or pre-vote in this server's current attempt to be elected. Empty unless it
   * is a candidate or pre-candidate.
   */
  readonly votes: readonly ServerId[];
}

/** The part of the status that each request needs. */
export type RaftSummary = Pick<RaftStatus, 'role' | 'term' | 'leader' | 'appliedIndex' | 'isRecovering'>;

/** What the leader knows about one follower. */
export interface FollowerStatus {
  /** The follower's log on disk is known to match the leader's up to this index. */
  readonly match: LogIndex;
  /** The next entry that the leader will send. */
  readonly next: LogIndex;
  /** Whether the leader is searching for the point where the logs agree, streaming entries, or sending a snapshot. */
  readonly mode: 'probe' | 'replicate' | 'snapshot';
  /** The time since the follower's last response. */
  readonly silentMs?: Millis;
  /** True while the follower is not caught up: see the setting `caughtUpEntries`. */
  readonly isBehind?: boolean;
  /** True while the follower's disk has no room for more entries. */
  readonly isLowOnSpace?: boolean;
  /** True while the follower responds, but stores entries seconds later than a quorum does. */
  readonly isSlow?: boolean;
}

/**
 * The Raft protocol for one server, without any I/O.
 *
 * The host must perform the effects in order, especially `persist` and `install-snapshot`, and pass each result back as
 * an input. A message that depends on a write is only sent after the input `durable` has confirmed that write.
 */
export class RaftMachine implements Machine<Input, Effect> {
  readonly #state: RaftState;
  /** The contents of the last `role` effect, so that only changes are emitted. */
  #reported: { readonly role: RoleName; readonly term: Term; readonly leader: ServerId | undefined } | undefined;

  constructor(options: RaftMachineOptions) {
    this.#state = new RaftState(options);
  }

  /** Processes the inputs and any timers that are due, and returns the effects for the host to perform. */
  step(inputs: readonly (Input | Wake)[], now: Millis): readonly Effect[] {
    const state = this.#state;
    // How late the earliest timer is. The value is negative if no timer is due yet.
    const pausedMs = now - (this.nextDeadline() ?? now);
    state.now = now;
    for (const input of inputs) {
      if (state.stoppedFor === undefined) (inputHandlers[input.type] as InputHandler<never>)(state, input as never);
    }
    if (state.stoppedFor === undefined) {
      if (pausedMs > lateMs) {
        // The peers only seem silent, because we were not running. Allow time to read their messages.
        election.postponeElection(state, pausedMs);
        leader.postponeStepDown(state, pausedMs);
      }
      // A leader that is too slow for the load steps down (slowness.ts).
      if (state.role === 'leader') considerYielding(state);
      runDeadlines(state, pausedMs);
      this.#emitRole();
      endStep(state);
      setCatchUpIndex(state);
    }
    const { effects } = state;
    state.effects = [];
    return effects;
  }

  /** When the host must call `step` again even if there is no input, or undefined if no timer is running. */
  nextDeadline(): Millis | undefined {
    return this.#state.stoppedFor === undefined ? this.#state.deadlines.earliest() : undefined;
  }

  /**
   * Whether the leader's lease allows a linearizable read right now, without any message (Ongaro 2014, §6.4.1). The
   * lease is the time after a successful round of heartbeats during which no other leader can be elected.
   */
  isLeased(now: Millis): boolean {
    return this.#state.stoppedFor === undefined && reads.isLeased(this.#state, now);
  }

  /** Much cheaper than `status`, which also describes each follower. */
  summary(): RaftSummary {
    const { role, term, leader, applied, recovery } = this.#state;
    return { role, term, leader, appliedIndex: applied, isRecovering: recovery.isNeeded };
  }

  status(): RaftStatus {
    const state = this.#state;
    const { log, configurations, election, leading } = state;
    // During a recovery, the newest configuration may come from an entry that corruption has removed from the log.
    const known = knownConfiguration(state);
    const isStanding = state.role === 'candidate' || state.role === 'pre-candidate';
    return {
      id: state.id,
      role: state.role,
      term: state.term,
      vote: state.vote,
      leader: state.leader,
      commitIndex: state.commit,
      appliedIndex: state.applied,
      lastIndex: log.lastIndex,
      commandIndex: Math.max(state.applier.commandIndex, state.snapshot?.index ?? 0),
      durableIndex: log.durable,
      firstIndex: log.base.index + 1,
      snapshotIndex: state.snapshot?.index ?? 0,
      configuration: known.configuration,
      configurationIndex: known.index,
      committedConfiguration: configurations.entryAt(state.commit),
      isCaughtUp: isCaughtUp(state),
      isRecovering: state.recovery.isNeeded,
      ...recovery.recoveryStatus(state),
      ...(state.isLowOnSpace && { isLowOnSpace: true }),
      ...(wasSlow(state) && { isSlow: true }),
      stoppedFor: state.stoppedFor,
      followers: Object.fromEntries(
        [...leading.followers].map(([id, { match, next, mode, heardAt, isLowOnSpace, isSlow }]) => [
          id,
          {
            match,
            next,
            mode,
            silentMs: state.now - heardAt,
            ...(!leader.isCaughtUp(state, id) && { isBehind: true }),
            ...(isLowOnSpace && { isLowOnSpace }),
            ...(isSlow && { isSlow }),
          },
        ]),
      ),
      votes: isStanding ? [...election.votes].flatMap(([id, isGranted]) => (isGranted ? id : [])) : [],
    };
  }

  /** Returns the term of an entry, or undefined if it is not in the log. Meant for tests that check invariants. */
  termAt(index: LogIndex): Term | undefined {
    return this.#state.log.term(index);
  }

  /** Emits a `role` effect if the role, the term or the leader has changed since the last one. */
  #emitRole(): void {
    const { role, term, leader, slowness } = this.#state;
    const reported = this.#reported;
    if (reported?.role === role && reported.term === term && reported.leader === leader) return;
    this.#reported = { role, term, leader };
    const wasLeader = reported?.role === 'leader';
    // Say whether we lost the leadership by being too slow. During a "cooldown", we have the lowest election priority.
    const hasYielded = wasLeader && reported.term === slowness.yieldedTerm;
    const startsCooldown = wasLeader && reported.term === slowness.cooldownTerm;
    const reasons = { ...(hasYielded && { hasYielded }), ...(startsCooldown && { startsCooldown }) };
    emit(this.#state, { type: 'role', role, term, leader, ...reasons });
  }
}

/**
 * Decides, once after each start, how far this server must apply its log before it counts as caught up.
 *
 * A new leader's commit index may be stale until it has committed an entry of its own term (§8). After a restart of all
 * servers, for example, it can be far below the last acknowledged command. So this waits for such an entry.
 */
function setCatchUpIndex(state: RaftState): void {
  const { role, catchUpIndex, commit } = state;
  if (catchUpIndex !== undefined || state.commitTerm !== state.term) return;
  const leaderCommit = role === 'leader' ? commit : state.leaderCommit;
  if (leaderCommit !== undefined) state.catchUpIndex = Math.max(commit, leaderCommit);
}

/** See `RaftStatus.isCaughtUp`. `leaderCommit` is the commit index that a leader last sent to this server. */
function isCaughtUp(state: RaftState): boolean {
  const { role, leader, commitTerm, term, catchUpIndex, leaderCommit, applied, config } = state;
  if (catchUpIndex === undefined || applied < catchUpIndex) return false;
  if (role === 'leader') return commitTerm === term;
  if (state.configuration.voters.length === 0) return false;
  return leader !== undefined && leaderCommit !== undefined && leaderCommit - applied <= config.caughtUpEntries;
}

type InputHandler<Given> = (state: RaftState, input: Given) => void;

const inputHandlers: {
  readonly [Type in (Input | Wake)['type']]: InputHandler<Extract<Input | Wake, { type: Type }>>;
} = {
  // A timer is due, which `runDeadlines` handles after the inputs.
  wake: () => {},
  start(state) {
    recovery.startRecovery(state);
    election.startElections(state);
  },
  receive: (state, { from, message }) => receive(state, from, message),
  // Part of a long message has arrived, so its sender is alive.
  receiving(state, { from }) {
    follower.onReceiving(state, from);
    repair.onReceiving(state, from);
  },
  propose(state, { ticket, payload }) {
    if (admitOrRefuse(state, ticket)) leader.propose(state, ticket, payload);
  },
  read: (state, { ticket, mode }) => reads.askToRead(state, ticket, mode),
  'read-done': (state, { ticket }) => reads.onReadDone(state, ticket),
  change(state, { ticket, steps }) {
    if (admitOrRefuse(state, ticket)) leader.changeConfiguration(state, ticket, steps);
  },
  transfer: (state, { ticket, to, isLasting = true }) =>
    handover.requestHandover(state, ticket, to && serverNamed(state.configuration, to), isLasting),
  // The writes up to this number are synced. A commit, our own vote or a repair may have been waiting for that.
  durable(state, { number }) {
    state.disk.confirm(number, state.now);
    leader.advanceCommit(state);
    election.countVotes(state);
    repair.continueRepair(state);
  },
  'persist-failed': (state, { reason }) => onDiskFailure(state, reason),
  // The disk is nearly full, or has room again. `handover.resign` gives up the leadership, if we have it.
  space(state, { isLow }) {
    state.isLowOnSpace = isLow;
    if (isLow) handover.resign(state);
  },
  // Starts or ends a quarantine: this server's state differs from the majority's, so it must not lead.
  aside(state, { isAside }) {
    state.isQuarantined = isAside;
    if (isAside) handover.resign(state);
  },
  snapshot: (state, { damaged }) => applier.wantSnapshot(state, damaged),
  applied: (state, { index }) => applier.onApplied(state, index),
  connected: (state, { peer }) => state.election.connected.add(peer),
  disconnected(state, { peer }) {
    if (state.role === 'leader') leader.onFollowerDisconnected(state, peer);
    election.onDisconnected(state, peer);
  },
  'log-read'(state, { ticket, entries }) {
    // The read may belong to a repair, the applier or the leader. Each of them recognizes its own tickets.
    if (repair.onRepairRead(state, ticket, entries)) return;
    // Delay the retry of a failed read, to avoid a busy loop on a corrupt disk.
    if (entries === undefined) state.noReadBefore = state.now + state.config.heartbeatMs;
    if (!applier.onCommittedRead(state, ticket, entries)) leader.onEntriesRead(state, ticket, entries);
  },
  'snapshot-taken': (state, { snapshot }) => applier.onSnapshotTaken(state, snapshot),
  'snapshot-read': (state, { ticket, bytes }) => leader.onSnapshotRead(state, ticket, bytes),
  'chunk-saved': (state, { id, isSaved }) => follower.onChunkSaved(state, id, isSaved),
  'snapshot-installed'(state, { id, isWhole }) {
    if (isWhole) applier.resetAfterInstall(state);
    follower.onInstalled(state, id, isWhole);
  },
};

/** Dispatches a message. Responses that are meant for a leader get through only if we lead in their term. */
function receive(state: RaftState, from: ServerId, message: Message): void {
  // If we had timed out on the sender although it was connected, that was a false alarm, and our timeouts grow.
  election.trustAgain(state, from);
  if (message.type === 'append-response' || message.type === 'snapshot-response') {
    if (message.term > state.term) return becomeFollower(state, message.term, undefined);
    if (message.term < state.term || state.role !== 'leader') {
      // If we stepped down for being slow, each late response from a former follower postpones our next election.
      sitOutElection(state);
      return drop(state, 'stale-response');
    }
  }
  (messageHandlers[message.type] as MessageHandler<never>)(state, from, message as never);
}

type MessageHandler<Given> = (state: RaftState, from: ServerId, message: Given) => void;

const messageHandlers: { readonly [Type in Message['type']]: MessageHandler<Extract<Message, { type: Type }>> } = {
  'vote-request': election.onVoteRequest,
  'vote-response': election.onVoteResponse,
  'append-request': follower.onAppend,
  'append-response': leader.onAppendResponse,
  'snapshot-request': follower.onSnapshot,
  'snapshot-response': leader.onSnapshotResponse,
  'timeout-now': (state, from, { term }) => election.onTimeoutNow(state, from, term),
  'read-index-request': reads.onReadIndexRequest,
  'read-index-response': reads.onReadIndexResponse,
  // The sender may have lost entries to corruption. `life` is a random number that identifies its recovery.
  'recovery-request'(state, from, { life }) {
    if (state.role === 'leader') leader.onFollowerLoss(state, from, life);
    recovery.onRecoveryRequest(state, from, life);
  },
  'recovery-response': recovery.onRecoveryResponse,
  'repair-request': repair.onRepairRequest,
  'repair-response': repair.onRepairResponse,
};

/** Returns true if this server can accept a proposal or a configuration change. Otherwise, refuses the request. */
function admitOrRefuse(state: RaftState, ticket: Ticket): boolean {
  if (state.role === 'leader' && state.handover.target === undefined) return true;
  refuse(state, ticket, state.role === 'leader' ? 'transferring' : 'not-leader');
  return false;
}

/** Stops the server for good, because after a failed write it no longer knows what is on its disk. */
function onDiskFailure(state: RaftState, reason: string): void {
  if (!state.rules.stopsOnDiskFailure) return;
  if (state.role === 'leader') leader.handOver(state);
  state.stoppedFor = reason;
  emit(state, { type: 'stopped', reason });
}

/**
 * Fires the timers that are due:
 * - `election`: the leader has been silent for too long, or an election has not succeeded in time.
 * - `heartbeat`: the leader's next round of heartbeats is due.
 * - `news`: no entries have carried the new commit index to the followers, so the leader sends it alone.
 * - `transfer`: a handover of the leadership has timed out.
 * - `recovery`: a server with a corrupt log or hard state asks the others again for their logs' ends and for entries.
 * - `stall`: a disk write has been in flight for too long. `watchDisk` sets this timer.
 */
function runDeadlines(state: RaftState, pausedMs: Millis): void {
  const { deadlines, now } = state;
  for (let name = deadlines.takeDue(now); name !== undefined; name = deadlines.takeDue(now)) {
    if (name === 'election') election.onElectionTimeout(state);
    else if (name === 'heartbeat') leader.onHeartbeat(state);
    else if (name === 'news') state.leading.mustSendCommit = true;
    else if (name === 'transfer') handover.onHandoverTimeout(state);
    else if (name === 'recovery') {
      recovery.askForRecovery(state);
      if (recovery.lacksEntries(state)) repair.pollRepair(state);
    } else {
      // The `stall` timer. The write may have been confirmed earlier in this step.
      state.isStalled = state.disk.waitingSince !== undefined;
      if (!state.isStalled) continue;
      recordStall(state, pausedMs);
      handover.resign(state);
    }
  }
}

/** Sends, writes and applies what has changed in this step. */
function endStep(state: RaftState): void {
  const { disk } = state;
  if (state.role === 'leader') {
    reads.prepareReads(state);
    handover.continueHandover(state);
    leader.replicate(state);
  }
  follower.acknowledge(state);

  // Collect this step's changes into one write, and send the messages that were waiting for earlier writes.
  const write = disk.flush({ term: state.term, vote: state.vote }, state.commit, state.now);
  for (const { to, message } of disk.release()) send(state, to, message);
  watchDisk(state);

  applier.applyCommitted(state);
  applier.considerSnapshot(state);
  reads.releaseReads(state);
  applier.evictEntries(state);
  checkInvariants(state);

  // Insert our own write right after the last message. Messages go first, because the peers still have to write to
  // their disks and respond. The write normally precedes `apply`, so that the disk works while entries are applied.
  if (write !== undefined) {
    state.effects.splice(state.effects.findLastIndex(({ type }) => type === 'send') + 1, 0, write);
  }
}

/**
 * Keeps the `stall` timer running for the oldest unconfirmed write. If a stalled disk catches up after all, that was a
 * false alarm, and the timeout grows.
 */
function watchDisk(state: RaftState): void {
  const { disk, diskBackoff, deadlines, config, now } = state;
  const since = disk.waitingSince;
  if (since === undefined) {
    if (state.isStalled) diskBackoff.falseAlarm(now);
    else diskBackoff.calm(now);
    state.isStalled = false;
    deadlines.delete('stall');
  } else if (!state.isStalled) deadlines.set('stall', since + config.storageStallMs + diskBackoff.extraMs);
}

/** Checks what must hold after every step. This also runs in production, where a violation stops the server. */
function checkInvariants(state: RaftState): void {
  const { log, commit, applying, applied, snapshot, role, term, vote, leader, id } = state;
  invariant(log.base.index <= (snapshot?.index ?? 0), 'what is compacted is in a snapshot');
  invariant(log.base.index <= commit && commit <= log.lastIndex, 'the commit index lies in the log');
  invariant(applied <= applying && applying <= commit, 'only committed entries are applied');
  invariant((snapshot?.index ?? 0) <= applied || state.installing !== undefined, 'a snapshot was applied');
  invariant(log.durable <= log.lastIndex, 'what is durable is in the log');
  invariant(log.lastTerm <= term, 'no entry is of a later term than its server');
  if (role === 'leader' || role === 'candidate') invariant(vote === id, 'who stands has voted for itself');
  invariant((role === 'leader') === (leader === id), 'only a leader follows itself');
}
