// Recognizes the directory of a "preview", a release before 0.1.0, which stored neither a group id nor a list of
// "pinned" learners. A pinned learner is one that the leader must not promote until an operator says so.
import type { GroupFacts } from './group/facts.ts';
import type { GroupState } from './group/state.ts';

/**
 * Whether this server's directory was written by a preview release.
 *
 * Previews stored no group id, so a member of an automatically managed group that has a log but no id is first assumed
 * to come from one. But the id may also have been lost, or the server may have joined while a first voter was down and
 * received its log before the id. The assumption is therefore dropped if a peer founded the group with a later release,
 * or if peers have the final id before this server does and none of them comes from a preview.
 * @param fellows the views of the peers that have the same group id
 */
export function isFromPreview(state: GroupState, isMember: boolean, fellows: readonly GroupFacts[]): boolean {
  const { memory, options } = state;
  if (memory.groupId === undefined) return isMember && options.voters !== undefined;
  if (fellows.some(({ firstLevel }) => firstLevel !== undefined)) return false;
  const settled = memory.groupId.state === 'final' ? [] : fellows.filter(({ groupId }) => groupId?.state === 'final');
  return memory.isFromPreview === true && (settled.length === 0 || settled.some((view) => view.isFromPreview));
}

/**
 * Whether all learners must be treated as pinned, because the group comes from a preview and no leader has stored a
 * list of pinned learners yet. This does not apply to a group whose learners the preview promoted automatically.
 */
export function hasLearnersOfPreview({ memory, options }: GroupState): boolean {
  return memory.pinned === undefined && memory.isFromPreview === true && options.wasAlwaysAutomatic !== true;
}
