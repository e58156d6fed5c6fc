import { expect, test } from 'vitest';
import { Responses } from '../src/server/responses.ts';

test('a session keeps 16 responses, and the ids of 256 earlier commands that have succeeded', () => {
  const responses = new Responses();
  for (let id = 1; id <= 274; id++) {
    responses.set(id, id === 100 ? { error: {} } : { id });
  }
  expect([1, 2, 100, 258].map((id) => responses.has(id))).toEqual([false, true, false, true]);
  expect([258, 259].map((id) => responses.get(id))).toEqual([undefined, { id: 259 }]);
});
