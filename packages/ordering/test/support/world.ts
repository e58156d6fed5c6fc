import { silentLogger } from '@grp/core';
import { createLinks, type Links, type LinkSettings } from '@grp/link';
import { createWorld, type WorldOptions } from '@grp/sim';
import { createOrdering, type Ordering, type OrderingOptions } from '../../src/index.ts';

export type Kind = Pick<OrderingOptions, 'order' | 'sequencer' | 'config'>;

export const kinds: readonly (readonly [name: string, kind: Kind])[] = [
  ['FIFO order', { order: 'fifo' }],
  ['causal order', { order: 'causal' }],
  ['ISIS', { order: 'total' }],
  ['a sequencer', { order: 'total', sequencer: true }],
];

interface GroupOptions {
  /** Of the links. */
  readonly config?: Partial<LinkSettings>;
  /** The members of view 1. Default: all. */
  readonly first?: Iterable<string>;
}

/** Members on links in a simulated world, in view 1. They take their steps at the end of a turn, as in Node.js. */
export function linkedGroup(
  kind: Kind,
  names: Iterable<string>,
  network?: WorldOptions<unknown>['network'],
  { config = {}, first = names }: GroupOptions = {},
) {
  const traffic = { bytes: 0 };
  const world = createWorld<{ readonly member: Ordering; readonly links: Links }>({
    seed: 1,
    nodes: [...names],
    network,
    start({ name, transport: open, clock, random }) {
      const defer = (step: () => void): void => void clock.wakeAt(clock.now(), step);
      const transport = open(7_000);
      const send: typeof transport.send = (to, payload) => {
        traffic.bytes += payload.length;
        transport.send(to, payload);
      };
      const links = createLinks({ transport: { ...transport, send }, clock, random, defer, config });
      const self = { id: name, address: links.self };
      return { links, member: createOrdering({ ...kind, self, links, clock, defer, logger: silentLogger }) };
    },
  });

  const member = (name: string): Ordering => world.node(name).member;
  let number = 0;
  const setView = (list: Iterable<string>, told = list): void => {
    const view = { number: ++number, members: Array.from(list, (name) => member(name).self) };
    for (const name of told) member(name).setView(view);
  };
  const hasView = (list: Iterable<string>): boolean => [...list].every((name) => member(name).view?.number === number);

  setView(first);
  world.runFor(1_000);
  traffic.bytes = 0;
  return { world, member, setView, hasView, traffic };
}
