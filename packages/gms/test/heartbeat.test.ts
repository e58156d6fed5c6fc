import type { NodeId } from '@grp/core';
import { createLinks } from '@grp/link';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createGroup, createHeartbeatDetector, type Links } from '../src/index.ts';
import { groupWorld, joinAll } from './support/world.ts';

test('a member that dies is out of the view within the bound, and a quick restart does not hide it', async () => {
  const world = groupWorld(['a', 'b', 'c']);
  await joinAll(world);
  world.crash('a');
  world.restart('a'); // nobody has noticed; its heartbeats have another id
  const tookMs = await world.runUntil(() => world.node('b').view?.members.length === 2, { withinMs: 5_000 });
  expect(tookMs).toBeLessThan(2_000);
});

test('a member that stops for less than the bound stays', async () => {
  const world = groupWorld(['a', 'b', 'c']);
  await joinAll(world);
  world.pause('c');
  await world.run(850);
  world.resume('c');
  await world.run(3_000);
  for (const name of world.names) expect(world.node(name).view?.id).toBe(2);
});

/** Two members with a timeout of 30 s. Returns the world, in which `b` is paused. */
async function slowToSuspectPair() {
  const world = createWorld({
    seed: 1,
    nodes: ['a', 'b'],
    start({ name: id, transport, clock, random }) {
      const links = createLinks({ transport: transport(1), clock, random });
      const detector = createHeartbeatDetector({ links, id, clock, config: { suspectMs: 30_000 } });
      const problems: Parameters<Links['onTrouble']>[0][] = [];
      const onTrouble: Links['onTrouble'] = (listener) => {
        problems.push(listener);
        return links.onTrouble(listener);
      };
      const ports = { links: { ...detector.links, onTrouble }, detector, clock, random };
      const suspects: string[] = [];
      detector.onSuspect((member) => void suspects.push(member));
      return { detector, problems, suspects, group: createGroup(ports, { id }) };
    },
  });
  void world.node('a').group.join();
  void world.node('b').group.join([world.address('a', 1)]);
  await world.run(1_000);
  world.pause('b');
  await world.run(100);
  return world;
}

test('silence alone does not shorten suspectMs', async () => {
  const world = await slowToSuspectPair();
  await world.run(29_000);
  expect(world.node('a').suspects).toEqual([]);
  await world.run(1_000);
  expect(world.node('a').suspects).toEqual(['b']);
});

test.each(['a closed port', 'a hint of the program'])('%s shortens the wait to hintMs', async (cause) => {
  const world = await slowToSuspectPair();
  const { problems, detector, suspects } = world.node('a');
  if (cause === 'a closed port') for (const listener of problems) listener(world.address('b', 1), 'refused');
  else detector.hint('b' as NodeId);
  await world.run(510);
  expect(suspects).toEqual(['b']);
});

test('a member does not blame others for its own pause, but notices a crash even if it is always late', async () => {
  const world = await slowToSuspectPair();
  world.crash('a', 'host');
  const { suspects } = world.node('b');
  const wakeAfter = async (ms: number): Promise<void> => {
    await world.run(ms);
    world.resume('b');
    await world.run(10);
    world.pause('b');
  };
  await wakeAfter(0); // reads the last heartbeats
  await wakeAfter(31_000);
  expect(suspects).toEqual([]);
  await wakeAfter(1_000);
  expect(suspects).toEqual(['a']);
});

test('at 10 % loss nobody is suspected for a minute', async () => {
  const world = groupWorld(['a', 'b', 'c']);
  world.network.set({ loss: 0.1 });
  await joinAll(world);
  const before = world.node('a').view?.id;
  await world.run(60_000);
  for (const name of world.names) expect(world.node(name).view?.id).toBe(before);
});

test('members whose ids have the most bytes stay in an idle group', async () => {
  const world = createWorld({
    seed: 1,
    nodes: ['a', 'b'],
    start({ name, transport, clock, random }) {
      const id = (name === 'a' ? '語' : '本').repeat(510);
      const links = createLinks({ transport: transport(1), clock, random });
      const detector = createHeartbeatDetector({ links, id, clock });
      return createGroup({ links: detector.links, detector, clock, random }, { id, name });
    },
  });
  void world.node('a').join();
  void world.node('b').join([world.address('a', 1)]);
  await world.run(10_000);
  for (const name of world.names) expect(world.node(name).view?.id).toBe(2);
});
