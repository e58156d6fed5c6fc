// What an operator has decided about single servers: which learners stay learners, and which server a name means.
//
// Pinned learners are listed by the name of their first node, so that the decision also holds for a node that does not run
// yet, and for one that gets a new disk. Like the group's id, the list is not in the log.
import { firstNodeOf } from '@grp/core/judgement';
import type { MembershipStep } from '../../protocol/effects.ts';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import { hasLearnersOfPreview } from '../older-releases.ts';
import { pinnedMax, type LeaderList, type PeerFacts } from './facts.ts';
import { nodeOf, peerOf } from './identity.ts';
import { hasServer, type GroupState } from './state.ts';

/** Whether this learner stays one until an operator promotes it. */
export function isPinned(state: GroupState, id: ServerId): boolean {
  return hasLearnersOfPreview(state) || state.memory.pinned?.ids.includes(firstNodeOf(id)) === true;
}

/** Whether the node of this server was told never to vote. */
export function neverVotes(state: GroupState, id: ServerId): boolean {
  return (id === state.identity?.id ? state.options : peerOf(state, id)?.facts.view)?.neverVotes === true;
}

/** Whether an operator has added this new server by the name of its node, before its id was known. */
export function isAwaited(state: GroupState, { node, wantsIn }: PeerFacts): boolean {
  return wantsIn && hasServer(state, node as string) && state.memory.pinned?.ids.includes(node) === true;
}

/** The pinned nodes that have a learner and no voter. So a promotion or a removal ends the pin, whoever has led. */
export function pinnedNodes(state: GroupState, { configuration }: RaftStatus): readonly string[] {
  // After a move, a voter on the first node of a learner is not its successor.
  const voting = new Set(allVoters(configuration).map((id) => nodeOf(state, id)));
  const pinned = configuration.learners.filter((id) => isPinned(state, id) && !voting.has(nodeOf(state, id)));
  return [...new Set(pinned.map(firstNodeOf))].toSorted();
}

/** The list that replaces `before`. It is `before` itself if the entries are the same. */
export function listAfter(
  before: LeaderList | undefined,
  ids: readonly string[],
  { lastIndex }: RaftStatus,
): LeaderList | undefined {
  if (ids.join(' ') === (before?.ids ?? []).join(' ')) return before;
  return { index: Math.max(lastIndex, (before?.index ?? 0) + 1), ids };
}

/** The list of pinned learners that the leader should store while no change is under way. */
export function settledPins(state: GroupState, status: RaftStatus): LeaderList | undefined {
  const ids = pinnedNodes(state, status).slice(0, pinnedMax);
  return hasLearnersOfPreview(state) ? { index: status.lastIndex, ids } : listAfter(state.memory.pinned, ids, status);
}

/**
 * The servers that an operator means by an id or by the name of a node; none: the group knows no such server. The first
 * server of a node has the node's name as its id, and may be left from a disk that the node has lost.
 */
export function serversMeant(
  state: GroupState,
  { type, id: name }: Pick<MembershipStep, 'type' | 'id'>,
): readonly ServerId[] {
  const { status, dropped } = state;
  const isMeant = (id: ServerId): boolean => id === name || nodeOf(state, id) === (name as string);
  const servers = status === undefined ? [] : allServers(status.configuration).filter(isMeant);
  if (type === 'remove') {
    // The command that removes the server of a lost disk must never hit its successor.
    if (servers.includes(name) || dropped.includes(name)) return [name];
    return [...servers, ...dropped.filter(isMeant)];
  }
  const running = servers.find((id) => id === status?.id || peerOf(state, id)?.reach === 'answers');
  return running === undefined ? servers.slice(0, 1) : [running];
}
