// The checks of health.ts that report what nodes say about themselves: the reasons why they are not ready, and their
// warnings. Each has a code (see health/codes.ts in @grp/host), for which a table in this file has the wording and the
// advice. A reason is "brief" while it is recent enough to be normal, as during an election or just after a start.
import { groupBy, listText } from '@grp/core/internal';
import type { NotReadyCode, warningCodes } from '@grp/host/api';
import { parseBlockedGroup, safeReason } from '../cluster/blocked-group.ts';
import { isRunning, respondingIn, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import { addAdvice, diskAdvice, namesOf, reasonAdvice, type Advice } from './advice.ts';
import { byTime, is, type Finding, type Traced } from './finding.ts';
import { isLeaderless } from './raft-findings.ts';
import { spareText } from './services.ts';

type Rows = readonly NodeRow[];

interface ReasonRule {
  /** `notice` if the problem usually passes by itself. */
  readonly level: 'notice' | 'trouble';
  /** Completes the sentence "n1 is …". */
  readonly predicate: (role: string) => string;
  /** Precedes the general advice. */
  readonly todo?: string;
}

const ofRole = (role: string): string => (role === 'node' ? '' : ` (${role})`);
const waits: ReasonRule = { level: 'notice', predicate: (role) => `not ready yet${ofRole(role)}` };
const unready: ReasonRule = { level: 'trouble', predicate: (role) => `not ready${ofRole(role)}` };

/** How to report each reason for not being ready. */
export const reasonRules: Readonly<Record<NotReadyCode, ReasonRule>> = {
  starting: waits,
  stopping: { level: 'notice', predicate: () => 'about to end' },
  disk: { level: 'trouble', predicate: () => 'unable to store data' },
  'no-seed': {
    level: 'trouble',
    predicate: () => 'outside the cluster',
    todo: 'The key file and the label must be those of the others.',
  },
  unreached: {
    level: 'trouble',
    predicate: () => 'cut off from the others',
    todo: 'Open its ports in the firewall, or set --advertise.',
  },
  group: { level: 'trouble', predicate: () => 'unable to send to the multicast group' },
  lagging: {
    level: 'trouble',
    predicate: () => 'behind in the multicast group',
    todo: 'Check the network to the leader, also for long datagrams.',
  },
  unfounded: unready,
  'not-added': unready,
  removed: unready,
  superseded: unready,
  'other-group': unready,
  differs: { level: 'trouble', predicate: (role) => `different from the other replicas${ofRole(role)}` },
  'no-leader': { level: 'trouble', predicate: (role) => `without a leader${ofRole(role)}` },
  recovering: waits,
  behind: waits,
  'no-store': { level: 'trouble', predicate: () => 'unable to store files' },
};

/** Returns how to report a node's reason. An unknown code, such as one from a newer release, gets a general rule. */
function ruleOf({ name, sees }: NodeRow, code: string): ReasonRule {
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
export function reasonFindings(rows: Rows, model: ClusterModel): readonly Traced[] {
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
    const { level, predicate, todo } = ruleOf(row, code);
    const names = same.map((one) => one.row.name);
    const what = `${listText(names)} ${is(names)} ${predicate(role)}`;
    // If the node suggests a command, its reason ends with that command. Move it from there into the advice.
    // `safeReason` removes any advice to declare a member dead while a supposedly lost member still responds.
    const why = command === undefined ? safeReason(words, respondingIn(all)) : words.replace(`: ${command}`, '');
    const advice = command === undefined ? reasonAdvice(row, code, todo) : commandAdvice(code, command, all);
    const spare = code === 'disk' ? spareText(model) : undefined;
    // A multicast group that lacks a majority is explained by the members that it has lost. A network problem is
    // explained by the reporting nodes themselves, if they turn out to be cut off.
    const about = [...(parseBlockedGroup(words)?.lost ?? []), ...(networkCodes.includes(code) ? names : [])];
    return { level, what, nodes: names, since, why, ...(spare && { effect: spare }), ...advice, about };
  });
}

function commandAdvice(code: string, command: string, rows: Rows): Advice {
  return code === 'not-added' ? addAdvice(command, rows) : { commands: [command] };
}

/** The codes that a node reports when it is cut off from the others. */
const networkCodes: readonly string[] = ['group', 'lagging', 'no-leader', 'behind'];

/** Reports other nodes that have just started and are not ready yet. That is normal, but their clients have to wait. */
export function startFindings(rows: Rows): readonly Finding[] {
  const starting = rows.filter(
    (row) => isRunning(row) && !row.isSelf && row.isNew && row.notReady.some((one) => one.isBrief),
  );
  const names = namesOf(starting);
  return names.length === 0
    ? []
    : [{ level: 'notice', what: `${listText(names)} ${is(names)} starting`, nodes: names }];
}

/** The reason in the warning `retiring` once the node has handed everything over (see retirement.ts in @grp/host). */
const retiredReason = 'it has retired';

/**
 * Reports nodes that are retiring, which means handing over their votes and data before they are removed, or that have
 * retired. A retirement lasts until it is cancelled or the node restarts, so the operator may not know about one that
 * somebody else began long ago.
 */
export function retirementFindings(rows: Rows): readonly Finding[] {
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
export function insecureFindings(rows: Rows): readonly Finding[] {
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

type WarningCode = Exclude<(typeof warningCodes)[number], (typeof checkedElsewhere)[number]>;

interface WarningRule {
  readonly what: (name: string) => string;
  readonly advice: (row: NodeRow) => Advice;
}

/** Advises to run a command on the node that has the warning. */
const runThere =
  (todo: string, command: string) =>
  ({ name }: NodeRow): Advice => ({ todo: `On ${name}, ${todo}`, commands: [command] });

/** How to report each of the other warnings. */
const warningRules: Readonly<Record<WarningCode, WarningRule>> = {
  slow: {
    what: (name) => `The host of ${name} is too slow`,
    advice: runThere('find what uses the CPU:', 'top -b -n 1 | head -20'),
  },
  'slow-peer': {
    what: (name) => `${name} reports a slow node`,
    advice: runThere('check network, disk and CPU of the slow node:', 'grp doctor'),
  },
  'disk-low': {
    what: (name) => `The disk of ${name} is almost full`,
    advice: ({ name, disk }) => diskAdvice(name, disk?.folder),
  },
  'disk-slow': {
    what: (name) => `The disk of ${name} is slow`,
    advice: runThere('find what uses the disk:', 'iostat -x 5 2'),
  },
  damage: {
    what: (name) => `${name} has corrupt files`,
    advice: runThere('check the disk for errors:', 'sudo dmesg | grep -i "i/o error"'),
  },
  replicas: {
    what: (name) => `${name} has found replicas that differ`,
    advice: runThere('compare them:', 'grp raft verify'),
  },
  'other-group': {
    what: (name) => `${name} has met another Raft group`,
    advice: runThere('follow this advice, and check the result:', 'grp top'),
  },
  unfounded: {
    what: (name) => `A new role of ${name} does not work yet`,
    advice: runThere('see which nodes have the role:', 'grp top'),
  },
  'open-clients': {
    what: (name) => `${name} accepts clients from all networks`,
    advice: runThere('restart it with this flag, and check the result:', 'grp doctor'),
  },
  certificate: {
    what: (name) => `${name} needs a new certificate`,
    advice: runThere(
      'replace the files of --tls-cert and --tls-key, and let the node read them:',
      'sudo systemctl reload grp',
    ),
  },
};

/** Returns how to report a warning. An unknown code, such as one from a newer release, gets a general rule. */
function warningRuleOf(code: string): WarningRule {
  if (Object.hasOwn(warningRules, code)) return warningRules[code as WarningCode];
  // A code that ends in `-limit` warns that some capacity is almost used up. The node's reason names the remedy.
  const limit = /^(.+)-limit$/.exec(code)?.[1];
  if (limit !== undefined) {
    return {
      what: (name) => `${name} is running out of room for ${limit}`,
      advice: runThere('take this way out before requests fail, and check the result:', 'grp doctor'),
    };
  }
  return { what: (name) => `${name} has a problem`, advice: runThere('check the host:', 'grp doctor') };
}

/** Reports the warnings of running nodes, except for brief ones and those that have their own checks. */
export function warningFindings(rows: Rows): readonly Finding[] {
  return rows.filter(isRunning).flatMap((row) =>
    row.warnings
      .filter(({ isBrief, code }) => !isBrief && !checkedElsewhere.some((one) => one === code))
      .map(({ code, words: why, since }): Finding => {
        const { what, advice } = warningRuleOf(code);
        return { level: 'notice', what: what(row.name), since, why, ...advice(row) };
      }),
  );
}
