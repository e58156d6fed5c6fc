import { expect, test } from 'vitest';
import { sameProblems } from '../src/words.ts';

test('roles share a line only if they have the same problem', () => {
  const lines = sameProblems([
    { role: 'dfs', code: 'no-leader', words: 'the list of files: a and b must run' },
    { role: 'kv', code: 'no-leader', words: 'a and b must run' },
    { role: 'chat', code: 'no-leader', words: 'a and c must run' },
    { role: 'gms', code: 'group', words: 'first, a and c must run' },
  ]);
  expect([...lines].map(([words, same]) => `${same.map(({ role }) => role).join()}: ${words}`)).toEqual([
    'dfs,kv: a and b must run',
    'chat: a and c must run',
    'gms: first, a and c must run',
  ]);
});
