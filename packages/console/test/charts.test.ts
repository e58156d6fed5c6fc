import { charts as definitions, histograms } from '@grp/node/api';
import { expect, test } from 'vitest';
import { Figures, quantileText } from '../src/live/charts.ts';
import { laneText, stretchOf, ticksOf } from '../src/live/timeline.ts';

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

test('a histogram has what all nodes have counted in the chosen time, also across a restart', () => {
  const counting = (name: string, ...all: readonly (readonly number[])[]) => ({
    name,
    lines: all.map((syncs, index) => ({ at: now + index * 10_000, counts: { syncs, requests: [] } })),
  });
  const figures = new Figures();
  const nodes = [counting('n1', [500], [600], [690, 5]), counting('n2', [7, 7], [9, 9], [0, 3, 0, 2])];
  figures.take({ charts: [], histograms, nodes }, now);
  const [syncs, ...others] = figures.distributions(now + 15_000);
  expect([syncs?.counts.slice(0, 5), others]).toEqual([[90, 8, 0, 2, 0], []]);
  expect([0.5, 0.99].map((share) => syncs && quantileText(syncs, share))).toEqual(['up to 0.5 ms', 'up to 5 ms']);
});

test('a lane sums up the outages of the time that is shown, without elections', () => {
  const stretch = stretchOf(10, 1_000_000, [0]);
  const spans = [
    { kind: 'outage', from: 100_000, to: 200_000 },
    { kind: 'outage', from: 390_000, to: 410_000 },
    { kind: 'election', from: 500_000, to: 500_500 },
    { kind: 'outage', from: 995_000, to: undefined },
  ] as const;
  expect(laneText({ of: 'service', name: 'the chat', spans }, stretch)).toBe('2 outages, 15 s');
  const restart = [
    { kind: 'stopped', from: stretch.from, to: stretch.from + 2_000 },
    { kind: 'unready', from: stretch.from + 2_000, to: stretch.from + 5_000 },
  ] as const;
  expect(laneText({ of: 'node', name: 'n1', spans: restart }, stretch)).toBe('2 interruptions, 5.0 s');
  expect(ticksOf(stretch)).toEqual([600_000, 900_000]);
  expect(stretchOf(720, 1_000_000, [990_000])).toEqual({ from: 880_000, to: 1_000_000 });
});
