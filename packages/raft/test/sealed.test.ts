// Streams between servers of a cluster with a key, and the upgrade from a version that does not seal them.
import { frameOf } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { encodeHello } from '../src/network/frames.ts';
import { encodeMessage } from '../src/protocol/messages.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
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

test('during an upgrade servers that do not seal are understood, until each of them has proved the key', async () => {
  const world = hosts('a', 'b', 'c');
  const peers = Object.fromEntries(['a', 'b', 'c'].map((name) => [name, world.address(name, port)]));
  const ended: string[] = [];
  const upgraded = (name: string) =>
    server(world.host(name), { peers, keys, plaintextEnded: () => void ended.push(name) });
  const a = upgraded('a');
  const old = [server(world.host('b'), { peers }), server(world.host('c'), { peers })];
  await world.run(2_000);
  for (const to of ['b', 'c']) a.peers.send(to, message);
  for (const peer of old) peer.peers.send('a', message);
  await world.run(100);
  expect([a.received, ...old.map(({ received }) => received)]).toEqual([['b', 'c'], ['a'], ['a']]);

  world.restart('b');
  const b = upgraded('b');
  await world.run(2_000);
  a.peers.send('b', message);
  b.peers.send('c', message);
  await world.run(100);
  expect([b.received, old[1]?.received, ended]).toEqual([['a'], ['a', 'b'], []]);
  const said = a.received.length;
  const intruder = world.host('c').streams(1).dial(world.address('a', port), {});
  intruder.write(frameOf(encodeHello({ group, from: 'b', to: 'a', address: world.address('c', 1) })));
  intruder.write(frameOf(encodeMessage(message, new PayloadCodec())));
  await world.run(100);
  expect(a.received.length).toBe(said); // b has proved the key: in plaintext it is somebody else

  world.restart('c');
  const c = upgraded('c');
  await world.run(2_000);
  a.peers.send('c', message);
  await world.run(100);
  expect([c.received, ended.toSorted()]).toEqual([['a'], ['a', 'b', 'c']]);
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

test('when the phase loses its reason, open unencrypted streams end', async () => {
  const world = hosts('a', 'b');
  const peers = { a: world.address('a', port), b: world.address('b', port) };
  const phase = { hasReason: true, endings: 0 };
  const a = server(world.host('a'), {
    peers,
    keys,
    plaintextEnded: () => phase.endings++,
    plaintextContinues: () => phase.hasReason,
  });
  const b = server(world.host('b'), { peers });
  for (phase.hasReason of [true, false]) {
    await world.run(2_000);
    b.peers.send('a', message);
    await world.run(100);
    expect(a.received).toEqual(['b']);
  }
  expect(phase.endings).toBe(1);
});
