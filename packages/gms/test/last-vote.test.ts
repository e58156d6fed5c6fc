import { describe, expect, test } from 'vitest';
import { Service } from './support/service.ts';
import { crashNoticed, wholeRing } from './support/small.ts';

const tea = Uint8Array.of(1);

describe.each([false, true])('at 1 Mbit/s (streams: %s)', (hasStreams) => {
  test.each([
    { leaver: 'b', sender: 'b', bytes: 4_000 },
    { leaver: 'a', sender: 'a', bytes: 4_000 },
    { leaver: 'b', sender: 'a', bytes: 4_000 },
    { leaver: 'a', sender: 'b', bytes: 4_000 },
    { leaver: 'b', sender: 'a', bytes: 800_000 },
    { leaver: 'a', sender: 'b', bytes: 800_000 },
  ])('$leaver votes ahead of the messages of $sender with $bytes bytes', async ({ leaver, sender, bytes }) => {
    const service = new Service(['a', 'b'], { hasStreams });
    const { world } = service;
    await service.form();
    // So much traffic opens the streams.
    for (let count = 0; count < 2; count++) await service.result(world.node('b').multicast(new Uint8Array(270_000)));
    await world.run(100);
    service.slow('b', 125_000);
    for (let sum = 0; sum < 800_000; sum += bytes) world.node(sender).post(new Uint8Array(bytes));
    await world.run(2_500);

    await service.result(world.node(leaver).leave({ timeoutMs: 100 }));
    expect(service.problems).toEqual(leaver === sender ? [`${leaver} GMS_UNSENT`] : []);
    world.crash(leaver, 'host');
    const { sequence } = await service.result(world.node(leaver === 'a' ? 'b' : 'a').multicast(tea));
    expect(sequence === 800_000 / bytes + 3).toBe(leaver !== sender);
  });
});

test('an aborted leave on a fast line loses no message that is under way', async () => {
  const service = new Service(['a', 'b']);
  await service.form();
  const [a, b] = [service.world.node('a'), service.world.node('b')];
  a.post(new Uint8Array(200_000));
  await service.result(a.leave({ signal: AbortSignal.abort() }));
  expect([b.status, b.delivered.sequence, service.problems]).toEqual(['joined', 1, []]);
});

test.each([100, 5_000])('a leaver reports that it could not vote within %i ms', async (timeoutMs) => {
  const service = new Service(['a', 'b']);
  const { world } = service;
  await service.form();
  world.pause('a');
  await service.result(world.node('b').leave({ timeoutMs }));
  expect(service.problems).toEqual(['b GMS_LEAVE_UNCONFIRMED']);

  world.resume('a');
  await world.run(5_000);
  expect(world.node('a').status, 'the notice alone lowers no quorum').toBe('blocked');
});

test.each([{}, { expect: 1 }])(
  'a join with %o that is cancelled in a long view change blocks nobody',
  async (options) => {
    for (const pauseAtMs of [0, 13]) {
      for (const cancelAtMs of [50, 1_600]) {
        const service = new Service(['a', 'b', 'c']);
        const { world } = service;
        await service.form(['a', 'b'], options);
        const cancel = new AbortController();
        const joined = world.node('c').join(['a'], { ...options, signal: cancel.signal });
        joined.catch(() => world.crash('c', 'host'));
        void world.node('b').leave();
        await world.run(2 + pauseAtMs);
        world.pause('b');
        world.at(world.now + cancelAtMs, () => cancel.abort());
        await world.run(1_700);

        world.resume('b');
        await world.run(4_000);
        expect([world.node('a').status, world.node('a').view?.members.length]).toEqual(['joined', 1]);
      }
    }
  },
);

test.each([130, 145, 300])('a node joins at a one-way delay of %i ms', async (delay) => {
  const service = new Service(['a', 'b']);
  service.world.network.set({ delay });
  await service.form(['a', 'b'], { timeoutMs: 6_000 });
  expect(service.world.node('b').status).toBe('joined');
});

test('a proposer adopts no view that a leaver has accepted without the messages before it', () => {
  const ring = wholeRing(3);
  ring.loses = (_, { kind }) => kind === 'ordered';
  ring.post('n1');
  const [, successor = '', leaver = ''] = ring.peer('n1').machine.view?.members.map(({ name }) => name) ?? [];
  ring.send(leaver, { type: 'leave' });
  ring.runFor(500);

  crashNoticed(ring, 'n1');
  ring.runFor(1_000);
  expect(ring.peer(successor).machine.status).toBe('blocked');
});
