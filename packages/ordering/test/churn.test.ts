import { churn } from '@grp/testkit/churn';
import { expect, test } from 'vitest';
import { kinds, linkedGroup } from './support/world.ts';

test.each(kinds)('with %s, members that have left cost nothing', { timeout: 300_000 }, async (_, kind) => {
  const { world, member, setView, hasView } = linkedGroup(kind, ['host']);
  await churn({
    world,
    join: (guests) => setView(['host', ...guests]),
    hasJoined: (guests) => hasView(['host', ...guests]),
    talk: (guests) => ['host', ...guests].forEach((name) => member(name).send(Uint8Array.of(1))),
    hasHeard: (guests) => ['host', ...guests].every((name) => member(name).unsettled().length === 0),
    leave(name) {
      member(name).close();
      return world.node(name).links.close();
    },
    remove: () => setView(['host']),
    haveLeft: () => hasView(['host']),
    tables: () => ({
      peers: { size: world.node('host').links.stats().peers.length, max: 0 },
      unstable: { size: member('host').statistics().unstable.rounds, max: 0 },
    }),
    idleDatagramsMax: 0,
  });
  expect(member('host').unsettled()).toEqual([]);
});

test('a member forgets those of a view that was never installed, but not the other peers of its links', () => {
  const { world, setView } = linkedGroup({ order: 'fifo' }, 'a');
  for (const name of 'bcd') world.addNode(name);
  const { links } = world.node('a');
  links.send(world.node('d').links.self, Uint8Array.of(1));
  for (const list of ['ab', 'ac']) {
    setView(list, 'a');
    world.runFor(1_000);
  }
  expect(links.stats().peers.map(({ peer }) => peer)).toEqual(['d', 'c'].map((name) => world.node(name).links.self));
});

test('a member that restarts with its old id can send its first message again', () => {
  const { world, member, setView } = linkedGroup({ order: 'total', sequencer: true }, 'ab');
  member('b').send(Uint8Array.of(1));
  world.runUntilSync(() => member('a').statistics().delivered === 1);
  world.restart('b');
  setView('a');
  world.runFor(100);

  setView('ab');
  member('b').send(Uint8Array.of(1));
  world.runFor(1_000);
  expect(member('a').statistics().delivered).toBe(2);
});
