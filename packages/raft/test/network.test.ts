// The streams between servers, without servers: who is dialled, where, how often, and when a stream is given up.
import { FrameReader, frameOf } from '@grp/core/internal';
import type { Address, ByteStream } from '@grp/core';
import type { Host } from '@grp/sim';
import { expect, test } from 'vitest';
import { RaftNetwork } from '../src/index.ts';
import { decodeHello, encodeHello, frameBytesMax } from '../src/network/frames.ts';
import { isFromMuteServer, wasConnected } from '../src/network/peer-requests.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
import { group, hosts, message, port, server } from './support/servers.ts';

/** A peer that writes nothing on the streams that it accepts. */
function silentPeer(host: Host): { readonly frames: Uint8Array[]; readonly streams: ByteStream[] } {
  const [frames, streams]: [Uint8Array[], ByteStream[]] = [[], []];
  host.streams(port).onAccept((stream) => {
    const reader = new FrameReader(frameBytesMax);
    streams.push(stream);
    return { onData: (bytes) => frames.push(...(reader.push(bytes) ?? [])) };
  });
  return { frames, streams };
}

test('a server that has moved is reached where it calls from', async () => {
  const world = hosts('a', 'b');
  const a = server(world.host('a'), { peers: { b: world.address('b', port) } });
  const first = server(world.host('b'), { peers: { a: world.address('a', port) } });
  await world.run(1_000);
  a.peers.send('b', message);
  await world.run(100);
  expect([first.received, a.network.addressOf(group, 'b')]).toEqual([['a'], world.address('b', port)]);
  world.restart('b');
  const moved = server(world.host('b'), { port: 8_000, peers: { a: world.address('a', port) } });
  await world.run(1_000);
  a.peers.send('b', message);
  await world.run(100);
  expect([moved.received, a.network.addressOf(group, 'b')]).toEqual([['a'], world.address('b', 8_000)]);
  expect(a.heard).toEqual([`b ${world.address('b', port)}`, `b ${world.address('b', 8_000)}`]);
});

test('servers that have all moved find each other by what was learned, also before they join', async () => {
  const world = hosts('a', 'b');
  const old = '10.0.0.99:1';
  const { clock, logger } = world.host('a');
  const network = new RaftNetwork({ streams: world.host('a').streams(port), clock, logger });
  network.learn(group, 'b', [world.address('b', port)]);
  const links: string[] = [];
  const nothing = (): void => {};
  const ends = { receive: nothing, disconnected: nothing, connected: (peer: string) => void links.push(peer) };
  const peers = network.join({ group, self: 'a', payloads: new PayloadCodec(), ...ends });
  peers.configure({ voters: [], outgoing: [], learners: [], addresses: { b: old } });
  server(world.host('b'), { peers: { a: old } });
  await world.run(3_000);
  expect(links).toContain('b');
});

test.each([true, false])(
  'a server that is removed and added again is dialled at its learned address, unless that was withdrawn (%s)',
  async (isWithdrawn) => {
    const world = hosts('a', 'b');
    const a = server(world.host('a'));
    const b = silentPeer(world.host('b'));
    const configure = async (...learners: string[]): Promise<void> => {
      a.peers.configure({ voters: ['a'], outgoing: [], learners, addresses: {} });
      await world.run(3_000);
    };
    a.network.learn(group, 'b', [world.address('b', port)]);
    await configure('b');
    await configure();
    expect(b.streams.length).toBe(1);

    if (isWithdrawn) a.network.learn(group, 'b', []);
    await configure('b');
    expect(b.streams.length).toBe(isWithdrawn ? 1 : 2);
  },
);

test('a name is looked up again at each dial', async () => {
  const world = hosts('a', 'b', 'c');
  const names: Record<string, Address> = { 'b.example:1': '10.0.0.99:1' as Address };
  const a = server(world.host('a'), { peers: { b: 'b.example:1' }, names });
  const b = server(world.host('b'));
  await world.run(3_000);
  expect(a.links).toEqual([]);
  names['b.example:1'] = world.address('b', port);
  await world.run(3_000);
  a.peers.send('b', message);
  await world.run(100);
  expect([a.links, b.received]).toEqual([['+b'], ['a']]);
});

test('a peer that falls silent is given up after a second and a half; idle streams stay', async () => {
  const world = hosts('a', 'b');
  const a = server(world.host('a'), { peers: { b: world.address('b', port) } });
  const b = server(world.host('b'), { peers: { a: world.address('a', port) } });
  await world.run(600_000);
  expect([a.links, b.links, a.network.droppedCount, b.network.droppedCount]).toEqual([['+b'], ['+a'], 0, 0]);
  world.network.cut({ from: 'a', to: 'b' });
  await world.run(2_500);
  expect([a.links, b.links]).toEqual([
    ['+b', '-b'],
    ['+a', '-a'],
  ]);
});

test('in a large group, the streams of a learner rest, and a message wakes them', async () => {
  const world = hosts('a', 'b');
  const addresses = { a: world.address('a', port), b: world.address('b', port) };
  const [a, b] = [server(world.host('a'), { peers: addresses }), server(world.host('b'), { peers: addresses })];
  for (const { peers } of [a, b]) {
    peers.configure({ voters: ['a'], outgoing: [], learners: 'b c d e f g h'.split(' '), addresses });
  }
  await world.run(1_000);
  a.peers.send('b', message);
  await world.run(15_000);

  const before = world.counts()['stream.data'];
  await world.run(60_000);
  expect([world.counts()['stream.data'] - before, a.links, b.received]).toEqual([0, ['+b', '-b', '+b'], ['a']]);

  world.network.cut({ from: 'a', to: 'b' });
  a.peers.send('b', message);
  await world.run(2_000);
  expect(a.links.at(-1)).toBe('-b');
});

test('a stopped process keeps its connections, and continues with them', async () => {
  const world = hosts('a', 'b');
  const a = server(world.host('a'), { peers: { b: world.address('b', port) } });
  const b = server(world.host('b'));
  await world.run(1_000);
  world.pause('b');
  await world.run(60_000);
  expect(a.links.length).toBeLessThan(6);
  a.peers.send('b', message);
  world.resume('b');
  await world.run(1_000);
  expect(b.received).toContain('a');
});

test('a peer that has never responded keeps its stream, and gets no keep-alives', async () => {
  const world = hosts('a', 'b');
  const a = server(world.host('a'), { peers: { b: world.address('b', port) } });
  const b = silentPeer(world.host('b'));
  await world.run(60_000);
  a.peers.send('b', message);
  await world.run(100);
  expect(a.links).toEqual(['+b']);
  expect(b.frames.map((frame) => decodeHello(frame)?.from ?? frame.length)).toEqual(['a', 2]);
});

test('unknown peers get a response, a few at a time, seldom, and only while they are there', async () => {
  const world = hosts('a', 'b');
  const a = server(world.host('a'));
  const streams = world.host('b').streams(1);
  let dialled = 0;
  const victim = world.host('b').streams(2);
  victim.onAccept((stream) => {
    dialled++;
    queueMicrotask(() => stream.abort());
    return {};
  });
  const callers = Array.from({ length: 20 }, (_, index) => {
    const stream = streams.dial(world.address('a', port), {});
    stream.write(frameOf(encodeHello({ group, from: `x${index}`, to: 'a', address: world.address('b', 2) })));
    return stream;
  });
  await world.run(10_000);
  expect(dialled).toBeGreaterThan(8);
  expect(dialled).toBeLessThan(8 * 30);
  for (const stream of callers) stream.abort();
  await world.run(1_000);
  dialled = 0;
  await world.run(60_000);
  expect([dialled, a.heard.length]).toEqual([0, 8]);
});

test('a stream that does not say who it is ends after three seconds', async () => {
  const world = hosts('a', 'b');
  server(world.host('a'));
  const closed: string[] = [];
  const onClose = (reason: string): void => void closed.push(reason);
  world.host('b').streams(1).dial(world.address('a', port), { onClose });
  await world.run(2_900);
  expect(closed).toEqual([]);
  await world.run(1_000);
  expect(closed).toEqual(['reset']);
});

test.each([true, false])(
  'a closed request shows a mute server only while that one runs (admitted: %s)',
  async (isAdmitted) => {
    const world = hosts('a', 'b');
    const groupId = { greeting: () => '', admits: () => isAdmitted, mayServe: () => true };
    const a = server(world.host('a'), { groupId, names: { 'b.example:1': world.address('b', port) } });
    const ask = async () => {
      await world.run(5_000);
      const failure = a.network.requests.ask('b.example:1', Uint8Array.of(1)).catch((cause: unknown) => cause);
      await world.run(100);
      return { isClosed: wasConnected(await failure), isMute: isFromMuteServer(await failure) };
    };
    server(world.host('b'), { peers: { a: world.address('a', port) } });
    expect(await ask()).toEqual({ isClosed: true, isMute: true });

    // Only a forwarder is left.
    world.restart('b');
    world
      .host('b')
      .streams(port)
      .onAccept((stream) => ({ onData: () => stream.abort() }));
    expect(await ask()).toEqual({ isClosed: true, isMute: false });
  },
);
