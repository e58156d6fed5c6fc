// Recognizes a multicast group that has split. With the quorum rule `none`, each side of a partition continues as a
// group of its own, and one side loses its messages when the sides meet again. That is what the rule asks for, but an
// operator has to know that it is happening.
import { groupBy, listText } from '@grp/core/internal';
import { namesOf } from './advice.ts';
import type { ClusterModel, MulticastStatus, NodeRow } from '../cluster/cluster-state.ts';
import { is, type Traced } from './finding.ts';
import { isOutOfReach } from './own-view.ts';

type Rows = readonly NodeRow[];

/** Whether all services of the cluster keep accepting writes on the smaller side of a partition. */
export function continuesOnEverySide({ rows, raft }: ClusterModel): boolean {
  return raft.length === 0 && rows.every(({ group }) => group === undefined || group.quorum === 'none');
}

/** Returns the nodes that continue in a view of the same group that shares no member with the view `own`. */
function otherSideOf(rows: Rows, own: MulticastStatus): Rows {
  if (own.quorum !== 'none' || own.status !== 'joined') return [];
  return rows.filter(
    ({ group }) =>
      group?.group === own.group &&
      group.status === 'joined' &&
      !group.members.some((member) => own.members.includes(member)),
  );
}

/** Names the other side for the card of a group. Returns undefined if the group is not known to have split. */
export function otherSideText(rows: Rows, own: MulticastStatus): string | undefined {
  const names = namesOf(otherSideOf(rows, own));
  return names.length === 0
    ? undefined
    : `${listText(names)} ${names.length === 1 ? 'continues' : 'continue'} separately`;
}

const effect = "One side's messages will be lost when the sides meet again.";

/** Reports each group that has split, or that may have split because some of its nodes are out of reach. */
export function splitFindings(rows: Rows): readonly Traced[] {
  const views = rows.flatMap(({ group }) => (group?.quorum === 'none' && group.status === 'joined' ? group : []));
  return [...groupBy(views, ({ group }) => group)].flatMap(([name, same]): Traced | [] => {
    const apart = rows.filter((row) => same.some((view) => otherSideOf(rows, view).includes(row)));
    if (apart.length > 0) {
      const what = `Both sides of the group ${name} continue`;
      return { level: 'trouble', what, why: 'it has --quorum none', effect, about: namesOf(apart) };
    }

    const isDropped = (row: NodeRow): boolean => !same.some(({ members }) => members.includes(row.name));
    const far = namesOf(rows.filter((row) => row.roles.includes('gms') && isOutOfReach(row) && isDropped(row)));
    if (far.length === 0) return [];
    const what = `The group ${name} may have split`;
    const why = `it has --quorum none, so if ${listText(far)} ${is(far)} only cut off, both sides continue`;
    return { level: 'trouble', what, why, effect: effect.replace('will', 'would'), about: far };
  });
}
