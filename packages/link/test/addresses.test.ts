// Hosts with several addresses: a datagram can come from another address than the one at which its sender is reached.
import { wake, type Address } from '@grp/core';
import { createLinks, sealTransport } from '@grp/link';
import { seededRandom } from '@grp/sim/internal';
import { describe, expect, test } from 'vitest';
import { addressHash, encodeGreeting } from '../src/wire.ts';
import { address, bytesOf, text } from './pair.ts';
import { LinkMachine, type LinkInput } from '../src/protocol.ts';

/** The source of a datagram. Addresses begin with the name of their host, and `a1` and `b2` are advertised. */
type Routing = (host: string, to: string) => string;

const routings: Readonly<Record<string, Routing>> = {
  'two networks': (host, to) => host + to.charAt(1),
  'a second address': (host) => `${host}1`,
  'one address each': (host) => (host === 'a' ? 'a1' : 'b2'),
};

function twoHosts(routing: Routing, announcing: string) {
  const log: string[] = [];
  let starts = 0;
  let now = 0;
  const start = (self: string): LinkMachine =>
    new LinkMachine({
      random: seededRandom(++starts),
      datagramBytes: 1_200,
      self: address(self),
      config: { announcesAddress: announcing.includes(self.charAt(0)) },
    });
  const machines: Record<string, LinkMachine> = { a: start('a1'), b: start('b2') };
  const step = (first: string, input: LinkInput | typeof wake): void => {
    const queue = [{ host: first, input }];
    for (const { host, input: next } of queue) {
      for (const effect of machines[host]?.step([next], now) ?? []) {
        if (effect.type === 'deliver') log.push(`${host} < ${effect.from} ${text(effect.message)}`);
        else if (effect.type === 'reset') log.push(`${host} ! reset ${effect.peer}`);
        if (effect.type !== 'transmit') continue;
        const from = address(routing(host, effect.to));
        queue.push({ host: effect.to.charAt(0), input: { type: 'datagram', from, payload: effect.payload } });
      }
    }
  };
  return {
    restart: (self: string) => void (machines[self.charAt(0)] = start(self)),
    /** What happens within a second after this message. */
    say: (host: string, to: string, words: string): string[] => {
      step(host, { type: 'send', to: (to.includes(':') ? to : address(to)) as Address, message: bytesOf(words) });
      for (const until = now + 1_000; now < until; now += 50) for (const name of 'ab') step(name, wake);
      return log.splice(0);
    },
  };
}

describe.each(Object.entries(routings))('with %s, nodes that announce their addresses', (_, routing) => {
  test.each(['ab', 'ba'])('know each other by them, in the order %s', (order) => {
    const { say } = twoHosts(routing, 'ab');
    const heard = order.split('').flatMap((host) => say(host, host === 'a' ? 'b2' : 'a1', 'hi'));
    expect(heard.toSorted()).toEqual(['a < b2:1 hi', 'b < a1:1 hi']);
  });

  test('keep their session while one also talks to another address of the other', () => {
    const { say } = twoHosts(routing, 'ab');
    expect(say('a', 'b2', 'one')).toEqual(['b < a1:1 one']);
    const [, sender = ''] = /^a < (.*) two$/.exec(say('b', 'a2', 'two').join()) ?? [];
    expect(say('a', sender, 'three')).toEqual(['b < a2:1 three']);
    expect(say('b', 'a1', 'four')).toEqual(['a < b2:1 four']);
  });

  test('notice a restart', () => {
    const { say, restart } = twoHosts(routing, 'ab');
    say('a', 'b2', 'one');
    restart('b2');
    expect(say('a', 'b2', 'lost')).toEqual(['a ! reset b2:1']);
    expect(say('a', 'b2', 'two')).toEqual(['b < a1:1 two']);
  });
});

test.each(['', 'a', 'b'])('a node is reached at its second address if only "%s" announces', (announcing) => {
  const { say } = twoHosts(routings['a second address'] as Routing, announcing);
  expect([...say('a', 'b2', 'one'), ...say('b', 'a1', 'two')]).toEqual(['b < a1:1 one', 'a < b2:1 two']);
});

test('a hello with the name of another node is answered there, with fewer bytes, and ends no session', () => {
  const config = { announcesAddress: true };
  const machine = new LinkMachine({ random: seededRandom(1), datagramBytes: 1_200, self: address('a1'), config });
  const id = { low: 1, high: 2 };
  const name = { address: address('b2'), dialled: addressHash(address('a1')) };
  const payload = encodeGreeting({ type: 'hello', source: id, destination: id, windowPackets: 8, name });
  const effects = machine.step([{ type: 'datagram', from: address('x1'), payload }], 0);
  expect(effects).toEqual([{ type: 'transmit', to: 'b2:1', payload: expect.objectContaining({ length: 24 }) }]);
  expect([machine.stats().peers, machine.nextDeadline()]).toEqual([[], undefined]);
});

test('links fill a datagram only as far as every path carries it, with its seal', async () => {
  const transport = {
    self: address('a1'),
    maxPayloadBytes: 1_400,
    pathPayloadBytes: 1_200,
    delivery: 'best-effort',
    send() {},
    onReceive: () => () => {},
    close: async () => {},
  } as const;
  await using plain = createLinks({ transport });
  await using sealed = createLinks({
    transport: sealTransport({ transport, keyring: { seal() {}, open() {} } as never }),
  });
  expect([plain.frameBytes, sealed.frameBytes]).toEqual([1_178, 1_150]);
});
