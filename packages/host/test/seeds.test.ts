// Which Raft ports must respond before an entry of `--join` has answered.
import { parseAddress } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { locateSeed } from '../src/raft/seeds.ts';

const names: Readonly<Record<string, readonly string[]>> = {
  service: ['192.0.2.9:7946', '192.0.2.1:7946'],
  unknown: [],
};
const member = (host: number, ports: string, status = 'alive') => {
  return { id: `n${host}`, name: `n${host}`, address: `192.0.2.${host}:7946`, status, tags: { ports } };
};
const self = member(1, 'raft:7950');
const members = [self, member(2, 'raft:9000'), member(3, 'http:7953'), member(4, 'http:7953', 'down')];

function locate(entry: string, bind = '192.0.2.1:7946') {
  const context = {
    options: { base: parseAddress(bind) },
    network: { self: '192.0.2.1:7950' },
    membership: { self, members: () => members },
    seedAliases: new Map([['192.0.2.100:7946', []]]),
    parts: { resolveSeeds: async () => ({ addresses: names[entry] ?? [entry], failures: [] }) },
  };
  return locateSeed(context as never, entry);
}

test.each<[what: string, entry: string, ways: string[][]]>([
  ['this node needs no response', '192.0.2.1:7946', [[]]],
  ['a member responds at the Raft port that it announces', '192.0.2.2:7946', [['192.0.2.2:9000']]],
  ['a member without a Raft port needs no response', '192.0.2.3:7946', [[]]],
  ['a member that is down is like any other host', '192.0.2.4:7946', [['192.0.2.4:7950']]],
  ['any address of a name will do', 'service', [['192.0.2.9:7950'], []]],
  ['a name without an address cannot answer', 'unknown', []],
  ['the members answer for an alias', '192.0.2.100:7946', [['192.0.2.100:7950'], ['192.0.2.2:9000']]],
])('%s', async (_, entry, ways) => {
  expect(await locate(entry)).toEqual(ways);
});

test.each<[entry: string, bind: string, isOwn: boolean]>([
  ['127.0.1.1:7946', '0.0.0.0:7946', true],
  ['127.0.1.1:7946', '192.0.2.1:7946', true],
  ['172.17.0.2:7946', '172.17.0.2:7946', true],
  ['127.0.0.1:7956', '0.0.0.0:7946', false],
  ['127.0.0.2:7946', '127.0.0.1:7946', false],
  ['192.0.2.9:7946', '0.0.0.0:7946', false],
])('is %s the node that is bound to %s? %s', async (entry, bind, isOwn) => {
  expect((await locate(entry, bind))[0]?.length === 0).toBe(isOwn);
});
