// Streams between servers of a cluster with a key.
import { frameOf } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { encodeHello } from '../src/network/frames.ts';
import { group, hosts, message, port, server } from './support/servers.ts';

const keys = [new Uint8Array(32).fill(1)];

test('a server without the key gets nothing, also when it is in the configuration', async () => {
  const world = hosts('a', 'b', 'c');
  const peers = Object.fromEntries(['a', 'b', 'c'].map((name) => [name, world.address(name, port)]));
  const [a, b] = ['a', 'b'].map((name) => server(world.host(name), { peers, keys }));
  const c = server(world.host('c'), { peers });
  await world.run(10_000);
  for (const to of ['b', 'c']) a?.peers.send(to, message);
  c.peers.send('a', message);
  await world.run(1_000);
  expect([a?.links, b?.received, a?.received, c.received, c.links.includes('+a')]).toEqual([
    ['+b'],
    ['a'],
    [],
    [],
    true,
  ]);
  expect(a?.heard).toEqual([`b ${peers['b']}`]);
});

test('hellos without the key make nobody dial', async () => {
  const world = hosts('a', 'b');
  const a = server(world.host('a'), { keys });
  let dialled = 0;
  world
    .host('b')
    .streams(2)
    .onAccept(() => void dialled++);
  const intruder = world.host('b').streams(1);
  for (let count = 0; count < 300; count++) {
    const hello = encodeHello({ group, from: `x${count}`, to: 'a', address: world.address('b', 2) });
    intruder.dial(world.address('a', port), {}).write(frameOf(hello));
  }
  await world.run(10_000);
  expect([dialled, a.heard, a.network.droppedCount]).toEqual([0, [], 0]);
});

test('on a slow line, a long message shows progress before its first record can be decrypted', async () => {
  const world = hosts('a', 'b');
  const peers = Object.fromEntries(['a', 'b'].map((name) => [name, world.address(name, port)]));
  const senders: string[] = [];
  const a = server(world.host('a'), { peers, keys });
  server(world.host('b'), { peers, keys, receiving: (from) => senders.push(from) });
  await world.run(1_000);

  world.network.set({ bandwidth: 10_000 });
  a.peers.send('b', { type: 'snapshot-response', term: 1, id: 'x'.repeat(20_000), nextOffset: 0, round: 0 });
  await world.run(500);
  expect(senders).toEqual(['a', 'a', 'a']);
});
