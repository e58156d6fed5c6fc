// How a follower measures the line to its leader. Seeds 103 and 145 of the scenario `slow` found these cases.
import { expect, test } from 'vitest';
import { checkLeader, onCounted } from '../src/slow-members.ts';
import type { Doubt, GroupState } from '../src/state.ts';

/** A follower whose message waits, a second after its last ping and count. */
function doubting() {
  const counted = { receivedBytes: 500_000, acknowledgedBytes: 0, at: 0 };
  const doubt: Doubt = { pingedAt: 0, wasQuick: true, isLate: true, counted, advances: [], trial: undefined };
  const table = { size: 3, leader: { address: 'a:1' } };
  const group = { now: 1_000, table, own: {}, speed: { doubt }, effects: [] };
  return { group: group as unknown as GroupState, doubt };
}

test('a quick response no longer counts when the next one is overdue', () => {
  const { group, doubt } = doubting();
  checkLeader(group);
  expect(doubt.wasQuick).toBe(false);
});

test('the check in which a stream has ended does not count for the rate', () => {
  const { group, doubt } = doubting();
  onCounted(group, { receivedBytes: 0, acknowledgedBytes: 100_000 });
  expect(doubt.advances).toEqual([]);
});
