// How a node reaches the others for their status: over HTTP, or over the port of a role.
import { systemClock, type Address } from '@grp/core';
import type { HostedGroup } from '@grp/host/raft';
import { expect, test } from 'vitest';
import { ClusterView } from '../src/cluster/cluster.ts';
import { decodeResponse, otherNode, peersOfGroup, type PeerResponse } from '../src/cluster/peers.ts';

const ok: PeerResponse = { reach: 'ok', document: { documents: { 'node.status': { name: 'bob' } } } };
const failure = (reach: Exclude<PeerResponse['reach'], 'ok'>, reason = ''): PeerResponse => ({ reach, reason });
const url = 'http://10.0.0.2:7953';

function view(ways: { http: (path: string) => PeerResponse | Promise<PeerResponse>; channel: () => PeerResponse }) {
  const asked: string[] = [];
  const cluster = new ClusterView({
    clock: systemClock(),
    ask: async (path) => (asked.push('http'), ways.http(path)),
    channel: { ask: async () => (asked.push('channel'), ways.channel()) },
    peers: () => [{ name: 'bob', host: '10.0.0.2', port: 7_953, address: '10.0.0.2:7946' as Address }],
    self: () => ({ name: 'ann', http: 'http://127.0.0.1:7953' }),
    local: async () => ({}),
    isSealed: false,
  });
  return { asked, bob: async () => (await cluster.others(() => '/v1/cluster/self', undefined))[0] };
}

test.each([
  ['its HTTP port is closed', failure('refused'), ok, { reach: 'ok', http: null }],
  ['a firewall drops HTTP', new Promise<PeerResponse>(() => {}), ok, { reach: 'ok', http: null }],
  ['both ways work', ok, ok, { reach: 'ok', http: url }],
  ['an older release has an open HTTP port', ok, failure('unseen'), { reach: 'ok', http: url }],
  ['an older release has none', failure('refused'), failure('unseen'), { reach: 'unseen' }],
  ['an older release has another token', failure('denied'), failure('unseen'), { reach: 'denied' }],
  ['its process has ended', failure('silent'), failure('refused'), { reach: 'refused', http: null }],
  ['it is frozen', failure('refused'), failure('silent'), { reach: 'silent' }],
])('a node on another host, when %s', async (_, http, channel, expected) => {
  expect(await view({ http: () => http, channel: () => channel }).bob()).toMatchObject(expected);
});

test('only the way that works is asked again, until it fails', async () => {
  const ways = { http: (): PeerResponse => ok, channel: (): PeerResponse => failure('unseen') };
  const { asked, bob } = view(ways);
  await bob();
  await bob();
  expect(asked).toEqual(['http', 'channel', 'http']);
  Object.assign(ways, { http: () => failure('refused'), channel: () => ok });
  expect(await bob()).toMatchObject({ reach: 'ok', http: null });
});

test('an older release that cannot send its documents together is asked for each', async () => {
  const status: PeerResponse = { reach: 'ok', document: { name: 'bob' } };
  const http = (path: string) => (path === '/v1/node/status' ? status : decodeResponse(500, ''));
  const { bob } = view({ http, channel: () => failure('unseen') });
  expect(await bob()).toMatchObject({ reach: 'ok', documents: { 'node.status': { name: 'bob' } } });
});

test('a server whose disk has moved is asked under the name of its new node', () => {
  const group = {
    servers: () =>
      [1, 2, 4].map((host, index) => ({ id: `n${index + 1}`, node: `n${host}`, peer: `10.0.0.${host}:7950` })),
    raft: { status: () => ({ id: 'n1' }) },
  };
  expect(peersOfGroup(group as unknown as HostedGroup).map(({ name }) => name)).toEqual(['n2', 'n4']);
});

test('the response of a new node at the same address does not count for the old one', async () => {
  const from = (documents: object) => (): PeerResponse => ({ reach: 'ok', document: { documents } });
  const ways = { http: from({ 'node.status': { name: 'eve' } }), channel: (): PeerResponse => otherNode };
  const { bob } = view(ways);
  expect(await bob()).toMatchObject({ reach: 'refused', http: null });
  ways.http = from({ history: '' });
  expect(await bob()).toMatchObject({ reach: 'refused' });
  ways.http = () => ok;
  expect(await bob()).toMatchObject({ reach: 'ok', http: url });
});
