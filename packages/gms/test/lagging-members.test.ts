// A link that drops long datagrams gets stuck, while the failure detector, with its short ones, trusts everybody.
import { createLinks } from '@grp/link';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createGroup, type GroupHandle, type GroupOptions } from '../src/index.ts';
import { joinAll } from './support/world.ts';

const trusting = { onSuspect: () => () => {}, onTrust: () => () => {}, hint() {} };
const silent = 'it receives no messages from the leader a';

test.each<[delivery: NonNullable<GroupOptions['delivery']>, from: string, to: string, troubles: unknown[]]>([
  ['agreed', 'a', 'b', [undefined, silent, undefined]],
  ['agreed', 'b', 'a', [undefined, 'the leader a does not order its messages', undefined]],
  [
    'safe',
    'a',
    'b',
    ['it waits for b to acknowledge messages', silent, 'it waits for the leader a to confirm messages'],
  ],
])(
  'with %s delivery and a stuck link from %s to %s, those who stay behind say so',
  async (delivery, from, to, problems) => {
    const world = createWorld<GroupHandle>({
      seed: 1,
      nodes: ['a', 'b', 'c'],
      start: ({ name, transport, clock, random, logger }) => {
        const links = createLinks({ transport: transport(7_947), clock, random });
        const defer = (run: () => void): void => void clock.wakeAt(clock.now(), run);
        return createGroup({ links, detector: trusting, clock, random, logger, defer }, { name, delivery });
      },
    });
    const problemsAfter = async (ms: number) => {
      await world.run(ms);
      return world.names.map((name) => world.node(name).trouble);
    };
    const none = [undefined, undefined, undefined];
    await joinAll(world);
    expect(await problemsAfter(20_000)).toEqual(none);
    world.network.set({ mtuBytes: 500 }, { from, to });
    world.node(from).post(new Uint8Array(2_000));
    expect(await problemsAfter(3_000)).toEqual(none);
    expect(await problemsAfter(3_000)).toEqual(problems);
    world.network.reset();
    expect(await problemsAfter(10_000)).toEqual(none);
  },
);
