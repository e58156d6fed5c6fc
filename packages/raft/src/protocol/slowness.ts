// Slow-leader detection (ADR 38). If a queued entry is nearly as old as the default timeout of a call while requests keep
// arriving, the leader yields: it steps down, and starts a cooldown of at least five minutes. A second stall of a server's
// disk within ten minutes starts the cooldown, too. Leadership is not handed to a lagging follower.
//
// | State of a server | It reports                  | Until                                     |
// | ----------------- | --------------------------- | ----------------------------------------- |
// | normal            | its own election priority   | it yields, or its disk stalls twice       |
// | in cooldown       | a priority below all others | the cooldown ends, or the server restarts |
//
// The level of a cooldown is 1 to 6. Each level doubles the cooldown, and the least tenure of the next leader.
import type { Millis } from '@grp/core';
import { graceAfter } from '@grp/core/internal';
import { responseTimeoutMs } from '../checks.ts';
import { allVoters, quorumValue } from './configurations.ts';
import type { Progress } from './progress.ts';
import { endHandover, lagMsMax, stepDown, waitForElection } from './roles.ts';
import { quarantinePriority, type RaftState } from './state.ts';

/** A call also needs time to reach the leader and to return, so it times out before its entry is as old as the timeout. */
const queueAgeMsMax: Millis = responseTimeoutMs - 1_000;
/** The cooldown of level 1. */
const cooldownMs: Millis = 300_000;
/** During that cooldown, a new leader stays at least this long, even if it is no faster. */
const tenureMs: Millis = 30_000;
const levelMax = 6;
/** Two stalls of the disk within this time start a cooldown. */
const stallWindowMs: Millis = 600_000;
/** The followers' grace period after the last message of the former leader, and their election, fit into this time. */
const sitOutMs: Millis = 3_000;
/** For so long after it was a slow leader, a server reports that. */
const reportMs: Millis = 60_000;

/** The longest replication lag of a healthy follower: 2 s with the preset `lan`, and 4.8 s with `wan`. */
function normalLagMs({ config }: RaftState): Millis {
  return Math.max(2_000, 2 * config.quorumTimeoutMs);
}

/** Whether a follower that was last heard then still responds. On a saturated link, TCP delivers in bursts. */
function isResponding({ config, now }: RaftState, heardAt: Millis): boolean {
  return now - heardAt <= config.quorumTimeoutMs + graceAfter(Infinity);
}

function doubled(firstMs: Millis, level: number): Millis {
  return level === 0 ? 0 : firstMs * 2 ** (level - 1);
}

function isInCooldown({ slowness, now }: RaftState): boolean {
  return now < slowness.cooldownAt + doubled(cooldownMs, slowness.level);
}

/** `groupLevel`: the level that the new one must exceed. */
function startCooldown({ slowness, role, term, now }: RaftState, groupLevel: number): void {
  // A server that is slow again soon after its cooldown continues from its own level.
  const isRelapse = now - slowness.cooldownAt < 2 * doubled(cooldownMs, slowness.level);
  const ownLevel = isRelapse ? slowness.level : 0;
  slowness.level = Math.min(Math.max(groupLevel, ownLevel) + 1, levelMax);
  slowness.cooldownAt = now;
  if (role !== 'leader') return;
  slowness.noticedAt = now;
  slowness.cooldownTerm = term;
}

/**
 * The priority that this server reports. In cooldown, that is `quarantinePriority` less the level. So leaders of all
 * releases rank it last and hand over to it only on request, and the next leader learns the level.
 */
export function reportedPriority(state: RaftState): number {
  if (state.isQuarantined) return quarantinePriority;
  return isInCooldown(state) ? quarantinePriority - state.slowness.level : state.priority;
}

/** The level in a reported priority, or 0 if that server is not in cooldown. */
function levelIn(priority: number): number {
  return Math.min(Math.max(0, quarantinePriority - priority), levelMax);
}

/** Whether this follower would be a bad leader, because it lags or is in cooldown. */
export function isLastResort({ priority, isSlow }: Progress): boolean {
  return isSlow || levelIn(priority) > 0;
}

/** Whether this server has recently been a slow leader. */
export function wasSlow({ slowness, now }: RaftState): boolean {
  return now - slowness.noticedAt < reportMs;
}

/**
 * Whether requests still arrive although an entry has waited behind another one for `queueAgeMsMax`.
 * With the preset `wan`, the longer normal lag counts instead.
 *
 * Invariant: a leader whose calls end within that time stays. Example: eight writers that wait for each response fill
 * a link of 10 Mbit/s with values of 100 KB. The queue never drains, but no entry gets older than 0.65 s.
 *
 * One long command or one burst ends by itself, and would have to be sent again after an election. Slow disks do not
 * count, because they delay no round of heartbeats.
 */
function isQueueTooOld(state: RaftState): boolean {
  const { confirmedAt, uncommitted, usedAt } = state.leading;
  const ageMsMax = Math.max(queueAgeMsMax, normalLagMs(state));
  const roundAgeMs = state.now - confirmedAt;
  if (roundAgeMs <= normalLagMs(state) || state.now < state.graceUntil) return false;
  const queuedAt = uncommitted[1]?.at ?? Infinity;
  return usedAt - queuedAt > ageMsMax || roundAgeMs > lagMsMax;
}

/** Whether a quorum without this server responds, and could commit entries. */
function canOthersServe(state: RaftState): boolean {
  const { configuration, leading } = state;
  const heardAt = quorumValue(configuration, (voter) => {
    const progress = leading.followers.get(voter);
    if (progress === undefined || progress.recovery !== undefined || progress.isLowOnSpace) return -Infinity;
    return progress.heardAt;
  });
  return isResponding(state, heardAt);
}

/**
 * The highest level of a cooldown in the group. This leader's own cooldown counts only if no other server could lead since
 * its start, or if a transfer has chosen this leader. Otherwise, one more election could bring the one slow server back
 * for 30 s.
 */
function levelOfGroup(state: RaftState): number {
  const { leading, election, slowness, handover, term } = state;
  const priorities = [...leading.followers.values()].map(({ priority }) => priority);
  const hasFollowed = election.leaderHeardAt > slowness.cooldownAt;
  if (!hasFollowed || handover.chosenTerm === term) priorities.push(reportedPriority(state));
  return levelIn(Math.min(...priorities));
}

/**
 * Steps down if the queue is too old. A leader cannot tell whether it alone is slow or all servers are, so it lets another
 * one try.
 *
 * Invariant: while a server is in cooldown, these elections become rarer. Example: all links are too slow for the load.
 * `c` yields first. `b` sees the level 1 of `c`, and stays for 30 s. `a` sees the level 2 of `b`, and stays for 60 s.
 */
export function considerYielding(state: RaftState): void {
  const { config, slowness, handover, now } = state;
  if (!isQueueTooOld(state) || !canOthersServe(state)) return;
  slowness.noticedAt = now;
  if (!config.checkQuorum) return;

  const groupLevel = levelOfGroup(state);
  if (now - handover.ledSince < doubled(tenureMs, groupLevel)) return;

  startCooldown(state, groupLevel);
  slowness.yieldedTerm = state.term;
  // The server to which a transfer was under way may not be the one that is elected.
  endHandover(state, false);
  stepDown(state);
  sitOutElection(state);
}

/**
 * Records that a write has taken too long, and starts the cooldown at the second time. The stalls of a follower count, too:
 * with a slow disk, it loses each election that a handover starts, and so never stalls as leader.
 *
 * A running cooldown is not extended, or one bad minute would reach the highest level. `pausedMs` is how late the timer
 * was. A pause of the process, or a write that waits for free space, says nothing about the speed of the disk.
 */
export function recordStall(state: RaftState, pausedMs: Millis): void {
  const { slowness, configuration, config, now } = state;
  if (pausedMs > config.heartbeatMs || state.isLowOnSpace) return;
  if (!state.isVoter || allVoters(configuration).length === 1) return;
  const isRepeated = now - slowness.stalledAt <= stallWindowMs;
  slowness.stalledAt = now;
  if (isRepeated && !isInCooldown(state)) startCooldown(state, 0);
}

/**
 * A server that has yielded has the longest log, so it would win the election. It waits anew after each response of its
 * former followers: if its host cannot drop the queue, they elect nobody before they have received all of it.
 */
export function sitOutElection(state: RaftState): void {
  if (state.term === state.slowness.yieldedTerm) waitForElection(state, state.now + normalLagMs(state) + sitOutMs);
}

/**
 * Updates the replication lag of a follower: how long it needs to reach what a quorum has committed. That is a time,
 * because a count of entries says nothing about their size. It is near 0 if the leader is the slow one.
 */
export function updateLag(state: RaftState, progress: Progress): void {
  const { config, commit, now } = state;
  const { goal, heardAt, match, mode } = progress;
  if (mode !== 'replicate' || !isResponding(state, heardAt)) {
    progress.goal = undefined;
    progress.isSlow = false;
    return;
  }

  const lagMs = now - (goal?.at ?? now);
  if (goal === undefined || match >= goal.index) {
    progress.goal = { index: commit, at: now };
    if (lagMs < normalLagMs(state)) progress.isSlow = false;
    return;
  }
  if (lagMs > config.transferTimeoutMs) progress.stableSince = undefined;
  if (lagMs > 2 * normalLagMs(state)) progress.isSlow = true;
}
