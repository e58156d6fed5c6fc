import { expect, test } from 'vitest';
import { crashNoticed, judge, wholeRing } from './support/small.ts';

test('every member that crashes is removed from the view', () => {
  const ring = wholeRing(5);
  crashNoticed(ring, 'n4');
  expect(ring.runUntil(() => ring.isWhole(), 5_000)).toBe(true);
  expect(ring.peer('n1').machine.view?.members.map(({ name }) => name)).not.toContain('n4');
});

test('if the leader leaves, its messages are delivered and the others continue at once', () => {
  const ring = wholeRing(4);
  for (const name of ring.peers.keys()) for (let count = 0; count < 10; count++) ring.post(name);
  ring.events.push({ type: 'leave', at: ring.now, node: ring.peer('n1').member.id });
  ring.push('n1', { type: 'leave' });
  const startedAt = ring.now;
  expect(
    ring.runUntil(() => ring.peers.size === 3 && ring.isWhole() && ring.peer('n2').state.length === 40, 5_000),
  ).toBe(true);
  expect(ring.now - startedAt).toBeLessThan(500); // no failure detector had a part in it
  expect(judge(ring)).toEqual([]);
});

const tight = {
  unstableBytesMax: 65_536,
  paceBytes: 16_384,
  ackBytes: 2_048,
  sendQueueBytes: 16_384,
  sendWindowBytes: 4_096,
};

test('a paused member makes the others keep a limited number of bytes, which are freed when it continues', () => {
  const ring = wholeRing(4, { config: tight });
  ring.pause('n3', true);
  let refused = 0;
  for (let round = 0; round < 400; round++) {
    for (const name of ['n1', 'n2', 'n4', 'n1', 'n2', 'n4']) if (!ring.post(name)) refused++;
    for (const { machine } of ring.peers.values()) {
      expect(machine.queues.rowBytes).toBeLessThan(tight.unstableBytesMax + 1_000);
      expect(machine.queues.ownBytes).toBeLessThan(tight.sendQueueBytes + 1_000);
    }
    ring.runFor(5);
  }
  expect(refused).toBeGreaterThan(0); // the limit was reached, and said so
  ring.pause('n3', false);
  expect(ring.runUntil(() => ring.isWhole(), 10_000)).toBe(true);
  ring.runFor(3_000);
  for (const { machine } of ring.peers.values()) {
    expect(machine.queues).toEqual({ rowBytes: 0, ownBytes: 0, earlyBytes: 0 });
  }
  expect(judge(ring)).toEqual([]);
});

test('a member that is paused for too long is excluded, and joins again', () => {
  const ring = wholeRing(4, { config: { ...tight, slowHintMs: 100, slowExcludeMs: 1_000 } });
  ring.pause('n3', true);
  for (let round = 0; round < 600; round++) {
    for (const name of ['n1', 'n2', 'n4']) ring.post(name);
    ring.runFor(5);
  }
  expect(ring.peer('n1').machine.view?.members.length).toBe(3);
  ring.pause('n3', false);
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 4, 10_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});

test('a leader that sends all the time does not delay the messages of others', () => {
  const ring = wholeRing(4, { config: tight });
  for (let round = 0; round < 200; round++) {
    for (let count = 0; count < 20; count++) ring.post('n1');
    ring.post('n2');
    ring.runFor(2);
  }
  ring.runFor(100);
  const { state } = ring.peer('n3');
  expect(state.filter((message) => message.startsWith('n2')).length).toBe(200);
  expect(state.filter((message) => message.startsWith('n1')).length).toBeGreaterThan(1_000);
});

test('if many members leave at the same time, those who stay are always at least half of the last view', () => {
  const ring = wholeRing(5);
  for (const name of ['n2', 'n3', 'n4', 'n5']) ring.send(name, { type: 'leave' });
  expect(ring.runUntil(() => ring.peers.size === 1 && ring.isWhole(), 10_000)).toBe(true);
  const node = ring.idOf('n1');
  const sizes = ring.events.flatMap((event) =>
    event.type === 'install' && event.node === node ? [event.view.members.length] : [],
  );
  const shrunk = sizes.slice(sizes.indexOf(5));
  for (const [at, size] of shrunk.entries()) expect(size * 2).toBeGreaterThanOrEqual(shrunk[at - 1] ?? 0);
});
