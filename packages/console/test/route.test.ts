import { expect, test } from 'vitest';
import { requestOf } from '../src/lab/catalogue.ts';
import { makeCatalogue } from '../src/lab/simulation.ts';
import { formatRoute, parseRoute, takeToken, type Route } from '../src/route.ts';

const plan = JSON.stringify({
  founders: 3,
  settleMs: 100,
  delayMs: [1, 2],
  steps: [{ type: 'crash', at: 5, node: 'n1' }],
});

test.each<Route>([
  { page: 'live' },
  { page: 'lab', scenario: '' },
  { page: 'lab', scenario: 'gms2-crash', level: 'gms3', seed: 7, at: 12.5 },
  { page: 'lab', scenario: 'course-7', at: 719.5 / 3, isAsking: true, hidden: [], causes: 'n2' },
  { page: 'lab', scenario: 'gms2-crash', plan },
  { page: 'lab', scenario: 'gms2-crash', beside: JSON.stringify({ level: 'gms3', seed: 1 }) },
])('%j goes into the URL and comes out of it', (route) => {
  expect(parseRoute(formatRoute(route))).toEqual(route);
});

test.each([
  ['', { page: 'live' }],
  ['#/nonsense', { page: 'live' }],
  ['#/lab/x?level=gms3&seed=4&t=12.5', { page: 'lab', scenario: 'x', level: 'gms3', seed: 4, at: 12.5 }],
])('%s is read', (hash, route) => {
  expect(parseRoute(hash)).toEqual(route);
});

test.each(['/<script>', '/x.', '/x?seed=-1', '/x?t=abc', '/x?level=<b>', '/x?seed=99999999999'])(
  '#/lab%s is damaged',
  (rest) => {
    expect(parseRoute(`#/lab${rest}`)).toHaveProperty('damage');
  },
);

test('a parameter has at most 262,144 characters', () => {
  expect(parseRoute(`#/lab/x?plan=${'y'.repeat(262_144)}`)).not.toHaveProperty('damage');
  expect(parseRoute(`#/lab/x?plan=${'y'.repeat(262_145)}`)).toHaveProperty('damage');
});

test('a link is damaged wherever its parameters are cut short, and by appended punctuation, but not by an edit', () => {
  const link = formatRoute({ page: 'lab', scenario: 'raft', level: 'paper', seed: 17, at: 12.53, plan });
  for (let end = link.indexOf('&'); end < link.length; end++) {
    expect(parseRoute(link.slice(0, end))).toHaveProperty('damage');
  }
  for (const mark of '.)>,') expect(parseRoute(link + mark)).toHaveProperty('damage');
  expect(parseRoute(link.replace('seed=17', 'seed=4'))).toEqual({ ...parseRoute(link), seed: 4 });
});

test('what a URL says wrongly is the scenario’s own', () => {
  expect(
    requestOf(makeCatalogue(), { scenario: 'nonsense', level: 'gms9', seed: undefined, plan: '{"founders":99}' }),
  ).toMatchObject({
    scenario: 'gms2-crash',
    level: 'gms2',
    seed: 1,
    plan: { founders: 4 },
  });
  expect(requestOf(makeCatalogue(), { scenario: 'gms4-join', level: 'full', seed: 3, plan }).plan?.founders).toBe(3);
});

test.each([
  ['#token=abc+/=', '#/', 'abc+/='],
  ['#token=a%26b&/lab', '#/lab', 'a&b'],
  ['#/lab?token=abc', '#/lab', 'abc'],
  ['#/lab?seed=1&token=abc', '#/lab?seed=1', 'abc'],
  ['#/lab?seed=1', '#/lab?seed=1', undefined],
])('of %s the token is taken out', (hash, rest, token) => {
  expect(takeToken(hash)).toEqual({ hash: rest, token });
});
