// Plans the configuration changes that the leader makes without an operator (ADR 24). machine.ts calls `nextSteps`,
// which promotes and demotes servers by the rules in votes.ts, records new addresses, removes learners that are gone,
// and adds new servers as learners. `mayLeave` tells a server that is shutting down when it can go.
//
// The inputs are Raft's own status and the "facts" that each server reports about itself, mainly in `facts.view`
// (facts.ts). A peer's `reach` is `answers` while it responds to requests for them.
//
// A "pinned" learner is one that an operator has added or demoted, and that the leader must not promote by itself. The
// group's id is "final" once all voters have stored it, and its "lineage" is a tag that changes when the group is
// restored, recovered or forked.
import type { Millis } from '@grp/core';
import { mayGetVote } from '@grp/core/internal';
import type { MembershipStep } from '../../protocol/effects.ts';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { LevelFacts } from '../level/rules.ts';
import { nodeOf, peerOf } from './identity.ts';
import { isPinned, neverVotes } from './pinned.ts';
import { hasServer, isFull, knownPeers, type GroupState, type KnownPeer, type RunningServer } from './state.ts';
import { isForgotten, voteSteps, type ServerHealth, type VoteSituation } from './votes.ts';

/**
 * A follower is missing if it doesn't respond to requests for its facts, and Raft has not heard from it for this long.
 */
const silenceMs: Millis = 1_500;
/** The leader stops adding servers automatically when the configuration has this many. */
const serversMax = 256;

function isRunning(state: GroupState, status: RaftStatus, id: ServerId): boolean {
  if (id === status.id || peerOf(state, id)?.reach === 'answers') return true;
  // A poll can fail while Raft's stream works, so also accept that as a sign of life. In the mode `probe`, the leader is
  // still searching for the point where the follower's log matches its own.
  const follower = status.followers[id];
  return follower !== undefined && follower.mode !== 'probe' && (follower.silentMs ?? 0) < silenceMs;
}

/** Records since when each server has been missing. */
export function noteAbsences(state: GroupState, status: RaftStatus): void {
  const { absentSince, now } = state;
  const missing = allServers(status.configuration).filter((id) => !isRunning(state, status, id));
  for (const id of absentSince.keys()) if (!missing.includes(id)) absentSince.delete(id);
  for (const id of missing) if (!absentSince.has(id)) absentSince.set(id, now);
}

function wantsToLeave(state: GroupState, id: ServerId): boolean {
  return id === state.status?.id ? state.leavingSince !== undefined : peerOf(state, id)?.facts.view?.isLeaving === true;
}

/** `isFull` refers to the disk. `isAside` means quarantined, because the server's state differs from the majority's. */
type ReplicaCondition = Pick<ServerHealth, 'isFull' | 'isAside' | 'isCaughtUp'>;

function ownCondition(state: GroupState, { isCaughtUp }: RaftStatus): ReplicaCondition {
  return { isFull: isFull(state), isAside: state.surroundings.isAside, isCaughtUp };
}

function peerCondition(state: GroupState, status: RaftStatus, id: ServerId): ReplicaCondition {
  const view = peerOf(state, id)?.facts.view;
  const follower = status.followers[id];
  return {
    isFull: follower?.isLowOnSpace === true || view?.isFull === true,
    isAside: view?.isAside,
    isCaughtUp: follower?.isBehind !== true && view?.isCaughtUp !== false,
  };
}

/**
 * Returns a function that looks up a server's health. On the leader, it also uses Raft's progress of each follower.
 * Other servers have only the facts to go by.
 */
export function healthIn(state: GroupState, status: RaftStatus): (id: ServerId) => ServerHealth {
  const servers = allServers(status.configuration);
  const running = servers.filter((id) => isRunning(state, status, id));
  const runningNodes = new Set(running.map((id) => nodeOf(state, id)));
  const healths = new Map(
    servers.map((id): [ServerId, ServerHealth] => {
      const facts = peerOf(state, id)?.facts;
      const isSelf = id === status.id;
      // A learner whose facts have not arrived yet must not be promoted, because it may be configured never to vote.
      const isUnknown = !isSelf && facts === undefined;
      const isLearner = status.configuration.learners.includes(id);
      return [
        id,
        {
          absentMs: running.includes(id) ? undefined : state.now - (state.absentSince.get(id) ?? state.now),
          ...(isSelf ? ownCondition(state, status) : peerCondition(state, status, id)),
          isLeaving: wantsToLeave(state, id),
          // The server's node now runs another server, so this server's disk is lost.
          isReplaced: !running.includes(id) && runningNodes.has(nodeOf(state, id)),
          isBarred: neverVotes(state, id) || (isLearner && (isUnknown || isPinned(state, id))),
        },
      ];
    }),
  );
  return (id) => healths.get(id) ?? { absentMs: 0, isCaughtUp: false, isLeaving: false, isReplaced: false };
}

/** Collects the input for votes.ts. Returns undefined if only an operator may change this group's servers. */
function voteSituation(state: GroupState, status: RaftStatus): VoteSituation | undefined {
  const { voters: limits } = state.options;
  if (limits === undefined) return undefined;
  const { configuration, configurationIndex } = status;
  const minima = allServers(configuration).map((id) => peerOf(state, id)?.facts.view?.votersMin ?? 0);
  const bounds = { min: Math.max(limits.min, ...minima), max: limits.max };
  return { configuration, isFirst: configurationIndex === 0, healthOf: healthIn(state, status), bounds };
}

/**
 * Whether a peer should be added if it is outside the configuration: it is either a new server that has chosen this
 * group, or a former member that was dropped and has returned. Even a retiring member is added again, because its node
 * needs the leader to move its data elsewhere.
 */
function asksToJoin(state: GroupState, status: RaftStatus, { facts, isInvited }: KnownPeer): boolean {
  const { groupId: own } = state.memory;
  const { view, wantsIn } = facts;
  if (view === undefined) return false;

  // A new server (`wantsIn`) shows which group it has chosen by storing that group's final id.
  const chosen = view.groupId?.state === 'final' ? view.groupId.value : undefined;
  if (wantsIn) return isInvited && !view.isLeaving && chosen === (own?.state === 'final' ? own.value : undefined);

  // What remains is a server with a log. Don't add it if it follows another leader, or has a longer log than this sole
  // voter. This leader's directory may be a copy from before the group grew, and must not take the real group's
  // servers.
  const isAhead = status.configuration.voters.length === 1 && view.lastIndex > status.lastIndex;
  if (isAhead || (view.leader ?? status.id) !== status.id) return false;
  return (
    view.phase === 'member' && view.lineage === state.identity?.lineage && chosen !== undefined && chosen === own?.value
  );
}

/** The running servers that the leader should add. */
function newServers(state: GroupState, status: RaftStatus): readonly RunningServer[] {
  const peers = knownPeers(state).filter(({ reach }) => reach === 'answers');
  const asking = peers
    .filter((peer) => asksToJoin(state, status, peer))
    .map(({ facts: { node, id, peer } }) => ({ name: node, id: id ?? '', address: peer }));
  // Never add a server that an operator has removed.
  const removed = state.memory.removals?.ids ?? [];
  const wanted = asking.filter(({ id }) => id !== '' && !hasServer(state, id) && !removed.includes(id));
  const room = Math.max(0, serversMax - allServers(status.configuration).length);
  return [...new Map(wanted.map((server) => [server.id, server])).values()].slice(0, room);
}

/** The steps that record changed addresses in the log, so that a server that was down can still find the others. */
function addressSteps(state: GroupState, { configuration, id: self }: RaftStatus): readonly MembershipStep[] {
  return allServers(configuration).flatMap((id): MembershipStep[] => {
    const peer = peerOf(state, id);
    const reported = peer?.reach === 'answers' ? peer.facts.peer : undefined;
    const address = id === self ? state.options.address : reported;
    // For a server that is already in the group, `add-learner` changes only the address, even if it is a voter.
    return address === undefined || address === configuration.addresses[id]
      ? []
      : [{ type: 'add-learner', id, address }];
  });
}

/** Whether a configuration change is uncommitted, or is still in its joint phase, which has `outgoing` voters. */
export function isChangePending({ configuration, configurationIndex, commitIndex }: RaftStatus): boolean {
  return configuration.outgoing.length > 0 || configurationIndex > commitIndex;
}

/**
 * Whether a server that shuts down for a restart must stay in the configuration, as if it had crashed. Two things last
 * only while the server is in the group: its quarantine, and its "hold" on the format level, a setting that keeps the
 * group from using newer log features.
 */
function mustOutlastRestart(peer: KnownPeer | undefined): boolean {
  const view = peer?.facts.view;
  if (view?.isRetiring === true) return false;
  return view?.isAside === true || (peer?.verdict as LevelFacts | undefined)?.isLevelHeld === true;
}

/**
 * Returns the steps of the next configuration change. There are none if nothing needs to change, or if another change
 * is in flight. Changes of the voters come first, and are not combined with other steps.
 */
export function nextSteps(state: GroupState, status: RaftStatus): readonly MembershipStep[] {
  const situation = voteSituation(state, status);
  if (situation === undefined || !status.isCaughtUp || isChangePending(status)) return [];
  const votes = voteSteps(situation);
  if (votes.length > 0) return votes;

  // Without a final id, a learner that returns could not prove that it belongs to this group.
  const mayForget = state.memory.groupId?.state === 'final';
  const forgotten = status.configuration.learners.filter((id) => {
    const health = situation.healthOf(id);
    if (health.isReplaced) return true;
    const isLeaving = health.isLeaving && !mustOutlastRestart(peerOf(state, id));
    return mayForget && !isPinned(state, id) && isForgotten({ ...health, isLeaving });
  });
  return [
    ...addressSteps(state, status),
    ...forgotten.map((id): MembershipStep => ({ type: 'remove', id })),
    ...newServers(state, status).map(({ id, address }): MembershipStep => ({ type: 'add-learner', id, address })),
  ];
}

/**
 * Whether the server `id`, which is shutting down, can stop waiting. It can when the group has committed a
 * configuration in which it has no vote, or when no other server can be expected to take its vote.
 */
export function mayLeave(state: GroupState, status: RaftStatus, id: ServerId): boolean {
  const situation = voteSituation(state, status);
  if (situation === undefined) return true;
  // A change that is in flight may be about to give the server a vote.
  if (state.isChanging || !status.isCaughtUp || isChangePending(status)) return false;
  if (!allVoters(status.configuration).includes(id)) return true;
  if (voteSteps(situation).length > 0) return false;

  // Keep waiting if a learner that is catching up, or a server that is about to be added, could take the vote.
  const isCatchingUp = (learner: ServerId): boolean => {
    const health = situation.healthOf(learner);
    const isBarred = isPinned(state, learner) || neverVotes(state, learner);
    return health.absentMs === undefined && !health.isCaughtUp && mayGetVote({ ...health, isBarred });
  };
  return !status.configuration.learners.some(isCatchingUp) && newServers(state, status).length === 0;
}
