import type { RaftStatus } from '@grp/raft';
import { expect, test } from 'vitest';
import { slownessWarning } from '../src/raft/group-reports.ts';

function warningOf(isSlow: boolean, slowFollowers: readonly string[]) {
  return slownessWarning({ group: 'kv', status: () => ({ isSlow }) as RaftStatus, slowFollowers });
}

test('a slow leader reports itself, a leader names its slow followers, and other servers report nothing', () => {
  expect(warningOf(true, [])).toEqual({ code: 'slow-peer', reason: expect.stringContaining('as leader') });
  expect(warningOf(false, ['n1', 'n2'])).toEqual({ code: 'slow-peer', reason: expect.stringContaining('n1, n2') });
  expect(warningOf(false, [])).toBeUndefined();
});
