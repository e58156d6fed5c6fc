// Reports a leader that its followers reach over Raft, but not on the port that its role uses for requests, for example
// because of a firewall. Raft sees a healthy leader, so no election ends the problem. The followers detect it and raise
// the warning `leader-port` (see raft/leader-port.ts in @grp/host).
import { listText, builtInGroups, roleOfGroup } from '@grp/core/internal';
import { namesOf, networkAdvice } from './advice.ts';
import { isThere, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import type { Finding } from './finding.ts';
import { logName } from '../cluster/group-reports.ts';

/**
 * Returns at most one finding for each built-in Raft group. If most followers are affected, the leader's port is
 * probably closed, and transferring the leadership helps. Otherwise, the fault is probably on the side of the affected
 * followers, and the advice is to check the network.
 */
export function leaderPortFindings({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>): readonly Finding[] {
  return builtInGroups.flatMap((group): readonly Finding[] => {
    const role = roleOfGroup(group);
    const warningOf = (row: NodeRow) => row.warnings.find((one) => one.role === role && one.code === 'leader-port');
    // The leader may be unknown, because a slow node responds without its Raft status. Even then, the text of the
    // warning includes the leader's address.
    const leader = rows.find(({ name }) => name === raft.find((one) => one.name === group)?.leader);
    const followers = rows.filter((row) => row !== leader && isThere(row) && row.roles.includes(role));
    const cut = followers.filter((row) => warningOf(row) !== undefined);
    const [first] = cut.map(warningOf);
    // A leader that is down or not ready is reported by another check.
    const isLeaderUnready =
      leader !== undefined && (!isThere(leader) || leader.notReady.some((one) => one.role === role && !one.isBrief));
    if (first === undefined || isLeaderUnready) return [];

    const whom = `${leader === undefined ? '' : `${leader.name}, `}the leader of ${logName(group)}`;
    const what = `Requests through ${listText(namesOf(cut))} do not reach ${whom}`;
    const common = { level: 'trouble', what, since: first.since, why: first.words } as const;
    // A chat follower notices the problem only if clients contact it, so a chat follower without a warning may be
    // affected too.
    if (role !== 'chat' && leader !== undefined && 2 * cut.length <= followers.length) {
      return [{ ...common, ...networkAdvice(rows, namesOf([leader, ...cut])) }];
    }
    const todo = `Open this port on ${leader?.name ?? 'its host'}, or choose another leader:`;
    const commands = [`grp raft transfer --group ${group}`];
    if (role !== 'chat') return [{ ...common, loses: 'service', todo, commands }];
    // A chat follower sees only that the clients that it redirects do not reach the leader. It cannot tell why.
    return [{ ...common, todo: `A client ignores the leader's address, or the port is closed. ${todo}`, commands }];
  });
}
