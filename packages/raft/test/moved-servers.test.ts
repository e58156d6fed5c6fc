// Servers that come back at another address, one after the other and all at once, under a checker that asks for a leader and
// for every acknowledged write.
import type { Cancel } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { openLog } from '@grp/storage';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { createRaft, encodeMapCommand, MapStateMachine, RaftNetwork, type Raft } from '../src/index.ts';

const names = ['n1', 'n2', 'n3'];
const small = { segmentBytes: 65_536, firstSegmentBytes: 65_536, entryBytesMax: 4_096, batchBytesMax: 16_384 };
const basePort = 7_950;

interface App {
  readonly raft: Raft;
  readonly map: MapStateMachine;
}

/** Where each server is now, as a cluster file or DNS would say it. */
type Places = Map<string, string>;

/**
 * Each run of a server listens on another port. `isTold`: the servers follow what the cluster file says. `isNoted`: the leader
 * puts new addresses into the log.
 */
function movingServers({ isTold = false, isNoted = false, seed = 1 }): World<App> {
  const places: Places = new Map();
  const world: World<App> = createWorld<App>({
    seed,
    nodes: names,
    start: async (host) => {
      const { name, clock, logger, random, disk, incarnation } = host;
      const log = await openLog({ disk, clock, logger, config: small });
      const port = basePort + incarnation;
      places.set(name, world.address(name, port));
      const network = new RaftNetwork({ streams: host.streams(port), clock, logger });
      const notify = (): Cancel => {
        for (const [id, address] of places) if (id !== name) network.learn('raft', id, [address]);
        return clock.wakeAt(clock.now() + 1_000, notify);
      };
      if (isTold) notify();
      const map = new MapStateMachine();
      const addresses = Object.fromEntries(names.map((id) => [id, world.address(id, basePort + 1)]));
      const raft = createRaft(
        { log, network, clock, random, logger },
        { id: name, stateMachine: map, bootstrap: { voters: names, addresses } },
      );
      const heard = new Map([[name, world.address(name, port) as string]]);
      raft.on((event) => event.type === 'heard' && heard.set(event.peer, event.address));
      await raft.start();
      const note = (): Cancel => {
        const { role, configuration } = raft.status();
        const moved = [...heard].filter(
          ([id, address]) => role === 'leader' && configuration.addresses[id] !== address,
        );
        const steps = moved.map(([id, address]) => ({ type: 'add-voter', id, address }) as const);
        if (steps.length > 0) raft.change(steps).catch(() => {}); // it is tried again
        return clock.wakeAt(clock.now() + 250, note);
      };
      if (isNoted) note();
      return { raft, map };
    },
  });
  return world;
}

function leaderOf(world: World<App>): App | undefined {
  return names
    .filter((name) => world.state(name) === 'running')
    .map((name) => {
      try {
        const app = world.node(name);
        return app.raft.status().role === 'leader' ? app : undefined;
      } catch {
        return undefined; // it still starts
      }
    })
    .find((app) => app !== undefined);
}

/** Writes a key as soon as somebody leads. @throws GrpError SIM_TIMEOUT when nobody does within ten seconds */
async function write(world: World<App>, key: string): Promise<void> {
  const command = encodeMapCommand({ type: 'put', key, value: 'x' });
  for (;;) {
    await world.runUntil(() => leaderOf(world) !== undefined, { withinMs: 10_000, what: 'a leader' });
    const ended = { isDone: false, isOver: false };
    const end = (isDone: boolean): void => void Object.assign(ended, { isDone, isOver: true });
    leaderOf(world)
      ?.raft.propose(command, { timeoutMs: 1_000 })
      .then(
        () => end(true),
        () => end(false),
      );
    await world.runUntil(() => ended.isOver, { withinMs: 5_000, everyMs: 1 });
    if (ended.isDone) return;
  }
}

/** How many keys each server has, once all have these. */
async function allHave(world: World<App>, keys: readonly string[]): Promise<readonly number[]> {
  const has = ({ map }: App): boolean => keys.every((key) => map.get(key) === 'x');
  await world.runUntil(() => names.every((name) => has(world.node(name))), { withinMs: 10_000, what: 'all writes' });
  return names.map((name) => world.node(name).map.size);
}

async function moveOneByOne(world: World<App>) {
  await write(world, 'first');
  for (const name of names) {
    world.crash(name);
    await write(world, `without ${name}`);
    world.restart(name);
    await world.run(2_000);
  }
  await write(world, 'last');
  return allHave(world, ['first', 'without n1', 'without n2', 'without n3', 'last']);
}

async function moveAllAtOnce(world: World<App>) {
  await write(world, 'before');
  for (const name of names) world.crash(name, 'host');
  for (const name of names) world.restart(name);
  await write(world, 'after');
  return allHave(world, ['before', 'after']);
}

test('one server after the other moves: each says where it is, and the log keeps it for those that were away', async () => {
  expect(await moveOneByOne(movingServers({ isNoted: true }))).toEqual([5, 5, 5]);
});

/** The longest time between two writes while all servers move, and their old addresses do not respond any more. */
async function longestPauseMs(seed: number, kind: 'process' | 'host'): Promise<number> {
  const world = movingServers({ isNoted: true, seed });
  let [count, longest] = [0, 0];
  await write(world, 'first');
  const writeFor = async (ms: number): Promise<void> => {
    for (const end = world.now + ms; world.now < end;) {
      const startedAt = world.now;
      await write(world, `key ${count++ % 10}`);
      longest = Math.max(longest, world.now - startedAt);
      await world.run(20);
    }
  };
  for (const name of names) {
    world.crash(name, kind);
    await writeFor(1_000);
    world.restart(name, { address: 'new' });
    await writeFor(2_000);
  }
  return longest;
}

test.each(['process', 'host'] as const)(
  'nobody waits for an address that is gone: writes pause for less than 2 s (crash of the %s)',
  async (kind) => {
    for (let seed = 1; seed <= scaled(3); seed++) {
      expect(await longestPauseMs(seed, kind), `seed ${seed}`).toBeLessThan(2_000);
    }
  },
);

test('all servers move at once: they find each other by what the cluster file says', async () => {
  expect(await moveAllAtOnce(movingServers({ isTold: true }))).toEqual([2, 2, 2]);
});

test('the checker notices a group that does not keep new addresses, and one that is not told of them', async () => {
  await expect(moveOneByOne(movingServers({}))).rejects.toMatchObject({ code: 'SIM_TIMEOUT' });
  await expect(moveAllAtOnce(movingServers({ isNoted: true }))).rejects.toMatchObject({ code: 'SIM_TIMEOUT' });
});
