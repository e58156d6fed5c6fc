// Makes the copies of groups and views that are shown to the application. The client builds each view from the previous
// one, so an application that sorted or modified the original list of members would corrupt all later views.
import type { JoinedGroup } from './groups.ts';

type View = JoinedGroup['view'];

const views = new WeakMap<View, View>();
const groups = new WeakMap<JoinedGroup, JoinedGroup>();

/** Returns a copy of the view. Repeated calls with the same view return the same copy. */
export function shownView(view: View): View {
  let copy = views.get(view);
  if (copy !== undefined) return copy;
  copy = { ...view, members: view.members.map((member) => ({ ...member })) };
  views.set(view, copy);
  return copy;
}

/** Returns a live wrapper whose properties always reflect the group's current state. */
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
