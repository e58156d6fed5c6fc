// One slow member must not hold the others back. The leader judges its followers, and each follower judges the leader.
//
// Invariant: a leader is excluded for its speed only if the others keep a quorum and the state, and have just moved data
// among themselves much faster than the leader's full line does.
//
// Example: ann leads, and her line has 125 KB/s. Bob sends 200 KB/s.
//
// 1. A message of bob has waited for a second. He pings ann, again and again, and counts the bytes on their line. A quick
//    response would end all this: her line would have room, so she would be waiting for a slow member.
// 2. Two seconds later, bob begins a trial. He sends eve rounds of up to 250 KB, and she returns each within 250 ms.
// 3. Bob proposes a view without ann, who joins again as the last member.
//
// If bob's own line is the slow one, or all are, an early round fails. He then doubles the time before the next trial.
import type { Address, Millis } from '@grp/core';
import { propose } from './flush.ts';
import { neededMembers } from './founding.ts';
import { hasState } from './kept-state.ts';
import { advanceBytes } from './lines.ts';
import { markFailed } from './membership.ts';
import type { ControlBody } from './messages.ts';
import { ping, slowest } from './multicast.ts';
import { ofMajority } from './sequencer.ts';
import { emit, logEvent, send, type GroupState } from './state.ts';
import type { ViewTable } from './view-table.ts';

type Probe = Extract<ControlBody, { kind: 'probe' }>;
type Echo = Extract<ControlBody, { kind: 'echo' }>;

/** What a member knows about the speed of the others. */
export interface SpeedState {
  /** At the leader: the last message that a majority had at each heartbeat, while some member still lacks it. */
  marks: { readonly at: Millis; readonly sequence: number }[];
  /** The own requests before this one existed at the last check. */
  checkedRequest: number;
  doubt: Doubt | undefined;
  /** `request`: the own one that waited at the last trial. */
  trials: { readonly count: number; readonly lastAt: Millis; readonly request: number };
  /** Numbers the rounds of all trials, from 1. */
  probeNumber: number;
  /** The member that was last found slow. */
  finding: { readonly name: string; readonly problem: string; readonly until: Millis } | undefined;
}

/** Own messages wait, and the line to the leader is full. */
interface Doubt {
  pingedAt: Millis;
  isLate: boolean;
  counted: (LineCounts & { readonly at: Millis }) | undefined;
  /** In how many checks the line has advanced. */
  advanceCount: number;
  /** Its highest rate in any check. */
  bytesPerSecond: number;
  trial: Trial | undefined;
}

interface Trial {
  round: number;
  repeatCount: number;
  /** By rank: the bytes of this round that a follower has not returned yet. */
  readonly owed: Map<number, number>;
  /** The ranks of the followers that have the state. */
  readonly holders: Set<number>;
}

export interface LineCounts {
  readonly receivedBytes: number;
  readonly acknowledgedBytes: number;
}

/** A line with room returns a ping within this time, and a fast one a whole round of a trial. */
const responseMs = 250;
/**
 * The rounds of a trial, in seconds of the leader's line. They begin small, so that a slow line gets little. The last one
 * needs eight times the leader's rate, because this member may get only a small share of that line.
 */
const roundSeconds = [1 / 8, 1 / 2, 1, 2];
/** A line that has passed two rounds is faster than the leader's, so a late round has probably lost a packet. It is repeated. */
const firstRepeatedRound = 2;
const repeatsMax = 4;
/** A line that loses packets can seem slower than it is, so a trial assumes at least this rate. */
const bytesPerSecondMin = 65_536;
/** A faster leader is busy, not slow. */
const bytesPerSecondMax = 1_048_576;
const probeBytes = 16_384;
const trialPauseMs = 2_000;
const trialPauseMsMax = 300_000;
/** For how long operators see an excluded member as slow. */
const findingMs = 60_000;

/** The slow member and its problem, in words. */
export function slowMemberOf({ speed: { finding } }: GroupState, now: Millis): string | undefined {
  return finding !== undefined && now < finding.until ? `${finding.name} ${finding.problem}` : undefined;
}

function noteSlow(group: GroupState, name: string, problem: string, lastsMs: number): void {
  const isNews = slowMemberOf(group, group.now) !== `${name} ${problem}`;
  if (isNews) logEvent(group, 'gms.slow-member', { name, problem });
  group.speed.finding = { name, problem, until: group.now + lastsMs };
}

// The leader's side.

/** Called with each heartbeat of the leader. */
export function watchFollowers(group: GroupState): void {
  const { table, speed, multicast, log, config, now } = group;
  if (table === undefined || group.blockedAt !== undefined) return;
  speed.marks.push({ at: now, sequence: ofMajority(multicast.acks) });
  // Of the marks that are old enough for an exclusion, the newest one is enough.
  const first = speed.marks.findLastIndex(({ at }) => now - at >= config.slowExcludeMs);
  speed.marks = speed.marks.filter(({ sequence }, index) => index >= first && sequence > log.stable);

  if (behindMs(group) < config.slowExcludeMs / 2) return;
  const { name } = table.memberAt(slowest(group));
  noteSlow(group, name, 'acknowledges the messages of the multicast group too slowly', 5 * config.heartbeatMs);
}

/** How far the slowest member is behind the majority. */
function behindMs({ speed, log, now }: GroupState): number {
  return now - (speed.marks.find(({ sequence }) => sequence > log.stable)?.at ?? now);
}

/** One member is so slow that no messages can be ordered. */
export function onSlow(group: GroupState): void {
  const { table, deadlines, now, config, log } = group;
  const { stall } = group.multicast;
  const slow = table?.view.members[slowest(group)];
  if (stall === undefined || slow === undefined) return;

  const stalledMs = Math.round(now - stall.since);
  // It has had its time while the log filled up, so the others need not wait once more.
  const isFarBehind = log.bytes >= config.unstableBytesMax && behindMs(group) >= config.slowExcludeMs;
  if (stalledMs >= config.slowHintMs) emit(group, { type: 'hint', member: slow.id });
  if (stalledMs >= config.slowExcludeMs || isFarBehind) {
    logEvent(group, 'gms.slow', { member: slow.id, stalledMs });
    markFailed(group, slow.id);
  }
  deadlines.set('slow', now + config.slowHintMs);
}

// A follower's side.

/** Called at the end of each step. Plans the next check while own messages wait. */
export function watchLeader(group: GroupState): void {
  const { table, own, deadlines, speed, config, now } = group;
  if (table === undefined || table.isLeader || !group.isSettled || group.blockedAt !== undefined) {
    speed.doubt = undefined;
    speed.checkedRequest = 0;
    return;
  }
  if (own.isDrained || deadlines.get('leader') !== undefined) return;
  speed.checkedRequest = own.nextNumber;
  deadlines.set('leader', now + Math.max(1_000, config.slowExcludeMs / 10));
}

export function checkLeader(group: GroupState): void {
  const { table, own, speed, now } = group;
  if (table === undefined || own.isDrained || !maySpareLeader(group, table)) {
    speed.doubt = undefined;
    return;
  }
  const isLate = own.firstUnordered < speed.checkedRequest;
  if (speed.doubt === undefined) {
    if (!isLate) return;
    speed.doubt = { pingedAt: now, isLate, counted: undefined, advanceCount: 0, bytesPerSecond: 0, trial: undefined };
    ping(group, table, table.leader.address);
  }
  speed.doubt.isLate = isLate;
  emit(group, { type: 'count', peer: table.leader.address });
}

function maySpareLeader(group: GroupState, table: ViewTable): boolean {
  return !group.wantsToLeave && table.size > Math.max(2, neededMembers(group));
}

/** The leader has responded to a ping. */
export function onLeaderAck(group: GroupState): void {
  const { table, speed, now } = group;
  if (table === undefined || speed.doubt === undefined) return;
  if (now - speed.doubt.pingedAt < responseMs) {
    speed.doubt = undefined;
    return;
  }
  speed.doubt.pingedAt = now;
  ping(group, table, table.leader.address);
}

/** The links have counted the bytes on the line to the leader. */
export function onCounted(group: GroupState, counts: LineCounts): void {
  const { table, speed, now } = group;
  const { doubt } = speed;
  if (table === undefined || doubt === undefined) return;
  const before = doubt.counted;
  doubt.counted = { ...counts, at: now };
  if (before === undefined) return;

  const bytes = Math.max(
    counts.receivedBytes - before.receivedBytes,
    counts.acknowledgedBytes - before.acknowledgedBytes,
  );
  if (bytes < advanceBytes) return; // the failure detector judges silence
  doubt.advanceCount++;
  doubt.bytesPerSecond = Math.max(doubt.bytesPerSecond, (1_000 * bytes) / (now - before.at));

  const isSlow = doubt.isLate && doubt.advanceCount >= 2 && doubt.bytesPerSecond <= bytesPerSecondMax;
  if (isSlow) beginTrial(group, table, doubt);
}

function beginTrial(group: GroupState, table: ViewTable, doubt: Doubt): void {
  const { speed, now } = group;
  const { count, lastAt } = speed.trials;
  const request = group.own.firstUnordered;
  if (request === speed.trials.request) return; // a long message gets one trial
  if (now - lastAt < Math.min(trialPauseMs * 2 ** (count - 1), trialPauseMsMax)) return;
  const isAfterCalm = now - lastAt > 2 * trialPauseMsMax;
  speed.trials = { count: isAfterCalm ? 1 : count + 1, lastAt: now, request };

  const followers = [...table.view.members.keys()].filter((rank) => rank !== 0 && rank !== table.selfRank);
  doubt.trial = { round: 0, repeatCount: 0, owed: new Map(followers.map((rank) => [rank, 0])), holders: new Set() };
  sendRound(group, table, doubt, doubt.trial);
}

function sendRound(group: GroupState, table: ViewTable, doubt: Doubt, { round, owed }: Trial): void {
  const bytes = Math.ceil(Math.max(doubt.bytesPerSecond, bytesPerSecondMin) * (roundSeconds[round] as number));
  const number = ++group.speed.probeNumber;
  const zeros = new Uint8Array(probeBytes);
  for (const rank of owed.keys()) {
    owed.set(rank, bytes);
    for (let left = bytes; left > 0; left -= probeBytes)
      send(group, table.memberAt(rank).address, { kind: 'probe', number, bytes: zeros.subarray(0, left) }, true);
  }
  group.deadlines.set('trial', group.now + responseMs);
}

export function onProbe(group: GroupState, from: Address, { number, bytes }: Probe): void {
  send(group, from, { kind: 'echo', number, bytes, hasState: hasState(group) }, true);
}

export function onEcho(group: GroupState, rank: number, echo: Echo): void {
  const trial = group.speed.doubt?.trial;
  const owedBytes = trial?.owed.get(rank);
  if (trial === undefined || owedBytes === undefined || echo.number !== group.speed.probeNumber) return;
  trial.owed.set(rank, owedBytes - echo.bytes.length);
  if (echo.hasState) trial.holders.add(rank);
  if ([...trial.owed.values()].every((bytes) => bytes <= 0)) endRound(group);
}

/** All followers have returned the round, or its time is over. */
export function endRound(group: GroupState): void {
  const { table, speed } = group;
  const { doubt } = speed;
  if (table === undefined || doubt?.trial === undefined || group.blockedAt !== undefined) return;
  const { trial } = doubt;
  const fast = [...trial.owed].filter(([, bytes]) => bytes <= 0).map(([rank]) => rank);
  if (!canReplaceLeader(group, table, fast, trial.holders)) {
    trial.repeatCount++;
    if (trial.round >= firstRepeatedRound && trial.repeatCount <= repeatsMax) sendRound(group, table, doubt, trial);
    else speed.doubt = undefined;
    return;
  }

  for (const rank of trial.owed.keys()) if (!fast.includes(rank)) trial.owed.delete(rank);
  trial.round++;
  if (trial.round < roundSeconds.length) return sendRound(group, table, doubt, trial);

  const { id, name } = table.leader;
  noteSlow(group, name, 'was too slow to lead the multicast group', findingMs);
  markFailed(group, id);
  propose(group, `${name} is slow`);
}

/** Whether this member and these followers could continue by themselves. */
function canReplaceLeader(
  group: GroupState,
  table: ViewTable,
  followers: readonly number[],
  holders: ReadonlySet<number>,
): boolean {
  const fast = [table.selfRank, ...followers];
  if (fast.length * 2 <= table.size) return false;
  if (!fast.includes(1)) return false; // the next leader
  return hasState(group) || fast.some((rank) => holders.has(rank)) || table.proposal.isLeaderStateless === true;
}
