import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Run } from '../bench/sections.ts';
import { pageRows, pageText } from '../bench/speed-page.ts';

/** The cells of each row of the first table. */
function parseTable(text: string): readonly (readonly string[])[] {
  const lines = /(?:^\|.*\n?)+/m.exec(text)?.[0].trim().split('\n') ?? [];
  return lines.slice(2).map((line) =>
    line
      .slice(1, -1)
      .split('|')
      .map((cell) => cell.trim()),
  );
}

test('a run gives the page its release, and only the chosen rows and peers', () => {
  const machine = {
    cores: 2,
    processor: 'P',
    memoryGiB: 4,
    system: 'S',
    node: '24',
    loadBefore: 0,
    stealPercent: 0,
    peers: [],
  };
  const table = [
    { what: 'Files: put 512 MiB', unit: 'MB/s', grp: [2], peers: { Ceph: [1], other: [3] } },
    { what: 'Another row', unit: 's', grp: [1] },
    { what: 'Chat: message, 64 clients', unit: '/s', grp: [5] },
  ];
  const run: Run = { startedAt: '2026-01-01', minutes: 1, turns: 1, machine, table, missing: ['etcd'], failed: [] };

  expect(pageText(run)).toMatch(/^Release: grp \d+\.\d+\.\d+\.\nMeasured on 2026-01-01 [^]*not measured: etcd/);
  expect(parseTable(pageText(run))).toEqual([
    ['Chat: message, 64 clients', '5 /s', '', ''],
    ['Files: put 512 MiB', '2 MB/s', 'Ceph: 1 MB/s', '2.00'],
  ]);
});

test('the page has one table of figures, with rows that the next run replaces', () => {
  const page = readFileSync(new URL('../../../docs/speed.md', import.meta.url), 'utf8');
  const [head, run = '', tail] = page.split(/<!-- bench:(?:start|end) -->/);
  const titles = parseTable(run).flatMap(([what = '']) => (what === '' ? [] : [what]));

  expect(titles.length).toBeGreaterThan(20);
  expect(titles).toEqual(pageRows.map(([what]) => what).filter((what) => titles.includes(what)));
  expect(page.match(/^\| What +\| +grp /gm)).toHaveLength(1);
  expect(`${head}${tail}`).not.toMatch(/\d–\d/);
});
