// Finds "laggards": Raft servers and members of a multicast group that are falling behind their leader.
//
// Under load, a follower always lacks its leader's newest entries, so comparing their current positions proves nothing.
// Instead, each node samples its own positions (`watchPositions`), and its status includes those of five seconds ago. A
// follower is lagging if it has not reached the position that its leader had back then. A single reading of the
// cluster's state is therefore enough to tell.
import type { Cancel, Clock } from '@grp/core';
import { listText, groupBy, roleOfGroup } from '@grp/core/internal';
import type { InternalRoleContext } from '@grp/host/internal';
import { networkAdvice } from './advice.ts';
import { isLagging, type ClusterModel, type NodeRow, type Position } from '../cluster/cluster-state.ts';
import type { Traced } from './finding.ts';
import { logName } from '../cluster/group-reports.ts';

const behindSeconds = 5;

/** A node's positions, keyed by the name of a Raft group, or by `gms` for the multicast group. */
type Positions = Readonly<Record<string, Position>>;

/**
 * Calls `read` once a second. `earlier` returns the sample from at least five seconds ago, or no positions if there is
 * no such sample yet.
 */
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

/** Returns this node's current positions: the last entry of each Raft log, and the last multicast message delivered. */
export function positionsOf({ groups, roles }: Pick<InternalRoleContext['host'], 'groups' | 'roles'>): Positions {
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

/** A node that is lagging in one service. `service` is the name that findings use for it. */
interface Laggard {
  readonly row: NodeRow;
  readonly role: string;
  readonly service: string;
  readonly leader: string;
}

/** Returns the laggards of all Raft groups and multicast groups. */
export function laggardsIn({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>): readonly Laggard[] {
  const rowOf = (node: string | undefined): NodeRow | undefined => rows.find(({ name }) => name === node);
  const ofLogs = raft.flatMap(({ name, leader, servers }) => {
    // Consider only the servers in the leader's configuration. A server that was removed receives no more entries.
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

/**
 * Reports the laggards, except for nodes that have just started and may still catch up, and nodes that say themselves
 * that they are not ready, which reason-findings.ts reports.
 */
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
