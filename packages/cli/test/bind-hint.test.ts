import { seedBindHint } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { absent } from '../src/client/failure.ts';

const failure = (code: string): Error => Object.assign(new Error(code), { code });

test.each(['chat', 'tracker'] as const)('a client of the %s names --bind only if another host refuses', (protocol) => {
  const hintOf = (url: string, code: string) => absent({ url, protocol }, failure(code)).hint;
  expect(hintOf('server1:7949', 'ECONNREFUSED')).toContain('--bind 0.0.0.0');
  expect(hintOf('[fd00::5]:7949', 'ECONNREFUSED')).toContain('--bind [::]');
  expect(hintOf('127.0.0.1:7949', 'ECONNREFUSED')).not.toContain('--bind');
  expect(hintOf('server1:7949', 'ENOTFOUND')).not.toContain('--bind');
});

test('a joining node names --bind only if another host refuses', () => {
  const others = ['127.0.0.1:7946 (connection refused)', '10.0.0.2:7946 (no route to the host)'];
  expect(seedBindHint(others)).toBe('');
  expect(seedBindHint([...others, '10.0.0.1:7946 (connection refused)'])).toContain('--bind 0.0.0.0');
});
