// Which history continues. These functions decide it, and nothing else does.
//
//   who meets                          rule                applied in
//   two groups of one name             `compareGroups`     `meeting.ts`
//   two views of one group             `judgeView`         `sides.ts`
//   an excluded member and a group     `hasPriorMessages`  `meeting.ts`
//   nodes that find no group           `chooseFounder`     `founding.ts`
import type { NodeId } from '@grp/core';
import type { PresenceBody, PresenceState, StatePosition } from '../protocol/messages.ts';

/** Within this time, a new group hears of an older one that it can reach. */
const youthMs = 10_000;
const delayMaxMs = 1_000;

interface Past {
  /** How long ago the group was created. */
  readonly ageMs: number;
  /** Set if it was created with the state of an earlier group: how long ago that one was created. */
  readonly stateAgeMs?: number | undefined;
  readonly history?: PresenceBody['history'];
}

/** What decides which of two groups with the same name continues. */
export interface GroupStrength extends Past {
  readonly state: PresenceState;
  readonly size: number;
  readonly lineage: number;
}

const stateRank: Readonly<Record<PresenceState, number>> = { open: 2, waiting: 1, minority: 0 };

/**
 * Above zero: the first group continues, and the second is fenced. Acknowledged messages win over none. Next, a group
 * that accepts messages wins over one that does not. After that, the number of members, the age, and the lower id decide.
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
 * The age in a message is too low by its delay. So each of two groups that were created together can take itself for the
 * older one. True: only such an age speaks for the first group.
 */
export function losesTie(first: GroupStrength, second: GroupStrength): boolean {
  const { ageMs, stateAgeMs } = second;
  const isClose = (own = 0, other = 0): boolean => Math.abs(own - other) < delayMaxMs;
  if (!isClose(first.ageMs, ageMs) || (ageMs < youthMs && !isClose(first.stateAgeMs, stateAgeMs))) return false;
  return compareGroups({ ...first, ageMs, stateAgeMs }, second) < 0;
}

/**
 * The first group has messages, and the second has none or has only just begun. A first node that restarts creates such a
 * group, and its program may send at once.
 */
export function hasPriorMessages(first: Past, second: Past): boolean {
  if (first.history !== 'messages' || second.history === undefined) return false;
  const isNewer = (second.stateAgeMs ?? second.ageMs) < (first.stateAgeMs ?? first.ageMs);
  return second.history === 'empty' || (second.ageMs < youthMs && isNewer);
}

/** One of two views of the same lineage. */
export interface Side {
  readonly epoch: number;
  readonly size: number;
  readonly leader: NodeId;
  /** Only without a majority rule. Members up to 0.4.0 do not say it. */
  readonly strength?: Pick<GroupStrength, 'state' | 'history'> | undefined;
}

/**
 * What a member does about a view without it. `overtake`: its side changes the view until it has the newer one.
 *
 * Invariant: a member yields only to a newer view, as those of all releases do. So the newest view never yields, whichever
 * releases meet, and however late a message is.
 *
 * Example: view 5 of three members meets view 6 of one. The single member stays, because its view is newer. The three are
 * stronger, so they install the views 6 and 7. Then the single member yields.
 */
export function judgeView(own: Side, other: Side): 'stay' | 'yield' | 'overtake' {
  const newer = other.epoch - own.epoch || other.size - own.size || (other.leader < own.leader ? 1 : -1);
  if (newer < 0) return 'stay';
  if (own.strength === undefined || other.strength === undefined) return 'yield';

  const shared = { ageMs: youthMs, lineage: 0 };
  const lead = compareGroups(
    { ...shared, ...own.strength, size: own.size },
    { ...shared, ...other.strength, size: other.size },
  );
  return lead > 0 ? 'overtake' : 'yield';
}

interface Founder {
  readonly name: string;
  /** Set if it has the state of an earlier group. */
  readonly position: StatePosition | undefined;
}

/** The name of the node that creates the group: the one with the newest state, and among equals the lowest name. */
export function chooseFounder(self: Founder, others: readonly Founder[]): string {
  return others.reduce((best, other) => (compareFounders(other, best) > 0 ? other : best), self).name;
}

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
