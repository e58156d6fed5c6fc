// The benchmarks that `all.ts` runs, and the text that it makes of their figures.
import { markdownTable, ratioOf, ratioText, tableText, valuesText, type Figure } from '@grp/testkit/bench/turns';

/** A benchmark that takes `turnOptions`, and prints a JSON document with the field `table`. */
export interface Section {
  readonly name: string;
  /** The package whose `bench` directory has it. */
  readonly of: string;
  readonly args?: readonly string[];
  /** For `bench -- large`: ten times the size. Missing: the section does not run there. */
  readonly largeArgs?: readonly string[];
  /** It takes no `turnOptions` and measures one turn, so it runs once for each turn. */
  readonly isOneTurn?: boolean;
  /** It runs only with `--long`, or if it is named. */
  readonly isLong?: boolean;
}

/** So that a run without `--long` takes about half an hour. */
const shortTurns = ['--seconds', '0.7'];

export const sections: readonly Section[] = [
  { name: 'crash', of: 'cli' },
  { name: 'raft', of: 'raft', args: shortTurns },
  { name: 'kv', of: 'cli', args: shortTurns },
  { name: 'command', of: 'cli' },
  { name: 'streams', of: 'node' },
  { name: 'embedded', of: 'kv-server' },
  { name: 'chat', of: 'chat', args: shortTurns },
  { name: 'dfs', of: 'dfs' },
  { name: 'metadata', of: 'dfs', largeArgs: ['--files', '1000000'] },
  { name: 'gms', of: 'gms', largeArgs: ['--sizes', '16', '--alone'] },
  {
    name: 'messenger',
    of: 'messenger',
    args: ['--messages', '1000'],
    largeArgs: ['--messages', '400', '--clients', '250'],
  },
  { name: 'sim-swim', of: 'lab', args: ['1000', '20', '0'], isOneTurn: true },
  { name: 'node', of: 'cli', largeArgs: ['--keys', '1000000', '--files', '0'] },
  { name: 'node-start', of: 'cli' },
  { name: 'growth', of: 'cli', isLong: true },
  { name: 'open-node', of: 'node', isLong: true },
  { name: 'connect-node', of: 'node', isLong: true },
  { name: 'sweep', of: 'cli', isLong: true },
  { name: 'chat-pages', of: 'node', isLong: true },
  { name: 'million', of: 'kv-server', isLong: true },
  { name: 'thread', of: 'kv-server', isLong: true },
  { name: 'restart', of: 'cli', isLong: true },
  { name: 'refill', of: 'dfs', isLong: true },
  { name: 'new-server', of: 'dfs', isLong: true },
  { name: 'backup', of: 'cli', isLong: true },
  { name: 'network', of: 'cli', isLong: true },
  { name: 'slow-line', of: 'cli', isLong: true },
  { name: 'slow-node', of: 'cli', isLong: true },
];

/** One run of `all.ts`. */
export interface Run {
  readonly startedAt: string;
  readonly minutes: number;
  readonly turns: number;
  readonly machine: {
    readonly cores: number;
    readonly processor: string;
    readonly memoryGiB: number;
    readonly system: string;
    readonly node: string;
    readonly loadBefore: number;
    /** Steal time: the share of the CPU that the host of a virtual machine gave to others. */
    readonly stealPercent: number;
    /** With their versions. */
    readonly peers: readonly string[];
  };
  readonly table: readonly Figure[];
  readonly missing: readonly string[];
  readonly failed: readonly { readonly section: string; readonly reason: string }[];
}

/** Joins the turns of rows with the same name. */
export function joined(figures: readonly Figure[]): readonly Figure[] {
  return [...Map.groupBy(figures, ({ what }) => what).values()].map((same) => ({
    ...(same[0] as Figure),
    grp: same.flatMap(({ grp }) => grp),
  }));
}

/** The lines of a section's output that a reader of its figures must know: a peer is missing, or requests went wrong. */
export function notesIn(output: string): readonly string[] {
  return output.split('\n').filter((line) => line.startsWith('Fault: ') || line.includes(' is not measured: '));
}

/** The machine and the table, in Markdown. */
export function runText({ startedAt, minutes, machine, table, missing, failed }: Run): string {
  const { cores, processor, memoryGiB, system, node, loadBefore, stealPercent, peers } = machine;
  return [
    `Measured on ${startedAt.slice(0, 10)} in ${minutes} minutes: ${cores} × ${processor}, ${memoryGiB} GiB, ${system}, Node.js ${node}, load ${loadBefore} at the start, ${stealPercent} % steal time.`,
    ...(peers.length > 0 ? [`Peers: ${peers.join(', ')}.`] : []),
    ...(missing.length > 0 ? [`Not installed, so not measured: ${missing.join(', ')}.`] : []),
    ...failed.map(({ section, reason }) => `No figures from ${section}: ${reason}.`),
    '',
    tableText(table),
  ].join('\n');
}

const markers = /(<!-- bench:start -->\n).*(<!-- bench:end -->)/s;

/** The page with this text between its two markers. */
export function pageWith(page: string, text: string): string {
  if (!markers.test(page)) throw new Error('the page has no lines <!-- bench:start --> and <!-- bench:end -->');
  return page.replace(markers, (_, start: string, end: string) => `${start}\n${text}\n\n${end}`);
}

/** grp's figures of two runs side by side. A row has changed only if the two ranges do not overlap. */
export function changesText(before: readonly Figure[], after: readonly Figure[]): string {
  const lines = after.flatMap((figure) => {
    const { what, unit, grp } = figure;
    const earlier = before.find((one) => one.what === what)?.grp;
    if (earlier === undefined) return [];
    const isApart = Math.min(...grp) > Math.max(...earlier) || Math.max(...grp) < Math.min(...earlier);
    const ratio = ratioOf(figure, earlier);
    const verdict = !isApart || ratio === 1 ? '' : ratio > 1 ? 'better' : 'worse';
    return [[what, valuesText(earlier, unit), valuesText(grp, unit), ratioText(figure, earlier), verdict]];
  });
  return markdownTable(['What', 'Before', 'After', 'Ratio', 'Beyond the noise'], lines);
}
