// `join` resolves at the founder's first view, in which the nodes that it has counted are still missing.
import type { GrpError } from '@grp/core';
import { scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { GroupOptions } from '../src/index.ts';
import { addressOf, groupWorld, outcome } from './support/world.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function cluster(names: readonly string[], count: number, { seed = 1, config = {} } = {}) {
  const errors: string[] = [];
  const options: GroupOptions = { config, onError: ({ code }: GrpError) => void errors.push(code) };
  const world = groupWorld(names, () => options, seed);
  const heard = new Map<string, string[]>();
  const join = (name: string): Promise<unknown> => {
    const texts: string[] = [];
    heard.set(name, texts);
    world.node(name).on('message', ({ payload }) => void texts.push(new TextDecoder().decode(payload)));
    const seeds = names.map((one) => addressOf(world, one));
    return world.node(name).join(seeds, { expect: count, timeoutMs: 3_600_000 });
  };
  return { world, errors, heard, join };
}

/** `a` has created the group, and `b` has crashed before it could join. */
async function abandonedFounder(config: GroupOptions['config'] = {}) {
  const made = cluster(['a', 'b'], 2, { config });
  const { world, join } = made;
  for (const name of world.names) join(name).catch(() => {});
  await world.runUntil(() => world.node('a').view !== undefined);
  world.crash('b');
  const restart = (): void => {
    world.restart('b');
    void join('b');
  };
  return { ...made, founder: world.node('a'), restart };
}

describe('a new group', () => {
  test.each([
    { names: 'abc', count: 2 },
    { names: 'abc', count: 3 },
    { names: 'abcde', count: 5 },
  ])('of $names that expects $count delivers in order what each sends after its join', async ({ names, count }) => {
    for (let seed = 1; seed <= scaled(2); seed++) {
      const { world, errors, heard, join } = cluster(names.split(''), count, { seed });
      world.network.set({ loss: 0.05 });
      const send = async (name: string): Promise<void> => {
        await join(name);
        const group = world.node(name);
        group.post(bytes(`${name}1`));
        const second = group.multicast(bytes(`${name}2`));
        group.post(bytes(`${name}3`));
        await second;
      };

      expect(await outcome(world, Promise.all(world.names.map(send)))).not.toBeInstanceOf(Error);
      await world.run(15_000);

      for (const name of world.names) {
        expect(heard.get('a')?.filter((text) => text.startsWith(name))).toEqual([1, 2, 3].map((at) => name + at));
      }
      expect(errors).toEqual([]);
    }
  });

  test('sends the waiting messages if the missing member comes within ten seconds', async () => {
    const { world, founder, errors, heard, restart } = await abandonedFounder();
    const sent = founder.multicast(bytes('early'));
    await world.run(8_000);
    restart();

    expect(await outcome(world, sent)).toMatchObject({ sequence: 1 });
    await world.run(1_000);
    expect([heard.get('b'), errors]).toEqual([['early'], []]);
  });

  test('rejects multicasts after ten seconds and never sends them, but delivers the accepted post', async () => {
    const { world, founder, errors, heard, restart } = await abandonedFounder();
    const foundedAt = world.now;
    expect(founder.post(bytes('posted'))).toBe(true);

    const refusal = await outcome(world, founder.multicast(bytes('early')));
    expect(refusal).toMatchObject({ code: 'GMS_TOO_FEW', context: { members: 1, needed: 2 } });
    expect(world.now - foundedAt).toBeCloseTo(10_000, -2);
    expect(() => founder.post(bytes('refused'))).toThrow('1 of the 2 members');

    restart();
    await world.runUntil(() => founder.status === 'joined', { withinMs: 20_000 });
    expect(await outcome(world, founder.multicast(bytes('late')))).toMatchObject({ sequence: 2 });
    await outcome(world, founder.leave());
    expect([heard.get('a'), heard.get('b'), errors]).toEqual([['posted', 'late'], ['posted', 'late'], []]);
  });

  test('keeps posts of any size in order when it discards the multicasts between them', async () => {
    const { world, founder, errors, heard, restart } = await abandonedFounder();
    const posts = [0, 1, 200, 5_000, 70_000, 3, 900, 900].map((length, index) => String(index).repeat(length));
    const refusals = posts.map((text) => {
      const refusal = founder.multicast(bytes(`before ${text}`)).catch(({ code }: GrpError) => code);
      expect(founder.post(bytes(text))).toBe(true);
      return refusal;
    });
    await world.run(60_000);
    restart();
    await world.run(20_000);

    expect(new Set(await Promise.all(refusals))).toEqual(new Set(['GMS_TOO_FEW']));
    expect([heard.get('a'), heard.get('b'), errors]).toEqual([posts, posts, []]);
  });

  test('reports the kept posts if the member leaves before the group opens', async () => {
    const { world, founder, errors } = await abandonedFounder();
    founder.post(bytes('posted'));
    await outcome(world, founder.multicast(bytes('early')));
    await outcome(world, founder.leave());

    expect(errors).toEqual(['GMS_UNSENT']);
  });

  test('tells onError nothing if only multicasts have waited', async () => {
    const { world, founder, errors } = await abandonedFounder();

    expect(await outcome(world, founder.multicast(bytes('early')))).toMatchObject({ code: 'GMS_TOO_FEW' });
    expect(errors).toEqual([]);
  });

  test('queues no more than sendQueueBytes', async () => {
    const { founder } = await abandonedFounder({ sendQueueBytes: 4_096, sendWindowBytes: 4_096 });

    expect([1, 2, 3].map(() => founder.post(new Uint8Array(3_000)))).toEqual([true, true, false]);
  });

  test('reports unblocked when it opens, not when it discards a full queue', async () => {
    const { world, founder, restart } = await abandonedFounder({ sendQueueBytes: 4_096, sendWindowBytes: 4_096 });
    const statuses: string[] = [];
    founder.on('unblocked', () => void statuses.push(founder.status));
    founder.multicast(new Uint8Array(5_000)).catch(() => {});
    await world.run(15_000);
    restart();
    await world.run(20_000);

    expect(statuses).toEqual(['joined']);
  });

  test('delivers a queue that posts have filled, and reports unblocked only after it has opened', async () => {
    const { world, founder, heard, restart } = await abandonedFounder({
      sendQueueBytes: 4_096,
      sendWindowBytes: 4_096,
    });
    const statuses = new Set<string>();
    founder.on('unblocked', () => void statuses.add(founder.status));
    founder.multicast(bytes('early')).catch(() => {});
    const accepted: string[] = [];
    while (founder.post(bytes(`${accepted.length}`))) accepted.push(`${accepted.length}`);
    await world.run(15_000);
    restart();
    await world.run(20_000);

    expect([heard.get('b'), [...statuses]]).toEqual([accepted, ['joined']]);
  });

  test('refuses at once if it was open, also in its first ten seconds', async () => {
    const { world, join } = cluster(['a', 'b', 'c'], 2, { config: { openDelayMs: 0 } });
    await outcome(world, Promise.all(world.names.map(join)));
    await world.run(1_000);
    for (const name of ['c', 'b']) await outcome(world, world.node(name).leave());
    await world.run(1_000);

    expect(world.now).toBeLessThan(10_000);
    expect(() => world.node('a').post(bytes('x'))).toThrow('1 of the 2 members');
  });
});
