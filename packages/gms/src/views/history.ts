// The rules for which history of messages continues when nodes with different histories meet, for example after a
// partition or a restart. The losers discard their state, so all of these decisions are kept here, as pure functions.
//
//   who meets                          rule                applied in
//   two groups of the same name        `compareGroups`     meeting.ts
//   two views of the same group        `judgeView`         sides.ts
//   an excluded member and a group     `hasPriorMessages`  meeting.ts
//   nodes that find no group           `chooseFounder`     founding.ts
//
// A group's "lineage" is a hash that it gets when it is created, and that tells it apart from others of the same name.
import type { NodeId } from '@grp/core';
import type { PresenceBody, PresenceState, StatePosition } from '../protocol/messages.ts';

/** A group is "young" for this long, which is enough time to hear of any older group that it can reach. */
const youthMs = 10_000;
/** If two ages differ by less than this, the difference may be nothing but network delay. */
const delayMaxMs = 1_000;

interface Past {
  /** How long ago the group was created. */
  readonly ageMs: number;
  /** Set if the group was created with the state of an earlier group: how long ago that earlier group was created. */
  readonly stateAgeMs?: number | undefined;
  /** Whether the group has ever ordered a message. */
  readonly history?: PresenceBody['history'];
}

/** What decides which of two groups with the same name continues. */
export interface GroupStrength extends Past {
  readonly state: PresenceState;
  readonly size: number;
  readonly lineage: number;
}

/** An `open` group accepts messages, a `waiting` one does not yet, and a `minority` is blocked in a view change. */
const stateRank: Readonly<Record<PresenceState, number>> = { open: 2, waiting: 1, minority: 0 };

/**
 * Positive if the first group continues and the second has to end. The first rule that tells them apart decides:
 * 1. A group whose messages take precedence wins (`hasPriorMessages`).
 * 2. The group with the higher `stateRank` wins.
 * 3. The larger group wins, then the older one, then the one with the lower lineage.
 */
export function compareGroups(first: GroupStrength, second: GroupStrength): number {
  return (
    Number(hasPriorMessages(first, second)) - Number(hasPriorMessages(second, first)) ||
    stateRank[first.state] - stateRank[second.state] ||
    first.size - second.size ||
    first.ageMs - second.ageMs ||
    second.lineage - first.lineage
  );
}

/**
 * Whether the two groups are about equally old, and the first would lose if they were exactly equally old.
 *
 * The age in a message is too low by the time that the message took to arrive. So two groups that were created at the
 * same moment can each believe that they are the older one, and neither would give way.
 */
export function losesTie(first: GroupStrength, second: GroupStrength): boolean {
  const { ageMs, stateAgeMs } = second;
  const isClose = (own = 0, other = 0): boolean => Math.abs(own - other) < delayMaxMs;
  if (!isClose(first.ageMs, ageMs) || (ageMs < youthMs && !isClose(first.stateAgeMs, stateAgeMs))) return false;
  return compareGroups({ ...first, ageMs, stateAgeMs }, second) < 0;
}

/**
 * Whether the first group has messages that take precedence over the second group. That is so if the second has no
 * messages, or if it is young and its history began later. The latter protects a surviving group from a restarted node
 * that creates a new group and sends a message immediately.
 */
export function hasPriorMessages(first: Past, second: Past): boolean {
  if (first.history !== 'messages' || second.history === undefined) return false;
  const isNewer = (second.stateAgeMs ?? second.ageMs) < (first.stateAgeMs ?? first.ageMs);
  return second.history === 'empty' || (second.ageMs < youthMs && isNewer);
}

/** One of two competing views of the same lineage. `epoch` is the view's id. */
export interface Side {
  readonly epoch: number;
  readonly size: number;
  readonly leader: NodeId;
  /** Only set with `quorum: 'none'`. */
  readonly strength?: Pick<GroupStrength, 'state' | 'history'> | undefined;
}

/**
 * Decides what a member does when it hears of another view of its group that does not contain it:
 * - `stay`: its own view is the newer one, so it is up to the other side to act.
 * - `yield`: it gives up its view and joins the other side.
 * - `overtake`: its side has the older view but is stronger, so it changes views until its view is the newer one.
 *
 * A member yields only to a newer view. So the newest view never yields, however late a message arrives.
 *
 * Example: view 5 with three members meets view 6 with one. The single member stays, because its view is newer. The
 * three are stronger, so they install views 6 and 7. Then the single member yields.
 */
export function judgeView(own: Side, other: Side): 'stay' | 'yield' | 'overtake' {
  // Positive if the other view is newer. Equal ids are decided by the larger size, and then by the lower leader id.
  const newer = other.epoch - own.epoch || other.size - own.size || (other.leader < own.leader ? 1 : -1);
  if (newer < 0) return 'stay';
  if (own.strength === undefined || other.strength === undefined) return 'yield';

  // Both sides belong to the same group, so age and lineage must not affect the comparison.
  const shared = { ageMs: youthMs, lineage: 0 };
  const lead = compareGroups(
    { ...shared, ...own.strength, size: own.size },
    { ...shared, ...other.strength, size: other.size },
  );
  return lead > 0 ? 'overtake' : 'yield';
}

interface Founder {
  readonly name: string;
  /** Set if the node has kept the state of an earlier group. */
  readonly position: StatePosition | undefined;
}

/** Returns the name of the node that creates the group: the one with the newest state, or else the lowest name. */
export function chooseFounder(self: Founder, others: readonly Founder[]): string {
  return others.reduce((best, other) => (compareFounders(other, best) > 0 ? other : best), self).name;
}

/** Positive if `first` is the better founder. A state with messages beats one without, whatever their views. */
function compareFounders(first: Founder, second: Founder): number {
  const none = { view: 0, sequence: 0 };
  const [one, other] = [first.position ?? none, second.position ?? none];
  return (
    Math.sign(one.sequence) - Math.sign(other.sequence) ||
    one.view - other.view ||
    one.sequence - other.sequence ||
    (first.name < second.name ? 1 : -1)
  );
}
