// A port without its host, where a command takes an address.
import { expect, test } from 'vitest';
import { grp } from './support/run.ts';

test.each([
  'node start --bind 7976',
  'node start --http 7976',
  'node status --node 7976',
  'node status --node 7976,7986',
  'node status --node 127.0.0.1:1,7976',
  'gms workers --nodes 127.0.0.1:1,7976',
])('"%s" is refused at once, with an address that works', async (line) => {
  const { code, stderr } = await grp(...line.split(' '));
  expect([code, stderr]).toEqual([2, expect.stringContaining('127.0.0.1:7976')]);
});
