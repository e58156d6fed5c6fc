import { systemClock } from '@grp/core';
import { expect, test } from 'vitest';
import { Access, type Bucket } from '../src/index.ts';
import { MemoryStore } from './memory-store.ts';

/** A bucket that uses 65 bytes: an object of 30, its older version of 20, and an unfinished upload of 15. */
async function usedBucket(quota?: number) {
  const store = new MemoryStore();
  const access = new Access(store, systemClock());
  const bucket = (await access.createBucket({ name: 'photos', owner: 'ann', quota }, false)) as Bucket;
  const version = { name: 'photos/a', isDeleted: false, content: Buffer.alloc(0) };
  const versions = [30, 20].map((bytes) => ({ ...version, bytes, version: bytes }));
  store.files.set('photos/a', versions as never);
  await store.put('/s3/upload/photos/b', Buffer.alloc(0), {
    attributes: '{}',
    parts: { prefix: '/s3/part/1/', bytes: 0 },
  });
  await store.put('/s3/part/1/1', Buffer.alloc(15), { attributes: '{}' });
  const put = (bytes: number | undefined, replaced?: string, write = async () => 'stored') =>
    access.withinQuota(bucket, { bytes, replaced }, write).catch(({ code }: { readonly code: string }) => code);
  return { store, access, put };
}

test('the space of a bucket is added up if the store does not report it', async () => {
  const { access } = await usedBucket();
  expect(await access.space('photos')).toEqual({ objects: 1, bytes: 30, olderBytes: 20, uploadBytes: 15 });
});

test.each([
  [100, 35, undefined, 'stored'],
  [100, 36, undefined, 'QuotaExceeded'],
  [100, 65, 'photos/a', 'stored'],
  [100, 66, 'photos/a', 'QuotaExceeded'],
  [10, 30, 'photos/a', 'stored'],
  [10, 31, 'photos/a', 'QuotaExceeded'],
  [100, undefined, undefined, 'MissingContentLength'],
  [undefined, undefined, undefined, 'stored'],
])('with the quota %s, a put of %s bytes that replaces %s: %s', async (quota, bytes, replaced, outcome) => {
  expect(await (await usedBucket(quota)).put(bytes, replaced)).toBe(outcome);
});

test('a put reserves its bytes until it has ended', async () => {
  const { put } = await usedBucket(100);
  const write = Promise.withResolvers<string>();
  const first = put(30, undefined, () => write.promise);
  expect([await put(6), await put(5), await put(6)]).toEqual(['QuotaExceeded', 'stored', 'QuotaExceeded']);
  write.resolve('stored');
  expect([await first, await put(35)]).toEqual(['stored', 'stored']);
});

test('a server sees its own change of a bucket although its replica lags', async () => {
  const { store, access } = await usedBucket(100);
  const stale = await store.find('/s3/bucket/photos');
  const find = store.find.bind(store);
  store.find = async (name, how) => ('mayLag' in (how ?? {}) ? stale : find(name, how));
  await access.changeBucket('photos', () => ({ quota: 200 }));
  expect((await access.bucket('photos'))?.quota).toBe(200);

  // A change that writes nothing also confirms the current settings.
  const other = new Access(store, systemClock());
  expect((await other.bucket('photos'))?.quota).toBe(100);
  await other.changeBucket('photos', () => ({ quota: 200 }));
  expect((await other.bucket('photos'))?.quota).toBe(200);
});
