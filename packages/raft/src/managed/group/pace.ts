// The timing of the group manager (machine.ts): how often it polls its own server's status, and how often it sends each
// peer a request. A request and its response exchange the two servers' "facts", their descriptions of themselves.
//
// The pause between two requests to a peer is the longest of three: `pauseByState`, `pauseBySize` and `pauseByLatency`.
// A peer that needs to hear news (`Peer.hasNews`) is asked without a pause.
//
// Invariant: apart from the leader, a server sends about as many requests in a large group as in a group of ten.
// Otherwise, an election would make every server ask every other, and that load would cause the next election.
//
// Example: in a stable group of 7 voters and 18 learners, each follower asks each voter every 5 s, and each learner
// every 90 s. The leader asks the voters every second, and the learners every 5 s. Because requests carry their
// sender's facts, the voters are up to date on all servers, and all servers on the voters.
import type { Millis } from '@grp/core';
import { allVoters, smallGroupMax } from '../../protocol/configurations.ts';
import { referralsMax } from './facts.ts';
import { hasServer, phaseOf, type GroupState, type Peer } from './state.ts';

/** The pause between polls, and between requests to a peer, while the group is starting or changing. */
export const busyMs: Millis = 100;
/** The pause while the group is stable. Between two followers, `rareMs` applies instead. */
const quietMs: Millis = 1_000;
/** The pause between two requests from one follower to another. */
const rareMs: Millis = 5_000;
/** Poll quickly for this long after a start or the loss of the leader. */
const fastPollingMs: Millis = 10_000;
/** A server with more peers than this uses the slower rates for large groups. */
const fewPeersMax = smallGroupMax - 1;
/** Each peer beyond `fewPeersMax` adds this much to the minimum pause between requests. */
const perPeerMs: Millis = 200;
/** The pause after a request is at least this many times as long as the request took, up to `quietMs`. */
const latencyFactor = 10;

/**
 * The time until the next poll. A poll goes through all peers, so in a large group, a member that is merely waiting for
 * a leader or catching up polls less often.
 */
export function pollPause(state: GroupState): Millis {
  const { status, peers, hasChecked, leavingSince } = state;
  if (!isBusy(state)) return quietMs;

  const onlyWaits =
    phaseOf(state) === 'member' && status?.role !== 'leader' && hasChecked && leavingSince === undefined;
  return onlyWaits ? Math.min(quietMs, busyMs * Math.max(1, (peers.size - fewPeersMax) / 2)) : busyMs;
}

/**
 * Whether the leader should plan configuration changes only at polls, instead of after every message. This applies to a
 * large, stable group: planning takes quadratic time, and most messages bring no news.
 */
export function plansAtPolls(state: GroupState): boolean {
  if (state.peers.size <= fewPeersMax || isBusy(state)) return false;
  return [...state.peers.values()].every(({ facts }) => facts?.wantsIn !== true && facts?.view?.isLeaving !== true);
}

/** The peers to send a request to now. Each peer has at most one request in flight. */
export function duePeers(state: GroupState): readonly Peer[] {
  const isDue = (peer: Peer): boolean => {
    const waitedMs = state.now - peer.askedAt;
    return [pauseBySize, pauseByState, pauseByLatency].every((pause) => waitedMs >= pause(state, peer));
  };
  return [...state.peers.values()].filter((peer) => !peer.isAsked && (peer.hasNews || isDue(peer)));
}

/** Whether `peer` must be told immediately when this server's leader or its `isCaughtUp` changes. */
export function needsProgress(state: GroupState, peer: Peer): boolean {
  return state.peers.size <= fewPeersMax || isEitherLeader(state, peer);
}

/** Whether `peer` must be told immediately when this server gets a new id or stores a change of its `memory`. */
export function needsMemory(state: GroupState, peer: Peer): boolean {
  return needsProgress(state, peer) || state.gaveWay !== undefined || !isLearner(state, peer);
}

/**
 * Whether a peer's own facts show it as a learner, and it has not been promoted since. A learner can be asked rarely,
 * because it gets the group's news by asking the voters.
 */
function isLearner({ status }: GroupState, { facts }: Peer): boolean {
  if (facts?.view?.phase !== 'member' || status?.configuration.voters.includes(facts.id ?? '') === true) return false;
  const { voters, groupId } = facts.view;
  // A list with `referralsMax` addresses may have been truncated, so it cannot prove that the peer is not a voter.
  return groupId?.state === 'final' && voters.length < referralsMax && !voters.includes(facts.peer);
}

/** Whether this server or the peer is the leader. A server that knows no leader relies on what the peer says. */
function isEitherLeader({ status }: GroupState, { facts }: Peer): boolean {
  const leader = status?.leader ?? facts?.view?.leader;
  return status?.role === 'leader' || (leader !== undefined && facts?.id === leader);
}

/** The pause that the state of the group calls for, regardless of its size. */
function pauseByState(state: GroupState, { facts, reach }: Peer): Millis {
  const { status, leavingSince, now } = state;
  const { role, leader } = status ?? {};
  const isLeader = leader !== undefined && facts?.id === leader;
  if (isLeader && leavingSince !== undefined && now - leavingSince < fastPollingMs) return busyMs;
  if (reach !== 'answers') return isUnsettled(state) ? 3 * busyMs : quietMs;

  // Watch a leaving server closely, so that the leader can remove it as soon as it has stopped.
  if (role === 'leader' && facts?.view?.isLeaving === true) return 2 * busyMs;
  if (isUnsettled(state)) return busyMs;
  const isFollower = role === 'follower' && leader !== undefined;
  return isFollower && !isLeader && hasServer(state, facts?.id) ? rareMs : quietMs;
}

/** The minimum pause that keeps the load of a large group bounded. It is 0 in a small group. */
function pauseBySize(state: GroupState, peer: Peer): Millis {
  const { status, peers, leavingSince } = state;
  const scaledMs = (peers.size - fewPeersMax) * perPeerMs;
  if (scaledMs <= 0) return 0;

  const { facts, verdict, reach } = peer;
  const id = facts?.id ?? '';
  if (isEitherLeader(state, peer)) {
    if (leavingSince !== undefined || facts?.view?.isLeaving === true) return 0;
    return reach === 'answers' && hasRaftTraffic(state, peer) ? rareMs : Math.min(scaledMs, quietMs);
  }
  if (isLearner(state, peer)) return rareMs * (peers.size - fewPeersMax);

  // Don't delay a request to a voter whose verdict is missing. The voters need those to agree on the group's id.
  const isVoter = status !== undefined && allVoters(status.configuration).includes(id);
  return isVoter && reach === 'answers' && verdict === undefined ? 0 : Math.min(scaledMs, rareMs);
}

/**
 * A slow response may mean that the peer is short of CPU, so it gets fewer requests. If either side is a learner, the
 * pause also grows with the group: with 25 servers, a request that took 200 ms is followed by a pause of 3.6 s. The
 * limit is `rareMs`, because older facts would be too stale for `judgeGroup`.
 */
function pauseByLatency(state: GroupState, peer: Peer): Millis {
  const { status, peers, leavingSince } = state;
  const { tookMs = 0, facts } = peer;
  if (leavingSince !== undefined || facts?.view?.isLeaving === true) return 0;

  const hasLearner = status?.configuration.learners.includes(status.id) === true || isLearner(state, peer);
  const scaledMs = hasLearner ? Math.min(rareMs, tookMs * (peers.size - fewPeersMax)) : 0;
  return Math.max(scaledMs, Math.min(quietMs, tookMs * latencyFactor));
}

/**
 * Whether Raft's own messages already show that the peer is running, so that requests can be rare. The caller ensures
 * that one of the two leads. On the leader, this is true only for learners.
 */
function hasRaftTraffic(state: GroupState, peer: Peer): boolean {
  const { status } = state;
  if (status?.role !== 'leader') return status?.leader !== undefined && peer.verdict?.hasYou === true;
  const follower = status.followers[peer.facts?.id ?? ''];
  return isLearner(state, peer) && follower?.mode === 'replicate' && (follower.silentMs ?? 0) < quietMs;
}

/** Whether this server has recently started or lost its leader, and still lacks a leader or a final group id. */
function isUnsettled({ status, memory, now, startedAt, ledAt }: GroupState): boolean {
  if (status?.leader === undefined) return now - ledAt < fastPollingMs;
  return memory.groupId?.state !== 'final' && now - startedAt < fastPollingMs;
}

/** Whether this server is starting, catching up, leaving or changing the configuration, and should poll quickly. */
function isBusy(state: GroupState): boolean {
  const { status, leavingSince, now, isChanging, changeAt, hasChecked } = state;
  if (state.original !== undefined || state.memory.gaveWay !== undefined) return false;
  if (status?.isCaughtUp !== true || !hasChecked || isUnsettled(state)) return true;
  return isChanging || now - changeAt < quietMs || (leavingSince !== undefined && now - leavingSince < fastPollingMs);
}
