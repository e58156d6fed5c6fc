import { listText, nodeOfServer, plural } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import type { Weakness } from '@grp/core/judgement';
import type { NotReadyCode, warningCodes } from '@grp/host/api';
import {
  addAdvice,
  completed,
  diskAdvice,
  namesOf,
  networkAdvice,
  reasonAdvice,
  startAdvice,
  type Advice,
} from './advice.ts';
import {
  isThere,
  isUnheard,
  isUnseen,
  type ClusterModel,
  type MemberState,
  type NodeRow,
  type RaftGroup,
  type Reason,
} from './cluster-state.ts';
import { logs, roleOfGroup } from './group-reports.ts';
import { number } from './read.ts';
import { judgementOf, logName, servicesOf, spareOf, unreplicatedServices, type Service } from './services.ts';

/** A problem of a cluster, as an operator needs to know it. All texts are parts of one line. */
export interface Finding extends Advice {
  readonly level: 'well' | 'notice' | 'trouble';
  /** Of a trouble. `redundancy`: other nodes still give every service. Older releases do not tell it. */
  readonly loses?: 'redundancy' | 'service';
  /** Without a full stop, because the time may follow. */
  readonly what: string;
  /** In wall-clock ms. */
  readonly since?: number | undefined;
  readonly why?: string;
  /** What it means for users, and how many more nodes may fail. */
  readonly effect?: string;
}

type Rows = readonly NodeRow[];

/** A node on the page. Times are in wall-clock ms. */
export interface NodeSummary
  extends
    Pick<
      NodeRow,
      'name' | 'isSelf' | 'address' | 'addresses' | 'http' | 'reach' | 'reason' | 'roles' | 'version' | 'startedAt'
    >,
    Pick<NodeRow, 's3' | 'rttMs' | 'disk' | 'memoryBytes' | 'cores' | 'faults' | 'isRecorded'> {
  readonly state: ReturnType<typeof shownState>;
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
  /** Nodes with problems come first. */
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly Service[];
  readonly jobs: ClusterModel['jobs'];
}

/** What the console shows first: the problems of a cluster, its nodes and services. */
export function summarize(model: ClusterModel): ClusterSummary {
  const isBlocked = model.raft.some(({ name, leader }) => name === 'kv' && leader === undefined);
  return {
    findings: healthOf(model),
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
  'summaries',
]);

function summaryOf(row: NodeRow): NodeSummary {
  const { raft, notReady, warnings } = row;
  const shown = Object.entries(row).filter(([field]) => !unshown.has(field));
  return {
    ...(Object.fromEntries(shown) as Omit<NodeSummary, 'state' | 'since' | 'problems' | 'leads'>),
    state: shownState(row),
    since: row.changedAt ?? row.silentSince,
    problems: [...notReady, ...warnings],
    leads: raft.filter(({ role }) => role === 'leader').map(({ group }) => logName(group)),
  };
}

/** The problems of a cluster, the worst first. A healthy cluster has one finding, which says so. */
export function healthOf(model: ClusterModel): readonly Finding[] {
  const { rows } = model;
  if (rows.length === 0) return [{ level: 'notice', what: 'Waiting for the first answer' }];
  const strangers = strangersIn(rows);
  const others = rows.filter(({ name }) => !strangers.some((row) => row.name === name));
  const found = [
    ...leaderFindings(model),
    ...ownFindings(model),
    ...keyFindings(strangers, others, model),
    ...memberFindings(others, model),
    ...reasonFindings(others, model),
    ...voterFindings(model),
    ...deliveryFindings(rows),
    ...fileFindings(model),
    ...retirementFindings(rows),
    ...warningFindings(rows),
    ...clockFindings(rows),
    ...jobFindings(model),
    ...versionFindings(rows),
    ...smallFindings(rows),
  ];
  // The groups above are in the order of their urgency.
  if (found.length > 0)
    return found
      .toSorted((a, b) => Number(b.level === 'trouble') - Number(a.level === 'trouble'))
      .map((one) => ({
        ...one,
        ...(one.commands && { commands: one.commands.map((text) => completed(text, model)) }),
      }));
  const spare = spareOf(model);
  const count = rows.filter(isThere).length;
  return [
    {
      level: 'well',
      what: count === 1 ? 'The node works' : `All ${count} nodes work`,
      ...(spare !== undefined && { effect: spare === 0 ? aloneText(count) : `${atMost(spare)} may fail.` }),
    },
  ];
}

const aloneText = (count: number): string => (count === 1 ? 'No other can replace it.' : 'None of them may fail.');
const atMost = (count: number): string => (count === 1 ? 'Any one of them' : `Any ${count} of them`);

/** A finding as plain text: a sentence, and a line for each command. */
export function findingText(
  { what, since, why, effect, todo, commands = [] }: Finding,
  timeOf: (ms: number) => string,
): string {
  const told = `${what}${since === undefined ? '' : ` since ${timeOf(since)}`}${why === undefined ? '' : `: ${why}`}.`;
  return [[told, effect, todo].filter(Boolean).join(' '), ...commands.map((command) => `  ${command}`)].join('\n');
}

/** The status of a node: that of the membership, unless the node itself shows that it does not work. */
export function shownState(row: NodeRow): MemberState | 'silent' | 'unready' {
  if (row.state !== 'alive') return row.state;
  if (isUnheard(row)) return 'silent';
  if (row.reach !== 'ok' && row.version === '') return 'unknown';
  return row.notReady.some(({ isBrief }) => !isBrief) ? 'unready' : 'alive';
}

const urgency = ['down', 'silent', 'unready', 'suspect', 'unknown', 'alive', 'left'] as const;

/** Sorts the rows, with problems first. Equally urgent rows keep their order. */
export function problemsFirst(rows: Rows): Rows {
  const rank = (row: NodeRow): number => {
    const state = shownState(row);
    const isImpaired = [...row.faults, ...row.warnings].length > 0;
    return urgency.indexOf(state) - (state === 'alive' && isImpaired ? 0.5 : 0);
  };
  return rows.toSorted((a, b) => rank(a) - rank(b));
}

/** What a lost node means, while all logs have a leader. */
function spareText(model: ClusterModel): string | undefined {
  const spare = spareOf(model);
  if (spare === undefined || spare < 0 || model.raft.some(({ leader }) => leader === undefined)) return undefined;
  if (fileServersMissing(model) !== undefined) return 'Files cannot be stored.';
  return spare === 0
    ? 'Writes go on, but the next loss stops them.'
    : `Writes go on. ${spare === 1 ? 'One more node' : `${spare} more nodes`} may fail.`;
}

/** Logs without a leader, to which nobody can write, and nodes that do not reach the leader of a log. */
function leaderFindings(model: ClusterModel): readonly Finding[] {
  const { rows, raft } = model;
  const found = raft.flatMap((group): readonly (Finding & { readonly log: string })[] => {
    const { name, leader, voters } = group;
    const waiting = rows.flatMap((row) =>
      row.notReady.filter((one) => isLeaderless(one, name)).map((reason) => ({ name: row.name, ...reason })),
    );
    const { missing, tolerance } = judgementOf(model, name);
    // An election is over in a moment if a majority is there.
    const isBrief = waiting.every((one) => one.isBrief) && (leader !== undefined || tolerance >= 0);
    // A leader stays while full servers answer it, but commits nothing.
    const isStuck = tolerance < 0 && missing.some(({ cause }) => cause === 'full');
    if (voters.length === 0 || (leader !== undefined && isBrief && !isStuck)) return [];
    const [log, since] = [logName(name), earliest(waiting.map((one) => one.since))];
    if (isBrief && !isStuck) return [{ log, level: 'notice', what: 'A new leader is being elected for' }];
    const common = { log, level: 'trouble', since } as const;
    if (leader === undefined || isStuck) {
      const able = voters.filter((id) => !missing.some((one) => one.id === id)).length;
      const why = `${able} of ${plural(voters.length, 'server')} ${isStuck ? 'can store data' : 'running'}`;
      return [{ ...common, what: 'No writes to', why, ...majorityAdvice(rows, group, missing, -tolerance) }];
    }
    const names = waiting.map((one) => one.name);
    const why = `${names.length === 1 ? 'it does' : 'they do'} not reach the leader ${leader}`;
    return [{ ...common, what: `${listText(names)} cannot write to`, why, ...networkAdvice(rows, [leader]) }];
  });
  // One lost majority usually stops several logs.
  return [...groupBy(found, ({ what, why, todo }) => `${what} ${why} ${todo}`).values()].map((same) => {
    const [{ log: _, ...first }] = same as [(typeof found)[number]];
    const what = `${first.what} ${listText(same.map(({ log }) => log))}`;
    return { ...first, what, since: earliest(same.map(({ since }) => since)) };
  });
}

/**
 * Other nodes get some seconds to become ready. But clients of the node that was asked cannot write meanwhile, so its own
 * page must not look well.
 */
function ownFindings({ rows, raft }: ClusterModel): readonly Finding[] {
  const self = rows.find(({ isSelf }) => isSelf);
  if (self === undefined) return [];
  const { name, roles, notReady, isMute } = self;
  if (isMute === true)
    return [{ level: 'notice', what: `It is not known whether ${name} can write`, why: 'it is too busy to tell' }];
  const waiting = Object.entries(logs).flatMap(([group, { role }]) => {
    const reason = notReady.find((one) => one.role === role || (one.code === 'starting' && one.role === 'node'));
    // A log without a leader, and a reason that lasts, have their own sentences.
    const isTold = raft.some((one) => one.name === group && one.voters.length > 0 && one.leader === undefined);
    return roles.includes(role) && reason?.isBrief === true && !isTold ? [{ group, why: reason.words }] : [];
  });
  const what = `${name} cannot write to ${listText(waiting.map(({ group }) => logName(group)))} yet`;
  return waiting.slice(0, 1).map(({ why }) => ({ level: 'notice', what, why }));
}

function isLeaderless({ role, code }: Reason, group: string): boolean {
  return code === 'no-leader' && role === roleOfGroup(group);
}

/** Voters that the membership does not call down: they were stopped, have a new disk, or run without their role. */
function voterFindings(model: ClusterModel): readonly Finding[] {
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
  const stopped = rows.filter(({ name, state }) => state === 'left' && missing.some(({ node }) => node === name));
  if (stopped.length === 0) return found;
  const names = namesOf(stopped);
  const since = earliest(stopped.map(({ changedAt }) => changedAt));
  return [
    { ...common, what: `${listText(names)} ${is(names)} stopped`, since, ...startAdvice(rows, stopped) },
    ...found,
  ];
}

/** @param needed so many of the missing voters must return */
function majorityAdvice(rows: Rows, group: RaftGroup, missing: readonly Weakness[], needed: number): Advice {
  if (needed <= 0) {
    const { commands = [] } = networkAdvice(rows, group.voters.map(nodeOfServer));
    return { todo: 'A majority runs, but elects no leader. Check the network between the servers:', commands };
  }
  const withCause = (...causes: readonly Weakness['cause'][]): Rows =>
    rows.filter(({ name }) => missing.some(({ node, cause }) => node === name && causes.includes(cause)));
  const [away, absent, [full]] = [withCause('silent'), namesOf(withCause('absent')), withCause('full')];
  if (away.length >= needed) return startAdvice(rows, away, needed);
  if (full !== undefined) return diskAdvice(full.name, full.disk?.folder);
  if (absent.length > 0) return { todo: `Start ${listText(absent)} with the role ${roleOfGroup(group.name)} again.` };
  // A recovery can lose writes, so it is advised only if too few disks are left.
  if (withCause('silent', 'starting').length < needed)
    return {
      todo: 'Too many servers have lost their data. On a remaining one, see what it has:',
      commands: ['grp raft recover --help'],
    };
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
  group: ['trouble', () => 'unable to send to the group'],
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

/** The reasons of `/readyz` of all nodes. Nodes with the same reason share a sentence. */
function reasonFindings(rows: Rows, model: ClusterModel): readonly Finding[] {
  const { raft, rows: all } = model;
  const found = rows.filter(isThere).flatMap((row) =>
    row.notReady
      // Logs with servers have their own sentences.
      .filter((one) => !one.isBrief && !raft.some((group) => isLeaderless(one, group.name)))
      .map((reason) => ({ row, ...reason })),
  );
  return [...groupBy(found, ({ role, code, words }) => `${role} ${code} ${words}`).values()].map((same) => {
    const [{ row, role, code, words, command }] = same as [(typeof found)[number]];
    const [level, effect, todo] = Object.hasOwn(reasonRules, code) ? reasonRules[code as NotReadyCode] : unready;
    const names = same.map((one) => one.row.name);
    const since = earliest(same.map((one) => one.since));
    const why = command === undefined ? words : words.replace(`: ${command}`, '');
    const what = `${listText(names)} ${is(names)} ${effect(role)}`;
    const given = code === 'not-added' ? addAdvice(command ?? '', all) : { commands: [command ?? ''] };
    const advice = command === undefined ? reasonAdvice(row, code, todo) : given;
    const spare = code === 'disk' ? spareText(model) : undefined;
    return { level, what, since, why, ...(spare && { effect: spare }), ...advice };
  });
}

/** Nodes that run with another cluster key than most, so that the others refuse their messages. */
function strangersIn(rows: Rows): Rows {
  const keyed = rows.filter(({ key }) => key !== undefined);
  const counts = [...groupBy(keyed, ({ key }) => key)].toSorted(([, a], [, b]) => b.length - a.length);
  const usual = counts[0]?.[0];
  // While a key is changed, the nodes use different ones, but accept both.
  const isApart = rows.some((row) => row.state === 'down' || row.notReady.some(({ code }) => code === 'no-seed'));
  return isApart ? keyed.filter(({ key }) => key !== usual) : [];
}

function keyFindings(strangers: Rows, others: Rows, model: ClusterModel): readonly Finding[] {
  if (strangers.length === 0) return [];
  const names = namesOf(strangers);
  const own = names.length === 1 ? 'has' : 'have';
  const what = `${listText(names)} ${own} ${strangers.every(({ key }) => key === 'none') ? 'no' : 'another'} cluster key`;
  const source = others.find(isThere)?.name ?? 'another node';
  const { commands } = startAdvice(model.rows, strangers);
  const todo = `Copy the key file of ${source} to ${listText(names)}, and restart there:`;
  const since = earliest(strangers.map(({ startedAt }) => startedAt));
  const effect = [`The others refuse ${names.length === 1 ? 'its' : 'their'} messages.`, spareText(model)]
    .filter(Boolean)
    .join(' ');
  return [{ level: 'trouble', what, since, effect, todo, ...(commands && { commands }) }];
}

function memberFindings(rows: Rows, model: ClusterModel): readonly Finding[] {
  const ended = rows.filter((row) => row.state === 'down' && hasEnded(row));
  const away = rows.filter((row) => row.state === 'down' && !hasEnded(row));
  const silent = rows.filter((row) => shownState(row) === 'silent');
  const suspect = rows.filter(({ state }) => state === 'suspect');
  const unseen = rows.filter((row) => (row.state === 'alive' || row.state === 'unknown') && isUnseen(row));
  const awaited = rows.filter(({ state, reach, version }) => state !== 'down' && reach === 'late' && version === '');
  const effect = spareText(model);
  const found: Finding[] = [];
  const tell = (level: Finding['level'], some: Rows, what: string, more: Partial<Finding> = {}): void => {
    const names = namesOf(some);
    const since = earliest(some.map(({ changedAt, silentSince }) => changedAt ?? silentSince));
    const who = `${listText(names)} ${what.startsWith('?') ? does(names) : is(names)}`;
    if (some.length > 0) found.push({ level, what: `${who} ${what.replace('?', '')}`, since, ...more });
  };
  tell('trouble', ended, 'down', { ...(effect && { effect }), ...startAdvice(model.rows, ended) });
  if (away.length > 0) found.push(awayFinding(rows, away, effect));
  const verdict = (some: Rows): string =>
    `The other nodes decide within seconds whether ${some.length === 1 ? 'it is' : 'they are'} down.`;
  tell('trouble', silent, '?not answer', { effect: verdict(silent), ...networkAdvice(rows, namesOf(silent)) });
  tell('notice', suspect, 'slow to answer', { effect: verdict(suspect) });
  tell('notice', awaited, 'asked for the first time', { since: undefined });
  tell('notice', unseen, 'in an unknown state', {
    since: undefined,
    why: 'only nodes of this release and with the same cluster key tell their status',
    todo: 'Older releases tell it if all nodes have --http ADDRESS:PORT and the same --token-file.',
  });
  const split = disagreements(rows);
  if (split !== undefined && [...ended, ...away, ...suspect, ...silent].length === 0)
    found.push({ level: 'notice', what: split, ...networkAdvice(rows, namesOf(rows)) });
  return found;
}

/**
 * Whether the node has certainly ended, because its host refuses connections. Without such an answer, it may also be
 * paused or cut off.
 */
function hasEnded(row: NodeRow): boolean {
  return row.reach === 'refused' && !isUnseen(row);
}

/** Members that are down in the membership, but may still run. */
function awayFinding(rows: Rows, away: Rows, effect: string | undefined): Finding {
  const members = rows.filter(({ state }) => state !== 'left');
  const seen = members.length - away.length;
  const heard = namesOf(away.filter(({ reach }) => reach === 'ok'));
  const names = namesOf(away);
  const common = {
    level: 'trouble',
    since: earliest(away.map(({ changedAt }) => changedAt)),
    ...(effect && { effect }),
  } as const;
  const side = `this side sees ${seen} of ${members.length} nodes`;
  const advice = networkAdvice(rows, names);
  if (heard.length > 0) {
    const way = away.some(({ reach, http }) => reach === 'ok' && http === undefined) ? 'TCP' : 'HTTP';
    const why = `${side}, and ${listText(heard)} still ${heard.length === 1 ? 'answers' : 'answer'} over ${way}`;
    return { ...common, what: `The network to ${listText(names)} is cut`, why, ...advice };
  }
  const start = startAdvice(rows, away);
  const todo = `${advice.todo?.slice(0, -1)}, or start ${names.length === 1 ? 'it' : 'them'}:`;
  const commands = [...new Set([...(advice.commands ?? []), ...(start.commands ?? [])])];
  return { ...common, what: `${listText(names)} ${is(names)} down or cut off`, why: side, todo, commands };
}

/** Two living members whose lists differ. */
function disagreements(rows: Rows): string | undefined {
  for (const row of rows)
    for (const [name, state] of row.sees) {
      const other = rows.find((one) => one.sees.has(name) && one.sees.get(name) !== state);
      if (other !== undefined)
        return `The nodes disagree: for ${row.name}, ${name} is ${state}, and for ${other.name}, it is ${other.sees.get(name)}`;
    }
  return undefined;
}

function deliveryFindings(rows: Rows): readonly Finding[] {
  const joined = rows.flatMap(({ group }) => (group?.status === 'joined' ? [group] : []));
  return [...groupBy(joined, ({ sequence }) => sequence)]
    .filter(([, parts]) => new Set(parts.map(({ orderHash }) => orderHash)).size > 1)
    .map(([sequence]) => ({
      level: 'trouble',
      what: `Members of the group have different messages up to number ${sequence}`,
      todo: 'This is a bug in grp. Keep the logs and report it:',
      commands: ['grp gms view --json'],
    }));
}

/** A put needs a majority of its copies. Undefined: enough file servers can store one, or this is unknown. */
function fileServersMissing({ rows, raft, dfsReplicas }: ClusterModel) {
  const isLed = raft.some(({ name, leader }) => name === 'dfs-meta' && leader !== undefined);
  if (!isLed || dfsReplicas === undefined) return undefined;
  const servers = rows.filter(({ roles }) => roles.includes('dfs'));
  const able = servers.filter((row) => isThere(row) && !row.notReady.some(({ code }) => code === 'disk')).length;
  const needed = Math.floor(dfsReplicas / 2) + 1;
  return able < needed ? { able, needed, isTooSmall: servers.length < needed } : undefined;
}

function fileFindings(model: ClusterModel): readonly Finding[] {
  const { repair } = model;
  const lost = number(repair['lost']);
  const gone = Array.isArray(repair['gone']) ? repair['gone'].length : 0;
  const short = number(repair['underReplicated']) - (gone > 0 ? lost : 0);
  const found: Finding[] = [];
  const lack = fileServersMissing(model);
  if (lack !== undefined)
    found.push({
      level: 'trouble',
      what: 'Files cannot be stored',
      why: `they need ${plural(lack.needed, 'file server')} with free space, and ${lack.able} of them ${lack.able === 1 ? 'runs' : 'run'}`,
      ...(lack.isTooSmall && { todo: 'Start more nodes with the role dfs, or start this one with --dfs-replicas 1.' }),
    });
  const advice = { todo: 'See the state of the copies:', commands: ['grp dfs repair'] };
  if (gone > 0)
    found.push({
      level: 'trouble',
      what: `The content of ${lost > gone ? 'at least ' : ''}${plural(gone, 'file')} is gone`,
      why: 'all file servers run, and none has it',
      todo: 'Put each file again, from its source or a backup, or give it up with "grp dfs rm --erase". See the names:',
      commands: ['grp dfs repair --status'],
    });
  else if (lost > 0)
    found.push({
      level: 'trouble',
      what: `${plural(lost, 'file')} cannot be read until a server comes back`,
      ...advice,
    });
  if (short > 0) {
    const why = `${plural(number(repair['copying']), 'copy', 'copies')} being made now`;
    found.push({ level: 'notice', what: `${plural(short, 'file')} with too few copies`, why, ...advice });
  }
  return found;
}

const retiredReason = 'it has retired';

/** A retirement lasts until it is cancelled or its node restarts, so somebody else may have begun it long ago. */
function retirementFindings(rows: Rows): readonly Finding[] {
  return rows.filter(isThere).flatMap(({ name, warnings }) =>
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
    Exclude<(typeof warningCodes)[number], 'retiring'>,
    readonly [what: (name: string) => string, todo: string, command: string]
  >
> = {
  slow: [(name) => `The host of ${name} is too slow`, 'find what uses the processor:', 'top -b -n 1 | head -20'],
  'disk-low': [(name) => `The disk of ${name} is almost full`, '', ''],
  'disk-slow': [(name) => `The disk of ${name} is slow`, 'find what uses the disk:', 'iostat -x 5 2'],
  damage: [(name) => `${name} has damaged files`, 'check the disk for errors:', 'sudo dmesg | grep -i "i/o error"'],
  replicas: [(name) => `${name} has found replicas that differ`, 'compare them:', 'grp raft verify'],
  'other-group': [(name) => `${name} has met another group`, 'see its state:', 'grp node status'],
  unfounded: [(name) => `A new role of ${name} does not work yet`, 'see its state:', 'grp node status'],
  'open-clients': [(name) => `${name} accepts clients from all networks`, 'see its ports:', 'grp node status'],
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
  return [what, 'take this way out before requests fail, and check the result:', 'grp node status'];
}

function warningFindings(rows: Rows): readonly Finding[] {
  return rows.filter(isThere).flatMap(({ name, warnings, disk }) =>
    warnings
      .filter(({ isBrief, code }) => !isBrief && code !== 'retiring')
      .map(({ code, words: why, since }): Finding => {
        const rule = Object.entries(warningRules).find(([known]) => known === code)?.[1] ?? limitRule(code);
        const [what, todo, command] = rule ?? [
          (one: string) => `${one} has a problem`,
          'see its state:',
          'grp node status',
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

/** Smaller differences can come from the time that an answer takes. */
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
    if (problem !== undefined)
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
      const { commands } = startAdvice(rows, old);
      return {
        level: 'notice',
        what: `${listText(names)} ${names.length === 1 ? 'runs' : 'run'} the old version ${version}`,
        since: earliest(old.map(({ startedAt }) => startedAt)),
        why: `others run ${newest}`,
        todo: `Install ${newest} on ${listText(names)}, and restart there:`,
        ...(commands && { commands }),
      };
    });
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare;

function smallFindings(rows: Rows): readonly Finding[] {
  const faulty = rows.filter(({ faults }) => faults.length > 0);
  const denied = namesOf(rows.filter(({ reach }) => reach === 'denied'));
  const found: Finding[] = faulty.map(({ name, faults, http }) => ({
    level: 'notice',
    what: `Somebody causes network faults on ${name} on purpose`,
    why: faults.join(', '),
    todo: http === undefined ? `On ${name}, end them:` : 'End them:',
    commands: [`grp node faults --clear${http === undefined ? '' : ` --node ${http.replace(/^http:\/\//, '')}`}`],
  }));
  if (denied.length > 0) {
    const what = `${listText(denied)} ${denied.length === 1 ? 'has' : 'have'} another token for HTTP`;
    found.push({ level: 'notice', what, todo: 'Start all nodes with the same --token-file.' });
  }
  return found;
}

function earliest(times: readonly (number | undefined)[]): number | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.length === 0 ? undefined : Math.min(...known);
}

const is = (names: readonly string[]): string => (names.length === 1 ? 'is' : 'are');
const does = (names: readonly string[]): string => (names.length === 1 ? 'does' : 'do');
