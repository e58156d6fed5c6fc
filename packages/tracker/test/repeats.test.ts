// What a client repeats after a refusal for the moment, and what survives a new stay or session.
import { describe, expect, test } from 'vitest';
import { LatencyHistogram } from '../src/histogram.ts';
import { nicks, story, trackerWorld } from './support/world.ts';

const config = { joinsBurst: 1, joinsPerSecond: 1 };

describe('a leave beyond the rate', () => {
  async function pair() {
    const room = await trackerWorld({ config });
    const [ann, bot] = [await room.add('ann'), await room.add('bot')];
    for (const { client } of [ann, bot]) await room.settle(client.join('tea', { create: true }));
    return { ...room, ann, bot };
  }

  test.each([
    ['waits', 10_000, 'left'],
    ['has given up', 50, 'TRACKER_TIMEOUT'],
  ])('is repeated while its caller %s', async (_, timeoutMs, outcome) => {
    const { world, settle, tracker, ann, bot } = await pair();
    const left = bot.client.request('leave', { group: 'tea' }, { timeoutMs });
    expect(
      await settle(
        left.then(
          () => 'left',
          ({ code }) => code,
        ),
      ),
    ).toBe(outcome);
    await world.run(2_000);
    expect([nicks(ann, 'tea'), tracker().metrics().health.refused]).toEqual([['ann'], { TRACKER_RATE: 1 }]);
  });

  test('is repeated after a restart of the tracker', async () => {
    const { world, ann, bot } = await pair();
    void bot.client.request('leave', { group: 'tea' });
    await world.run(50);
    world.restart('tracker');
    await world.run(6_000);
    expect(nicks(ann, 'tea')).toEqual(['ann']);
  });

  test('comes before a later join', async () => {
    const { settle, bot } = await pair();
    const responses: string[] = [];
    const calls = (['leave', 'join'] as const).map((name) =>
      bot.client.request(name, { group: 'tea' }).finally(() => responses.push(name)),
    );
    await settle(Promise.allSettled(calls));
    expect(responses).toEqual(['leave', 'join']);
  });
});

test('a client with too many requests still leaves', async () => {
  const { add, settle } = await trackerWorld();
  const { client } = await add('ann', { config: { requestsMax: 16 } });
  await settle(client.join('tea', { create: true }));
  const reads = Promise.allSettled(Array.from({ length: 17 }, () => client.request('groups', {})));
  await settle(client.request('leave', { group: 'tea' }));
  expect((await reads).at(-1)).toMatchObject({ reason: { code: 'TRACKER_CLIENT_BUSY' } });
});

test('a new session joins its groups again at the rate of the tracker, except one that it leaves meanwhile', async () => {
  const { world, add, settle, tracker } = await trackerWorld({ config, hasDisk: false });
  const ann = await add('ann');
  for (const group of ['tea', 'pub', 'zoo']) {
    await settle(ann.client.join(group, { create: true }));
    await world.run(1_000);
  }
  world.restart('tracker');
  await world.runUntil(() => story(ann).includes('tracker back'), { withinMs: 10_000 });
  await world.run(100);
  ann.client.request('leave', { group: 'zoo' }).catch(() => {});
  await world.run(10_000);
  expect(tracker().metrics().groups).toMatchObject([
    { group: 'pub', members: 1 },
    { group: 'tea', members: 1 },
  ]);
  expect(story(ann)).not.toContain('removed lost');
});

test('a new session announces the message of the day only if it has changed', async () => {
  const { world, add, settle, tracker } = await trackerWorld({ hasDisk: false });
  const { events } = await add('ann');
  await settle(tracker().execute({ do: 'motd', text: 'closing soon' }));
  for (let count = 0; count < 2; count++) {
    await world.run(100);
    world.restart('tracker');
    await world.run(5_000);
  }
  expect(events.filter(({ type }) => type === 'motd')).toMatchObject([{ text: 'closing soon' }, { text: 'be kind' }]);
});

test('the tracker logs and sums the metrics of each stay of a member', async () => {
  const logged: unknown[] = [];
  const { add, settle, tracker } = await trackerWorld({
    logger: { log: (_, event, fields) => void (event === 'tracker.metrics' && logged.push(fields)) },
  });
  const { client } = await add('ann');
  for (const sent of [2, 6]) {
    await settle(client.join('tea', { create: true }));
    const latency = new LatencyHistogram();
    latency.record(5);
    const report = {
      group: 'tea',
      sent,
      received: 4,
      bytesSent: 0,
      bytesReceived: 0,
      durationMs: 2_000,
      latency: latency.toJSON(),
    };
    await settle(client.request('report', { groups: [report] }));
    await settle(client.request('leave', { group: 'tea' }));
  }
  await settle(client.close());
  const same = { nick: 'ann', group: 'tea', received: 4, latencyMs: expect.closeTo(5, 0) };
  expect(logged).toEqual([
    { ...same, sent: 2, exchanged: 6, throughputPerSecond: 3 },
    { ...same, sent: 6, exchanged: 10, throughputPerSecond: 5 },
  ]);
  expect(tracker().metrics().groups).toMatchObject([{ sent: 8, received: 8 }]);
});
