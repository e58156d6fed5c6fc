// The leader's care for its group: it adds new servers, moves the votes, forgets dead learners, and tells a server that
// stops when it may go.
import type { Millis } from '@grp/core';
import { mayGetVote } from '@grp/core/judgement';
import type { MembershipStep } from '../../protocol/effects.ts';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { LevelFacts } from '../level/rules.ts';
import { abilitiesOf, hasMutePeer } from '../older-releases.ts';
import { nodeOf, peerOf } from './identity.ts';
import { isPinned, neverVotes } from './pinned.ts';
import { hasServer, isFull, knownPeers, type GroupState, type KnownPeer, type RunningServer } from './state.ts';
import { absenceLimits, isForgotten, voteSteps, type ServerHealth, type VoteSituation } from './votes.ts';

/** A follower that has not responded to the leader for this time, and does not respond to requests, is missing. */
const silenceMs: Millis = 1_500;
/** Most servers in the configuration to which the leader adds more by itself. */
const serversMax = 256;

function isRunning(state: GroupState, status: RaftStatus, id: ServerId): boolean {
  if (id === status.id || peerOf(state, id)?.reach === 'answers') return true;
  // A mute server does not respond to requests.
  const follower = status.followers[id];
  return follower !== undefined && follower.mode !== 'probe' && (follower.silentMs ?? 0) < silenceMs;
}

/** Notes since when each server has been missing or leaving. */
export function noteAbsences(state: GroupState, status: RaftStatus): void {
  const note = (since: Map<ServerId, Millis>, ids: readonly ServerId[]): void => {
    for (const id of since.keys()) if (!ids.includes(id)) since.delete(id);
    for (const id of ids) if (!since.has(id)) since.set(id, state.now);
  };
  const servers = allServers(status.configuration);
  const missing = servers.filter((id) => !isRunning(state, status, id));
  note(state.absentSince, missing);
  note(
    state.goingSince,
    servers.filter((id) => missing.includes(id) || wantsToLeave(state, id)),
  );
}

function wantsToLeave(state: GroupState, id: ServerId): boolean {
  return id === state.status?.id ? state.leavingSince !== undefined : peerOf(state, id)?.facts.view?.isLeaving === true;
}

/**
 * Whether a server of the group is older than 0.1.0. As leader, it would not take back servers or return their votes.
 */
function hasPreview(state: GroupState, status: RaftStatus): boolean {
  return allServers(status.configuration).some((id) => {
    if (id === status.id || !isRunning(state, status, id)) return false;
    const peer = peerOf(state, id);
    return peer === undefined ? hasMutePeer(state) : !abilitiesOf(peer.facts.view).reportsView;
  });
}

type Condition = Pick<ServerHealth, 'isFull' | 'isAside' | 'isCaughtUp'>;

function ownCondition(state: GroupState, { isCaughtUp }: RaftStatus): Condition {
  return { isFull: isFull(state), isAside: state.surroundings.isAside, isCaughtUp };
}

function peerCondition(state: GroupState, status: RaftStatus, id: ServerId): Condition {
  const view = peerOf(state, id)?.facts.view;
  const follower = status.followers[id];
  return {
    isFull: follower?.isLowOnSpace === true || view?.isFull === true,
    isAside: view?.isAside,
    isCaughtUp: follower?.isBehind !== true && view?.isCaughtUp !== false,
  };
}

/** The health of each server. The leader knows the progress of its followers; other servers go by their responses. */
export function healthIn(state: GroupState, status: RaftStatus): (id: ServerId) => ServerHealth {
  const servers = allServers(status.configuration);
  const running = servers.filter((id) => isRunning(state, status, id));
  const runningNodes = new Set(running.map((id) => nodeOf(state, id)));
  const healths = new Map(
    servers.map((id): [ServerId, ServerHealth] => {
      const facts = peerOf(state, id)?.facts;
      const isSelf = id === status.id;
      const isUnknown = !isSelf && facts === undefined && !hasMutePeer(state);
      const isLearner = status.configuration.learners.includes(id);
      return [
        id,
        {
          absentMs: running.includes(id) ? undefined : state.now - (state.absentSince.get(id) ?? state.now),
          ...(isSelf ? ownCondition(state, status) : peerCondition(state, status, id)),
          isLeaving: wantsToLeave(state, id),
          isReplaced: !running.includes(id) && runningNodes.has(nodeOf(state, id)),
          isBarred: neverVotes(state, id) || (isLearner && (isUnknown || isPinned(state, id))),
        },
      ];
    }),
  );
  return (id) => healths.get(id) ?? { absentMs: 0, isCaughtUp: false, isLeaving: false, isReplaced: false };
}

/** Undefined: only an operator changes the servers of this group. */
function voteSituation(state: GroupState, status: RaftStatus): VoteSituation | undefined {
  const { voters: own } = state.options;
  if (own === undefined) return undefined;
  const { configuration, configurationIndex } = status;
  const minima = allServers(configuration).map((id) => peerOf(state, id)?.facts.view?.votersMin ?? 0);
  const isGone = (id: ServerId): boolean =>
    state.now - (state.goingSince.get(id) ?? state.now) >= absenceLimits.shrinkMs;
  // In a rolling upgrade or rollback, a server that stops returns soon, and one older than 0.1.0 may lead by then.
  const kept = hasPreview(state, status) && !configuration.voters.some(isGone) ? configuration.voters.length : 0;
  const bounds = { min: Math.max(own.min, kept, ...minima), max: own.max };
  return { configuration, isFirst: configurationIndex === 0, healthOf: healthIn(state, status), bounds };
}

/**
 * Whether a server outside the configuration is new and asks to be added, or was dropped and has returned. One that
 * retires is added again, too: its node needs the leader to move its data.
 */
function asksToJoin(state: GroupState, status: RaftStatus, { facts, isInvited }: KnownPeer): boolean {
  const { groupId: own } = state.memory;
  const { view, wantsIn } = facts;
  if (view === undefined) return wantsIn ? isInvited : state.forgotten.includes(facts.id ?? '');
  const chosen = view.groupId?.state === 'final' ? view.groupId.value : undefined;
  if (wantsIn) return isInvited && !view.isLeaving && chosen === (own?.state === 'final' ? own.value : undefined);
  // This leader's directory may be a copy from before the group grew. It must not take the servers of the real group.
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
  const isOld = ({ address }: RunningServer): boolean => {
    const peer = state.peers.get(address);
    return (
      peer !== undefined &&
      (peer.refusals > 0 || (peer.reach === 'answers' && !abilitiesOf(peer.facts?.view).reportsView))
    );
  };
  const removed = state.memory.removals?.ids ?? [];
  const wanted = [...asking, ...state.surroundings.announced.filter(isOld)].filter(
    ({ id }) => id !== '' && !hasServer(state, id) && !removed.includes(id),
  );
  const room = Math.max(0, serversMax - allServers(status.configuration).length);
  return [...new Map(wanted.map((server) => [server.id, server])).values()].slice(0, room);
}

/** The steps that store new addresses, so that servers that were not running find the others. */
function addressSteps(state: GroupState, { configuration, id: self }: RaftStatus): readonly MembershipStep[] {
  return allServers(configuration).flatMap((id): MembershipStep[] => {
    const peer = peerOf(state, id);
    const reported = peer?.reach === 'answers' ? peer.facts.peer : undefined;
    const address = id === self ? state.options.address : reported;
    // For a server that the group has, this step changes only the address.
    return address === undefined || address === configuration.addresses[id]
      ? []
      : [{ type: 'add-learner', id, address }];
  });
}

export function isChangePending({ configuration, configurationIndex, commitIndex }: RaftStatus): boolean {
  return configuration.outgoing.length > 0 || configurationIndex > commitIndex;
}

/**
 * Whether a server that stops stays in the configuration, as one that has crashed does. A quarantine, and a hold on the
 * format level, last only while their server is in it.
 */
function mustOutlastRestart(peer: KnownPeer | undefined): boolean {
  const view = peer?.facts.view;
  if (view?.isRetiring === true) return false;
  return view?.isAside === true || (peer?.verdict as LevelFacts | undefined)?.isLevelHeld === true;
}

/** The next change of the configuration; no steps: the group is in order, or another change is under way. */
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
    // It may return with a release before 0.1.0, which cannot ask to be added again.
    const mayRollBack = peerOf(state, id)?.facts.view?.isFromPreview === true || hasPreview(state, status);
    const isLeaving = health.isLeaving && !mayRollBack && !mustOutlastRestart(peerOf(state, id));
    return mayForget && !isPinned(state, id) && isForgotten({ ...health, isLeaving });
  });
  return [
    ...addressSteps(state, status),
    ...forgotten.map((id): MembershipStep => ({ type: 'remove', id })),
    ...newServers(state, status).map(({ id, address }): MembershipStep => ({ type: 'add-learner', id, address })),
  ];
}

/**
 * Whether a server that stops need not wait any longer: the group has committed a configuration without its vote, or
 * there is no successor for it.
 */
export function mayLeave(state: GroupState, status: RaftStatus, id: ServerId): boolean {
  const situation = voteSituation(state, status);
  if (situation === undefined) return true;
  // A change that is under way may be the one that gives it a vote.
  if (state.isChanging || !status.isCaughtUp || isChangePending(status)) return false;
  if (!allVoters(status.configuration).includes(id)) return true;
  if (voteSteps(situation).length > 0) return false;
  const isComing = (learner: ServerId): boolean => {
    const health = situation.healthOf(learner);
    const isBarred = isPinned(state, learner) || neverVotes(state, learner);
    return health.absentMs === undefined && !health.isCaughtUp && mayGetVote({ ...health, isBarred });
  };
  return !status.configuration.learners.some(isComing) && newServers(state, status).length === 0;
}
