// Polling intervals of the group manager: how often a server polls its log, and requests the status (`facts`) of each peer.
// A request waits for the longest of three pauses: by the state of the group, by its size, and by the peer's last latency.
//
// Invariant: apart from the leader, a server sends about as many requests in a large group as in one of ten. Otherwise an
// election makes all servers ask all others, and that load causes the next election.
//
// Example: a group has 7 voters and 18 learners. Each server asks each voter every 5 s. The leader asks each learner as
// often, and the others ask it every 90 s. A request has the facts of its sender, so the voters know all servers, and all
// servers know the voters.
import type { Millis } from '@grp/core';
import { allVoters, smallGroupMax } from '../../protocol/configurations.ts';
import { referralsMax } from './facts.ts';
import { hasServer, phaseOf, type GroupState, type Peer } from './state.ts';

/** The pause between two polls, and two requests to a peer, while something is under way. */
export const busyMs: Millis = 100;
/** The same while a group is stable. Only the leader and its followers ask each other this often. */
const quietMs: Millis = 1_000;
/** The pause between two requests from one follower to another. */
const rareMs: Millis = 5_000;
/** A peer that refuses requests is asked with exponential backoff, up to this pause. */
const backoffMsMax: Millis = 60_000;
/** Poll quickly for this long after a start or the loss of the leader. */
const fastPollingMs: Millis = 10_000;
/** A server with more peers is in a large group. */
const fewPeersMax = smallGroupMax - 1;
/** Each further peer makes the shortest pause between two requests longer by this time. */
const perPeerMs: Millis = 200;
/** The pause after a request is at least this many times as long as the request took, up to `quietMs`. */
const latencyFactor = 10;

/** The time until the next poll. A poll checks all peers, so a large group polls less often while it waits for a leader. */
export function pollPause(state: GroupState): Millis {
  const { status, peers, hasChecked, leavingSince } = state;
  if (!isBusy(state)) return quietMs;

  const onlyWaits =
    phaseOf(state) === 'member' && status?.role !== 'leader' && hasChecked && leavingSince === undefined;
  return onlyWaits ? Math.min(quietMs, busyMs * Math.max(1, (peers.size - fewPeersMax) / 2)) : busyMs;
}

/** Whether the leader plans membership changes only at polls. A plan takes quadratic time, and most requests bring no news. */
export function plansAtPolls(state: GroupState): boolean {
  if (state.peers.size <= fewPeersMax || isBusy(state)) return false;
  return [...state.peers.values()].every(({ facts }) => facts?.wantsIn !== true && facts?.view?.isLeaving !== true);
}

/** The peers that get a request now. */
export function duePeers(state: GroupState): readonly Peer[] {
  const isDue = (peer: Peer): boolean => {
    const waitedMs = state.now - peer.askedAt;
    return [pauseBySize, pauseByState, pauseByLatency].every((pause) => waitedMs >= pause(state, peer));
  };
  return [...state.peers.values()].filter((peer) => !peer.isAsked && (peer.hasNews || isDue(peer)));
}

/** Whether a peer is notified at once that this server has another leader, or has caught up. */
export function needsProgress(state: GroupState, peer: Peer): boolean {
  return state.peers.size <= fewPeersMax || isEitherLeader(state, peer);
}

/** Whether a peer is notified at once that this server has a new id, or has stored a change of its `memory`. */
export function needsMemory(state: GroupState, peer: Peer): boolean {
  return needsProgress(state, peer) || state.gaveWay !== undefined || !isLearner(state, peer);
}

/** Whether a peer has said that it is a learner, and has got no vote since. It gets the news of its group from the voters. */
function isLearner({ status }: GroupState, { facts }: Peer): boolean {
  if (facts?.view?.phase !== 'member' || status?.configuration.voters.includes(facts.id ?? '') === true) return false;
  const { voters, groupId } = facts.view;
  return groupId?.state === 'final' && voters.length < referralsMax && !voters.includes(facts.peer);
}

/** Whether this server or the peer leads. A server that is not in the group yet goes by what the peer says. */
function isEitherLeader({ status }: GroupState, { facts }: Peer): boolean {
  const leader = status?.leader ?? facts?.view?.leader;
  return status?.role === 'leader' || (leader !== undefined && facts?.id === leader);
}

/** The time between two requests to a peer in a small group. */
function pauseByState(state: GroupState, { refusals, facts, reach }: Peer): Millis {
  const { status, leavingSince, now } = state;
  if (refusals > 0) return Math.min(backoffMsMax, quietMs * 2 ** (refusals - 1));
  const { role, leader } = status ?? {};
  const isLeader = leader !== undefined && facts?.id === leader;
  if (isLeader && leavingSince !== undefined && now - leavingSince < fastPollingMs) return busyMs;
  if (reach !== 'answers') return isUnsettled(state) ? 3 * busyMs : quietMs;

  // The leader removes a server that stops as soon as it has gone.
  if (role === 'leader' && facts?.view?.isLeaving === true) return 2 * busyMs;
  if (isUnsettled(state)) return busyMs;
  const isFollower = role === 'follower' && leader !== undefined;
  return isFollower && !isLeader && hasServer(state, facts?.id) ? rareMs : quietMs;
}

/** The least time between two requests to a peer that the size of the group allows. */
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

  // The voters need each other's responses to agree on the id of the group.
  const isVoter = status !== undefined && allVoters(status.configuration).includes(id);
  return isVoter && reach === 'answers' && verdict === undefined ? 0 : Math.min(scaledMs, rareMs);
}

/**
 * A slow response may come from a server that is short of CPU, so it gets fewer requests. Example: with 25 servers, a learner
 * whose request took 200 ms asks again after 3.6 s. After more than `rareMs`, the facts would be too old for `judgeGroup`.
 */
function pauseByLatency(state: GroupState, peer: Peer): Millis {
  const { status, peers, leavingSince } = state;
  const { tookMs = 0, facts } = peer;
  if (leavingSince !== undefined || facts?.view?.isLeaving === true) return 0;

  const hasLearner = status?.configuration.learners.includes(status.id) === true || isLearner(state, peer);
  const scaledMs = hasLearner ? Math.min(rareMs, tookMs * (peers.size - fewPeersMax)) : 0;
  return Math.max(scaledMs, Math.min(quietMs, tookMs * latencyFactor));
}

/** Whether this server follows the peer, or leads it as a learner. The messages of Raft then show that both run. */
function hasRaftTraffic(state: GroupState, peer: Peer): boolean {
  const { status } = state;
  if (status?.role !== 'leader') return status?.leader !== undefined && peer.verdict?.hasYou === true;
  const follower = status.followers[peer.facts?.id ?? ''];
  return isLearner(state, peer) && follower?.mode === 'replicate' && (follower.silentMs ?? 0) < quietMs;
}

/** Whether this server has just started or lost its leader, and still lacks a group, a leader or a final id. */
function isUnsettled({ status, memory, now, startedAt, ledAt }: GroupState): boolean {
  if (status?.leader === undefined) return now - ledAt < fastPollingMs;
  return memory.groupId?.state !== 'final' && now - startedAt < fastPollingMs;
}

function isBusy(state: GroupState): boolean {
  const { status, leavingSince, now, isChanging, changeAt, hasChecked } = state;
  if (state.original !== undefined || state.memory.gaveWay !== undefined) return false;
  if (status?.isCaughtUp !== true || !hasChecked || isUnsettled(state)) return true;
  return isChanging || now - changeAt < quietMs || (leavingSince !== undefined && now - leavingSince < fastPollingMs);
}
