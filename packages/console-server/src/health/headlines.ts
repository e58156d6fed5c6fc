// One cause has one headline: the findings about unreachable nodes are put together, for people.
import { listText } from '@grp/core';
import { groupBy } from '@grp/core/compat';
import { completed, hostCheckWords, namesOf, networkAdvice, startAdvice, type Advice } from './advice.ts';
import { blockedGroupAdvice, parseBlockedGroup, type BlockedGroup } from '../cluster/blocked-group.ts';
import { hasEnded, respondingIn, shownState, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import { byTime, does, earliest, is, plainFinding, type Headline, type Statement, type Traced } from './finding.ts';
import { ownViewText } from '../own-view.ts';
import { spareText } from './services.ts';

type Rows = readonly NodeRow[];

/** The ways in which a node can be unreachable, in the order of the headline. */
const absences = {
  ended: (names) => `${is(names)} down`,
  stopped: (names) => `${is(names)} stopped`,
  cut: (names) => `${is(names)} cut off`,
  away: (names) => `${is(names)} down or cut off`,
  silent: (names) => `${does(names)} not respond`,
  suspect: (names) => `${is(names)} slow to respond`,
} satisfies Record<string, (names: readonly string[]) => string>;

type Absence = keyof typeof absences;

function absenceOf(row: NodeRow): Absence | undefined {
  const state = shownState(row);
  if (state === 'down') {
    return hasEnded(row) ? 'ended' : 'away';
  }
  if (state === 'left') {
    return 'stopped';
  }
  return state === 'cut' || state === 'silent' || state === 'suspect' ? state : undefined;
}

function having(rows: Rows, ...wanted: readonly (Absence | undefined)[]): Rows {
  return rows.filter((row) => wanted.includes(absenceOf(row)));
}

/**
 * The findings in the same order, but those about unreachable nodes as one.
 * @param rows the nodes for whose absence no other cause is known
 */
export function headlinesOf(found: readonly Traced[], rows: Rows, model: ClusterModel): readonly Headline[] {
  const reported = found.flatMap(({ topic, about = [] }) => (topic === 'absence' ? about : []));
  const involved = rows.filter(({ name, isCutOff }) => isCutOff === true || reported.includes(name));
  const absent = involved.filter((row) => absenceOf(row) !== undefined);
  const mayBeCut = having(absent, 'cut', 'away', 'silent', 'suspect').length > 0;
  const parts = found.filter(({ topic, about = [] }) =>
    topic === 'blocks' ? mayBeCut : involved.some(({ name }) => about.includes(name)),
  );
  const [first] = parts;
  // A single finding names the cause already, but in a partition it may name the larger side.
  const isSaid = parts.length === 1 && having(absent, 'cut').length === 0;
  if (first === undefined || absent.length === 0 || isSaid) {
    return found.map(plainFinding);
  }
  const spare = spareText(model);
  const writes = absent.some(({ isSelf }) => isSelf) ? spare?.replace('continue', 'continue on the other side') : spare;
  const effect = [writes, ownViewText(model)].filter(Boolean).join(' ');
  const shared: Headline = {
    level: first.level,
    ...(first.loses && { loses: first.loses }),
    ...causeOf(absent, parts),
    nodes: [...new Set([...namesOf(absent), ...parts.flatMap((part) => explainedBy(part, rows))])],
    ...(effect && { effect }),
    effects: effectsOf(parts),
    advice: adviceOn(absent, parts, model),
  };
  return found.flatMap((one) => {
    if (one === first) {
      return shared;
    }
    return parts.includes(one) ? [] : plainFinding(one);
  });
}

/** The nodes for which a finding explains why they are not ready. */
function explainedBy({ topic, nodes = [] }: Traced, rows: Rows): readonly string[] {
  return topic === 'outage' ? namesOf(rows.filter(({ notReady }) => notReady[0]?.code === 'no-leader')) : nodes;
}

/** Who is unreachable, and since when. */
function causeOf(absent: Rows, parts: readonly Traced[]): Statement {
  const clauses = Object.entries(absences).flatMap(([absence, words]) => {
    const names = namesOf(having(absent, absence as Absence));
    return names.length === 0 ? [] : `${listText(names)} ${words(names)}`;
  });
  const timed = parts.filter(({ topic }) => topic === 'absence');
  const times = byTime(timed, ({ since }) => since);
  const since = earliest((timed.length > 0 ? timed : parts).map((one) => one.since));
  return {
    what: clauses.join('; '),
    ...(times.length > 1 ? { firstSince: since } : { since }),
  };
}

/** What follows from the absence. The blocks that somebody has set on purpose come last, in one sentence. */
function effectsOf(parts: readonly Traced[]): readonly Statement[] {
  const effects = parts
    .filter(({ topic }) => topic !== 'absence' && topic !== 'blocks')
    .map(({ what, since, why, effect }) => {
      const shortWhy = parseBlockedGroup(why ?? '')?.problem ?? why;
      return { what, since, ...(shortWhy && { why: shortWhy }), ...(effect && { effect }) };
    });
  const isOnPurpose = parts.some(({ topic }) => topic === 'blocks');
  return isOnPurpose ? [...effects, { what: 'Somebody causes network faults on purpose' }] : effects;
}

/** The choices of the operator, each once. The advice of an outage wins, because it says how many nodes are needed. */
function adviceOn(absent: Rows, parts: readonly Traced[], model: ClusterModel): readonly Advice[] {
  const { rows } = model;
  const adviceOf = (wanted: Traced['topic']): readonly Advice[] =>
    parts.filter(({ topic }) => topic === wanted).map(({ todo = '', commands = [] }) => ({ todo, commands }));
  const complete = (advice: Advice): Advice => completedAdvice(advice, model);
  const [blocks, outages] = [adviceOf('blocks'), adviceOf('outage')];
  const startable = having(absent, 'ended', 'stopped', 'away');
  const needsStart = startable.length > 0 && outages.length === 0;
  const needsCheck = blocks.length === 0 && having(absent, 'cut', 'away', 'silent').length > 0;
  const start = needsStart ? [complete(startAdvice(rows, startable))] : outages;
  const check = needsCheck ? [complete(networkAdvice(rows, peersToCheck(absent, rows)))] : [];
  return withoutRepeats([
    ...healAdvice(blocks, rows),
    // On the smaller side of a partition, the missing nodes probably run, so the network comes first.
    ...(ownViewText(model) === undefined ? [...start, ...check] : [...check, ...start]),
    ...groupAdvice(parts, rows).map(complete),
    ...adviceOf('files'),
  ]);
}

/** The nodes that the node that was asked does not reach. */
function peersToCheck(absent: Rows, rows: Rows): readonly string[] {
  const isInMinority = absent.some(({ isSelf }) => isSelf);
  return namesOf(isInMinority ? rows.filter(({ isAcross }) => isAcross) : having(absent, 'cut', 'away', 'silent'));
}

/** A local cluster has one command for all its nodes. */
function healAdvice(blocks: readonly Advice[], rows: Rows): readonly Advice[] {
  if (blocks.length === 0) {
    return [];
  }
  const startCommand = rows.find(({ isSelf }) => isSelf)?.startCommand ?? '';
  const [, flags] = /^grp cluster restart \{name\}(.*)$/.exec(startCommand) ?? [];
  return flags === undefined ? blocks : [{ todo: 'End them:', commands: [`grp cluster heal${flags}`] }];
}

/** The choices for the first member whose multicast group is blocked. */
function groupAdvice(parts: readonly Traced[], rows: Rows): readonly Advice[] {
  const part = parts.find(({ why = '' }) => parseBlockedGroup(why) !== undefined);
  const blocked = parseBlockedGroup(part?.why ?? '');
  const member = rows.find(({ name }) => name === part?.nodes?.[0]);
  if (blocked === undefined || member === undefined) {
    return [];
  }
  return blockedGroupAdvice(blocked, respondingIn(rows), member);
}

/** The choices for the node that was asked if its multicast group is blocked, as a headline has them. */
export function groupRemedies(blocked: BlockedGroup, model: ClusterModel): readonly Advice[] {
  const { rows } = model;
  const responding = respondingIn(rows);
  const silent = rows.filter(({ name }) => blocked.lost.includes(name) && !responding.includes(name));
  const running = rows.filter((row) => blocked.lost.includes(row.name) && !hasEnded(row));
  const self = rows.find(({ isSelf }) => isSelf);
  const isUnknown = silent.length + running.length === 0;
  const choices = [
    ...(isUnknown ? [{ todo: `Repair the network, or start ${listText(blocked.lost)} again.` }] : []),
    ...(silent.length > 0 ? [startAdvice(rows, silent)] : []),
    ...(running.length > 0 ? [networkAdvice(rows, namesOf(running))] : []),
    ...blockedGroupAdvice(blocked, responding, self),
  ];
  return withoutRepeats(choices.map((choice) => completedAdvice(choice, model)));
}

function completedAdvice({ todo = '', commands = [] }: Advice, model: ClusterModel): Advice {
  return { todo, commands: commands.map((command) => completed(command, model)) };
}

/** Choices with the same words share them, and a command stands only at its first place. */
function withoutRepeats(all: readonly Advice[]): readonly Advice[] {
  const seen = new Set<string>();
  return [...groupBy(all, ({ todo = '' }) => todo)].flatMap(([todo, same]) => {
    const given = new Set(same.flatMap(({ commands = [] }) => commands));
    const commands = [...given].filter((command) => !seen.has(command));
    for (const command of commands) {
      seen.add(command);
    }
    const isRepeat = given.size > 0 && commands.length === 0;
    // The advice to start a node is still needed if only the check of its host has been given before.
    if (isRepeat && todo.endsWith(hostCheckWords)) return { todo: todo.slice(0, -hostCheckWords.length), commands };
    return todo === '' || isRepeat ? [] : { todo, commands };
  });
}
