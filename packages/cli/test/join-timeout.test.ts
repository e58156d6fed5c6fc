// Which nodes the join timeout ends, and which may go on waiting for their seeds.
import type { Node } from '@grp/node';
import { afterEach, expect, test, vi } from 'vitest';
import { TimedStart } from '../src/commands/node/timed-start.ts';

afterEach(() => void vi.useRealTimers());

const joinTimeoutMs = 30_000;
const silentSeeds = ['127.0.0.1:1 (connection refused)'];

test.each([
  { isTimeoutGiven: false, hasJoined: false, status: { silentSeeds }, events: ['CLI_JOIN_TIMEOUT'] },
  { isTimeoutGiven: false, hasJoined: false, status: { silentSeeds, wasMember: true }, events: [] },
  { isTimeoutGiven: false, hasJoined: true, status: { silentSeeds }, events: ['ready'] },
  { isTimeoutGiven: true, hasJoined: false, status: { wasMember: true }, events: ['CLI_JOIN_TIMEOUT'] },
  { isTimeoutGiven: true, hasJoined: true, status: { silentSeeds }, events: ['ready', 'CLI_JOIN_TIMEOUT'] },
  { isTimeoutGiven: true, hasJoined: true, status: {}, events: ['ready'] },
])('timeout given: $isTimeoutGiven, joined: $hasJoined, $status: $events', async (row) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const node = {
    start: async () => {},
    joined: () => (row.hasJoined ? Promise.resolve() : new Promise(() => {})),
    ready: async () => {},
    status: () => ({ notReady: [], ...row.status }),
  } as unknown as Node;
  const { isTimeoutGiven } = row;
  const start = new TimedStart(node, { options: { roles: ['swim'] }, joinTimeoutMs, isTimeoutGiven });

  const events: string[] = [];
  start.timedOut.catch(({ code }: { readonly code: string }) => events.push(code));
  start.run().then(
    () => events.push('ready'),
    () => {}, // the same error as that of `timedOut`
  );
  await vi.advanceTimersByTimeAsync(2 * joinTimeoutMs);
  expect(events).toEqual(row.events);
});
