// Whole servers on the simulator's network, whose streams back off as those of a real kernel do.
import { Keyring, systemRandom, type Clock, type Streams } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { openLog } from '@grp/storage';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import { createRaft, encodeMapCommand, MapStateMachine, RaftNetwork, type Raft } from '../src/index.ts';

const port = 7_950;
const names = ['n1', 'n2', 'n3'];
const log = { segmentBytes: 65_536, firstSegmentBytes: 65_536, entryBytesMax: 4_096, batchBytesMax: 16_384 };

/** A planted mistake: servers that send no keep-alives on the streams that they accept, so that nobody misses them. */
function mute(streams: Streams): Streams {
  return {
    self: streams.self,
    dial: (to, handlers, options) => streams.dial(to, handlers, options),
    onAccept: (accept) =>
      streams.onAccept((stream) => {
        stream.write = () => true;
        return accept(stream);
      }),
    close: () => streams.close(),
  };
}

function cluster(seed: number, wrap = (streams: Streams, _clock: Clock): Streams => streams): World<Raft> {
  const world: World<Raft> = createWorld<Raft>({
    seed,
    nodes: names,
    start: async (host) => {
      const { clock, logger, random, disk, name: id } = host;
      const store = await openLog({ disk, clock, logger, config: log });
      const addresses = Object.fromEntries(names.map((name) => [name, world.address(name, port)]));
      const network = new RaftNetwork({ streams: wrap(host.streams(port), clock), clock, logger });
      const raft = createRaft(
        { log: store, network, clock, random, logger },
        { id, stateMachine: new MapStateMachine(), bootstrap: { voters: names, addresses } },
      );
      await raft.start();
      return raft;
    },
  });
  return world;
}

/** Writes as a client that asks every server until one has executed it; how long that took. */
async function write(world: World<Raft>, except?: string): Promise<number> {
  const from = world.now;
  let isDone = false;
  const command = encodeMapCommand({ type: 'put', key: 'k', value: 'v' });
  const attempt = (): boolean => {
    for (const name of names) {
      if (name !== except && world.node(name).status().role === 'leader') {
        world
          .node(name)
          .propose(command)
          .then(
            () => (isDone = true),
            () => {},
          );
      }
    }
    return isDone;
  };
  await world.runUntil(attempt, { withinMs: 1_200_000, everyMs: 50, what: 'a write' });
  return world.now - from;
}

test.each([
  ['2 s', 2_000],
  ['10 s', 10_000],
  ['60 s', 60_000],
  ['10 min', 600_000],
])('after a network outage of %s writes are accepted within 5 s', async (_name, cutMs) => {
  const world = cluster(cutMs);
  await world.run(2_000);
  await write(world);
  world.network.partition(...names.map((name) => [name]));
  await world.run(cutMs);
  world.network.heal();
  expect(await write(world)).toBeLessThan(5_000);
});

test.each([50, 100, 200, 400])(
  'when each operation of all disks takes %i ms, a crashed leader still gets a successor',
  async (slowMs) => {
    const world = cluster(slowMs);
    await world.run(2_000);
    for (const name of names) world.disk(name).setFaults({ slowMs });
    await world.run(5_000);
    const leader = names.find((name) => world.node(name).status().role === 'leader') ?? '';
    world.crash(leader);
    expect(await write(world, leader)).toBeLessThan(3_500 + 20 * slowMs);
  },
);

test('sealed streams are back as soon', async () => {
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [new Uint8Array(32)] });
  const world = cluster(3, (streams, clock) => sealStreams({ streams, keyring, clock }));
  await world.run(2_000);
  await write(world);
  world.network.partition(...names.map((name) => [name]));
  await world.run(60_000);
  world.network.heal();
  expect(await write(world)).toBeLessThan(5_000);
});

test('without keep-alives the same outage costs about as much time again', async () => {
  const world = cluster(60_000, mute);
  await world.run(2_000);
  await write(world);
  world.network.partition(...names.map((name) => [name]));
  await world.run(60_000);
  world.network.heal();
  expect(await write(world)).toBeGreaterThan(20_000);
});

test.each(names)(
  '%s is cut off for a minute, and in one direction only for another: the others continue, and it comes back',
  async (name) => {
    const world = cluster(7);
    await world.run(2_000);
    await write(world);
    world.network.partition([name]);
    expect(await write(world, name)).toBeLessThan(5_000);
    await world.run(60_000);
    world.network.heal();
    world.network.cut({ from: name });
    expect(await write(world, name)).toBeLessThan(5_000);
    await world.run(60_000);
    world.network.heal();
    expect(await write(world)).toBeLessThan(5_000);
    await world.run(5_000);
    const applied = names.map((one) => world.node(one).status().appliedIndex);
    expect(new Set(applied).size).toBe(1);
  },
);
