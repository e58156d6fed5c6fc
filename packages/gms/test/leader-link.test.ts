// How a follower measures the link to its leader. Seeds 103, 145 and 8095 of the scenario `slow` found these cases.
import { expect, test } from 'vitest';
import { checkLeader, onCounted } from '../src/views/slow-members.ts';
import type { LeaderCheck, GroupState } from '../src/protocol/state.ts';

/** A follower whose message waits, a second after its last ping and count. */
function checkingFollower() {
  const counted = { receivedBytes: 500_000, acknowledgedBytes: 0, at: 0 };
  const check: LeaderCheck = { pingedAt: 0, wasQuick: true, onTime: 0, counted, traffic: [], probe: undefined };
  const table = { size: 3, leader: { address: 'a:1' } };
  const fixed = { table, leave: { stage: 'none' }, founding: { expect: 1, nodes: 1 }, opening: {} };
  const group = { ...fixed, now: 1_000, own: {}, speed: { leaderCheck: check }, effects: [] };
  return { group: group as unknown as GroupState, check };
}

test('a quick response no longer counts when the next one is overdue', () => {
  const { group, check } = checkingFollower();
  checkLeader(group);
  expect(check.wasQuick).toBe(false);
});

test('the check in which a stream has ended does not count for the rate', () => {
  const { group, check } = checkingFollower();
  onCounted(group, { receivedBytes: 0, acknowledgedBytes: 100_000 });
  expect(check.traffic).toEqual([]);
});

test('a measurement ends after six checks in a row without a late message', () => {
  const { group } = checkingFollower();
  const isMeasuring = [false, false, true, false, false, false, false, false, false].map((isLate) => {
    Object.assign(group.own, { firstUnordered: 1 });
    group.speed.checkedRequest = isLate ? 2 : 1;
    checkLeader(group);
    return group.speed.leaderCheck !== undefined;
  });
  expect(isMeasuring.indexOf(false)).toBe(8);
});
