import type { DfsMeta } from '@grp/dfs';
import type { HostedGroup } from '@grp/host/internal/raft';
import { raftError } from '@grp/raft/internal';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { objectStore } from '../src/object-store.ts';

const context = { id: 'n1', leader: 'n2' };

/** What the count for a quota gives if raft refuses reads with these errors, and how long that takes. */
async function counted(refusal: () => Error | undefined): Promise<{ result: unknown; seconds: number }> {
  const clock = new ManualClock();
  const begun = clock.now();
  const read = async (query: () => number): Promise<number> => {
    const error = refusal();
    return error === undefined ? query() : Promise.reject(error);
  };
  const group = { server: { read } } as unknown as HostedGroup;
  const meta = { state: { spaceOf: () => 600 } } as unknown as DfsMeta;
  const store = objectStore({ client: undefined as never, clock, meta, group });
  const ended = Promise.resolve(store.space?.('photos', false))
    .catch((cause: unknown) => cause)
    .then((result) => ({ result, seconds: Math.floor((clock.now() - begun) / 1_000) }));
  await settle();
  await clock.advance(11_000);
  return ended;
}

test('the count for a quota waits for a new leader', async () => {
  const codes = ['RAFT_TRANSFERRING', 'RAFT_NO_LEADER', 'RAFT_NOT_LEADER'] as const;
  const refusals = codes.map((code) => raftError(code, { context }));
  expect(await counted(() => refusals.shift())).toEqual({ result: 600, seconds: 0 });
});

test.each([
  ['RAFT_NOT_LEADER', 'DFS_META_UNREACHABLE', 10],
  ['RAFT_NO_LEADER', 'RAFT_NO_LEADER', 10],
  ['RAFT_OVERLOADED', 'RAFT_OVERLOADED', 0],
] as const)('if %s lasts, the count fails with %s after %i s', async (refusal, code, seconds) => {
  expect(await counted(() => raftError(refusal, { context }))).toMatchObject({ result: { code }, seconds });
});
