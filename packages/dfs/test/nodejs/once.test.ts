// Which attempts of the real client count as possibly executed. `../once.test.ts` has the rules that follow from that.
import { silentLogger } from '@grp/core';
import { causeText } from '@grp/core/internal';
import { createWorld, type Host } from '@grp/sim';
import { expect, test } from 'vitest';
import type { MetaReply, MetaRequest } from '../../src/messages.ts';
import { createFileServer, DfsClient } from '../../src/nodejs/index.ts';
import { openSimulated } from './simulated-folder.ts';

const port = 7_952;

test.each([
  ['is repeated with a new position after refused connections', false, [7, 900], /^done$/],
  ['fails if a server has crashed with it', true, [7, 7], /the outcome is unknown/],
])('a removal that is too old %s', async (_, hasArrived, expected, outcome) => {
  const world = createWorld({ seed: 1 });
  const named: (number | undefined)[] = [];
  let position = 7;
  async function answer(request: MetaRequest): Promise<MetaReply> {
    if (request.kind !== 'remove') return { kind: 'not-found', position };
    named.push(request.since);
    if (position === 7) return new Promise(() => {});
    return request.since === position
      ? { kind: 'committed', version: 901, holders: [], serversChangedAt: 0 }
      : { kind: 'too-old', position };
  }
  world.addNode('server', async (host: Host) => {
    const store = await openSimulated(host);
    const { name: node, clock } = host;
    createFileServer({ node, store, streams: host.streams(port), clock, incarnation: () => 1, answer });
  });
  world.addNode('caller', () => {});
  await world.run(500);
  const { streams, clock, random } = world.host('caller');
  const servers = [world.address('server', port)];
  const client = new DfsClient({ servers, streams: streams(0), clock, random, logger: silentLogger });
  void client.request({ kind: 'servers' });
  await world.run(50);

  if (!hasArrived) world.crash('server');
  await world.run(50);
  const removal = client.remove('a').then(() => 'done', causeText);
  await world.run(50);
  if (hasArrived) world.crash('server');
  position = 900;
  world.restart('server');
  await world.run(2_000);
  expect(named).toEqual(expected);
  expect(await removal).toMatch(outcome);
  await client.close();
});
