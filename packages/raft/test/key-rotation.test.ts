// A whole group on encrypted streams, whose key is rotated while a client writes.
import { Keyring } from '@grp/core';
import { createWorld } from '@grp/sim';
import { openLog } from '@grp/storage';
import { isLong } from '@grp/testkit/long';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import { createRaft, RaftClient, RaftNetwork } from '../src/index.ts';

const port = 7_950;
const names = ['a', 'b', 'c'];
const [oldKey, newKey] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];

// With this delay, dialing again after a reset would take longer than the election timeout.
test.each(isLong ? [1, 2, 3] : [1])('a rotation changes no role and fails no command (seed %i)', async (seed) => {
  const world = createWorld({ seed, nodes: [...names, 'client'], start: () => ({}), network: { delay: 30 } });
  const addresses = Object.fromEntries(names.map((name) => [name, world.address(name, port)]));
  const keyrings: Keyring[] = [];
  const portsOf = (name: string) => {
    const { streams, clock, random } = world.host(name);
    const keyring = new Keyring({ aead: nodeAead(), random, keys: [oldKey] });
    keyrings.push(keyring);
    return { streams: sealStreams({ streams: streams(port), keyring, clock }), clock };
  };
  const started = names.map(async (id) => {
    const { disk, clock, logger, random } = world.host(id);
    const network = new RaftNetwork({ ...portsOf(id), logger });
    const stateMachine = { apply: () => new Uint8Array(1), snapshot: () => new Uint8Array(1), restore() {} };
    const raft = createRaft(
      { log: await openLog({ disk, clock }), network, clock, random, logger },
      { id, stateMachine, clients: true, bootstrap: { voters: names, addresses } },
    );
    await raft.start();
    return raft;
  });
  await world.run(10_000);
  const roles: string[] = [];
  for (const raft of await Promise.all(started)) raft.on('role', ({ role }) => void roles.push(role));

  const { random } = world.host('client');
  const client = new RaftClient({ ...portsOf('client'), random }, { servers: Object.values(addresses) });
  const outcomes: Promise<string>[] = [];
  for (const [step, key] of [
    ['install', newKey],
    ['use', newKey],
    ['remove', oldKey],
  ] as const) {
    for (const keyring of keyrings) keyring[step](key);
    for (let count = 0; count < 100; count++) {
      outcomes.push(client.propose(new Uint8Array(1), { session: 'none' }).then(() => 'done', String));
      await world.run(20);
    }
  }
  await world.run(5_000);
  expect([roles, new Set(await Promise.all(outcomes))]).toEqual([[], new Set(['done'])]);
});
