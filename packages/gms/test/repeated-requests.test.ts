import { expect, test } from 'vitest';
import type { GroupMessage } from '../src/protocol/messages.ts';
import { crashNoticed, judge, logs, wholeRing } from './support/small.ts';

// If a leader crashes with requests that it has not ordered, the senders send them again. Receivers recognise them by
// member id and request number.
test('requests to a leader that crashes are delivered once and in order', () => {
  const ring = wholeRing(5, { seed: 4 });
  for (let count = 0; count < 20; count++) for (const name of ['n2', 'n3', 'n4', 'n5']) ring.post(name);
  crashNoticed(ring, 'n1', 30);
  for (let count = 0; count < 20; count++) for (const name of ['n2', 'n3', 'n4', 'n5']) ring.post(name);
  expect(ring.runUntil(() => ring.isWhole() && ring.peer('n2').state.length === 160, 10_000)).toBe(true);
  expect(logs(ring).size).toBe(1);
  expect(new Set(ring.peer('n2').state).size).toBe(160);
  expect(judge(ring)).toEqual([]);
});

test('messages that an excluded member could not send are delivered once when it returns', () => {
  const ring = wholeRing(5, { seed: 5 });
  const { id } = ring.peer('n5').member;
  ring.cut(['n5'], ['n1', 'n2', 'n3', 'n4']);
  for (let count = 0; count < 10; count++) ring.post('n5');
  ring.suspectEverywhere(id, 10);
  expect(ring.runUntil(() => ring.peer('n1').machine.view?.members.length === 4, 5_000)).toBe(true);
  ring.heal();
  ring.trustEverywhere(id);
  expect(ring.runUntil(() => ring.isWhole() && ring.peer('n1').state.length === 10, 10_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});

test('a request that arrives twice is delivered once', () => {
  const ring = wholeRing(3);
  const requests: GroupMessage[] = [];
  ring.crashAt = (name, effect) => {
    if (name === 'n2' && effect.type === 'send' && effect.message.kind === 'request') requests.push(effect.message);
    return false;
  };
  ring.post('n2');
  ring.runFor(100);
  const from = ring.peer('n2').member.address;
  for (const message of requests) ring.send('n1', { type: 'message', from, message });
  ring.runFor(100);
  expect(requests).toHaveLength(1);
  expect(ring.peer('n3').state).toHaveLength(1);
});
