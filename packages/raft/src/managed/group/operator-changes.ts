// The leader's checks and bookkeeping for a configuration change that an operator requests.
// change-by-operator.ts calls them before it proposes the change.
import { firstNodeOf } from '@grp/core/internal';
import type { Millis } from '@grp/core';
import { changeRefused } from '../../errors.ts';
import { allServers, majority, targetOf } from '../../protocol/configurations.ts';
import type { MembershipStep } from '../../protocol/effects.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import { pinnedMax, removalsMax, type GroupMemory } from './facts.ts';
import { nodeOf, peerOf } from './identity.ts';
import { listAfter, pinnedNodes } from './pinned.ts';
import { reportsOf } from './reports.ts';
import type { GroupState } from './state.ts';

/**
 * Returns the lists that the leader must store so that it doesn't undo an operator's steps automatically. Removed
 * servers go into `removals`, and leave it when a later step adds them again. Servers that are demoted or added as
 * learners go into `pinned`, which prevents their promotion.
 * @throws GrpError RAFT_CHANGE_REFUSED if too many learners would be pinned
 */
export function listsAfter(state: GroupState, status: RaftStatus, steps: readonly MembershipStep[]): GroupMemory {
  const { memory, dropped } = state;
  const isKnown = (id: ServerId): boolean => [...allServers(status.configuration), ...dropped].includes(id);
  const isNamed = (id: ServerId): boolean =>
    steps.some((step) => step.id === id || (step.type !== 'remove' && (step.id as string) === nodeOf(state, id)));
  const removed = steps.flatMap(({ type, id }) => (type === 'remove' && isKnown(id) ? id : []));
  const removals = [...(memory.removals?.ids ?? []).filter((id) => !isNamed(id)), ...removed].slice(-removalsMax);
  const learners = steps.filter(
    ({ type, id }) => type === 'demote' || (type === 'add-learner' && !status.configuration.voters.includes(id)),
  );
  const pins = [...new Set([...pinnedNodes(state, status), ...learners.map(({ id }) => firstNodeOf(id))])].toSorted();
  if (learners.length > 0 && pins.length > pinnedMax) throw changeRefused('too-many-pins');
  return {
    removals: listAfter(memory.removals, removals, status),
    pinned: learners.length === 0 ? memory.pinned : listAfter(memory.pinned, pins, status),
  };
}

/** The voters after these steps. Returns undefined if they stay the same, or if Raft refuses the steps anyway. */
export function votersAfter(
  { configuration }: RaftStatus,
  steps: readonly MembershipStep[],
): readonly ServerId[] | undefined {
  const target = targetOf(configuration, steps);
  if (typeof target === 'string') return undefined;
  return target.voters.join(' ') === configuration.voters.toSorted().join(' ') ? undefined : target.voters;
}

/** Whether a majority of `voters` has reported after `since` that it is a member. This server always counts. */
export function hasHeardMajority(state: GroupState, voters: readonly ServerId[], since: Millis): boolean {
  const isHeard = (id: ServerId): boolean => {
    const peer = peerOf(state, id);
    return (
      id === state.status?.id || (peer !== undefined && peer.heardAt > since && peer.facts.view?.phase === 'member')
    );
  };
  return voters.filter(isHeard).length >= majority(voters.length);
}

/**
 * Returns the servers among `voters` that are not running, if the rest are not a majority, and otherwise an empty list.
 * Call `GroupRunner.survey` first, so that the facts are fresh.
 *
 * A configuration takes effect before it is committed, so a change that the group cannot commit could not be undone
 * either. Example: the voters are a, b and c, and the host of c is lost. After removing b, every write would need c.
 */
export function missingMajority(state: GroupState, voters: readonly ServerId[]): readonly ServerId[] {
  const running = reportsOf(state).filter((report) => report.ageMs !== Infinity && report.state !== 'starting');
  const missing = voters.filter((voter) => voter !== state.status?.id && !running.some(({ id }) => id === voter));
  return voters.length - missing.length >= majority(voters.length) ? [] : missing;
}
