// One slow member must not hold the others back. The leader judges its followers, and each follower judges the leader.
//
// Invariant: a leader is excluded for its speed only if the others keep a quorum and the state, and have just moved data
// among themselves much faster than the leader's full line does.
//
// Example: ann leads, and her line has 125 KB/s. Bob sends 200 KB/s.
//
// 1. A message of bob has waited for a second. He pings ann, again and again, and counts the bytes on their line. Two quick
//    responses would end all this: her line would have room, so she would be waiting for a slow member.
// 2. Two seconds later, bob begins a trial. Eve returns two small rounds at once, and 750 KB within two seconds.
// 3. Bob proposes a view without ann, who joins again as the last member.
//
// If bob's own line is the slow one, or all are, an early round fails. He then doubles the time before the next trial.
import type { Address, Millis, NodeId } from '@grp/core';
import { propose } from './flush.ts';
import { neededMembers } from './founding.ts';
import { hasState } from './kept-state.ts';
import { advanceBytes } from './lines.ts';
import { isOut, markFailed } from './membership.ts';
import type { ControlBody } from './messages.ts';
import { ping, slowest } from './multicast.ts';
import { ofMajority } from './sequencer.ts';
import {
  emit,
  logEvent,
  send,
  type Absence,
  type Advance,
  type Doubt,
  type GroupState,
  type LineCounts,
  type Trial,
} from './state.ts';
import type { ViewTable } from './view-table.ts';

type Probe = Extract<ControlBody, { kind: 'probe' }>;
type Echo = Extract<ControlBody, { kind: 'echo' }>;

/** A line with room returns a ping within this time, and a fast one an early round of a trial. */
const responseMs = 250;
/** The rounds of a trial, in seconds of the leader's line. They begin small, so that a slow line gets little. */
const roundSeconds = [1 / 8, 1 / 2, 1];
const lastRound = roundSeconds.length - 1;
/** In the last round, returned bytes are sent again. It is long enough to make up for lost packets. */
const lastRoundMs = 2_000;
/** A line that loses packets can seem slower than it is, so a trial assumes at least this rate. */
const bytesPerSecondMin = 65_536;
/** A faster leader is busy, not slow. */
const bytesPerSecondMax = 1_048_576;
const advancesMax = 6;
const probeBytes = 16_384;
const trialPauseMs = 2_000;
const trialPauseMsMax = 300_000;
/** For how long operators see an excluded member as slow. */
const findingMs = 60_000;
const absenceMsMin = 20_000;
const absenceMsMax = 300_000;
/** During an absence, the load is the mean of this time. */
const loadCheckMs = 3_000;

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
  endAbsenceIfCalm(group);
  const acks = [...multicast.acks];
  speed.marks.push({ at: now, sequence: ofMajority(acks), acks, isStalled: multicast.stall !== undefined });
  // Of the marks that are old enough for an exclusion, the newest one is enough.
  const first = speed.marks.findLastIndex(({ at }) => now - at >= config.slowExcludeMs);
  speed.marks = speed.marks.filter(({ sequence }, index) => index >= first && sequence > log.stable);

  const mustGo = delaysSafeDelivery(group, table);
  if (!mustGo && behindMs(group) < config.slowExcludeMs / 2) return;
  const { name } = table.memberAt(slowest(group));
  noteSlow(group, name, 'acknowledges the messages of the multicast group too slowly', 5 * config.heartbeatMs);
  if (mustGo) excludeFollower(group, table, slowest(group));
}

/** With `safe`, a follower whose line is too slow for the load stays out for a time, which doubles with each exclusion. */
function excludeFollower(group: GroupState, table: ViewTable, rank: number): void {
  const { speed, options, log, now } = group;
  const { id } = table.memberAt(rank);
  logEvent(group, 'gms.slow', { member: id, stalledMs: Math.round(behindMs(group)) });
  markFailed(group, id);
  if (options.delivery !== 'safe' || !isFallingBehind(group, rank)) return;

  const last = recentAbsence(group, id);
  const pauseMs = last === undefined ? absenceMsMin : Math.min(2 * last.pauseMs, absenceMsMax);
  const bytesPerMs = log.bytes / behindMs(group);
  const checked = { at: now, bytes: 0 };
  speed.absence = { id, view: table.view.id + 1, pauseMs, until: now + pauseMs, bytesPerMs, checked };
}

function recentAbsence({ speed: { absence }, now }: GroupState, id: NodeId): Absence | undefined {
  return absence?.id === id && now - absence.until < absenceMsMax ? absence : undefined;
}

function endAbsenceIfCalm({ speed: { absence }, multicast, now }: GroupState): void {
  if (absence === undefined || now >= absence.until || now - absence.checked.at < loadCheckMs) return;
  const bytes = multicast.pace.sentBytes;
  const bytesPerMs = (bytes - absence.checked.bytes) / (now - absence.checked.at);
  if (bytesPerMs < absence.bytesPerMs / 2) absence.until = now;
  absence.checked = { at: now, bytes };
}

/**
 * Invariant: a follower falls behind only if it advances, its distance to the majority grows, and the majority keeps up with
 * the senders. So a pause, the rest of a burst, or slow lines for all are no reason.
 *
 * Example: at three heartbeats, the majority had 50, 60 and 70 messages. Eve had 30, 36 and 42, and still lacks number 50.
 */
function isFallingBehind({ speed, multicast, log, config }: GroupState, rank: number): boolean {
  const marks = speed.marks
    .filter(({ sequence, isStalled }) => !isStalled && sequence > (multicast.acks[rank] as number))
    .map(({ at, sequence, acks }) => ({ at, sequence, received: acks[rank] as number }));
  const [first, last] = [marks[0], marks.at(-1)];
  if (first === undefined || last === undefined || log.bytes < config.paceBytes) return false;
  if (last.at - first.at < config.slowExcludeMs / 5) return false;

  const advances = new Set([...marks.map(({ received }) => received), multicast.acks[rank]]).size > 2;
  return advances && last.sequence - last.received > first.sequence - first.received;
}

/** Whether a view change may continue without this follower. A state replaces the messages that it misses. */
function isLaggard(group: GroupState, table: ViewTable, rank: number): boolean {
  const { id } = table.memberAt(rank);
  if (isOut(group, id) || group.membership.leavers.has(id)) return false;
  return hasState(group) && maySpareOne(group, table) && isFallingBehind(group, rank);
}

/** Called when the proposer asks again. A laggard would respond only after its whole backlog. */
export function excludeLaggards(group: GroupState): void {
  const { table, flush, membership, config, now } = group;
  const own = flush.proposing;
  if (table === undefined || own === undefined || own.proposal !== undefined) return;
  if (now - own.since < config.silentExcludeMs / 20) return;

  const { members } = table.view;
  const staying = members.filter(
    ({ id }, rank) => own.promises.has(rank) && !isOut(group, id) && !membership.leavers.has(id),
  );
  if (staying.length * 2 <= table.size || staying.length < neededMembers(group)) return;
  for (const rank of members.keys())
    if (!own.promises.has(rank) && isLaggard(group, table, rank)) excludeFollower(group, table, rank);
}

/**
 * With `safe`, all wait for the slowest member, long before the log is full. It goes only if the majority keeps up with the
 * senders, so not if all lines are slow, and only if a state replaces the messages that it misses.
 */
function delaysSafeDelivery(group: GroupState, table: ViewTable): boolean {
  const { options, multicast, config } = group;
  if (options.delivery !== 'safe' || !hasState(group) || !maySpareOne(group, table)) return false;
  if (multicast.stall !== undefined) return false;
  if (behindMs(group) >= config.slowExcludeMs) return true;

  const rank = slowest(group);
  return recentAbsence(group, table.memberAt(rank).id) !== undefined && isFallingBehind(group, rank);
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
  if (table === undefined || own.isDrained || !maySpareOne(group, table)) {
    speed.doubt = undefined;
    return;
  }
  const isLate = own.firstUnordered < speed.checkedRequest;
  if (speed.doubt === undefined) {
    if (!isLate) return;
    speed.doubt = { pingedAt: undefined, wasQuick: false, isLate, counted: undefined, advances: [], trial: undefined };
  }
  if (speed.doubt.pingedAt === undefined) {
    speed.doubt.pingedAt = now;
    ping(group, table, table.leader.address);
  }
  if (now - speed.doubt.pingedAt >= responseMs) speed.doubt.wasQuick = false;
  speed.doubt.isLate = isLate;
  emit(group, { type: 'count', peer: table.leader.address });
}

function maySpareOne(group: GroupState, table: ViewTable): boolean {
  return !group.wantsToLeave && table.size > Math.max(2, neededMembers(group));
}

/** The leader has responded to a ping. */
export function onLeaderAck(group: GroupState): void {
  const { table, speed, now } = group;
  const { doubt } = speed;
  if (table === undefined || doubt?.pingedAt === undefined) return;
  const isQuick = now - doubt.pingedAt < responseMs;
  if (isQuick && doubt.wasQuick) speed.doubt = undefined;
  doubt.wasQuick = isQuick;
  doubt.pingedAt = isQuick ? undefined : now;
  if (!isQuick) ping(group, table, table.leader.address);
}

/** The links have counted the bytes on the line to the leader. */
export function onCounted(group: GroupState, counts: LineCounts): void {
  const { table, speed, now } = group;
  const { doubt } = speed;
  if (table === undefined || doubt === undefined) return;
  const before = doubt.counted;
  doubt.counted = { ...counts, at: now };
  if (before === undefined) return;

  const receivedBytes = counts.receivedBytes - before.receivedBytes;
  const acknowledgedBytes = counts.acknowledgedBytes - before.acknowledgedBytes;
  if (Math.min(receivedBytes, acknowledgedBytes) < 0) return; // a stream has ended, and its bytes no longer count
  if (Math.max(receivedBytes, acknowledgedBytes) < advanceBytes) return; // the failure detector judges silence
  doubt.advances = [...doubt.advances, { receivedBytes, acknowledgedBytes, ms: now - before.at }].slice(-advancesMax);

  const bytesPerSecond = Math.max(rateOf(doubt.advances), bytesPerSecondMin);
  // A line that recovers from a loss during the trial was not slow.
  if (doubt.trial !== undefined) doubt.trial.bytesPerSecond = Math.max(doubt.trial.bytesPerSecond, bytesPerSecond);
  const isSlow = doubt.isLate && doubt.advances.length >= 2 && bytesPerSecond <= bytesPerSecondMax;
  if (isSlow && !doubt.wasQuick && doubt.trial === undefined) beginTrial(group, table, doubt, bytesPerSecond);
}

/** Bytes per second, in the faster direction. */
function rateOf(advances: readonly Advance[]): number {
  const sum = (field: keyof Advance): number => advances.reduce((total, advance) => total + advance[field], 0);
  return (1_000 * Math.max(sum('receivedBytes'), sum('acknowledgedBytes'))) / sum('ms');
}

function beginTrial(group: GroupState, table: ViewTable, doubt: Doubt, bytesPerSecond: number): void {
  const { speed, now } = group;
  const { count, lastAt } = speed.trials;
  const request = group.own.firstUnordered;
  if (request === speed.trials.request) return; // a long message gets one trial
  if (now - lastAt < Math.min(trialPauseMs * 2 ** (count - 1), trialPauseMsMax)) return;
  const isAfterCalm = now - lastAt > 2 * trialPauseMsMax;
  speed.trials = { count: isAfterCalm ? 1 : count + 1, lastAt: now, request };

  const followers = [...table.view.members.keys()].filter((rank) => rank !== 0 && rank !== table.selfRank);
  const returned = new Map(followers.map((rank) => [rank, 0]));
  doubt.trial = { bytesPerSecond, round: 0, sentBytes: 0, returned, holders: new Set() };
  speed.probeNumber++;
  sendRound(group, table, doubt.trial);
}

function sendRound(group: GroupState, table: ViewTable, trial: Trial): void {
  const bytes = roundBytes(trial);
  trial.sentBytes += bytes;
  for (const rank of trial.returned.keys()) sendProbes(group, table.memberAt(rank).address, bytes);
  group.deadlines.set('trial', group.now + (trial.round === lastRound ? lastRoundMs : responseMs));
}

function roundBytes({ bytesPerSecond, round }: Trial): number {
  return Math.ceil(Math.min(bytesPerSecond, bytesPerSecondMax) * (roundSeconds[round] as number));
}

/** A reset has dropped the bytes that circulated, so this follower would seem slow. */
export function onTrialReset(group: GroupState, peer: Address): void {
  const trial = group.speed.doubt?.trial;
  if (trial?.returned.has(group.table?.rankAt(peer) ?? -1)) sendProbes(group, peer, roundBytes(trial));
}

function sendProbes(group: GroupState, to: Address, bytes: number): void {
  const zeros = new Uint8Array(probeBytes);
  for (let left = bytes; left > 0; left -= probeBytes)
    send(group, to, { kind: 'probe', number: group.speed.probeNumber, bytes: zeros.subarray(0, left) }, true);
}

export function onProbe(group: GroupState, from: Address, { number, bytes }: Probe): void {
  send(group, from, { kind: 'echo', number, bytes, hasState: hasState(group) }, true);
}

export function onEcho(group: GroupState, rank: number, echo: Echo): void {
  const { table, speed } = group;
  const trial = speed.doubt?.trial;
  const before = trial?.returned.get(rank);
  if (table === undefined || trial === undefined || before === undefined) return;
  if (echo.number !== speed.probeNumber || group.blockedAt !== undefined) return;
  trial.returned.set(rank, before + echo.bytes.length);
  if (echo.hasState) trial.holders.add(rank);

  if (trial.round === lastRound) {
    if (before < fastBytes(table, trial)) sendProbes(group, table.memberAt(rank).address, echo.bytes.length);
    return replaceLeaderIfSlow(group, table, trial);
  }
  // One quick follower shows that the own line has room for the next round.
  if (before + echo.bytes.length < trial.sentBytes) return;
  trial.round++;
  sendRound(group, table, trial);
}

/** The time of a round is over. After a near miss, the measurement continues, and becomes more exact. */
export function endTrial({ speed }: GroupState): void {
  if (speed.doubt?.trial === undefined) return;
  if (speed.doubt.trial.round === lastRound) speed.doubt.trial = undefined;
  else speed.doubt = undefined;
}

/**
 * What a fast follower returns in a trial. The leader feeds one member more than the trial does. So with equal lines, a trial
 * can reach twice the leader's rate in a group of three, and four thirds of it in a group of five.
 */
function fastBytes({ size }: ViewTable, { bytesPerSecond }: Trial): number {
  const factor = size < 5 ? 3 : 2.25;
  return (factor * bytesPerSecond * lastRoundMs) / 1_000;
}

function replaceLeaderIfSlow(group: GroupState, table: ViewTable, trial: Trial): void {
  const fast = [...trial.returned].filter(([, bytes]) => bytes >= fastBytes(table, trial)).map(([rank]) => rank);
  if (!canReplaceLeader(group, table, fast, trial.holders)) return;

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
