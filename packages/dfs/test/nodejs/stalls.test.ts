import { sleep } from '@grp/core/internal';
import { createWorld } from '@grp/sim';
import { expect, test } from 'vitest';
import type { Manifest, MetaReply, MetaRequest } from '../../src/index.ts';
import { DfsClient } from '../../src/nodejs/index.ts';
import type { BlobStore } from '../../src/nodejs/store/blob-store.ts';
import { blobId, sha256 } from '../support.ts';
import type { LocalClientOptions } from '../../src/nodejs/client/options.ts';

/** A client beside the file server n1, which responds after `pauseMs`. The servers n2 and n3 close all connections. */
async function client() {
  const world = createWorld({ seed: 1 });
  const asked: string[] = [];
  const near = { pauseMs: 0 };
  for (const name of ['n2', 'n3']) {
    world.addNode(name, (host) => {
      host.streams(1).onAccept((stream) => {
        asked.push(name);
        stream.abort();
        return {};
      });
    });
  }
  const file = { name: 'a', version: 1, blob: blobId(1), bytes: 100_000, sha256, replicas: 3, at: 0 };
  const manifest: Manifest = { ...file, holders: ['n1', 'n2', 'n3'] };
  const local = async ({ kind }: MetaRequest): Promise<MetaReply> => {
    const common = { incarnation: 1, zone: '', freeBytes: 1e9, up: true };
    const holders = ['n2', 'n3', 'n1'].map((id) => ({ ...common, id, address: world.address(id, 1) }));
    if (kind !== 'servers') return { kind: 'found', manifest, holders };
    return { kind: 'servers-listed', view: { epoch: 1, servers: holders }, leader: '' };
  };
  let reads: (times: number) => Promise<void> = async () => {};
  world.addNode('n1', (host) => {
    const { clock, random } = host;
    const store = {
      async open() {
        asked.push('n1');
        await sleep(clock, near.pauseMs);
        const verified = async (): Promise<object> => ({ bytes: new Uint8Array(file.bytes), crc: 0 });
        return { bytes: file.bytes, verified, close() {} };
      },
    } as unknown as BlobStore;
    const dfs = new DfsClient({
      servers: [],
      local,
      near: 'n1',
      store,
      streams: host.streams(0),
      clock,
      random,
    } as LocalClientOptions);
    reads = async (times) => {
      const get = (): Promise<unknown> => dfs.get('a', { range: { offset: 0 } }).stream.toArray();
      await Promise.all(Array.from({ length: times }, get));
    };
  });
  /** Returns the servers that were asked for the content, in order. */
  const read = async (times = 1): Promise<readonly string[]> => {
    asked.length = 0;
    let isDone = false;
    void reads(times).then(() => (isDone = true));
    await world.runUntil(() => isDone);
    return [...asked];
  };
  await read(); // then it knows the servers
  await world.run(6_000);
  return { near, read };
}

test('after a short pause of its own node, a client reads there again', async () => {
  const { near, read } = await client();
  expect(await read()).toEqual(['n1']);
  near.pauseMs = 150;
  expect(new Set(await read(20))).toEqual(new Set(['n1', 'n2', 'n3'])); // the others are asked at once
  near.pauseMs = 0;
  expect(await read()).toEqual(['n1']);
});

test('a client avoids a server that stalls again and again', async () => {
  const { near, read } = await client();
  near.pauseMs = 150;
  for (let stalls = 1; stalls <= 3; stalls++) expect((await read())[0]).toBe('n1');
  expect((await read())[0]).toBe('n2');
});
