// The client inside a server, and what a server says about its release.
import { jsonCodec } from '@grp/core';
import { expect, test } from 'vitest';
import manifest from '../package.json' with { type: 'json' };
import { Operator } from './support/operator.ts';

async function group(): Promise<Operator> {
  const operator = new Operator(1);
  await operator.found('join');
  while (operator.nodes.length < 3) operator.add();
  await operator.untilReady();
  await operator.world.run(2_000);
  return operator;
}

test('the client of each server reaches the leader, and closes with its server', async () => {
  const { platform, world, nodes } = await group();
  const clients = nodes.map((name) => platform.host(name).server.client());
  const proposed = Promise.all(clients.map((client, at) => client.propose(jsonCodec.encode(`own-${at}`))));
  await world.run(1_000);
  await proposed;
  const { server, commands } = platform.host('n1');
  expect(commands.filter((command) => command.startsWith('own-'))).toHaveLength(3);
  expect(server.client()).toBe(clients[0]);

  await platform.stop('n1');
  await expect(clients[0]?.propose(jsonCodec.encode('late'))).rejects.toMatchObject({ code: 'RAFT_CLIENT_CLOSED' });
  expect(() => server.client()).toThrow(expect.objectContaining({ code: 'RAFT_STOPPED' }));
});

test('servers tell each other their release', async () => {
  const { platform } = await group();
  const { server, keeper } = platform.host('n1');
  expect(server.factsFor({}).release).toBe(manifest.version);
  expect(keeper.invitedPeers().map(({ release }) => release)).toEqual([manifest.version, manifest.version]);
});
