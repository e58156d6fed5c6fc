// What a program gets of its groups. The machine builds each view from the last one, so a program that sorts or changes
// the members must get a copy.
import type { JoinedGroup } from './groups.ts';

type View = JoinedGroup['view'];

const views = new WeakMap<View, View>();
const groups = new WeakMap<JoinedGroup, JoinedGroup>();

/** The same copy for each call with this view. */
export function shownView(view: View): View {
  let copy = views.get(view);
  if (copy === undefined) views.set(view, (copy = { ...view, members: view.members.map((member) => ({ ...member })) }));
  return copy;
}

/** Follows the changes of the group. */
export function shownGroup(held: JoinedGroup): JoinedGroup {
  let group = groups.get(held);
  if (group !== undefined) return group;
  group = {
    get info() {
      return held.info;
    },
    get view() {
      return shownView(held.view);
    },
    get ticket() {
      return held.ticket;
    },
  };
  groups.set(held, group);
  return group;
}
