import { charts as definitions } from '@grp/node/api';
import { expect, test } from 'vitest';
import { Figures } from '../src/live/charts.ts';

const now = 1_700_000_000_000;

const node = (name: string, figures: readonly (readonly [seconds: number, figures: Record<string, number>])[]) => ({
  name,
  lines: figures.map(([seconds, one]) => ({ at: now + seconds * 1_000 + 4, figures: one })),
});

test('counters become rates without spikes, and a time without samples is a gap', () => {
  const figures = new Figures();
  const n1 = node('n1', [
    [-40, { cpu: 1, memory: 5 }],
    [-30, { cpu: 2, memory: 6 }],
    [-20, { cpu: 0.5, memory: 7 }],
    [0, { cpu: 1.5, memory: 8 }],
  ]);
  figures.take({ charts: definitions, nodes: [n1] }, now);
  figures.take({ charts: definitions, nodes: [n1, node('n2', [[0, { memory: 1 }]])] }, now);
  const shown = figures.charts().map(({ id, times, lines }) => [id, times.map((time) => time - now / 1_000), lines]);
  expect(shown).toEqual([
    ['cpu', [-30, -20, 0], [{ name: 'n1', values: [0.1, null, 0.05] }]],
    [
      'memory',
      [-40, -30, -20, -10, 0],
      [
        { name: 'n1', values: [5, 6, 7, null, 8] },
        { name: 'n2', values: [null, null, null, null, 1] },
      ],
    ],
  ]);
});

test('a figure that all nodes share has one line for each log, and old samples are forgotten', () => {
  const figures = new Figures();
  const samples = (commit: number) =>
    [-86_400, -20, -10, 0].map((at, index) => [at, { 'writes chat': commit + index * 10 }] as const);
  figures.take({ charts: definitions, nodes: [node('n1', samples(0)), node('n2', samples(3))] }, now);
  expect(figures.charts()).toMatchObject([{ id: 'writes', lines: [{ name: 'chat', values: [1, 1] }] }]);
});
