// The services of a cluster: who leads each, and how many more of its servers may fail.
import { plural } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import { filesGroup, judgeGroup, type GroupJudgement } from '@grp/core/judgement';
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
import { seatsOfGroup, seatsOfLog, type Seat } from './seats.ts';

type Rows = readonly NodeRow[];

/** A part of the cluster that works while enough of its servers run, which usually means a majority. */
export interface Service {
  readonly name: string;
  readonly leader: string | undefined;
  readonly servers: number;
  readonly running: number;
  /** How many more servers may fail; negative: the majority is lost. */
  readonly spare: number;
  readonly note: string;
  /** Who leads, votes and follows. Older releases do not report it. */
  readonly seats?: readonly Seat[];
}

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
      leader,
      servers: voters.length,
      running,
      // Only a lost majority is negative. Laggards and lost files have their own findings.
      spare: Math.min(tolerance, Math.max(0, Math.min(tolerance - lagging, fileSpare))),
      note,
      seats,
    };
  });
  const parts = rows.flatMap(({ group }) => group ?? []);
  for (const same of groupBy(parts, ({ group }) => group).values()) {
    const newest = same.reduce((best, part) => (part.view > best.view ? part : best));
    const { group, leader, members, sequence } = newest;
    const seats = seatsOfGroup(rows, newest);
    const running = seats.filter(
      ({ node, state }) => state === 'works' || rows.some((row) => row.name === node && isThere(row)),
    ).length;
    // All members have the same setting, so it is enough if one of them reports it.
    const needed = same.some(({ quorum }) => quorum === 'none') ? 1 : Math.floor(members.length / 2) + 1;
    const spare = running - needed;
    const note = `${plural(sequence, 'message')} so far`;
    services.push({
      name: `the group ${group}`,
      leader,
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

/** The voters of a log. Those that its seats show as cut off do not count, so the numbers and the seats agree. */
function votersOf(model: ClusterModel, group: RaftGroup) {
  const { missing: weak, tolerance } = judgementOf(model, group.name);
  const missing = weak.map(({ id }) => id).filter((id) => group.voters.includes(id));
  const seats = seatsOfLog(model.rows, group, missing);
  const cut = group.voters
    .filter((id) => !missing.includes(id))
    .map((id) => nodeIn(group, id))
    .filter((node) => seats.some((seat) => seat.node === node && seat.state === 'cut'));
  // A leader without a majority steps down, but its followers hear of a new leader a moment late.
  const left = Math.min(tolerance, Math.max(0, tolerance - cut.length));
  return { seats, cut, running: group.voters.length - missing.length - cut.length, tolerance: left };
}

/** What a role says about itself: on the leader, otherwise on any node. */
function noteOf(rows: Rows, role: string, leader?: string): string {
  const reporting = rows.filter(({ summaries }) => summaries?.has(role));
  return (reporting.find(({ name }) => name === leader) ?? reporting[0])?.summaries?.get(role) ?? '';
}

/** The roles that have a summary, but no log. One node with such a role is enough. */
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

/** How many more nodes may fail before a service stops or a file cannot be read; undefined if there is no log. */
export function spareOf(model: ClusterModel): number | undefined {
  // A group that is not founded yet has nothing to lose.
  const founded = servicesOf({ ...model, trackerGroups: 0 }).filter(({ servers }) => servers > 0);
  const spares = founded.map(({ spare }) => spare);
  return spares.length === 0 ? undefined : Math.min(...spares);
}

/** The health check of one Raft group. */
export function judgementOf(model: ClusterModel, group: string): GroupJudgement {
  return judgeGroup(reportsOn(model, group));
}

function repairText(model: ClusterModel): string {
  const files = plural(number(model.repair['files']), 'file');
  const short = underReplicatedIn(model);
  return short <= 0 ? files : `${files}, ${short} with too few replicas`;
}

/** What a lost node means, while all logs have a leader. */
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
