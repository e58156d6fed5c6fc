// A member says when it waits in vain, or when others have another view or other settings.
import type { Logger } from '@grp/core';
import { createLinks } from '@grp/link';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createOrdering, type Ordering, type OrderingOptions } from '../src/index.ts';

function trio(options: (name: string) => Partial<OrderingOptions> = () => ({})) {
  const warnings: Record<string, string[]> = { a: [], b: [], c: [] };
  const world = createWorld<Ordering>({
    seed: 1,
    nodes: ['a', 'b', 'c'],
    start(host) {
      const { clock, random, name } = host;
      const links = createLinks({ transport: host.transport(7_000), clock, random });
      const logger: Logger = {
        log: (level, _, fields) => void (level === 'warn' && warnings[name]?.push(String(fields?.['message']))),
      };
      const self = { id: name, address: links.self };
      return createOrdering({ order: 'total', self, links, clock, logger, ...options(name) });
    },
  });
  const setView = (name: string, list = 'abc', number = 1): void =>
    world.node(name).setView({ number, members: Array.from(list, (member) => world.node(member).self) });
  return { world, warnings, setView };
}

test.each<[string, Record<string, string>, Partial<OrderingOptions>]>([
  ['in another order', { b: 'bac', c: 'cab' }, {}],
  ['in another order', { a: 'bac', b: 'abc', c: 'abc' }, {}],
  ['in another order', { c: 'acb' }, {}],
  ['other members', { a: 'ab', b: 'ab' }, {}],
  ['has order', {}, { order: 'causal' }],
  ['has sequencer', {}, { sequencer: true }],
  ['has payloadBytesMax', {}, { config: { payloadBytesMax: 100 } }],
])('both sides learn of a difference once, also if they start at different times: %s, %o', async (text, lists, own) => {
  const { world, warnings, setView } = trio((name) => (name === 'c' ? own : {}));
  for (const name of ['c', 'b', 'a']) {
    setView(name, lists[name]);
    await world.run(500);
  }
  await world.run(2_000);
  for (const name of ['a', 'c']) expect(warnings[name]).toEqual([expect.stringContaining(text)]);
});

test('a used number is refused only with other members', () => {
  const { warnings, setView } = trio();
  for (const number of [1, 2, 1, 2]) setView('a', 'a', number);
  expect(warnings['a']).toEqual([]);
  expect(() => setView('a', 'ab', 1)).toThrow(expect.objectContaining({ code: 'ORDERING_VIEW_REUSED' }));
});

test.each<[Partial<OrderingOptions>, string, string]>([
  [{ order: 'fifo' }, 'a', 'c to deliver its messages'],
  [{ order: 'total' }, 'a', 'c to deliver its messages'],
  [{ sequencer: true }, 'b', 'the sequencer a'],
])('with %o, the sender %s says once that it waits for %s', async (options, sender, text) => {
  const { world, warnings, setView } = trio(() => options);
  for (const name of world.names) setView(name);
  world.node(sender).send(Uint8Array.of(1));
  await world.run(10_000);
  expect(warnings).toEqual({ a: [], b: [], c: [] });
  world.crash('c', 'host');
  for (let count = 0; count < 15; count++) {
    world.node(sender).send(Uint8Array.of(1));
    await world.run(1_000);
  }
  expect(warnings[sender]).toEqual([expect.stringContaining(`It waits for ${text}`)]);
});

test('a member says whose view it waits for', async () => {
  const { world, warnings, setView } = trio();
  for (const name of ['a', 'b']) setView(name);
  world.node('c').send(Uint8Array.of(1));
  await world.run(6_000);
  const texts = ['for c to install view 1', 'for a to install view 1', 'for a call of setView'];
  expect(Object.values(warnings)).toEqual(texts.map((text) => [expect.stringContaining(text)]));
});
