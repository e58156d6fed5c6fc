import { EventEmitter } from 'node:events';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { readClientTimeout } from '../src/internal.ts';

/** The timeout of a request whose socket is in our hands. */
function begin(headers: Record<string, string>) {
  const clock = new ManualClock();
  const socket = { bytesRead: 100, bytesWritten: 0 };
  const raw = Object.assign(new EventEmitter(), { writableFinished: false });
  const timeout = readClientTimeout({ headers, raw: { socket } } as never, { raw } as never, clock);
  return { clock, socket, raw, timeout };
}

test('as long as bytes pass, in either direction, nobody times out', async () => {
  const { clock, socket, timeout } = begin({ 'grp-timeout-ms': '1000' });
  for (const direction of ['bytesRead', 'bytesWritten', 'bytesRead'] as const) {
    await clock.advance(800);
    socket[direction]++;
    await clock.advance(100); // seen
  }
  await clock.advance(790);
  expect([timeout.ranOut(), timeout.signal.aborted]).toEqual([false, false]);
  await clock.advance(110);
  expect([timeout.ranOut(), timeout.signal.aborted]).toEqual([true, true]);
});

test('a client that hangs up has not timed out, and leaves no timer; neither does a response that began', async () => {
  const { clock, raw, timeout } = begin({ 'grp-timeout-ms': '1000' });
  raw.emit('close');
  expect([timeout.ranOut(), timeout.signal.aborted, clock.pendingCount]).toEqual([false, true, 0]);
  const begun = begin({ 'grp-timeout-ms': '1000' });
  begun.timeout.end();
  expect([begun.timeout.signal.aborted, begun.clock.pendingCount]).toEqual([false, 0]);
  expect(begin({}).clock.pendingCount).toBe(0);
});
