import { membersText, timeText, type MembersDocument, type Terminal } from '@grp/node/api';
import type { GrpCommand } from '../../frame/base.ts';
import { terminalOf, textWidth, type Progress } from '../../frame/output.ts';
import { depthOf, swatch } from '../gms/wall/terminal.ts';

/** A measured value without a promise. */
export interface Fact {
  readonly what: string;
  readonly measured: string;
}

/** A measured value, compared with the promise for default settings on one host. */
export interface Judgement extends Fact {
  readonly promised: string;
  readonly kept: boolean;
}

/** The time from the cause until the first and the last list had the change. Null: never. */
export interface Spread {
  readonly firstMs: number | null;
  readonly lastMs: number | null;
}

/** Calculates the spread over `expected` lists. `lastMs` is null unless all of them have the change. */
export function spreadOf(arrivals: Iterable<number>, since: number, expected: number): Spread {
  const delays = [...arrivals].map((at) => Math.round(at - since)).toSorted((a, b) => a - b);
  return { firstMs: delays[0] ?? null, lastMs: delays.length < expected ? null : (delays.at(-1) ?? null) };
}

/** Checks that a time is within its limit. */
export function within(what: string, ms: number | null, limitMs: number): Judgement {
  const measured = ms === null ? 'never' : timeText(ms);
  return { what, measured, promised: `≤ ${limitMs / 1_000} s`, kept: ms !== null && ms <= limitMs };
}

/** Checks that there are none. */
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
 * The names of the acts of the demo, in order, without the first one. They are in their own file, so that help does not
 * load the acts.
 */
export const actNames = ['group', 'job', 'chat', 'files', 'talk'] as const;

const indent = '   ';

/**
 * Breaks a text between words, so that it fits a terminal. Colours take no room. Without a width, as for a pipe, each
 * line stays whole.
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

/** Shows the story as it happens. */
export function narratorOf(grp: Pick<GrpCommand, 'colours' | 'terminal' | 'print'>, progress: Progress) {
  const { bold } = grp.colours;
  const depth = depthOf(process.stdout, !grp.colours.isColorSupported);
  let chapters = 0;
  const print = (text: string): void => {
    progress.close();
    grp.print(text);
  };
  return {
    chapter: (text: string) =>
      print(`${chapters === 0 ? '' : '\n'}${bold(fitted(text, grp.terminal.width, `${++chapters}. `, indent))}`),
    line: (text: string) => print(fitted(text, grp.terminal.width, indent)),
    members: (list: MembersDocument) => {
      const { colours, width } = grp.terminal;
      const narrower = terminalOf({ colours, width: width && width - indent.length });
      // The nodes of the demo have only the tags in which they tell each other their ports.
      const table: Terminal['table'] = (rows, columns) =>
        narrower.table(
          rows,
          columns.filter(({ title }) => title !== 'TAGS'),
        );
      print(membersText(list, { ...narrower, table }).replaceAll(/^/gm, indent));
    },
    /** One row for each node, with its last colours, oldest first. */
    colours: (rows: readonly { readonly node: string; readonly colours: readonly string[] }[]) => {
      if (depth === 1) print('   (Two letters stand for one colour.)');
      for (const { node, colours } of rows) print(`   ${node} ${colours.map((hex) => swatch(hex, 2, depth)).join('')}`);
    },
    progress: (text: string) => progress.show(`   ${text}`),
  };
}

export type Narrator = ReturnType<typeof narratorOf>;
