import { systemClock, type Address } from '@grp/core';
import { expect, test } from 'vitest';
import { ClusterView } from '../src/cluster/cluster.ts';
import { decodeResponse } from '../src/cluster/peer-channel.ts';

test.each([
  [401, { reach: 'denied', http: expect.stringContaining('http://127.0.0.1:') }],
  [421, { reach: 'refused', http: null }],
])('if a local node responds with %i on the channel, the outcome is %j', async (status, expected) => {
  const cluster = new ClusterView({
    clock: systemClock(),
    channel: { ask: async () => decodeResponse(status, '') },
    peers: () => [{ name: 'bob', host: '127.0.0.1', port: 7953, address: '127.0.0.1:7946' as Address }],
    self: () => ({ name: 'ann', http: '' }),
    local: async () => ({}),
  });
  expect(await cluster.others(() => '/log', 30_000)).toMatchObject([expected]);
});
