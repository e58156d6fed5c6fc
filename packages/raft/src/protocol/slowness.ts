// One slow server must not hold the others back (ADR 38). A leader whose queue keeps ageing yields, and then rests: it
// reports a priority below all others. A follower that lags does not take over.
import type { Millis } from '@grp/core';
import { patienceAfter } from '@grp/core/internal';
import { quorumValue } from './configurations.ts';
import type { Progress } from './progress.ts';
import { endHandover, lagMsMax, stepDown, waitForElection } from './roles.ts';
import { quarantinePriority, type RaftState } from './state.ts';

/** How long a server rests after the first trial of another leader. */
const restMs: Millis = 300_000;
/** How long that leader stays at least, even if it is no faster. */
const stayMs: Millis = 30_000;
/** Both times double with each trial, up to this one. */
const trialsMax = 6;
/** The followers' patience with the last message of the former leader, and their election, fit into this time. */
const sitOutMs: Millis = 3_000;
/** For so long after its queue was too old, a server reports that it is slow. */
const reportMs: Millis = 60_000;
/** One commit counts for at most this time, so that one long command makes no standing queue. */
const commitMsMax: Millis = 1_000;
/** A queue that moves faster is that of a busy group on good lines: 16 Mbit/s. */
export const slowBytesPerMs = 2_000;
/** Fewer bytes do not explain a late round. The round trip has grown instead, which also makes an election hard. */
const queueBytesMin = 8_192;
/** A round that takes so much longer than 1.5 times the fastest one has waited in the queue of a line. */
const queuedMsMin: Millis = 25;
/** Fewer entries on a full incoming line are a burst, which ends by itself. */
const intakeEntriesMin = 4;

/** A longer wait behind other entries is too long: 2 s with the preset `lan`, and 4.8 s with `wan`. */
function queueMsMax({ config }: RaftState): Millis {
  return Math.max(2_000, 2 * config.quorumTimeoutMs);
}

function doubled(firstMs: Millis, trials: number): Millis {
  return trials === 0 ? 0 : firstMs * 2 ** (trials - 1);
}

/**
 * The priority that this server reports. While it rests, that is `quarantinePriority` less the number of trials. So leaders
 * of all releases rank it last and hand over to it only on request, and the next leader learns the number.
 */
export function reportedPriority({ isQuarantined, priority, slowness, now }: RaftState): number {
  if (isQuarantined) return quarantinePriority;
  const { yieldedAt, trials } = slowness;
  return now < yieldedAt + doubled(restMs, trials) ? quarantinePriority - trials : priority;
}

/** 0: the server with this priority does not rest. */
function trialsIn(priority: number): number {
  return Math.min(Math.max(0, quarantinePriority - priority), trialsMax);
}

/** Whether this follower would be a bad leader, because it rests or lags. */
export function isLastResort({ priority, isSlow }: Progress): boolean {
  return isSlow || trialsIn(priority) > 0;
}

/** Whether this server has recently been a leader whose queue kept ageing. */
export function wasSlow({ slowness, now }: RaftState): boolean {
  return now - slowness.noticedAt < reportMs;
}

/**
 * Whether requests still arrive although an entry has waited too long behind another one. One long command or one burst
 * ends by itself, and would have to be sent again after an election. Slow disks do not count, because they delay no round.
 */
function isQueueAgeing(state: RaftState): boolean {
  const { confirmedAt, uncommitted, usedAt } = state.leading;
  const lagMs = state.now - confirmedAt;
  if (lagMs <= queueMsMax(state) || state.now < state.graceUntil) return false;
  const waitingSince = uncommitted[1]?.at ?? Infinity;
  return usedAt - waitingSince > queueMsMax(state) || lagMs > lagMsMax;
}

/**
 * If clients share the leader's line, TCP slows them down, and their requests age before they arrive. The leader's own queue
 * then stays short, but never drains. Example: of ten writes a second, three arrive, and each waits for a second.
 */
function measureQueue(state: RaftState): void {
  const { leading, config, commit, now } = state;
  const { queue, uncommitted, uncommittedBytes, confirmedAt, confirmedRound } = leading;
  if (confirmedRound === 0) return;
  queue.peakLagMs = Math.max(queue.peakLagMs, now - confirmedAt);
  queue.leastLagMs = Math.min(queue.leastLagMs, now - confirmedAt);
  if (commit === queue.commit) return;

  const isLate = queue.peakLagMs > queue.leastLagMs + config.quorumTimeoutMs;
  const isRefilled = now - (uncommitted.at(-1)?.at ?? -Infinity) < commitMsMax;
  const isSlow = uncommittedBytes >= queueBytesMin && uncommittedBytes < slowBytesPerMs * queue.peakLagMs;
  const passedMs = now - queue.committedAt;
  const changeMs = isLate && isRefilled && isSlow ? Math.min(passedMs, commitMsMax) : -passedMs;
  queue.standingMs = bounded(state, queue.standingMs + changeMs);
  queue.commit = commit;
  queue.committedAt = now;
  queue.peakLagMs = 0;
}

function bounded(state: RaftState, ms: Millis): Millis {
  return Math.min(Math.max(0, ms), 2 * queueMsMax(state));
}

/**
 * If only its incoming line is slow, requests wait at their senders, and the leader has no queue at all. Two signs together
 * show that this line is full, because the followers' responses wait there behind the requests:
 *
 * | The cause                  | Requests arrive slowly | Rounds are late |
 * | -------------------------- | ---------------------- | --------------- |
 * | a client, or one follower  | yes                    | no              |
 * | distant or busy followers  | no                     | yes             |
 * | the leader's incoming line | yes                    | yes             |
 */
export function measureIntake(state: RaftState, waitedMs: Millis): void {
  if (state.role !== 'leader') return;
  const { intake, queue, roundMs, expectedRoundMs } = state.leading;
  const passedMs = state.now - intake.reportedAt;
  const isLate = roundMs > 1.5 * Math.max(queue.leastLagMs, expectedRoundMs) + queuedMsMin;
  // The waits of several clients overlap.
  const fullMs = isLate ? Math.min(waitedMs, passedMs) : 0;
  const freeMs = passedMs - fullMs;

  intake.reportedAt = state.now;
  intake.fullMs = bounded(state, intake.fullMs + Math.min(fullMs, commitMsMax) - freeMs);
  if (intake.fullMs === 0) intake.entries = 0;
}

/** The leader has appended an entry. If it gets many bytes, its line is good, and its rounds are late because it is busy. */
export function countIntake({ leading: { intake } }: RaftState, bytes: number): void {
  intake.entries += Math.min(1, bytes / queueBytesMin);
  intake.fullMs = Math.max(0, intake.fullMs - bytes / slowBytesPerMs);
}

function isIntakeFull(state: RaftState): boolean {
  const { fullMs, entries, reportedAt } = state.leading.intake;
  return fullMs > queueMsMax(state) && entries >= intakeEntriesMin && state.now - reportedAt < commitMsMax;
}

/** A timer was this late. Rounds that wait for the CPU say nothing about the line, and the followers' CPUs may be as busy. */
export function excusePause(state: RaftState, stillMs: Millis): void {
  if (stillMs <= state.config.heartbeatMs) return;
  const { queue, intake } = state.leading;
  queue.standingMs = bounded(state, queue.standingMs - 2 * stillMs);
  intake.fullMs = bounded(state, intake.fullMs - 2 * stillMs);
}

function isQueueStanding(state: RaftState): boolean {
  const { standingMs, committedAt } = state.leading.queue;
  return standingMs > queueMsMax(state) && state.now - committedAt < commitMsMax;
}

/** Whether a quorum without this server responds, and could commit entries. */
function canOthersServe({ configuration, leading, config, now }: RaftState): boolean {
  const heardAt = quorumValue(configuration, (voter) => {
    const progress = leading.followers.get(voter);
    if (progress === undefined || progress.recovery !== undefined || progress.isLowOnSpace) return -Infinity;
    return progress.heardAt;
  });
  return now - heardAt <= config.quorumTimeoutMs;
}

/**
 * The number of trials after which this server leads. Its own rest counts only if no other server could lead since then, or
 * if a transfer has chosen it. Otherwise, one more election could bring the one slow server back for 30 s.
 */
function trialsOfGroup(state: RaftState): number {
  const { leading, election, slowness, handover, term } = state;
  const priorities = [...leading.followers.values()].map(({ priority }) => priority);
  const hasFollowed = election.leaderHeardAt > slowness.yieldedAt;
  if (!hasFollowed || handover.chosenTerm === term) priorities.push(reportedPriority(state));
  return trialsIn(Math.min(...priorities));
}

/**
 * A leader cannot tell whether its own line is slow or all lines are. So it lets another server try.
 *
 * Invariant: while a server rests, trials become rarer. Example: all lines are too slow for the load. `c` yields first.
 * `b` sees that `c` rests after one trial, and stays for 30 s. `a` sees two trials, and stays for 60 s.
 */
export function considerYielding(state: RaftState): void {
  const { config, slowness, handover, now } = state;
  measureQueue(state);
  const isSlow = isQueueAgeing(state) || isQueueStanding(state) || isIntakeFull(state);
  if (!isSlow || !canOthersServe(state)) return;
  slowness.noticedAt = now;
  if (!config.checkQuorum) return;

  const groupTrials = trialsOfGroup(state);
  if (now - handover.ledSince < doubled(stayMs, groupTrials)) return;

  // A server that is slow again soon after its rest continues its own count.
  const isRelapse = now - slowness.yieldedAt < 2 * doubled(restMs, slowness.trials);
  slowness.trials = Math.min(Math.max(groupTrials, isRelapse ? slowness.trials : 0) + 1, trialsMax);
  slowness.yieldedAt = now;
  slowness.yieldedTerm = state.term;
  // The server to which a transfer was under way may not be the one that is elected.
  endHandover(state, false);
  stepDown(state);
  sitOutElection(state);
}

/**
 * A server that has yielded has the longest log, so it would win the election. It waits anew after each response of its
 * former followers: if its host cannot drop the queue, they elect nobody before they have received all of it.
 */
export function sitOutElection(state: RaftState): void {
  if (state.term === state.slowness.yieldedTerm) waitForElection(state, state.now + queueMsMax(state) + sitOutMs);
}

/**
 * Measures how long a follower needs to reach what a quorum has committed. That is a time, because a count of entries says
 * nothing about their size. It is near 0 if the leader is the slow one.
 */
export function measureLag(state: RaftState, progress: Progress): void {
  const { config, commit, now } = state;
  const { goal, heardAt, match, mode } = progress;
  if (mode !== 'replicate' || now - heardAt > config.quorumTimeoutMs + patienceAfter(Infinity)) {
    progress.goal = undefined;
    progress.isSlow = false;
    return;
  }

  const lagMs = now - (goal?.at ?? now);
  if (goal === undefined || match >= goal.index) {
    progress.goal = { index: commit, at: now };
    if (lagMs < queueMsMax(state)) progress.isSlow = false;
    return;
  }
  if (lagMs > config.transferTimeoutMs) progress.stableSince = undefined;
  if (lagMs > 2 * queueMsMax(state)) progress.isSlow = true;
}
