// A call of `multicast` resolves only when its message survives the loss of any minority.
import { below, chance, pick, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { GroupOptions } from '../src/index.ts';
import type { GroupMessage } from '../src/protocol/messages.ts';
import { Lists } from './support/lists.ts';
import { addressOf, type Ring } from './support/ring.ts';
import { crashNoticed, judge, wholeRing } from './support/small.ts';
import { outcome } from './support/world.ts';

const wantsReceipt = { wantsReceipt: true };

/** Each message takes 10 ms on its way. */
async function formed(names: string, options: GroupOptions = {}, seed = 1): Promise<Lists> {
  const lists = new Lists(names.split(' '), () => options, seed);
  for (const name of lists.world.names) await outcome(lists.world, lists.join(name, ['a']));
  await lists.world.run(1_000);
  return lists;
}

async function timeOfCall(lists: Lists, name: string): Promise<number> {
  const { world } = lists;
  const startedAt = world.now;
  let endedAt = Infinity;
  const call = lists.send(name, 'tea').finally(() => (endedAt = world.now));
  await world.run(200);
  expect(await outcome(world, call)).toBe('delivered');
  return endedAt - startedAt;
}

function receiptsOf(ring: Ring): number {
  return ring.events.filter(({ type }) => type === 'receipt').length;
}

describe('a call resolves promptly', () => {
  test.each([
    ['a', 'a', 0],
    ['a b', 'a', 1],
    ['a b', 'b', 1],
    ['a b c', 'a', 1],
    ['a b c', 'b', 1],
    ['a b c d', 'b', 2],
    ['a b c d e', 'a', 1],
    ['a b c d e', 'b', 2],
  ])('in the group "%s", that of %s after %i round trips', async (names, sender, roundTrips) => {
    const lists = await formed(names);
    for (let call = 0; call < 2; call++) expect(await timeOfCall(lists, sender)).toBeLessThan(20 * roundTrips + 5);
    if (lists.world.names.length < 3) return;
    lists.world.pause('c');
    expect(await timeOfCall(lists, sender)).toBeLessThan(20 * roundTrips + 5);
  });

  test.each(['a', 'b'])('although %s leaves right after it', async (name) => {
    const lists = await formed('a b c d e');
    const call = lists.send(name, 'tea');
    void lists.world.node(name).leave();
    expect(await outcome(lists.world, call)).toBe('delivered');
  });
});

test.each([
  ['a b c', 'a', 1],
  ['a b c', 'b', 2],
  ['a b c d e', 'a', 1],
  ['a b c d e', 'b', 2],
])(
  'in "%s", a call of %s is delivered after %i trips, without waiting for its receipt',
  async (names, sender, trips) => {
    const lists = await formed(names);
    for (const count of [1, 2]) {
      void lists.send(sender, 'tea');
      await lists.world.run(10 * trips + 1);
      for (const name of lists.world.names) expect(lists.process(name).items).toHaveLength(count);
      await lists.world.run(100);
    }
  },
);

describe('without a majority', () => {
  test.each([
    ['a b c', ['a'], 'a'],
    ['a b c d', ['a', 'b'], 'b'],
    ['a b c d e', ['a', 'b'], 'a'],
    ['a b c d e', ['a', 'b'], 'b'],
  ])('in "%s" with %j cut off, %s delivers its message but gets no receipt', async (names, side, sender) => {
    const lists = await formed(names);
    lists.world.network.partition(side);
    const call = lists.send(sender, 'tea');
    await lists.world.run(25);
    expect(lists.process(sender).items).toEqual(['tea']);
    expect(await outcome(lists.world, call)).toBe('GMS_OUTCOME_UNKNOWN');
  });

  test('a timeout ends the wait of a delivered message, and later calls still resolve', async () => {
    const lists = await formed('a b');
    const { world } = lists;
    world.pause('b');
    const call = world.node('a').multicast(new Uint8Array(1), { timeoutMs: 100 });
    const later = lists.send('a', 'tea');
    expect(await outcome(world, call)).toMatchObject({ code: 'GMS_TIMEOUT' });
    world.resume('b');
    expect(await outcome(world, later)).toBe('delivered');
  });

  test("with quorum 'none', the call resolves with the next view", async () => {
    const lists = await formed('a b c', { quorum: 'none' });
    lists.world.network.partition(['a']);
    expect(await outcome(lists.world, lists.send('a', 'tea'))).toBe('delivered');
    expect(lists.world.node('a').view?.members).toHaveLength(1);
  });

  test.each([true, false])('a leader that suspects nobody gives up only if a call waits: %s', (isWaiting) => {
    const ring = wholeRing(3);
    ring.cut(['n1'], ['n2', 'n3']);
    ring.post('n1', { wantsReceipt: isWaiting });
    ring.runFor(25_000);
    expect([ring.peer('n1').machine.isMinority, receiptsOf(ring)]).toEqual([isWaiting, 0]);
  });
});

test('a message that arrives after a promise does not count towards the majority', () => {
  const ring = wholeRing(3);
  const { id, members } = ring.peer('n1').machine.view ?? { id: 0, members: [] };
  const lineage = Number.parseInt(ring.peer('n1').machine.foundingId ?? '', 16);
  const rank = members.findIndex(({ name }) => name === 'n3');
  const current = { epoch: id, cut: 0, members: members.map((one) => ({ ...one, nextRequest: 1, isJoiner: false })) };
  const message = { kind: 'propose', lineage, epoch: id, ballot: { round: 1, rank }, received: 0, current } as const;
  ring.cut(['n1', 'n2'], ['n3']);
  ring.send('n2', { type: 'message', from: addressOf('n3'), message });
  ring.post('n1', wantsReceipt);
  ring.runFor(100);
  ring.resetLinks('n1', 'n2'); // makes n2 repeat its acknowledgement
  ring.runFor(100);
  expect(receiptsOf(ring)).toBe(0);
});

test('a leader whose leave is overdue keeps the messages that a majority has in the next view', () => {
  const ring = wholeRing(3);
  ring.loses = (to, { kind }) => to === 'n3' && kind === 'ordered';
  for (let count = 0; count < 500; count++) ring.post('n1', wantsReceipt);
  ring.runUntil(() => receiptsOf(ring) === 500, 400);
  ring.pause('n3', true);
  crashNoticed(ring, 'n2');
  for (const type of ['leave', 'leave-overdue'] as const) ring.send('n1', { type });
  ring.runFor(400);
  ring.loses = () => false;
  ring.pause('n3', false);
  ring.runFor(1_000);
  const { view, delivered } = ring.peer('n3').machine;
  expect([receiptsOf(ring), view?.members.length, delivered.sequence]).toEqual([500, 1, 500]);
});

test('under a leader that never reports the majority, a call resolves when all have the message', () => {
  const ring = wholeRing(5);
  ring.loses = (_, message) => message.kind === 'ack' && !Reflect.deleteProperty(message, 'wantsReceipts');
  ring.pause('n5', true);
  ring.post('n2', wantsReceipt);
  ring.runFor(500);
  expect(receiptsOf(ring)).toBe(0);
  ring.pause('n5', false);
  expect([judge(ring), receiptsOf(ring)]).toEqual([[], 1]);
});

test('a group that only posts still delays its acknowledgements', () => {
  const ring = wholeRing(5);
  const sent: GroupMessage['kind'][] = [];
  ring.loses = (_, { kind }) => sent.push(kind) < 0;
  for (let count = 0; count < 100; count++) {
    ring.post('n1');
    ring.runFor(1);
  }
  expect(sent.filter((kind) => kind === 'ack').length).toBeLessThan(30);
});

test("in a group of three, a follower's calls cause no extra acknowledgements, even after one of the leader", () => {
  const ring = wholeRing(3);
  ring.post('n1', wantsReceipt);
  ring.runFor(100);
  const sent: GroupMessage['kind'][] = [];
  ring.loses = (_, { kind }) => sent.push(kind) < 0;
  for (let count = 0; count < 100; count++) {
    ring.post('n2', wantsReceipt);
    ring.runUntil(() => receiptsOf(ring) === count + 2, 200);
  }
  expect(sent.filter((kind) => kind === 'ack').length).toBeLessThan(100);
});

test('each call ends, and no resolved message is lost, when a minority is cut off or crashes', async () => {
  let resolvedCount = 0;
  for (let seed = 1; seed <= scaled(20); seed++) {
    const random = seededRandom(seed);
    const lists = await formed(pick(random, ['a b c', 'a b c d', 'a b c d e']) as string, {}, seed);
    const { world } = lists;
    const outcomes = new Map<string, string>();
    const sendFor = async (ms: number): Promise<void> => {
      for (const endsAt = world.now + ms; world.now < endsAt; await world.run(below(random, 20) + 1)) {
        const name = pick(random, world.names) as string;
        const item = `${name}${outcomes.size}`;
        outcomes.set(item, 'pending');
        void lists.send(name, item).then((result) => outcomes.set(item, result));
      }
    };

    world.network.set({ loss: 0.05 });
    await sendFor(200);
    const lost = sample(random, world.names, Math.ceil(world.names.length / 2) - 1);
    world.network.partition(lost);
    await sendFor(below(random, 2_000));
    const crashed = lost.filter(() => chance(random, 0.5));
    for (const name of crashed) world.crash(name, 'host');
    world.network.set({ loss: 0 });
    await world.run(below(random, 3_000));
    world.network.heal();
    const survivors = world.names.filter((name) => !crashed.includes(name));
    await lists.untilWhole(survivors);
    await world.run(10_000);

    const { items } = lists.process(survivors[0] as string);
    for (const [item, result] of outcomes) {
      if (result === 'delivered') resolvedCount++;
      const isLost = result === 'delivered' && !items.includes(item);
      const hangs = result === 'pending' && survivors.includes(item.charAt(0));
      expect({ seed, item, isLost, hangs }).toEqual({ seed, item, isLost: false, hangs: false });
    }
  }
  expect(resolvedCount).toBeGreaterThan(100);
}, 1_200_000);

test('a view change that waits for a vote names the member that has promised but not voted', () => {
  const ring = wholeRing(4);
  ring.loses = (to, { kind }) => to === 'n3' && kind === 'sync';
  crashNoticed(ring, 'n4');
  ring.runFor(500);
  expect(ring.peer('n1').machine.stall?.waitsFor).toBe('n3 to agree on the next view');
});
