import { createLinks } from '@grp/link';
import { createWorld } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import { createOrdering, type Ordering, type UnsettledMessage } from '../src/index.ts';

const textsOf = (messages: readonly UnsettledMessage[]): string[] =>
  messages.map(({ sequence, payload }) => `${sequence} ${new TextDecoder().decode(payload)}`);

describe.each([
  ['FIFO order', 'fifo', false, 'abc'],
  ['causal order', 'causal', false, 'abc'],
  ['ISIS', 'total', false, 'abc'],
  ['the place of the sequencer', 'total', true, 'abc'],
  ['a group with another sequencer', 'total', true, 'bca'],
] as const)('a member in %s that is cut off', (_, order, sequencer, first) => {
  async function cutOff() {
    const world = createWorld<Ordering>({
      seed: 1,
      nodes: ['a', 'b', 'c'],
      start(host) {
        const links = createLinks({ transport: host.transport(7_000), clock: host.clock, random: host.random });
        return createOrdering({
          order,
          sequencer,
          self: { id: host.name, address: links.self },
          links,
          clock: host.clock,
        });
      },
    });
    const a = world.node('a');
    const reported: string[] = [];
    a.on('unsettled', ({ messages }) => reported.push(...textsOf(messages)));
    const view = async (number: number, names: string, received = names): Promise<void> => {
      const members = Array.from(names, (name) => world.node(name).self);
      for (const name of received) world.node(name).setView({ number, members });
      await world.run(3_000);
    };
    const send = async (text: string): Promise<void> => {
      a.send(new TextEncoder().encode(text));
      await world.run(200);
    };

    await view(1, first);
    await send('before');
    world.network.partition(['a'], ['b', 'c']);
    await send('one');
    await send('two');
    return { world, a, reported, view, send };
  }

  test('names its unacknowledged messages when it is excluded, and sends later ones after its return', async () => {
    const { world, a, reported, view, send } = await cutOff();
    await view(2, 'bc', 'abc');
    expect(reported).toEqual(['2 one', '3 two']);
    await send('later');
    expect(textsOf(a.unsettled())).toEqual(['4 later']);

    world.network.heal();
    await view(3, 'bca');
    expect([reported.length, a.unsettled(), world.node('b').statistics().delivered]).toEqual([2, [], 2]);
  });

  test('names them when it has missed a view, and `settled` rejects', async () => {
    const { world, a, reported, view } = await cutOff();
    const settled = a.settled().catch((cause: unknown) => cause);
    await view(2, 'bc');
    world.network.heal();
    await view(3, 'bca');
    expect(reported).toEqual(['2 one', '3 two']);
    expect(await settled).toMatchObject({ code: 'ORDERING_EXCLUDED' });
  });

  test('names none if it stays in the group', async () => {
    const { world, a, reported, view } = await cutOff();
    world.network.heal();
    await view(2, 'ab');
    expect([reported, a.unsettled(), world.node('b').statistics().delivered]).toEqual([[], [], 3]);
  });

  test('still lists them after `close`', async () => {
    const { a } = await cutOff();
    a.close();
    expect([textsOf(a.unsettled()), a.statistics().unsettled]).toEqual([['2 one', '3 two'], 2]);
  });
});

test('an accepted message is delivered even if a view change fills the outbox before its step', async () => {
  const world = createWorld<Ordering>({
    seed: 1,
    nodes: ['a', 'b'],
    start(host) {
      const { clock, random, name: id } = host;
      const links = createLinks({ transport: host.transport(7_000), clock, random });
      const defer = (step: () => void): void => void clock.wakeAt(clock.now(), step);
      return createOrdering({
        order: 'total',
        sequencer: true,
        self: { id, address: links.self },
        links,
        clock,
        defer,
      });
    },
  });
  const [a, b] = [world.node('a'), world.node('b')];
  for (const member of [a, b]) member.setView({ number: 1, members: [b.self, a.self] });
  await world.run(1_000);

  let accepted = 0;
  const fill = (): void => {
    while (a.send(Uint8Array.of(1))) accepted++;
  };
  world.network.partition(['a'], ['b']);
  fill();
  await world.run(100);
  a.setView({ number: 2, members: [a.self] }); // takes back the messages that the sequencer never got
  fill();
  await world.run(3_000);

  expect(a.statistics()).toMatchObject({ delivered: accepted, unsettled: 0 });
});
