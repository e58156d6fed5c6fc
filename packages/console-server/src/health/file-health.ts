// The health of the file store: whether files can be stored and read, and how many servers they can lose.
import { plural } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { isThere, type ClusterModel, type Replication } from '../cluster/cluster-state.ts';
import type { Finding, Traced } from './finding.ts';
import { number } from '../cluster/read.ts';

/** The default of `--dfs-replicas`. */
const usualReplicas = 3;

function leaderOf({ raft }: ClusterModel): string | undefined {
  return raft.find(({ name }) => name === filesGroup)?.leader;
}

/** The replicas of the stored files, according to the leader, or else to a ready server. Release 0.2.0 does not report them. */
export function replicationIn(model: ClusterModel): Replication | undefined {
  const leader = leaderOf(model);
  const reporting = model.rows.filter((row) => row.replication !== undefined && row.notReady.length === 0);
  return leader === undefined
    ? undefined
    : (reporting.find(({ name }) => name === leader) ?? reporting[0])?.replication;
}

/** A put needs a majority of its replicas. Undefined: there is no leader, or the replication factor is unknown. */
function fileServers(model: ClusterModel) {
  const { rows, dfsReplicas } = model;
  if (leaderOf(model) === undefined || dfsReplicas === undefined) return undefined;
  const servers = rows.filter(({ roles }) => roles.includes('dfs'));
  const able = servers.filter((row) => isThere(row) && !row.notReady.some(({ code }) => code === 'disk')).length;
  return { count: servers.length, able, needed: Math.floor(dfsReplicas / 2) + 1 };
}

/** How many more file servers may fail before a put fails; negative: puts fail now. */
export function putSpare(model: ClusterModel): number {
  const servers = fileServers(model);
  return servers === undefined ? Infinity : servers.able - servers.needed;
}

/** How many more file servers may fail before a further file cannot be read. */
export function readSpare(model: ClusterModel): number {
  return (replicationIn(model)?.replicasMin ?? Infinity) - 1;
}

/** The versions that could have more replicas. */
export function underReplicatedIn(model: ClusterModel): number {
  const { repair } = model;
  // The count of the master also has the versions without any replica, and those that are being put.
  // But only the master knows which replicas are corrupt.
  const counted = number(repair['corrupt']) > 0 ? undefined : replicationIn(model)?.underReplicated;
  return counted ?? number(repair['underReplicated']) - number(repair['lost']);
}

const repairAdvice = { todo: 'See the state of the replicas:', commands: ['grp dfs repair'] };

export function fileFindings(model: ClusterModel): readonly Traced[] {
  const about = model.rows.filter(({ roles }) => roles.includes('dfs')).map(({ name }) => name);
  const traced = (finding: Finding | undefined): Traced | undefined => finding && { ...finding, topic: 'files', about };
  return [
    traced(putFinding(model)),
    goneFinding(model) ?? traced(readFinding(model)),
    singleFinding(model),
    traced(repairFinding(model)),
    zoneFinding(model),
  ].flatMap((one) => one ?? []);
}

function putFinding(model: ClusterModel): Finding | undefined {
  const servers = fileServers(model);
  if (servers === undefined || servers.able >= servers.needed) return undefined;
  const { count, able, needed } = servers;
  return {
    level: 'trouble',
    loses: 'service',
    what: 'Files cannot be stored',
    why: `they need ${plural(needed, 'file server')} with free space, and ${able} of them ${able === 1 ? 'runs' : 'run'}`,
    ...(count < needed && { todo: 'Start more nodes with the role dfs, or start this one with --dfs-replicas 1.' }),
  };
}

function unreadableIn(model: ClusterModel): number {
  return Math.max(number(model.repair['lost']), replicationIn(model)?.unreadable ?? 0);
}

function goneFinding(model: ClusterModel): Finding | undefined {
  const gone = Array.isArray(model.repair['gone']) ? model.repair['gone'].length : 0;
  if (gone === 0) return undefined;
  return {
    level: 'trouble',
    loses: 'service',
    what: `The content of ${unreadableIn(model) > gone ? 'at least ' : ''}${plural(gone, 'file')} is gone`,
    why: 'all file servers run, and none has a good replica',
    todo: 'Restore each file from a backup, put it again, or give it up with "grp dfs rm --erase". See the names:',
    commands: ['grp dfs repair --status'],
  };
}

function readFinding(model: ClusterModel): Finding | undefined {
  const lost = unreadableIn(model);
  if (lost === 0) return undefined;
  const what = `${plural(lost, 'file')} cannot be read until a server comes back`;
  return { level: 'trouble', loses: 'service', what, ...repairAdvice };
}

/** A store that has grown from one server, or was recovered, keeps the replication factor 1 for the files of that time. */
function singleFinding(model: ClusterModel): Finding | undefined {
  const { rows, dfsReplicas = usualReplicas } = model;
  const single = replicationIn(model)?.single ?? 0;
  if (single === 0 || rows.filter((row) => row.roles.includes('dfs') && isThere(row)).length < 2) return undefined;
  return {
    level: 'notice',
    what: `${plural(single, 'file version')} ${single === 1 ? 'has' : 'have'} only one replica`,
    effect: 'One lost disk can lose files.',
    todo: `${dfsReplicas === 1 ? 'Start the nodes without --dfs-replicas 1. Then raise' : 'Raise'} the replication factor:`,
    commands: [`grp dfs setrep ${dfsReplicas === 1 ? usualReplicas : dfsReplicas}`],
  };
}

function repairFinding(model: ClusterModel): Finding | undefined {
  const short = underReplicatedIn(model);
  if (short <= 0) return undefined;
  return {
    level: 'notice',
    what: `${plural(short, 'file')} with too few replicas`,
    ...progressOf(model),
    ...repairAdvice,
  };
}

function zoneFinding(model: ClusterModel): Finding | undefined {
  const misplaced = number(model.repair['misplaced']);
  if (misplaced === 0) return undefined;
  return {
    level: 'notice',
    what: `${plural(misplaced, 'file')} in too few zones`,
    ...progressOf(model),
    ...repairAdvice,
  };
}

function progressOf({ repair: { copying, blocked } }: ClusterModel): Pick<Finding, 'why'> {
  if (copying === 0 && number(blocked) > 0) return { why: 'no suitable file server has room' };
  return typeof copying === 'number' ? { why: `${plural(copying, 'replica')} being made now` } : {};
}
