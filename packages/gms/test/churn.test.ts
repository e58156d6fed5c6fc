import { churn } from '@grp/testkit/churn';
import { expect, test } from 'vitest';
import { Service } from './support/service.ts';

/** The latest 32 crashed members are still called: the links greet each one every 2 s, and faster after each `forget`. */
test.each([
  { end: 'leave', quorum: 'majority', idleDatagramsMax: 0, peersMax: 0 },
  { end: 'close', quorum: 'none', idleDatagramsMax: 32 * 45, peersMax: 32 },
] as const)('members come and $end beside one that stays', { timeout: 600_000 }, async (row) => {
  const service = new Service(['host'], { member: () => ({ quorum: row.quorum }) });
  const { world } = service;
  const host = world.node('host');
  await service.form(['host'], { expect: 1 });
  const all = (guests: readonly string[]) => [host, ...guests.map((name) => world.node(name))];
  let sentCount = 0;

  await churn({
    world,
    join: (guests) => guests.forEach((name) => void world.node(name).join(['host'])),
    hasJoined: (guests) => all(guests).every(({ status }) => status === 'joined'),
    talk: (guests) => void (sentCount += all(guests).filter((member) => member.post(Uint8Array.of(1))).length),
    hasHeard: (guests) => all(guests).every(({ delivered }) => delivered.sequence === sentCount),
    leave: (name) => world.node(name)[row.end](),
    haveLeft: () => host.view?.members.length === 1,
    tables: () => ({
      peers: { size: host.links.stats().peers.length, max: 200 },
      log: { size: host.figures().rowBytes, max: 0 },
    }),
    idleDatagramsMax: row.idleDatagramsMax,
    joinSlackMs: 250, // `gatherBusyMs`
  });

  expect([host.links.stats().peers.length, host.problems]).toEqual([row.peersMax, []]);
});
