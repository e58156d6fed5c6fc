// The rows of docs/limits.md, and their figures. The checks have no figures of their own, so they test what the page says.
import { readFileSync } from 'node:fs';
import type { Rig } from './rig.ts';

/** A check. Its name begins with its group: `keys/leases`. */
export interface Part {
  readonly name: string;
  /** The first cell of its row, in the table of its group. */
  readonly row?: string;
  /** Gets the figures of its row, in bytes, seconds or as counts. It must have a parameter for each. */
  readonly run: (rig: Rig, ...figures: number[]) => Promise<void>;
}

interface Row {
  readonly group: string;
  readonly what: string;
  readonly figures: readonly number[];
}

/** The group of each section, and the heading of the column with its figures. */
const sections: Readonly<Record<string, readonly [group: string, column: string]>> = {
  'Key-value store': ['keys', 'grp'],
  'Files and S3': ['files', 'Limit'],
  Raft: ['raft', 'Limit'],
  Messages: ['messages', 'Limit'],
};

const units: Readonly<Record<string, number>> = {
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  MB: 1e6,
  days: 86_400,
  year: 365 * 86_400,
};

/** Reads the tables of these sections. @throws Error a section or its column is missing */
export function readRows(
  page = readFileSync(new URL('../../../../../docs/limits.md', import.meta.url), 'utf8'),
): readonly Row[] {
  return Object.entries(sections).flatMap(([heading, [group, column]]) => {
    const text = page.split(/^## /m).find((section) => section.startsWith(`${heading}\n`)) ?? '';
    const lines = text.split('\n').filter((line) => line.startsWith('|'));
    const [head = [], , ...rows] = lines.map((line) => line.split('|').map((cell) => cell.trim()));
    const at = head.indexOf(column);
    if (at === -1) throw new Error(`docs/limits.md has no table with the column "${column}" under "${heading}"`);
    return rows.map((cells) => ({ group, what: cells[1] ?? '', figures: figuresIn(cells[at] ?? '') }));
  });
}

/** The numbers of a text. Digits in a word, such as `UTF-8` or `S3`, do not count. */
function figuresIn(cell: string): readonly number[] {
  const found = cell.matchAll(/(?<![\w-])(\d+(?:,\d{3})*(?:\.\d+)?)(?: (\w+))?/g);
  return Array.from(found, ([, digits = '', unit = '']) => Number(digits.replaceAll(',', '')) * (units[unit] ?? 1));
}

function belongs({ group, what }: Row, { name, row }: Part): boolean {
  return row === what && name.startsWith(`${group}/`);
}

export function figuresOf(rows: readonly Row[], part: Part): readonly number[] {
  return rows.find((row) => belongs(row, part))?.figures ?? [];
}

/** Names each row and each figure without a check, and each check without its row. */
export function mismatches(rows: readonly Row[], parts: readonly Part[]): readonly string[] {
  const unchecked = rows.filter((row) => !parts.some((part) => belongs(row, part)));
  const wrong = parts.flatMap((part) => {
    const figures = rows.find((row) => belongs(row, part))?.figures;
    const takes = part.run.length - 1;
    if (figures === undefined) return part.row === undefined ? [] : [`${part.name}: there is no row "${part.row}"`];
    return figures.length === takes ? [] : [`${part.name} checks ${takes} figures, and its row has ${figures.length}`];
  });
  return [...unchecked.map(({ group, what }) => `${group}: the row "${what}" has no check`), ...wrong];
}
