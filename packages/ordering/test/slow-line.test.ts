import { describe, expect, test } from 'vitest';
import { Hand, member as memberOf, of } from './support/hand.ts';
import { kinds, linkedGroup } from './support/world.ts';

const megabit = { bandwidth: 125_000, delay: 10 };
const patiently = { withinMs: 120_000, everyMs: 100 };

describe.each(kinds)('with %s at 1 Mbit/s', (_, kind) => {
  /** With a sequencer, the messages of b travel there and back. */
  const trips = kind.sequencer === true ? 2 : 1;
  const backlogSeconds = 15 * trips;

  test.each([
    ['one long message', { b: 600_000 }, 1.2],
    ['a message that needs just under resendMs', { b: 117_000 }, 1.2],
    ['a message whose response waits behind a longer one', { b: 200_000, a: 600_000 }, 1.4],
  ])('%s travels once', (_title, sizes: Record<string, number>, ratioMax) => {
    const { world, member, traffic } = linkedGroup(kind, 'ab', megabit);
    for (const [sender, size] of Object.entries(sizes)) member(sender).send(new Uint8Array(size));
    world.runFor(60_000);

    expect([member('a').unsettled(), member('b').unsettled()]).toEqual([[], []]);
    expect(traffic.bytes / ((sizes['a'] ?? 0) + trips * (sizes['b'] ?? 0))).toBeLessThan(ratioMax);
  });

  test(`at 40 % load, the backlog of an outage of 10 s ends within ${backlogSeconds} s`, () => {
    const { world, member } = linkedGroup(kind, 'ab', megabit);
    for (let second = 0; second < 10 + backlogSeconds; second++) {
      if (second === 0) world.network.partition(['a']);
      if (second === 10) world.network.heal();
      member('b').send(new Uint8Array(50_000));
      world.runFor(1_000);
    }
    expect(member('b').statistics().delivered).toBe(10 + backlogSeconds);
    expect(member('a').statistics().delivered).toBe(10 + backlogSeconds);
  });

  test('a view change does not fetch a message that is under way', () => {
    const { world, member, setView, hasView, traffic } = linkedGroup(kind, 'ab', megabit);
    member('a').send(new Uint8Array(500_000));
    world.runFor(100);
    setView('ab');
    world.runUntilSync(() => hasView('ab'), patiently);

    expect(member('b').statistics().delivered).toBe(1);
    expect(traffic.bytes / 500_000).toBeLessThan(1.2);
  });

  test('a view change fetches the message of a crashed member once', () => {
    const { world, member, setView, hasView, traffic } = linkedGroup(kind, 'abc', megabit);
    world.network.cut({ from: 'a', to: 'c' });
    member('a').send(new Uint8Array(500_000));
    world.runFor(10_000);
    world.crash('a');
    traffic.bytes = 0;
    setView('bc');
    world.runFor(10_000);

    expect([hasView('bc'), member('c').statistics().delivered]).toEqual([true, 1]);
    expect(traffic.bytes / 500_000).toBeLessThan(1.2);
  });

  test('a message that the peer drops in silence is repeated', () => {
    const { world, member, traffic } = linkedGroup(kind, 'ab', megabit);
    world.node('a').links.onReceive(() => {});
    member('b').send(new Uint8Array(10_000));
    world.runFor(20_000);
    expect(Math.floor(traffic.bytes / 10_000)).toBe(5); // after about 1, 3, 7 and 15 s
  });
});

test('in causal order, a round that waits for another sender is acknowledged, and not repeated', () => {
  const group = new Hand('causal', 'abc');
  group.found('abc');
  group.send('a', 'question');
  group.flow(of('data', 'a>b'));
  group.send('b', 'reply');
  for (const ms of [20, 1_000]) {
    group.flow(({ from, to }) => from + to !== 'ac');
    group.wait(ms);
  }
  expect(group.machine('b').statistics().rounds.resent).toBe(0);
});

test('a link with room again gets only the submissions that it has refused', () => {
  const group = new Hand('total', 'ab', {}, 'ab');
  group.found('ab');
  for (const text of ['taken', 'refused']) group.send('b', text);
  const peer = memberOf('a').address;
  for (const { message } of group.packets.splice(0).slice(1)) {
    group.step('b', { type: 'full', peer, round: undefined, message });
  }
  group.send('b', 'later');
  group.step('b', { type: 'writable', peer });
  expect(group.packets).toMatchObject([{ message: { first: 2 } }, { message: { first: 3 } }]);
});

test('on a network that tells nothing, a request for missing rounds backs off', () => {
  const group = new Hand('fifo', 'ab');
  group.found('ab');
  group.send('a', 'one');
  group.lose();
  group.view(2, 'ab');
  for (let retries = 0; retries < 32; retries++) {
    group.flow(({ message }) => message.type !== 'fetch');
    group.wait(200);
  }
  expect(group.packets.filter(of('fetch'))).toHaveLength(7);
});

test.each([77, 230])(
  'at a delay of %i ms, a view change passes on a round that is longer than the queue of a link',
  (delay) => {
    const { world, member, setView, hasView } = linkedGroup(
      { order: 'fifo' },
      'abc',
      { delay },
      { config: { queueBytesMax: 4_096 } },
    );
    world.runFor(2_000);
    world.network.cut({ from: 'c', to: 'a' });
    member('c').send(new Uint8Array(20_000));
    world.runFor(1_000);
    world.crash('c');
    setView('ab');
    world.runFor(16 * delay);
    expect([hasView('ab'), member('a').statistics().delivered]).toEqual([true, 1]);
  },
);
