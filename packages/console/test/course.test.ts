import { labLessons, type ServerState } from '@grp/lab/internal';
import { expect, test } from 'vitest';
import { lessonOf, requestOf, requestOfStep } from '../src/lab/catalogue.ts';
import { course, nameOfStep, stepOfName, type CourseStep } from '../src/lab/course.ts';
import { makeCatalogue } from '../src/lab/simulation.ts';

const playground = labLessons.find(({ name }) => name === 'raft') as (typeof labLessons)[number];

/** Runs the moves of a step. `at` returns the servers at an instant by name. */
async function run(title: string, rules = 'paper') {
  const step = course.find((one) => one.title === title) as CourseStep;
  const { servers = [], violations } = await playground.run(rules, step.seed, step.plan);
  const at = (instant: number): Readonly<Record<string, ServerState>> =>
    Object.fromEntries(servers.filter((state) => state.at <= instant).map((state) => [state.node, state]));
  return { ...step, servers, violations, at, asked: at(step.askAt), end: at(Infinity) };
}

const holders = (states: Readonly<Record<string, ServerState>>, text: string): readonly string[] =>
  Object.values(states).flatMap(({ node, log }) => (log.some((entry) => entry.text === text) ? [node] : []));

const hasCommitted = ({ log, commit }: ServerState | undefined = {} as ServerState, text: string): boolean =>
  log.some((entry) => entry.text === text && entry.index <= commit);

const leaders = (states: Readonly<Record<string, ServerState>>): readonly string[] =>
  Object.values(states).flatMap(({ node, role, term }) => (role === 'leader' ? [`${node} ${term}`] : []));

/** The server whose election timer ends first. */
const firstTimer = (states: Readonly<Record<string, ServerState>>): string | undefined =>
  Object.values(states)
    .filter(({ timerAt }) => timerAt !== undefined)
    .toSorted((a, b) => Number(a.timerAt) - Number(b.timerAt))[0]?.node;

test.each(course.map((step, index) => [step.title, index] as const))(
  '%s: the run breaks no rule, continues after the question, and has a URL',
  async (title, index) => {
    const { violations, servers, askAt, options, answer, explanation, question } = await run(title);
    expect(violations).toEqual([]);
    expect(servers.at(-1)?.at).toBeGreaterThan(askAt + 50);
    expect(servers.filter(({ role, votes }) => role === 'follower' && votes.length > 0)).toEqual([]);
    expect(options[answer]).toBeDefined();
    expect(question).toMatch(/\?$/);
    expect(explanation).toMatch(/§\d/);
    expect(stepOfName(nameOfStep(index))).toBe(index);
    const request = requestOf(makeCatalogue(), { scenario: nameOfStep(index) });
    expect(request).toEqual(requestOfStep(course[index] as CourseStep));
  },
);

test('a URL with an unknown step opens a lesson', () => {
  const catalogue = makeCatalogue();
  for (const scenario of ['course-0', `course-${course.length + 1}`, 'course-x']) {
    expect(requestOf(catalogue, { scenario }).scenario).toBe(lessonOf(catalogue, '').name);
  }
});

test('Election: the timer of n3 ends first, all vote for n3, and it leads in term 1', async () => {
  const { asked, end, servers } = await run('Election');
  expect(leaders(asked)).toEqual([]);
  expect(firstTimer(asked)).toBe('n3');
  expect(leaders(end)).toEqual(['n3 1']);
  expect(new Set(servers.flatMap(({ vote }) => vote ?? []))).toEqual(new Set(['n3']));
});

test('Split vote: four candidates in term 1, no leader in it, and n2 wins term 2', async () => {
  const { asked, end, servers } = await run('Split vote');
  expect(Object.values(asked).filter(({ role, term }) => role === 'candidate' && term === 1)).toHaveLength(4);
  expect(servers.filter(({ role, term }) => role === 'leader' && term === 1)).toEqual([]);
  expect(servers.find(({ term }) => term === 2)?.node).toBe('n2');
  expect(leaders(end)).toEqual(['n2 2']);
});

test('Replication: w1 is committed while n5 is stopped, and n5 gets it later', async () => {
  const { asked, at, end } = await run('Replication');
  expect(asked['n5']?.role).toBe('stopped');
  expect(holders(asked, 'w1')).toEqual([]);
  expect(hasCommitted(at(479)['n3'], 'w1')).toBe(true);
  expect(at(479)['n5']?.role).toBe('stopped');
  expect(hasCommitted(end['n5'], 'w1')).toBe(true);
});

test('Commit: two copies are not enough, and w1 is committed after the repair', async () => {
  const { asked, at, end } = await run('Commit');
  expect(holders(asked, 'w1')).toEqual(['n1', 'n3']);
  expect(hasCommitted(at(499)['n3'], 'w1')).toBe(false);
  expect(hasCommitted(end['n3'], 'w1')).toBe(true);
  expect(holders(end, 'w1')).toHaveLength(5);
});

test('The leader stops before the commit: w1 is on its disk when it returns, and it removes it', async () => {
  const { at, end, servers } = await run('The leader stops before the commit');
  expect(holders(at(449), 'w1')).toEqual(['n3']);
  expect(at(455)['n3']?.role).toBe('stopped');
  expect(holders(at(705), 'w1')).toEqual(['n3']);
  expect(leaders(end)).toEqual(['n5 3']);
  expect(holders(end, 'w1')).toEqual([]);
  expect(servers.some((state) => hasCommitted(state, 'w1'))).toBe(false);
});

test('The leader stops after the commit: n5 asks first and loses, n1 wins, and all get w1', async () => {
  const { asked, at, end, servers } = await run('The leader stops after the commit');
  expect(hasCommitted(at(444)['n3'], 'w1')).toBe(true);
  expect(holders(asked, 'w1')).toEqual(['n1', 'n2']);
  expect(firstTimer(asked)).toBe('n5');
  expect(servers.some(({ node, role }) => node === 'n5' && role === 'candidate')).toBe(true);
  expect(servers.some(({ node, role }) => node === 'n5' && role === 'leader')).toBe(false);
  expect(leaders(end)[0]).toMatch(/^n1 /);
  expect(holders(end, 'w1')).toEqual(['n1', 'n2', 'n4', 'n5']);
});

test('Two leaders: n3 leads in term 1 and n5 in term 3, and only w2 is committed', async () => {
  const { asked, at, servers } = await run('Two leaders');
  expect(leaders(asked)).toEqual(['n3 1', 'n5 3']);
  expect(hasCommitted(at(849)['n5'], 'w2')).toBe(true);
  expect(servers.some((state) => hasCommitted(state, 'w1'))).toBe(false);
});

test('A log is overwritten: n1 and n3 replace w1 by w2', async () => {
  const { asked, end } = await run('A log is overwritten');
  expect([holders(asked, 'w1'), holders(asked, 'w2')]).toEqual([
    ['n1', 'n3'],
    ['n2', 'n4', 'n5'],
  ]);
  expect([holders(end, 'w1'), holders(end, 'w2')]).toEqual([[], ['n1', 'n2', 'n3', 'n4', 'n5']]);
});

test('Figure 8: a majority has w1, n2 replaces it, and only the wrong rule had committed it', async () => {
  const title = 'Figure 8: a majority is not always enough';
  const { asked, end, servers } = await run(title);
  expect(holders(asked, 'w1')).toEqual(['n1', 'n3', 'n5']);
  expect(leaders(asked)).toEqual(['n5 4']);
  expect(leaders(end)[0]).toMatch(/^n2 /);
  expect(holders(end, 'w1')).toEqual([]);
  expect(servers.some((state) => hasCommitted(state, 'w1'))).toBe(false);
  const wrong = await run(title, 'old-terms');
  expect(hasCommitted(wrong.asked['n5'], 'w1')).toBe(true);
  expect(wrong.violations.map(({ checker }) => checker)).toContain('leader completeness');
});

test('One more server: three copies are no majority of six', async () => {
  const { asked, at, end } = await run('One more server');
  expect(at(599)['n6']?.log.map(({ text }) => text)).toEqual(['no-op', 'configuration', 'configuration']);
  expect(holders(asked, 'w1')).toEqual(['n1', 'n2', 'n3']);
  expect(hasCommitted(at(719)['n3'], 'w1')).toBe(false);
  expect(hasCommitted(end['n3'], 'w1')).toBe(true);
  expect(holders(end, 'w1')).toHaveLength(6);
});
