import { expect, test } from 'vitest';
import { areSenders } from '../src/sequencer.ts';
import { Hand } from './support/hand.ts';

const bytes = (count: number): Uint8Array => new Uint8Array(count);

test('deliveries of two steps are two effects', () => {
  const hand = new Hand('fifo', 'a');
  hand.found('a');
  const deliver = (...texts: readonly string[]): number[] => {
    const before = hand.effects.length;
    hand.send('a', ...texts);
    return hand.effects.slice(before).flatMap((effect) => (effect.type === 'deliver' ? effect.deliveries.length : []));
  };
  expect([deliver('1', '2'), deliver('3')]).toEqual([[2], [1]]);
});

/** The sizes of the payloads in each round that a sequencer sends after member b has submitted these. */
function roundsOf(config: ConstructorParameters<typeof Hand>[2], payloads: readonly Uint8Array[]): number[][] {
  const hand = new Hand('total', 'ab', config, 'ab');
  hand.found('ab');
  hand.receive('a', 'b', { type: 'submit', view: 1, start: 1, first: 1, payloads });
  expect(hand.machine('a').statistics().refused).toEqual(
    payloads.some(({ length }) => length > (config?.payloadBytesMax ?? Infinity)) ? { 'payload-too-large': 1 } : {},
  );
  return hand.packets.flatMap(({ message }) =>
    message.type === 'data' ? [message.payloads.map(({ length }) => length)] : [],
  );
}

test('a sequencer refuses a message that is longer than allowed, and all that follow it', () => {
  expect(roundsOf({ payloadBytesMax: 100 }, [bytes(100), bytes(101), bytes(1)])).toEqual([[100]]);
});

test('a round of a sequencer has at most so many bytes, unless one message is longer', () => {
  expect(roundsOf({ roundBytesMax: 100 }, [bytes(60), bytes(40), bytes(1), bytes(200)])).toEqual([
    [60, 40],
    [1],
    [200],
  ]);
});

test('a round names senders of the view only, with a sequence and a number of messages each', () => {
  expect(areSenders([0, 1, 2, 1, 5, 1], 2, 3)).toBe(true);
  for (const wrong of [
    [2, 1, 3],
    [0, 0, 3],
    [0, 1, 3, 1, 1, 0],
    [0, 1, 2],
  ]) {
    expect(areSenders(wrong, 2, 3)).toBe(false);
  }
});

test('a sequencer keeps a limited number of bytes, and has room again when it has ordered them', () => {
  const limits = { payloadBytesMax: 32_768, windowBytesMax: 65_536, holdBackBytesMax: 131_072 };
  const hand = new Hand('total', 'ab', limits, 'ab');
  hand.found('ab');
  const payloads = Array.from({ length: 5 }, () => bytes(30_000));
  for (let turn = 0; turn < 3; turn++) {
    hand.step('a', { type: 'hold', isHeld: true });
    hand.receive('a', 'b', { type: 'submit', view: 1, start: 1, first: 1 + 4 * turn, payloads });
    hand.step('a', { type: 'hold', isHeld: false });
    for (let waits = 0; waits < 5; waits++) {
      hand.flow();
      hand.wait(20);
    }
  }
  expect(hand.machine('a').statistics().refused).toEqual({ 'submit-full': 3 });
  expect(hand.delivered['a']).toHaveLength(12);
});

test('a round names no more senders than a message can hold', () => {
  const hand = new Hand('total', 'abc', {}, 'abc');
  hand.found('abc');
  hand.step('a', { type: 'hold', isHeld: true });
  for (let first = 1; first <= 50; first++) {
    for (const name of ['b', 'c']) {
      hand.receive('a', name, { type: 'submit', view: 1, start: 1, first, payloads: [bytes(1)] });
    }
  }
  hand.step('a', { type: 'hold', isHeld: false });
  const lengths = hand.packets.flatMap(({ message }) => (message.type === 'data' ? [message.vector.length] : []));
  expect(Math.max(...lengths)).toBeGreaterThan(200);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(256);
});
