import { GrpError } from '@grp/core';
import { createGroup, type GroupHandle } from '@grp/gms';
import { expect, onTestFinished, test } from 'vitest';
import { gmsApi } from '../src/routes.ts';

/** A member without peers, whose machine runs only while `isRunning` says so. */
function member(isRunning: (group: GroupHandle) => boolean, sendQueueBytes = 4_194_304): GroupHandle {
  const never = () => () => {};
  const links = { self: '127.0.0.1:1', frameBytes: 1_400, send: () => true, forget() {} };
  const ports = {
    links: { ...links, onReceive: never, onReset: never, onTrouble: never, onWritable: never } as never,
    detector: { onSuspect: never, onTrust: never, hint() {} },
    defer: (run: () => void) => queueMicrotask(() => isRunning(group) && run()),
    isAddressNew: true,
  };
  const group = createGroup(ports, { config: { sendQueueBytes, sendWindowBytes: sendQueueBytes / 4 } });
  onTestFinished(() => group.close());
  return group;
}

interface Input {
  readonly payload?: string;
  readonly count?: number;
  readonly timeoutMs?: number;
}

async function mcast(group: GroupHandle, input: Input, sendQueueBytes = 4_194_304): Promise<unknown> {
  const options = { facts: { group, worker: {} }, multicastTimeoutMs: 60_000, sendQueueBytes } as never;
  const call = { signal: new AbortController().signal } as never;
  try {
    return await gmsApi.mcast.answer(options, { payload: 'red', ...input }, call);
  } catch (error) {
    return error instanceof GrpError ? error.toJSON() : error;
  }
}

test('many messages are delivered in batches', async () => {
  const group = member(() => true);
  await group.join();
  expect(await mcast(group, { count: 600 })).toMatchObject({ first: { sequence: 1 }, sequence: 600 });
});

test.each([
  { bytes: 100_000, count: 50, sendQueueBytes: 4_194_304 },
  { bytes: 100_000, count: 3, sendQueueBytes: 65_536 },
  { bytes: 0, count: 300, sendQueueBytes: 65_536 },
])('$count messages of $bytes bytes get through a queue of $sendQueueBytes bytes', async (sizes) => {
  const { bytes, count, sendQueueBytes } = sizes;
  const group = member(() => true, sendQueueBytes);
  await group.join();
  expect(await mcast(group, { payload: 'x'.repeat(bytes), count }, sendQueueBytes)).toMatchObject({ sequence: count });
});

test('a late message is a timeout, and may still be delivered', async () => {
  const group = member(({ status }) => status !== 'joined');
  await group.join();
  expect(await mcast(group, { timeoutMs: 5 })).toEqual({
    code: 'GMS_TIMEOUT',
    message: 'No response within 5 ms.',
    hint: 'The message may still be delivered.',
  });
});

test('a timeout after some messages says how many were delivered', async () => {
  const group = member(({ delivered }) => delivered.sequence < 256);
  await group.join();
  expect(await mcast(group, { count: 300, timeoutMs: 50 })).toMatchObject({
    code: 'GMS_TIMEOUT',
    hint: expect.stringContaining('At least 256 of the 300'),
  });
});

test('a node outside the group gives a hint that names no function', async () => {
  expect(
    await mcast(
      member(() => true),
      {},
    ),
  ).toMatchObject({
    code: 'GMS_NOT_JOINED',
    hint: expect.not.stringContaining('()'),
  });
});
