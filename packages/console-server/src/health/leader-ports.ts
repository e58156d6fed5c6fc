// Leaders that Raft reaches, while the requests of their role do not.
import { listText } from '@grp/core';
import { builtInGroups, roleOfGroup } from '@grp/core/judgement';
import { namesOf, networkAdvice } from './advice.ts';
import { isThere, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import type { Finding } from './finding.ts';
import { logName } from '../cluster/group-reports.ts';

/** A transfer helps if the leader's side is closed. If most followers get through, the fault is on the side of the others. */
export function leaderPortFindings({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>): readonly Finding[] {
  return builtInGroups.flatMap((group): readonly Finding[] => {
    const role = roleOfGroup(group);
    const warningOf = (row: NodeRow) => row.warnings.find((one) => one.role === role && one.code === 'leader-port');
    // The status of Raft may be missing in a late response. The warning then still names the address.
    const leader = rows.find(({ name }) => name === raft.find((one) => one.name === group)?.leader);
    const followers = rows.filter((row) => row !== leader && isThere(row) && row.roles.includes(role));
    const cut = followers.filter((row) => warningOf(row) !== undefined);
    const [first] = cut.map(warningOf);
    // A leader that is down or not ready has a finding of its own.
    const isSick =
      leader !== undefined && (!isThere(leader) || leader.notReady.some((one) => one.role === role && !one.isBrief));
    if (first === undefined || isSick) return [];

    const whom = `${leader === undefined ? '' : `${leader.name}, `}the leader of ${logName(group)}`;
    const what = `Requests through ${listText(namesOf(cut))} do not reach ${whom}`;
    const common = { level: 'trouble', what, since: first.since, why: first.words } as const;
    // Of the chat, only the followers that clients ask can tell it.
    if (role !== 'chat' && leader !== undefined && 2 * cut.length <= followers.length) {
      return [{ ...common, ...networkAdvice(rows, namesOf([leader, ...cut])) }];
    }
    const todo = `Open this port on ${leader?.name ?? 'its host'}, or choose another leader:`;
    const commands = [`grp raft transfer --group ${group}`];
    if (role !== 'chat') return [{ ...common, loses: 'service', todo, commands }];
    // A follower of the chat sees only that its clients do not arrive, and not why.
    return [{ ...common, todo: `A client ignores the leader's address, or the port is closed. ${todo}`, commands }];
  });
}
