import { decodeSerf, encodeSerf, encodeTags, isMalformed, type Message } from '@grp/memberlist-wire';
import { describe, expect, test } from 'vitest';
import { afterDeparture } from '../src/membership/departure.ts';
import { applyEarlyIntent } from '../src/serf/intents.ts';
import { localSerfState, receiveSerf } from '../src/serf/layer.ts';
import { recordOf, SerfCluster, setStatus } from './serf-cluster.ts';
import { accuse, alive, Solo } from './support/solo.ts';

/** What a Serf agent `b` says of itself: its incarnation starts at 1 in every run, and nothing tells its runs apart. */
function agent(incarnation: number): Message {
  return alive('b', { incarnation, meta: encodeTags({}) });
}

/** `to: type@incarnation` of everything said about `b`. */
function saidOfAgent(solo: Solo): string[] {
  return solo
    .sent()
    .flatMap(({ to, messages }) => messages.map((message) => ({ to, message })))
    .flatMap(({ to, message }) =>
      'incarnation' in message && message.node === 'b' ? [`${to}: ${message.type}@${message.incarnation}`] : [],
    );
}

function withAgent(): Solo {
  const solo = new Solo().know('c', 'd');
  solo.datagram('c', agent(3));
  solo.run(5_000);
  solo.take();
  return solo;
}

describe('a Serf agent that comes back', () => {
  test('hears what it has to outdo, and so does whoever believes it, from those who know better', () => {
    const solo = withAgent();
    solo.datagram('b', accuse('dead', 'b', 3, 'b'));
    solo.take();
    for (const incarnation of [1, 3]) {
      solo.datagram('c', agent(incarnation));
      expect(saidOfAgent(solo)).toContain('c: dead@3');
      solo.take();
      solo.datagram('b', agent(incarnation));
      expect(saidOfAgent(solo)).toContain('b: dead@3');
      solo.take();
    }
    solo.datagram('b', agent(4));
    expect(solo.status('b')).toBe('alive@4');
  });

  test('is reported by someone who had taken it in and learns of its leave only now', () => {
    const solo = withAgent();
    solo.datagram('c', accuse('dead', 'b', 5, 'b'));
    expect(saidOfAgent(solo)).toContain('b: dead@5');
  });

  test('is off the list when pruned, but old gossip does not bring it back', () => {
    const solo = withAgent();
    solo.datagram('b', accuse('dead', 'b', 3, 'b'));
    solo.datagram('c', { type: 'user', body: encodeSerf({ type: 'leave', time: 50, node: 'b', prune: true }) });
    solo.datagram('c', agent(3));
    expect(solo.events()).toEqual(['leave b@3', 'forget b@3']);
    expect(solo.machine.members().map(({ name }) => name)).toEqual(['a', 'c', 'd']);
    solo.take();
    solo.datagram('b', agent(4));
    expect(solo.events()).toEqual(['join b@4']);
    expect(solo.machine.members().map(({ name }) => name)).toEqual(['a', 'b', 'c', 'd']);
  });

  test('does not inherit the leave of its last run from the time of its join', () => {
    const node = new SerfCluster({ count: 3 }).node(0);
    const reportedTimeOf = (): number | undefined => {
      const state = decodeSerf(localSerfState(node.swim));
      return isMalformed(state) || state.type !== 'push-pull' ? undefined : state.statusTimes.get('n2');
    };
    receiveSerf(node.swim, encodeSerf({ type: 'leave', time: 30, node: 'n2', prune: false }), node.address);
    setStatus(node, 'n2', 'left');
    afterDeparture(node.swim, recordOf(node, 'n2'));
    // The intent comes before the message alive.
    receiveSerf(node.swim, encodeSerf({ type: 'join', time: 40, node: 'n2' }), node.address);
    expect(reportedTimeOf()).toBe(30);
    setStatus(node, 'n2', 'alive');
    applyEarlyIntent(node.swim, 'n2');
    expect(reportedTimeOf()).toBe(40);
  });
});

test('an agent hears of a leave one gossip interval before the end that it explains', () => {
  const solo = withAgent();
  solo.give({ type: 'leave' });
  const first = solo.sent().filter(({ to }) => to === 'b');
  expect(first.flatMap(({ messages }) => messages.map(({ type }) => type))).toEqual(['user']);
  solo.take();
  solo.run(200);
  const next = solo.sent().filter(({ to }) => to === 'b');
  expect(next.flatMap(({ messages }) => messages.map(({ type }) => type))).toContain('dead');
});
