import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { systemClock, type Address } from '@grp/core';
import { expect, test } from 'vitest';
import { ClusterView } from '../src/cluster/cluster.ts';
import { decodeResponse } from '../src/cluster/peer-channel.ts';

test.each([
  [403, { reach: 'ok', documents: { history: '/log' } }],
  [401, { reach: 'denied', http: expect.stringContaining('http://127.0.0.1:') }],
  [421, { reach: 'refused', http: null }],
])('if a local node responds with %i on the channel, the outcome is %j', async (status, expected) => {
  await using api = createServer(({ url }, response) => response.end(JSON.stringify({ documents: { history: url } })));
  await once(api.listen(0, '127.0.0.1'), 'listening');
  const { port } = api.address() as AddressInfo;
  const cluster = new ClusterView({
    clock: systemClock(),
    channel: { ask: async () => decodeResponse(status, '') },
    peers: () => [{ name: 'bob', host: '127.0.0.1', port, address: '127.0.0.1:7946' as Address }],
    self: () => ({ name: 'ann', http: '' }),
    local: async () => ({}),
  });
  expect(await cluster.others(() => '/log', 30_000)).toMatchObject([expected]);
});
