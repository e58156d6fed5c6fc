import { randomBytes } from 'node:crypto';
import { sleep } from '@grp/core/internal';
import { expect, test } from 'vitest';
import type { BlobStore } from '../../src/nodejs/index.ts';
import { keptMs, Readers } from '../../src/nodejs/net/readers.ts';
import { blobId } from '../support.ts';
import { inStore } from './simulated-store.ts';

test('a hold keeps a limited number of the blobs of its instant, and expires unless it is renewed', () =>
  inStore(async ({ client, clock, stores }) => {
    const store = stores[0] as BlobStore;
    const blobs: string[] = [];
    const put = async (name: string) => {
      await client.put(name, randomBytes(20_000));
      const { manifest } = await client.stat(name);
      blobs.push(manifest.blob ?? '');
      await sleep(clock, 20_000); // the client learns of a later epoch
    };
    const readable = async () =>
      (await Promise.allSettled(blobs.map((blob) => store.readSmall(blob)))).map(
        ({ status }) => status === 'fulfilled',
      );

    for (const name of ['a', 'b', 'c', 'later']) await put(name);
    const readers = new Readers(store, clock, 2);
    const hold = { kind: 'keep-all', reader: blobId(1), epoch: store.find(blobs[2] ?? '')?.epoch } as const;
    readers.keepAll(hold);
    for (const name of ['later', 'a', 'b', 'c']) {
      await client.remove(name, { erase: 0 });
      await sleep(clock, 2_000);
    }

    readers.keepAll(hold);
    await sleep(clock, keptMs - 1_000);
    expect(await readable()).toEqual([true, true, false, false]);
    await sleep(clock, 2_000);
    expect(await readable()).toEqual([false, false, false, false]);
  }));

test('a server holds content for at most 64 backups', () =>
  inStore(async ({ clock, stores }) => {
    const readers = new Readers(stores[0] as BlobStore, clock, 2);
    const hold = (reader: number, epoch?: number) =>
      readers.keepAll({ kind: 'keep-all', reader: blobId(reader), epoch }).kind;
    for (let reader = 1; reader <= 64; reader++) hold(reader, 1);
    expect([hold(65, 1), hold(64, 1), hold(64), hold(65, 1)]).toEqual(['failed', 'done', 'done', 'done']);
  }));
