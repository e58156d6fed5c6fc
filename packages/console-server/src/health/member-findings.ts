// Nodes that are down, cut off, silent or slow.
import { listText } from '@grp/core';
import { namesOf, networkAdvice, startAdvice } from './advice.ts';
import {
  hasEnded,
  isUnseen,
  shownState,
  stateSince,
  type ClusterModel,
  type NodeRow,
} from '../cluster/cluster-state.ts';
import { byTime, does, is, type Finding, type Traced } from './finding.ts';
import { ownViewText } from '../own-view.ts';
import { spareText } from './services.ts';

type Rows = readonly NodeRow[];

/** @param rows the nodes for whose absence no other cause is known */
export function memberFindings(rows: Rows, model: ClusterModel): readonly Traced[] {
  const ended = rows.filter((row) => row.state === 'down' && hasEnded(row));
  const away = rows.filter((row) => row.state === 'down' && !hasEnded(row));
  const silent = rows.filter((row) => shownState(row) === 'silent');
  const suspect = rows.filter(({ state }) => state === 'suspect');
  const unseen = rows.filter((row) => (row.state === 'alive' || row.state === 'unknown') && isUnseen(row));
  const awaited = rows.filter(({ state, reach, version }) => state !== 'down' && reach === 'late' && version === '');
  const effect = spareText(model);
  const found: Traced[] = [];
  const report = (level: Finding['level'], some: Rows, what: string, more: (same: Rows) => Partial<Finding>): void => {
    for (const { since, same } of byTime(some, stateSince)) {
      const names = namesOf(same);
      const who = `${listText(names)} ${what.startsWith('?') ? does(names) : is(names)}`;
      found.push({ level, what: `${who} ${what.replace('?', '')}`, since, ...absenceOf(same), ...more(same) });
    }
  };
  report('trouble', ended, 'down', (same) => ({ ...(effect && { effect }), ...startAdvice(model.rows, same) }));
  const ifAway = [effect, ownViewText(model)].filter(Boolean).join(' ');
  for (const { since, same } of byTime(away, ({ changedAt }) => changedAt)) {
    const finding = awayFinding(rows, same, away.length);
    found.push({ ...finding, since, ...absenceOf(same), ...(ifAway && { effect: ifAway }) });
  }
  const verdict = (same: Rows): Partial<Finding> => ({
    effect: `The other nodes decide within seconds whether ${same.length === 1 ? 'it is' : 'they are'} down.`,
  });
  report('trouble', silent, '?not respond', (same) => ({ ...verdict(same), ...networkAdvice(rows, namesOf(same)) }));
  report('notice', suspect, 'slow to respond', verdict);
  const [asked, unknown] = [namesOf(awaited), namesOf(unseen)];
  if (asked.length > 0) {
    found.push({
      level: 'notice',
      what: `${listText(asked)} ${asked.length === 1 ? 'has' : 'have'} not responded yet`,
    });
  }
  if (unknown.length > 0) {
    found.push({
      level: 'notice',
      what: `${listText(unknown)} ${is(unknown)} in an unknown state`,
      why: 'only nodes of this release and with the same cluster key tell their status',
      todo: 'Older releases tell it if all nodes have --http ADDRESS:PORT and the same --token-file.',
    });
  }
  const split = disagreements(rows);
  if (split !== undefined && [...ended, ...away, ...suspect, ...silent].length === 0) {
    found.push({ level: 'notice', what: split, ...networkAdvice(rows, namesOf(rows)) });
  }
  return found;
}

function absenceOf(rows: Rows): Pick<Traced, 'topic' | 'about'> {
  return { topic: 'absence', about: namesOf(rows) };
}

/** Members that are down in the membership, but may still run. @param awayCount with those that went at other times */
function awayFinding(rows: Rows, away: Rows, awayCount: number): Finding {
  const members = rows.filter(({ state }) => state !== 'left');
  const seen = members.length - awayCount;
  const heard = namesOf(away.filter(({ isAcross }) => isAcross));
  const names = namesOf(away);
  const common = { level: 'trouble' } as const;
  const side = `this side sees ${seen} of ${members.length} nodes`;
  const advice = networkAdvice(rows, names);
  if (heard.length > 0) {
    const direct = away.filter(({ reach }) => reach === 'ok');
    const protocol = direct.some(({ http }) => http === undefined) ? 'TCP' : 'HTTP';
    const way = direct.length < heard.length ? 'to some nodes' : `over ${protocol}`;
    const why = `${side}, and ${listText(heard)} still ${heard.length === 1 ? 'responds' : 'respond'} ${way}`;
    return { ...common, what: `The network to ${listText(names)} is cut`, why, ...advice };
  }
  const start = startAdvice(rows, away);
  const todo = `${advice.todo?.slice(0, -1)}, or start ${names.length === 1 ? 'it' : 'them'}:`;
  const commands = [...new Set([...(advice.commands ?? []), ...(start.commands ?? [])])];
  return { ...common, what: `${listText(names)} ${is(names)} down or cut off`, why: side, todo, commands };
}

/** Two living members whose lists differ. */
function disagreements(rows: Rows): string | undefined {
  for (const row of rows) {
    for (const [name, state] of row.sees) {
      const other = rows.find((one) => one.sees.has(name) && one.sees.get(name) !== state);
      if (other !== undefined) {
        return `The nodes disagree: for ${row.name}, ${name} is ${state}, and for ${other.name}, it is ${other.sees.get(name)}`;
      }
    }
  }
  return undefined;
}
