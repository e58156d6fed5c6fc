// Ends of plain streams that depend on the kernel, and so are no part of the conformance suite.
import type { StreamEnd } from '@grp/core';
import { expect, onTestFinished, test } from 'vitest';
import { injectFaults, openNetwork } from '../src/index.ts';

/** `outcome` has what the acceptor has heard when its stream closes. */
async function pair() {
  const errors: string[] = [];
  const ann = await openNetwork({ bind: '127.0.0.1:0', onError: ({ code }) => void errors.push(code) });
  const bob = await openNetwork({ bind: '127.0.0.1:0' });
  onTestFinished(async () => void (await Promise.all([ann.close(), bob.close()])));
  const heard = { bytes: 0, hasEnded: false };
  const outcome = new Promise<typeof heard & { reason: StreamEnd }>((resolve) => {
    bob.streams.onAccept((stream) => ({
      onData: ({ length }) => void (heard.bytes += length),
      onEnd: () => ((heard.hasEnded = true), stream.end()),
      onClose: (reason) => resolve({ ...heard, reason }),
    }));
  });
  return { ann, bob, heard, outcome, errors };
}

function fail(): never {
  throw new Error('a bug of the program');
}

test('a stream whose bytes were all written ends in order, even if its network closes at once', async () => {
  const { ann, bob, outcome } = await pair();
  const stream = ann.streams.dial(bob.self, {
    onOpen() {
      stream.write(new Uint8Array(1_000));
      stream.end();
      void ann.close();
    },
  });
  expect(await outcome).toEqual({ bytes: 1_000, hasEnded: true, reason: 'ended' });
});

test('a reset right behind some bytes is no orderly end', async () => {
  const { ann, bob, heard, outcome } = await pair();
  const stream = ann.streams.dial(bob.self, {});
  stream.write(new Uint8Array(1));
  await expect.poll(() => heard.bytes).toBe(1);
  stream.write(new Uint8Array(1_000));
  stream.abort();
  expect(await outcome).toMatchObject({ hasEnded: false, reason: 'reset' });
});

test('a stream that is cut while it connects does not look empty and complete', async () => {
  const { ann, bob, heard, outcome } = await pair();
  const stream = ann.streams.dial(bob.self, {});
  stream.write(new Uint8Array(1_000));
  stream.end();
  process.nextTick(() => stream.abort());

  let isClosed = false;
  void outcome.then(() => (isClosed = true));
  await expect.poll(() => isClosed || 'stream.gone' in bob.meter.report().dropped).toBe(true);
  expect(heard).toEqual({ bytes: 0, hasEnded: false });
});

test('under injected faults, the error of a handler goes to onError of the network', async () => {
  const { ann, bob, errors } = await pair();
  const { streams, faults } = injectFaults(ann);
  faults.block([bob.self]);
  streams.dial(bob.self, { onClose: fail }, { timeoutMs: 1 });
  await expect.poll(() => errors).toEqual(['CALLBACK_FAILED']);
});

test('an error of readInto aborts the stream', async () => {
  const { ann, bob, errors } = await pair();
  const reason = await new Promise((onClose) => ann.streams.dial(bob.self, { readInto: fail, onClose }));
  expect([reason, errors]).toEqual(['aborted', ['CALLBACK_FAILED']]);
});
