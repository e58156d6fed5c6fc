import type { OrderingView } from './api.ts';
import type { MessageOf, PrepareMessage } from './messages.ts';
import type { MemberState } from './state.ts';
import { digestOf } from './terms.ts';

// Members meet again after different views. The cut continues only one of these views, the base.
//
// Invariant: a member reports a gap if it meets a member whose last view it has never installed.
//
// Example: after view 1, Bob and Eve talk in view 2, while Ann is alone in view 3. View 4 has all three, and its base is
// view 3. Bob and Eve see that they have missed the base. Ann learns from the cut that she has missed view 2.

/** The members whose views are remembered. A forgotten one that returns counts as coming from another side. */
const knownMembersMax = 1_024;

/** Releases up to 0.4.0 drop a cut with `otherViews`. After so many retries, the leader also sends it without them. */
const mergeRetriesMax = 5;

/** The member with this state: its rank in the next view. */
export interface GivenState {
  readonly rank: number;
  readonly state: MessageOf<'state'>;
}

/** Whether this member has the base, or its cut. */
export function isSurvivor({ state }: GivenState, base: number): boolean {
  return state.base === base || state.stored === base;
}

/** Identifies a view together with one of its members, because a tracker without a disk can use a number twice. Never 0. */
export function tagOf(view: number, member: string): number {
  return digestOf([String(view), member]) + 1;
}

/** Keeps two views for each member, because it may have stored the last one without installing it. */
export function recordInstalled(state: MemberState, view: OrderingView): void {
  const { number, members } = view;
  const { sharedViews } = state;
  state.lastInstalled = view;
  state.lastViewTag = tagOf(number, state.self.id);
  for (const { id } of members) {
    const before = sharedViews.get(id)?.[1] ?? number;
    sharedViews.delete(id);
    sharedViews.set(id, [before, number]);
  }

  for (const id of sharedViews.keys()) {
    if (sharedViews.size <= knownMembersMax) break;
    sharedViews.delete(id);
  }
}

function sharedTags({ sharedViews }: MemberState): readonly number[] {
  return [...sharedViews].flatMap(([id, views]) => views.map((view) => tagOf(view, id)));
}

/**
 * Adds the last views of the members that lack the base. The leader leaves out a view if it knows that a survivor was in
 * it. No message was settled there without that survivor, and the senders report the others.
 */
export function addOtherViews(
  state: MemberState,
  target: OrderingView,
  given: readonly GivenState[],
  cut: PrepareMessage,
): PrepareMessage {
  const returning = given.filter((member) => !isSurvivor(member, cut.base));
  const tags = returning.map((member) => lastTagOf(target, member)).filter((tag) => tag > 0);
  if (tags.length === 0 || cut.base === 0) return cut; // without a base, all members report a gap

  const survivors = given.filter((member) => isSurvivor(member, cut.base));
  const known = tagsWithSurvivor(state, target, survivors);
  const otherViews = tags.filter((tag) => !known.includes(tag));
  return otherViews.length === 0 ? cut : { ...cut, otherViews };
}

/** 0 for a new member. */
function lastTagOf({ members }: OrderingView, { rank, state }: GivenState): number {
  return state.base === 0 ? state.position : tagOf(state.base, members[rank]?.id ?? '');
}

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

function isIn({ members }: OrderingView, target: OrderingView, { rank }: GivenState): boolean {
  return members.some(({ id }) => id === target.members[rank]?.id);
}

/**
 * Whether two different views have the number of the base, as after the restart of a tracker without a disk. A cut would
 * mix their senders, so neither continues.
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

export function hasMissedView(state: MemberState, { otherViews }: PrepareMessage): boolean {
  if (otherViews === undefined) return false;
  const known = sharedTags(state);
  return otherViews.some((tag) => !known.includes(tag));
}

/** The cut as older releases read it, once it is due. */
export function fallbackCut({ flush: { cut, retryCount, cutAtRetry } }: MemberState): PrepareMessage | undefined {
  const isDue = cut?.otherViews !== undefined && retryCount - cutAtRetry >= mergeRetriesMax;
  return isDue ? { ...cut, otherViews: undefined } : undefined;
}
