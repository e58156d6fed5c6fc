import { GrpError } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test, vi } from 'vitest';
import type { HostedGroup } from '../src/raft/hosted-group.ts';
import { replicatedLog } from '../src/raft/replicated-log.ts';

const transferring = new GrpError({ code: 'RAFT_TRANSFERRING', kind: 'conflict', message: 'A handover runs.' });
const deleted = new GrpError({ code: 'CHAT_ROOM_UNKNOWN', kind: 'not-found', message: 'This room was deleted.' });

test.each([
  ['refused', deleted],
  ['proposed', undefined],
])('a command that has waited for a failed handover is checked again, and %s', async (_, refusal) => {
  const [clock, command] = [new ManualClock(), Uint8Array.of(1)];
  const propose = vi
    .fn<(bytes: Uint8Array) => Promise<Uint8Array>>(async (bytes) => bytes)
    .mockRejectedValueOnce(transferring);
  const recheck = vi.fn<() => Promise<GrpError | undefined> | undefined>().mockResolvedValueOnce(refusal);
  const group = { raft: { propose } } as unknown as HostedGroup;
  const log = replicatedLog(group, { clock, leader: () => undefined, recheck });

  const result = log.propose(command, {}).catch((cause: unknown) => cause);
  expect(recheck).not.toHaveBeenCalled();
  for (let step = 0; step < 3; step++) await clock.advance(10);
  expect(await result).toBe(refusal ?? command);
  for (const call of [propose, recheck]) expect(call).toHaveBeenCalledTimes(refusal === undefined ? 2 : 1);
});
