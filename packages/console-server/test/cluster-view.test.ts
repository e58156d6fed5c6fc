import { systemClock, type Address } from '@grp/core';
import type { HostedGroup } from '@grp/host/internal/raft';
import { expect, test } from 'vitest';
import { ClusterView } from '../src/cluster/cluster.ts';
import { peersOfGroup } from '../src/cluster/peers.ts';

test.each([
  ['10.0.0.2', { http: 'http://127.0.0.1:7953', isApiLocal: false }, 'http://10.0.0.2:7953'],
  ['10.0.0.2', { http: 'https://127.0.0.1:7953' }, 'https://10.0.0.2:7953'],
  ['10.0.0.2', { http: 'http://127.0.0.1:7953', isApiLocal: true }, null],
  ['127.0.0.2', { http: 'http://127.0.0.1:7961', isApiLocal: true }, 'http://127.0.0.1:7961'],
  ['127.0.0.1', {}, null],
])('a node at %s with the status %j is offered to clients as %s', async (host, status, expected) => {
  const cluster = new ClusterView({
    clock: systemClock(),
    channel: { ask: async () => ({ reach: 'ok', document: { documents: { 'node.status': status } } }) },
    peers: () => [{ name: 'bob', host, port: 7_953, address: `${host}:7946` as Address }],
    self: () => ({ name: 'ann', http: 'http://127.0.0.1:7953' }),
    local: async () => ({}),
  });
  expect(await cluster.others(() => '/v1/cluster/self')).toMatchObject([{ reach: 'ok', http: expected }]);
});

test('a server whose disk has moved is asked under the name of its new node', () => {
  const group = {
    servers: () =>
      [1, 2, 4].map((host, index) => ({ id: `n${index + 1}`, node: `n${host}`, peer: `10.0.0.${host}:7950` })),
    raft: { status: () => ({ id: 'n1' }) },
  };
  expect(peersOfGroup(group as unknown as HostedGroup).map(({ name }) => name)).toEqual(['n2', 'n4']);
});
