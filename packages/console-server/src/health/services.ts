// Lists the services of a cluster, with the leader of each and its "spare": how many more of its servers may fail
// before it stops working. The console shows the list, and findings quote the lowest spare to say how serious a failure
// is.
//
// A service is a Raft group (also called a "log"), a multicast group, the tracker, or any other role that publishes a
// summary of itself. For a Raft group, the spare starts from the `tolerance` that `judgeGroup` computes, and is reduced
// for voters that are cut off or lagging. For the file store, it also depends on the replicas of the files.
import { plural, groupBy, filesGroup, judgeGroup, type GroupJudgement } from '@grp/core/internal';
import {
  nodeIn,
  isLagging,
  isThere,
  type ClusterModel,
  type NodeRow,
  type RaftGroup,
} from '../cluster/cluster-state.ts';
import { putSpare, readSpare, underReplicatedIn } from './file-health.ts';
import { logName, reportsOn } from '../cluster/group-reports.ts';
import { number } from '../cluster/read.ts';
import { otherSideText } from './split-groups.ts';
import { leaderIn, seatsOfGroup, seatsOfLog, type Seat } from './seats.ts';

type Rows = readonly NodeRow[];

/** A part of the cluster that works while enough of its servers run, which usually means a majority. */
export interface Service {
  readonly name: string;
  readonly leader: string | undefined;
  readonly servers: number;
  readonly running: number;
  /** How many more servers may fail. Negative if the majority is already lost. */
  readonly spare: number;
  /** A short status for display, such as "12 files". It may be empty. */
  readonly note: string;
  /** The part that each node plays in the service, and whether it is working. */
  readonly seats?: readonly Seat[];
}

/** Returns the Raft groups, the multicast groups and the tracker. `unreplicatedServices` returns the other services. */
export function servicesOf(model: ClusterModel): readonly Service[] {
  const { rows, raft, repair, trackerGroups } = model;
  const services = raft.map((group): Service => {
    const { name, leader, voters } = group;
    const { seats, running, tolerance, cut } = votersOf(model, group);
    const leading = rows.find((row) => row.name === leader);
    const lagging = rows.filter(
      (row) =>
        !cut.includes(row.name) && voters.some((id) => nodeIn(group, id) === row.name) && isLagging(row, name, leading),
    ).length;
    const fileSpare = name === filesGroup ? Math.min(putSpare(model), readSpare(model)) : Infinity;
    const note = name === filesGroup && 'files' in repair ? repairText(model) : noteOf(rows, name, leader);
    return {
      name: logName(name),
      leader: leaderIn(seats),
      servers: voters.length,
      running,
      // A negative spare means a lost majority, so lagging voters and a lack of file servers must not take it below 0.
      // These problems have their own findings.
      spare: Math.min(tolerance, Math.max(0, Math.min(tolerance - lagging, fileSpare))),
      note,
      seats,
    };
  });
  const parts = rows.flatMap(({ group }) => group ?? []);
  for (const same of groupBy(parts, ({ group }) => group).values()) {
    // If the group has split, show the side of the node that was asked.
    const own = rows.find((row) => row.isSelf && row.group !== undefined && same.includes(row.group))?.group;
    const split = own && otherSideText(rows, own);
    const newest = own && split ? own : same.reduce((best, part) => (part.view > best.view ? part : best));
    const { group, members, sequence } = newest;
    const seats = seatsOfGroup(rows, newest);
    const running = seats.filter(
      ({ node, state }) => state === 'works' || rows.some((row) => row.name === node && isThere(row)),
    ).length;
    // All members have the same quorum setting, so one report is enough. With `none`, a single member can continue.
    const needed = same.some(({ quorum }) => quorum === 'none') ? 1 : Math.floor(members.length / 2) + 1;
    const spare = running - needed;
    const note = [`${plural(sequence, 'message')} so far`, split].filter(Boolean).join(' · ');
    services.push({
      name: `the group ${group}`,
      leader: leaderIn(seats),
      servers: members.length,
      running,
      spare,
      note,
      seats,
    });
  }
  if (trackerGroups > 0) {
    const note = plural(trackerGroups, 'channel');
    services.push({ name: 'the tracker', leader: undefined, servers: 1, running: 1, spare: 0, note });
  }
  return services;
}

/**
 * Counts the working voters of a Raft group. Voters whose seats show them as cut off are subtracted from `running` and
 * `tolerance`, so that the numbers agree with the seats.
 */
function votersOf(model: ClusterModel, group: RaftGroup) {
  const { missing: weak, tolerance } = judgementOf(model, group.name);
  const missing = weak.map(({ id }) => id).filter((id) => group.voters.includes(id));
  const seats = seatsOfLog(model.rows, group, missing);
  const cut = group.voters
    .filter((id) => !missing.includes(id))
    .map((id) => nodeIn(group, id))
    .filter((node) => seats.some((seat) => seat.node === node && seat.state === 'cut'));
  // Voters that seem cut off do not make the tolerance negative. A leader that had really lost its majority would step
  // down, whereas followers can seem cut off merely because they have not heard of a new leader yet.
  const left = Math.min(tolerance, Math.max(0, tolerance - cut.length));
  return { seats, cut, running: group.voters.length - missing.length - cut.length, tolerance: left };
}

/** Returns the summary that a role gives of itself on the leader, or else on any node. */
function noteOf(rows: Rows, role: string, leader?: string): string {
  const reporting = rows.filter(({ summaries }) => summaries?.has(role));
  return (reporting.find(({ name }) => name === leader) ?? reporting[0])?.summaries?.get(role) ?? '';
}

/**
 * Returns the roles that publish a summary but have no Raft group. Such a service works while one of its nodes runs.
 */
export function unreplicatedServices({ rows, raft }: ClusterModel): readonly Service[] {
  const roles = new Set(rows.flatMap(({ summaries }) => [...(summaries?.keys() ?? [])]));
  return [...roles]
    .filter((role) => !raft.some(({ name }) => name === role))
    .map((role) => {
      const servers = rows.filter((row) => row.roles.includes(role));
      const running = servers.filter(isThere).length;
      return {
        name: role,
        leader: undefined,
        servers: servers.length,
        running,
        spare: running - 1,
        note: noteOf(rows, role),
      };
    });
}

/**
 * Returns how many more nodes may fail before a Raft group or multicast group stops, or files cannot be stored or read.
 * Returns undefined if the cluster has no such group.
 */
export function spareOf(model: ClusterModel): number | undefined {
  // Leave out the tracker, whose spare is always 0, and groups that have no servers yet and so have nothing to lose.
  const founded = servicesOf({ ...model, trackerGroups: 0 }).filter(({ servers }) => servers > 0);
  const spares = founded.map(({ spare }) => spare);
  return spares.length === 0 ? undefined : Math.min(...spares);
}

export function judgementOf(model: ClusterModel, group: string): GroupJudgement {
  return judgeGroup(reportsOn(model, group));
}

function repairText(model: ClusterModel): string {
  const files = plural(number(model.repair['files']), 'file');
  const short = underReplicatedIn(model);
  return short <= 0 ? files : `${files}, ${plural(short, 'version')} with too few replicas`;
}

/**
 * Says whether writes continue after a failure, and how many more failures the cluster tolerates. Returns undefined if
 * there is no group, a group has lost its majority, or a Raft group has no leader.
 */
export function spareText(model: ClusterModel): string | undefined {
  const spare = spareOf(model);
  if (spare === undefined || spare < 0 || model.raft.some(({ leader }) => leader === undefined)) return undefined;
  if (putSpare(model) < 0) return 'Files cannot be stored.';
  const isLogSafe = model.raft.every((group) => votersOf(model, group).tolerance > 0);
  if (isLogSafe && readSpare(model) === 0) return 'Writes continue, but the next loss can make files unreadable.';
  return spare === 0
    ? 'Writes continue, but the next loss stops them.'
    : `Writes continue. The cluster tolerates ${plural(spare, 'more failure')}.`;
}
