import { expect, test } from 'vitest';
import { evaluateConditions, ifRangeHolds } from '../src/edge/http-conditions.ts';

const nowMs = Date.UTC(2026, 0, 31, 12, 0, 0, 500);
const current = { tag: 'abc', modifiedAtMs: nowMs };
const both = (headers: Record<string, string>) =>
  [false, true].map((isLenient) => ({ method: 'GET', headers, nowMs, isLenient }));

test.each([
  [{ 'if-match': 'abc' }, { invalid: 'If-Match' }, 'holds'],
  [{ 'if-none-match': 'x, abc' }, 'holds', 'not-modified'],
  [{ 'if-match': 'W/"abc"' }, 'failed', 'holds'],
  [{ 'if-unmodified-since': '2026-01-01T00:00:00Z' }, 'holds', 'failed'],
])('%j gives %j in the HTTP API, and %j in S3', (headers, strict, lenient) => {
  expect(both(headers).map((request) => evaluateConditions(request, current))).toEqual([strict, lenient]);
});

test('only S3 accepts the current second in If-Range', () => {
  const requests = both({ 'if-range': 'Sat, 31 Jan 2026 12:00:00 GMT' });
  expect(requests.map((request) => ifRangeHolds(request, current))).toEqual([false, true]);
});
