// When a connection writes its frames, and when it frees their memory.
import type { ByteStream } from '@grp/core';
import { expect, test } from 'vitest';
import { kinds } from '../../src/nodejs/net/frames.ts';
import { Session } from '../../src/nodejs/net/session.ts';

/** A session that has sent its hello. Its stream holds on to each write until the test calls `onFree`. */
async function openSession() {
  const writes: { bytes: Uint8Array; onFree: () => void }[] = [];
  const session = new Session({ node: 'n1', windowBytes: 1_000_000, onFrame() {}, onClose() {} });
  const give: ByteStream['give'] = (bytes, onFree) => writes.push({ bytes, onFree }) > 0;
  session.attach({ give } as ByteStream);
  await Promise.resolve();
  writes.length = 0;
  return { session, writes };
}

test('frames that are queued together share a write, and later ones do not wait for the end of the turn', async () => {
  const { session, writes } = await openSession();
  for (const request of [1, 2, 3]) session.send(kinds.metaReply, request, [new Uint8Array(10)]);
  await Promise.resolve();
  expect(writes).toHaveLength(1);
  session.send(kinds.metaReply, 4, [new Uint8Array(10)]);
  await Promise.resolve();
  expect(writes).toHaveLength(2);
});

test("a session frees its joined copy only after the write, and never frees the caller's memory", async () => {
  const { session, writes } = await openSession();
  const parts = [16_000, 16_000, 16_000, 100_000].map((size) => new Uint8Array(size));
  for (const part of parts) session.send(kinds.metaReply, 1, [part]);
  await Promise.resolve();
  expect(writes.map(({ bytes }) => bytes.length > 48_000)).toEqual([true, true]);

  for (const { onFree } of writes) onFree();
  expect(writes.map(({ bytes }) => bytes.length)).toEqual([0, 100_000]);
  expect(parts.map(({ length }) => length)).toEqual([16_000, 16_000, 16_000, 100_000]);
});

test('if the connection fails during a write, the sender gets its memory back only when the stream releases it', async () => {
  const { session, writes } = await openSession();
  let releases = 0;
  session.send(kinds.metaReply, 1, [new Uint8Array(100_000)], () => releases++);
  await Promise.resolve();
  session.handlers.onClose?.('reset');
  expect(releases).toBe(0);
  for (const { onFree } of writes) onFree();
  expect(releases).toBe(1);
});
