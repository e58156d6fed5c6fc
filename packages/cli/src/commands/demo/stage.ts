// Helpers for the scenarios ("acts") of `grp demo`, which story.ts runs. The first half of this file turns
// measurements into rows of the final report. The second half is the narrator, which tells the user what is happening
// while the acts run.
import { membersText, timeText, type MembersDocument, type Terminal } from '@grp/node/api';
import type { GrpCommand } from '../../frame/base.ts';
import { terminalOf, textWidth, type Progress } from '../../frame/output.ts';
import { depthOf, swatch } from '../gms/wall/terminal.ts';

/** A measurement that is only reported, because no guarantee applies to it. */
export interface Fact {
  readonly what: string;
  readonly measured: string;
}

/** A measurement that is checked against a guarantee (a "promise") for the default settings on one host. */
export interface Judgement extends Fact {
  readonly promised: string;
  /** Whether the guarantee held. */
  readonly kept: boolean;
}

/**
 * How long it took until the first node, and until the last node, noticed a change such as a crash. `firstMs` is null
 * if no node noticed it, and `lastMs` is null unless all nodes did.
 */
export interface Spread {
  readonly firstMs: number | null;
  readonly lastMs: number | null;
}

/**
 * Calculates the spread from the times at which the nodes noticed a change that happened at `since`.
 * @param expected the number of nodes that should notice the change
 */
export function spreadOf(arrivals: Iterable<number>, since: number, expected: number): Spread {
  const delays = [...arrivals].map((at) => Math.round(at - since)).toSorted((a, b) => a - b);
  return { firstMs: delays[0] ?? null, lastMs: delays.length < expected ? null : (delays.at(-1) ?? null) };
}

/** Checks that a duration is at most `limitMs`. A duration of null means that the event never happened. */
export function within(what: string, ms: number | null, limitMs: number): Judgement {
  const measured = ms === null ? 'never' : timeText(ms);
  return { what, measured, promised: `≤ ${limitMs / 1_000} s`, kept: ms !== null && ms <= limitMs };
}

/** Checks that the list of problems `found` is empty. The report shows the first three problems. */
export function none(what: string, found: readonly string[]): Judgement {
  const more = found.length > 3 ? `, and ${found.length - 3} more` : '';
  const measured = found.length === 0 ? 'none' : `${found.slice(0, 3).join(', ')}${more}`;
  return { what, measured, promised: 'none', kept: found.length === 0 };
}

/** Checks that a condition holds. */
export function holds(what: string, isTrue: boolean): Judgement {
  return { what, measured: isTrue ? 'yes' : 'no', promised: 'yes', kept: isTrue };
}

/**
 * The names of the acts that `--act` can select, in the order in which they run. They are not in story.ts, so that
 * showing the help does not load the acts.
 */
export const actNames = ['group', 'job', 'chat', 'files', 'talk'] as const;

const indent = '   ';

/**
 * Wraps a text between words to fit `width` columns, not counting colour codes. If there is no width, as for a pipe,
 * the text is not wrapped.
 * @param first the prefix of the first line
 * @param further the prefix of the other lines
 */
export function fitted(text: string, width: number | undefined, first = '', further = first): string {
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const last = lines.at(-1);
    if (last === undefined) lines.push(first + word);
    else if (width === undefined || textWidth(`${last} ${word}`) <= width) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(further + word);
  }
  return lines.join('\n');
}

/**
 * Creates the narrator, which prints numbered headings ("chapters") with indented text and tables below them.
 * `progress` shows a temporary status line, which the next output clears.
 */
export function narratorOf(grp: Pick<GrpCommand, 'colours' | 'terminal' | 'print'>, progress: Progress) {
  const { bold } = grp.colours;
  const depth = depthOf(process.stdout, !grp.colours.isColorSupported);
  let chapters = 0;
  const print = (text: string): void => {
    progress.close();
    grp.print(text);
  };
  const line = (text: string): void => print(fitted(text, grp.terminal.width, indent));
  return {
    chapter: (text: string) =>
      print(`${chapters === 0 ? '' : '\n'}${bold(fitted(text, grp.terminal.width, `${++chapters}. `, indent))}`),
    line,
    /** Prints the lines of `success` if all guarantees that they claim have held, and otherwise those that have not. */
    outcome: (judgements: readonly Judgement[], success: readonly string[]) => {
      const broken = judgements.filter(({ kept }) => !kept);
      if (broken.length === 0) for (const text of success) line(text);
      for (const { what, measured } of broken) line(`A check has failed (${what}: ${measured}).`);
    },
    members: (list: MembersDocument) => {
      const { colours, width } = grp.terminal;
      const narrower = terminalOf({ colours, width: width && width - indent.length });
      // Hide the tags, because the demo's nodes use them only to tell each other their ports.
      const table: Terminal['table'] = (rows, columns) =>
        narrower.table(
          rows,
          columns.filter(({ title }) => title !== 'TAGS'),
        );
      print(membersText(list, { ...narrower, table }).replaceAll(/^/gm, indent));
    },
    /** Prints one row for each node, with the node's latest colours, oldest first. */
    colours: (rows: readonly { readonly node: string; readonly colours: readonly string[] }[]) => {
      if (depth === 1) print('   (Two letters stand for one colour.)');
      for (const { node, colours } of rows) print(`   ${node} ${colours.map((hex) => swatch(hex, 2, depth)).join('')}`);
    },
    progress: (text: string) => progress.show(`   ${text}`),
  };
}

export type Narrator = ReturnType<typeof narratorOf>;
