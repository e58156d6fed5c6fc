// Finds the reasons why a node must not be stopped, or why its disk must not be discarded. departure.ts uses this for
// `grp node check-stop`, and when a node retires or is forgotten.
//
// A check begins with a "survey", which polls the nodes about all Raft groups. `groupObstacles` then derives reasons
// from the survey and from the contents of the node's disk, and `roleObstacles` asks the roles for theirs. Each reason
// is a `StopObstacle`, which names the group or role that objects (`of`) and the action that it forbids (`against`).
// Missing information is an obstacle too, marked with `isUnknown`. `waitMs` estimates when the obstacle will go away by
// itself, and is null if that is unknown or an operator has to act.
//
// A disk holds the logs of groups, and may have a directory `set-aside`, in which a node keeps data that it no longer
// uses but must not delete. A group is "working" if it is known to have a leader and a majority.
//
// Invariant: a disk may be discarded only if its contents are known, and a working group has a replica of each part.
// For example, n3 has data of kv but runs without that role. While kv has no leader, this may be the only copy. So n3
// may stop, but must keep its disk.
import {
  listText,
  currentNodeOf,
  judgeGroup,
  reportAgeMaxMs,
  type GroupJudgement,
  type GroupReports,
  type StopObstacle,
} from '@grp/core/internal';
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
  /** Returns the Raft group of a role, if it has one. */
  readonly groupOf?: (role: string) => HostedGroup | undefined;
  readonly membership?: Membership | undefined;
  readonly dataDir?: string | undefined;
}

/**
 * The nodes' reports about one group, and the conclusions that `judgeGroup` draws from them. `doubt` is undefined for a
 * working group, and otherwise says why the reports allow no verdict. `obstacleTo(node)` says why the group needs that
 * node or its disk.
 */
export type JudgedGroup = GroupReports & GroupJudgement;

/** All groups of the cluster, as far as this node can learn of them. */
export interface Survey {
  /** The groups that this node runs. */
  readonly own: readonly JudgedGroup[];
  /**
   * The groups that only other nodes run. Undefined unless this node has a role that can ask other nodes about their
   * groups, such as the console.
   */
  readonly others: readonly JudgedGroup[] | undefined;
}

const judged = (facts: GroupReports): JudgedGroup => ({ ...facts, ...judgeGroup(facts) });

/**
 * Marks a server in `own` as not caught up if the console's reports (`reported`) say so. The group itself considers a
 * server caught up as long as it lacks only a few entries. Only the console notices that it stays behind.
 */
function withLagging(own: GroupReports, reported: readonly GroupReports[] = []): GroupReports {
  const behind =
    reported.find(({ name }) => name === own.name)?.reports.filter((one) => one.isCaughtUp === false) ?? [];
  const reports = own.reports.map((one) =>
    behind.some(({ id }) => id === one.id) ? { ...one, isCaughtUp: false } : one,
  );
  return { ...own, reports };
}

/** Polls all nodes for fresh reports. This takes about a second if one of them does not respond. */
export async function surveyGroups({ groups, roles }: SurveyParts): Promise<Survey> {
  const reporter = [...roles.values()].find((role) => role.groupReports !== undefined);
  const [reported] = await Promise.all([
    reporter?.groupReports?.(),
    ...groups().map(({ server }) => server.manager.survey()),
  ]);
  const own = groups().map(({ server }) => judged(withLagging(server.manager.reports(), reported)));
  return { own, others: reported?.filter(({ name }) => !own.some((group) => group.name === name)).map(judged) };
}

/**
 * Returns what a node has in its data directory. Returns undefined if it does not respond, or if no role of this node
 * can ask it.
 */
export async function readDisk({ name, dataDir, roles }: SurveyParts, node: string): Promise<DiskContents | undefined> {
  if (node === name) return diskContents(dataDir);
  const reporter = [...roles.values()].find((role) => role.diskOf !== undefined);
  return reporter?.diskOf?.(node);
}

/** All groups that a survey has found. */
export function groupsOf({ own, others = [] }: Survey): readonly JudgedGroup[] {
  return [...own, ...others];
}

/** The ids of a node's servers in a group. A node that has lost its disk may still have its old server there too. */
export function serversOf({ servers, reports }: JudgedGroup, node: string): readonly string[] {
  return allServers(servers).filter((id) => currentNodeOf(id, reports) === node);
}

/**
 * Returns the reasons why the Raft groups need a node or its disk, including those that stem from missing information.
 * @param disk the contents of that node's disk, or undefined if they are unknown
 */
export function groupObstacles(
  parts: SurveyParts,
  survey: Survey,
  node: string,
  disk: DiskContents | undefined,
): readonly StopObstacle[] {
  const all = groupsOf(survey);
  // For these groups, `obstacleTo` already accounts for the node's data, so `diskObstacles` skips them.
  const covered = node === parts.name ? survey.own : all;
  return [
    ...all.flatMap((group) => group.obstacleTo(node) ?? []),
    ...(survey.others?.flatMap((group) => unseenFiles(group, node)) ?? unseenRoles(parts.membership, node)),
    ...(disk === undefined ? [unseenDisk(all, node)] : diskObstacles(disk, node, { all, covered })),
  ];
}

/**
 * Returns an obstacle for each piece of data on a node's disk that may be the only copy: the log of a group whose role
 * the node no longer runs, or a directory under `set-aside`. Such data is expendable only if it is a copy of a
 * working group.
 */
function diskObstacles(
  { groups = [], setAside = [] }: Partial<DiskContents>,
  node: string,
  { all, covered }: Readonly<Record<'all' | 'covered', readonly JudgedGroup[]>>,
): readonly StopObstacle[] {
  const isWorking = (name: string): boolean => all.some((group) => group.name === name && !group.doubt);
  const withoutRole = groups.filter((name) => !covered.some((group) => group.name === name) && !isWorking(name));
  // `copyOf` names the groups of which a directory is an older copy. It is empty if there may be other data in it.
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

/**
 * The obstacle for a node whose disk contents are unknown. An earlier response from that node would not help, because
 * data is set aside while a node is stopped.
 */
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

/** The obstacle for a question that this node cannot answer. It tells the operator to ask `node` instead. */
function askInstead(subject: string, why: string, node: string): StopObstacle {
  const advice = [{ action: 'ask', node } as const];
  return { of: subject, against: 'stop', reason: `${why}; ask ${node}`, waitMs: null, isUnknown: true, advice };
}

/**
 * Returns an obstacle if a group that this node does not run may keep files on `node`. Only nodes with the group's role
 * know where the replicas of its files are.
 */
function unseenFiles({ name, reports, hasContentElsewhere, doubt }: JudgedGroup, node: string): StopObstacle[] {
  // An `absent` node runs without the group's role, and a `member` has the group's log, so it is the one to ask.
  const isAbsent = reports.some((report) => report.node === node && report.state === 'absent');
  const server = reports.find(({ state }) => state === 'member');
  if (hasContentElsewhere !== true || isAbsent || doubt !== undefined || server === undefined) return [];
  return [askInstead(name, 'this node does not know where the replicas of the files are', server.node)];
}

/**
 * Returns an obstacle if `node` uses Raft and runs roles that this node lacks. This is the fallback for a survey
 * without `others`, when only the membership reveals such roles: each member's tag `ports` lists its roles' ports.
 */
export function unseenRoles(membership: Membership | undefined, node: string): StopObstacle[] {
  const ours = rolesOfPorts(membership?.self.tags['ports']);
  const theirs = rolesOfPorts(membership?.members().find(({ name }) => name === node)?.tags['ports']);
  const lacking = theirs.filter((role) => !ours.includes(role));
  if (!theirs.includes('raft') || lacking.length === 0) return [];
  return [askInstead(lacking.join(','), `this node does not run ${listText(lacking)}`, node)];
}

/** Asks this node's roles why they need `node` or its disk, for example because it holds replicas of files. */
export async function roleObstacles(
  parts: SurveyParts,
  survey: Survey,
  node: string,
): Promise<readonly StopObstacle[]> {
  const obstacles: StopObstacle[] = [];
  for (const [roleName, role] of parts.roles) {
    const hosted = parts.groupOf?.(roleName);
    const group = survey.own.find(({ name }) => name === hosted?.name);
    // Skip a role that could not answer. Either its group is not working and already forbids the stop, or the group
    // does not exist yet (`awaitsOthers`).
    const isForbidden = group?.doubt !== undefined && group.obstacleTo(node)?.against === 'stop';
    if (isForbidden || hosted?.server.manager.awaitsOthers() === true) continue;

    for (const action of ['stop', 'discard-disk'] as const) {
      const reasons = (await role.obstacles?.(node, action)) ?? [];
      for (const { reason, waitMs = null, isUnknown } of reasons) {
        obstacles.push({ of: roleName, against: action, reason, waitMs, ...(isUnknown === true && { isUnknown }) });
      }
    }
  }
  return obstacles;
}
