// Detects missed messages when a group that had split comes together again. flush.ts calls this during a view change.
//
// A view change continues the history of only one earlier view, called the "base". The members that come from it are
// the "survivors", and the "cut" is the leader's decision on how it ends. The other members see that they have missed
// the base, and report the new view with `isFresh`. But the survivors may have missed messages too. So the leader adds
// the other members' last views to the cut, and a survivor that never installed one of them reports `isMerged`.
//
// For example, after view 1, Bob and Eve talk in view 2, while Ann is alone in view 3. View 4 contains all three, and
// its base is view 3. Bob and Eve see that they have missed the base. Ann learns from the cut that she missed view 2.
import type { OrderingView } from './api.ts';
import type { MessageOf, PrepareMessage } from './messages.ts';
import type { MemberState } from './state.ts';
import { digestOf } from './terms.ts';

/**
 * The most members that `MemberState.sharedViews` remembers. If a forgotten member returns, it is treated as coming
 * from the other side of a split.
 */
const knownMembersMax = 1_024;

/** The state that a member has reported to the leader, and the member's rank (its index) in the next view. */
export interface GivenState {
  readonly rank: number;
  readonly state: MessageOf<'state'>;
}

/** Whether this member has installed the base, or has at least stored the cut that leads to it. */
export function isSurvivor({ state }: GivenState, base: number): boolean {
  return state.base === base || state.stored === base;
}

/**
 * Returns a "tag", which identifies a view by its number and one of its members. The number alone is not enough,
 * because a server that issues views (@grp/tracker) can reuse numbers after a restart if it has no disk. A tag is never
 * 0, which stands for no view.
 */
export function tagOf(view: number, member: string): number {
  return digestOf([String(view), member]) + 1;
}

/**
 * Records which members were in a view that this member has installed. The last two views are kept for each member,
 * because that member may not have got as far as installing the last one, and would then report the one before.
 */
export function recordInstalled(state: MemberState, view: OrderingView): void {
  const { number, members } = view;
  const { sharedViews } = state;
  state.lastInstalled = view;
  state.lastViewTag = tagOf(number, state.self.id);
  for (const { id } of members) {
    const before = sharedViews.get(id)?.[1] ?? number;
    // Reinsert the entry, so that the members that left longest ago come first and are evicted first.
    sharedViews.delete(id);
    sharedViews.set(id, [before, number]);
  }

  for (const id of sharedViews.keys()) {
    if (sharedViews.size <= knownMembersMax) break;
    sharedViews.delete(id);
  }
}

/** The tags of the views that this member remembers having shared with any member. */
function sharedTags({ sharedViews }: MemberState): readonly number[] {
  return [...sharedViews].flatMap(([id, views]) => views.map((view) => tagOf(view, id)));
}

/**
 * At the leader, adds the tags of the last views of the non-survivors to the cut.
 *
 * A view is left out if the leader knows that a survivor was in it. Such a view hides no loss: each of its messages was
 * either acknowledged by that survivor, or is reported as `unsettled` by its sender.
 */
export function addOtherViews(
  state: MemberState,
  target: OrderingView,
  given: readonly GivenState[],
  cut: PrepareMessage,
): PrepareMessage {
  const returning = given.filter((member) => !isSurvivor(member, cut.base));
  const tags = returning.map((member) => lastTagOf(target, member)).filter((tag) => tag > 0);
  if (tags.length === 0 || cut.base === 0) return cut; // without a base, all members report `isFresh` anyway

  const survivors = given.filter((member) => isSurvivor(member, cut.base));
  const known = tagsWithSurvivor(state, target, survivors);
  const otherViews = tags.filter((tag) => !known.includes(tag));
  return otherViews.length === 0 ? cut : { ...cut, otherViews };
}

/** The tag of a member's last view, or 0 for a new member. A member without a view sends the tag as `position`. */
function lastTagOf({ members }: OrderingView, { rank, state }: GivenState): number {
  return state.base === 0 ? state.position : tagOf(state.base, members[rank]?.id ?? '');
}

/**
 * The tags of the views that the leader knows to have contained a survivor. If the leader (rank 0) is itself a
 * survivor, these are all the views that it remembers. Otherwise only its last view can qualify.
 */
function tagsWithSurvivor(
  state: MemberState,
  target: OrderingView,
  survivors: readonly GivenState[],
): readonly number[] {
  if (survivors.some(({ rank }) => rank === 0)) return sharedTags(state);

  const own = state.lastInstalled;
  if (own === undefined || !survivors.some((member) => isIn(own, target, member))) return [];
  return own.members.map(({ id }) => tagOf(own.number, id));
}

/** Whether `members` includes the member that has this rank in `target`. */
function isIn({ members }: OrderingView, target: OrderingView, { rank }: GivenState): boolean {
  return members.some(({ id }) => id === target.members[rank]?.id);
}

/**
 * Whether two different views have the number of the base, which can happen after a tracker without a disk restarts.
 * The leader notices this when a supposed survivor is not in the view that it knows by that number. A cut would mix up
 * the senders of the two views, so neither view may continue.
 */
export function isBaseAmbiguous(
  { epoch, flush }: MemberState,
  target: OrderingView,
  given: readonly GivenState[],
  base: number,
): boolean {
  const own = [epoch?.view, flush.stored?.view].find((view) => view?.number === base);
  return own !== undefined && given.some((member) => isSurvivor(member, base) && !isIn(own, target, member));
}

/** Whether the cut names a view that this member does not remember having installed. */
export function hasMissedView(state: MemberState, { otherViews }: PrepareMessage): boolean {
  if (otherViews === undefined) return false;
  const known = sharedTags(state);
  return otherViews.some((tag) => !known.includes(tag));
}
