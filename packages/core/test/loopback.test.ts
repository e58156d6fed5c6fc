import { expect, test } from 'vitest';
import { isLoopback } from '../src/address.ts';

test.each([
  '127.0.0.1',
  '127.9.9.255',
  '::1',
  '0:0::01',
  '0:0:0:0:0:0:0:1',
  'localhost',
  'LocalHost',
  '::ffff:127.0.0.1',
  '::FFFF:7f00:1',
  '0:0:0:0:0:ffff:127.1.2.3',
  '0::ffff:7fff:ffff',
])('%s is loopback', (host) => {
  expect(isLoopback(host)).toBe(true);
});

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
  '::ffff:10.0.0.1',
  '::ffff:a00:1',
  '::ffff:7f:1',
  '::ffff:7f00:1:1',
  '::ffff:localhost',
  '1::ffff:127.0.0.1',
  'ffff:127.0.0.1',
  '::127.0.0.1',
  'evil.localhost',
  '127.0.0.1\n',
])('%j is not loopback', (host) => {
  expect(isLoopback(host)).toBe(false);
});
