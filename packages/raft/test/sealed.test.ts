// Streams between servers of a cluster with a key.
import { Keyring } from '@grp/core';
import { frameOf } from '@grp/core/internal';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import { RaftClient, RaftNetwork } from '../src/index.ts';
import { encodeHello } from '../src/network/frames.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
import { group, hosts, message, port, server } from './support/servers.ts';

const [oldKey, newKey] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
const keys = [oldKey];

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

/** Two connected servers with the old key. `sendFor` sends a message from a to b in each millisecond. */
async function connectedPair() {
  const world = hosts('a', 'b');
  const peers = Object.fromEntries(['a', 'b'].map((name) => [name, world.address(name, port)]));
  const a = server(world.host('a'), { peers, keys });
  const b = server(world.host('b'), { peers, keys });
  await world.run(1_000);
  const sendFor = async (ms: number): Promise<void> => {
    for (let count = 0; count < ms; count++) {
      a.peers.send('b', message);
      await world.run(1);
    }
    await world.run(10);
  };
  return { world, a, b, sendFor };
}

test('a rotation of the key loses no message, and Raft does not notice it', async () => {
  const { a, b, sendFor } = await connectedPair();
  for (const [step, key] of [
    ['install', newKey],
    ['use', newKey],
    ['remove', oldKey],
  ] as const) {
    for (const { keyring } of [a, b]) keyring?.[step](key);
    await sendFor(1_200);
  }
  expect([b.received.length, a.links, b.links]).toEqual([3_600, ['+b'], ['+a']]);
});

test('a link keeps its old stream until the peer has the new key', async () => {
  const { world, a, b, sendFor } = await connectedPair();
  a.keyring?.install(newKey);
  a.keyring?.use(newKey);
  await sendFor(100);
  expect([b.received.length, a.links]).toEqual([100, ['+b']]);
  b.keyring?.install(newKey);
  await world.run(2_000);
  a.keyring?.remove(oldKey);
  await world.run(10_000);
  expect(a.links).toEqual(['+b']);
});

test.each([0, 20])('a link connects again if its key is removed only %i ms after the switch', async (ms) => {
  const { world, a, b, sendFor } = await connectedPair();
  for (const { keyring } of [a, b]) {
    keyring?.install(newKey);
    keyring?.use(newKey);
  }
  await world.run(ms);
  for (const { keyring } of [a, b]) keyring?.remove(oldKey);
  await world.run(100);
  await sendFor(1);
  expect([b.received, a.links]).toEqual([['a'], ['+b', '-b', '+b']]);
});

test('a rotation of the key fails no command of a client, even without a session', async () => {
  const world = hosts('a', 'client');
  const keyring = new Keyring({ aead: nodeAead(), random: world.host('a').random, keys: [oldKey, newKey] });
  const portsOf = (name: string) => {
    const { streams, clock } = world.host(name);
    return { streams: sealStreams({ streams: streams(port), keyring, clock }), clock };
  };
  const { clock, logger } = world.host('a');
  new RaftNetwork({ ...portsOf('a'), logger }).join({
    group: 'raft',
    self: 'a',
    payloads: new PayloadCodec(),
    receive() {},
    connected() {},
    disconnected() {},
    serveClient: (_, respond) =>
      void clock.wakeAt(clock.now() + 50, () => respond({ type: 'done', index: 0, answer: Uint8Array.of(1) })),
  });
  const { random } = world.host('client');
  const client = new RaftClient({ ...portsOf('client'), random }, { servers: [world.address('a', port)] });
  const outcomes: Promise<string>[] = [];
  for (let count = 0; count < 60; count++) {
    if (count === 20) keyring.use(newKey);
    if (count === 40) keyring.remove(oldKey);
    outcomes.push(client.propose(Uint8Array.of(1), { session: 'none' }).then(() => 'done', String));
    await world.run(10);
  }
  await world.run(1_000);
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['done']));
});
