import { expect, test } from 'vitest';
import { raftApi } from '../src/raft/api.ts';

test('a transfer to the leader says that it leads already', () => {
  const textOf = (from: string, leader: string) => raftApi.transfer.text?.({ from, leader } as never, {} as never);
  expect([textOf('n4', 'n4'), textOf('n4', 'n3')]).toEqual(['n4 is already the leader.', 'n4 has handed over to n3.']);
});
