import type { Address } from '@grp/core';
import { decodeSerf, encodeSerf, isMalformed, type SerfMessage } from '@grp/memberlist-wire';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { afterDeparture, forgetMember } from '../src/membership/departure.ts';
import { applyEarlyIntent, sendJoinIntent, sendLeaveIntent, sendPruneIntent } from '../src/serf/intents.ts';
import { localSerfState, receiveSerf } from '../src/serf/layer.ts';
import { dropsOf, recordOf, SerfCluster, setStatus, type TestNode } from './serf-cluster.ts';

const join = (time: number, node: string): Uint8Array => encodeSerf({ type: 'join', time, node });
const leave = (time: number, node: string, prune = false): Uint8Array =>
  encodeSerf({ type: 'leave', time, node, prune });

function hear(node: TestNode, ...bodies: Uint8Array[]): void {
  for (const body of bodies) receiveSerf(node.swim, body, node.address);
}

function decodeState(node: TestNode): Extract<SerfMessage, { type: 'push-pull' }> {
  const state = decodeSerf(localSerfState(node.swim));
  if (isMalformed(state) || state.type !== 'push-pull') throw new Error('no push-pull');
  return state;
}

/** The members whose end would count as a leave; with `!` if they would also be pruned. */
function leaving({ swim }: TestNode): string[] {
  return [...swim.claims.leaveIntents].map(([name, { prune }]) => (prune ? `${name}!` : name));
}

function appear({ swim }: TestNode, name: string): void {
  swim.list.add({ ...swim.self.facts, name, address: `${name}:7946` as Address }, 'alive', swim.now);
  applyEarlyIntent(swim, name);
}

function depart(node: TestNode, name: string): void {
  node.swim.claims.leaveIntents.delete(name);
  setStatus(node, name, 'left');
  afterDeparture(node.swim, recordOf(node, name));
}

function saidBy(node: TestNode): string[] {
  return node.gossiped.map(({ body }) => {
    const message = decodeSerf(body);
    return isMalformed(message) || (message.type !== 'join' && message.type !== 'leave')
      ? '?'
      : `${message.type} ${message.node} @${message.time}`;
  });
}

describe('join and leave intents', () => {
  test('a leave is heard by everyone, and passed on once by each', () => {
    const cluster = new SerfCluster({ count: 6, loss: 0.2, seed: 5 });
    sendJoinIntent(cluster.node(0).swim);
    cluster.run(1_000);
    cluster.node(0).swim.leaving = true;
    sendLeaveIntent(cluster.node(0).swim);
    cluster.run(1_000);
    for (const node of cluster.nodes.slice(1)) {
      expect(leaving(node)).toEqual(['n0']);
      expect(node.gossiped).toHaveLength(2);
    }
  });

  test('a member that is down is forgotten by everyone, and one that is alive is not', () => {
    const cluster = new SerfCluster({ count: 3 });
    for (const node of cluster.nodes) {
      appear(node, 'n3');
      setStatus(node, 'n3', 'down');
    }
    for (const name of ['n2', 'n3']) sendPruneIntent(cluster.node(0).swim, name);
    cluster.run(1_000);
    for (const { swim } of cluster.nodes) expect([...swim.claims.pruned].map(({ name }) => name)).toEqual(['n3']);
  });

  test('a member that has left is forgotten by everyone, however often the others have exchanged their lists', () => {
    const cluster = new SerfCluster({ count: 3 });
    for (const node of cluster.nodes) {
      appear(node, 'n3');
      depart(node, 'n3');
    }
    for (let round = 0; round < 3; round++) cluster.pushPull(cluster.node(1), cluster.node(2));
    sendPruneIntent(cluster.node(0).swim, 'n3');
    cluster.run(1_000);
    for (const node of cluster.nodes) {
      expect([...node.swim.claims.pruned].map(({ name }) => name)).toEqual(['n3']);
      expect(node.gossiped).toHaveLength(1);
    }
  });

  test('a leave intent marks a member as leaving until it is gone', () => {
    const [a] = new SerfCluster({ count: 2 }).nodes as [TestNode];
    hear(a, join(5, 'n1'), leave(6, 'n1'));
    expect(leaving(a)).toEqual(['n1']);
    depart(a, 'n1');
    expect(a.swim.intents.statuses.get('n1')).toEqual({ time: 6, leaving: false });
    hear(a, join(7, 'n1'));
    expect(recordOf(a, 'n1').status).toBe('left'); // only a message alive brings it back
  });

  test('the newest intent counts, whatever the order; older and equal ones are not passed on', () => {
    const [a] = new SerfCluster({ count: 2 }).nodes as [TestNode];
    hear(a, leave(9, 'n1'), join(8, 'n1'), leave(9, 'n1'));
    expect(leaving(a)).toEqual(['n1']);
    hear(a, join(10, 'n1'), leave(10, 'n1'), leave(3, 'n1'));
    expect(leaving(a)).toEqual([]);
    expect(saidBy(a)).toEqual(['leave n1 @9', 'join n1 @10']);
  });

  test('in any order, the same intents end in the same state', () => {
    const intents = fc.uniqueArray(fc.tuple(fc.integer({ min: 1, max: 30 }), fc.boolean()), {
      maxLength: 12,
      selector: ([time]) => time,
    });
    fc.assert(
      fc.property(
        intents.chain((list) =>
          fc.tuple(fc.constant(list), fc.shuffledSubarray(list, { minLength: list.length }), fc.boolean()),
        ),
        ([list, shuffled, late]) => {
          const [a, b] = new SerfCluster({ count: 3 }).nodes as [TestNode, TestNode];
          if (late) b.swim.list.forget(recordOf(b, 'n2')); // hears of it only afterwards
          for (const [node, order] of [
            [a, list],
            [b, shuffled],
          ] as const) {
            for (const [time, isLeave] of order) hear(node, isLeave ? leave(time, 'n2') : join(time, 'n2'));
          }
          if (late) appear(b, 'n2');
          expect(leaving(b)).toEqual(leaving(a));
          expect(decodeState(b).statusTimes).toEqual(decodeState(a).statusTimes);
        },
      ),
    );
  });

  test('an old leave of this very node is outdone by a newer join, once', () => {
    const [a, b] = new SerfCluster({ count: 2 }).nodes as [TestNode, TestNode];
    hear(a, leave(20, 'n0'), leave(20, 'n0'));
    expect(saidBy(a)).toEqual(['join n0 @22']);
    hear(b, leave(20, 'n0'));
    expect(leaving(b)).toEqual(['n0']);
    hear(b, a.gossiped[0]!.body);
    expect(leaving(b)).toEqual([]);
  });

  test('a node that leaves does not deny it', () => {
    const node = new SerfCluster({ count: 2 }).node(0);
    node.swim.leaving = true;
    sendLeaveIntent(node.swim);
    hear(node, leave(20, 'n0'));
    sendJoinIntent(node.swim);
    expect(saidBy(node)).toEqual(['leave n0 @1']);
    expect(decodeState(node).leftMembers).toEqual(['n0']);
  });

  test('the join of a restarted node is newer than the leave of its last run in any list', () => {
    const cluster = new SerfCluster({ count: 3, loss: 1 });
    const [stale, other, again] = cluster.nodes as [TestNode, TestNode, TestNode];
    hear(stale, leave(30, 'n2'));
    hear(other, leave(30, 'n2'));
    setStatus(stale, 'n2', 'left'); // will not hear of the return
    cluster.pushPull(again, other, { join: true });
    sendJoinIntent(again.swim);
    hear(other, again.gossiped.at(-1)!.body);
    cluster.pushPull(other, stale); // whose list shows n2 as left
    expect(leaving(other)).toEqual([]);
  });

  test('a leave intent can ask to prune the member', () => {
    const [a] = new SerfCluster({ count: 2 }).nodes as [TestNode];
    hear(a, leave(4, 'n1', true));
    expect(leaving(a)).toEqual(['n1!']);
  });

  test('an intent that comes before its member waits for it', () => {
    const [a] = new SerfCluster({ count: 2 }).nodes as [TestNode];
    hear(a, leave(4, 'x'), leave(4, 'x'), join(3, 'x'));
    expect(saidBy(a)).toEqual(['leave x @4']);
    expect(leaving(a)).toEqual([]);
    appear(a, 'x');
    expect(leaving(a)).toEqual(['x']);
  });

  test('a member that returns is not leaving any more, and its old times still count', () => {
    const [a] = new SerfCluster({ count: 2 }).nodes as [TestNode];
    hear(a, leave(9, 'n1'));
    depart(a, 'n1');
    setStatus(a, 'n1', 'alive');
    applyEarlyIntent(a.swim, 'n1');
    hear(a, leave(9, 'n1'));
    expect(leaving(a)).toEqual([]);
    depart(a, 'n1');
    forgetMember(a.swim, 'n1');
    appear(a, 'n1');
    hear(a, leave(9, 'n1'));
    expect(leaving(a)).toEqual(['n1']);
  });
});

describe('the state that is exchanged', () => {
  test('has the times of the latest intents and who has left', () => {
    const [a] = new SerfCluster({ count: 4 }).nodes as [TestNode];
    hear(a, join(3, 'n1'), leave(5, 'n2'));
    setStatus(a, 'n2', 'left');
    const { statusTimes, leftMembers, time } = decodeState(a);
    expect([...statusTimes]).toEqual([
      ['n1', 3],
      ['n2', 5],
    ]);
    expect(leftMembers).toEqual(['n2']);
    expect(time).toBe(6);
  });

  test('carries intents that gossip lost', () => {
    const cluster = new SerfCluster({ count: 3, loss: 1 });
    const [a, b] = cluster.nodes as [TestNode, TestNode];
    hear(a, leave(5, 'n2'));
    setStatus(a, 'n2', 'left');
    cluster.pushPull(b, a);
    expect(leaving(b)).toEqual(['n2']);
    expect(b.gossiped).toEqual([]);
    sendJoinIntent(b.swim);
    expect(saidBy(b)).toEqual(['join n1 @8']); // its clock has taken part
  });
});

describe('limits of intents', () => {
  test('1,024 intents about unknown members are kept, the oldest gives way; after five minutes they are out of date', () => {
    const cluster = new SerfCluster({ count: 1 });
    const node = cluster.node(0);
    for (let index = 0; index < 1_025; index++) hear(node, leave(1, `x${index}`));
    expect(dropsOf(node)).toEqual({ 'intents-limit': 1 });
    const leavesOnArrival = (name: string): boolean => {
      appear(node, name);
      return leaving(node).includes(name);
    };
    expect([leavesOnArrival('x0'), leavesOnArrival('x1'), leavesOnArrival('x1024')]).toEqual([false, true, true]);
    cluster.run(300_001);
    hear(node, leave(1, 'fresh'));
    expect([leavesOnArrival('x2'), leavesOnArrival('fresh')]).toEqual([false, true]);
    expect(dropsOf(node)).toEqual({ 'intents-limit': 1 });
  });

  test('names and times are bounded', () => {
    const node = new SerfCluster({ count: 2 }).node(0);
    hear(node, join(1, ''), join(1, 'x'.repeat(256)), join(2 ** 53 - 1, 'x'), join(1, 'x'.repeat(255)));
    expect(dropsOf(node)).toEqual({ 'name-length': 2, 'time-limit': 1 });
    expect(node.gossiped).toHaveLength(1);
  });
});
