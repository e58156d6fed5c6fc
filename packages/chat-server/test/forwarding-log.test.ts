import { expect, test } from 'vitest';
import { takesForwarded } from '../src/forwarding-log.ts';

test.each([
  ['127.0.0.1', false, true],
  ['::1', false, true],
  ['0.0.0.0', false, false],
  ['10.0.0.1', false, false],
  ['0.0.0.0', true, true],
])('a leader on %s, with a key: %s, takes forwarded commands: %s', (host, hasKey, takes) => {
  expect(takesForwarded({ keyring: hasKey ? ({} as never) : undefined, hostOf: () => host })).toBe(takes);
});
