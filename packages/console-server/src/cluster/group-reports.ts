// Converts what the console knows about all nodes into the input of `judgeGroup` (@grp/core/judgement), the health
// check of a Raft group. The console's findings and the host's stop check both use the result. See
// docs/adr/0027-one-judgement.md.
import { builtInGroups, filesGroup, roleOfGroup, type GroupReports, type ServerReport } from '@grp/core/internal';
import type { DiskContents } from '@grp/host/internal';
import { nodeIn, isLagging, isThere, type ClusterModel, type NodeRow } from './cluster-state.ts';
import type { ClusterNode } from './cluster.ts';
import { record, records, text, texts } from './read.ts';

const logNames: Readonly<Record<string, string>> = {
  raft: 'the log raft',
  chat: 'the chat',
  [filesGroup]: 'the file store',
  kv: 'the key-value store',
};

/** Returns how messages to the operator refer to a Raft group, such as "the file store" for `dfs-meta`. */
export function logName(group: string): string {
  return logNames[group] ?? group;
}

/** The state of a server that reports no Raft status, by the code of the reason why its role is not ready. */
const states: Readonly<Record<string, ServerReport['state']>> = {
  'other-group': 'apart',
  superseded: 'apart',
  unfounded: 'empty',
  removed: 'empty',
  starting: 'starting',
  recovering: 'starting',
};

/** Collects the reports of all nodes about the Raft group `name`. A node that is not running has no report. */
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
      // A server that is cut off from the leader cannot know which entries it lacks, so don't trust its `isCaughtUp`.
      const isApart = row.isCutOff === true && own.leader !== group?.leader;
      const isCaughtUp = own.facts.isCaughtUp && !isApart && !isLagging(row, name, leader);
      return [{ ...common, ...own.facts, isFull: isFull || own.facts.isFull, isCaughtUp }];
    }
    // The node has sent no Raft status for this group, so infer its state from its general status. A row has a
    // `version` only if the node has sent that status.
    const code = row.notReady.find((one) => one.role === role)?.code ?? '';
    const isAwaited = row.warnings.some((one) => one.role === role && one.code === 'unfounded');
    const isAbsent = row.version !== '' && !row.roles.includes(role);
    const state = Object.hasOwn(states, code) ? states[code] : isAwaited ? 'empty' : isAbsent ? 'absent' : undefined;
    if (state !== undefined) return [{ ...common, id: null, state }];
    // The node is running, but we know nothing about its server. If it is a voter, report it without `isCaughtUp`. Its
    // vote then counts towards the majority, but the stop check does not rely on it to let another node stop.
    const id = group?.voters.find((voter) => nodeIn(group, voter) === row.name);
    if (id === undefined) return [];
    return [{ ...common, id, state: 'member', leader: group?.leader === row.name ? id : undefined }];
  };
  // Include a node that is cut off only if we have its own status.
  const isKnown = (row: NodeRow): boolean => isThere(row) || (row.isCutOff === true && row.version !== '');
  const awayNodes = rows.flatMap((row) => (!isKnown(row) && row.roles.includes(role) ? row.name : []));
  const moved = group?.servers.flatMap((server) => server.moved ?? []) ?? [];
  const reports = rows.filter(isKnown).flatMap(reportOf);
  return { name, reports, hasContentElsewhere: role === 'dfs', awayNodes, ...(moved.length > 0 && { moved }) };
}

/**
 * Collects the reports about every Raft group. This includes a built-in group for which no server has sent a Raft
 * status, as long as some node has the group's role.
 */
export function groupReports(model: Pick<ClusterModel, 'rows' | 'raft'>): readonly GroupReports[] {
  const announced = builtInGroups.filter((name) =>
    // If a node has sent no status (its `version` is empty), its roles are inferred from the ports that it announces.
    // All replicated roles share the port `raft`, so that port does not show that the node has the role `raft`.
    model.rows.some((row) => row.roles.includes(roleOfGroup(name)) && (name !== 'raft' || row.version !== '')),
  );
  return [...new Set([...model.raft.map(({ name }) => name), ...announced])].map((name) => reportsOn(model, name));
}

/**
 * Returns the contents of another node's data directory, from its untrusted document `node.disk`. Returns undefined if
 * the node has not responded. The same goes for a node that could not read its disk in time.
 */
export function diskOf(nodes: readonly ClusterNode[], name: string): DiskContents | undefined {
  const node = nodes.find((one) => one.name === name);
  if (node?.reach !== 'ok' || !('node.disk' in node.documents)) return undefined;
  const { groups, setAside } = record(node.documents['node.disk']);
  const folders = records(setAside).map((one) => ({ folder: text(one['folder'], '?'), copyOf: texts(one['copyOf']) }));
  return { groups: texts(groups), setAside: folders };
}
