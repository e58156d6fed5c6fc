// Collects the facts of all nodes for the health check, and asks the roles, when a node is to stop or lose its disk.
//
// Each `StopObstacle` names the group or role that objects (`of`), and the action that it forbids (`against`).
//
// Invariant: a disk may go only if its contents are known, and a working group has each of them. Example: n3 has data of
// kv, but runs without that role. While kv has no leader, this may be the only copy. So n3 may stop, but keeps its disk.
import { listText } from '@grp/core';
import {
  currentNodeOf,
  judgeGroup,
  reportAgeMaxMs,
  type GroupJudgement,
  type GroupReports,
  type StopObstacle,
} from '@grp/core/judgement';
import { allServers } from '@grp/raft/internal';
import { diskContents, type DiskContents } from '../data/disk-contents.ts';
import { rolesOfPorts } from '../network/ports.ts';
import type { Membership } from '../roles/membership.ts';
import type { RunningRole } from '../roles/running-role.ts';
import type { HostedGroup } from './hosted-group.ts';

/** The parts of a node that know something about the other nodes. */
export interface SurveyParts {
  /** The name of this node. */
  readonly name: string;
  readonly groups: () => readonly HostedGroup[];
  readonly roles: ReadonlyMap<string, RunningRole>;
  readonly groupOf?: (role: string) => HostedGroup | undefined;
  readonly membership?: Membership | undefined;
  readonly dataDir?: string | undefined;
}

/** The facts about one group, and what follows from them. */
export type JudgedGroup = GroupReports & GroupJudgement;

/** All groups of the cluster, as far as this node can learn of them. */
export interface Survey {
  readonly own: readonly JudgedGroup[];
  /** The groups that only other nodes have. Undefined: no role of this node can ask them. */
  readonly others: readonly JudgedGroup[] | undefined;
}

const judged = (facts: GroupReports): JudgedGroup => ({ ...facts, ...judgeGroup(facts) });

/** A group takes a server for caught up while it lacks few entries. Only the console notices that it stays behind. */
function withLagging(own: GroupReports, reported: readonly GroupReports[] = []): GroupReports {
  const behind =
    reported.find(({ name }) => name === own.name)?.reports.filter((one) => one.isCaughtUp === false) ?? [];
  const reports = own.reports.map((one) =>
    behind.some(({ id }) => id === one.id) ? { ...one, isCaughtUp: false } : one,
  );
  return { ...own, reports };
}

/** Asks all nodes now. Takes about a second if one is silent. */
export async function surveyGroups({ groups, roles }: SurveyParts): Promise<Survey> {
  const reporter = [...roles.values()].find((role) => role.groupReports !== undefined);
  const [reported] = await Promise.all([
    reporter?.groupReports?.(),
    ...groups().map(({ manager }) => manager.survey()),
  ]);
  const own = groups().map(({ manager }) => judged(withLagging(manager.reports(), reported)));
  return { own, others: reported?.filter(({ name }) => !own.some((group) => group.name === name)).map(judged) };
}

/** What a node has in its data directory. Undefined: it is silent, or no role of this node can ask it. */
export async function readDisk({ name, dataDir, roles }: SurveyParts, node: string): Promise<DiskContents | undefined> {
  if (node === name) return diskContents(dataDir);
  const reporter = [...roles.values()].find((role) => role.diskOf !== undefined);
  return reporter?.diskOf?.(node);
}

/** All groups that a survey has found. */
export function groupsOf({ own, others = [] }: Survey): readonly JudgedGroup[] {
  return [...own, ...others];
}

/** The servers that a node has in a group. An old one may be left from a disk that it has lost. */
export function serversOf({ servers, reports }: JudgedGroup, node: string): readonly string[] {
  return allServers(servers).filter((id) => currentNodeOf(id, reports) === node);
}

/** Why the raft groups need a node or its disk, or why this is not known. */
export function groupObstacles(
  parts: SurveyParts,
  survey: Survey,
  node: string,
  disk: DiskContents | undefined,
): readonly StopObstacle[] {
  const all = groupsOf(survey);
  // The obstacles of these groups already cover what the node has of them.
  const covered = node === parts.name ? survey.own : all;
  return [
    ...all.flatMap((group) => group.obstacleTo(node) ?? []),
    ...(survey.others?.flatMap((group) => unseenFiles(group, node)) ?? unseenRoles(parts.membership, node)),
    ...(disk === undefined ? [unseenDisk(all, node)] : diskObstacles(disk, node, { all, covered })),
  ];
}

/** The data on a node's disk of which no working group has a replica. */
function diskObstacles(
  { groups = [], setAside = [] }: Partial<DiskContents>,
  node: string,
  { all, covered }: Readonly<Record<'all' | 'covered', readonly JudgedGroup[]>>,
): readonly StopObstacle[] {
  const isWorking = (name: string): boolean => all.some((group) => group.name === name && !group.doubt);
  const withoutRole = groups.filter((name) => !covered.some((group) => group.name === name) && !isWorking(name));
  const onlyCopies = setAside.filter(({ copyOf }) => copyOf.length === 0 || !copyOf.every(isWorking));

  return [
    ...withoutRole.map((group): StopObstacle => ({
      of: group,
      against: 'discard-disk',
      reason: `${node} has data of this group, but runs without its role; keep it with "grp node set-aside --group ${group}"`,
      waitMs: null,
      isUnknown: true,
      advice: [{ action: 'set-aside', node }],
    })),
    ...onlyCopies.map(({ folder }): StopObstacle => ({
      of: 'set-aside',
      against: 'discard-disk',
      reason: `${folder} on ${node} may be the only copy of its data; move it to another disk, or delete it if nobody needs it`,
      waitMs: null,
      advice: [{ action: 'move-data', node }],
    })),
  ];
}

/** Data is set aside while a node is stopped, so not even its last response would show that. */
function unseenDisk(groups: readonly JudgedGroup[], node: string): StopObstacle {
  const isRunning = groups.some(({ reports }) =>
    reports.some((report) => report.node === node && report.ageMs <= reportAgeMaxMs),
  );
  const todo = isRunning ? `ask ${node}` : 'start it, or look into its data directory and pass "--ignore set-aside"';
  return {
    of: 'set-aside',
    against: 'discard-disk',
    reason: `${node} has not said whether its directory set-aside has the only copy of some data; ${todo}`,
    waitMs: null,
    isUnknown: true,
    advice: [{ action: isRunning ? 'ask' : 'start', node }],
  };
}

function askInstead(subject: string, why: string, node: string): StopObstacle {
  const advice = [{ action: 'ask', node } as const];
  return { of: subject, against: 'stop', reason: `${why}; ask ${node}`, waitMs: null, isUnknown: true, advice };
}

/** Only a node with the role knows the replicas of its files. */
function unseenFiles({ name, reports, hasContentElsewhere, doubt }: JudgedGroup, node: string): StopObstacle[] {
  const isAbsent = reports.some((report) => report.node === node && report.state === 'absent');
  const server = reports.find(({ state }) => state === 'member');
  if (hasContentElsewhere !== true || isAbsent || doubt !== undefined || server === undefined) return [];
  return [askInstead(name, 'this node does not know where the replicas of the files are', server.node)];
}

/** Without facts of the other nodes, only the membership shows that a node has roles that this one lacks. */
export function unseenRoles(membership: Membership | undefined, node: string): StopObstacle[] {
  const ours = rolesOfPorts(membership?.self.tags['ports']);
  const theirs = rolesOfPorts(membership?.members().find(({ name }) => name === node)?.tags['ports']);
  const lacking = theirs.filter((role) => !ours.includes(role));
  if (!theirs.includes('raft') || lacking.length === 0) return [];
  return [askInstead(lacking.join(','), `this node does not run ${listText(lacking)}`, node)];
}

/** Why the roles of this node need another node or its disk, for example for the replicas of files. */
export async function roleObstacles(
  parts: SurveyParts,
  survey: Survey,
  node: string,
): Promise<readonly StopObstacle[]> {
  const obstacles: StopObstacle[] = [];
  for (const [roleName, role] of parts.roles) {
    const hosted = parts.groupOf?.(roleName);
    const group = survey.own.find(({ name }) => name === hosted?.name);
    // The role could not respond: its group forbids the stop already, or does not exist yet.
    const isForbidden = group?.doubt !== undefined && group.obstacleTo(node)?.against === 'stop';
    if (isForbidden || hosted?.manager.awaitsOthers() === true) continue;

    for (const action of ['stop', 'discard-disk'] as const) {
      const found = (await role.obstacles?.(node, action)) ?? [];
      for (const { reason, waitMs = null, isUnknown } of found) {
        obstacles.push({ of: roleName, against: action, reason, waitMs, ...(isUnknown === true && { isUnknown }) });
      }
    }
  }
  return obstacles;
}
