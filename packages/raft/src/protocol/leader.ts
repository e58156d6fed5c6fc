// The leader (§5.3): it replicates its log and its snapshots, commits entries, proves with rounds of heartbeats that it
// still leads, and changes the configuration.
import { invariant, type Millis } from '@grp/core';
import { graceAfter } from '@grp/core/internal';
import type { ClientPayload, MembershipStep, Ticket } from './effects.ts';
import type { AppendResponse, SnapshotResponse } from './messages.ts';
import { type Configuration, type Entry, entryBytes, type LogIndex, type Payload, type ServerId } from './types.ts';
import { allVoters, comparePriorities, isVoter, quorumValue, targetOf, transition } from './configurations.ts';
import { Progress, unnoticedLife } from './progress.ts';
import { endHandover, lagMsMax, slowBeatMs, stepDown } from './roles.ts';
import { isLastResort, reportedPriority, updateLag } from './slowness.ts';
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

/**
 * The most unconfirmed rounds that are kept. Beyond this, the older half is dropped, and can no longer renew the lease.
 */
const roundsMax = 4_096;
/** A probe may be rejected, so it carries only a few entries, such as the first one of a new leader. */
const probeBytesMax = 4_096;
/** The wait before a further copy of a chunk doubles up to this factor. */
const chunkBackOffMax = 16;

export function beginLeading(state: RaftState): void {
  state.leading = new LeadingState(state.now);
  reconfigure(state);
  // §8: when an entry of its own term is committed, the leader knows the commit index.
  append(state, { type: 'no-op' });
  beat(state);
  advanceCommit(state);
}

/** Adds and removes followers after a change of the configuration. */
function reconfigure({ leading: { ranks, followers }, peers, log, now }: RaftState): void {
  ranks.clear();
  for (const id of followers.keys()) if (!peers.includes(id)) followers.delete(id);
  for (const id of peers) if (!followers.has(id)) followers.set(id, new Progress(id, log.lastIndex + 1, now));
}

export function propose(state: RaftState, ticket: Ticket, payload: ClientPayload): void {
  if (state.isLowOnSpace) return refuse(state, ticket, 'low-on-space');
  if (state.leading.uncommittedBytes >= state.config.uncommittedBytesMax) return refuse(state, ticket, 'overloaded');
  const index = append(state, payload);
  emit(state, { type: 'accepted', ticket, index, term: state.term });
}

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

/** Commits the entries that are on the disks of a majority, including this server's disk. */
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

/** If the configuration is joint, the leader now ends it. A leader that is not a voter any more steps down. */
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
 * Changes the configuration (§6; Ongaro 2014, §4). Adding or removing one voter is a single-server change, because each
 * majority of the old voters overlaps each majority of the new ones. Other changes use joint consensus: majorities of
 * both must agree, until the leader ends the change.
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
 * Whether a server lacks at most `caughtUpEntries` entries. Then a learner may get a vote. For a voter, only committed entries
 * count: otherwise, a burst of proposals would make all voters seem behind at once.
 */
export function isCaughtUp(state: RaftState, id: ServerId): boolean {
  const { id: self, config, configuration, log, leading } = state;
  if (id === self) return true;
  const progress = leading.followers.get(id);
  if (progress === undefined || progress.recovery !== undefined) return false;
  const wantedIndex = configuration.voters.includes(id) ? state.commit : log.lastIndex;
  return progress.mode === 'replicate' && wantedIndex - progress.match <= config.caughtUpEntries;
}

/** Voters that could lead at once, the best first: they are up to date and have responded recently. */
function successors({ configuration, log, now, config, leading }: RaftState): Progress[] {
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

/** This server stops, so it hands over to the best of the others. */
export function handOver(state: RaftState): void {
  const successor = successors(state)[0];
  if (successor !== undefined) send(state, successor.id, { type: 'timeout-now', term: state.term });
}

/** Starts a new round. Responses to it prove that this server leads at this moment. */
export function beat(state: RaftState): void {
  const { now, deadlines, config, leading } = state;
  leading.rounds.push({ round: ++leading.round, at: now });
  if (leading.rounds.length > roundsMax) leading.rounds.splice(0, roundsMax / 2);
  leading.mustBeat = true;
  deadlines.set('heartbeat', now + config.heartbeatMs * (isQuiet(state) ? 2 : 1));
  confirmRounds(state);
}

/** After this time without proposals and reads, heartbeats are half as frequent. */
const quietAfterMs = 5_000;

/**
 * Whether heartbeats may be half as frequent: nobody uses the group, all followers are connected, and three such
 * heartbeats still fit into their election timeout. If responses take less than `heartbeatMs / 2`, the lease does not
 * end between them.
 */
function isQuiet({ now, config, leading, election: { connected } }: RaftState): boolean {
  const { heartbeatMs, electionTimeoutMs, leaderPatienceMs } = config;
  if (now - leading.usedAt < quietAfterMs || heartbeatMs * 6 > electionTimeoutMs + leaderPatienceMs) return false;
  return [...leading.followers.keys()].every((id) => connected.has(id));
}

/** A follower has responded to this round as a follower of this server. */
function confirmRound(state: RaftState, progress: Progress, round: number): void {
  progress.round = Math.max(progress.round, round);
  confirmRounds(state);
}

function confirmRounds({ configuration, id, leading }: RaftState): void {
  const round = quorumValue(configuration, (voter) =>
    voter === id ? leading.round : (leading.followers.get(voter)?.round ?? 0),
  );
  if (round <= leading.confirmedRound) return;
  leading.confirmedRound = round;
  for (const begun of leading.rounds) if (begun.round === round) leading.confirmedAt = begun.at;
  leading.rounds = leading.rounds.filter((begun) => begun.round > round);
}

/** The end of the lease. Until then, a quorum votes for no other server (Ongaro 2014, §6.4.1). */
export function leaseUntil({ leading, config }: RaftState): Millis {
  if (leading.confirmedRound === 0 || leading.hasAbdicated) return -Infinity;
  return leading.confirmedAt + config.electionTimeoutMs * (1 - config.clockDriftMax);
}

/** This process was paused, and has not read the followers' responses yet. */
export function postponeStepDown(state: RaftState, stillMs: Millis): void {
  const { now, config } = state;
  if (now < state.graceUntil + config.quorumTimeoutMs) return;
  state.graceUntil = now + Math.min(stillMs + 2 * config.heartbeatMs, config.quorumTimeoutMs);
}

/** A sole voter has no successor, so it gains nothing by stepping down when it is slow. */
function isSoleVoter({ configuration, id }: RaftState): boolean {
  return allVoters(configuration).every((voter) => voter === id);
}

/**
 * Whether a quorum has been silent for too long. Any response counts, also one to an old round: on a slow link, newer
 * rounds wait behind entries.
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

export function onHeartbeat(state: RaftState): void {
  const { now, config, peerBackoff, leading, election } = state;
  const isAlone = lacksQuorum(state) && now >= state.graceUntil;
  if (config.checkQuorum && isAlone && !isSoleVoter(state)) {
    // It has heard from no quorum for too long.
    for (const peer of election.connected) election.doubted.add(peer);
    return stepDown(state);
  }
  peerBackoff.calm(now);
  for (const progress of leading.followers.values()) {
    if (now - progress.heardAt > config.electionTimeoutMs) progress.stableSince = undefined;
  }
  beat(state);
}

export function onAppendResponse(state: RaftState, from: ServerId, response: AppendResponse): void {
  const { leading, now } = state;
  const progress = leading.followers.get(from);
  if (progress === undefined) return drop(state, 'response-of-stranger');
  progress.heardAt = now;
  const { transfer } = progress;
  if (transfer?.sentRound !== undefined && response.round > transfer.sentRound) transfer.overtakenAt ??= now;
  if (progress.priority !== response.priority) leading.ranks.clear();
  progress.priority = response.priority;
  progress.isLowOnSpace = response.isLowOnSpace;
  progress.wantsSlowBeats = response.isPatient === true;
  const { recoveringLife: life, mismatch, match } = response;
  const wasRecovering = progress.recovery !== undefined;
  if (life !== undefined) {
    if (progress.recovery?.life !== life) return onFollowerLoss(state, from, life);
  } else if (!isSetBack(state, progress, response)) {
    progress.recovery = undefined;
    confirmRound(state, progress, response.round);
  }
  if (mismatch !== undefined) onMismatch(state, progress, mismatch, response.round);
  else onMatch(state, progress, match);
  // What it has acknowledged during its recovery counts from now on.
  if (wasRecovering && progress.recovery === undefined) advanceCommit(state);
}

/**
 * Whether a follower has lost acknowledged entries without noticing, because its disk is an old copy. Such a follower
 * is marked as recovering, and counts for no quorum until it has the log again. The next message tells it to recover;
 * older releases only catch up.
 */
function isSetBack({ log }: RaftState, progress: Progress, { mismatch, match, round }: AppendResponse): boolean {
  if (mismatch !== undefined && mismatch.previous <= progress.match && round > progress.matchRound) {
    progress.lost(unnoticedLife, log.lastIndex);
  }
  return progress.recovery?.life === unnoticedLife && match < progress.recovery.through;
}

/** After a restart, a follower has lost a part of its log. */
export function onFollowerLoss({ leading, log }: RaftState, id: ServerId, life: number): void {
  const progress = leading.followers.get(id);
  if (progress?.recovery?.life !== life) progress?.lost(life, log.lastIndex);
}

/** The connection was closed, so in-flight messages are lost. */
export function onFollowerDisconnected({ leading }: RaftState, id: ServerId): void {
  const progress = leading.followers.get(id);
  if (progress?.transfer === undefined) return progress?.probe(progress.match + 1);
  progress.transfer.sentRound = undefined;
  // Copies lengthen the wait for a slow disk. Those that a partition has swallowed say nothing about the disk.
  progress.transfer.copies = 0;
}

/**
 * Backtracking: a follower has rejected entries because it lacks the one before them, at the index `previous`. The
 * leader searches backwards for the last entry that both logs have.
 *
 * | Mode of the follower | The leader sends                | Until                                                       |
 * | -------------------- | ------------------------------- | ----------------------------------------------------------- |
 * | `probe`              | one short message; heartbeats   | the follower accepts one: `replicate`                       |
 * | `replicate`          | entries, without waiting        | a rejection or a closed connection: `probe`                 |
 * | `snapshot`           | a snapshot, for deleted entries | the follower has it: `replicate`                            |
 *
 * Invariants:
 * - `match < next`. The logs agree up to `match`, so the search never goes below it. A follower that has lost entries
 *   gets a new `match` first: see `isSetBack`.
 * - Each rejection that counts lowers `next`, so the search ends.
 * - A hint only chooses the next probe. The follower checks that one too, so a wrong hint cannot corrupt a log.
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
  // In the mode `probe`, only the response to the last message counts.
  if (progress.mode === 'probe' && previous !== progress.next - 1) return;
  if (progress.mode === 'replicate' && round < progress.replicateRound) return;

  const mayAgreeAt = Math.min(log.lastPlace(hint).index, previous - 1);
  progress.probe(Math.max(progress.match, mayAgreeAt) + 1);
}

function onMatch(state: RaftState, progress: Progress, match: LogIndex): void {
  const { log, now } = state;
  if (match > log.lastIndex) return drop(state, 'match-beyond-log');
  const isNews = progress.acknowledge(match);
  if (isNews) progress.matchRound = state.leading.round;
  const { transfer } = progress;
  const fits = progress.mode === 'probe' && match >= progress.next - 1;
  // The follower has the snapshot, or does not need one.
  const hasSnapshot = transfer !== undefined && match >= Math.min(transfer.snapshot.index, log.base.index);
  if (fits || hasSnapshot || (isNews && progress.mode === 'probe')) progress.replicate(state.leading.round);
  if (progress.mode === 'replicate') progress.stableSince ??= now;
  if (isNews) advanceCommit(state);
}

/** Sends the entries and the commit index that each follower does not have yet. */
export function replicate(state: RaftState): void {
  const { deadlines, now, config, leading } = state;
  const isBeat = leading.mustBeat;
  const mustSendCommit = leading.mustSendCommit || config.commitNewsMs === 0;
  leading.mustBeat = false;
  leading.mustSendCommit = false;
  let isBehind = false;
  for (const progress of leading.followers.values()) {
    isBehind = feed(state, progress, isBeat, mustSendCommit) || isBehind;
  }
  // The next entries usually follow at once and carry the new commit index. This saves a message to each follower.
  if (!isBehind) deadlines.delete('news');
  else if (deadlines.get('news') === undefined) deadlines.set('news', now + config.commitNewsMs);
}

/**
 * Sends a follower its next entries, snapshot chunk or heartbeat. True: it still has to learn the newest commit index.
 */
function feed(state: RaftState, progress: Progress, isBeat: boolean, mustSendCommit: boolean): boolean {
  const { log, config, commit, snapshot } = state;
  let isSent = false;
  const isCompacted = progress.mode !== 'snapshot' && log.term(progress.next - 1) === undefined;
  if (isCompacted && snapshot !== undefined) progress.sendSnapshot(snapshot);
  if (progress.mode === 'snapshot') continueSnapshot(state, progress);
  else {
    while (mayFeed(state, progress) && progress.hasRoom(config.inflightMax, config.inflightBytesMax)) {
      const entries = log.slice(progress.next, config.appendBytesMax);
      if (entries === undefined) {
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
  const isNews = (): boolean =>
    progress.mode === 'replicate' && progress.sentCommit < Math.min(commit, progress.next - 1);
  if (!isSent && ((isBeat && needsBeat(state, progress)) || (mustSendCommit && isNews()))) {
    sendEntries(state, progress, []);
  }
  return isNews();
}

/** A learner that has asked for fewer heartbeats is left out of most rounds, unless it has become a voter meanwhile. */
function needsBeat({ configuration, config, now }: RaftState, { id, wantsSlowBeats, mode, sentAt }: Progress): boolean {
  const isDue = now - sentAt >= Math.min(slowBeatMs, config.quorumTimeoutMs);
  return !wantsSlowBeats || mode !== 'replicate' || isDue || isVoter(configuration, id);
}

function mayFeed({ log }: RaftState, progress: Progress): boolean {
  if (progress.next > log.lastIndex || progress.reading !== undefined) return false;
  return !progress.isLowOnSpace && !(progress.mode === 'probe' && progress.isProbeSent);
}

/** Entries from disk, asked for by `feed`. */
export function onEntriesRead(state: RaftState, ticket: Ticket, entries: readonly Entry[] | undefined): void {
  const { log, leading } = state;
  const progress = [...leading.followers.values()].find(({ reading }) => reading === ticket);
  if (progress === undefined) return;
  progress.reading = undefined;
  // The log may have been compacted meanwhile; a leader's own entries never change.
  if (entries === undefined || entries[0]?.index !== progress.next || progress.mode === 'snapshot') return;
  invariant(
    entries.every(({ index, term }) => log.term(index) === term || index <= log.base.index),
    'the disk gives back what was written',
  );
  if (log.term(progress.next - 1) !== undefined) sendEntries(state, progress, entries);
}

function sendEntries(state: RaftState, progress: Progress, next: readonly Entry[]): void {
  const { log, term, commit, leading, handover } = state;
  const entries = progress.mode === 'probe' && bytesOf(next) > probeBytesMax ? [] : next;
  progress.sentAt = state.now;
  // During a snapshot transfer, the follower's log is not known. The heartbeat can contain any position.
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

/** How many other voters should start an election before this one. */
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
 * Sends one chunk of a snapshot at a time (§7).
 *
 * Invariant: a link never holds two copies of a chunk. Only a closed connection shows a loss, or a heartbeat that was
 * sent behind the chunk and got its response first. The follower's disk then still gets some time to store the chunk.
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

export function onSnapshotRead(state: RaftState, ticket: Ticket, bytes: Uint8Array | undefined): void {
  const { leading, term } = state;
  const progress = [...leading.followers.values()].find(({ transfer }) => transfer?.reading === ticket);
  const transfer = progress?.transfer;
  if (progress === undefined || transfer === undefined) return;
  transfer.reading = undefined;
  transfer.sentRound = leading.round;
  transfer.overtakenAt = undefined;
  if (bytes === undefined) {
    // Either a newer snapshot has replaced it, or its file is corrupt and the next one will.
    if (state.snapshot?.id === transfer.snapshot.id) state.applier.isSnapshotWanted ||= !state.applier.isTakingSnapshot;
    else progress.probe(progress.match + 1);
    return;
  }
  const { snapshot, offset } = transfer;
  transfer.copies++;
  send(state, progress.id, { type: 'snapshot-request', term, snapshot, offset, bytes, round: leading.round });
}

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

// Hands over the leadership (Ongaro 2014, §3.10): on request, to a voter of higher priority, or because of a failing
// disk.

// After each handover to a higher priority that does not last, the next one waits twice as long, up to this factor.
const backOffMax = 32;

export function requestHandover(state: RaftState, ticket: Ticket, to: ServerId | undefined, isLasting: boolean): void {
  if (state.role !== 'leader') return refuse(state, ticket, 'not-leader');
  if (state.handover.target !== undefined) return refuse(state, ticket, 'transferring');
  if (to === state.id) {
    if (isLasting) state.handover.chosenTerm = state.term;
    return emit(state, { type: 'transferred', ticket, isDone: true });
  }
  const target = successors(state).find(({ id }) => to === undefined || id === to);
  if (target !== undefined) return begin(state, target.id, { ticket, isLasting });
  refuse(state, ticket, to === undefined || state.peers.includes(to) ? 'not-caught-up' : 'unknown-server');
}

/** The disk has failed or does not respond, so another server should lead at once. */
export function escape(state: RaftState): void {
  if (state.role !== 'leader') return;
  if (isSoleVoter(state) && !state.isLowOnSpace && !state.isQuarantined) return;
  const target = successors(state)[0];
  if (target === undefined) stepDown(state);
  else if (state.handover.target === undefined) begin(state, target.id, { isUrgent: true });
}

export function onHandoverTimeout(state: RaftState): void {
  endHandover(state, false);
  state.handover.failedAt = state.now;
  // This server cannot lead while its disk does not respond, or its state is in doubt.
  if (state.isStalled || state.isQuarantined) stepDown(state);
}

/** Tells the next leader to start an election, as soon as it has all entries. */
export function continueHandover(state: RaftState): void {
  const { configuration, configurations, commit, handover, leading, log, now } = state;
  const isChanging = configurations.newest.index > commit || configuration.outgoing.length > 0;
  if (!isChanging && now >= handover.handoverCheckAt) considerTakeover(state);
  const { target } = handover;
  if (target === undefined || target.isNotified) return;
  // The entry that ends the joint configuration follows soon. A server without this entry could not win an election.
  if (isChanging && !target.isUrgent) return;
  const progress = leading.followers.get(target.id);
  if (progress === undefined) return endHandover(state, false);
  if (progress.match !== log.lastIndex) return;
  target.isNotified = true;
  // From now on, another leader can be elected before this leader's lease has ended.
  leading.hasAbdicated = true;
  // A heartbeat tells the next leader that it is chosen. Older releases would refuse a `timeout-now` with a flag.
  if (target.isLasting) sendEntries(state, progress, []);
  send(state, target.id, { type: 'timeout-now', term: state.term });
}

function begin(
  { handover, deadlines, now, config }: RaftState,
  id: ServerId,
  { ticket, isUrgent = false, isLasting = false }: { ticket?: Ticket; isUrgent?: boolean; isLasting?: boolean } = {},
): void {
  handover.target = { id, ticket, isUrgent, isLasting, isNotified: false };
  deadlines.set('transfer', now + config.transferTimeoutMs);
}

/**
 * Hands over to a voter of higher priority that was up to date for some time. Among equal priorities, the higher id counts,
 * unless a transfer has chosen this leader.
 */
function considerTakeover(state: RaftState): void {
  const { config, now, log, handover, leading } = state;
  // Checks only once per heartbeat, because comparing the voters takes as long as the rest of a small write.
  handover.handoverCheckAt = now + config.heartbeatMs;
  for (const progress of leading.followers.values()) updateLag(state, progress);
  if (!config.priorityElections || handover.target !== undefined) return;
  if (now - Math.max(handover.ledSince, handover.failedAt) < config.takeoverStableMs * handover.backOff) return;
  // No successor would get the queued entries before the handover times out.
  if (now - (leading.uncommitted[0]?.at ?? now) > config.transferTimeoutMs) return;

  const self = { id: state.id, priority: reportedPriority(state) };
  const isDue = (candidate: Progress): boolean =>
    !isLastResort(candidate) &&
    candidate.stableSince !== undefined &&
    now - candidate.stableSince >= config.takeoverStableMs &&
    log.lastIndex - candidate.match <= config.caughtUpEntries &&
    (handover.chosenTerm === state.term ? candidate.priority > state.priority : comparePriorities(candidate, self) < 0);
  const successor = successors(state).filter(isDue).toSorted(comparePriorities)[0];
  if (successor === undefined) return;
  handover.backOff = Math.min(handover.backOff * 2, backOffMax);
  begin(state, successor.id);
}
