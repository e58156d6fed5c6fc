import { createHash } from 'node:crypto';
import type { TrackerCrypto } from '@grp/tracker';
import { expect, test } from 'vitest';
import { messengerPort, openRoom, screen } from './support/world.ts';

const hash = (kind: string, ...parts: Uint8Array[]) =>
  new Uint8Array(parts.reduce((sum, part) => sum.update(part), createHash(kind)).digest());
/** Real signatures would take most of the time. */
const crypto: TrackerCrypto = {
  digest: (bytes) => hash('sha256', bytes),
  verify: (key, text, signature) => Buffer.from(hash('sha512', key, text)).equals(signature),
  signer(seed) {
    const publicKey = hash('sha256', seed);
    return { publicKey, sign: (text) => hash('sha512', publicKey, text) };
  },
};

/** A channel of this size, just after it has formed. `sent` counts the datagrams of each member. */
async function openCrowd(size: number) {
  const room = await openRoom({ network: { delay: 5 }, crypto });
  const names = Array.from({ length: size }, (_, index) => `g${index}`);
  const sent = new Map<string, number>();
  for (const name of names) {
    await room.add(name, { crypto, signer: crypto.signer(new TextEncoder().encode(name)) }, (host) => {
      const transport = host.transport(messengerPort);
      const send = transport.send.bind(transport);
      return Object.assign(transport, {
        send: (...args: Parameters<typeof send>) => (sent.set(name, (sent.get(name) ?? 0) + 1), send(...args)),
      });
    });
  }
  await room.settle(Promise.all(names.map((name) => room.chatter(name).messenger.join('tea', { order: 'fifo' }))));
  const stateOf = (name: string) => room.chatter(name).messenger.group('tea').state;
  await room.until(() => names.every((name) => stateOf(name).others === size - 1), 'the channel forms');
  await room.world.run(500);
  return { room, names, sent, stateOf };
}

test('a reader of a large channel acknowledges a series together, and gets a lost line as soon as before', async () => {
  const { room, sent } = await openCrowd(80);
  const say = (text: string) => room.chatter('g0').messenger.send('tea', text);
  sent.clear();
  for (let count = 0; count < 50; count++) {
    say(`quick ${count}`);
    await room.world.run(10);
  }
  expect(sent.get('g40')).toBeLessThan(10);

  for (let count = 0; count < 6; count++) {
    await room.world.run(300);
    say(`slow ${count}`);
  }
  await room.world.run(300);
  room.world.network.cut({ from: 'g0', to: 'g40' });
  say('lost');
  await room.world.run(6);
  room.world.network.heal();
  // The sender allows 100 ms for a delayed ack, and two round trips.
  await room.until(() => screen(room.chatter('g40'), 'tea').includes('g0: lost'), 'the line is repeated', 150);
});

test('busy members of a large channel find all paths, and nobody is removed', async () => {
  const { room, names, stateOf } = await openCrowd(100);
  for (const name of names) room.world.setCpuMs(name, 3);
  await room.world.run(30_000);
  expect(names.filter((name) => stateOf(name).reached < 99 || stateOf(name).others < 99)).toEqual([]);
});

test('a hello that is still under way is not repeated', async () => {
  const room = await openRoom({ crypto });
  let checks = 0;
  const counting: TrackerCrypto = { ...crypto, verify: (...args) => (checks++, crypto.verify(...args)) };
  const members = [];
  for (const name of ['ann', 'bob']) {
    const signer = crypto.signer(new TextEncoder().encode(name));
    members.push((await room.add(name, { crypto: counting, signer, config: { relayAfterMs: 60_000 } })).messenger);
  }
  room.world.network.cut({ from: 'ann', to: 'bob' });
  room.world.network.cut({ from: 'bob', to: 'ann' });
  await room.settle(room.chatter('ann').messenger.join('tea'));
  const joined = room.chatter('bob').messenger.join('tea');
  await room.world.run(1_400);

  checks = 0;
  room.world.network.heal();
  await room.settle(joined);
  await room.world.run(3_000);
  expect(members.map((one) => one.group('tea').state.reached)).toEqual([1, 1]);
  // Each checks the ticket of a hello and of a response, and one proof.
  expect(checks).toBeLessThanOrEqual(6);
});
