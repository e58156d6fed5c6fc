import { expect, test } from 'vitest';
import type { GroupMember } from '../src/api.ts';
import type { ControlBody, GroupMessage } from '../src/protocol/messages.ts';
import { crashNoticed, judge, wholeRing } from './support/small.ts';

test('a view change takes a few message delays after the suspicion', () => {
  const ring = wholeRing(5, { delayMs: 0.1 });
  crashNoticed(ring, 'n1', 0);
  const startedAt = ring.now;
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 4, 1_000)).toBe(true);
  expect(ring.now - startedAt).toBeLessThan(30); // five delays, of which one in twenty is forty times as long
});

test('members that were judged too silent count again when they respond, or nobody could continue', () => {
  const ring = wholeRing(5, { config: { silentExcludeMs: 500, flushTimeoutMs: 400 } });
  ring.pause('n3', true);
  ring.pause('n4', true);
  crashNoticed(ring, 'n2');
  crashNoticed(ring, 'n5'); // what is left is a majority only with both who are silent
  ring.runFor(3_000);
  expect(ring.peer('n1').machine.status).toBe('blocked');
  ring.pause('n3', false);
  ring.pause('n4', false);
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 3, 5_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});

test('a member that responds to no flush is left out in the end, though nobody suspects it', () => {
  const ring = wholeRing(5, { config: { silentExcludeMs: 500, flushTimeoutMs: 400 } });
  ring.pause('n3', true);
  crashNoticed(ring, 'n4');
  ring.runFor(2_000);
  expect(ring.peer('n1').machine.view?.members.map(({ name }) => name)).not.toContain('n3');
  ring.pause('n3', false);
  expect(ring.runUntil(() => ring.isWhole() && ring.peers.size === 4, 5_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});

test('without a quorum rule a lone survivor continues', () => {
  const ring = wholeRing(3, { quorum: 'none' });
  crashNoticed(ring, 'n1');
  crashNoticed(ring, 'n2');
  expect(ring.runUntil(() => ring.isWhole(), 1_000)).toBe(true);
  expect(ring.post('n3')).toBe(true);
  ring.runFor(10);
  expect(ring.peer('n3').state).toHaveLength(1);
});

test('a new proposer keeps the view that a majority has accepted, because the old one may have installed it', () => {
  const ring = wholeRing(5);
  const others = ['n2', 'n3', 'n4', 'n5'];
  let isCut = false;
  ring.crashAt = (name, effect) => {
    if (isCut || name !== 'n1' || effect.type !== 'send' || effect.message.kind !== 'install') return false;
    isCut = true;
    ring.cut(['n1'], [...others, 'n6']);
    return false;
  };
  ring.start('n6', ['n1']);
  // Only n1 installs the view with n6. The others have accepted it, and now suspect n1.
  expect(ring.runUntil(() => ring.peer('n1').machine.view?.members.length === 6, 5_000)).toBe(true);
  const { id } = ring.peer('n1').member;
  for (const name of others) ring.send(name, { type: 'suspect', member: id });
  ring.runFor(1_000);
  ring.heal();
  ring.trustEverywhere(id);
  expect(judge(ring)).toEqual([]);
});

test('neither half of a group continues alone', () => {
  const ring = wholeRing(4);
  const sides = [
    ['n1', 'n2'],
    ['n3', 'n4'],
  ] as const;
  ring.cut(...sides);
  for (const [at, side] of sides.entries()) {
    for (const name of side) {
      for (const other of sides[1 - at] ?? []) ring.send(name, { type: 'suspect', member: ring.idOf(other) });
    }
  }
  ring.runFor(3_000);
  expect([...ring.peers.values()].map(({ machine }) => machine.status)).toEqual(Array(4).fill('blocked'));
});

/** A view change without `n1`, in which the test responds for all members but the proposer. */
function proposing(count: number): {
  readonly proposal: Extract<GroupMessage, { kind: 'propose' }>;
  readonly others: readonly GroupMember[];
  readonly sent: readonly GroupMessage[];
  readonly send: (from: GroupMember | undefined, body: ControlBody) => void;
} {
  const ring = wholeRing(count);
  const [, proposer, ...others] = ring.peer('n1').machine.view?.members ?? [];
  const sent: GroupMessage[] = [];
  ring.crashAt = (name, effect) => {
    if (name === proposer?.name && effect.type === 'send') sent.push(effect.message);
    return false;
  };
  for (const { name } of others) ring.pause(name, true);
  crashNoticed(ring, 'n1', 0);
  ring.runFor(20);
  const proposal = sent.find((message) => message.kind === 'propose');
  if (proposer === undefined || proposal === undefined) throw new Error('nobody proposes a view');
  const { lineage, epoch } = proposal;
  const send = (from: GroupMember | undefined, body: ControlBody): void => {
    if (from === undefined) throw new Error('there are not so many members');
    ring.send(proposer.name, { type: 'message', from: from.address, message: { ...body, lineage, epoch } });
  };
  return { proposal, others, sent, send };
}

test('a proposer decides nothing while another member has messages that it lacks', () => {
  const { proposal, others, sent, send } = proposing(3);
  const { ballot, received } = proposal;
  const promise = { kind: 'promise', ballot, accepted: undefined, isSettled: true } as const;
  send(others[0], { ...promise, received: received + 1 }); // usually, the messages come before the promise
  expect(sent.map(({ kind }) => kind)).not.toContain('sync');
  send(others[0], { ...promise, received });
  expect(sent.map(({ kind }) => kind)).toContain('sync');
});

test('of two accepted views, a proposer takes the one with the higher ballot', () => {
  const { proposal, others, sent, send } = proposing(4);
  const { ballot, received, current } = proposal;
  const next = { ...current, epoch: current.epoch + 1, cut: received };
  const promise = { kind: 'promise', ballot, received, isSettled: true } as const;
  send(others[0], { ...promise, accepted: { ballot: { round: 1, rank: 0 }, proposal: next } });
  const earlier = { ...next, members: next.members.slice(1) };
  send(others[1], { ...promise, accepted: { ballot: { round: 0, rank: 3 }, proposal: earlier } });
  expect(sent.findLast(({ kind }) => kind === 'sync')).toMatchObject({ proposal: next });
});

test('a member accepts no view of an older ballot, and none before it has all messages', () => {
  const { proposal, others, sent, send } = proposing(4);
  const { ballot, received, current } = proposal;
  const next = { ...current, epoch: current.epoch + 1, cut: received };
  send(others[1], { kind: 'sync', ballot: { round: ballot.round - 1, rank: 3 }, proposal: next });
  expect(sent.at(-1)).toMatchObject({ kind: 'reject', promised: ballot });
  const newer = { round: ballot.round + 1, rank: 3 };
  send(others[1], { kind: 'sync', ballot: newer, proposal: { ...next, cut: received + 1 } });
  expect(sent.at(-1)).toMatchObject({ kind: 'need', received });
  send(others[1], { kind: 'sync', ballot: newer, proposal: next });
  expect(sent.at(-1)).toMatchObject({ kind: 'accepted', ballot: newer });
});
