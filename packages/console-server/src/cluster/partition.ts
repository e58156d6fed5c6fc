// Decides which nodes a network partition has cut off, so that the console gives the same answer on both sides.
//
// The membership of one node is not enough for this. In the partition n1 | n2 n3, n1 lists n2 and n3 as down, although
// it is n1 that is cut off. However, a node can often still fetch the status of nodes that its protocols do not reach.
// Two rules then apply: a node that responds to anyone is running, and the nodes outside the largest side are cut off.
//
// Sides are named from the viewpoint of the node that was asked for the cluster's state. A node is "near" if it is
// listed there as alive or suspect, and "across" if it is considered down although it is running.
import { roleOfGroup } from '@grp/core/internal';
import { parseBlockedGroup } from './blocked-group.ts';

/** How a partition affects a node. */
export interface Side {
  /** The node that was asked considers this node down, but it has responded, or another node lists it as alive. */
  readonly isAcross?: true;
  /** The node is running, but on the smaller side of a partition. */
  readonly isCutOff?: true;
}

/** The fields of `NodeRow` (cluster-state.ts) that this file needs. */
interface Row {
  readonly name: string;
  readonly isSelf: boolean;
  readonly state: string;
  readonly reach: string;
  readonly ageMs?: number | undefined;
  readonly sees: ReadonlyMap<string, string>;
  readonly raft: readonly { readonly group: string; readonly role: string }[];
  readonly group: { readonly status: string } | undefined;
  readonly notReady: readonly {
    readonly role: string;
    readonly code: string;
    readonly words: string;
    readonly isBrief: boolean;
  }[];
}

/**
 * Adds `isAcross` and `isCutOff` to the rows to which they apply. If the node that was asked has no SWIM membership,
 * the sides are unknown. A node is then cut off if it is across, or if `missesOthers` is true for it.
 */
export function withSides<One extends Row>(rows: readonly One[], hasEnded: (row: One) => boolean): (One & Side)[] {
  const hasMembership = rows.some(({ isSelf, sees }) => isSelf && sees.size > 0);
  const across = rows.filter((row) => row.state === 'down' && !hasEnded(row) && isHeard(row, rows));
  const cutOff = hasMembership ? smallerSide(rows, across) : rows.filter((row) => missesOthers(row, rows));
  return rows.map((row) => ({
    ...row,
    ...(across.includes(row) && { isAcross: true }),
    ...((cutOff.includes(row) || (!hasMembership && across.includes(row))) && { isCutOff: true }),
  }));
}

/** Whether the node has answered this request, or an earlier one so recently that its answer is still used. */
function hasResponded({ reach, ageMs }: Row): boolean {
  return reach === 'ok' || ageMs !== undefined;
}

/** Whether the node has responded itself, or a node that has responded lists it as alive. */
function isHeard(row: Row, rows: readonly Row[]): boolean {
  return hasResponded(row) || rows.some(({ reach, sees }) => reach === 'ok' && sees.get(row.name) === 'alive');
}

/** Returns the nodes outside the largest side. If two sides have the same size, one with a Raft leader wins. */
function smallerSide(rows: readonly Row[], across: readonly Row[]): readonly Row[] {
  const near = rows.filter(({ state }) => state === 'alive' || state === 'suspect');
  // The nodes across may be partitioned among themselves, so derive a side from the member list of each. In large
  // clusters, the nodes do not send their lists, and all nodes across form one side.
  const farSides = across
    .filter(hasResponded)
    .map(({ sees }) => across.filter(({ name }) => sees.get(name) !== 'down'));
  const weightOf = (side: readonly Row[]): number => side.length + (side.some(leadsLog) ? 0.5 : 0);
  const [largest = near] = [near, ...farSides].toSorted((a, b) => weightOf(b) - weightOf(a));
  return [...near.filter(hasResponded), ...across].filter((row) => !largest.includes(row));
}

function leadsLog({ raft }: Row): boolean {
  return raft.some(({ role }) => role === 'leader');
}

/**
 * Whether the node has been unready for more than a moment because it cannot reach nodes that are in fact working.
 * Either it knows no leader although its Raft group has one, or it has lost contact with multicast members that are
 * still in their group.
 */
function missesOthers({ notReady }: Row, rows: readonly Row[]): boolean {
  const leaders = rows.flatMap(({ raft }) => raft).filter(({ role }) => role === 'leader');
  const joined = new Set(rows.filter(({ group }) => group?.status === 'joined').map(({ name }) => name));
  return notReady
    .filter(({ isBrief }) => !isBrief)
    .some(({ role, code, words }) =>
      code === 'no-leader'
        ? leaders.some(({ group }) => roleOfGroup(group) === role)
        : parseBlockedGroup(words)?.lost.some((name) => joined.has(name)),
    );
}
