import { parseHttpDate } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { evaluate, isRangeWanted, parseRange, type Verdict } from '../src/http/http-conditions.ts';

const modifiedAtMs = Date.UTC(2026, 0, 31, 12, 0, 0, 500);
const nowMs = modifiedAtMs + 3_600_000;
const current = { tag: 'abc', modifiedAtMs };
const [before, same, after] = [
  'Sat, 31 Jan 2026 11:59:59 GMT',
  'Sat, 31 Jan 2026 12:00:00 GMT',
  'Sat, 31 Jan 2026 12:00:01 GMT',
];

/** What GET and PUT come to. */
const rules: readonly (readonly [rule: string, headers: Record<string, string>, get: Verdict, put: Verdict])[] = [
  ['no condition', {}, 'holds', 'holds'],
  ['If-Match names this state (§13.1.1)', { 'if-match': '"abc"' }, 'holds', 'holds'],
  ['If-Match names another state', { 'if-match': '"abd"' }, 'failed', 'failed'],
  ['If-Match is a list, with empty elements', { 'if-match': ', "x,y" ,\t"abc",' }, 'holds', 'holds'],
  ['a tag may contain a comma', { 'if-match': '"abc,x"' }, 'failed', 'failed'],
  ['If-Match: * asks only that there is something', { 'if-match': '*' }, 'holds', 'holds'],
  ['If-Match compares strongly (§8.8.3.2)', { 'if-match': 'W/"abc"' }, 'failed', 'failed'],
  ['a tag is compared with its case', { 'if-match': '"ABC"' }, 'failed', 'failed'],
  ['If-None-Match names this state (§13.1.2)', { 'if-none-match': '"abc"' }, 'not-modified', 'failed'],
  ['If-None-Match compares weakly', { 'if-none-match': 'W/"abc"' }, 'not-modified', 'failed'],
  ['If-None-Match names others', { 'if-none-match': '"a", W/"b"' }, 'holds', 'holds'],
  ['If-None-Match: * asks that there is nothing', { 'if-none-match': '*' }, 'not-modified', 'failed'],
  ['If-Modified-Since is for reading only (§13.1.3)', { 'if-modified-since': same }, 'not-modified', 'holds'],
  ['a date far in the future is ignored', { 'if-modified-since': 'Fri, 01 Jan 2100 00:00:00 GMT' }, 'holds', 'holds'],
  ['modified since', { 'if-modified-since': before }, 'holds', 'holds'],
  ['If-Modified-Since with no date is ignored', { 'if-modified-since': 'yesterday' }, 'holds', 'holds'],
  ['If-Unmodified-Since (§13.1.4)', { 'if-unmodified-since': before }, 'failed', 'failed'],
  ['not modified since', { 'if-unmodified-since': same }, 'holds', 'holds'],
  ['If-Unmodified-Since with no date is ignored', { 'if-unmodified-since': '2026-01-01' }, 'holds', 'holds'],
  // §13.2.2
  [
    'If-Match comes before If-Unmodified-Since',
    { 'if-match': '"abc"', 'if-unmodified-since': before },
    'holds',
    'holds',
  ],
  [
    'If-None-Match comes before If-Modified-Since',
    { 'if-none-match': '"x"', 'if-modified-since': after },
    'holds',
    'holds',
  ],
  ['If-Match comes before If-None-Match', { 'if-match': '"x"', 'if-none-match': '"abc"' }, 'failed', 'failed'],
  ['both count', { 'if-match': '"abc"', 'if-none-match': '"abc"' }, 'not-modified', 'failed'],
  [
    'If-Unmodified-Since, then If-None-Match',
    { 'if-unmodified-since': after, 'if-none-match': '*' },
    'not-modified',
    'failed',
  ],
];

test.each(rules)('%s', (_rule, headers, get, put) => {
  const verdicts = ['GET', 'HEAD', 'PUT', 'DELETE'].map((method) => evaluate({ method, headers, nowMs }, current));
  expect(verdicts).toEqual([get, get, put, put]);
});

test.each([
  [{ 'if-match': '*' }, 'failed'],
  [{ 'if-match': '"abc"' }, 'failed'],
  [{ 'if-none-match': '*' }, 'holds'],
  [{ 'if-none-match': '"abc"' }, 'holds'],
  [{ 'if-unmodified-since': before }, 'holds'],
] as const)('where nothing is yet, a PUT with %j: %s', (headers, verdict) => {
  expect(evaluate({ method: 'PUT', headers, nowMs }, undefined)).toBe(verdict);
});

test('a condition that cannot be read is never one that holds', () => {
  const refused = expect.objectContaining({ code: 'NODE_REQUEST_INVALID' });
  for (const text of ['abc', '"abc', "'abc'", '"abc" "abd"', 'w/"abc"', '', ',', '"a", *']) {
    expect(() => evaluate({ method: 'DELETE', headers: { 'if-match': text }, nowMs }, current)).toThrow(refused);
    expect(() => evaluate({ method: 'PUT', headers: { 'if-none-match': text }, nowMs }, current)).toThrow(refused);
    expect(evaluate({ method: 'GET', headers: { 'if-none-match': text }, nowMs }, current)).toBe('holds');
  }
});

test.each([
  ['without If-Range', {}, true],
  ['this state', { 'if-range': '"abc"' }, true],
  ['another state', { 'if-range': '"abd"' }, false],
  ['a weak tag', { 'if-range': 'W/"abc"' }, false],
  ['a list', { 'if-range': '"abc", "abd"' }, false],
  ['*', { 'if-range': '*' }, false],
  ['exactly its date', { 'if-range': same }, true],
  ['a later date', { 'if-range': after }, false],
  ['nonsense', { 'if-range': 'abc' }, false],
] as const)('a range counts if If-Range names exactly this state (§13.1.5): %s', (_what, headers, isWanted) => {
  const request = { method: 'GET', headers: { range: 'bytes=0-1', ...headers }, nowMs };
  expect(isRangeWanted(request, current)).toBe(isWanted);
  expect(isRangeWanted({ ...request, method: 'HEAD' }, current)).toBe(false);
});

test('within the second of a change its date does not tell two states apart', () => {
  const headers = { range: 'bytes=0-1', 'if-range': same };
  expect(isRangeWanted({ method: 'GET', headers, nowMs: modifiedAtMs + 400 }, current)).toBe(false);
});

test.each([
  ['Sun, 06 Nov 1994 08:49:37 GMT', Date.UTC(1994, 10, 6, 8, 49, 37)],
  ['Sunday, 06-Nov-94 08:49:37 GMT', Date.UTC(1994, 10, 6, 8, 49, 37)],
  ['Sun Nov  6 08:49:37 1994', Date.UTC(1994, 10, 6, 8, 49, 37)],
  ['Friday, 06-Nov-26 08:49:37 GMT', Date.UTC(2026, 10, 6, 8, 49, 37)],
  ['1994-11-06T08:49:37Z', undefined],
  ['Sun, 06 Nov 1994 08:49:37 +0100', undefined],
  ['Sun, 99 Nov 1994 08:49:37 GMT', undefined],
  ['', undefined],
])('a date of HTTP (§5.6.7): %s', (text, wallMs) => {
  expect(parseHttpDate(text)).toBe(wallMs);
});

test.each([
  [undefined, undefined],
  ['bytes=0-99', { offset: 0, length: 100 }],
  ['bytes=900-', { offset: 900, length: 100 }],
  ['bytes=990-5000', { offset: 990, length: 10 }],
  ['bytes=0-99999999999999999999', { offset: 0, length: 1_000 }],
  ['bytes=-10', { offset: 990, length: 10 }],
  ['bytes=-5000', { offset: 0, length: 1_000 }],
  ['Bytes= 0-0 ,', { offset: 0, length: 1 }],
  ['lines=1-2', undefined],
  ['bytes=0-1,3-4', undefined],
])('of a thousand bytes %s is %j', (header, range) => {
  expect(parseRange(header, 1_000)).toEqual(range);
});

test.each([
  'bytes=1000-',
  'bytes=-0',
  'bytes=9-1',
  'bytes=-',
  'bytes=a-b',
  'bytes=',
  '0-9',
  'bytes=0-1,x',
  'bytes=1000-,2000-',
])('no range of a thousand bytes: %s', (header) => {
  expect(() => parseRange(header, 1_000)).toThrow(expect.objectContaining({ code: 'NODE_RANGE_INVALID' }));
});

test('an empty file has no parts: any range is all of it', () => {
  for (const header of ['bytes=0-', 'bytes=-5', 'bytes=0-0']) expect(parseRange(header, 0)).toBeUndefined();
});
