import { expect, test } from 'vitest';
import type { HostedGroup } from '../src/raft/hosted-group.ts';
import { transferHere } from '../src/raft/raft-requests.ts';

test('a transfer without a target says in a whole sentence that it has failed', async () => {
  const raft = { status: () => ({ role: 'leader', id: 'a', leader: 'a' }), transfer: async () => false };
  expect(await transferHere({ raft } as unknown as HostedGroup, undefined)).toMatchObject({
    error: { code: 'RAFT_TRANSFER_FAILED', message: 'The leader could not hand over to any other voter.' },
  });
});
