import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemClock, systemRandom } from '@grp/core';
import { expect, test } from 'vitest';
import type { MetaReply, MetaRequest } from '../../src/index.ts';
import { openBlobStore, type BlobStore } from '../../src/nodejs/index.ts';
import { Registration } from '../../src/nodejs/server/registration.ts';

const [needed, unneeded] = ['1'.repeat(32), '2'.repeat(32)];
/** The digest of no bytes. */
const sha256 = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

test('a server that starts again deletes only what the master tells it to, and reports until the master responds', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'grp-life-'));
  const store = await openBlobStore({ dataDir: dir, config: { reserveBytes: 0 } });
  for (const blob of [needed, unneeded]) await store.create(blob, 1).finish(sha256);
  const reports: MetaRequest[] = [];
  const responses: MetaReply[] = [{ kind: 'not-leader' }, { kind: 'unwanted', epoch: 9, blobs: [unneeded] }];
  const registration = new Registration({
    node: 'n1',
    address: '127.0.0.1:1',
    zone: '',
    store,
    clock: systemClock(),
    random: systemRandom(),
    logger: silentLogger,
    onJoined: () => {},
    sha256Of: () => undefined,
    async ask(request) {
      if (request.kind === 'join') return { kind: 'joined', incarnation: 9 };
      if (request.kind === 'heartbeat') return { kind: 'alive', epoch: 9 };
      reports.push(request);
      return responses.shift() ?? { kind: 'done' };
    },
  });
  try {
    registration.start();
    await expect.poll(() => store.has(unneeded)).toBe(false);
    const blobs = [needed, unneeded].map((blob) => ({ blob, epoch: 1, bytes: 0, sha256 }));
    const report = { kind: 'hold-report', node: 'n1', incarnation: 9, asOf: 9, blobs };
    expect(reports).toEqual([report, report]);
    expect(store.has(needed)).toBe(true);
  } finally {
    await registration.stop();
    await store.close();
    await rm(dir, { recursive: true });
  }
});

test('a server that joins reads only the blobs that are large or unknown, and all of them for later reports', async () => {
  const [large, opened] = ['3'.repeat(32), [] as string[]];
  const blobs = [needed, unneeded, large].map((blob) => ({ blob, epoch: 1, bytes: blob === large ? 5_000_000 : 100 }));
  const store = {
    list: () => blobs,
    status: () => ({ blobs: 3, freeBytes: 0 }),
    async open(blob: string) {
      opened.push(blob);
      return { ...blobs.find((one) => one.blob === blob), sha256, close() {} };
    },
  };
  const reports: MetaRequest[] = [];
  const registration = new Registration({
    node: 'n1',
    address: '127.0.0.1:1',
    zone: '',
    store: store as unknown as BlobStore,
    clock: systemClock(),
    random: systemRandom(),
    logger: silentLogger,
    onJoined: () => {},
    sha256Of: (blob) => (blob === unneeded ? undefined : sha256),
    async ask(request) {
      if (request.kind === 'join') return { kind: 'joined', incarnation: 9 };
      if (request.kind === 'heartbeat') return { kind: 'alive', epoch: 12 };
      reports.push(request);
      return { kind: 'unwanted', epoch: 12, blobs: [] };
    },
  });
  registration.start();
  await expect.poll(() => reports).toMatchObject([{ blobs: blobs.map((one) => ({ ...one, sha256 })) }]);
  expect(opened.splice(0)).toEqual([unneeded, large]);
  await registration.report();
  expect(opened).toEqual([needed, unneeded, large]);
  await registration.stop();
});

// An error that nobody handled ended the process.
test('a server continues if its disk is too full to delete what the master tells it to', async () => {
  const store = {
    list: () => [],
    status: () => ({ blobs: 0, freeBytes: 0 }),
    remove: () => Promise.reject(new Error()),
  };
  const registration = new Registration({
    node: 'n1',
    address: '127.0.0.1:1',
    zone: '',
    store: store as unknown as BlobStore,
    clock: systemClock(),
    random: systemRandom(),
    logger: silentLogger,
    onJoined: () => {},
    sha256Of: () => undefined,
    async ask({ kind }) {
      if (kind === 'join') return { kind: 'joined', incarnation: 9 };
      return kind === 'heartbeat' ? { kind: 'alive', epoch: 9 } : { kind: 'unwanted', epoch: 9, blobs: [unneeded] };
    },
  });
  registration.start();
  await expect.poll(() => registration.incarnation).toBe(9);
  await expect(registration.report()).resolves.toBeUndefined();
  await registration.stop();
});
