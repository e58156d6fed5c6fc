// Renders a sample of `grp top` (sample.ts) as text, and describes the changes between two samples.
//
// A node runs one or more "roles" (services). The table has columns for the SWIM membership list (the role swim), for
// the multicast group (the role gms), and for the Raft groups of any other roles, which the screen calls "logs". Above
// the table come the "findings". Each describes a problem of the cluster and what to do about it.
import { stripVTControlCharacters } from 'node:util';
import { sanitizeText } from '@grp/core';
import { listText, groupBy } from '@grp/core/internal';
import { bytesText, findingText } from '@grp/node/api';
import { cutToHeight, type Colours, table, type TableColumn, wrap } from '../../frame/output.ts';
import type { GroupFigures, RaftFigures, TopNode, TopSample } from './sample.ts';

/** Describes what has changed between two samples, in one line of text for each change. */
export function changesBetween(before: TopSample, after: TopSample): readonly string[] {
  const known = new Map(before.nodes.map((node) => [node.name, node]));
  const lines: string[] = [];
  const oldCollector = before.through;
  const newCollector = after.through;
  if (oldCollector !== undefined && newCollector !== undefined && oldCollector.http !== newCollector.http) {
    lines.push(
      `${oldCollector.name} does not respond: ${newCollector.name} tells of the cluster now (${newCollector.http})`,
    );
  }
  for (const node of after.nodes) {
    const old = known.get(node.name);
    known.delete(node.name);
    lines.push(...(old === undefined ? [`${node.name} is there: ${node.state}`] : nodeChanges(old, node)));
  }
  for (const name of known.keys()) lines.push(`${name} is gone`);
  return lines;
}

function nodeChanges(old: TopNode, node: TopNode): readonly string[] {
  const { name } = node;
  const lines: string[] = [];
  if (old.state !== node.state) lines.push(`${name}: ${old.state}, now ${node.state}`);
  if (node.members !== null && old.members !== null && JSON.stringify(old.members) !== JSON.stringify(node.members)) {
    const { alive, suspect, down } = node.members;
    lines.push(`${name} lists ${alive} alive, ${suspect} suspect, ${down} down`);
  }
  const { group } = node;
  if (group !== null && old.group !== null) {
    if (group.status !== old.group.status) lines.push(`${name} in group ${group.name}: ${group.status}`);
    if (group.leads && (!old.group.leads || group.view !== old.group.view)) {
      lines.push(`${name} leads view ${group.view ?? '-'} of ${group.size}`);
    }
  }
  for (const { group: log, role, term } of node.raft) {
    const was = old.raft.find((one) => one.group === log);
    if (role === 'leader' && (was?.role !== 'leader' || was.term !== term)) {
      lines.push(`${name} leads the log ${log} in term ${term}`);
    }
  }
  return lines;
}

interface ScreenOptions {
  readonly colours: Colours;
  readonly width: number | undefined;
  /** The previous sample, for calculating rates. Without it, rates are averages since the counters were reset. */
  readonly before?: TopSample | undefined;
  /** The recent changes, one line each, oldest first. */
  readonly log?: readonly string[];
}

/** A node with its traffic in bytes per second. */
interface Row extends TopNode {
  readonly rates: { readonly bytesIn: number; readonly bytesOut: number } | undefined;
}

/** Renders the dashboard: a title line, the worst problems, a row for each node, and the recent changes. */
export function topText(sample: TopSample, { colours, width, before, log = [] }: ScreenOptions): string {
  const rows = sample.nodes.map((node): Row => ({ ...node, rates: ratesOf(node, sample, before) }));
  const changeLines = log.map((line) => sanitizeText(line).slice(0, (width ?? 100) - 1));
  return [
    titleLine(sample, colours, width),
    ...findingLines(sample, colours, width),
    ...reasonLines(sample, colours, width),
    '',
    table(rows, columns(rows, colours), { colours, width }),
    ...(changeLines.length === 0 ? [] : ['', colours.dim('LATELY'), ...changeLines]),
  ].join('\n');
}

const findingsMax = 3;

/** Renders the worst `findingsMax` problems, each with its advice and the commands that the user can copy. */
function findingLines(
  { findings = [], headlines = findings }: TopSample,
  { green, yellow, red }: Colours,
  width = 100,
): readonly string[] {
  const paints = { well: green, notice: yellow, trouble: red };
  const timeOf = (ms: number): string => new Date(ms).toISOString().slice(11, 19);
  const wrapped = (sentence: string): readonly string[] => wrap(sentence, width - 1).split('\n');
  const lines = headlines.slice(0, findingsMax).flatMap((one) => {
    const [sentence = '', ...others] = findingText(one, timeOf)
      .split('\n')
      .map((line) => sanitizeText(line));
    return [
      // Trouble that costs only redundancy is yellow, not red, because every service still works.
      ...wrapped(sentence).map(one.loses === 'redundancy' ? yellow : paints[one.level]),
      // An indented line is a command. Do not wrap it, so that it can be copied.
      ...others.flatMap((line) => (line.startsWith(' ') ? line : wrapped(line))),
    ];
  });
  const more = headlines.length - findingsMax;
  return more > 0 ? [...lines, yellow(`And ${more} more. See all with: grp doctor`)] : lines;
}

/**
 * Says why nodes are not ready, unless a finding on the screen already names them. For example, a node that has just
 * started has no finding yet. Nodes with the same reason share a line.
 */
function reasonLines(
  { nodes, findings = [], headlines = findings }: TopSample,
  { yellow }: Colours,
  width = 100,
): readonly string[] {
  const named = new Set(headlines.slice(0, findingsMax).flatMap((finding) => finding.nodes ?? []));
  const unreported = nodes.filter((node) => node.whyNotReady !== undefined && !named.has(node.name));
  return [...groupBy(unreported, (node) => node.whyNotReady)].slice(0, findingsMax).flatMap(([why, same]) => {
    const who = `${listText(same.map(({ name }) => name))} ${same.length === 1 ? 'is' : 'are'}`;
    return wrap(sanitizeText(`${who} not ready: ${why}`), width - 1)
      .split('\n')
      .map((line) => yellow(line));
  });
}

function titleLine({ at, nodes, through }: TopSample, { bold, green, yellow }: Colours, width = 100): string {
  const running = nodes.filter(({ state }) => state === 'running').length;
  const ready = nodes.filter((node) => node.ready).length;
  const unknown = nodes.filter(isUnknown).length;
  const counts = `${running} running, ${ready} ready${unknown === 0 ? '' : `, ${unknown} unknown`}`;
  const whole = `${nodes.length} node${nodes.length === 1 ? '' : 's'}, ${counts}`;
  const paint = ready === nodes.length ? green : yellow;
  const line = `${bold('grp top')}  ${at.slice(11, 19)} UTC  ${paint(whole)}`;
  if (through === undefined) return line;
  const source = `as ${sanitizeText(through.name)} sees them`;
  const fits = stripVTControlCharacters(`${line}  ${source}`).length < width;
  return `${line}${fits ? '  ' : '\n'}${source}`;
}

type TopColumn = TableColumn<Row>;

/**
 * Defines a column. In a narrow terminal, the columns with the highest `spare` are dropped first. Those with 0 are kept
 * for as long as possible.
 */
const column = (
  title: string,
  spare: number,
  text: TopColumn['text'],
  more: Pick<TopColumn, 'align' | 'paint'> = {},
): TopColumn => ({ title, spare, text, ...more });
const right = { align: 'right' } as const;

/** Returns the columns of the table, leaving out those for which no node has data. */
function columns(rows: readonly Row[], colours: Colours): readonly TopColumn[] {
  const any = (has: (row: Row) => boolean): boolean => rows.some((row) => has(row));
  return [
    ...nodeColumns(colours),
    ...(any(({ members }) => members !== null) ? [membershipColumn(colours)] : []),
    ...(any(({ group }) => group !== null) ? groupColumns(colours) : []),
    ...(any(({ raft }) => raft.length > 0) ? raftColumns(rows, colours) : []),
    ...(any(({ traffic }) => traffic !== null)
      ? [rateColumn('IN/S', 1, 'bytesIn'), rateColumn('OUT/S', 1, 'bytesOut')]
      : []),
    ...(any(({ summaries }) => summaries !== undefined) ? [column('SUMMARY', 1, summaryText)] : []),
    column('ROLES', 5, ({ roles }) => roles.join(','), { paint: colours.dim }),
  ];
}

function summaryText({ summaries = {} }: Row): string {
  return Object.values(summaries).join('; ') || '-';
}

/**
 * Whether the node may be up and running, so that its state is shown in yellow instead of red. `alive` and `suspect`
 * are states in the membership, which are used for a node that has sent no status.
 */
function mayBeRunning(state: string): boolean {
  return ['running', 'alive', 'suspect', 'unknown'].includes(state);
}

/** Whether the node has sent no status, although nothing suggests that it has failed. */
function isUnknown({ state, unseen }: TopNode): boolean {
  return unseen !== undefined && (state === 'alive' || state === 'unknown');
}

function stateText(node: TopNode): string {
  if (node.isCutOff === true) return 'cut off';
  if (isUnknown(node)) return 'unknown';
  return node.state === 'running' && !node.ready ? 'not ready' : node.state;
}

function nodeColumns({ green, yellow, red }: Colours): readonly TopColumn[] {
  return [
    column('NODE', 0, ({ name }) => name),
    column('STATE', 0, stateText, {
      paint: (cell, { state, ready, isCutOff = false }) =>
        ready && !isCutOff ? green(cell) : mayBeRunning(state) ? yellow(cell) : red(cell),
    }),
    column('UP', 4, ({ uptimeMs }) => (uptimeMs === null ? '-' : shortTime(uptimeMs)), right),
  ];
}

/**
 * The column that counts the members in a node's membership list. `4` means four alive, and `3 1? 1x` means three
 * alive, one suspect and one down.
 */
function membershipColumn({ yellow }: Colours): TopColumn {
  const textOf = ({ alive, suspect, down }: NonNullable<Row['members']>): string =>
    `${alive}${suspect > 0 ? ` ${suspect}?` : ''}${down > 0 ? ` ${down}x` : ''}`;
  return column('LIST', 1, ({ members }) => (members === null ? '-' : textOf(members)), {
    paint: (cell, { members }) => (members !== null && members.suspect + members.down > 0 ? yellow(cell) : cell),
  });
}

/** The columns for the multicast group: the view (`7/3` is view 7 with three members), and the delivered messages. */
function groupColumns({ yellow }: Colours): readonly TopColumn[] {
  const textOf = ({ status, view, size, leads }: GroupFigures): string =>
    status === 'joined' ? `${view ?? '-'}/${size}${leads ? ' leads' : ''}` : status;
  return [
    column('VIEW', 0, ({ group }) => (group === null ? '-' : textOf(group)), {
      paint: (cell, { group }) => (group !== null && group.status !== 'joined' ? yellow(cell) : cell),
    }),
    column('MSGS', 2, ({ group }) => (group === null ? '-' : String(group.delivered)), right),
  ];
}

/** A column for each Raft group with the node's role and term (`leader t4`), and one with its applied indexes. */
function raftColumns(rows: readonly Row[], { green }: Colours): readonly TopColumn[] {
  const groups = [...new Set(rows.flatMap(({ raft }) => raft.map(({ group }) => group)))];
  const applied = ({ raft }: Row): string => raft.map(({ appliedIndex }) => appliedIndex).join(' ') || '-';
  return [
    ...groups.map((group): TopColumn => {
      const logOf = ({ raft }: Row) => raft.find((log) => log.group === group);
      const textOf = (log: RaftFigures | undefined): string => (log ? `${log.role} t${log.term}` : '-');
      return column(groups.length === 1 ? 'LOG' : group.toUpperCase(), 0, (row) => textOf(logOf(row)), {
        paint: (cell, row) => (logOf(row)?.role === 'leader' ? green(cell) : cell),
      });
    }),
    column('APPLIED', 3, applied, right),
  ];
}

function rateColumn(title: string, spare: number, pick: 'bytesIn' | 'bytesOut'): TopColumn {
  return column(title, spare, ({ rates }) => (rates === undefined ? '-' : bytesText(rates[pick])), right);
}

/**
 * Returns a node's traffic in bytes per second since the sample `before`. If there is no such sample, or the node has
 * reset its counters since then, returns the average since the reset.
 */
export function ratesOf(node: TopNode, now: TopSample, before?: TopSample): Row['rates'] {
  const { traffic, uptimeMs } = node;
  if (traffic === null) return undefined;
  const old = before?.nodes.find(({ name }) => name === node.name)?.traffic;
  const isSameCounter = old !== undefined && old !== null && old.since === traffic.since;
  const from = isSameCounter ? old : { bytesIn: 0, bytesOut: 0 };
  const since = Date.parse(isSameCounter && before !== undefined ? before.at : traffic.since);
  const ageMs = Date.parse(now.at) - since;
  if (isSameCounter && ageMs < 0) return undefined; // this host's clock was set back
  // Here `ageMs` may compare our clock with the node's. The counters cannot be from the future or older than the node,
  // so such an age means that the clocks differ. Use the node's uptime instead.
  const isClockWrong = !isSameCounter && uptimeMs !== null && (ageMs < 0 || ageMs > uptimeMs + 1_000);
  const seconds = Math.max(0.001, (isClockWrong ? uptimeMs : ageMs) / 1_000);
  return {
    bytesIn: Math.max(0, traffic.bytesIn - from.bytesIn) / seconds,
    bytesOut: Math.max(0, traffic.bytesOut - from.bytesOut) / seconds,
  };
}

/** Formats a duration compactly: `45s`, `3m20s`, `2h05m`, `12d`. */
export function shortTime(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  const two = (value: number): string => String(value).padStart(2, '0');
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m${two(seconds % 60)}s`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3_600)}h${two(Math.floor((seconds % 3_600) / 60))}m`;
  return `${Math.floor(seconds / 86_400)}d`;
}

/**
 * Cuts the text to the height of the terminal, allowing for lines that the terminal wraps. We leave commands on one
 * line so that they can be copied, so a line can take several rows. If those rows were not counted, the top of the
 * dashboard would scroll out of view.
 */
export function cutToScreen(text: string, size: { readonly columns?: number; readonly rows?: number }): string {
  const { columns: width = 0, rows = 24 } = size;
  if (width === 0) return text;
  const rowsOf = (line: string): number => Math.max(1, Math.ceil(stripVTControlCharacters(line).length / width));
  const heightOf = (shown: string): number => shown.split('\n').reduce((sum, line) => sum + rowsOf(line), 0);
  // `cutToHeight` counts lines, not rows, so lower its limit until the result fits. At 3, it keeps only the title.
  let room = rows;
  while (room > 3 && heightOf(cutToHeight(text, room)) >= rows) room--;
  return cutToHeight(text, room);
}
