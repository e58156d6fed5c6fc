// What the log of incidents (incidents.ts) remembers of the cluster's state at a "check", which happens whenever
// somebody requests the overview. A "log" in the fields below is a Raft group.
import { hasEnded, shownState, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import { hasFarMajority, ownViewText } from '../health/own-view.ts';

interface Check {
  /** In wall-clock milliseconds. */
  readonly at: number;
  /** The nodes of the cluster. Undefined before the first check. */
  readonly names: ReadonlySet<string> | undefined;
  /** The cluster's logs, once any are known. Histories can also mention the logs of roles that no node has any more. */
  readonly logs: readonly string[] | undefined;
  /** The logs of which a majority is out of reach, but may be running. */
  readonly unseenLogs: readonly string[];
  /** The name of the multicast group. If there are several, this lists all their names. */
  readonly groupName: string;
  /** Whether some node is still configured to take part in a multicast group (it has the role gms). */
  readonly hasGroup: boolean;
  /** Whether the multicast group has the quorum rule `none`, with which each side of a partition continues. */
  readonly isQuorumless: boolean;
  /** Whether the node that made the check may be on the smaller side of a partition. */
  readonly isOwnView: boolean;
  /** An ongoing incident takes its wording from here, so that it agrees with the console's list of nodes. */
  readonly unreachable: ReadonlyMap<string, Unreachable>;
}

export const beforeFirstCheck: Check = {
  at: 0,
  names: undefined,
  logs: undefined,
  unseenLogs: [],
  groupName: 'default',
  hasGroup: true,
  isQuorumless: false,
  isOwnView: false,
  unreachable: new Map(),
};

/** Summarizes a check. If no node reports a log or a multicast group now, what was known `before` about it is kept. */
export function checkOf({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>, at: number, before: Check): Check {
  const groups = rows.flatMap(({ group }) => group ?? []);
  return {
    ...before,
    at,
    names: new Set(rows.map(({ name }) => name)),
    ...(raft.length > 0 && { logs: raft.map(({ name }) => name) }),
    unseenLogs: raft.filter((log) => hasFarMajority(rows, log)).map(({ name }) => name),
    ...(groups.length > 0 && {
      groupName: [...new Set(groups.map(({ group }) => group))].join(' or '),
      isQuorumless: groups.some(({ quorum }) => quorum === 'none'),
    }),
    hasGroup: rows.some(({ roles }) => roles.includes('gms')),
    isOwnView: ownViewText({ rows, raft }) !== undefined,
    unreachable: unreachableIn(rows),
  };
}

/**
 * `down`: the node's process has ended. `cut`: it is on the smaller side of a partition. `away`: it could be either.
 */
export type Unreachable = 'down' | 'cut' | 'away';

function unreachableIn(rows: readonly NodeRow[]): Map<string, Unreachable> {
  const states = new Map<string, Unreachable>();
  for (const row of rows) {
    const state = shownState(row);
    if (state === 'cut') {
      states.set(row.name, 'cut');
    } else if (state === 'down') {
      states.set(row.name, hasEnded(row) ? 'down' : 'away');
    }
  }
  return states;
}
