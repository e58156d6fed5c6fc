// A tracker without a disk forgets its groups. The first member that returns, the founder, recreates a group and names the
// members of its last view. It owns the new group, so it could as well invite them.
import { viewStride } from '../succession.ts';
import { shortKey, type CommandBody } from '../wire/messages.ts';
import { saveGroup } from './records.ts';
import { groupInfo, sessionsOf, type Group, type Person, type TrackerState } from './state.ts';

type Join = CommandBody<'join'>;

export function expectMembers(group: Group, { members = [], after = 0, keyChanges = 0 }: Join): void {
  group.founding = { expected: [...members], view: after, keyChanges, keyHash: group.policy.keyHash };
}

/**
 * Takes a person off the founder's list, and returns whether it may pass `access`. Each entry counts once, so a later kick
 * holds.
 *
 * Invariant: the list brings nobody into the group of a founder who may have been removed. Example: Ann kicks Eve, who is
 * offline and then returns first. Ann knows a later view of the tracker, so she stays out, and Eve gets no history.
 */
export function takeExpected(tracker: TrackerState, group: Group, { key }: Person, command: Join): boolean {
  const { founding } = group;
  const { back, after = 0, keyChanges = 0, secret = false } = command;
  const index = founding?.expected.indexOf(shortKey(key)) ?? -1;
  if (founding === undefined || index < 0) return false;

  founding.expected.splice(index, 1);
  if (back !== true) return false;

  // The founder may have missed a change. Other members can only make the rules stricter.
  const before = group.policy;
  if (keyChanges > founding.keyChanges && before.keyHash === founding.keyHash) group.policy = withoutKey(before);
  if (secret && !before.secret) group.policy = { ...group.policy, secret };
  if (group.policy !== before) {
    saveGroup(tracker, group);
    tracker.notify(sessionsOf(group), 'policy', { group: group.name, info: groupInfo(group) });
  }

  return Math.floor(after / viewStride) <= Math.floor(founding.view / viewStride);
}

function withoutKey(policy: Group['policy']): Group['policy'] {
  const { keyHash, keyChanges = 0, access, ...rest } = policy;
  if (keyHash === undefined) return policy;
  return { ...rest, access: access === 'key' ? 'invite' : access, keyChanges: keyChanges + 1 };
}
