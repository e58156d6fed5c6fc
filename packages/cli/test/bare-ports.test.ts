// A port without its host, where a command takes an address.
import { expect, test } from 'vitest';
import { namedNodes } from '../src/client/locate.ts';
import { barePortNotes } from '../src/frame/values.ts';
import { grp } from './support/run.ts';

test.each([
  'node start --bind 7976',
  'node start --http 7976',
  'node status --node 7976',
  'node status --node 7976,7986',
])('"%s" is refused at once, with an address that works', async (line) => {
  const { code, stderr } = await grp(...line.split(' '));
  expect([code, stderr]).toEqual([2, expect.stringContaining('127.0.0.1:7976')]);
});

test('a list with a whole address still works, and the command names what it leaves out', () => {
  expect(namedNodes('10.0.0.1:7953, 7963,n3,0')).toEqual(['10.0.0.1:7953', 'n3', '0']);
  expect(barePortNotes({ node: '10.0.0.1:7953, 7963', servers: ['7951', 'a'], nodes: 5 })).toEqual([
    'grp: 7963 in --node is left out, because it has no host. Write HOST:7963.',
    'grp: 7951 in --servers is left out, because it has no host. Write HOST:7951.',
  ]);
});
