import { existsSync, readFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startPeer } from '@grp/testkit/bench/measuring';
import { delaysOf } from '@grp/testkit/bench/timing';
import { figureOf, inTurns, ratioOf, steadinessOf, tableText } from '@grp/testkit/bench/turns';
import { changesText, joined, notesIn, pageWith, sections } from '../bench/sections.ts';

const cellsOf = (table: string): string[][] =>
  table
    .split('\n')
    .slice(2)
    .map((line) =>
      line
        .slice(1, -1)
        .split('|')
        .map((cell) => cell.trim()),
    );

test('every section of the table is a program', () => {
  const missing = sections.filter(
    ({ name, of }) => !existsSync(new URL(`../../${of}/bench/${name}.ts`, import.meta.url)),
  );
  expect(missing).toEqual([]);
});

test('the sides take turns, and each round begins with the next side', async () => {
  let count = 0;
  const next = async (): Promise<number> => count++;
  expect(await inTurns(3, { grp: next, missing: undefined, etcd: next })).toEqual({ grp: [0, 3, 4], etcd: [1, 2, 5] });
});

test('the medians decide a row, and a ratio above 1 means that grp is better', () => {
  const turns = { grp: [900, 100, 110, 90, 105], etcd: [210, 200, 220, 10, 230] };
  const ratio = (isLessBetter: boolean): number =>
    ratioOf(figureOf({ what: 'Put', unit: '', isLessBetter }, turns, Number), turns.etcd);
  expect([ratio(false), ratio(true)]).toEqual([0.5, 2]);
});

test('the table shows median and range, a line for each peer, and nothing that was not measured', () => {
  const peers = { etcd: [1_000], Ceph: [], NATS: [4_000] };
  const figures = [
    { what: 'Put', unit: '/s', grp: [2_000, 1_234, 3_000], peers },
    { what: 'Get', unit: '/s', grp: [] },
    { what: 'Start', unit: 's', grp: [0.5] },
  ];
  expect(cellsOf(tableText(figures))).toEqual([
    ['Put', '2,000 /s (1,230–3,000)', 'etcd: 1,000 /s', '2.00'],
    ['', '', 'NATS: 4,000 /s', '0.50'],
    ['Start', '0.5 s', '', ''],
  ]);
});

test.each([true, false])('a median of zero gives no ratio (less is better: %s)', (isLessBetter) => {
  const row = (own: number, theirs: number) => ({
    what: 'Calls',
    unit: '%',
    isLessBetter,
    grp: [own],
    peers: { etcd: [theirs] },
  });
  const ratios = cellsOf(tableText([row(100, 0), row(0, 100), row(0, 0)])).map((cells) => cells[3]);
  expect(ratios).toEqual(['', '', '']);
  expect(cellsOf(changesText([row(0, 0)], [row(100, 0)]))[0]?.[3]).toBe('');
});

test('the slowest turn of each side is a part of its own median', () => {
  const figure = { what: 'Put', unit: '/s', grp: [100, 25, 200], peers: { etcd: [8, 10, 12] } };
  expect(steadinessOf(figure)).toMatchObject({ grp: [0.25], peers: { etcd: [0.8] } });
});

test('the period of the timer is no delay of the event loop, and a stall counts for all its length', () => {
  expect([0.5, 1, 1.25, 4].map(delaysOf)).toEqual([[0], [0], [0.25], [3, 2, 1, 0]]);
});

test('the runs of a section that measures one turn become one row', () => {
  const row = (what: string, ...grp: number[]) => ({ what, unit: 's', grp });
  expect(joined([row('a', 1), row('b', 2), row('a', 3), row('b', 4)])).toEqual([row('a', 1, 3), row('b', 2, 4)]);
});

test('of what a section prints, only missing peers and faults are shown', () => {
  const notes = ['Ceph is not measured: it is not installed', 'Fault: 3 requests to etcd failed'];
  expect(notesIn(['after 1 s: 5 entries in all lists', ...notes, ''].join('\n'))).toEqual(notes);
});

test('a peer that fails to start is stopped and noted, and one that starts keeps running', async () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const stopped: string[] = [];
  const start = (name: string, refusal?: string): Promise<string | undefined> =>
    startPeer(name, async (onFailure) => {
      onFailure.defer(() => void stopped.push(name));
      if (refusal !== undefined) throw new Error(refusal);
      return name;
    });

  expect([await start('NATS', 'no suitable peers\nfor placement'), await start('etcd')]).toEqual([undefined, 'etcd']);
  expect(stopped).toEqual(['NATS']);
  expect(notesIn(write.mock.calls.join(''))).toEqual(['NATS is not measured: no suitable peers for placement']);
});

test('a row has changed only if its range has left the earlier one', () => {
  const verdict = (grp: number[], isLessBetter: boolean): string | undefined => {
    const quantity = { what: 'Put', unit: '', isLessBetter };
    return cellsOf(changesText([{ ...quantity, grp: [10, 20] }], [{ ...quantity, grp }]))[0]?.at(-1);
  };
  expect([verdict([19, 40], false), verdict([21, 40], false), verdict([21, 40], true)]).toEqual([
    '',
    'better',
    'worse',
  ]);
});

test('a run replaces only the text between the markers of the page', () => {
  const page = readFileSync(new URL('../../../docs/speed.md', import.meta.url), 'utf8');
  const [head, , tail] = page.split(/<!-- bench:(?:start|end) -->/);
  expect(pageWith(page, 'costs $1')).toBe(`${head}<!-- bench:start -->\n\ncosts $1\n\n<!-- bench:end -->${tail}`);
  expect(() => pageWith('# Speed\n', '')).toThrow('has no lines');
});
