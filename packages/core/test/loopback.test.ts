import { expect, test } from 'vitest';
import { isLoopback } from '../src/address.ts';

test.each(['127.0.0.1', '127.9.9.255', '::1', '0:0::01', '0:0:0:0:0:0:0:1', 'localhost', 'LocalHost'])(
  '%s is loopback',
  (host) => {
    expect(isLoopback(host)).toBe(true);
  },
);

test.each([
  '0.0.0.0',
  '::',
  '10.0.0.1',
  '127.evil.example',
  '127.0.0.256',
  '1::1',
  '::10',
  ':1',
  'localhost.example',
  '',
])('%j is not loopback', (host) => {
  expect(isLoopback(host)).toBe(false);
});
