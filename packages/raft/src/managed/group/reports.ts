// What this server and its peers have said about their group, in the form that the health check takes.
import type { ServerReport } from '@grp/core/judgement';
import { allServers } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { abilitiesOf } from '../older-releases.ts';
import { conflictOf } from './conflict.ts';
import { isCheckingMove } from './copies.ts';
import type { GroupFacts } from './facts.ts';
import { isChecking, nodeOf, peerOf, foreignServersOf } from './identity.ts';
import { healthIn } from './leader.ts';
import { viewOf } from './machine.ts';
import { hasServer, knownPeers, phaseOf, type GroupState, type KnownPeer } from './state.ts';

function stateIn({ phase, lastIndex, isRecovering }: GroupFacts): ServerReport['state'] {
  if (phase === 'starting' || isRecovering === true) return 'starting';
  return phase === 'member' && lastIndex > 0 ? 'member' : 'empty';
}

function factsIn(view: GroupFacts) {
  const { leader, configurationIndex: serversIndex, isCaughtUp, isLeaving, isFull, isAside, votersMin } = view;
  return { state: stateIn(view), leader, serversIndex, isCaughtUp, isLeaving, isFull, isAside, votersMin };
}

/**
 * Whether the leader has dropped this server, because it was silent while it wanted to leave. A leader older than 0.3.0
 * does not add it again.
 */
function isDropped(state: GroupState): boolean {
  const { status, leavingSince, memory } = state;
  if (leavingSince === undefined || status?.leader !== undefined || memory.groupId === undefined) return false;
  const foreignServers = foreignServersOf(state);
  return knownPeers(state).some((peer) => {
    const { reach, verdict, facts } = peer;
    const isOwn = facts.view?.groupId?.value === memory.groupId?.value && !foreignServers.includes(peer);
    // Only a leader without a pending change says `mayLeave`.
    return isOwn && reach === 'answers' && verdict?.hasYou === false && verdict.mayLeave === true;
  });
}

function ownReport(state: GroupState): ServerReport {
  const { options, identity, status, isRemoved } = state;
  const own = { node: options.name, id: identity?.id ?? null, ageMs: 0, ...factsIn(viewOf(state)) };
  if (conflictOf(state) !== undefined) return { ...own, state: 'apart' };
  if (isRemoved || isDropped(state)) return { ...own, state: 'empty' };
  const isUnsure = own.state === 'member' && (isChecking(state) || isCheckingMove(state));
  if (isUnsure) return { ...own, state: 'starting' };
  return { ...own, term: status?.term, servers: status?.configuration, commitIndex: status?.commitIndex };
}

function peerReport(state: GroupState, { facts, reach, heardAt }: KnownPeer): ServerReport {
  const { node, id, view, wantsIn } = facts;
  const ageMs = reach === 'answers' ? state.now - heardAt : Infinity;
  if (view !== undefined) {
    const leader = abilitiesOf(view).reportsQuorum ? view.leader : state.status?.leader;
    return { node, id, ageMs, ...factsIn(view), leader };
  }
  // A server older than 0.1.0 reports no more than its id.
  return {
    node,
    id,
    ageMs,
    state: id === null ? 'absent' : wantsIn ? 'empty' : 'member',
    leader: state.status?.leader,
  };
}

/**
 * Whether a follower has missed its last request, and has not responded to the leader since the middle of that
 * request (`silentMs` can be a heartbeat old). The leader waits longer before it moves votes, but a verdict must not.
 * Example: c loses power, and a survey gives up on it after 1 s. If c still counted, the survey would allow b to stop.
 */
function hasFallenSilent({ now }: GroupState, peer: KnownPeer, silentMs: number): boolean {
  const { reach, isUnreached, checkedAt, tookMs = 0 } = peer;
  return reach === 'silent' && isUnreached === true && now - silentMs < checkedAt + tookMs / 2;
}

/** The reports of the servers of the configuration. The leader also knows how each of them follows it. */
function serverReports(state: GroupState): readonly ServerReport[] {
  const { status } = state;
  if (status === undefined) return [ownReport(state)];
  const healthOf = healthIn(state, status);
  const reportOf = (id: ServerId): readonly ServerReport[] => {
    const { absentMs, isCaughtUp, isFull, isBarred } = healthOf(id);
    const peer = peerOf(state, id);
    if (absentMs !== undefined) return peer === undefined ? [] : [peerReport(state, peer)];
    const silentMs = status.followers[id]?.silentMs ?? 0;
    if (peer !== undefined && hasFallenSilent(state, peer, silentMs)) return [peerReport(state, peer)];

    // A mute server does not respond to requests, but follows the leader.
    const said: ServerReport =
      peer?.reach === 'answers'
        ? peerReport(state, peer)
        : { node: nodeOf(state, id), id, ageMs: silentMs, state: 'member' };
    return [{ ...said, isCaughtUp, isFull, isBarred }];
  };
  const others = allServers(status.configuration).filter((id) => id !== status.id);
  return [{ ...ownReport(state), isBarred: healthOf(status.id).isBarred }, ...others.flatMap(reportOf)];
}

/** The reports of this server, of the others of its group, and of the nodes of its cluster that are outside it. */
export function reportsOf(state: GroupState): readonly ServerReport[] {
  const servers = serverReports(state);
  const heard = new Set(servers.flatMap(({ node, ageMs }) => (ageMs === Infinity ? [] : node)));
  const foreignServers = foreignServersOf(state);
  const isForeign = (peer: KnownPeer): boolean => {
    const { id, view } = peer.facts;
    if (view?.phase !== 'member' || phaseOf(state) !== 'member') return false;
    const isTwin = id !== null && hasServer(state, id) && peerOf(state, id) !== peer;
    return isTwin || foreignServers.includes(peer) || view.lineage !== state.identity?.lineage;
  };
  const nodes = new Set(
    state.status === undefined ? [] : allServers(state.status.configuration).map((id) => nodeOf(state, id)),
  );
  const outside = knownPeers(state).filter((peer) => {
    const { node, id } = peer.facts;
    // An old address of a server of the group says nothing new.
    const isOutdated = peer.reach !== 'answers' && hasServer(state, id) && !foreignServers.includes(peer);
    return !heard.has(node) && !isOutdated && (peer.isInvited || nodes.has(node));
  });
  return [
    ...servers,
    ...outside.map((peer): ServerReport => {
      const report = peerReport(state, peer);
      if (peer.facts.view?.gaveWay !== undefined) {
        return { node: report.node, id: null, ageMs: report.ageMs, state: 'apart' };
      }
      return isForeign(peer) ? { node: report.node, id: null, ageMs: report.ageMs, state: 'foreign' } : report;
    }),
  ];
}

/** Whether no node is known to have data of the group, and some run without its role. */
export function awaitsOthers(state: GroupState): boolean {
  if ((state.status?.lastIndex ?? 0) > 0 || phaseOf(state) === 'starting') return false;
  const states = reportsOf(state).map((report) => report.state);
  return states.includes('absent') && states.every((one) => one === 'absent' || one === 'empty' || one === 'starting');
}
