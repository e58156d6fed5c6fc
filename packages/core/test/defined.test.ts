import { expect, test } from 'vitest';
import { defined } from '../src/records.ts';

test('only undefined fields are left out', () => {
  const fields = { a: undefined, b: false, c: 0, d: '', e: null };
  expect(Object.keys(defined(fields))).toEqual(['b', 'c', 'd', 'e']);
  expect({ timeoutMs: 5, ...defined({ timeoutMs: undefined }) }).toEqual({ timeoutMs: 5 });
});
