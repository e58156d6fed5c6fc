// The leader's side of Raft: replicating and committing entries (Raft paper, §5.3), sending snapshots (§7), and
// changing the configuration (§6). handover.ts hands the leadership over. "Ongaro 2014" is the Raft dissertation.
//
// A write normally takes this path:
// 1. `propose` appends the entry to the leader's log.
// 2. At the end of the step, machine.ts calls `replicate`, which sends each follower what it lacks. The leader writes
//    to its own disk in parallel.
// 3. Followers acknowledge the entry once it is on their disks, and `advanceCommit` commits it when a quorum has it.
// 4. The new commit index travels with the next entries, or on its own after `commitNewsMs`.
//
// A `Progress` (progress.ts) tracks each follower. Its `match` is the last entry that the follower is known to have on
// disk, and `next` is the next one to send. Its `mode` is `probe` while the leader searches for the point where the
// logs agree, `replicate` while it streams entries, and `snapshot` while it sends a snapshot (the `transfer`).
//
// Heartbeats are numbered in "rounds". Each append or snapshot request carries the current round, and followers echo
// the latest round that they have seen. Once a quorum has echoed a round, it is "confirmed": this server was still the
// leader when the round began. That releases waiting reads (reads.ts), and renews the "lease", the time during which no
// other leader can be elected.
//
// A follower that may have lost acknowledged entries is "recovering" (recovery.ts). It still receives entries, but
// counts towards neither commits nor rounds. Its "life" is a random number that identifies one such recovery.
//
// A "quarantined" server is one whose state differs from the majority's. It must not lead, and reports that with the
// special `quarantinePriority`. `state.rules` holds Raft's safety rules, so that tests can break them on purpose.
import { invariant, type Millis } from '@grp/core';
import { graceAfter } from '@grp/core/internal';
import { allVoters, comparePriorities, isVoter, quorumValue, targetOf, transition } from './configurations.ts';
import type { ClientPayload, MembershipStep, Ticket } from './effects.ts';
import type { AppendResponse, SnapshotResponse } from './messages.ts';
import { Progress, unnoticedLife } from './progress.ts';
import { lagMsMax, slowBeatMs, stepDown } from './roles.ts';
import { isLastResort } from './slowness.ts';
import {
  quarantinePriority,
  appendToLog,
  drop,
  emit,
  LeadingState,
  type RaftState,
  refuse,
  send,
  setCommit,
} from './state.ts';
import { type Configuration, type Entry, entryBytes, type LogIndex, type Payload, type ServerId } from './types.ts';

/**
 * The maximum number of unconfirmed rounds whose start times we remember. Beyond this, the older half is forgotten, and
 * those rounds can no longer renew the lease.
 */
const roundsMax = 4_096;
/** A probe may well be rejected, so it carries entries only if they are this small, such as a new leader's no-op. */
const probeBytesMax = 4_096;
/** The wait before each retransmission of a snapshot chunk doubles, up to this multiple of the election timeout. */
const chunkBackOffMax = 16;

/** Sets up the state of a newly elected leader, and starts its first round of heartbeats. */
export function beginLeading(state: RaftState): void {
  state.leading = new LeadingState(state.now);
  reconfigure(state);
  // A new leader only knows the true commit index once it has committed an entry of its own term (§8).
  append(state, { type: 'no-op' });
  beat(state);
  advanceCommit(state);
}

/** Makes the tracked followers match the current configuration. */
function reconfigure({ leading: { ranks, followers }, peers, log, now }: RaftState): void {
  ranks.clear();
  for (const id of followers.keys()) if (!peers.includes(id)) followers.delete(id);
  for (const id of peers) if (!followers.has(id)) followers.set(id, new Progress(id, log.lastIndex + 1, now));
}

/** Appends a client's entry, unless the disk is nearly full or too many bytes are waiting to be committed. */
export function propose(state: RaftState, ticket: Ticket, payload: ClientPayload): void {
  if (state.isLowOnSpace) return refuse(state, ticket, 'low-on-space');
  if (state.leading.uncommittedBytes >= state.config.uncommittedBytesMax) return refuse(state, ticket, 'overloaded');
  const index = append(state, payload);
  emit(state, { type: 'accepted', ticket, index, term: state.term });
}

/** Appends an entry, and adds it to the queue of uncommitted entries, which measures the leader's backlog. */
function append(state: RaftState, payload: Payload): LogIndex {
  const { log, term, leading } = state;
  const entry: Entry = { index: log.lastIndex + 1, term, payload };
  appendToLog(state, [entry]);
  const bytes = entryBytes(entry);
  leading.uncommitted.push({ index: entry.index, bytes, at: state.now });
  leading.uncommittedBytes += bytes;
  leading.usedAt = state.now;
  return entry.index;
}

/** Commits the entries that a quorum has on disk. The leader's own disk counts like that of any other voter. */
export function advanceCommit(state: RaftState): void {
  if (state.role !== 'leader') return;
  const { log, rules, configuration, leading } = state;
  const own = rules.appendsWaitForDisk ? log.durable : log.lastIndex;
  const countedMatch = (id: ServerId): LogIndex => {
    const progress = leading.followers.get(id);
    return progress === undefined || progress.recovery !== undefined ? 0 : progress.match;
  };
  const index = rules.committedIndex(configuration, (id) => (id === state.id ? own : countedMatch(id)));
  if (index <= state.commit || !rules.mayCommit(log.term(index) ?? 0, state.term)) return;
  setCommit(state, index);

  const { uncommitted } = leading;
  let freed = 0;
  while ((uncommitted[freed]?.index ?? Infinity) <= index) leading.uncommittedBytes -= uncommitted[freed++]?.bytes ?? 0;
  uncommitted.splice(0, freed);
  if (state.configurations.newest.index <= index) onConfigurationCommitted(state);
}

/**
 * Called whenever the commit index advances and the newest configuration is committed. Moves on from a joint
 * configuration to the final one, or steps down if this leader is no longer a voter.
 */
function onConfigurationCommitted(state: RaftState): void {
  const { configuration, id } = state;
  if (configuration.outgoing.length > 0) putConfiguration(state, { ...configuration, outgoing: [] });
  else if (configuration.voters.length > 0 && !configuration.voters.includes(id)) {
    handOver(state);
    stepDown(state);
  }
}

function putConfiguration(state: RaftState, configuration: Configuration): LogIndex {
  const index = append(state, { type: 'configuration', configuration });
  reconfigure(state);
  advanceCommit(state);
  return index;
}

/**
 * Starts a configuration change (§6; Ongaro 2014, §4). Adding or removing one voter takes a single entry, because every
 * majority of the old voters overlaps every majority of the new voters. Larger changes use joint consensus: both
 * majorities must agree until `onConfigurationCommitted` appends the final configuration.
 */
export function changeConfiguration(state: RaftState, ticket: Ticket, steps: readonly MembershipStep[]): void {
  const { configuration, configurations, commit, commitTerm, term } = state;
  const configurationIndex = configurations.newest.index;
  const isJoint = configuration.outgoing.length > 0;
  if (isJoint || !state.rules.mayChange({ commit, commitTerm, term, configurationIndex })) {
    return refuse(state, ticket, 'change-pending');
  }
  const target = targetOf(configuration, steps);
  if (typeof target === 'string') return refuse(state, ticket, target);
  if (target.voters.some((id) => !configuration.voters.includes(id) && !isCaughtUp(state, id))) {
    return refuse(state, ticket, 'not-caught-up');
  }
  const index = putConfiguration(state, transition(configuration, target));
  emit(state, { type: 'accepted', ticket, index, term });
}

/**
 * Whether a server is at most `caughtUpEntries` entries behind, which a learner must be to become a voter. A voter is
 * measured against the commit index instead of the end of the log. Otherwise, a burst of proposals would make all
 * voters appear to lag at the same time.
 */
export function isCaughtUp(state: RaftState, id: ServerId): boolean {
  const { id: self, config, configuration, log, leading } = state;
  if (id === self) return true;
  const progress = leading.followers.get(id);
  if (progress === undefined || progress.recovery !== undefined) return false;
  const wantedIndex = configuration.voters.includes(id) ? state.commit : log.lastIndex;
  return progress.mode === 'replicate' && wantedIndex - progress.match <= config.caughtUpEntries;
}

/**
 * Returns the voters that could take over now, best first. They have responded recently, are accepting entries, and are
 * neither quarantined nor recovering. Servers that lag, or were recently too slow or had a stalling disk, come last
 * (`isLastResort`). A complete log matters more than the priority.
 */
export function successors({ configuration, log, now, config, leading }: RaftState): Progress[] {
  return allVoters(configuration)
    .flatMap((id) => leading.followers.get(id) ?? [])
    .filter((progress) => now - progress.heardAt <= config.electionTimeoutMs && !progress.isLowOnSpace)
    .filter((progress) => progress.priority !== quarantinePriority)
    .filter((progress) => progress.mode === 'replicate' && progress.recovery === undefined)
    .toSorted(
      (a, b) =>
        Number(isLastResort(a)) - Number(isLastResort(b)) ||
        Number(b.match === log.lastIndex) - Number(a.match === log.lastIndex) ||
        comparePriorities(a, b),
    );
}

/**
 * Tells the best successor to start an election, without waiting for it to catch up. This is for a leader that has to
 * quit immediately, because it is no longer a voter or its disk has failed.
 */
export function handOver(state: RaftState): void {
  const successor = successors(state)[0];
  if (successor !== undefined) send(state, successor.id, { type: 'timeout-now', term: state.term });
}

/** Starts a new round of heartbeats, which `replicate` sends at the end of the step. */
export function beat(state: RaftState): void {
  const { now, deadlines, config, leading } = state;
  leading.rounds.push({ round: ++leading.round, at: now });
  if (leading.rounds.length > roundsMax) leading.rounds.splice(0, roundsMax / 2);
  leading.mustBeat = true;
  deadlines.set('heartbeat', now + config.heartbeatMs * (isQuiet(state) ? 2 : 1));
  // A sole voter confirms the round by itself.
  confirmRounds(state);
}

/** After this long without a new entry or a read that needs a round, the group is considered idle. */
const quietAfterMs = 5_000;

/**
 * Whether heartbeats may be sent at half the rate. The group must be idle, all followers must be connected, and three
 * of the longer intervals must still fit into their timeout. With the default settings, the lease does not lapse
 * between such heartbeats as long as responses take less than `heartbeatMs / 2`.
 */
function isQuiet({ now, config, leading, election: { connected } }: RaftState): boolean {
  const { heartbeatMs, electionTimeoutMs, leaderPatienceMs } = config;
  if (now - leading.usedAt < quietAfterMs || heartbeatMs * 6 > electionTimeoutMs + leaderPatienceMs) return false;
  return [...leading.followers.keys()].every((id) => connected.has(id));
}

/** Records that a follower has echoed `round`. */
function confirmRound(state: RaftState, progress: Progress, round: number): void {
  progress.round = Math.max(progress.round, round);
  confirmRounds(state);
}

/**
 * Finds the latest round that a quorum has echoed. `confirmedAt` is when that round began, not when the responses
 * arrived, because the followers may have heard it, and started their timeouts, at any time since then.
 */
function confirmRounds({ configuration, id, leading }: RaftState): void {
  const round = quorumValue(configuration, (voter) =>
    voter === id ? leading.round : (leading.followers.get(voter)?.round ?? 0),
  );
  if (round <= leading.confirmedRound) return;
  leading.confirmedRound = round;
  for (const begun of leading.rounds) if (begun.round === round) leading.confirmedAt = begun.at;
  leading.rounds = leading.rounds.filter((begun) => begun.round > round);
}

/** Returns when the lease ends. Until then, a quorum refuses to vote for any other server (Ongaro 2014, §6.4.1). */
export function leaseUntil({ leading, config }: RaftState): Millis {
  if (leading.confirmedRound === 0 || leading.hasAbdicated) return -Infinity;
  return leading.confirmedAt + config.electionTimeoutMs * (1 - config.clockDriftMax);
}

/**
 * Gives the leader a grace period after this process was paused, because the followers' responses may be waiting
 * unread. Grace periods are at least `quorumTimeoutMs` apart, so that repeated pauses cannot keep an isolated leader in
 * office.
 */
export function postponeStepDown(state: RaftState, pausedMs: Millis): void {
  const { now, config } = state;
  if (now < state.graceUntil + config.quorumTimeoutMs) return;
  state.graceUntil = now + Math.min(pausedMs + 2 * config.heartbeatMs, config.quorumTimeoutMs);
}

/** Whether this server is the only voter. It then has no successor, and gains nothing by stepping down when slow. */
export function isSoleVoter({ configuration, id }: RaftState): boolean {
  return allVoters(configuration).every((voter) => voter === id);
}

/**
 * Whether we have not heard from a quorum for too long. Any response is a sign of life, even one that echoes an old
 * round, because on a slow link the newer rounds are queued behind entries. But if such responses confirm no round for
 * `lagMsMax` (a minute), we give up anyway.
 *
 * The timeout grows after false alarms (`peerBackoff`), and on a slow link, where TCP has to retransmit (`graceAfter`).
 */
function lacksQuorum({ configuration, id, now, config, peerBackoff, leading }: RaftState): boolean {
  const { followers, confirmedAt } = leading;
  const timeoutMs = config.quorumTimeoutMs + peerBackoff.extraMs;
  if (now - confirmedAt <= timeoutMs) return false;

  const heardAt = quorumValue(configuration, (voter) => {
    if (voter === id) return now;
    const progress = followers.get(voter);
    return progress === undefined || progress.recovery !== undefined ? confirmedAt : progress.heardAt;
  });
  const lagMs = heardAt - confirmedAt;
  return lagMs > lagMsMax || now - heardAt > timeoutMs + graceAfter(lagMs);
}

/** Handles the heartbeat timer: steps down if the quorum is lost (Ongaro 2014, §6.2), or else starts a new round. */
export function onHeartbeat(state: RaftState): void {
  const { now, config, peerBackoff, leading, election } = state;
  const isCutOff = lacksQuorum(state) && now >= state.graceUntil;
  if (config.checkQuorum && isCutOff && !isSoleVoter(state)) {
    // If one of these peers turns out to have been merely late, `trustAgain` in election.ts lengthens our timeouts.
    for (const peer of election.connected) election.doubted.add(peer);
    return stepDown(state);
  }

  // Let the extra time from earlier false alarms decay.
  peerBackoff.calm(now);
  // A follower that has fallen silent has to prove itself again before `considerTakeover` hands over to it.
  for (const progress of leading.followers.values()) {
    if (now - progress.heardAt > config.electionTimeoutMs) progress.stableSince = undefined;
  }
  beat(state);
}

/** Updates what we know about a follower: first its health, then its recovery, and then its position in the log. */
export function onAppendResponse(state: RaftState, from: ServerId, response: AppendResponse): void {
  const { leading, now } = state;
  const progress = leading.followers.get(from);
  if (progress === undefined) return drop(state, 'response-of-stranger');
  progress.heardAt = now;
  const { transfer } = progress;
  // The follower has answered a heartbeat that was sent after the current snapshot chunk: see `continueSnapshot`.
  if (transfer?.sentRound !== undefined && response.round > transfer.sentRound) transfer.overtakenAt ??= now;
  if (progress.priority !== response.priority) leading.ranks.clear();
  progress.priority = response.priority;
  progress.isLowOnSpace = response.isLowOnSpace;
  progress.wantsSlowBeats = response.isPatient === true;

  const { recoveringLife: life, mismatch, match } = response;
  const wasRecovering = progress.recovery !== undefined;
  // Only a follower that is not recovering confirms rounds. One that has lost data may also have forgotten its promise
  // not to vote, on which the lease relies.
  if (life !== undefined) {
    if (progress.recovery?.life !== life) return onFollowerLoss(state, from, life);
  } else if (!detectSetBack(state, progress, response)) {
    progress.recovery = undefined;
    confirmRound(state, progress, response.round);
  }

  if (mismatch !== undefined) onMismatch(state, progress, mismatch, response.round);
  else onMatch(state, progress, match);
  // The entries that the follower acknowledged during its recovery now count towards commits.
  if (wasRecovering && progress.recovery === undefined) advanceCommit(state);
}

/**
 * Detects a follower that has lost acknowledged entries without noticing, because its disk was restored from an old
 * copy. The sign is that it rejects a position that it had acknowledged. The rejection must echo a later round than
 * `matchRound`, the round in which `match` last rose. Otherwise, it could just be an old message that was reordered.
 *
 * Marks such a follower as recovering, and returns true until it has reached the current end of our log. It has no life
 * of its own yet, so we use the placeholder `unnoticedLife`, which in our next request tells it to start a recovery.
 */
function detectSetBack({ log }: RaftState, progress: Progress, { mismatch, match, round }: AppendResponse): boolean {
  if (mismatch !== undefined && mismatch.previous <= progress.match && round > progress.matchRound) {
    progress.lost(unnoticedLife, log.lastIndex);
  }
  return progress.recovery?.life === unnoticedLife && match < progress.recovery.through;
}

/**
 * A follower reports that it may have lost part of its log. On the first report of each life, we forget what it had
 * acknowledged, and tell it that its recovery ends once it has stored our log up to the current end.
 */
export function onFollowerLoss({ leading, log }: RaftState, id: ServerId, life: number): void {
  const progress = leading.followers.get(id);
  if (progress?.recovery?.life !== life) progress?.lost(life, log.lastIndex);
}

/** The connection has closed and the messages in flight are lost, so probe again or resend the snapshot chunk. */
export function onFollowerDisconnected({ leading }: RaftState, id: ServerId): void {
  const progress = leading.followers.get(id);
  if (progress?.transfer === undefined) return progress?.probe(progress.match + 1);
  progress.transfer.sentRound = undefined;
  // `copies` counts how often the chunk was sent, and lengthens the wait before the next attempt. That backoff is meant
  // for a slow disk, and chunks lost in a partition say nothing about the disk.
  progress.transfer.copies = 0;
}

/**
 * Backtracking: a follower has rejected entries because it lacks the one before them, at the index `previous`. The
 * leader searches backwards for the last entry that both logs have.
 *
 * | Mode of the follower | The leader sends                | Until                                       |
 * | -------------------- | ------------------------------- | ------------------------------------------- |
 * | `probe`              | one short message; heartbeats   | the follower accepts one: `replicate`       |
 * | `replicate`          | entries, without waiting        | a rejection or a closed connection: `probe` |
 * | `snapshot`           | a snapshot, for deleted entries | the follower has it: `replicate`            |
 *
 * Invariants:
 * - `match < next`. The logs agree up to `match`, so the search never goes below it. A follower that has lost entries
 *   gets a new `match` first: see `detectSetBack`.
 * - Each rejection that is not ignored as stale lowers `next`, so the search ends.
 * - A hint only chooses the next probe. The follower checks that probe too, so a wrong hint cannot corrupt a log.
 *
 * Both sides skip whole terms with `lastPlace`. For example, a leader of term 5 begins with these terms in the logs:
 *
 *     index     1 2 3 4 5 6 7 8
 *     leader    1 1 2 2 2 4 4 4
 *     follower  1 1 3 3 3 3
 *
 * 1. The leader probes index 8, term 4. The follower's log is shorter, and its hint is index 6, term 3.
 * 2. So the follower has no entry of term 4, and the leader probes index 5, term 2. That rules out all the follower's
 *    entries of term 3, and its hint is index 2, term 1.
 * 3. The leader probes index 2, term 1. The follower accepts, and replaces its entries from index 3 on. They were not
 *    committed, because a leader has all committed entries.
 *
 * That takes three round trips. One entry at a time would take seven.
 */
function onMismatch(
  { log }: RaftState,
  progress: Progress,
  { previous, hint }: NonNullable<AppendResponse['mismatch']>,
  round: number,
): void {
  if (progress.mode === 'snapshot' || previous <= progress.match) return;
  // Ignore stale rejections: those of an earlier probe, and those from before the follower entered `replicate`.
  if (progress.mode === 'probe' && previous !== progress.next - 1) return;
  if (progress.mode === 'replicate' && round < progress.replicateRound) return;

  const mayAgreeAt = Math.min(log.lastPlace(hint).index, previous - 1);
  progress.probe(Math.max(progress.match, mayAgreeAt) + 1);
}

/** Handles an acknowledgement, and switches the follower to `replicate` once its log is known to connect to ours. */
function onMatch(state: RaftState, progress: Progress, match: LogIndex): void {
  const { log, now } = state;
  if (match > log.lastIndex) return drop(state, 'match-beyond-log');
  const hasMatchRisen = progress.acknowledge(match);
  if (hasMatchRisen) progress.matchRound = state.leading.round;
  const { transfer } = progress;
  const isProbeAccepted = progress.mode === 'probe' && match >= progress.next - 1;
  // The follower has installed the snapshot, or turns out not to need it.
  const hasSnapshot = transfer !== undefined && match >= Math.min(transfer.snapshot.index, log.base.index);
  if (isProbeAccepted || hasSnapshot || (hasMatchRisen && progress.mode === 'probe')) {
    progress.replicate(state.leading.round);
  }
  if (progress.mode === 'replicate') progress.stableSince ??= now;
  if (hasMatchRisen) advanceCommit(state);
}

/** Sends each follower any entries, heartbeat or commit index that it needs. Called at the end of every step. */
export function replicate(state: RaftState): void {
  const { deadlines, now, config, leading } = state;
  const isBeat = leading.mustBeat;
  const mustSendCommit = leading.mustSendCommit || config.commitNewsMs === 0;
  leading.mustBeat = false;
  leading.mustSendCommit = false;
  let isCommitUnsent = false;
  for (const progress of leading.followers.values()) {
    isCommitUnsent = feed(state, progress, isBeat, mustSendCommit) || isCommitUnsent;
  }
  // Delay sending a new commit index on its own (the `news` timer). More entries usually follow soon and carry it,
  // which saves a message to each follower.
  if (!isCommitUnsent) deadlines.delete('news');
  else if (deadlines.get('news') === undefined) deadlines.set('news', now + config.commitNewsMs);
}

/**
 * Sends one follower its next entries, snapshot chunk or heartbeat. Returns true if the follower has yet to be sent the
 * newest commit index.
 */
function feed(state: RaftState, progress: Progress, isBeat: boolean, mustSendCommit: boolean): boolean {
  const { log, config, commit, snapshot } = state;
  let isSent = false;
  // If the follower needs entries that have been compacted away, it gets the snapshot instead.
  const isCompacted = progress.mode !== 'snapshot' && log.term(progress.next - 1) === undefined;
  if (isCompacted && snapshot !== undefined) progress.sendSnapshot(snapshot);
  if (progress.mode === 'snapshot') continueSnapshot(state, progress);
  else {
    while (mayFeed(state, progress) && progress.hasRoom(config.inflightMax, config.inflightBytesMax)) {
      const entries = log.slice(progress.next, config.appendBytesMax);
      if (entries === undefined) {
        // The entries are no longer in memory. Read them from disk, unless a read has just failed.
        if (state.now < state.noReadBefore) break;
        const ticket = ++state.lastTicket;
        progress.reading = ticket;
        const from = progress.next;
        const to = log.cacheFrom - 1;
        const bytesMax = config.appendBytesMax;
        emit(state, { type: 'read-log', ticket, from, to, bytesMax });
        break;
      }
      sendEntries(state, progress, entries);
      isSent = true;
    }
  }

  // If no entries went out, an empty request carries the heartbeat or the commit index.
  const lacksCommit = (): boolean =>
    progress.mode === 'replicate' && progress.sentCommit < Math.min(commit, progress.next - 1);
  if (!isSent && ((isBeat && needsBeat(state, progress)) || (mustSendCommit && lacksCommit()))) {
    sendEntries(state, progress, []);
  }
  return lacksCommit();
}

/**
 * Whether a follower gets this round's heartbeat. A learner in a large group may ask for fewer heartbeats. It is then
 * left out of most rounds, unless it has since become a voter.
 */
function needsBeat({ configuration, config, now }: RaftState, { id, wantsSlowBeats, mode, sentAt }: Progress): boolean {
  const isDue = now - sentAt >= Math.min(slowBeatMs, config.quorumTimeoutMs);
  return !wantsSlowBeats || mode !== 'replicate' || isDue || isVoter(configuration, id);
}

/** Whether there are entries to send, and no disk read, full disk or unanswered probe holds them up. */
function mayFeed({ log }: RaftState, progress: Progress): boolean {
  if (progress.next > log.lastIndex || progress.reading !== undefined) return false;
  return !progress.isLowOnSpace && !(progress.mode === 'probe' && progress.isProbeSent);
}

/** Completes a disk read that `feed` started, by sending the entries to the follower. */
export function onEntriesRead(state: RaftState, ticket: Ticket, entries: readonly Entry[] | undefined): void {
  const { log, leading } = state;
  const progress = [...leading.followers.values()].find(({ reading }) => reading === ticket);
  if (progress === undefined) return;
  progress.reading = undefined;
  // The follower may have moved on, or the log may have been compacted, during the read. The entries themselves are
  // still valid, because a leader never changes its log.
  if (entries === undefined || entries[0]?.index !== progress.next || progress.mode === 'snapshot') return;
  invariant(
    entries.every(({ index, term }) => log.term(index) === term || index <= log.base.index),
    'the disk gives back what was written',
  );
  if (log.term(progress.next - 1) !== undefined) sendEntries(state, progress, entries);
}

/** Sends one append request. Without entries, it serves as a heartbeat or as an empty probe. */
export function sendEntries(state: RaftState, progress: Progress, next: readonly Entry[]): void {
  const { log, term, commit, leading, handover } = state;
  const entries = progress.mode === 'probe' && bytesOf(next) > probeBytesMax ? [] : next;
  progress.sentAt = state.now;
  // During a snapshot transfer, we don't know where the follower's log ends, so any position will do for a heartbeat.
  const index = progress.mode === 'snapshot' ? log.base.index : progress.next - 1;
  const previousTerm = log.term(index);
  invariant(previousTerm !== undefined, 'the entry before is in the log, or its position is the base');
  const { recovery } = progress;
  send(state, progress.id, {
    type: 'append-request',
    term,
    previous: { index, term: previousTerm },
    entries,
    commit,
    round: leading.round,
    rank: rankOf(state, progress),
    ...(recovery !== undefined && { recovery }),
    ...(handover.target?.id === progress.id && handover.target.isLasting && { isChosen: true }),
  });
  progress.sentCommit = commit;
  const last = entries.at(-1)?.index;
  if (last === undefined) progress.isProbeSent ||= progress.mode === 'probe';
  else progress.sent(last, bytesOf(entries));
}

export function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((bytes, entry) => bytes + entryBytes(entry), 0);
}

/**
 * Returns the follower's rank: the number of other voting followers that are preferred to it as the next leader. Each
 * rank lengthens its election timeout, so that usually only the best follower starts an election.
 */
function rankOf({ leading: { ranks, followers }, configuration }: RaftState, progress: Progress): number {
  const known = ranks.get(progress.id);
  if (known !== undefined) return known;
  const voters = allVoters(configuration);
  let rank = 0;
  for (const other of followers.values()) {
    if (voters.includes(other.id) && comparePriorities(other, progress) < 0) rank++;
  }
  ranks.set(progress.id, rank);
  return rank;
}

/**
 * Reads the snapshot chunk that the follower needs, unless it is already in flight (§7). `onSnapshotRead` sends it.
 *
 * A chunk is not retransmitted on a mere timeout, because duplicates would clog a slow link (ADR 38). We need evidence
 * that it has left the link: either the connection closed, or the follower answered a heartbeat that was sent after the
 * chunk. In the second case, we still give the follower's disk some time to store the chunk.
 *
 * `sentRound` is the round in which the chunk was sent, or undefined if it is not in flight. `overtakenAt` is when the
 * follower first echoed a later round.
 */
function continueSnapshot(state: RaftState, { transfer }: Progress): void {
  const { now, config } = state;
  if (transfer === undefined || transfer.reading !== undefined) return;
  const { sentRound, overtakenAt = Infinity, copies, snapshot, offset } = transfer;
  const waitMs = config.electionTimeoutMs * Math.min(2 ** (copies - 1), chunkBackOffMax);
  if (sentRound !== undefined && now < overtakenAt + waitMs) return;

  const ticket = ++state.lastTicket;
  transfer.reading = ticket;
  const bytesMax = Math.min(config.chunkBytes, snapshot.sizeBytes - offset);
  emit(state, { type: 'read-snapshot', ticket, id: snapshot.id, offset, bytesMax });
}

/** Sends the chunk that `continueSnapshot` has asked for. `bytes` is undefined if the read failed. */
export function onSnapshotRead(state: RaftState, ticket: Ticket, bytes: Uint8Array | undefined): void {
  const { leading, term } = state;
  const progress = [...leading.followers.values()].find(({ transfer }) => transfer?.reading === ticket);
  const transfer = progress?.transfer;
  if (progress === undefined || transfer === undefined) return;
  transfer.reading = undefined;
  transfer.sentRound = leading.round;
  transfer.overtakenAt = undefined;
  if (bytes === undefined) {
    // If the unreadable snapshot is still the current one, its file is corrupt, so take a new one. Otherwise, a newer
    // snapshot has replaced it, and the transfer has to start over.
    if (state.snapshot?.id === transfer.snapshot.id) state.applier.isSnapshotWanted ||= !state.applier.isTakingSnapshot;
    else progress.probe(progress.match + 1);
    return;
  }
  const { snapshot, offset } = transfer;
  transfer.copies++;
  send(state, progress.id, { type: 'snapshot-request', term, snapshot, offset, bytes, round: leading.round });
}

/** Moves the transfer to the offset that the follower asks for. `continueSnapshot` then sends that chunk. */
export function onSnapshotResponse(state: RaftState, from: ServerId, response: SnapshotResponse): void {
  const { id, nextOffset, round } = response;
  const progress = state.leading.followers.get(from);
  const transfer = progress?.transfer;
  if (progress === undefined || transfer?.snapshot.id !== id) return drop(state, 'stale-snapshot-response');
  progress.heardAt = state.now;
  if (progress.recovery === undefined) confirmRound(state, progress, round);
  if (nextOffset > transfer.snapshot.sizeBytes || nextOffset === transfer.offset) return;
  transfer.offset = nextOffset;
  transfer.reading = undefined;
  transfer.sentRound = undefined;
  transfer.copies = 0;
}
