import { GrpError, systemClock } from '@grp/core';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import { ClientSession } from '../src/client/client-session.ts';
import { RaftClient } from '../src/client/client.ts';
import { raftError } from '../src/errors.ts';
import type { Command } from '../src/protocol/types.ts';

const noTimeout = { deadline: Infinity };
const result = new Uint8Array(1);

/** The servers close the first session before its second command. */
function forgetful(isUncertain: boolean) {
  const sent: string[] = [];
  let sessions = 0;
  const session = new ClientSession({
    clock: { ...systemClock(), now: () => 0, wakeAt: () => () => {} },
    generation: () => 0,
    timedOut: () => raftError('RAFT_NO_LEADER'),
    open: async () => ++sessions,
    send: async ({ session: id, sequence, acknowledged }: Command) => {
      sent.push(`${id}.${sequence} (${acknowledged})`);
      if (id === 1 && sequence > 1) {
        throw raftError('RAFT_SESSION_REFUSED', { context: { reason: 'session-expired', isUncertain } });
      }
      return result;
    },
  });
  return { sent, session };
}

test('a command that was never sent before is sent in a new session when the servers closed the old one', async () => {
  const { sent, session } = forgetful(false);
  for (let count = 0; count < 3; count++) expect(await session.propose(result, noTimeout)).toBe(result);
  expect(sent).toEqual(['1.1 (1)', '1.2 (2)', '2.1 (1)', '2.2 (2)']);
});

test('a command that may have been executed in a closed session is not sent again', async () => {
  const { sent, session } = forgetful(true);
  await session.propose(result, noTimeout);
  const failed = await session.propose(result, noTimeout).catch((cause: unknown) => cause);
  expect(failed).toBeInstanceOf(GrpError);
  expect(failed).toMatchObject({ code: 'RAFT_OUTCOME_UNKNOWN' });
  await session.propose(result, noTimeout);
  expect(sent).toEqual(['1.1 (1)', '1.2 (2)', '2.1 (1)']);
});

test.each([{ session: 'none' } as const, {}])(
  'a command with %o that no server responds to fails after its own time',
  async (how) => {
    const world = createWorld({
      seed: 1,
      nodes: ['a'],
      start: ({ clock, random, streams }) =>
        new RaftClient({ clock, random, streams: streams(1) }, { servers: ['10.9.9.9:1'], timeoutMs: 5_000 }),
    });
    const ended: number[] = [];
    for (const options of [{}, { timeoutMs: 500 }, { timeoutMs: 7_000 }]) {
      world
        .node('a')
        .propose(result, { ...how, ...options })
        .catch(() => ended.push(world.now));
    }
    await world.run(10_000);
    expect(ended.map((at) => Math.round(at / 100))).toEqual([5, 50, 70]);
  },
);

test('the first commands keep their order if only one has a signal', async () => {
  const { session } = forgetful(true);
  const timeouts = [{ deadline: 5_000, signal: new AbortController().signal }, { deadline: 5_000 }];
  const outcomes = await Promise.allSettled(timeouts.map((timeout) => session.propose(result, timeout)));
  expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
});
