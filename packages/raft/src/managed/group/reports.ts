// Converts what this server knows about its group into `ServerReport`s, the input of the health check (`judgeGroup` in
// core/src/judgement.ts). The health check decides, for example, whether a node can be stopped without losing the
// quorum.
//
// The reports are built from this server's Raft status and from the "facts" that its peers last sent about themselves
// (facts.ts). Nothing here sends a request. A caller that needs fresh data first runs a "survey", which polls all peers
// (`GroupManager.survey`). A report with an `ageMs` of `Infinity` describes a server that no longer responds.
import type { ServerReport } from '@grp/core/internal';
import { allServers } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { conflictOf } from './conflict.ts';
import { isCheckingMove } from './copies.ts';
import type { GroupFacts } from './facts.ts';
import { isChecking, nodeOf, peerOf } from './identity.ts';
import { foreignServersOf } from './rivals.ts';
import { healthIn } from './leader.ts';
import { viewOf } from './own-facts.ts';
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
 * Whether the leader has removed this server from the configuration, because it stopped responding after it had asked
 * to leave.
 */
function isDropped(state: GroupState): boolean {
  const { status, leavingSince, memory } = state;
  if (leavingSince === undefined || status?.leader !== undefined || memory.groupId === undefined) return false;
  const foreignServers = foreignServersOf(state);
  return knownPeers(state).some((peer) => {
    const { reach, verdict, facts } = peer;
    const isOwn = facts.view?.groupId?.value === memory.groupId?.value && !foreignServers.includes(peer);
    // Only a leader with no membership change in progress sets `mayLeave`, so its `hasYou` is up to date.
    return isOwn && reach === 'answers' && verdict?.hasYou === false && verdict.mayLeave === true;
  });
}

function ownReport(state: GroupState): ServerReport {
  const { options, identity, status, isRemoved } = state;
  const own = { node: options.name, id: identity?.id ?? null, ageMs: 0, ...factsIn(viewOf(state)) };
  if (conflictOf(state) !== undefined) return { ...own, state: 'apart' };
  if (isRemoved || isDropped(state)) return { ...own, state: 'empty' };
  // A server that is still checking for a rival group, or for a copy of its directory, does not serve yet.
  const isUnsure = own.state === 'member' && (isChecking(state) || isCheckingMove(state));
  if (isUnsure) return { ...own, state: 'starting' };
  return { ...own, term: status?.term, servers: status?.configuration, commitIndex: status?.commitIndex };
}

function peerReport(state: GroupState, { facts, reach, heardAt }: KnownPeer): ServerReport {
  const { node, id, view } = facts;
  const ageMs = reach === 'answers' ? state.now - heardAt : Infinity;
  // There is no view if the node does not run this group.
  return view === undefined ? { node, id, ageMs, state: 'absent' } : { node, id, ageMs, ...factsIn(view) };
}

/**
 * Whether a follower appears to have just failed: the last poll did not reach it, and its last Raft response is older
 * than the midpoint of that poll. (The midpoint is used because `silentMs` can be out of date by a heartbeat.)
 *
 * The leader waits longer than this before it treats a follower as missing, but the health check cannot afford to. For
 * example, of the voters a, b and c, c loses power, and a survey gives up on it after 1 s. If c were still reported as
 * running, the health check would allow b to stop.
 */
function hasFallenSilent({ now }: GroupState, peer: KnownPeer, silentMs: number): boolean {
  const { reach, checkedAt, tookMs = 0 } = peer;
  return reach === 'silent' && now - silentMs < checkedAt + tookMs / 2;
}

/**
 * Returns reports for the servers in the configuration. On the leader, they also reflect each follower's replication
 * progress.
 */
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

    // The server is running. If it follows the leader without answering polls, build its report from the Raft status.
    const report: ServerReport =
      peer?.reach === 'answers'
        ? peerReport(state, peer)
        : { node: nodeOf(state, id), id, ageMs: silentMs, state: 'member' };
    return [{ ...report, isCaughtUp, isFull, isBarred }];
  };
  const others = allServers(status.configuration).filter((id) => id !== status.id);
  return [{ ...ownReport(state), isBarred: healthOf(status.id).isBarred }, ...others.flatMap(reportOf)];
}

/**
 * Returns reports for this server, for the other servers of its group, and for the nodes of its cluster that are
 * outside the group.
 */
export function reportsOf(state: GroupState): readonly ServerReport[] {
  const servers = serverReports(state);
  const heard = new Set(servers.flatMap(({ node, ageMs }) => (ageMs === Infinity ? [] : node)));
  const foreignServers = foreignServersOf(state);
  const isForeign = (peer: KnownPeer): boolean => {
    const { id, view } = peer.facts;
    if (view?.phase !== 'member' || phaseOf(state) !== 'member') return false;
    // A twin has the id of one of this group's servers, but is not the peer that `peerOf` takes for that server.
    const isTwin = id !== null && hasServer(state, id) && peerOf(state, id) !== peer;
    return isTwin || foreignServers.includes(peer) || view.lineage !== state.identity?.lineage;
  };
  const nodes = new Set(
    state.status === undefined ? [] : allServers(state.status.configuration).map((id) => nodeOf(state, id)),
  );
  const outside = knownPeers(state).filter((peer) => {
    const { node, id } = peer.facts;
    // Skip a silent address of one of this group's servers. `serverReports` already covers that server.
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

/**
 * Whether the group is still waiting to be formed: no node is known to have any of its data, and at least one node runs
 * without the role that the group belongs to.
 */
export function awaitsOthers(state: GroupState): boolean {
  if ((state.status?.lastIndex ?? 0) > 0 || phaseOf(state) === 'starting') return false;
  const states = reportsOf(state).map((report) => report.state);
  return states.includes('absent') && states.every((one) => one === 'absent' || one === 'empty' || one === 'starting');
}
