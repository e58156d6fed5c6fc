import { GrpError } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { Redirects } from '../src/redirects.ts';

const refusal = new GrpError({ code: 'RAFT_NOT_LEADER', kind: 'conflict', message: 'This server does not lead.' });
const client = { signal: new AbortController().signal };

/** A follower refuses ten commands, one each second. */
async function refused(options: object, grows: boolean) {
  const clock = new ManualClock();
  let lastIndex = 1;
  const redirects = new Redirects(clock, () => lastIndex);
  const propose = redirects.counting(() => Promise.reject(refusal));
  for (let count = 0; count < 10; count++) {
    if (grows) lastIndex++;
    await expect(propose(new Uint8Array(0), options)).rejects.toBe(refusal);
    await clock.advance(1_000);
  }
  return { clock, redirects };
}

test('clients that keep coming back while the log does not grow are remembered for a minute', async () => {
  const { clock, redirects } = await refused(client, false);
  expect(redirects.areInVain).toBe(true);
  await clock.advance(60_000);
  expect(redirects.areInVain).toBe(false);
});

test("clients that reach the leader, and the server's own commands, do not count", async () => {
  expect((await refused(client, true)).redirects.areInVain).toBe(false);
  expect((await refused({}, false)).redirects.areInVain).toBe(false);
});
