// What the documents of all nodes say about each Raft group, in the form that the health check takes.
import { builtInGroups, filesGroup, roleOfGroup, type GroupReports, type ServerReport } from '@grp/core/judgement';
import type { DiskContents } from '@grp/host/internal';
import { nodeIn, isLagging, isThere, type ClusterModel, type NodeRow } from './cluster-state.ts';
import type { ClusterNode } from './cluster.ts';
import { record, records, text, texts } from './read.ts';

/** What the replicated logs are for, by the name of their group. */
const logNames: Readonly<Record<string, string>> = {
  raft: 'the log raft',
  chat: 'the chat',
  [filesGroup]: 'the file store',
  kv: 'the key-value store',
};

/** What a replicated log is for, by the name of its group. */
export function logName(group: string): string {
  return logNames[group] ?? group;
}

/** The state of a server, by the code of the reason for which it is not ready. */
const states: Readonly<Record<string, ServerReport['state']>> = {
  'other-group': 'apart',
  superseded: 'apart',
  unfounded: 'empty',
  removed: 'empty',
  starting: 'starting',
  recovering: 'starting',
};

/** The facts of all nodes about one Raft group. A node that does not run has no report. */
export function reportsOn({ rows, raft }: Pick<ClusterModel, 'rows' | 'raft'>, name: string): GroupReports {
  const group = raft.find((one) => one.name === name);
  const role = roleOfGroup(name);
  const leader = rows.find((row) => row.name === group?.leader);
  const reportOf = (row: NodeRow): readonly ServerReport[] => {
    const own = row.raft.find((server) => server.group === name);
    const isFull = row.notReady.some(({ code }) => code === 'disk');
    const isAside = row.notReady.some((one) => one.role === role && one.code === 'differs');
    const common = { node: row.name, ageMs: row.ageMs ?? 0, isFull, isAside };
    if (own?.facts !== undefined) {
      // A server that is cut off does not know what it lacks.
      const isApart = row.isCutOff === true && own.leader !== group?.leader;
      const isCaughtUp = own.facts.isCaughtUp && !isApart && !isLagging(row, name, leader);
      return [{ ...common, ...own.facts, isFull: isFull || own.facts.isFull, isCaughtUp }];
    }
    const code = row.notReady.find((one) => one.role === role)?.code ?? '';
    const isAwaited = row.warnings.some((one) => one.role === role && one.code === 'unfounded');
    const isAbsent = row.version !== '' && !row.roles.includes(role);
    const state = Object.hasOwn(states, code) ? states[code] : isAwaited ? 'empty' : isAbsent ? 'absent' : undefined;
    if (state !== undefined) return [{ ...common, id: null, state }];
    // Only the membership says that it runs. So its vote counts, but no stop relies on it.
    const id = group?.voters.find((voter) => nodeIn(group, voter) === row.name);
    if (id === undefined) return [];
    return [{ ...common, id, state: 'member', leader: group?.leader === row.name ? id : undefined }];
  };
  // A node that is cut off counts only with a report of its own.
  const isKnown = (row: NodeRow): boolean => isThere(row) || (row.isCutOff === true && row.version !== '');
  const awayNodes = rows.flatMap((row) => (!isKnown(row) && row.roles.includes(role) ? row.name : []));
  const moved = group?.servers.flatMap((server) => server.moved ?? []) ?? [];
  const reports = rows.filter(isKnown).flatMap(reportOf);
  return { name, reports, hasContentElsewhere: role === 'dfs', awayNodes, ...(moved.length > 0 && { moved }) };
}

/** The facts about all groups of the cluster, also about those whose servers cannot report their status. */
export function groupReports(model: Pick<ClusterModel, 'rows' | 'raft'>): readonly GroupReports[] {
  const announced = builtInGroups.filter((name) =>
    // The tag of a member has the port of raft for each replicated role.
    model.rows.some((row) => row.roles.includes(roleOfGroup(name)) && (name !== 'raft' || row.version !== '')),
  );
  return [...new Set([...model.raft.map(({ name }) => name), ...announced])].map((name) => reportsOn(model, name));
}

/**
 * Reads the document `node.disk` of another node, which can contain anything. Release 0.1.0 does not send it, and is judged
 * by its other facts. Undefined: the node has not responded.
 */
export function diskOf(nodes: readonly ClusterNode[], name: string): DiskContents | undefined {
  const node = nodes.find((one) => one.name === name);
  if (node?.reach !== 'ok') return undefined;
  const { groups, setAside } = record(node.documents['node.disk']);
  const folders = records(setAside).map((one) => ({ folder: text(one['folder'], '?'), copyOf: texts(one['copyOf']) }));
  return { groups: texts(groups), setAside: folders };
}
