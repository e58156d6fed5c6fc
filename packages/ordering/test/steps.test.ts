// What a member does between its steps and at their ends, on links that the test controls.
import type { Address } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { createOrdering, type Links, type OrderingOptions } from '../src/index.ts';
import { encodeMessage, type Message } from '../src/messages.ts';

const [ann, bob] = [
  { id: 'ann', address: '10.0.0.1:7000' as Address },
  { id: 'bob', address: '10.0.0.2:7000' as Address },
];

/** Creates ann, whose steps run only in `runSteps`. `calls` lists her calls of the links, other than `send`. */
function member(config: OrderingOptions['config'] = {}) {
  const clock = new ManualClock();
  const calls: string[] = [];
  const deferred: (() => void)[] = [];
  let onMessage: Parameters<Links['onReceive']>[0] = () => {};
  const links = {
    self: ann.address,
    send: (): boolean => true,
    onReceive(listener: typeof onMessage) {
      onMessage = listener;
      return () => {};
    },
    onWritable: () => () => {},
    onReset: () => () => {},
    flush: () => void calls.push('flush'),
  };
  const group = createOrdering({ order: 'fifo', self: ann, links, clock, config, defer: (run) => deferred.push(run) });
  const runSteps = (): void => deferred.splice(0).forEach((run) => run());
  const receive = (message: Message): void => {
    onMessage(bob.address, encodeMessage(message));
    runSteps();
  };
  return { group, links, clock, calls, runSteps, receive };
}

/** Like `member`, but in a view with bob, whose messages the test writes. */
function withBob(config: OrderingOptions['config'] = {}) {
  const rig = member(config);
  rig.group.setView({ number: 1, members: [ann, bob] });
  rig.receive({ type: 'state', view: 1, base: 0, stored: 0, position: 0, storedPosition: 0, clock: 0, senders: [] });
  rig.receive({ type: 'ready', view: 1, position: 0 });
  return rig;
}

function round(number: number): Message {
  const payloads = [Uint8Array.of(number)];
  return { type: 'data', view: 1, stable: 0, round: number, firstSequence: number, counter: 0, vector: [], payloads };
}

test('messages that wait for the next step count towards the limits of the outbox, and only once', () => {
  const { group, runSteps } = member({ payloadBytesMax: 1_024, outboxBytesMax: 4_096 });
  const send = (): boolean => group.send(new Uint8Array(1_024));
  expect([send(), send()]).toEqual([true, true]);
  runSteps();
  expect([send(), send(), send()]).toEqual([true, true, false]);
  expect(group.unsettled().map(({ sequence }) => sequence)).toEqual([1, 2, 3, 4]);
});

test('the links are flushed once, after the last of several steps in a row', () => {
  const { group, calls, runSteps } = member();
  group.on('view', () => group.send(Uint8Array.of(1)));
  group.on('deliver', () => calls.push('deliver'));
  group.setView({ number: 1, members: [ann] });
  runSteps();
  expect(calls).toEqual(['deliver', 'flush']);
});

test('each call of settled waits only for the messages before it', async () => {
  const { group, runSteps, receive } = withBob();
  const resolved: number[] = [];
  const calls = [1, 2].map((number) => {
    group.send(Uint8Array.of(number));
    runSteps();
    return group.settled().then(() => resolved.push(number));
  });
  const ack = (have: number): void =>
    receive({ type: 'ack', view: 1, have, decided: have, delivered: have, floor: 0, ask: 0 });
  ack(1);
  await calls[0];
  expect([resolved, group.unsettled()]).toEqual([[1], [{ sequence: 2, payload: Uint8Array.of(2) }]]);
  ack(2);
  await calls[1];
  expect(group.unsettled()).toEqual([]);
});

test('a second gap in the rounds of a sender is reported like the first', () => {
  const { group, clock, runSteps, receive } = withBob({ gapReportMs: 500 });
  const gaps: string[] = [];
  group.on('gap', ({ state, to }) => gaps.push(`${clock.now()} ${state} ${to}`));
  for (const missing of [1, 3]) {
    receive(round(missing + 1));
    for (let step = 0; step < 60; step++) {
      clock.advanceSync(10);
      runSteps();
    }
    expect(group.statistics().gaps.open).toBe(1);
    receive(round(missing));
  }
  expect(gaps).toEqual(['500 open 1', '600 filled 2', '1100 open 3', '1200 filled 4']);
  expect(group.statistics().gaps).toEqual({ open: 0, filled: 2, unfilled: 0 });
});

test('a member closes without an error although its links throw', async () => {
  const { group, links, receive } = withBob();
  receive(round(1));
  let sendCount = 0;
  links.send = () => {
    sendCount++;
    throw new Error('closed');
  };
  group.close();
  expect([await group.closed, sendCount]).toEqual([undefined, 1]);
});

test('the numbers of the last 64 views cannot be reused with other members', () => {
  const { group } = member();
  for (let number = 1; number <= 65; number++) group.setView({ number, members: [ann] });
  expect(() => group.setView({ number: 2, members: [ann, bob] })).toThrow('used before');
  expect(() => group.setView({ number: 1, members: [ann, bob] })).not.toThrow();
});
