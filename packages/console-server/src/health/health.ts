import { listText, plural } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import { builtInGroups, roleOfGroup, type Weakness } from '@grp/core/judgement';
import type { NotReadyCode, warningCodes } from '@grp/host/api';
import {
  addAdvice,
  completed,
  diskAdvice,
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
import { byTime, earliest, is, plainFinding, type Finding, type Headline, type Traced } from './finding.ts';
import { logName } from '../cluster/group-reports.ts';
import { headlinesOf } from './headlines.ts';
import { leaderPortFindings } from './leader-ports.ts';
import { memberFindings } from './member-findings.ts';
import { ownViewText } from '../own-view.ts';
import { laggardsIn, progressFindings } from './progress.ts';
import { judgementOf, servicesOf, spareOf, spareText, unreplicatedServices, type Service } from './services.ts';
import { stuckMemberFindings } from './stuck-members.ts';

type Rows = readonly NodeRow[];

/** A node on the page. Times are in wall-clock ms. */
export interface NodeSummary
  extends
    Pick<
      NodeRow,
      'name' | 'isSelf' | 'address' | 'addresses' | 'http' | 'reach' | 'reason' | 'roles' | 'version' | 'startedAt'
    >,
    Pick<NodeRow, 's3' | 'rttMs' | 'disk' | 'memoryBytes' | 'cores' | 'faults' | 'isRecorded'> {
  /** As the node that was asked sees it: the nodes behind a partition are `down`. */
  readonly state: ReturnType<typeof localState>;
  /** As the console shows it: the smaller side of a partition is `cut`. Older releases do not report it. */
  readonly shownState?: ReturnType<typeof shownState>;
  /** Its host refuses connections. Other nodes that are `down` may be cut off. Older releases do not report it. */
  readonly hasEnded?: boolean;
  /** Since when it is down or silent. */
  readonly since: number | undefined;
  /** Why it is not ready, and its other problems. */
  readonly problems: readonly Reason[];
  /** The logs that it leads. */
  readonly leads: readonly string[];
}

/** The state of a cluster at one time. */
export interface ClusterSummary {
  readonly findings: readonly Finding[];
  /** The findings for people: those about unreachable nodes are one. Older releases do not report it. */
  readonly headlines?: readonly Headline[];
  /** Nodes with problems come first. */
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly Service[];
  readonly jobs: ClusterModel['jobs'];
}

/** What the console shows first: the problems of a cluster, its nodes and services. */
export function summarize(model: ClusterModel): ClusterSummary {
  const isBlocked = model.raft.some(({ name, leader }) => name === 'kv' && leader === undefined);
  const found = healthOf(model);
  return {
    findings: found.map(plainFinding),
    headlines: headlinesOf(found, withUsualKey(model.rows), model),
    nodes: problemsFirst(model.rows).map(summaryOf),
    services: [...servicesOf(model), ...unreplicatedServices(model)],
    jobs: model.jobs.map((job) => (isBlocked ? { ...job, isBlocked } : job)),
  };
}

/** Fields of a row that only the findings need. */
const unshown: ReadonlySet<string> = new Set<keyof NodeRow>([
  'sees',
  'group',
  'raft',
  'clock',
  'key',
  'isMute',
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

function summaryOf(row: NodeRow): NodeSummary {
  const { raft, notReady, warnings } = row;
  const shown = Object.entries(row).filter(([field]) => !unshown.has(field));
  return {
    ...(Object.fromEntries(shown) as Omit<NodeSummary, 'state' | 'since' | 'problems' | 'leads'>),
    state: localState(row),
    shownState: shownState(row),
    hasEnded: hasEnded(row),
    since: stateSince(row),
    problems: [...notReady, ...warnings].map((one) => ({ ...one, words: withoutGroupAdvice(one.words) })),
    leads: raft.filter(({ role }) => role === 'leader').map(({ group }) => logName(group)),
  };
}

/** The problems of a cluster, the worst first. A healthy cluster has one finding, which says so. */
export function healthOf(model: ClusterModel): readonly Traced[] {
  const { rows } = model;
  if (rows.length === 0) return [{ level: 'notice', what: 'Waiting for the first response' }];
  const withOtherKey = nodesWithOtherKey(rows);
  const others = withUsualKey(rows);
  const found: readonly Traced[] = [
    ...leaderFindings(model),
    ...leaderPortFindings(model),
    ...stuckMemberFindings(model),
    ...ownFindings(model),
    ...keyFindings(withOtherKey, others, model),
    ...memberFindings(others, model),
    ...reasonFindings(others, model),
    ...progressFindings(model),
    ...voterFindings(model),
    ...deliveryFindings(rows),
    ...fileFindings(model),
    ...startFindings(others),
    ...retirementFindings(rows),
    ...warningFindings(rows),
    ...clockFindings(rows),
    ...jobFindings(model),
    ...versionFindings(rows),
    ...smallFindings(rows),
  ];
  const isServed = found.every(({ loses }) => loses === undefined) && servesAllRoles(model);
  // The groups above are in the order of their urgency.
  if (found.length > 0) {
    return found
      .toSorted((a, b) => Number(b.level === 'trouble') - Number(a.level === 'trouble'))
      .map((one) => ({
        ...one,
        ...(one.level === 'trouble' && { loses: isServed ? ('redundancy' as const) : ('service' as const) }),
        ...(one.commands && { commands: one.commands.map((text) => completed(text, model)) }),
      }));
  }
  const spare = spareOf(model);
  const count = rows.filter(isThere).length;
  const unasked = rows.filter((row) => isThere(row) && row.reach === 'skipped').length;
  return [
    {
      level: 'well',
      what: wellText(count, unasked),
      ...(spare !== undefined && {
        effect: spare === 0 ? aloneText(count) : `The cluster tolerates ${plural(spare, 'failure')}.`,
      }),
    },
  ];
}

/** Whether each role of the cluster works on some node. */
function servesAllRoles(model: ClusterModel): boolean {
  const rows = model.rows.filter(({ state }) => state !== 'left');
  const laggards = laggardsIn(model);
  const serves = (row: NodeRow, role: string): boolean =>
    isThere(row) &&
    row.roles.includes(role) &&
    !row.notReady.some((one) => one.role === role && !one.isBrief) &&
    !laggards.some((one) => one.row === row && one.role === role);
  // A node that is down announces the port of raft for each of its replicated roles.
  const hasLog = model.raft.length > 0;
  return [...new Set(rows.flatMap(({ roles }) => roles))].every(
    (role) => (role === 'raft' && hasLog) || rows.some((row) => serves(row, role)),
  );
}

function wellText(count: number, unasked: number): string {
  if (unasked > 0) return `Only ${count - unasked} of ${count} nodes are asked, and they report no problem`;
  return count === 1 ? 'The node works' : `All ${count} nodes work`;
}

const aloneText = (count: number): string =>
  count === 1 ? 'No other can replace it.' : 'The cluster tolerates 0 failures.';

const urgency = ['down', 'cut', 'silent', 'unready', 'suspect', 'unknown', 'alive', 'left'] as const;

/** Sorts the rows, with problems first. Equally urgent rows keep their order. */
export function problemsFirst(rows: Rows): Rows {
  const rank = (row: NodeRow): number => {
    const state = shownState(row);
    const isImpaired = [...row.faults, ...row.warnings].length > 0;
    return urgency.indexOf(state) - (state === 'alive' && isImpaired ? 0.5 : 0);
  };
  return rows.toSorted((a, b) => rank(a) - rank(b));
}

/** Logs without a leader, to which nobody can write, and nodes that do not reach the leader of a log. */
function leaderFindings(model: ClusterModel): readonly Traced[] {
  const { rows, raft } = model;
  const found = raft.flatMap((group): readonly (Traced & { readonly log: string })[] => {
    const { name, leader, voters } = group;
    const waiting = rows.flatMap((row) =>
      row.notReady.filter((one) => isLeaderless(one, name)).map((reason) => ({ name: row.name, ...reason })),
    );
    const { missing, tolerance } = judgementOf(model, name);
    // An election is over in a moment if a majority is there.
    const isBrief = waiting.every((one) => one.isBrief) && (leader !== undefined || tolerance >= 0);
    // A leader stays while full servers respond to it, but commits nothing.
    const isStuck = tolerance < 0 && missing.some(({ cause }) => cause === 'full');
    if (voters.length === 0 || (leader !== undefined && isBrief && !isStuck)) return [];
    const [log, since] = [logName(name), earliest(waiting.map((one) => one.since))];
    const about = voters.map((id) => nodeIn(group, id));
    if (isBrief && !isStuck) return [{ log, level: 'notice', what: 'A new leader is being elected for', about }];
    const common = { log, level: 'trouble', since } as const;
    if (leader === undefined || isStuck) {
      const able = voters.filter((id) => !missing.some((one) => one.id === id)).length;
      const count = `${able} of ${plural(voters.length, 'server')}`;
      const running = ownViewText(model) === undefined ? `${count} running` : `this side reaches ${count}`;
      const why = isStuck ? `${count} can store data` : running;
      const effect = !isStuck && { effect: 'Reads fail, too, except local ones.' };
      const advice = majorityAdvice(rows, group, missing, -tolerance);
      return [{ ...common, loses: 'service', what: 'No writes to', why, ...effect, ...advice, topic: 'outage', about }];
    }
    const names = waiting.map((one) => one.name);
    const why = `${names.length === 1 ? 'it does' : 'they do'} not reach the leader ${leader}`;
    const what = `${listText(names)} cannot write to`;
    return [{ ...common, what, nodes: names, why, ...networkAdvice(rows, [leader]), about: [...names, leader] }];
  });
  // One lost majority usually stops several logs.
  return [...groupBy(found, ({ what, why, todo }) => `${what} ${why} ${todo}`).values()].map((same) => {
    const [{ log: _, ...first }] = same as [(typeof found)[number]];
    const what = `${first.what} ${listText(same.map(({ log }) => log))}`;
    return { ...first, what, since: earliest(same.map(({ since }) => since)) };
  });
}

/** Nodes that have just started. Their reasons are normal, but their clients cannot work yet. */
function startFindings(rows: Rows): readonly Finding[] {
  const starting = rows.filter(
    (row) => isRunning(row) && !row.isSelf && row.isNew && row.notReady.some((one) => one.isBrief),
  );
  const names = namesOf(starting);
  return names.length === 0
    ? []
    : [{ level: 'notice', what: `${listText(names)} ${is(names)} starting`, nodes: names }];
}

/** Other nodes may be unready for a moment. But the page of the node that was asked must not look well meanwhile. */
function ownFindings({ rows, raft }: ClusterModel): readonly Finding[] {
  const self = rows.find(({ isSelf }) => isSelf);
  if (self === undefined) return [];
  const { name, roles, notReady, isMute } = self;
  if (isMute === true) {
    return [{ level: 'notice', what: `It is not known whether ${name} can write`, why: 'it is too busy to tell' }];
  }
  const waiting = builtInGroups.flatMap((group) => {
    const role = roleOfGroup(group);
    const reason = notReady.find((one) => one.role === role || (one.code === 'starting' && one.role === 'node'));
    // A log without a leader, and a reason that lasts, have their own sentences.
    const isReported = raft.some((one) => one.name === group && one.voters.length > 0 && one.leader === undefined);
    return roles.includes(role) && reason?.isBrief === true && !isReported ? [{ group, why: reason.words }] : [];
  });
  const what = `${name} cannot write to ${listText(waiting.map(({ group }) => logName(group)))} yet`;
  return waiting.slice(0, 1).map(({ why }) => ({ level: 'notice', what, nodes: [name], why }));
}

function isLeaderless({ role, code }: Reason, group: string): boolean {
  return code === 'no-leader' && role === roleOfGroup(group);
}

/** Voters that the membership does not call down: they were stopped, have a new disk, or run without their role. */
function voterFindings(model: ClusterModel): readonly Traced[] {
  const { rows, raft } = model;
  const spare = spareText(model);
  const common = { level: 'trouble', ...(spare && { effect: spare }) } as const;
  const missing = raft
    .filter(({ leader }) => leader !== undefined)
    .flatMap(({ name: group }) => judgementOf(model, group).missing.map((voter) => ({ group, ...voter })));
  const found = missing.flatMap(({ group, id, node, cause }): readonly Finding[] => {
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
  // A node that was restarted with a wrong key is still listed as having left, and has a finding of its own.
  const stopped = withUsualKey(rows).filter(
    ({ name, state }) => state === 'left' && missing.some(({ node }) => node === name),
  );
  const stops = byTime(stopped, ({ changedAt }) => changedAt).map(({ since, same }) => {
    const names = namesOf(same);
    const what = `${listText(names)} ${is(names)} stopped`;
    return { ...common, what, since, ...startAdvice(rows, same), topic: 'absence', about: names } as const;
  });
  return [...stops, ...found];
}

/** @param needed so many of the missing voters must return */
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
  const [away, absent, [full]] = [withCause('silent'), namesOf(withCause('absent')), withCause('full')];
  if (away.length >= needed) return startAdvice(rows, away, needed);
  if (full !== undefined) return reasonAdvice(full, 'disk');
  if (absent.length > 0) return { todo: `Start ${listText(absent)} with the role ${roleOfGroup(group.name)} again.` };
  // A recovery can lose writes, so it is advised only if too few disks are left.
  if (withCause('silent', 'starting').length < needed) {
    return {
      todo: 'Too many servers have lost their data. On a remaining one, see what it has:',
      commands: ['grp raft recover --help'],
    };
  }
  if (away.length > 0) return startAdvice(rows, away);
  return { todo: `Wait until ${listText(namesOf(withCause('starting')))} can serve.` };
}

type Rule = readonly [level: 'notice' | 'trouble', effect: (role: string) => string, todo?: string];

const ofRole = (role: string): string => (role === 'node' ? '' : ` (${role})`);
const waits: Rule = ['notice', (role) => `not ready yet${ofRole(role)}`];
const unready: Rule = ['trouble', (role) => `not ready${ofRole(role)}`];

/** What a node cannot do, by the code of the reason. `notice`: it usually passes without help. */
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

function ruleOf({ name, sees }: NodeRow, code: string): Rule {
  // Other nodes can join a node before one of its seeds responds. It is then in a cluster, and its key is right.
  const hasCompany = [...sees].some(([other, state]) => other !== name && state === 'alive');
  if (code === 'no-seed' && hasCompany) return waits;
  return Object.hasOwn(reasonRules, code) ? reasonRules[code as NotReadyCode] : unready;
}

/** The reasons of `/readyz` of all nodes. Nodes with the same reason share a sentence. */
function reasonFindings(rows: Rows, model: ClusterModel): readonly Traced[] {
  const { raft, rows: all } = model;
  const found = rows.filter(isRunning).flatMap((row) =>
    row.notReady
      // Logs with servers have their own sentences.
      .filter((one) => !one.isBrief && !raft.some((group) => isLeaderless(one, group.name)))
      .map((reason) => ({ row, ...reason })),
  );
  const alike = [...groupBy(found, ({ role, code, words }) => `${role} ${code} ${words}`).values()];
  const sentences = alike.flatMap((some) => byTime(some, ({ since }) => since));
  return sentences.map(({ since, same }) => {
    const [{ row, role, code, words, command }] = same;
    const [level, effect, todo] = ruleOf(row, code);
    const names = same.map((one) => one.row.name);
    const why = command === undefined ? safeReason(words, respondingIn(all)) : words.replace(`: ${command}`, '');
    const what = `${listText(names)} ${is(names)} ${effect(role)}`;
    const given = code === 'not-added' ? addAdvice(command ?? '', all) : { commands: [command ?? ''] };
    const advice = command === undefined ? reasonAdvice(row, code, todo) : given;
    const spare = code === 'disk' ? spareText(model) : undefined;
    const about = [...(parseBlockedGroup(words)?.lost ?? []), ...(networkCodes.includes(code) ? names : [])];
    return { level, what, nodes: names, since, why, ...(spare && { effect: spare }), ...advice, about };
  });
}

/** A node has these reasons if it is cut off. */
const networkCodes: readonly string[] = ['group', 'lagging', 'no-leader', 'behind'];

function withUsualKey(rows: Rows): Rows {
  const withOtherKey = nodesWithOtherKey(rows);
  return rows.filter((row) => !withOtherKey.includes(row));
}

/** Nodes that run with another cluster key than most, so that the others refuse their messages. */
function nodesWithOtherKey(rows: Rows): Rows {
  const keyed = rows.filter(({ key }) => key !== undefined);
  const counts = [...groupBy(keyed, ({ key }) => key)].toSorted(([, a], [, b]) => b.length - a.length);
  const usual = counts[0]?.[0];
  // While a key is changed, the nodes use different ones, but accept both.
  const isApart = rows.some((row) => row.state === 'down' || row.notReady.some(({ code }) => code === 'no-seed'));
  return isApart ? keyed.filter(({ key }) => key !== usual) : [];
}

function keyFindings(withOtherKey: Rows, others: Rows, model: ClusterModel): readonly Finding[] {
  if (withOtherKey.length === 0) return [];
  const names = namesOf(withOtherKey);
  const own = names.length === 1 ? 'has' : 'have';
  const what = `${listText(names)} ${own} ${withOtherKey.every(({ key }) => key === 'none') ? 'no' : 'another'} cluster key`;
  const source = others.find(isThere)?.name ?? 'another node';
  const advice = restartAdvice(model.rows, withOtherKey, `Copy the key file of ${source} to ${listText(names)}`);
  const since = earliest(withOtherKey.map(({ startedAt }) => startedAt));
  const effect = [`The others refuse ${names.length === 1 ? 'its' : 'their'} messages.`, spareText(model)]
    .filter(Boolean)
    .join(' ');
  return [{ level: 'trouble', what, nodes: names, since, effect, ...advice }];
}

function deliveryFindings(rows: Rows): readonly Finding[] {
  const joined = rows.flatMap(({ group }) => (group?.status === 'joined' ? [group] : []));
  // Each group numbers its messages by itself.
  return [...groupBy(joined, ({ group, sequence }) => JSON.stringify([group, sequence])).values()]
    .filter((parts) => new Set(parts.map(({ orderHash }) => orderHash)).size > 1)
    .map(([first]) => ({
      level: 'trouble',
      loses: 'service',
      what: `Members of the multicast group have different messages up to number ${first?.sequence}`,
      todo: 'This is a bug in grp. Keep the logs and report it:',
      commands: ['grp gms view --json'],
    }));
}

const retiredReason = 'it has retired';

/** A retirement lasts until it is cancelled or its node restarts, so somebody else may have begun it long ago. */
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

/** What a warning says, and what helps, by its code. */
const warningRules: Readonly<
  Record<
    Exclude<(typeof warningCodes)[number], 'retiring' | 'leader-port'>,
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
  'snapshot-blocked': [
    (name) => `${name} cannot take a snapshot`,
    'see which server blocks the format level:',
    'grp node status',
  ],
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

/** The rule for everything that can fill up. The node's reason names the way out. */
function limitRule(code: string): (typeof warningRules)['slow'] | undefined {
  const limit = /^(.+)-limit$/.exec(code)?.[1];
  if (limit === undefined) return undefined;
  const what = (name: string): string => `${name} is running out of room for ${limit}`;
  return [what, 'take this way out before requests fail, and check the result:', 'grp doctor'];
}

function warningFindings(rows: Rows): readonly Finding[] {
  return rows.filter(isRunning).flatMap(({ name, warnings, disk }) =>
    warnings
      .filter(({ isBrief, code }) => !isBrief && code !== 'retiring' && code !== 'leader-port')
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

/** Smaller differences can come from the time that a response takes. */
const clockMs = 5_000;

function clockFindings(rows: Rows): readonly Finding[] {
  const clocks = rows.flatMap(({ name, clock }) => (clock === undefined ? [] : [{ name, ...clock }]));
  const sorted = clocks.map(({ aheadMs }) => aheadMs).toSorted((a, b) => a - b);
  const middle = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  return clocks
    .filter(({ aheadMs }) => Math.abs(aheadMs - middle) >= clockMs)
    .map(({ name, aheadMs, setAt }) => {
      const [difference, side] = [Math.abs(aheadMs - middle), aheadMs > middle ? 'ahead of' : 'behind'];
      return {
        level: 'notice',
        what: `The clock of ${name} is ${lengthText(difference)} ${side} the others`,
        since: setAt,
        effect: 'Jobs, logins and certificates depend on the clock.',
        todo: `On ${name}, synchronize it:`,
        commands: ['sudo timedatectl set-ntp true'],
      };
    });
}

function lengthText(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}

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
        level: 'notice',
        what: `${listText(names)} ${names.length === 1 ? 'runs' : 'run'} the old version ${version}`,
        since: earliest(old.map(({ startedAt }) => startedAt)),
        why: `others run ${newest}`,
        ...restartAdvice(rows, old, `Install ${newest} on ${listText(names)}`),
      };
    });
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare;

function smallFindings(rows: Rows): readonly Traced[] {
  const faulty = rows.filter(({ faults }) => faults.length > 0);
  const denied = namesOf(rows.filter(({ reach }) => reach === 'denied'));
  const found: Traced[] = faulty.map(({ name, faults, http }) => ({
    level: 'notice',
    what: `Somebody causes network faults on ${name} on purpose`,
    why: faults.join(', '),
    ...(faults.every((fault) => fault.endsWith(' blocked')) && { topic: 'blocks' }),
    todo: http === undefined ? `On ${name}, end them:` : 'End them:',
    commands: [`grp node faults --clear${http === undefined ? '' : ` --node ${http.replace(/^http:\/\//, '')}`}`],
  }));
  if (denied.length > 0) {
    const what = `${listText(denied)} ${denied.length === 1 ? 'has' : 'have'} another token for HTTP`;
    found.push({ level: 'notice', what, todo: 'Start all nodes with the same --token-file.' });
  }
  return found;
}
