// The phases of the outgoing stream to a peer, on streams whose events the test triggers.
import { silentLogger, type ByteStream, type StreamHandlers } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { Link, PeerAddresses } from '../src/network/link.ts';

function dialingLink() {
  const world = createWorld({ seed: 1, nodes: ['a'], start: (host) => host });
  const dials: StreamHandlers[] = [];
  const events: string[] = [];
  const addresses = new PeerAddresses();
  addresses.configure('10.0.0.2:7950');
  const link = new Link({
    group: 'raft',
    peer: 'b',
    clock: world.host('a').clock,
    logger: silentLogger,
    addresses,
    dial(_, handlers) {
      dials.push(handlers);
      return { write: () => true, end() {}, abort() {} } as unknown as ByteStream;
    },
    hello: () => Uint8Array.of(1),
    mayBeDormant: () => false,
    onOpen: () => events.push('open'),
    onBroken: () => events.push('broken'),
  });
  const fire = (event: 'onOpen' | 'onClose'): void => (dials.at(-1) as Record<typeof event, () => void>)[event]();
  const send = (): boolean => link.send((writer) => writer.varint(1));
  return { world, link, dials, events, fire, send };
}

test('a link sends only while its stream is open, and dials again when the stream ends', async () => {
  const { world, dials, events, fire, send } = dialingLink();
  fire('onClose');
  await world.run(1_000);
  expect([dials.length, send(), events]).toEqual([2, false, []]);
  fire('onOpen');
  expect(send()).toBe(true);
  fire('onClose');
  expect(send()).toBe(false);
  await world.run(1_000);
  fire('onOpen');
  expect([dials.length, send(), events]).toEqual([3, true, ['open', 'broken', 'open']]);
});

test.each(['before', 'after'])('a link that is closed %s its stream opens stays closed', async (when) => {
  const { world, link, dials, events, fire, send } = dialingLink();
  if (when === 'after') fire('onOpen');
  link.close();
  if (when === 'before') fire('onOpen');
  expect(send()).toBe(false);
  fire('onClose');
  await world.run(1_000);
  expect([dials.length, send(), events]).toEqual([1, false, when === 'after' ? ['open'] : []]);
});
