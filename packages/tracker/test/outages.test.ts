import { seededRandom } from '@grp/sim/internal';
import { expect, test } from 'vitest';
import { heldLinesMax } from '../src/client/lease.ts';
import { ClientMachine, type ClientInput, type TrackerClientOptions } from '../src/client/machine.ts';
import { trackerClientConfig } from '../src/config.ts';
import { nicks, story, trackerWorld, type Chatter, type TrackerWorldOptions } from './support/world.ts';

async function gather(options?: TrackerWorldOptions) {
  const party = await trackerWorld(options);
  const [ann, bob] = [await party.add('ann'), await party.add('bob')];
  for (const { client } of [ann, bob]) await party.settle(client.join('tea', { create: true }));
  await party.world.run(100);
  for (const { events } of [ann, bob]) events.length = 0;
  return { ...party, ann, bob };
}

const viewsOf = ({ events }: Chatter) => events.filter((event) => event.type === 'view');

test.each(['cut off', 'paused'])(
  'a client that was %s and removed gets no view from before its removal',
  async (how) => {
    const { world, ann } = await gather();
    world.pause('bob');
    await world.run(3_000);
    if (how === 'paused') world.pause('ann');
    else world.network.partition(['ann']);
    await world.run(10_000);

    world.resume('bob');
    await world.run(2_000);
    world.calm();
    await world.run(5_000);
    expect(viewsOf(ann).map(({ view, isFresh }) => [view.members.length, isFresh])).toEqual([[2, true]]);
  },
);

test('a client that was paused but not removed gets each view, on the same connection', async () => {
  const { world, settle, ann, bob } = await gather();
  world.pause('ann');
  await settle(bob.client.request('leave', { group: 'tea' }));
  await settle(bob.client.join('tea'));
  await world.run(5_000);
  world.resume('ann');
  await world.run(100);
  expect(story(ann)).toEqual(['leave bob', 'join bob']);
});

test('a client hangs up if too many lines wait behind an unconfirmed view', () => {
  const machine = new ClientMachine({} as TrackerClientOptions, trackerClientConfig.resolve({}), seededRandom(1));
  machine.link = 'ready';
  const notice = { on: 'view', group: 'tea', number: 2, base: 1, joined: [], left: [] } as const;
  const line: ClientInput = { type: 'line', connection: 0, decoded: { type: 'notice', n: 1, notice } };
  expect(
    machine.step(
      Array.from({ length: heldLinesMax }, () => line),
      1,
    ),
  ).toEqual([]);
  expect([machine.step([line], 1)[0], machine.lease.held]).toEqual([{ type: 'hang-up' }, []]);
});

test.each([0, 900, 1_850])('a disconnection of 4 s changes no view, if it begins after %i ms', async (ms) => {
  const { world, bob } = await gather();
  await world.run(ms);
  world.network.partition(['ann']);
  await world.run(4_000);
  world.network.heal();
  await world.run(10_000);
  expect(story(bob)).toEqual([]);
});

test('a tracker without a disk continues above the views of a member that does not return first', async () => {
  const { world, add, settle, ann } = await gather({ hasDisk: false });
  world.crash('bob');
  world.pause('ann');
  world.restart('tracker');
  await settle((await add('eve')).client.join('tea', { create: true }));
  world.resume('ann');
  await world.run(5_000);
  expect(nicks(ann, 'tea')).toEqual(['eve', 'ann']);
});

test('a client with a new session returns to its group although the network fails again before the join', async () => {
  const { world, ann, bob } = await gather({ hasDisk: false });
  ann.client.on('back', ({ isResumed }) => isResumed || world.network.partition(['ann']));
  world.restart('tracker');
  await world.run(20_000);
  world.network.heal();
  await world.run(10_000);
  expect(nicks(bob, 'tea')).toEqual(['bob', 'ann']);
});

test('a lost client returns to its group although the tracker crashes between its resume and the view', async () => {
  const { world, ann, bob } = await gather({ config: { viewDelayMs: 500 } });
  world.network.partition(['ann']);
  await world.run(10_000);
  world.network.heal();
  await world.runUntil(() => ann.client.state === 'ready');
  for (let count = 0; count < 2; count++) {
    world.restart('tracker'); // the second restart changes nothing
    await world.run(5_000);
  }
  expect([nicks(bob, 'tea'), viewsOf(bob).length]).toEqual([['bob', 'ann'], 2]);
});
