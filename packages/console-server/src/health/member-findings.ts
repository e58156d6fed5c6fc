// Reports the nodes that are unreachable, as seen from the node that was asked for the cluster's state. health.ts calls
// this as one of its checks. The cases are:
// - `ended`: the node is down, and its host refuses connections, so its process has certainly ended.
// - `away`: the node is down in the membership, but may be running behind a partition.
// - `silent`: the node does not respond to the request for its status, but the membership still lists it as alive.
// - `suspect`: the membership's failure detector suspects the node.
// - `unseen`: the node may be running, but its status cannot be read.
// - `awaited`: the node was first asked only a moment ago, and has not responded yet.
import { listText } from '@grp/core/internal';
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
import { ownViewText } from './own-view.ts';
import { spareText } from './services.ts';

type Rows = readonly NodeRow[];

/** @param rows the nodes to consider, which excludes those whose absence is explained by a wrong cluster key */
export function memberFindings(rows: Rows, model: ClusterModel): readonly Traced[] {
  const ended = rows.filter((row) => row.state === 'down' && hasEnded(row));
  const away = rows.filter((row) => row.state === 'down' && !hasEnded(row));
  const silent = rows.filter((row) => shownState(row) === 'silent');
  const suspect = rows.filter(({ state }) => state === 'suspect');
  const unseen = rows.filter((row) => (row.state === 'alive' || row.state === 'unknown') && isUnseen(row));
  const awaited = rows.filter(({ state, reach, version }) => state !== 'down' && reach === 'late' && version === '');
  const effect = spareText(model);
  const found: Traced[] = [];
  // Adds one finding for each set of nodes that failed at about the same time. `what` follows "is" or "are". If it
  // starts with "?", it follows "does" or "do" instead.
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
      why: 'only nodes with the console and the same cluster key tell their status',
      todo: 'Check that all nodes have the same --key-file.',
    });
  }
  // Member lists normally differ while news of a failure spreads, so report a difference only if no node is failing.
  const split = disagreements(rows);
  if (split !== undefined && [...ended, ...away, ...suspect, ...silent].length === 0) {
    found.push({ level: 'notice', what: split, ...networkAdvice(rows, namesOf(rows)) });
  }
  return found;
}

/** Marks a finding as saying that these nodes are unreachable, so that headlines.ts can attach its effects to it. */
function absenceOf(rows: Rows): Pick<Traced, 'topic' | 'about'> {
  return { topic: 'absence', about: namesOf(rows) };
}

/**
 * Reports nodes that are down in the membership, but may still be running. If any of them still responds, either to the
 * asked node or to another one, the finding blames the network.
 * @param awayCount the number of all such nodes, including those that went down at other times
 */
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
    const way = direct.length < heard.length ? 'to some nodes' : 'over TCP';
    const why = `${side}, and ${listText(heard)} still ${heard.length === 1 ? 'responds' : 'respond'} ${way}`;
    return { ...common, what: `The network to ${listText(names)} is cut`, why, ...advice };
  }
  const start = startAdvice(rows, away);
  const todo = `${advice.todo?.slice(0, -1)}, or start ${names.length === 1 ? 'it' : 'them'}:`;
  const commands = [...new Set([...(advice.commands ?? []), ...(start.commands ?? [])])];
  return { ...common, what: `${listText(names)} ${is(names)} down or cut off`, why: side, todo, commands };
}

/** Describes the first case in which two nodes list a member with different states, if there is one. */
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
