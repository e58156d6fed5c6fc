// The method of `docs/speed.md`: grp and its peers take turns, and a row of the table is the median of these turns with
// their range.
import { percentile, round } from '@grp/host/internal';

/** The options that `npm run bench -- all` passes to each of its sections. */
export const turnOptions = {
  json: { type: 'boolean', default: false },
  /** Measures only what the table of `docs/speed.md` shows. */
  table: { type: 'boolean', default: false },
  /** Measures no peer. */
  alone: { type: 'boolean', default: false },
  turns: { type: 'string', default: '5' },
} as const;

/** One turn of each system, by its name. Undefined: this system is not measured. */
export type Sides<Result> = Readonly<Record<string, ((turn: number) => Promise<Result>) | undefined>>;

/** The results of all turns of each system, by its name. */
export type Turns<Result> = Readonly<Record<string, readonly Result[]>>;

/**
 * Runs one turn of each side after the other, again and again, so that a drift of the disk or the CPU hits all sides.
 * Each round begins with the next side.
 */
export async function inTurns<Result>(turns: number, sides: Sides<Result>): Promise<Turns<Result>> {
  const all = Object.entries(sides).flatMap(([name, run]) => (run ? [{ name, run, results: [] as Result[] }] : []));
  for (let turn = 0; turn < turns; turn++) {
    const first = turn % all.length;
    for (const { run, results } of [...all.slice(first), ...all.slice(0, first)]) results.push(await run(turn));
  }
  return Object.fromEntries(all.map(({ name, results }) => [name, results]));
}

interface Quantity {
  readonly what: string;
  readonly unit: string;
  /** For times and sizes, the smaller figure is the better one. */
  readonly isLessBetter?: boolean;
}

/** One row of the table, with the value of every turn. A section prints its rows in the field `table` of its JSON. */
export interface Figure extends Quantity {
  readonly grp: readonly number[];
  readonly peers?: Turns<number>;
}

/** Takes one value from each turn. The side `grp` is ours, and all other sides are its peers. */
export function figureOf<Result>(quantity: Quantity, turns: Turns<Result>, valueOf: (turn: Result) => number): Figure {
  const values = Object.entries(turns).map(([name, results]) => [name, results.map(valueOf)] as const);
  const { grp = [], ...peers } = Object.fromEntries(values);
  return { ...quantity, grp, peers };
}

export function median(values: readonly number[]): number {
  return percentile(values, 0.5);
}

/** The slowest turn of each side of a throughput, as part of its median. */
export function steadinessOf({ what, grp, peers = {} }: Figure): Figure {
  const shareOf = (values: readonly number[]): readonly number[] => [Math.min(...values) / median(values)];
  const theirs = Object.fromEntries(Object.entries(peers).map(([peer, values]) => [peer, shareOf(values)]));
  return { what: `${what}, slowest turn as part of the median`, unit: '×', grp: shareOf(grp), peers: theirs };
}

/** The turn whose value is the median. */
export function medianTurn<Result>(results: readonly Result[], valueOf: (turn: Result) => number): Result {
  const middle = median(results.map(valueOf));
  return results.find((result) => valueOf(result) === middle) as Result;
}

/** How many times as good as these turns of another system grp is, by the medians. Above 1, grp is better. */
export function ratioOf({ grp, isLessBetter }: Figure, theirs: readonly number[]): number {
  return round(isLessBetter ? median(theirs) / median(grp) : median(grp) / median(theirs), 2);
}

/** Empty if a median is zero, because that gives no ratio. */
export function ratioText(figure: Figure, theirs: readonly number[]): string {
  return median(figure.grp) === 0 || median(theirs) === 0 ? '' : ratioOf(figure, theirs).toFixed(2);
}

/** The table in Markdown, aligned as the formatter of the repository aligns it. Each further peer has a further line. */
export function tableText(figures: readonly Figure[]): string {
  const lines = figures.flatMap((figure) => {
    const { what, unit, grp, peers = {} } = figure;
    if (grp.length === 0) return [];
    const others = Object.entries(peers)
      .filter(([, theirs]) => theirs.length > 0)
      .map(([peer, theirs]) => [`${peer}: ${valuesText(theirs, unit)}`, ratioText(figure, theirs)]);
    const [first = ['', ''], ...further] = others;
    return [[what, valuesText(grp, unit), ...first], ...further.map((cells) => ['', '', ...cells])];
  });
  return markdownTable(['What', 'grp', 'Compared with', 'Ratio'], lines);
}

/** The first column is aligned left, the others right. */
export function markdownTable(titles: readonly string[], lines: readonly (readonly string[])[]): string {
  const widths = titles.map((title, column) =>
    Math.max(title.length, ...lines.map((line) => line[column]?.length ?? 0)),
  );
  const rule = widths.map((width, column) => (column === 0 ? '-' : ':').padStart(width, '-'));
  const padded = (cell: string, column: number): string =>
    column === 0 ? cell.padEnd(widths[0] ?? 0) : cell.padStart(widths[column] ?? 0);
  return [titles, rule, ...lines].map((cells) => `| ${cells.map(padded).join(' | ')} |`).join('\n');
}

/** Such as `1,020 /s (980–1,100)`. Three digits are more than a benchmark can repeat. */
export function valuesText(values: readonly number[], unit: string): string {
  const [middle, least, most] = [median(values), Math.min(...values), Math.max(...values)].map((value) =>
    value.toLocaleString('en-US', { maximumSignificantDigits: 3 }),
  );
  return values.length === 1 ? `${middle} ${unit}` : `${middle} ${unit} (${least}–${most})`;
}
