import type { Address } from '@grp/core';
import type { Host } from '@grp/sim';
import { churn } from '@grp/testkit/churn';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { createMessenger, messengerConfig } from '../src/index.ts';
import {
  crypto,
  messengerPort,
  openRoom,
  screen,
  signerOf,
  trackerPort,
  viewOf,
  type Chatter,
} from './support/world.ts';

/** A guest joins as soon as it has registered. */
function startGuest({ name: nick, clock, random, logger, streams, transport }: Host, tracker: Address): Chatter {
  const ports = { clock, random, logger, crypto, streams: streams(0), transport: transport(messengerPort) };
  const messenger = createMessenger({ ...ports, tracker, nick, signer: signerOf(nick) });
  const guest: Chatter = { messenger, events: [], error: undefined };
  messenger.on((event) => void guest.events.push(event));
  void messenger.start().then(() => messenger.join('tea'));
  return guest;
}

test('members that have left cost nothing', { timeout: 600_000 }, async () => {
  const { world, gather, chatter } = await openRoom();
  await gather('tea', ['host']);
  const host = chatter('host');
  const all = (guests: readonly string[]) => ['host', ...guests].map((name) => chatter(name));

  await churn({
    world,
    add: (name) => world.addNode(name, (own) => startGuest(own, world.address('tracker', trackerPort))),
    ...(!isLong && { guests: 12 }), // each one costs several signatures
    join: () => void host.events.splice(0),
    hasJoined: (guests) => all(guests).every((one) => viewOf(one, 'tea').length === guests.length + 1),
    talk: (guests) => all(guests).forEach(({ messenger }) => messenger.send('tea', 'hello')),
    hasHeard: (guests) =>
      all(guests).every((one) => guests.every((name) => screen(one, 'tea').includes(`${name}: hello`))),
    leave: (name) => chatter(name).messenger.close(),
    haveLeft: () => viewOf(host, 'tea').length === 1,
    tables() {
      const { peers, history, unsettled, ordering } = host.messenger.group('tea');
      return {
        peers: { size: peers.length, max: 0 },
        history: { size: history.length, max: messengerConfig.defaults.historyMax },
        unsettled: { size: unsettled, max: 1 },
        unstable: { size: ordering.unstable.rounds, max: 0 },
      };
    },
    idleDatagramsMax: 0,
    joinSlackMs: 500,
  });
  expect(host.messenger.group('tea').unsettled).toBe(0);
});
