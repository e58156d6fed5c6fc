import { expect, test } from 'vitest';
import type { OrderingConfig } from '../src/index.ts';
import { Hand, member, of } from './support/hand.ts';

const withSequencer = (names: string, config: Partial<OrderingConfig> = {}): Hand => {
  const group = new Hand('total', names, config, names);
  group.found(names);
  return group;
};

test('a message costs one message to each member, and one more from a member that is not the sequencer', () => {
  const group = withSequencer('abcd');
  group.send('a', 'one');
  expect(group.packets.map(({ message }) => message.type)).toEqual(['data', 'data', 'data']);
  group.flow();
  group.send('c', 'two');
  expect(group.packets).toMatchObject([{ from: 'c', to: 'a', message: { type: 'submit', first: 1 } }]);
  expect(group.flow()).toBe(4);
  for (const name of 'abcd') expect(group.delivered[name]).toEqual(['one', 'two']);
});

test('all members deliver in the order in which the sequencer received the messages', () => {
  const group = withSequencer('abc');
  group.send('c', 'from c');
  group.send('b', 'from b');
  group.send('a', 'from a');
  group.flow();
  for (const name of 'abc') {
    expect(group.delivered[name]).toEqual(['from a', 'from c', 'from b']);
    expect(group.positions[name]).toEqual([1, 2, 3]);
  }
});

test('a view with a member that knows no sequencer agrees on the order as before', () => {
  const group = new Hand('total', 'abc', {}, 'ac');
  group.found('abc');
  group.send('c', 'one');
  group.flow();
  expect(group.machine('a').statistics().numbers.agreed).toBeGreaterThan(0);
  group.view(2, 'ac');
  group.flow();
  group.send('c', 'two');
  expect(group.packets).toMatchObject([{ message: { type: 'submit' } }]);
  group.flow();
  expect(group.delivered).toMatchObject({ a: ['one', 'two'], c: ['one', 'two'] });
});

test('a member whose first response to a view change was lost says again that it knows a sequencer', () => {
  const group = new Hand('total', 'ab', {}, 'ab');
  group.view(1, 'ab');
  group.lose();
  group.wait(1_000);
  group.flow();
  group.send('b', 'one');
  expect(group.packets).toMatchObject([{ message: { type: 'submit' } }]);
});

test('a member that has crashed delays nobody but its own sequence', () => {
  const group = withSequencer('abc');
  group.crash('c');
  for (const text of ['one', 'two', 'three']) group.send('b', text);
  group.flow();
  expect(group.delivered['b']).toEqual(['one', 'two', 'three']);
});

test('after a crash of the sequencer, all deliver what one survivor has, and the rest is sent again', () => {
  const group = withSequencer('abcd');
  group.send('b', 'reached d');
  group.send('c', 'reached nobody');
  group.flow(of('submit'));
  group.flow(of('data', 'a>d'));
  group.lose(of('data'));
  group.send('c', 'not submitted');
  group.lose(of('submit'));
  group.crash('a');
  group.view(2, 'bcd');
  group.flow();
  const [first, ...rest] = group.delivered['b'] as string[];
  expect(first).toBe('reached d');
  expect(rest).toEqual(['reached nobody', 'not submitted']);
  for (const name of 'cd') expect(group.delivered[name]).toEqual(group.delivered['b']);
});

test('messages that were lost on the way to the sequencer are sent again, and arrive once and in order', () => {
  const group = withSequencer('ab', { resendMs: 100 });
  group.send('b', 'one');
  group.lose();
  group.send('b', 'two');
  group.flow();
  expect(group.delivered['a']).toEqual([]);
  expect(group.machine('a').statistics().refused).toEqual({ 'submit-early': 1 });
  group.wait(100);
  group.packets.push(...group.packets);
  group.flow();
  for (const name of 'ab') expect(group.delivered[name]).toEqual(['one', 'two']);
});

test('a sequencer without a majority orders nothing more after a while, and continues when the majority is back', () => {
  const group = withSequencer('abc', { resendMs: 100 });
  group.send('a', 'one');
  group.lose();
  group.wait(99);
  group.send('a', 'two');
  group.wait(1);
  group.send('a', 'three');
  group.lose();
  expect(group.delivered['a']).toEqual(['one', 'two']);
  group.wait(1_000);
  group.flow();
  group.wait(20);
  group.flow();
  for (const name of 'abc') expect(group.delivered[name]).toEqual(['one', 'two', 'three']);
});

test('a sequencer that is held orders nothing until it is released', () => {
  const group = withSequencer('abc');
  group.step('a', { type: 'hold', isHeld: true });
  group.send('a', 'one');
  group.send('b', 'two');
  group.flow();
  expect(group.delivered).toMatchObject({ a: [], b: [], c: [] });
  group.step('a', { type: 'hold', isHeld: false });
  group.flow();
  expect(group.delivered['c']).toEqual(['one', 'two']);
});

test('the sequencer keeps a limited number of bytes, and takes the rest when there is room', () => {
  const limits = { payloadBytesMax: 32_768, windowBytesMax: 65_536, holdBackBytesMax: 131_072, resendMs: 100 };
  const group = withSequencer('abcdef', limits);
  group.step('a', { type: 'hold', isHeld: true });
  const text = 'x'.repeat(30_000);
  for (const name of 'bcdef') group.send(name, text, text);
  group.flow(of('submit'));
  expect(group.machine('a').statistics().refused['submit-full']).toBeGreaterThan(0);
  group.step('a', { type: 'hold', isHeld: false });
  for (let waits = 0; waits < 20; waits++) {
    group.flow();
    group.wait(100);
  }
  for (const name of 'abcdef') expect(group.delivered[name]).toHaveLength(10);
});

test('settled comes when all have delivered, not when the sequencer has the message', () => {
  const group = withSequencer('abc');
  const settled = (): unknown[] => group.effects.filter(({ type }) => type === 'settled');
  const before = settled().length;
  group.send('b', 'one');
  group.flow(of('submit data', '>ab'));
  group.wait(20);
  group.flow(of('ack stable data', '>ab'));
  expect(settled()).toHaveLength(before);
  for (let waits = 0; waits < 4; waits++) {
    group.flow();
    group.wait(20);
  }
  expect(settled()).toContainEqual({ type: 'settled', sequence: 1 });
  for (const name of 'abc') expect(group.machine(name).statistics().unstable.rounds).toBe(0);
});

test('what only the sequencer may send is refused from others, and submissions from a member that is not it', () => {
  const group = withSequencer('abc');
  const payloads = [new Uint8Array(1)];
  const data = { type: 'data', view: 1, stable: 0, round: 1, firstSequence: 1, counter: 0, payloads } as const;
  group.receive('b', 'c', { ...data, vector: [2, 1, 1] });
  group.receive('b', 'a', { ...data, vector: [2, 1, 2] });
  group.receive('b', 'a', { ...data, vector: [3, 1, 1] });
  group.receive('b', 'c', { type: 'submit', view: 1, start: 1, first: 1, payloads });
  expect(group.machine('b').statistics().refused).toEqual({ 'not-sequencer': 1, vector: 2, submit: 1 });
});

test('a member sends only the rest again if a dead sequencer has ordered a part of its messages', () => {
  const group = new Hand('total', 'abc', { roundMessagesMax: 2 }, 'abc');
  group.found('abc');
  group.step('a', { type: 'full', peer: member('c').address, round: undefined }); // both submissions wait and are ordered together
  group.send('c', 'c1');
  group.send('b', 'b1', 'b2');
  group.flow(of('submit'));
  group.step('a', { type: 'writable', peer: member('c').address });
  group.flow((packet) => packet.message.type === 'data' && packet.message.round === 1);
  expect(group.delivered['b']).toEqual(['c1', 'b1']);
  group.crash('a');
  group.lose();
  group.view(2, 'bc');
  group.flow();
  expect(group.delivered).toMatchObject({ b: ['c1', 'b1', 'b2'], c: ['c1', 'b1', 'b2'] });
});

test('the sequencer submits its own message again if its queue was full', () => {
  const group = withSequencer('ab', { payloadBytesMax: 32_768, windowBytesMax: 65_536, holdBackBytesMax: 131_072 });
  const text = 'x'.repeat(30_000);
  group.step('a', { type: 'hold', isHeld: true });
  group.send('b', text, text, text, text);
  group.flow();
  group.send('a', text);
  expect(group.machine('a').statistics().refused).toEqual({ 'submit-full': 1 });

  group.step('a', { type: 'hold', isHeld: false });
  for (let waits = 0; waits < 12; waits++) {
    group.wait(100);
    group.flow();
  }
  expect(group.delivered['b']).toHaveLength(5);
});

test('a sequencer stops resendMs after its first round without a majority, whatever came before', () => {
  const group = withSequencer('abc');
  group.send('a', 'acknowledged');
  group.flow();
  group.wait(100);
  group.flow();
  group.send('a', 'lost');
  group.wait(1_000);
  group.send('a', 'too late');
  expect(group.delivered['a']).toEqual(['acknowledged', 'lost']);
});

test.each(['a', 'd'])('%s does not deliver a message again that the group orders after its return', (name) => {
  const group = withSequencer('abcd');
  group.send('b', 'same');
  group.flow(of('submit data', '>ad'));
  group.view(2, 'bc', 'abcd');
  group.lose();
  group.found('abcd', 3);
  group.send('b', 'same');
  group.flow();
  expect(group.delivered).toMatchObject({ [name]: ['same', 'same'], c: ['same', 'same'] });
});

test('the same holds for a sequencer that had a view of its own meanwhile', () => {
  const group = withSequencer('abc');
  group.send('b', 'one');
  group.flow(of('submit'));
  group.lose();
  group.found('a', 2);
  group.view(3, 'cb');
  group.flow(({ message }) => message.type !== 'submit');
  group.lose();
  group.found('abc', 4);
  expect(group.delivered).toEqual({ a: ['one'], b: ['one'], c: ['one'] });
});
