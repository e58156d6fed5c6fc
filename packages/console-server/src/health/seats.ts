// Describes the "seats" of a service for the console's list of services (see services.ts). There is one seat for each
// server of a Raft group or member of a multicast group, which shows its part in the group and whether it is working.
import { roleOfGroup } from '@grp/core/internal';
import { hasEnded, nodeIn, isThere, type NodeRow, type RaftGroup } from '../cluster/cluster-state.ts';

/** How a node takes part in a service. */
export interface Seat {
  readonly node: string;
  readonly part: 'leader' | 'voter' | 'learner' | 'member';
  /**
   * - `works`: the node leads, or follows the leader.
   * - `cut`: it is running, but cannot reach the leader.
   * - `waits`: it is running, and is waiting for a leader.
   * - `down`: its process has ended, or no longer runs this server.
   * - `away`: it is either down or cut off.
   * - `unknown`: it is running, but reports nothing about this service.
   */
  readonly state: 'works' | 'cut' | 'waits' | 'down' | 'away' | 'unknown';
}

type Rows = readonly NodeRow[];

/**
 * Returns the seats of a Raft group's voters and learners.
 * @param missing the ids of the voters that cannot store entries now
 */
export function seatsOfLog(rows: Rows, group: RaftGroup, missing: readonly string[]): readonly Seat[] {
  const { leader, voters, servers } = group;
  const learners = servers.filter(({ id }) => !voters.includes(id));
  return [...voters, ...learners.map(({ id }) => id)].map((id) => {
    const node = nodeIn(group, id);
    const row = rows.find(({ name }) => name === node);
    const own = servers.find((server) => server.id === id);
    const part = !voters.includes(id) ? 'learner' : node === leader && !missing.includes(id) ? 'leader' : 'voter';
    // The node is running, but this server is not. For example, a node with a new disk runs a server with a new id.
    if (own === undefined && missing.includes(id) && row !== undefined && isThere(row)) {
      return { node, part, state: 'down' };
    }
    // A follower's report can name a new leader whose own report is a moment older.
    const state = stateOf(row, leader, own && (own.leader === leader || node === leader));
    return { node, part, state: state === 'cut' && !isKnownCut(row, group.name) ? 'waits' : state };
  });
}

/**
 * Whether the node is behind a partition, or has lacked a leader for more than a moment. That it does not follow the
 * newest leader is not enough, because this is normal during an election.
 */
function isKnownCut(row: NodeRow | undefined, group: string): boolean {
  const reason = row?.notReady.find(({ role, code }) => code === 'no-leader' && role === roleOfGroup(group));
  return row?.isCutOff === true || reason?.isBrief === false;
}

/** Returns the node in the leader's seat, unless that node has failed. */
export function leaderIn(seats: readonly Seat[]): string | undefined {
  return seats.find(({ part, state }) => part === 'leader' && state !== 'down' && state !== 'away')?.node;
}

/** Returns the seats of the members in a view of a multicast group (the role gms). */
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

/** @param follows whether the node agrees that `leader` leads, or undefined if it has not reported on the service */
function stateOf(row: NodeRow | undefined, leader: string | undefined, follows: boolean | undefined): Seat['state'] {
  if (row === undefined) return 'away';
  if (follows !== undefined && leader === undefined) return row.isCutOff ? 'cut' : 'waits';
  if (follows !== undefined) return follows ? 'works' : 'cut';
  if (row.state === 'left' || hasEnded(row)) return 'down';
  if (row.isCutOff) return 'cut';
  return isThere(row) ? 'unknown' : 'away';
}
