// Which replicas and members stay behind. Under load, a follower always lacks the newest entries of its leader. So each
// leader tells how far it was some seconds ago, and one check of the cluster is enough.
import { listText, type Cancel, type Clock } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import { roleOfGroup } from '@grp/core/judgement';
import type { RoleContext } from '@grp/host';
import { networkAdvice } from './advice.ts';
import { isLagging, type ClusterModel, type NodeRow, type Position } from '../cluster/cluster-state.ts';
import type { Traced } from './finding.ts';
import { logName } from '../cluster/group-reports.ts';

const behindSeconds = 5;

/** By role: `gms`, or the name of a Raft group. */
type Positions = Readonly<Record<string, Position>>;

/** Reads positions once a second. `earlier` gives those from at least five seconds ago. */
export function watchPositions(
  clock: Clock,
  read: () => Positions,
): { readonly earlier: () => Positions; readonly stop: Cancel } {
  const samples: Positions[] = [];
  let cancel: Cancel;
  const wait = (): void => {
    cancel = clock.wakeAt(clock.now() + 1_000, () => {
      samples.unshift(read());
      samples.splice(behindSeconds + 1);
      wait();
    });
  };
  wait();
  return { earlier: () => samples[behindSeconds] ?? {}, stop: () => cancel() };
}

/** The last entry of each log of this node, and the last message that it has delivered in its group. */
export function positionsOf({ groups, roles }: Pick<RoleContext['host'], 'groups' | 'roles'>): Positions {
  const logs = groups()
    .filter(({ serving }) => serving)
    .map(({ name, raft }) => {
      const { term, lastIndex } = raft.status();
      return [name, { era: String(term), index: lastIndex }] as const;
    });
  const { foundingId: era, delivered } = (roles.get('gms')?.service ?? {}) as {
    readonly foundingId?: string;
    readonly delivered?: { readonly sequence: number };
  };
  return { ...Object.fromEntries(logs), ...(era && delivered && { gms: { era, index: delivered.sequence } }) };
}

/** A node that stays behind in one service. */
interface Laggard {
  readonly row: NodeRow;
  readonly role: string;
  readonly service: string;
  readonly leader: string;
}

/** The laggards of all logs, and of the group. */
export function laggardsIn({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>): readonly Laggard[] {
  const rowOf = (node: string | undefined): NodeRow | undefined => rows.find(({ name }) => name === node);
  const ofLogs = raft.flatMap(({ name, leader, servers }) => {
    // A server that was removed gets no more entries.
    const { voters = [], learners = [] } = servers.find(({ node }) => node === leader)?.facts?.servers ?? {};
    return servers
      .filter(({ id }) => voters.includes(id) || learners.includes(id))
      .map(({ node }) => ({ row: rowOf(node), of: name, service: logName(name), leader }));
  });
  const ofGroup = rows.flatMap((row) => {
    const { group } = row;
    return group?.status === 'joined'
      ? { row, of: 'gms', service: `the group ${group.group}`, leader: group.leader }
      : [];
  });
  return [...ofLogs, ...ofGroup].flatMap(({ row, of, service, leader }) =>
    row && leader && isLagging(row, of, rowOf(leader)) ? { row, role: roleOfGroup(of), service, leader } : [],
  );
}

/** Nodes that know that they are not ready have their own sentences. A node that has just started may still catch up. */
export function progressFindings(model: ClusterModel): readonly Traced[] {
  const unreported = laggardsIn(model).filter(
    ({ row, role }) =>
      row.isNew !== true && !row.notReady.some((one) => !one.isBrief && (one.role === role || one.code === 'disk')),
  );
  return [...groupBy(unreported, ({ service, leader }) => `${service} ${leader}`).values()].map((same) => {
    const [{ service, leader }] = same as [Laggard];
    const names = same.map(({ row }) => row.name);
    const [verb, lacks] = names.length === 1 ? ['stays', 'it lacks'] : ['stay', 'they lack'];
    return {
      level: 'trouble',
      about: names,
      what: `${listText(names)} ${verb} behind in ${service}`,
      why: `${lacks} what the leader ${leader} had ${behindSeconds} s ago`,
      ...networkAdvice(model.rows, [...names, leader]),
      todo: 'Check the disk and the CPU there, and the network:',
    };
  });
}
