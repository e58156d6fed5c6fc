// Checks the health of the file store (the role dfs): whether files can be stored and read, and how many more file
// servers may fail. health.ts collects the findings, and services.ts uses the numbers.
//
// The store keeps several replicas of each version of a file. There are two sources of information about them:
// - `model.repair` is the repair status of the master, which runs on the leader of the store's Raft group.
// - `row.replication` has the counts that each file server computes from its own copy of the metadata.
import { plural, filesGroup } from '@grp/core/internal';
import { isThere, type ClusterModel, type Replication } from '../cluster/cluster-state.ts';
import type { Finding, Traced } from './finding.ts';
import { number } from '../cluster/read.ts';

/** The default of `--dfs-replicas`. */
const usualReplicas = 3;

function storeLeaderOf({ raft }: ClusterModel): string | undefined {
  return raft.find(({ name }) => name === filesGroup)?.leader;
}

/**
 * Returns the leader's replica counts, or else those of any ready server. Returns undefined if the store has no leader
 * or no ready server reports counts.
 */
export function replicationIn(model: ClusterModel): Replication | undefined {
  const leader = storeLeaderOf(model);
  const reporting = model.rows.filter((row) => row.replication !== undefined && row.notReady.length === 0);
  return leader === undefined
    ? undefined
    : (reporting.find(({ name }) => name === leader) ?? reporting[0])?.replication;
}

/**
 * Counts all file servers (`count`), those that can store data now (`able`), and those that a put needs (`needed`),
 * which is a majority of the replication factor. Returns undefined if the store has no leader or the factor is unknown.
 */
function fileServers(model: ClusterModel) {
  const { rows, dfsReplicas } = model;
  if (storeLeaderOf(model) === undefined || dfsReplicas === undefined) return undefined;
  const servers = rows.filter(({ roles }) => roles.includes('dfs'));
  const able = servers.filter((row) => isThere(row) && !row.notReady.some(({ code }) => code === 'disk')).length;
  return { count: servers.length, able, needed: Math.floor(dfsReplicas / 2) + 1 };
}

/**
 * How many more file servers may fail while puts still succeed. Negative if puts already fail, and infinite if unknown.
 */
export function putSpare(model: ClusterModel): number {
  const servers = fileServers(model);
  return servers === undefined ? Infinity : servers.able - servers.needed;
}

/** How many more file servers may fail while every file that is readable now stays readable. Infinite if unknown. */
export function readSpare(model: ClusterModel): number {
  return (replicationIn(model)?.replicasMin ?? Infinity) - 1;
}

/**
 * Counts the file versions that are readable, but have fewer replicas than they should. A version that is already on
 * every running file server is not counted, because no repair could improve it.
 */
export function underReplicatedIn(model: ClusterModel): number {
  const { repair } = model;
  // Prefer a file server's count, because the master's also includes versions that are lost or are still being put.
  // However, only the master knows which replicas are corrupt, so use its count if there are any.
  const counted = number(repair['corrupt']) > 0 ? undefined : replicationIn(model)?.underReplicated;
  return counted ?? number(repair['underReplicated']) - number(repair['lost']);
}

const repairAdvice = { todo: 'See the state of the replicas:', commands: ['grp dfs repair --status'] };

/**
 * Returns the problems of the file store. Those that an unreachable file server would explain are marked with the topic
 * `files`, so that headlines.ts can list them as effects of that failure.
 */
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

/**
 * Reports versions that are lost even though all file servers are running. The repair status lists only a limited number
 * of them, so the text says "at least" if more versions are unreadable than are listed.
 */
function goneFinding(model: ClusterModel): Finding | undefined {
  const gone = Array.isArray(model.repair['gone']) ? model.repair['gone'].length : 0;
  if (gone === 0) return undefined;
  return {
    level: 'trouble',
    loses: 'service',
    what: `The content of ${unreadableIn(model) > gone ? 'at least ' : ''}${plural(gone, 'file version')} is gone`,
    why: 'all file servers run, and none has a good replica',
    todo: 'Bring the content from a backup with "grp dfs restore". Put a file that no backup has again, or erase it. See the names:',
    commands: ['grp dfs repair --status'],
  };
}

function readFinding(model: ClusterModel): Finding | undefined {
  const lost = unreadableIn(model);
  if (lost === 0) return undefined;
  const what = `${plural(lost, 'file version')} cannot be read until a server comes back`;
  return { level: 'trouble', loses: 'service', what, ...repairAdvice };
}

/**
 * Reports versions with a replication factor of 1, once there is a second server to copy them to. Files keep that
 * factor after a store has grown from a single server or has been recovered.
 */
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
  const underReplicated = underReplicatedIn(model);
  if (underReplicated <= 0) return undefined;
  return {
    level: 'notice',
    what: `${plural(underReplicated, 'file version')} with too few replicas`,
    ...progressOf(model),
    ...repairAdvice,
  };
}

function zoneFinding(model: ClusterModel): Finding | undefined {
  const misplaced = number(model.repair['misplaced']);
  if (misplaced === 0) return undefined;
  return {
    level: 'notice',
    what: `${plural(misplaced, 'file version')} in too few zones`,
    ...progressOf(model),
    ...repairAdvice,
  };
}

/** Says how the repair is going: that it is blocked by a lack of space, or how many copies are in progress. */
function progressOf({ repair: { copying, blocked } }: ClusterModel): Pick<Finding, 'why'> {
  if (copying === 0 && number(blocked) > 0) return { why: 'no suitable file server has room' };
  return typeof copying === 'number' ? { why: `${plural(copying, 'replica')} being made now` } : {};
}
