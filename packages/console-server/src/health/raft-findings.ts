// The checks of health.ts that concern the Raft groups, or "logs", such as that of the key-value store: whether they
// accept writes, and whether they lack voters.
//
// They rely on `judgementOf` (services.ts). It returns the `missing` voters of a log, which cannot store an entry now,
// and its `tolerance`, which is how many more may fail. The tolerance is negative if the majority is already lost.
import {
  builtInGroups,
  groupBy,
  listText,
  plural,
  roleOfGroup,
  type GroupJudgement,
  type Weakness,
} from '@grp/core/internal';
import { nodeIn, type ClusterModel, type NodeRow, type RaftGroup, type Reason } from '../cluster/cluster-state.ts';
import { logName } from '../cluster/group-reports.ts';
import { namesOf, networkAdvice, reasonAdvice, startAdvice, type Advice } from './advice.ts';
import { byTime, earliest, is, latest, type Finding, type Traced } from './finding.ts';
import { withUsualKey } from './key-findings.ts';
import { ownViewText } from './own-view.ts';
import { judgementOf, spareText } from './services.ts';

type Rows = readonly NodeRow[];

/** A node that reports that it knows no leader of a log. */
type LeaderlessNode = Reason & { readonly name: string };

/**
 * The condition of a log, which determines whether it accepts writes:
 * - `working`: it has a leader, and no node has been waiting for that leader for long.
 * - `electing`: it has no leader, but it has the majority that it needs, and no node has been waiting for long.
 * - `leaderless`: it has no leader, and cannot be expected to elect one soon.
 * - `full`: it has lost its majority, at least partly to full disks. It may still have a leader, because such servers
 *   keep responding, but that leader cannot commit.
 * - `unreached`: it has a leader, but some nodes have been unable to reach that leader for a while.
 */
type Condition = 'working' | 'electing' | 'leaderless' | 'full' | 'unreached';

function conditionOf(
  { leader }: RaftGroup,
  { missing, tolerance }: GroupJudgement,
  waiting: readonly LeaderlessNode[],
): Condition {
  if (tolerance < 0 && missing.some(({ cause }) => cause === 'full')) return 'full';
  const isBrief = waiting.every((one) => one.isBrief);
  if (leader !== undefined) return isBrief ? 'working' : 'unreached';
  return isBrief && tolerance >= 0 ? 'electing' : 'leaderless';
}

/**
 * Reports the logs that do not accept writes from every node. Losing a majority usually stops several logs, so those
 * with the same problem share a finding.
 */
export function leaderFindings(model: ClusterModel): readonly Traced[] {
  const perLog = model.raft.flatMap((group) => {
    const finding = group.voters.length === 0 ? undefined : leaderFinding(model, group);
    return finding === undefined ? [] : [{ log: logName(group.name), finding }];
  });
  return [...groupBy(perLog, ({ finding: { what, why, todo } }) => `${what} ${why} ${todo}`).values()].map((same) => {
    const [{ finding: first }] = same as [(typeof perLog)[number]];
    const what = `${first.what} ${listText(same.map(({ log }) => log))}`;
    return { ...first, what, since: latest(same.map(({ finding }) => finding.since)) };
  });
}

/** Describes the condition of one log. Its `what` ends in mid-sentence, where `leaderFindings` adds the logs' names. */
function leaderFinding(model: ClusterModel, group: RaftGroup): Traced | undefined {
  const { rows } = model;
  const { leader = '', voters } = group;
  const waiting = rows.flatMap(({ name, notReady }) =>
    notReady.filter((one) => isLeaderless(one, group.name)).map((reason) => ({ name, ...reason })),
  );
  const judgement = judgementOf(model, group.name);
  const { missing, tolerance } = judgement;
  const about = voters.map((id) => nodeIn(group, id));
  const ableCount = voters.filter((id) => !missing.some((one) => one.id === id)).length;
  const able = `${ableCount} of ${plural(voters.length, 'server')}`;
  const outage = (explanation: Pick<Finding, 'why' | 'effect'>): Traced => ({
    level: 'trouble',
    since: outageStart(group, waiting),
    loses: 'service',
    what: 'No writes to',
    ...explanation,
    ...majorityAdvice(rows, group, missing, -tolerance),
    topic: 'outage',
    about,
  });

  const condition = conditionOf(group, judgement, waiting);
  if (condition === 'working') return undefined;
  if (condition === 'electing') return { level: 'notice', what: 'A new leader is being elected for', about };
  if (condition === 'full') return outage({ why: `${able} can store data` });
  if (condition === 'leaderless') {
    // If the asked node may be on the smaller side of a partition, it cannot know how many servers are running.
    const why = ownViewText(model) === undefined ? `${able} running` : `this side reaches ${able}`;
    return outage({ why, effect: 'Reads fail, too, except local ones.' });
  }
  const names = waiting.map(({ name }) => name);
  return {
    level: 'trouble',
    since: earliest(waiting.map(({ since }) => since)),
    what: `${listText(names)} cannot write to`,
    nodes: names,
    why: `${names.length === 1 ? 'it does' : 'they do'} not reach the leader ${leader}`,
    ...networkAdvice(rows, [leader]),
    about: [...names, leader],
  };
}

/**
 * Returns when a log stopped accepting writes, which is when the last of its servers lost its leader. A server that was
 * cut off has lost its leader earlier. A server that has restarted since then has a later time, but is ignored if it
 * knows of fewer committed entries than the others.
 */
function outageStart({ servers }: RaftGroup, waiting: readonly LeaderlessNode[]): number | undefined {
  const commitOf = (name: string): number => servers.find(({ node }) => node === name)?.commit ?? 0;
  const commit = Math.max(...waiting.map(({ name }) => commitOf(name)));
  return latest(waiting.filter(({ name }) => commitOf(name) === commit).map(({ since }) => since));
}

/**
 * Reports that the asked node cannot write yet. Brief reasons of other nodes are mostly ignored, but a node's own page
 * must not say that all is well while its clients are waiting.
 */
export function ownFindings({ rows, raft }: ClusterModel): readonly Finding[] {
  const self = rows.find(({ isSelf }) => isSelf);
  if (self === undefined) return [];
  const { name, roles, notReady, lacksStatus } = self;
  if (lacksStatus === true) {
    return [{ level: 'notice', what: `It is not known whether ${name} can write`, why: 'it is too busy to tell' }];
  }
  const waiting = builtInGroups.flatMap((group) => {
    const role = roleOfGroup(group);
    // The role `node` stands for the process as a whole.
    const reason = notReady.find((one) => one.role === role || (one.code === 'starting' && one.role === 'node'));
    // `leaderFindings` reports a log without a leader, and reasons that are no longer brief are reported elsewhere too.
    const isReported = raft.some((one) => one.name === group && one.voters.length > 0 && one.leader === undefined);
    return roles.includes(role) && reason?.isBrief === true && !isReported ? [{ group, why: reason.words }] : [];
  });
  const what = `${name} cannot write to ${listText(waiting.map(({ group }) => logName(group)))} yet`;
  return waiting.slice(0, 1).map(({ why }) => ({ level: 'notice', what, nodes: [name], why }));
}

/** Whether the reason says that its node knows no leader of this Raft group. */
export function isLeaderless({ role, code }: Reason, group: string): boolean {
  return code === 'no-leader' && role === roleOfGroup(group);
}

/**
 * Reports missing voters that the membership does not list as down: their node was stopped, has a new disk, or runs
 * without their role. Logs without a leader are left to `leaderFindings`.
 */
export function voterFindings(model: ClusterModel): readonly Traced[] {
  const { rows, raft } = model;
  const spare = spareText(model);
  const common = { level: 'trouble', ...(spare && { effect: spare }) } as const;
  const missing = raft
    .filter(({ leader }) => leader !== undefined)
    .flatMap(({ name: group }) => judgementOf(model, group).missing.map((voter) => ({ group, ...voter })));

  // A voter is `replaced` if its node has a new disk, and `absent` if its node runs without the role.
  const replacedOrRoleless = missing.flatMap(({ group, id, node, cause }): readonly Finding[] => {
    const commands = [`grp raft remove ${id} --group ${group}`];
    const [role, vote] = [roleOfGroup(group), `still has a vote in ${logName(group)}`];
    if (cause === 'replaced') {
      const what = `${node} has a new disk, but its old server ${vote}`;
      return [{ ...common, what, todo: 'Remove the old server:', commands }];
    }
    const todo = `Start ${node} with the role ${role} again, start another node with it, or remove the server:`;
    const what = `${node} runs without the role ${role}, but ${vote}`;
    return cause === 'absent' ? [{ ...common, what, todo, commands }] : [];
  });

  // A node that was restarted with a wrong key is still listed as having left, but `keyFindings` reports it.
  const stopped = withUsualKey(rows).filter(
    ({ name, state }) => state === 'left' && missing.some(({ node }) => node === name),
  );
  const stopFindings = byTime(stopped, ({ changedAt }) => changedAt).map(({ since, same }) => {
    const names = namesOf(same);
    const what = `${listText(names)} ${is(names)} stopped`;
    return { ...common, what, since, ...startAdvice(rows, same), topic: 'absence', about: names } as const;
  });
  return [...stopFindings, ...replacedOrRoleless];
}

/**
 * Advises how to get a log to accept writes again. The advice depends on why the voters are missing: a node does not
 * run (`silent`), runs without the role (`absent`), has a full or failing disk (`full`), or is `starting`.
 * @param needed how many of the missing voters must return to form a majority
 */
function majorityAdvice(rows: Rows, group: RaftGroup, missing: readonly Weakness[], needed: number): Advice {
  if (needed <= 0) {
    const { commands = [] } = networkAdvice(
      rows,
      group.voters.map((id) => nodeIn(group, id)),
    );
    return { todo: 'A majority runs, but elects no leader. Check the network between the servers:', commands };
  }
  const withCause = (...causes: readonly Weakness['cause'][]): Rows =>
    rows.filter(({ name }) => missing.some(({ node, cause }) => node === name && causes.includes(cause)));
  const [notRunning, roleless, [fullNode]] = [withCause('silent'), namesOf(withCause('absent')), withCause('full')];
  if (notRunning.length >= needed) return startAdvice(rows, notRunning, needed);
  if (fullNode !== undefined) return reasonAdvice(fullNode, 'disk');
  if (roleless.length > 0) {
    return { todo: `Start ${listText(roleless)} with the role ${roleOfGroup(group.name)} again.` };
  }
  // A recovery can lose writes, so advise it only if the voters that can still return are too few for a majority.
  if (withCause('silent', 'starting').length < needed) {
    return {
      todo: 'Too many servers have lost their data. On a remaining one, see what it has:',
      commands: ['grp raft recover --help'],
    };
  }
  if (notRunning.length > 0) return startAdvice(rows, notRunning);
  return { todo: `Wait until ${listText(namesOf(withCause('starting')))} can serve.` };
}
