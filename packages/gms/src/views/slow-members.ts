// Slow-member detection (ADR 38). The leader excludes a follower whose acknowledgements lag too far behind the majority,
// and a view change excludes one that would delay it. With `safe`, a follower that kept falling behind cannot join again
// until its cooldown ends or the view changes. A follower whose messages stay pending compares the leader's throughput with
// that between the followers, and proposes a view without a leader that is the bottleneck. The times here are the defaults.
//
// States of a follower
//
//   state      `speed.leaderCheck`  the follower                next
//   idle       undefined            only sends                  a message is pending for 1 s → measuring
//   measuring  without `probe`      pings the leader, and       two quick responses, or 6 s without a late message → idle
//                                   counts the link's bytes     a late message and a low throughput → probing
//   probing    with `probe`         sends rounds of test data   an early round fails → idle; the last fails → measuring
//                                   to the other followers      a fast majority → view change
//
// Invariant: a leader is excluded for its speed only if the others keep a quorum and the state, and have just moved data
// among themselves much faster than the leader's saturated link does.
//
// Example: ann leads, and her link has 125 KB/s. Bob sends 200 KB/s.
//
// 1. When one of bob's messages has been pending for 1 s, he pings ann repeatedly and measures the throughput. Two quick
//    responses would cancel the check: ann's link is not saturated then, so the bottleneck is another member.
// 2. Two seconds later, bob begins a bandwidth probe. Eve returns two small rounds at once, and 750 KB within two seconds.
// 3. Bob proposes a view without ann, who joins again as the last member.
//
// If bob's own link is the slow one, or all are, an early round fails. He then doubles the time before the next probe.
import type { Address, Millis, NodeId } from '@grp/core';
import { propose } from './flush.ts';
import { neededMembers } from './founding.ts';
import { hasState } from '../transfer/kept-state.ts';
import { advanceBytes } from '../driver/link-monitor.ts';
import { isOut, markFailed } from './membership.ts';
import type { ControlBody } from '../protocol/messages.ts';
import { ping, slowest } from '../multicast/multicast.ts';
import { ofMajority } from '../multicast/sequencer.ts';
import {
  emit,
  logEvent,
  send,
  type Cooldown,
  type TrafficSample,
  type LeaderCheck,
  type GroupState,
  type LinkCounts,
  type BandwidthProbe,
} from '../protocol/state.ts';
import type { ViewTable } from './view-table.ts';

type ProbeMessage = Extract<ControlBody, { kind: 'probe' }>;
type Echo = Extract<ControlBody, { kind: 'echo' }>;

/** An unsaturated link returns a ping within this time, and a fast one an early round of a probe. */
const responseMs = 250;
/** The rounds of a probe, in seconds of the leader's throughput. They begin small, so that a slow link gets little. */
const roundSeconds = [1 / 8, 1 / 2, 1];
const lastRound = roundSeconds.length - 1;
/** In the last round, returned bytes are sent again. It is long enough to make up for lost packets. */
const lastRoundMs = 2_000;
/** A link that loses packets can seem slower than it is, so a probe assumes at least this rate. */
const bytesPerSecondMin = 65_536;
/** A faster leader is busy, not slow. */
const bytesPerSecondMax = 1_048_576;
const trafficSamplesMax = 6;
/** Under loss, responses are seldom quick. Without this end of a measurement, any single stall would begin a probe. */
const onTimeChecksMax = trafficSamplesMax;
const probeMessageBytes = 16_384;
const probeBackoffMs = 2_000;
const probeBackoffMsMax = 300_000;
/** For how long operators see an excluded member as slow. */
const reportMs = 60_000;
const cooldownMsMin = 20_000;
const cooldownMsMax = 300_000;
/** During a cooldown, the load is the mean of this time. */
const loadCheckMs = 3_000;

/** The slow member and its problem, in words. */
export function slowMemberOf({ speed: { slowMember } }: GroupState, now: Millis): string | undefined {
  return slowMember !== undefined && now < slowMember.until ? `${slowMember.name} ${slowMember.problem}` : undefined;
}

function noteSlow(group: GroupState, name: string, problem: string, lastsMs: number): void {
  const isNew = slowMemberOf(group, group.now) !== `${name} ${problem}`;
  if (isNew) logEvent(group, 'gms.slow-member', { name, problem });
  group.speed.slowMember = { name, problem, until: group.now + lastsMs };
}

// The leader's side.

/** Called with each heartbeat of the leader. */
export function watchFollowers(group: GroupState): void {
  const { table, speed, multicast, log, config, now } = group;
  if (table === undefined || group.blockedAt !== undefined) return;
  endCooldownIfLoadHalved(group);
  const acks = [...multicast.acks];
  speed.ackSamples.push({ at: now, sequence: ofMajority(acks), acks, isStalled: multicast.stall !== undefined });
  // Of the samples that are old enough for an exclusion, the newest one is enough.
  const first = speed.ackSamples.findLastIndex(({ at }) => now - at >= config.slowExcludeMs);
  speed.ackSamples = speed.ackSamples.filter(({ sequence }, index) => index >= first && sequence > log.stable);

  const mustExclude = delaysSafeDelivery(group, table);
  if (!mustExclude && lagMs(group) < config.slowExcludeMs / 2) return;
  const { name } = table.memberAt(slowest(group));
  noteSlow(group, name, 'acknowledges the messages of the multicast group too slowly', 5 * config.heartbeatMs);
  if (mustExclude) excludeFollower(group, table, slowest(group));
}

/** With `safe`, a follower whose link is too slow for the load gets a cooldown, which doubles with each exclusion. */
function excludeFollower(group: GroupState, table: ViewTable, rank: number): void {
  const { speed, options, log, now } = group;
  const { id } = table.memberAt(rank);
  logEvent(group, 'gms.slow', { member: id, stalledMs: Math.round(lagMs(group)) });
  markFailed(group, id);
  if (options.delivery !== 'safe' || !isFallingBehind(group, rank)) return;

  const last = recentCooldown(group, id);
  const durationMs = last === undefined ? cooldownMsMin : Math.min(2 * last.durationMs, cooldownMsMax);
  const bytesPerMs = log.bytes / lagMs(group);
  const checked = { at: now, bytes: 0 };
  speed.cooldown = { id, view: table.view.id + 1, durationMs, until: now + durationMs, bytesPerMs, checked };
}

function recentCooldown({ speed: { cooldown }, now }: GroupState, id: NodeId): Cooldown | undefined {
  return cooldown?.id === id && now - cooldown.until < cooldownMsMax ? cooldown : undefined;
}

function endCooldownIfLoadHalved({ speed: { cooldown }, multicast, now }: GroupState): void {
  if (cooldown === undefined || now >= cooldown.until || now - cooldown.checked.at < loadCheckMs) return;
  const bytes = multicast.pace.sentBytes;
  const bytesPerMs = (bytes - cooldown.checked.bytes) / (now - cooldown.checked.at);
  if (bytesPerMs < cooldown.bytesPerMs / 2) cooldown.until = now;
  cooldown.checked = { at: now, bytes };
}

/**
 * Invariant: a follower falls behind only if it advances, its distance to the majority grows, and the majority keeps up with
 * the senders. So a pause, the rest of a burst, or slow links for all are no reason.
 *
 * Example: at three heartbeats, the majority had 50, 60 and 70 messages. Eve had 30, 36 and 42, and still lacks number 50.
 */
function isFallingBehind({ speed, multicast, log, config }: GroupState, rank: number): boolean {
  const samples = speed.ackSamples
    .filter(({ sequence, isStalled }) => !isStalled && sequence > (multicast.acks[rank] as number))
    .map(({ at, sequence, acks }) => ({ at, sequence, received: acks[rank] as number }));
  const [first, last] = [samples[0], samples.at(-1)];
  if (first === undefined || last === undefined || log.bytes < config.paceBytes) return false;
  if (last.at - first.at < config.slowExcludeMs / 5) return false;

  const advances = new Set([...samples.map(({ received }) => received), multicast.acks[rank]]).size > 2;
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
  for (const rank of members.keys()) {
    if (!own.promises.has(rank) && isLaggard(group, table, rank)) excludeFollower(group, table, rank);
  }
}

/**
 * With `safe`, all wait for the slowest member, long before the log is full. It goes only if the majority keeps up with the
 * senders, so not if all links are slow, and only if a state replaces the messages that it misses.
 */
function delaysSafeDelivery(group: GroupState, table: ViewTable): boolean {
  const { options, multicast, config } = group;
  if (options.delivery !== 'safe' || !hasState(group) || !maySpareOne(group, table)) return false;
  if (multicast.stall !== undefined) return false;
  if (lagMs(group) >= config.slowExcludeMs) return true;

  const rank = slowest(group);
  return recentCooldown(group, table.memberAt(rank).id) !== undefined && isFallingBehind(group, rank);
}

/** How far the slowest member is behind the majority. */
function lagMs({ speed, log, now }: GroupState): number {
  return now - (speed.ackSamples.find(({ sequence }) => sequence > log.stable)?.at ?? now);
}

/** One member is so slow that no messages can be ordered. */
export function onSlow(group: GroupState): void {
  const { table, deadlines, now, config, log } = group;
  const { stall } = group.multicast;
  const slow = table?.view.members[slowest(group)];
  if (stall === undefined || slow === undefined) return;

  const stalledMs = Math.round(now - stall.since);
  // It has had its time while the log filled up, so the others need not wait once more.
  const isFarBehind = log.bytes >= config.unstableBytesMax && lagMs(group) >= config.slowExcludeMs;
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
    speed.leaderCheck = undefined;
    speed.checkedRequest = 0;
    return;
  }
  if (own.isDrained || deadlines.get('leader') !== undefined) return;
  speed.checkedRequest = own.nextNumber;
  deadlines.set('leader', now + Math.max(1_000, config.slowExcludeMs / 10));
}

/** The planned check is due: pings the leader, and asks the links for their byte counts. */
export function checkLeader(group: GroupState): void {
  const { table, own, speed, now } = group;
  if (table === undefined || own.isDrained || !maySpareOne(group, table)) {
    speed.leaderCheck = undefined;
    return;
  }
  const isLate = own.firstUnordered < speed.checkedRequest;
  const initial = {
    pingedAt: undefined,
    wasQuick: false,
    onTime: 0,
    counted: undefined,
    traffic: [],
    probe: undefined,
  };
  if (isLate) speed.leaderCheck ??= initial;
  const check = speed.leaderCheck;
  if (check === undefined) return;

  check.onTime = isLate ? 0 : check.onTime + 1;
  if (check.onTime >= onTimeChecksMax) {
    speed.leaderCheck = undefined;
    return;
  }

  if (check.pingedAt === undefined) {
    check.pingedAt = now;
    ping(group, table, table.leader.address);
  }
  if (now - check.pingedAt >= responseMs) check.wasQuick = false;
  emit(group, { type: 'count', peer: table.leader.address });
}

/** Whether the group would still have a quorum without one member. */
function maySpareOne(group: GroupState, table: ViewTable): boolean {
  return group.leave.stage === 'none' && table.size > Math.max(2, neededMembers(group));
}

/** The leader has responded to a ping. */
export function onLeaderAck(group: GroupState): void {
  const { table, speed, now } = group;
  const check = speed.leaderCheck;
  if (table === undefined || check?.pingedAt === undefined) return;
  const isQuick = now - check.pingedAt < responseMs;
  if (isQuick && check.wasQuick) speed.leaderCheck = undefined;
  check.wasQuick = isQuick;
  check.pingedAt = isQuick ? undefined : now;
  if (!isQuick) ping(group, table, table.leader.address);
}

/** The byte counts of the link to the leader have arrived. */
export function onCounted(group: GroupState, counts: LinkCounts): void {
  const { table, speed, now } = group;
  const check = speed.leaderCheck;
  if (table === undefined || check === undefined) return;
  const before = check.counted;
  check.counted = { ...counts, at: now };
  if (before === undefined) return;

  const receivedBytes = counts.receivedBytes - before.receivedBytes;
  const acknowledgedBytes = counts.acknowledgedBytes - before.acknowledgedBytes;
  if (Math.min(receivedBytes, acknowledgedBytes) < 0) return; // a stream has ended, and its bytes no longer count
  if (Math.max(receivedBytes, acknowledgedBytes) < advanceBytes) return; // the failure detector handles silence
  const sample = { receivedBytes, acknowledgedBytes, ms: now - before.at };
  check.traffic = [...check.traffic, sample].slice(-trafficSamplesMax);

  const bytesPerSecond = Math.max(throughputOf(check.traffic), bytesPerSecondMin);
  // A link that recovers from a loss during the probe was not slow.
  if (check.probe !== undefined) check.probe.bytesPerSecond = Math.max(check.probe.bytesPerSecond, bytesPerSecond);
  const isSlow = check.onTime === 0 && check.traffic.length >= 2 && bytesPerSecond <= bytesPerSecondMax;
  if (isSlow && !check.wasQuick && check.probe === undefined) beginProbe(group, table, check, bytesPerSecond);
}

/** Bytes per second, in the faster direction. */
function throughputOf(traffic: readonly TrafficSample[]): number {
  const sum = (field: keyof TrafficSample): number => traffic.reduce((total, sample) => total + sample[field], 0);
  return (1_000 * Math.max(sum('receivedBytes'), sum('acknowledgedBytes'))) / sum('ms');
}

function beginProbe(group: GroupState, table: ViewTable, check: LeaderCheck, bytesPerSecond: number): void {
  const { speed, now } = group;
  const { count, lastAt } = speed.probeBackoff;
  const request = group.own.firstUnordered;
  if (request === speed.probeBackoff.request) return; // a long message gets one probe
  if (now - lastAt < Math.min(probeBackoffMs * 2 ** (count - 1), probeBackoffMsMax)) return;
  const isBackoffOver = now - lastAt > 2 * probeBackoffMsMax;
  speed.probeBackoff = { count: isBackoffOver ? 1 : count + 1, lastAt: now, request };

  const followers = [...table.view.members.keys()].filter((rank) => rank !== 0 && rank !== table.selfRank);
  const returned = new Map(followers.map((rank) => [rank, 0]));
  check.probe = { bytesPerSecond, round: 0, sentBytes: 0, returned, holders: new Set() };
  speed.probeNumber++;
  sendRound(group, table, check.probe);
}

function sendRound(group: GroupState, table: ViewTable, probe: BandwidthProbe): void {
  const bytes = roundBytes(probe);
  probe.sentBytes += bytes;
  for (const rank of probe.returned.keys()) sendProbeData(group, table.memberAt(rank).address, bytes);
  group.deadlines.set('probe', group.now + (probe.round === lastRound ? lastRoundMs : responseMs));
}

function roundBytes({ bytesPerSecond, round }: BandwidthProbe): number {
  return Math.ceil(Math.min(bytesPerSecond, bytesPerSecondMax) * (roundSeconds[round] as number));
}

/** A reset has dropped the bytes that circulated, so this follower would seem slow. */
export function onProbeReset(group: GroupState, peer: Address): void {
  const probe = group.speed.leaderCheck?.probe;
  if (probe?.returned.has(group.table?.rankAt(peer) ?? -1)) sendProbeData(group, peer, roundBytes(probe));
}

function sendProbeData(group: GroupState, to: Address, bytes: number): void {
  const zeros = new Uint8Array(probeMessageBytes);
  for (let left = bytes; left > 0; left -= probeMessageBytes) {
    send(group, to, { kind: 'probe', number: group.speed.probeNumber, bytes: zeros.subarray(0, left) }, true);
  }
}

export function onProbe(group: GroupState, from: Address, { number, bytes }: ProbeMessage): void {
  send(group, from, { kind: 'echo', number, bytes, hasState: hasState(group) }, true);
}

export function onEcho(group: GroupState, rank: number, echo: Echo): void {
  const { table, speed } = group;
  const probe = speed.leaderCheck?.probe;
  const before = probe?.returned.get(rank);
  if (table === undefined || probe === undefined || before === undefined) return;
  if (echo.number !== speed.probeNumber || group.blockedAt !== undefined) return;
  probe.returned.set(rank, before + echo.bytes.length);
  if (echo.hasState) probe.holders.add(rank);

  if (probe.round === lastRound) {
    if (before < fastBytes(table, probe)) sendProbeData(group, table.memberAt(rank).address, echo.bytes.length);
    return replaceLeaderIfSlow(group, table, probe);
  }
  // One quick follower shows that the own link has capacity for the next round.
  if (before + echo.bytes.length < probe.sentBytes) return;
  probe.round++;
  sendRound(group, table, probe);
}

/** The time of a round is over. After a near miss, the measurement continues, and becomes more exact. */
export function onProbeDeadline({ speed }: GroupState): void {
  if (speed.leaderCheck?.probe === undefined) return;
  if (speed.leaderCheck.probe.round === lastRound) speed.leaderCheck.probe = undefined;
  else speed.leaderCheck = undefined;
}

/**
 * What a fast follower returns in a probe. The leader feeds one member more than the probe does. So with equal links, a
 * probe can reach twice the leader's rate in a group of three, and four thirds of it in a group of five.
 */
function fastBytes({ size }: ViewTable, { bytesPerSecond }: BandwidthProbe): number {
  const factor = size < 5 ? 3 : 2.25;
  return (factor * bytesPerSecond * lastRoundMs) / 1_000;
}

function replaceLeaderIfSlow(group: GroupState, table: ViewTable, probe: BandwidthProbe): void {
  const fast = [...probe.returned].filter(([, bytes]) => bytes >= fastBytes(table, probe)).map(([rank]) => rank);
  if (!canReplaceLeader(group, table, fast, probe.holders)) return;

  const { id, name } = table.leader;
  noteSlow(group, name, 'was too slow to lead the multicast group', reportMs);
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
