import { roleOfGroup } from '@grp/core/judgement';
import { hasEnded, nodeIn, isThere, type NodeRow, type RaftGroup } from '../cluster/cluster-state.ts';

/** How a node takes part in a service. */
export interface Seat {
  readonly node: string;
  readonly part: 'leader' | 'voter' | 'learner' | 'member';
  /**
   * `works`: it leads, or follows the leader. `cut`: it runs, but does not reach the leader. `waits`: it runs, and waits
   * for a leader. `down`: its process has ended. `away`: it is down or cut off. `unknown`: it reports nothing.
   */
  readonly state: 'works' | 'cut' | 'waits' | 'down' | 'away' | 'unknown';
}

type Rows = readonly NodeRow[];

/** The voters and learners of a log. @param missing the voters whose servers do not run */
export function seatsOfLog(rows: Rows, group: RaftGroup, missing: readonly string[]): readonly Seat[] {
  const { leader, voters, servers } = group;
  const learners = servers.filter(({ id }) => !voters.includes(id));
  return [...voters, ...learners.map(({ id }) => id)].map((id) => {
    const node = nodeIn(group, id);
    const row = rows.find(({ name }) => name === node);
    const own = servers.find((server) => server.id === id);
    const part = !voters.includes(id) ? 'learner' : node === leader && !missing.includes(id) ? 'leader' : 'voter';
    // A node with a new disk runs another server.
    if (own === undefined && missing.includes(id) && row !== undefined && isThere(row)) {
      return { node, part, state: 'down' };
    }
    const state = stateOf(row, leader, own && own.leader === leader);
    return { node, part, state: state === 'cut' && hasJustLostLeader(row, group.name) ? 'waits' : state };
  });
}

/** This is normal in an election, and the list of nodes does not call the node cut off. */
function hasJustLostLeader(row: NodeRow | undefined, group: string): boolean {
  const reason = row?.notReady.find(({ role, code }) => code === 'no-leader' && role === roleOfGroup(group));
  return reason?.isBrief === true && row?.isCutOff !== true;
}

/** The members of a view of the role gms. */
export function seatsOfGroup(rows: Rows, { leader, members }: NonNullable<NodeRow['group']>): readonly Seat[] {
  return members.map((node) => {
    const row = rows.find(({ name }) => name === node);
    const follows = row?.group && row.group.leader === leader;
    const part = node === leader ? 'leader' : 'member';
    if (row?.group?.status === 'blocked') {
      return { node, part, state: row.isCutOff ? 'cut' : 'waits' };
    }
    return { node, part, state: stateOf(row, leader, follows) };
  });
}

/** @param follows undefined: the node does not report it */
function stateOf(row: NodeRow | undefined, leader: string | undefined, follows: boolean | undefined): Seat['state'] {
  if (row === undefined) return 'away';
  if (follows !== undefined && leader === undefined) return row.isCutOff ? 'cut' : 'waits';
  if (follows !== undefined) return follows ? 'works' : 'cut';
  if (row.state === 'left' || hasEnded(row)) return 'down';
  if (row.isCutOff) return 'cut';
  return isThere(row) ? 'unknown' : 'away';
}
