import { recordedMarks } from '@grp/testkit/recorded-marks';
import { expect, test } from 'vitest';
import { tapOrders } from '../src/replicas/record.ts';

test('what the master of the file store has servers do, and what becomes of it', async () => {
  const server = (id: string) => ({ id, incarnation: 1, address: `${id}:1`, zone: '', freeBytes: 0, up: true });
  const copy = {
    copy: 1,
    blob: '5f3a91c0ffee',
    bytes: 9,
    sha256: '',
    epoch: 3,
    from: server('n1'),
    to: server('n2'),
  };
  const responses = [{ node: 'n2', incarnation: 1, epoch: 3 }, 'target-full'] as const;
  let count = 0;
  const marks = await recordedMarks(async (recorder) => {
    const copied = tapOrders(
      {
        copy: async () => responses[count++] ?? 'source-bad',
        verify: async () => 'intact',
        remove: async () => false,
      },
      recorder,
    );
    expect(await copied.copy(copy)).toBe(responses[0]);
    expect(await copied.copy(copy)).toBe('target-full');
    expect(await copied.remove({ deletion: 1, at: server('n3'), items: [{ blob: 'ab', epoch: 1 }] })).toBe(false);
  });
  expect(marks).toEqual([
    'dfs send: order: copy of 5f3a91c0 from n1 to n2',
    'dfs state: copy of 5f3a91c0 from n1 to n2: done',
    'dfs send: order: copy of 5f3a91c0 from n1 to n2',
    'dfs trouble: copy of 5f3a91c0 from n1 to n2: target-full',
    'dfs send: order: n3 deletes 1',
    'dfs trouble: n3 deletes 1: not reached',
  ]);
});
