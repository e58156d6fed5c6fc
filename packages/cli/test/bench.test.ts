import { describe, expect, test } from 'vitest';
import {
  compare,
  judge,
  newsOfLine,
  planOf,
  summarize,
  type DetectionRun,
  type SizeResult,
} from '../bench/swim-measure.ts';

const run = (firstMs: number | null, lastMs: number | null): DetectionRun => ({
  victims: ['n2'],
  suspectedMs: 500,
  firstMs,
  lastMs,
  wronged: [],
});

const rate = { packets: 2, ipBytes: 105 };
const good: SizeResult = {
  members: 10,
  load: 0.5,
  formedMs: [1_000],
  steady: { seconds: 60, wire: { udp: rate, tcp: rate }, own: rate, cpuPercent: 0.3, residentBytes: 60e6 },
  kills: [run(900, 1_000), run(1_200, 1_300)],
  triples: [run(2_000, 2_500)],
  moves: [
    { type: 'leave', member: 'n2', firstMs: 10, lastMs: 20 },
    { type: 'join', member: 'n11', firstMs: 300, lastMs: 310 },
  ],
  wronged: [],
  healthySuspected: 0,
  notWhole: [],
};

describe('percentiles', () => {
  test('are values that were measured', () => {
    expect(summarize([40, 10, 30, 20])).toEqual({ p50: 20, p90: 40, p99: 40, max: 40 });
    expect(summarize(Array.from({ length: 100 }, (_, index) => index + 1))).toMatchObject({
      p50: 50,
      p90: 90,
      p99: 99,
    });
    expect(summarize([7])).toEqual({ p50: 7, p90: 7, p99: 7, max: 7 });
    expect(summarize([])).toBeUndefined();
  });

  test('count what never came as later than everything', () => {
    expect(summarize([1, null, 2])).toMatchObject({ p50: 2, p90: Infinity, max: Infinity });
  });
});

describe('promises', () => {
  test('are kept by good figures', () => {
    const { promises, targets } = judge([good]);
    expect(promises.length).toBeGreaterThanOrEqual(7);
    expect([...promises, ...targets].filter(({ kept }) => !kept)).toEqual([]);
  });

  test.each([
    ['one killed: first list', { kills: [run(900, 1_000), run(5_001, 5_500)] }],
    ['one killed: last list', { kills: [run(900, 6_001)] }],
    ['one killed: last list', { kills: [run(900, null)] }],
    ['one killed: first list', { kills: [run(null, null)] }],
    ['three killed at once: last list', { triples: [run(900, 6_001)] }],
    ['taken for gone', { wronged: ['n1: n3'] }],
    ['did not become whole', { notWhole: ['not the list of n3'] }],
    ['UDP sent', { steady: { ...good.steady, wire: { udp: { packets: 2, ipBytes: 170.1 }, tcp: rate } } }],
    ['UDP sent', { steady: { ...good.steady, wire: null, own: { packets: 2, ipBytes: 171 } } }],
  ] as readonly [string, Partial<SizeResult>][])('%s', (what, difference) => {
    const broken = judge([good, { ...good, ...difference }]).promises.filter(({ kept }) => !kept);
    expect(broken.map((verdict) => verdict.what).join()).toContain(what);
  });

  test('a short idle time is not held against anyone, and targets break nothing', () => {
    const noisy = { ...good, steady: { ...good.steady, seconds: 5, own: { packets: 9, ipBytes: 900 } } } as SizeResult;
    expect(judge([noisy]).promises.some(({ what }) => what.includes('UDP'))).toBe(false);
    const slow = judge([{ ...good, kills: [run(2_000, 5_500)] }]);
    expect(slow.promises.every(({ kept }) => kept)).toBe(true);
    expect(slow.targets.map(({ kept }) => kept)).toEqual([false, false]);
  });
});

describe('comparison', () => {
  const figure = (theirs: SizeResult | undefined, what: string) =>
    compare([good], theirs === undefined ? [] : [theirs]).find((row) => row.what === what);

  test('divides ours by theirs', () => {
    const theirs = { ...good, kills: [run(5_000, 5_200), run(6_000, 9_000)] };
    expect(figure(theirs, 'killed: first list, p50')).toMatchObject({ ours: 0.9, theirs: 5, ratio: 0.18, unit: 's' });
    expect(figure(theirs, 'idle: memory per member')).toMatchObject({ ours: 60, theirs: 60, ratio: 1 });
    expect(figure(theirs, 'running members taken for gone')).toMatchObject({ ours: 0, theirs: 0, ratio: null });
  });

  test('has no ratio with what never came, was not measured or is nothing', () => {
    const stuck = { ...good, kills: [run(5_000, null)] };
    expect(figure(stuck, 'killed: last list, max')).toMatchObject({ theirs: 'never', ratio: null });
    expect(figure(undefined, 'killed: first list, max')).toMatchObject({ ours: 1.2, theirs: null, ratio: null });
    const silent = { ...good, steady: { ...good.steady, cpuPercent: 0 } } as SizeResult;
    expect(figure(silent, 'idle: CPU per member')).toMatchObject({ theirs: 0, ratio: null });
    expect(figure({ ...good, steady: null, members: 5 }, 'idle: UDP packets sent')).toMatchObject({ theirs: null });
  });
});

test('the lines of an agent that are news', () => {
  const line = (text: string) => newsOfLine('a', `    2026/11/21 10:15:56 ${text}`, 7);
  expect(line('[INFO] serf: EventMemberJoin: b 127.0.0.1')).toEqual({ at: 7, observer: 'a', about: 'b', kind: 'join' });
  expect(line('[INFO] serf: EventMemberFailed: b 127.0.0.1')).toMatchObject({ about: 'b', kind: 'down' });
  expect(line('[INFO] serf: EventMemberLeave: b 127.0.0.1')).toMatchObject({ about: 'b', kind: 'leave' });
  expect(line('[INFO] memberlist: Suspect n12 has failed, no acks received')).toMatchObject({
    about: 'n12',
    kind: 'suspect',
  });
  expect(line('[INFO] agent: Received event: member-failed')).toBeUndefined();
  expect(line('[INFO] memberlist: Marking b as failed, suspect timeout reached')).toBeUndefined();
});

test('a plan is the whole or a quick look, with single figures set', () => {
  expect(planOf({})).toMatchObject({ sizes: [5, 10, 30], kills: 20, triples: 6, moves: 8, steadyMs: 60_000 });
  expect(planOf({ quick: true })).toMatchObject({ sizes: [5], kills: 3, triples: 1, moves: 2, steadyMs: 5_000 });
  expect(planOf({ quick: true, runs: 1, sizes: [3], steadyMs: 0 })).toMatchObject({
    sizes: [3],
    kills: 1,
    steadyMs: 0,
  });
});
