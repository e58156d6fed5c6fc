// Applies an operator's decisions about individual servers: which learners must stay learners, and which server a name
// in a command refers to.
//
// The leader normally promotes learners by itself (votes.ts). A learner that an operator has added or demoted is
// "pinned": it stays a learner until an operator promotes it. The list of pins holds node names rather than server ids,
// so a pin also covers a node that is not running yet, or that gets a new disk and with it a new server id. The name is
// that of the server's "first node", on which it was created and from which its id is derived: `n4` for the server
// `n4.d36f29c2`.
//
// The list is not in the Raft log. The leader stores it in `memory.pinned`, and the other servers copy it from the
// facts that they exchange (facts.ts).
import { firstNodeOf } from '@grp/core/internal';
import type { MembershipStep } from '../../protocol/effects.ts';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import { hasLearnersOfPreview } from '../old-data.ts';
import { pinnedMax, type LeaderList, type PeerFacts } from './facts.ts';
import { nodeOf, peerOf } from './identity.ts';
import { hasServer, type GroupState } from './state.ts';

/**
 * Whether a learner is pinned. In a group whose data comes from a preview, all learners may be treated as pinned
 * until a leader has stored the first list of pins: see `hasLearnersOfPreview`.
 */
export function isPinned(state: GroupState, id: ServerId): boolean {
  return hasLearnersOfPreview(state) || state.memory.pinned?.ids.includes(firstNodeOf(id)) === true;
}

/** Whether the node that runs the server `id` is configured never to vote. */
export function neverVotes(state: GroupState, id: ServerId): boolean {
  return (id === state.identity?.id ? state.options : peerOf(state, id)?.facts.view)?.neverVotes === true;
}

/**
 * Whether a peer is a new server that the group is waiting for. If an operator adds a node before its server id is
 * known, the configuration has a placeholder under the name of the node.
 */
export function isAwaited(state: GroupState, { node, wantsIn }: PeerFacts): boolean {
  return wantsIn && hasServer(state, node as string) && state.memory.pinned?.ids.includes(node) === true;
}

/**
 * Returns the pins that still apply: those of nodes that have a learner and no voter. Because this is derived from the
 * configuration, a promotion or a removal ends a pin no matter which leader carried it out.
 */
export function pinnedNodes(state: GroupState, { configuration }: RaftStatus): readonly string[] {
  // Compare the nodes that run the servers now, not their first nodes. If a learner's directory has moved to another
  // node, a voter on its first node is an unrelated server, and must not end the pin.
  const voting = new Set(allVoters(configuration).map((id) => nodeOf(state, id)));
  const pinned = configuration.learners.filter((id) => isPinned(state, id) && !voting.has(nodeOf(state, id)));
  return [...new Set(pinned.map(firstNodeOf))].toSorted();
}

/**
 * Returns a list of `ids` that supersedes `before`, or `before` itself if the ids are unchanged. Servers keep the list
 * with the highest index, so the index must grow even if the log has not.
 */
export function listAfter(
  before: LeaderList | undefined,
  ids: readonly string[],
  { lastIndex }: RaftStatus,
): LeaderList | undefined {
  if (ids.join(' ') === (before?.ids ?? []).join(' ')) return before;
  return { index: Math.max(lastIndex, (before?.index ?? 0) + 1), ids };
}

/** Returns the list of pins that the leader should store while no membership change is in progress. */
export function settledPins(state: GroupState, status: RaftStatus): LeaderList | undefined {
  const ids = pinnedNodes(state, status).slice(0, pinnedMax);
  return hasLearnersOfPreview(state) ? { index: status.lastIndex, ids } : listAfter(state.memory.pinned, ids, status);
}

/**
 * Resolves the name in an operator's command, which is a server id or a node name, to server ids. Returns an empty list
 * if the group knows no such server.
 *
 * A node can have several servers in the configuration, because the server of a lost disk stays there for a while
 * beside its successor. A removal applies to all of them, unless the name is exactly the id of one. Any other step
 * applies to one server, preferably the one that is running.
 */
export function serversMeant(
  state: GroupState,
  { type, id: name }: Pick<MembershipStep, 'type' | 'id'>,
): readonly ServerId[] {
  const { status, dropped } = state;
  const isMeant = (id: ServerId): boolean => id === name || nodeOf(state, id) === (name as string);
  const servers = status === undefined ? [] : allServers(status.configuration).filter(isMeant);
  if (type === 'remove') {
    // A node's first server has the node's name as its id, so the name is ambiguous. Take it as the id: a command to
    // remove the server of a lost disk must never remove its successor, even if the old server is already gone.
    if (servers.includes(name) || dropped.includes(name)) return [name];
    return [...servers, ...dropped.filter(isMeant)];
  }
  const running = servers.find((id) => id === status?.id || peerOf(state, id)?.reach === 'answers');
  return running === undefined ? servers.slice(0, 1) : [running];
}
