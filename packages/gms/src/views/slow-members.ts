// Detects and excludes members that are alive, but so slow that they hold up the group (ADR 38). An excluded member
// joins again, and receives the application's state in place of the messages that it missed. All times here are the
// defaults.
//
// The leader is the member of rank 0 in the view (`table`), and orders all messages. A message is "pending" until it is
// ordered, and "stable" once all members have it. The leader is "stalled" while flow control keeps it from ordering.
// With `safe` delivery, only stable messages are delivered, so one slow member delays everyone.
//
// The leader watches the followers. It excludes one whose acknowledgements lag too far behind the majority, or that
// would delay a view change. With `safe` delivery, a follower that keeps falling behind also gets a "cooldown", during
// which it cannot rejoin unless the view changes.
//
// Each follower watches the leader. If its messages stay pending, it compares the throughput of its link to the leader
// with the throughput to the other followers, which it measures with test data (a "probe"):
//
//   state      `speed.leaderCheck`  the follower                next
//   idle       undefined            does not measure            a message is pending for 1 s ("late") → measuring
//   measuring  without `probe`      pings the leader, and       two quick responses, or 6 s with nothing late → idle
//                                   counts the link's bytes     a late message and a low throughput → probing
//   probing    with `probe`         sends rounds of test data   an early round fails → idle
//                                   to the other followers      the last round fails → measuring
//                                                               a majority is fast → view change
//
// A leader is excluded for its speed only if the others keep a quorum and the state, and have just moved data among
// themselves much faster than the leader's saturated link does.
//
// Example: ann leads, and her link carries 125 KB/s. Bob sends 200 KB/s.
//
// 1. When one of bob's messages has been pending for 1 s, he pings ann repeatedly and measures the throughput. Two
//    quick responses would cancel the check, because they show that ann's link is not the bottleneck.
// 2. Two seconds later, bob starts a probe. Eve echoes two small rounds promptly, and then 750 KB within two seconds.
// 3. Bob proposes a view without ann, who joins again as the last member.
//
// If bob's own link is the slow one, or all links are, an early round fails. He then doubles the time before the next
// probe.
import type { Address, Millis, NodeId } from '@grp/core';
import { propose } from './flush.ts';
import { neededMembers } from './opening.ts';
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

/** The time within which an unsaturated link returns a ping, and a fast link returns an early round of a probe. */
const responseMs = 250;
/**
 * The size of each round of a probe, as the data that the leader's link carries in this many seconds. The first rounds
 * are small, so that a slow link is not flooded.
 */
const roundSeconds = [1 / 8, 1 / 2, 1];
const lastRound = roundSeconds.length - 1;
/** The duration of the last round, in which echoed bytes are sent out again. Long enough to even out packet loss. */
const lastRoundMs = 2_000;
/** A link that loses packets can seem slower than it is, so a probe assumes at least this rate for the leader. */
const bytesPerSecondMin = 65_536;
/** A leader whose link carries more than this is merely busy, and is not probed. */
const bytesPerSecondMax = 1_048_576;
/** The throughput of the leader's link is averaged over this many samples, one from each check. */
const trafficSamplesMax = 6;
/**
 * A measurement ends after this many checks in a row without a late message. Under packet loss, pings are seldom quick,
 * so the measurement would otherwise go on, and any single stall would start a probe.
 */
const onTimeChecksMax = trafficSamplesMax;
/** Test data is sent in messages of up to this size. */
const probeMessageBytes = 16_384;
/** The minimum time between two probes. It doubles with each probe, up to `probeBackoffMsMax`. */
const probeBackoffMs = 2_000;
const probeBackoffMsMax = 300_000;
/** How long the health check keeps reporting a leader that was excluded as slow. */
const reportMs = 60_000;
/** The length of a first cooldown. It doubles with each repeated exclusion, up to `cooldownMsMax`. */
const cooldownMsMin = 20_000;
const cooldownMsMax = 300_000;
/** During a cooldown, the group's load is averaged over intervals of this length. */
const loadCheckMs = 3_000;

/** Describes the member that was recently found to be slow, if any, for the health check. */
export function slowMemberOf({ speed: { slowMember } }: GroupState, now: Millis): string | undefined {
  return slowMember !== undefined && now < slowMember.until ? `${slowMember.name} ${slowMember.problem}` : undefined;
}

/** Makes the health check report this member for `lastsMs`, and logs it unless it is already being reported. */
function noteSlow(group: GroupState, name: string, problem: string, lastsMs: number): void {
  const isNew = slowMemberOf(group, group.now) !== `${name} ${problem}`;
  if (isNew) logEvent(group, 'gms.slow-member', { name, problem });
  group.speed.slowMember = { name, problem, until: group.now + lastsMs };
}

// The leader's side.

/**
 * Called with each heartbeat of the leader. Samples the acknowledgements, reports the slowest follower if it lags far
 * behind, and excludes it if it delays `safe` delivery.
 */
export function watchFollowers(group: GroupState): void {
  const { table, speed, multicast, log, config, now } = group;
  if (table === undefined || group.blockedAt !== undefined) return;
  endCooldownIfLoadHalved(group);
  const acks = [...multicast.acks];
  // `acks` has each member's last acknowledged message, by rank. A sample's `sequence` is the last that a majority has.
  speed.ackSamples.push({ at: now, sequence: ofMajority(acks), acks, isStalled: multicast.stall !== undefined });
  // Drop the samples whose message all members have by now. Of those older than `slowExcludeMs`, keep only the newest.
  const first = speed.ackSamples.findLastIndex(({ at }) => now - at >= config.slowExcludeMs);
  speed.ackSamples = speed.ackSamples.filter(({ sequence }, index) => index >= first && sequence > log.stable);

  const mustExclude = delaysSafeDelivery(group, table);
  if (!mustExclude && lagMs(group) < config.slowExcludeMs / 2) return;
  const { name } = table.memberAt(slowest(group));
  noteSlow(group, name, 'acknowledges the messages of the multicast group too slowly', 5 * config.heartbeatMs);
  if (mustExclude) excludeFollower(group, table, slowest(group));
}

/**
 * Marks a follower as failed, so that the next view omits it. With `safe` delivery, a follower whose link is too slow
 * for the load also gets a cooldown, which doubles with each repeated exclusion.
 */
function excludeFollower(group: GroupState, table: ViewTable, rank: number): void {
  const { speed, options, log, now } = group;
  const { id } = table.memberAt(rank);
  logEvent(group, 'gms.slow', { member: id, stalledMs: Math.round(lagMs(group)) });
  markFailed(group, id);
  if (options.delivery !== 'safe' || !isFallingBehind(group, rank)) return;

  const last = recentCooldown(group, id);
  const durationMs = last === undefined ? cooldownMsMin : Math.min(2 * last.durationMs, cooldownMsMax);
  // Estimate the load that the follower could not keep up with, from the bytes that have piled up during its lag.
  const bytesPerMs = log.bytes / lagMs(group);
  const checked = { at: now, bytes: 0 };
  speed.cooldown = { id, view: table.view.id + 1, durationMs, until: now + durationMs, bytesPerMs, checked };
}

/** Returns the member's cooldown if it is still running, or ended less than `cooldownMsMax` ago. */
function recentCooldown({ speed: { cooldown }, now }: GroupState, id: NodeId): Cooldown | undefined {
  return cooldown?.id === id && now - cooldown.until < cooldownMsMax ? cooldown : undefined;
}

/** Ends a cooldown early if the load has fallen below half of what the follower could not keep up with. */
function endCooldownIfLoadHalved({ speed: { cooldown }, multicast, now }: GroupState): void {
  if (cooldown === undefined || now >= cooldown.until || now - cooldown.checked.at < loadCheckMs) return;
  const bytes = multicast.pace.sentBytes;
  const bytesPerMs = (bytes - cooldown.checked.bytes) / (now - cooldown.checked.at);
  if (bytesPerMs < cooldown.bytesPerMs / 2) cooldown.until = now;
  cooldown.checked = { at: now, bytes };
}

/**
 * Whether the follower's link is too slow for the load: the follower makes progress, yet its distance to the majority
 * grows, while the majority keeps up with the senders. This rules out a paused follower, one that is catching up after
 * a burst, and a group in which all links are slow.
 *
 * Example: at three heartbeats, the majority had 50, 60 and 70 messages. Eve had 30, 36 and 42, and still lacks message
 * 50, so she is falling behind.
 */
function isFallingBehind({ speed, multicast, log, config }: GroupState, rank: number): boolean {
  const samples = speed.ackSamples
    .filter(({ sequence, isStalled }) => !isStalled && sequence > (multicast.acks[rank] as number))
    .map(({ at, sequence, acks }) => ({ at, sequence, received: acks[rank] as number }));
  const [first, last] = [samples[0], samples.at(-1)];
  // A small backlog, or samples that span less than 2 s, prove nothing.
  if (first === undefined || last === undefined || log.bytes < config.paceBytes) return false;
  if (last.at - first.at < config.slowExcludeMs / 5) return false;

  // Three different positions mean that the follower has advanced at least twice.
  const advances = new Set([...samples.map(({ received }) => received), multicast.acks[rank]]).size > 2;
  return advances && last.sequence - last.received > first.sequence - first.received;
}

/**
 * Whether this follower is falling behind, and a view change can go on without it. That requires this member to have
 * the state, which replaces the messages that the follower misses.
 */
function isLaggard(group: GroupState, table: ViewTable, rank: number): boolean {
  const { id } = table.memberAt(rank);
  if (isOut(group, id) || group.membership.leavers.has(id)) return false;
  return hasState(group) && maySpareOne(group, table) && isFallingBehind(group, rank);
}

/**
 * Called before the proposer of a view change retries. If enough members have promised, excludes the followers that are
 * falling behind, because they would respond only after receiving their whole backlog.
 */
export function excludeLaggards(group: GroupState): void {
  const { table, flush, membership, config, now } = group;
  const { proposing } = flush;
  if (table === undefined || proposing === undefined || proposing.proposal !== undefined) return;
  // Give all followers half a second to promise, which is how a member responds to the start of a view change.
  if (now - proposing.since < config.silentExcludeMs / 20) return;

  const { members } = table.view;
  const staying = members.filter(
    ({ id }, rank) => proposing.promises.has(rank) && !isOut(group, id) && !membership.leavers.has(id),
  );
  if (staying.length * 2 <= table.size || staying.length < neededMembers(group)) return;
  for (const rank of members.keys()) {
    if (!proposing.promises.has(rank) && isLaggard(group, table, rank)) excludeFollower(group, table, rank);
  }
}

/**
 * Whether to exclude the slowest follower. With `safe` delivery, everyone waits for it long before the log is full. The
 * follower is excluded when it lags by `slowExcludeMs`, or as soon as it falls behind again after a recent cooldown. It
 * stays if flow control has stalled the leader, because then all links may be slow. It also stays if the leader has no
 * state to replace the messages that the follower would miss.
 */
function delaysSafeDelivery(group: GroupState, table: ViewTable): boolean {
  const { options, multicast, config } = group;
  if (options.delivery !== 'safe' || !hasState(group) || !maySpareOne(group, table)) return false;
  if (multicast.stall !== undefined) return false;
  if (lagMs(group) >= config.slowExcludeMs) return true;

  const rank = slowest(group);
  return recentCooldown(group, table.memberAt(rank).id) !== undefined && isFallingBehind(group, rank);
}

/** Returns for how long the majority has had a message that the slowest member still lacks. */
function lagMs({ speed, log, now }: GroupState): number {
  return now - (speed.ackSamples.find(({ sequence }) => sequence > log.stable)?.at ?? now);
}

/**
 * Runs every `slowHintMs` while the leader is stalled. Asks the failure detector to check the slowest follower (a
 * `hint`), and excludes that follower if the stall goes on.
 */
export function onSlow(group: GroupState): void {
  const { table, deadlines, now, config, log } = group;
  const { stall } = group.multicast;
  const slow = table?.view.members[slowest(group)];
  if (stall === undefined || slow === undefined) return;

  const stalledMs = Math.round(now - stall.since);
  // If the follower already lagged for `slowExcludeMs` while the log filled up, do not wait that long a second time.
  const isFarBehind = log.bytes >= config.unstableBytesMax && lagMs(group) >= config.slowExcludeMs;
  if (stalledMs >= config.slowHintMs) emit(group, { type: 'hint', member: slow.id });
  if (stalledMs >= config.slowExcludeMs || isFarBehind) {
    logEvent(group, 'gms.slow', { member: slow.id, stalledMs });
    markFailed(group, slow.id);
  }
  deadlines.set('slow', now + config.slowHintMs);
}

// A follower's side.

/**
 * Called at the end of each step. Schedules the next `checkLeader` while this follower has pending messages in its send
 * queue, `own`. The queue numbers them, and those below `checkedRequest` are late if they are still pending at the
 * check.
 */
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

/**
 * Starts a measurement if a message is late, or continues one. Pings the leader, and asks the links for their byte
 * counts, which arrive in `onCounted`.
 */
export function checkLeader(group: GroupState): void {
  const { table, own, speed, now } = group;
  if (table === undefined || own.isDrained || !maySpareOne(group, table)) {
    speed.leaderCheck = undefined;
    return;
  }
  // The leader has still not ordered a message that already existed when this check was scheduled.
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
  // An overdue ping breaks a run of quick responses, even before its response arrives.
  if (now - check.pingedAt >= responseMs) check.wasQuick = false;
  emit(group, { type: 'count', peer: table.leader.address });
}

/**
 * Whether the group would keep a majority, and enough members to accept messages, if it lost one member. Always false
 * while this member is leaving.
 */
function maySpareOne(group: GroupState, table: ViewTable): boolean {
  return group.leave.stage === 'none' && table.size > Math.max(2, neededMembers(group));
}

/**
 * The leader has responded to a ping. Two quick responses in a row end the measurement. One is not enough, because even
 * a saturated link is free for a moment after a packet loss.
 */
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

/** Takes a sample from the byte counts of the link to the leader, and starts a probe if that link seems slow. */
export function onCounted(group: GroupState, counts: LinkCounts): void {
  const { table, speed, now } = group;
  const check = speed.leaderCheck;
  if (table === undefined || check === undefined) return;
  const before = check.counted;
  check.counted = { ...counts, at: now };
  if (before === undefined) return;

  const receivedBytes = counts.receivedBytes - before.receivedBytes;
  const acknowledgedBytes = counts.acknowledgedBytes - before.acknowledgedBytes;
  // The counts go down when one of the link's streams has ended, which makes this sample useless.
  if (Math.min(receivedBytes, acknowledgedBytes) < 0) return;
  // A silent leader is left to the failure detector.
  if (Math.max(receivedBytes, acknowledgedBytes) < advanceBytes) return;
  const sample = { receivedBytes, acknowledgedBytes, ms: now - before.at };
  check.traffic = [...check.traffic, sample].slice(-trafficSamplesMax);

  const bytesPerSecond = Math.max(throughputOf(check.traffic), bytesPerSecondMin);
  // The leader's link may recover from packet loss during the probe. If it speeds up, compare against the higher rate.
  if (check.probe !== undefined) check.probe.bytesPerSecond = Math.max(check.probe.bytesPerSecond, bytesPerSecond);
  // `onTime` counts the checks in a row without a late message, so 0 means that a message is late now.
  const isSlow = check.onTime === 0 && check.traffic.length >= 2 && bytesPerSecond <= bytesPerSecondMax;
  if (isSlow && !check.wasQuick && check.probe === undefined) beginProbe(group, table, check, bytesPerSecond);
}

/** Bytes per second, in the faster direction. */
function throughputOf(traffic: readonly TrafficSample[]): number {
  const sum = (field: keyof TrafficSample): number => traffic.reduce((total, sample) => total + sample[field], 0);
  return (1_000 * Math.max(sum('receivedBytes'), sum('acknowledgedBytes'))) / sum('ms');
}

/** Starts a probe, unless the backoff since the last one is still running. */
function beginProbe(group: GroupState, table: ViewTable, check: LeaderCheck, bytesPerSecond: number): void {
  const { speed, now } = group;
  const { count, lastAt } = speed.probeBackoff;
  const request = group.own.firstUnordered;
  // A long message may be pending for a long time, but it triggers only one probe.
  if (request === speed.probeBackoff.request) return;
  if (now - lastAt < Math.min(probeBackoffMs * 2 ** (count - 1), probeBackoffMsMax)) return;
  const isBackoffOver = now - lastAt > 2 * probeBackoffMsMax;
  speed.probeBackoff = { count: isBackoffOver ? 1 : count + 1, lastAt: now, request };

  const followers = [...table.view.members.keys()].filter((rank) => rank !== 0 && rank !== table.selfRank);
  // By rank, `returned` counts the bytes that each follower has echoed. `holders` collects those that have the state.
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

/** A link reset has dropped the test data in flight. Sends it again, or that follower would seem slow. */
export function onProbeReset(group: GroupState, peer: Address): void {
  const probe = group.speed.leaderCheck?.probe;
  if (probe?.returned.has(group.table?.rankAt(peer) ?? -1)) sendProbeData(group, peer, roundBytes(probe));
}

function sendProbeData(group: GroupState, to: Address, bytes: number): void {
  const zeros = new Uint8Array(probeMessageBytes);
  for (let left = bytes; left > 0; left -= probeMessageBytes) {
    send(
      group,
      to,
      { kind: 'probe', number: group.speed.probeNumber, bytes: zeros.subarray(0, left) },
      /* isRetry */ true,
    );
  }
}

/** Echoes another follower's test data, and says whether this member could give the application's state to others. */
export function onProbe(group: GroupState, from: Address, { number, bytes }: ProbeMessage): void {
  send(group, from, { kind: 'echo', number, bytes, hasState: hasState(group) }, /* isRetry */ true);
}

/** Counts the test data that a follower has returned, and moves the probe to its next round or to its verdict. */
export function onEcho(group: GroupState, rank: number, echo: Echo): void {
  const { table, speed } = group;
  const probe = speed.leaderCheck?.probe;
  const before = probe?.returned.get(rank);
  if (table === undefined || probe === undefined || before === undefined) return;
  if (echo.number !== speed.probeNumber || group.blockedAt !== undefined) return;
  probe.returned.set(rank, before + echo.bytes.length);
  if (echo.hasState) probe.holders.add(rank);

  if (probe.round === lastRound) {
    // Replace the echoed bytes with new ones to keep the link busy, until the follower has proven to be fast.
    if (before < fastBytes(table, probe)) sendProbeData(group, table.memberAt(rank).address, echo.bytes.length);
    return replaceLeaderIfSlow(group, table, probe);
  }
  // One follower that has returned everything is enough to show that this member's link can take the next round.
  if (before + echo.bytes.length < probe.sentBytes) return;
  probe.round++;
  sendRound(group, table, probe);
}

/**
 * A round has timed out. If it was an early round, the whole check ends. If it was the last round, the probe was a near
 * miss, so the measurement continues and gives the next probe a more accurate rate to compare against.
 */
export function onProbeDeadline({ speed }: GroupState): void {
  if (speed.leaderCheck?.probe === undefined) return;
  if (speed.leaderCheck.probe.round === lastRound) speed.leaderCheck.probe = undefined;
  else speed.leaderCheck = undefined;
}

/**
 * Returns how many bytes a follower must echo to count as fast. The leader sends to one more member than a probe does.
 * So even with equal links, a probe can reach twice the leader's rate in a group of three, and four thirds of it in a
 * group of five. The factors are well above these ratios.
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

/**
 * Whether this member and the fast `followers` could continue without the leader. They must be a majority and include
 * the next leader (rank 1). One of them must have the state, unless the leader has none either.
 */
function canReplaceLeader(
  group: GroupState,
  table: ViewTable,
  followers: readonly number[],
  holders: ReadonlySet<number>,
): boolean {
  const fast = [table.selfRank, ...followers];
  if (fast.length * 2 <= table.size) return false;
  if (!fast.includes(1)) return false;
  return hasState(group) || fast.some((rank) => holders.has(rank)) || table.proposal.isLeaderStateless === true;
}
