import { expect, test } from 'vitest';
import { transferHere, type ChangingServer } from '../src/managed/changes.ts';

test('a transfer without a target says in a whole sentence that it has failed', async () => {
  const raft = { status: () => ({ role: 'leader', id: 'a', leader: 'a' }), transfer: async () => false };
  expect(await transferHere({ raft } as unknown as ChangingServer, undefined)).toMatchObject({
    error: { code: 'RAFT_TRANSFER_FAILED', message: 'The leader could not hand over to any other voter.' },
  });
});
