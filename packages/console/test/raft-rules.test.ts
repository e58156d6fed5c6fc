import { labLessons, type Plan } from '@grp/lab/internal';
import { expect, test } from 'vitest';
import { introRequest } from '../src/lab/catalogue.ts';
import { cutOffAt, planLines, withFault } from '../src/lab/faults.ts';
import { rulesOf } from '../src/lab/raft-rules.ts';

const lesson = labLessons.find(({ name }) => name === 'raft') as (typeof labLessons)[number] & { readonly plan: Plan };
const lanes = ['n1', 'n2', 'n3', 'n4', 'n5'];

async function rules(plan: Plan = lesson.plan) {
  const { servers = [], violations } = await lesson.run('paper', lesson.seed, plan);
  expect(violations).toEqual([]);
  return rulesOf(servers);
}

test('each step of an election and of a write names its rule, in this order', async () => {
  const words = (await rules()).map((rule) => rule.words);
  const steps = [
    /^n3 has heard no leader .* begins term 1, votes for itself .*\(§5\.2\)/,
    /^n\d votes for n3: it has not voted in term 1 yet/,
    /^n3 has the votes of a majority and leads in term 1/,
    /^n3 appends entry 2 \(w1\) to its log/,
    /^n\d appends entry 2 \(w1\): the entry before is the same/,
    /^n3 commits entry 2: /,
    /^n3 stops/,
  ];
  const places = steps.map((step) => words.findIndex((line) => step.test(line)));
  expect(places).not.toContain(-1);
  expect(places).toEqual(places.toSorted((a, b) => a - b));
});

test('a leader that is cut off cannot commit, and removes its write when it is back', async () => {
  const none = { ...lesson.plan, steps: [] };
  const faults = [
    { kind: 'isolate', node: 'n3', at: 500 },
    { kind: 'multicast', node: 'n3', at: 550 },
    { kind: 'heal', node: 'n3', at: 1_500 },
  ] as const;
  const plan = faults.reduce<Plan>((changed, fault) => withFault(changed, { ...fault, peer: '', lanes }), none);
  const own = (await rules(plan)).filter(({ node }) => node === 'n3').map(({ words }) => words);
  expect(own).toContainEqual(expect.stringMatching(/^n3 appends entry 2 \(w1\) to its log/));
  expect(own.some((words) => words.startsWith('n3 commits entry 2'))).toBe(false);
  expect(own).toContainEqual(expect.stringMatching(/^n3 removes entry 2 \(w1\)/));
});

test('servers that are cut off one after the other all stay cut off, until the network is repaired', async () => {
  const faults = [
    { kind: 'isolate', node: 'n2', at: 600 },
    { kind: 'isolate', node: 'n4', at: 600 },
    { kind: 'isolate', node: 'n1', at: 500 },
    { kind: 'multicast', node: 'n3', at: 650 },
    { kind: 'heal', node: 'n3', at: 1_500 },
  ] as const;
  const none = { ...lesson.plan, steps: [] };
  const plan = faults.reduce<Plan>((changed, fault) => withFault(changed, { ...fault, peer: '', lanes }), none);
  expect([499, 500, 600, 1_500].map((at) => cutOffAt(plan, at))).toEqual([[], ['n1'], ['n1', 'n2', 'n4'], []]);
  expect(planLines(plan)).toHaveLength(faults.length);
  const commits = (await rules(plan)).filter(({ at, words }) => at < 1_500 && words.includes('commits entry 2'));
  expect(commits).toEqual([]);
});

test('a server that is alone on its side of a partition is cut off, and one with a single link is not', () => {
  const steps: Plan['steps'] = [
    { type: 'partition', at: 10, sides: [['n1', 'n3'], ['n2']] },
    { type: 'cut', at: 20, node: 'n3', peer: 'n1' },
    { type: 'mend', at: 30, node: 'n1', peer: 'n3' },
  ];
  expect([10, 20, 30].map((at) => cutOffAt({ ...lesson.plan, steps }, at))).toEqual([
    ['n2'],
    ['n1', 'n2', 'n3'],
    ['n2'],
  ]);
});

test('the run of the first page has an election, a write, a crash, and a write under the next leader', async () => {
  const { facts, servers = [] } = await lesson.run(introRequest.level, introRequest.seed, introRequest.plan);
  expect(new Set(servers.flatMap(({ role, node }) => (role === 'leader' ? node : []))).size).toBe(2);
  expect(facts.filter(({ value }) => value.startsWith('confirmed after'))).toHaveLength(2);
});
