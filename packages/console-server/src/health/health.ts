// Works out what is wrong with a cluster, and what an operator should do about it. The console's web page, `grp top`
// and `grp doctor` all show the result (see docs/adr/0017-nodes-judge-the-cluster.md).
//
// The input is a `ClusterModel`, which has one row for each node. It is collected by "the asked node", whose row has
// `isSelf`. `healthOf` runs a list of checks on the model, each of which returns "findings": descriptions of a problem,
// with advice (see finding.ts). `summarize` adds the lists of nodes, services and jobs. All of this is stateless.
//
// Several checks can notice the same problem, so many of them skip the cases that another check reports.
//
// Terms used in this file:
// - A finding's "level" is `trouble` if something has failed, `notice` if it only deserves attention, or `well`.
// - A finding's `about` names the nodes whose absence would explain it, and its `topic` says what kind of problem it
//   is. headlines.ts uses both to merge the findings that have the same cause. `Traced` is a finding with these fields.
// - A "role" is a service that a node runs, such as `kv`. (The `role` of a Raft server is Raft's: leader, follower, …)
// - A "log" is a Raft group, such as that of the key-value store. Its "missing" voters cannot store an entry now, and
//   its `tolerance` is how many more may fail. The tolerance is negative if the majority is already lost.
// - The cluster's "spare" is how many more nodes may fail before some service stops.
// - A row's `state` is the node's status in the asked node's SWIM membership, and `sees` is the node's own member list.
//   `reach` is the outcome of asking the node for its status: `ok`, `skipped` if it was not asked, or why it failed.
// - A "reason" is a node's own statement of why one of its roles is not ready, or a warning. It has a health code (see
//   health/codes.ts in @grp/host).
// - A reason is "brief" while it is recent enough to be normal, as during an election or just after the node's start.
// - A node "is there" (`isThere`) if it is running and is not on the smaller side of a partition.
import { listText, plural, groupBy, builtInGroups, roleOfGroup, shellWord, type Weakness } from '@grp/core/internal';
import type { NotReadyCode, warningCodes } from '@grp/host/api';
import {
  addAdvice,
  completeCommand,
  diskAdvice,
  localClusterCommand,
  namesOf,
  networkAdvice,
  reasonAdvice,
  restartAdvice,
  startAdvice,
  type Advice,
} from './advice.ts';
import { parseBlockedGroup, safeReason, withoutGroupAdvice } from '../cluster/blocked-group.ts';
import {
  hasEnded,
  nodeIn,
  isRunning,
  isThere,
  localState,
  respondingIn,
  shownState,
  stateSince,
  type ClusterModel,
  type NodeRow,
  type RaftGroup,
  type Reason,
} from '../cluster/cluster-state.ts';
import { fileFindings } from './file-health.ts';
import { byTime, earliest, is, latest, plainFinding, type Finding, type Headline, type Traced } from './finding.ts';
import { logName } from '../cluster/group-reports.ts';
import { headlinesOf } from './headlines.ts';
import { leaderPortFindings } from './leader-ports.ts';
import { memberFindings } from './member-findings.ts';
import { ownViewText } from './own-view.ts';
import { laggardsIn, progressFindings } from './progress.ts';
import { judgementOf, servicesOf, spareOf, spareText, unreplicatedServices, type Service } from './services.ts';
import { splitFindings } from './split-groups.ts';
import { stuckMemberFindings } from './stuck-members.ts';
import { durationText } from '../duration-text.ts';

type Rows = readonly NodeRow[];

/** A node as the console lists it. Times are in wall-clock milliseconds. */
export interface NodeSummary
  extends
    Pick<
      NodeRow,
      'name' | 'isSelf' | 'address' | 'addresses' | 'http' | 'reach' | 'reason' | 'roles' | 'version' | 'startedAt'
    >,
    Pick<NodeRow, 's3' | 'rttMs' | 'disk' | 'memoryBytes' | 'cores' | 'faults' | 'isRecorded'> {
  /** The state from the point of view of the node that was asked. Nodes on the other side of a partition are `down`. */
  readonly state: ReturnType<typeof localState>;
  /**
   * The state that the console shows. It is the same from both sides of a partition: the nodes on the smaller side are
   * `cut`.
   */
  readonly shownState: ReturnType<typeof shownState>;
  /**
   * The node's process has certainly ended, because its host refuses connections. Otherwise, a node that is `down` may
   * only be cut off.
   */
  readonly hasEnded?: boolean;
  /** When the node entered its current state, for example when it went down or stopped responding. */
  readonly since: number | undefined;
  /** The reasons why the node is not ready, followed by its warnings. */
  readonly problems: readonly Reason[];
  /** The Raft groups that the node leads, by their display names, such as "the key-value store". */
  readonly leads: readonly string[];
  /** The command that prints the node's log, if the node belongs to a cluster of `grp cluster up`. */
  readonly logCommand?: string | undefined;
}

/** The state of a cluster at one time. */
export interface ClusterSummary {
  readonly findings: readonly Finding[];
  /**
   * The findings as they are shown to people, with those that result from unreachable nodes merged into one. Older
   * releases do not report it.
   */
  readonly headlines: readonly Headline[];
  /** Nodes with problems come first. */
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly Service[];
  readonly jobs: ClusterModel['jobs'];
}

/** Returns what the console shows first: the problems of a cluster, and its nodes, services and jobs. */
export function summarize(model: ClusterModel): ClusterSummary {
  // Jobs are kept in the key-value store, so none can start while the store has no leader.
  const isBlocked = model.raft.some(({ name, leader }) => name === 'kv' && leader === undefined);
  const traced = healthOf(model);
  return {
    findings: traced.map(plainFinding),
    headlines: headlinesOf(traced, withUsualKey(model.rows), model),
    nodes: problemsFirst(model.rows).map((row) => summaryOf(row, model.rows)),
    services: [...servicesOf(model), ...unreplicatedServices(model)],
    jobs: model.jobs.map((job) => (isBlocked ? { ...job, isBlocked } : job)),
  };
}

/** The fields of a row that only the checks need. They are left out of a `NodeSummary`. */
const internalFields: ReadonlySet<string> = new Set<keyof NodeRow>([
  'sees',
  'seenSince',
  'group',
  'raft',
  'clock',
  'key',
  'lacksStatus',
  'ageMs',
  'notReady',
  'warnings',
  'diskFails',
  'summaries',
  'isNew',
  'earlier',
  'replication',
  'isAcross',
  'isCutOff',
]);

function summaryOf(row: NodeRow, rows: Rows): NodeSummary {
  const { raft, notReady, warnings } = row;
  const shown = Object.entries(row).filter(([field]) => !internalFields.has(field));
  return {
    ...(Object.fromEntries(shown) as Omit<NodeSummary, 'state' | 'since' | 'problems' | 'leads'>),
    state: localState(row),
    shownState: shownState(row),
    hasEnded: hasEnded(row),
    since: stateSince(row),
    problems: [...notReady, ...warnings].map((one) => ({ ...one, words: withoutGroupAdvice(one.words) })),
    leads: raft.filter(({ role }) => role === 'leader').map(({ group }) => logName(group)),
    logCommand: localClusterCommand(rows, `logs ${shellWord(row.name)}`),
  };
}

/** Returns the problems of a cluster, the worst first. For a healthy cluster, returns one finding that says so. */
export function healthOf(model: ClusterModel): readonly Traced[] {
  const { rows } = model;
  if (rows.length === 0) return [{ level: 'notice', what: 'Waiting for the first response' }];
  const withOtherKey = nodesWithOtherKey(rows);
  const usualKeyRows = withUsualKey(rows);

  // The checks are listed by urgency. The sort below is stable, so it keeps this order within each level.
  const findings: readonly Traced[] = [
    ...leaderFindings(model),
    ...leaderPortFindings(model),
    ...stuckMemberFindings(model),
    ...ownFindings(model),
    ...keyFindings(withOtherKey, usualKeyRows, model),
    ...memberFindings(usualKeyRows, model),
    ...reasonFindings(usualKeyRows, model),
    ...progressFindings(model),
    ...voterFindings(model),
    ...splitFindings(rows),
    ...deliveryFindings(rows),
    ...fileFindings(model),
    ...startFindings(usualKeyRows),
    ...retirementFindings(rows),
    ...insecureFindings(rows),
    ...warningFindings(rows),
    ...clockFindings(rows),
    ...jobFindings(model),
    ...versionFindings(rows),
    ...faultAndTokenFindings(rows),
  ];

  // Each finding with the level `trouble` says in `loses` what the cluster as a whole has lost. That is `service` if
  // any check has set the field, or if some role works on no node. Otherwise it is only `redundancy`.
  const isServed = findings.every(({ loses }) => loses === undefined) && servesAllRoles(model);
  if (findings.length > 0) {
    return findings
      .toSorted((a, b) => Number(b.level === 'trouble') - Number(a.level === 'trouble'))
      .map((one) => ({
        ...one,
        ...(one.level === 'trouble' && { loses: isServed ? ('redundancy' as const) : ('service' as const) }),
        ...(one.commands && { commands: one.commands.map((text) => completeCommand(text, model)) }),
      }));
  }

  // No check has found a problem.
  const spare = spareOf(model);
  const count = rows.filter(isThere).length;
  const unasked = rows.filter((row) => isThere(row) && row.reach === 'skipped').length;
  return [
    {
      level: 'well',
      what: wellText(count, unasked),
      ...(spare !== undefined && {
        effect: spare === 0 ? noSpareText(count) : `The cluster tolerates ${plural(spare, 'failure')}.`,
      }),
    },
  ];
}

/** Whether each role of the cluster works on at least one node. */
function servesAllRoles(model: ClusterModel): boolean {
  const rows = model.rows.filter(({ state }) => state !== 'left');
  // Laggards are the Raft servers and multicast members that are falling behind their leader.
  const laggards = laggardsIn(model);
  const serves = (row: NodeRow, role: string): boolean =>
    isThere(row) &&
    row.roles.includes(role) &&
    !row.notReady.some((one) => one.role === role && !one.isBrief) &&
    !laggards.some((one) => one.row === row && one.role === role);
  // The roles of a node that is down are inferred from the ports that it announced. Every replicated role announces the
  // port of raft, so `raft` can appear as a role even though no node has it.
  const hasLog = model.raft.length > 0;
  return [...new Set(rows.flatMap(({ roles }) => roles))].every(
    (role) => (role === 'raft' && hasLog) || rows.some((row) => serves(row, role)),
  );
}

function wellText(count: number, unasked: number): string {
  if (unasked > 0) return `Only ${count - unasked} of ${count} nodes are asked, and they report no problem`;
  return count === 1 ? 'The node works' : `All ${count} nodes work`;
}

/** Says that a healthy cluster of `count` nodes has no spare. */
const noSpareText = (count: number): string =>
  count === 1 ? 'No other can replace it.' : 'The cluster tolerates 0 failures.';

/**
 * The states that the console shows, the most urgent first. A `cut` node is on the smaller side of a partition. A
 * `silent` node does not respond, although SWIM still lists it as alive.
 */
const urgency = ['down', 'cut', 'silent', 'unready', 'suspect', 'unknown', 'alive', 'left'] as const;

/**
 * Sorts the rows by the urgency of their state. Among the nodes that are alive, those with warnings or injected faults
 * come first. Equally urgent rows keep their order.
 */
export function problemsFirst(rows: Rows): Rows {
  const rank = (row: NodeRow): number => {
    const state = shownState(row);
    const isImpaired = [...row.faults, ...row.warnings].length > 0;
    return urgency.indexOf(state) - (state === 'alive' && isImpaired ? 0.5 : 0);
  };
  return rows.toSorted((a, b) => rank(a) - rank(b));
}

/**
 * Reports at most one of these problems for each log:
 * - An election is in progress, which is only a notice.
 * - Nobody can write, because there is no leader or too few voters can store entries.
 * - There is a leader, but some nodes cannot reach it.
 */
function leaderFindings(model: ClusterModel): readonly Traced[] {
  const { rows, raft } = model;
  const perLog = raft.flatMap((group): readonly (Traced & { readonly log: string })[] => {
    const { name, leader, voters } = group;
    // The nodes that report that they know no leader of this log.
    const waiting = rows.flatMap((row) =>
      row.notReady.filter((one) => isLeaderless(one, name)).map((reason) => ({ name: row.name, ...reason })),
    );
    const { missing, tolerance } = judgementOf(model, name);
    // An election is harmless if no node has waited for long, and it is either over or has the majority that it needs.
    const isBrief = waiting.every((one) => one.isBrief) && (leader !== undefined || tolerance >= 0);
    // Servers with a full disk still respond to the leader, so it stays in office even though it cannot commit.
    const isStuck = tolerance < 0 && missing.some(({ cause }) => cause === 'full');
    if (voters.length === 0 || (leader !== undefined && isBrief && !isStuck)) return [];

    const [log, since] = [logName(name), earliest(waiting.map((one) => one.since))];
    const about = voters.map((id) => nodeIn(group, id));
    if (isBrief && !isStuck) return [{ log, level: 'notice', what: 'A new leader is being elected for', about }];

    const common = { log, level: 'trouble', since } as const;
    if (leader === undefined || isStuck) {
      // Nobody can write. `ownViewText` is defined if the asked node may be on the smaller side of a partition, in
      // which case it cannot know how many servers are running.
      const ableCount = voters.filter((id) => !missing.some((one) => one.id === id)).length;
      const count = `${ableCount} of ${plural(voters.length, 'server')}`;
      const running = ownViewText(model) === undefined ? `${count} running` : `this side reaches ${count}`;
      const why = isStuck ? `${count} can store data` : running;
      const effect = !isStuck && { effect: 'Reads fail, too, except local ones.' };
      const advice = majorityAdvice(rows, group, missing, -tolerance);
      const outage = { loses: 'service', what: 'No writes to', since: outageStart(group, waiting), why } as const;
      return [{ ...common, ...outage, ...effect, ...advice, topic: 'outage', about }];
    }

    // The log works, but not for the nodes that are waiting.
    const names = waiting.map((one) => one.name);
    const why = `${names.length === 1 ? 'it does' : 'they do'} not reach the leader ${leader}`;
    const what = `${listText(names)} cannot write to`;
    return [{ ...common, what, nodes: names, why, ...networkAdvice(rows, [leader]), about: [...names, leader] }];
  });

  // Losing a majority usually stops several logs, so merge the findings that differ only in their log. Each `what`
  // above ends in mid-sentence, and gets the names of its logs here.
  return [...groupBy(perLog, ({ what, why, todo }) => `${what} ${why} ${todo}`).values()].map((same) => {
    const [{ log: _, ...first }] = same as [(typeof perLog)[number]];
    const what = `${first.what} ${listText(same.map(({ log }) => log))}`;
    return { ...first, what, since: latest(same.map(({ since }) => since)) };
  });
}

/**
 * Returns when a log stopped accepting writes, which is when the last of its servers lost its leader. A server that was
 * cut off has lost its leader earlier. A server that has restarted since then has a later time, but is ignored if it
 * knows of fewer committed entries than the others.
 */
function outageStart(
  { servers }: RaftGroup,
  waiting: readonly (Reason & { readonly name: string })[],
): number | undefined {
  const commitOf = (name: string): number => servers.find(({ node }) => node === name)?.commit ?? 0;
  const commit = Math.max(...waiting.map(({ name }) => commitOf(name)));
  return latest(waiting.filter(({ name }) => commitOf(name) === commit).map(({ since }) => since));
}

/** Reports other nodes that have just started and are not ready yet. That is normal, but their clients have to wait. */
function startFindings(rows: Rows): readonly Finding[] {
  const starting = rows.filter(
    (row) => isRunning(row) && !row.isSelf && row.isNew && row.notReady.some((one) => one.isBrief),
  );
  const names = namesOf(starting);
  return names.length === 0
    ? []
    : [{ level: 'notice', what: `${listText(names)} ${is(names)} starting`, nodes: names }];
}

/**
 * Reports that the asked node cannot write yet. Brief reasons of other nodes are mostly ignored, but a node's own page
 * must not say that all is well while its clients are waiting.
 */
function ownFindings({ rows, raft }: ClusterModel): readonly Finding[] {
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

function isLeaderless({ role, code }: Reason, group: string): boolean {
  return code === 'no-leader' && role === roleOfGroup(group);
}

/**
 * Reports missing voters that the membership does not list as down: their node was stopped, has a new disk, or runs
 * without their role. Logs without a leader are left to `leaderFindings`.
 */
function voterFindings(model: ClusterModel): readonly Traced[] {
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

/** How to report a reason. `effect` completes the sentence "n1 is …", and `todo` precedes the general advice. */
type Rule = readonly [level: 'notice' | 'trouble', effect: (role: string) => string, todo?: string];

const ofRole = (role: string): string => (role === 'node' ? '' : ` (${role})`);
const waits: Rule = ['notice', (role) => `not ready yet${ofRole(role)}`];
const unready: Rule = ['trouble', (role) => `not ready${ofRole(role)}`];

/** How to report each reason for not being ready. The level is `notice` if the problem usually passes by itself. */
export const reasonRules: Readonly<Record<NotReadyCode, Rule>> = {
  starting: waits,
  stopping: ['notice', () => 'about to end'],
  disk: ['trouble', () => 'unable to store data'],
  'no-seed': ['trouble', () => 'outside the cluster', 'The key file and the label must be those of the others.'],
  unreached: ['trouble', () => 'cut off from the others', 'Open its ports in the firewall, or set --advertise.'],
  group: ['trouble', () => 'unable to send to the multicast group'],
  lagging: [
    'trouble',
    () => 'behind in the multicast group',
    'Check the network to the leader, also for long datagrams.',
  ],
  unfounded: unready,
  'not-added': unready,
  removed: unready,
  superseded: unready,
  'other-group': unready,
  differs: ['trouble', (role) => `different from the other replicas${ofRole(role)}`],
  'no-leader': ['trouble', (role) => `without a leader${ofRole(role)}`],
  recovering: waits,
  behind: waits,
  'no-store': ['trouble', () => 'unable to store files'],
};

/** Returns how to report a node's reason. An unknown code, such as one from a newer release, gets a general rule. */
function ruleOf({ name, sees }: NodeRow, code: string): Rule {
  // Other nodes can join this node before any of its own seeds responds. It is then part of a cluster, so the usual
  // advice to check its key would be wrong.
  const seesOthers = [...sees].some(([other, state]) => other !== name && state === 'alive');
  if (code === 'no-seed' && seesOthers) return waits;
  return Object.hasOwn(reasonRules, code) ? reasonRules[code as NotReadyCode] : unready;
}

/**
 * Reports the reasons why running nodes are not ready, as in their `/readyz`, except for brief ones. Nodes that have
 * had the same reason since about the same time share a finding.
 */
function reasonFindings(rows: Rows, model: ClusterModel): readonly Traced[] {
  const { raft, rows: all } = model;
  const reasons = rows.filter(isRunning).flatMap((row) =>
    row.notReady
      // `leaderFindings` reports a missing leader for every log whose status is known.
      .filter((one) => !one.isBrief && !raft.some((group) => isLeaderless(one, group.name)))
      .map((reason) => ({ row, ...reason })),
  );
  const alike = [...groupBy(reasons, ({ role, code, words }) => `${role} ${code} ${words}`).values()];
  const simultaneous = alike.flatMap((some) => byTime(some, ({ since }) => since));
  return simultaneous.map(({ since, same }) => {
    const [{ row, role, code, words, command }] = same;
    const [level, effect, todo] = ruleOf(row, code);
    const names = same.map((one) => one.row.name);
    // If the node suggests a command, its reason ends with that command. Move it from there into the advice.
    // `safeReason` removes any advice to declare a member dead while a supposedly lost member still responds.
    const why = command === undefined ? safeReason(words, respondingIn(all)) : words.replace(`: ${command}`, '');
    const what = `${listText(names)} ${is(names)} ${effect(role)}`;
    const commandAdvice = code === 'not-added' ? addAdvice(command ?? '', all) : { commands: [command ?? ''] };
    const advice = command === undefined ? reasonAdvice(row, code, todo) : commandAdvice;
    const spare = code === 'disk' ? spareText(model) : undefined;
    // A multicast group that lacks a majority is explained by the members that it has lost. A network problem is
    // explained by the reporting nodes themselves, if they turn out to be cut off.
    const about = [...(parseBlockedGroup(words)?.lost ?? []), ...(networkCodes.includes(code) ? names : [])];
    return { level, what, nodes: names, since, why, ...(spare && { effect: spare }), ...advice, about };
  });
}

/** The codes that a node reports when it is cut off from the others. */
const networkCodes: readonly string[] = ['group', 'lagging', 'no-leader', 'behind'];

/**
 * Leaves out the nodes that are excluded from the cluster by a wrong key, because `keyFindings` explains their state.
 */
function withUsualKey(rows: Rows): Rows {
  const withOtherKey = nodesWithOtherKey(rows);
  return rows.filter((row) => !withOtherKey.includes(row));
}

/** Returns the nodes whose cluster key differs from the most common one, so that the others refuse their messages. */
function nodesWithOtherKey(rows: Rows): Rows {
  const keyed = rows.filter(({ key }) => key !== undefined);
  const counts = [...groupBy(keyed, ({ key }) => key)].toSorted(([, a], [, b]) => b.length - a.length);
  const usual = counts[0]?.[0];
  // During a key rotation, nodes use different keys but accept both. So a difference is reported only if some node is
  // also down or cannot join.
  const isApart = rows.some((row) => row.state === 'down' || row.notReady.some(({ code }) => code === 'no-seed'));
  if (!isApart) return [];
  // Even then, a node's key is evidently accepted if the node is in one membership with nodes that have the usual key.
  const isUsualKeyJoined = keyed.some((row) => row.key === usual && isJoined(row));
  return keyed.filter((row) => row.key !== usual && !(isUsualKeyJoined && isJoined(row)));
}

/** Whether a node is a live member in the asked node's membership, and nothing suggests that this is out of date. */
function isJoined({ address, state, key, notReady }: NodeRow): boolean {
  const isListed = address !== '' && (state === 'alive' || state === 'suspect');
  return isListed && key !== 'other' && !notReady.some(({ code }) => code === 'no-seed');
}

/**
 * Reports the nodes that have a wrong cluster key, which is the shared secret that encrypts the traffic between nodes.
 * `others` are the remaining nodes. A row's `key` is a fingerprint, `none` if the node has no key, or `other` if
 * it has refused the asked node's key.
 */
function keyFindings(withOtherKey: Rows, others: Rows, model: ClusterModel): readonly Finding[] {
  if (withOtherKey.length === 0) return [];
  const names = namesOf(withOtherKey);
  const verb = names.length === 1 ? 'has' : 'have';
  const what = `${listText(names)} ${verb} ${withOtherKey.every(({ key }) => key === 'none') ? 'no' : 'another'} cluster key`;
  const source = others.find(isThere)?.name ?? 'another node';
  const advice = restartAdvice(model.rows, withOtherKey, `Copy the key file of ${source} to ${listText(names)}`);
  const since = earliest(withOtherKey.map(({ startedAt, changedAt }) => startedAt ?? changedAt));
  const effect = [`The others refuse ${names.length === 1 ? 'its' : 'their'} messages.`, spareText(model)]
    .filter(Boolean)
    .join(' ');
  return [{ level: 'trouble', what, nodes: names, since, effect, ...advice }];
}

/**
 * Reports a violation of total order. Members of a multicast group that have delivered the same number of messages must
 * have the same hash of those messages.
 */
function deliveryFindings(rows: Rows): readonly Finding[] {
  const joined = rows.flatMap(({ group }) => (group?.status === 'joined' ? [group] : []));
  // Each multicast group has its own sequence numbers, so compare members only within a group. Without a quorum, so has
  // each side of a partition, and the sides differ in their members.
  const keyOf = ({ group, founding, quorum, members, sequence }: (typeof joined)[number]): string =>
    JSON.stringify([group, founding, quorum === 'none' ? members : [], sequence]);
  return [...groupBy(joined, keyOf).values()]
    .filter((parts) => new Set(parts.map(({ orderHash }) => orderHash)).size > 1)
    .map(([first]) => ({
      level: 'trouble',
      loses: 'service',
      what: `Members of the multicast group have different messages up to number ${first?.sequence}`,
      todo: 'This is a bug in grp. Keep the logs and report it:',
      commands: ['grp gms view --json'],
    }));
}

/** The reason in the warning `retiring` once the node has handed everything over (see retirement.ts in @grp/host). */
const retiredReason = 'it has retired';

/**
 * Reports nodes that are retiring, which means handing over their votes and data before they are removed, or that have
 * retired. A retirement lasts until it is cancelled or the node restarts, so the operator may not know about one that
 * somebody else began long ago.
 */
function retirementFindings(rows: Rows): readonly Finding[] {
  return rows.filter(isRunning).flatMap(({ name, warnings }) =>
    warnings
      .filter(({ code }) => code === 'retiring')
      .map(({ words: why, since }): Finding => {
        const todo = why === retiredReason ? `Stop ${name}. To keep it` : `To keep ${name}`;
        const advice = { todo: `${todo} after all, run there:`, commands: ['grp node retire --cancel'] };
        return { level: 'notice', what: `${name} is to be removed`, since, why, ...advice };
      }),
  );
}

/** Reports all nodes that run with `--insecure` in one finding, because a whole cluster usually has the flag. */
function insecureFindings(rows: Rows): readonly Finding[] {
  const names = rows
    .filter((row) => isRunning(row) && row.warnings.some(({ code }) => code === 'insecure'))
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    {
      level: 'notice',
      what: `${listText(names)} ${names.length === 1 ? 'is' : 'are'} insecure`,
      effect: 'With --insecure or GRP_INSECURE, other hosts may be able to read or change everything.',
      todo: 'Restart the nodes with --key-file, and without that flag or variable. If the cluster has no key yet, create one:',
      commands: ['grp keygen cluster.key'],
    },
  ];
}

/** The warning codes that have a check of their own. */
const checkedElsewhere = ['retiring', 'leader-port', 'insecure'] as const;

/**
 * The wording and advice for each other warning code, and the advice for
 * `disk-low` comes from `diskAdvice`.
 */
const warningRules: Readonly<
  Record<
    Exclude<(typeof warningCodes)[number], (typeof checkedElsewhere)[number]>,
    readonly [what: (name: string) => string, todo: string, command: string]
  >
> = {
  slow: [(name) => `The host of ${name} is too slow`, 'find what uses the CPU:', 'top -b -n 1 | head -20'],
  'slow-peer': [(name) => `${name} reports a slow node`, 'check network, disk and CPU of the slow node:', 'grp doctor'],
  'disk-low': [(name) => `The disk of ${name} is almost full`, '', ''],
  'disk-slow': [(name) => `The disk of ${name} is slow`, 'find what uses the disk:', 'iostat -x 5 2'],
  damage: [(name) => `${name} has corrupt files`, 'check the disk for errors:', 'sudo dmesg | grep -i "i/o error"'],
  replicas: [(name) => `${name} has found replicas that differ`, 'compare them:', 'grp raft verify'],
  'other-group': [
    (name) => `${name} has met another Raft group`,
    'follow this advice, and check the result:',
    'grp top',
  ],
  unfounded: [(name) => `A new role of ${name} does not work yet`, 'see which nodes have the role:', 'grp top'],
  'open-clients': [
    (name) => `${name} accepts clients from all networks`,
    'restart it with this flag, and check the result:',
    'grp doctor',
  ],
  certificate: [
    (name) => `${name} needs a new certificate`,
    'replace the files of --tls-cert and --tls-key, and let the node read them:',
    'sudo systemctl reload grp',
  ],
};

/**
 * Returns the rule for a code that ends in `-limit`, which warns that some capacity is almost used up. The advice
 * refers to the remedy that the node gives in its reason.
 */
function limitRule(code: string): (typeof warningRules)['slow'] | undefined {
  const limit = /^(.+)-limit$/.exec(code)?.[1];
  if (limit === undefined) return undefined;
  const what = (name: string): string => `${name} is running out of room for ${limit}`;
  return [what, 'take this way out before requests fail, and check the result:', 'grp doctor'];
}

/** Reports the warnings of running nodes, except for brief ones and those that have their own checks. */
function warningFindings(rows: Rows): readonly Finding[] {
  return rows.filter(isRunning).flatMap(({ name, warnings, disk }) =>
    warnings
      .filter(({ isBrief, code }) => !isBrief && !checkedElsewhere.some((one) => one === code))
      .map(({ code, words: why, since }): Finding => {
        const rule = Object.entries(warningRules).find(([known]) => known === code)?.[1] ?? limitRule(code);
        const [what, todo, command] = rule ?? [
          (one: string) => `${one} has a problem`,
          'check the host:',
          'grp doctor',
        ];
        const advice = code === 'disk-low' ? diskAdvice(name, disk?.folder) : undefined;
        return {
          level: 'notice',
          what: what(name),
          since,
          why,
          todo: `On ${name}, ${todo}`,
          commands: [command],
          ...advice,
        };
      }),
  );
}

/** The smallest difference between clocks that is reported. A smaller one may only be the latency of a response. */
const clockSkewMinMs = 5_000;

/**
 * Reports the nodes whose clocks differ from the median of all clocks. `setAt` is when a node's clock last jumped, or
 * else when the node started.
 */
function clockFindings(rows: Rows): readonly Finding[] {
  const clocks = rows.flatMap(({ name, clock }) => (clock === undefined ? [] : [{ name, ...clock }]));
  const sorted = clocks.map(({ aheadMs }) => aheadMs).toSorted((a, b) => a - b);
  const median = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  return clocks
    .filter(({ aheadMs }) => Math.abs(aheadMs - median) >= clockSkewMinMs)
    .map(({ name, aheadMs, setAt }) => {
      const [difference, side] = [Math.abs(aheadMs - median), aheadMs > median ? 'ahead of' : 'behind'];
      return {
        level: 'notice',
        what: `The clock of ${name} is ${durationText(difference)} ${side} the others`,
        since: setAt,
        effect: 'Jobs, logins and certificates depend on the clock.',
        todo: `On ${name}, synchronize it:`,
        commands: ['sudo timedatectl set-ntp true'],
      };
    });
}

/** Reports the scheduled jobs that fail. A job has a `problem` if the cause is something other than a failed run. */
function jobFindings({ jobs }: ClusterModel): readonly Finding[] {
  return jobs.flatMap(({ name, failingSince: since, result, error, last, problem }): readonly Finding[] => {
    if (problem !== undefined) {
      return [
        {
          level: 'notice',
          what: `The job ${name} does not run`,
          since,
          why: problem,
          todo: 'See all jobs:',
          commands: ['grp job ls'],
        },
      ];
    }
    const why = `${error === '' ? result : error} on ${last?.host ?? '?'}`;
    const advice = { todo: 'See its output:', commands: [`grp job runs ${name}`] };
    return since === undefined ? [] : [{ level: 'notice', what: `The job ${name} fails`, since, why, ...advice }];
  });
}

/** The oldest release whose nodes work beside those of this one. */
const oldestCompatible = '0.9.0';

/** Whether a node that reports this version is too old to work beside nodes of this release. */
export function isTooOld(version: string): boolean {
  return byNumber(version, oldestCompatible) < 0;
}

/**
 * Reports the nodes that run an older release than the newest in the cluster, with one finding for each release. That is
 * normal during an upgrade, unless their release is too old to work beside this one.
 */
function versionFindings(rows: Rows): readonly Finding[] {
  const known = rows.filter(({ version, reach }) => version !== '' && reach === 'ok');
  const newest = known
    .map(({ version }) => version)
    .toSorted(byNumber)
    .at(-1);
  return [...groupBy(known, ({ version }) => version)]
    .filter(([version]) => version !== newest)
    .map(([version, old]) => {
      const names = namesOf(old);
      return {
        level: isTooOld(version) ? 'trouble' : 'notice',
        what: `${listText(names)} ${names.length === 1 ? 'runs' : 'run'} the old version ${version}`,
        since: earliest(old.map(({ startedAt }) => startedAt)),
        why: `others run ${newest}${isTooOld(version) ? `, and only ${oldestCompatible} or later works beside this release` : ''}`,
        ...restartAdvice(rows, old, `Install ${newest} on ${listText(names)}`),
      };
    });
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare;

/** Reports network faults that were injected with `grp node faults`, and nodes that reject the asked node's token. */
function faultAndTokenFindings(rows: Rows): readonly Traced[] {
  const faulty = rows.filter(({ faults }) => faults.length > 0);
  const denied = namesOf(rows.filter(({ reach }) => reach === 'denied'));
  const findings: Traced[] = faulty.map(({ name, faults, http }) => ({
    level: 'notice',
    what: `Somebody causes network faults on ${name} on purpose`,
    why: faults.join(', '),
    // Faults are texts such as "loss 10 %" or "2 blocked". The topic `blocks` means that all of them are cut links.
    ...(faults.every((fault) => fault.endsWith(' blocked')) && { topic: 'blocks' }),
    todo: http === undefined ? `On ${name}, end them:` : 'End them:',
    commands: [`grp node faults --clear${http === undefined ? '' : ` --node ${http.replace(/^http:\/\//, '')}`}`],
  }));
  if (denied.length > 0) {
    const what = `${listText(denied)} ${denied.length === 1 ? 'has' : 'have'} another token for HTTP`;
    findings.push({ level: 'notice', what, todo: 'Start all nodes with the same --token-file.' });
  }
  return findings;
}
