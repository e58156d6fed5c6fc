// A node on the smaller side of a partition cannot tell whether the others have failed or are working without it. Its
// findings must not present an outage on its own side as an outage of the whole cluster.
import {
  hasEnded,
  isRunning,
  nodeIn,
  shownState,
  type ClusterModel,
  type NodeRow,
  type RaftGroup,
} from '../cluster/cluster-state.ts';

/** Whether the node that was asked hears nothing from this node, but does not know that its process has ended. */
export function isOutOfReach(row: NodeRow): boolean {
  return row.reach !== 'ok' && !hasEnded(row) && ['down', 'silent', 'suspect'].includes(shownState(row));
}

/** Whether a majority of a Raft group's voters is out of reach, and so may have a leader that is unknown here. */
export function hasFarMajority(rows: readonly NodeRow[], group: RaftGroup): boolean {
  const far = rows.filter(isOutOfReach).map(({ name }) => name);
  return group.voters.filter((id) => far.includes(nodeIn(group, id))).length * 2 > group.voters.length;
}

/**
 * Returns a caveat if the node that was asked may be on the smaller side of a partition. That is the case if at least
 * as many nodes are out of its reach as within it, or if those out of reach are a majority of a Raft group's voters.
 */
export function ownViewText({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>): string | undefined {
  const self = rows.find(({ isSelf }) => isSelf);
  const far = rows.filter(isOutOfReach);
  if (self === undefined || far.length === 0) return undefined;

  const near = rows.filter((row) => isRunning(row) && !isOutOfReach(row));
  if (far.length < near.length && !raft.some((group) => hasFarMajority(rows, group))) return undefined;
  return `This is ${self.name}'s own view, and the other nodes may still be working.`;
}
