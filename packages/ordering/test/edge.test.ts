import { Readable } from 'node:stream';
import { createLinks } from '@grp/link';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { createOrdering, type Ordering, type OrderingEvent, type OrderingOptions } from '../src/index.ts';

function pair(options: Partial<OrderingOptions> = {}) {
  const errors: Error[] = [];
  const world = createWorld<Ordering>({
    seed: 1,
    nodes: ['a', 'b'],
    start(host) {
      const { clock, random, name } = host;
      const links = createLinks({ transport: host.transport(7_000), clock, random });
      const self = { id: name, address: links.self };
      return createOrdering({ order: 'total', self, links, clock, onError: (error) => errors.push(error), ...options });
    },
  });
  const [a, b] = [world.node('a'), world.node('b')];
  const members = [a.self, b.self];
  for (const member of [a, b]) member.setView({ number: 1, members });
  members.length = 0; // each member has a copy
  return { world, a, b, errors };
}

const invalid = expect.objectContaining({ code: 'ARGUMENT_INVALID' });

test('wrong values fail at the call, and the member continues', async () => {
  const { world, a, b } = pair();
  const wrong = a as unknown as Record<string, (...values: unknown[]) => unknown>;
  for (const payload of ['tea', undefined, [1], Promise.resolve()]) {
    expect(() => wrong['send']?.(payload)).toThrow(invalid);
  }
  expect(() => wrong['hold']?.({})).toThrow(invalid);
  expect(() => wrong['on']?.('message', () => {})).toThrow('"deliver"');
  expect(() => wrong['on']?.('view')).toThrow(invalid);
  expect(() => wrong['setView']?.([a.self])).toThrow(invalid);
  expect(() => wrong['setView']?.({ number: 2, members: ['a:1'] })).toThrow('id and address');
  await expect(wrong['settled']?.({ timeoutMs: 'soon' })).rejects.toEqual(invalid);
  expect(() => createOrdering({ order: 'Total' } as never)).toThrow('"fifo", "causal" or "total"');
  a.send(Uint8Array.of(1));
  await world.runUntil(() => b.statistics().delivered === 1);
});

test('neither the sender nor a listener can change what another member delivers', async () => {
  const { world, a, b } = pair({ order: 'fifo' });
  const got: number[] = [];
  a.on('deliver', (deliveries) => deliveries.forEach(({ payload }) => payload.fill(0)));
  a.on('view', ({ view }) => void (view.members as unknown[]).pop());
  b.on('deliver', (deliveries) => got.push(...deliveries.flatMap(({ payload }) => [...payload])));
  const buffer = Buffer.alloc(1);
  for (const value of [1, 2, 3]) a.send(buffer.fill(value));
  await world.runUntil(() => got.length === 3);
  expect([got, a.statistics().memberCount]).toEqual([[1, 2, 3], 2]);
});

test('onError gets what a listener throws or rejects with', async () => {
  const { world, a, errors } = pair();
  a.on('view', () => Promise.reject(new Error('later')));
  a.on('deliver', () => JSON.parse('{'));
  a.send(Uint8Array.of(1));
  await world.runUntil(() => errors.length === 2);
  expect(errors.map(({ cause }) => (cause as Error).name).toSorted()).toEqual(['Error', 'SyntaxError']);
});

test('events() names each event, and ends with the member', async () => {
  const { world, a } = pair();
  const events = a.events();
  a.send(Uint8Array.of(7));
  await world.run(1_000);
  a.close();
  const all: OrderingEvent[] = await Readable.from(events).toArray();
  expect(all).toContainEqual({ type: 'settled', sequence: 1 });
  expect(all).toContainEqual({ type: 'deliver', deliveries: [expect.objectContaining({ payload: Uint8Array.of(7) })] });
  expect(await a.closed).toBeUndefined();
});

test('settled() ends after timeoutMs, and names the member that it waits for', async () => {
  const { world, a } = pair();
  await world.run(100);
  world.crash('b');
  a.send(Uint8Array.of(1));
  const outcome = a.settled({ timeoutMs: 500 }).catch((error: unknown) => error);
  await world.run(600);
  expect(await outcome).toMatchObject({ code: 'ORDERING_TIMEOUT', message: expect.stringContaining('by b') });
});

test('links that throw end the member, and closed and onError say why', async () => {
  const cause = new Error('no socket');
  const listen = () => () => {};
  const send = (): boolean => {
    throw cause;
  };
  const { a, errors } = pair({
    links: { self: 'a:1' as never, send, onReceive: listen, onReset: listen, onWritable: listen },
  });
  expect(await a.closed).toMatchObject({ code: 'ORDERING_FAILED', cause });
  expect(errors).toContain(await a.closed);
});

test('a view is installed even if a loop has just filled the queue with messages', async () => {
  const config = { outboxMessagesMax: 100_000 };
  const { world, a, b } = pair({ order: 'fifo', config, defer: queueMicrotask });
  await world.run(100);
  let count = 0;
  while (a.send(Uint8Array.of(1))) count++;
  expect([count, a.statistics().unsettled]).toEqual([65_536, 65_536]);
  a.setView({ number: 2, members: [a.self] });
  await world.run(5_000);
  expect([a.view?.number, b.view?.number]).toEqual([2, 1]);
});
