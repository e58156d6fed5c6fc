// A file server frees the buffers of its replies as soon as they are written. These tests check that nothing else uses them.
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { Keyring, systemRandom } from '@grp/core';
import { nodeAead } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import { startCluster } from './cluster.ts';
import { tempFolder } from './store-support.ts';

/** Around the sizes at which a reply is freed, and at which it is too large to be joined with its header. */
const sizes = [100, 511, 512, 1_000, 1_024, 4_096, 16_000, 16_384];

test.for([{ hasKey: false }, { hasKey: true }])(
  'small files stay intact under concurrent gets, even if clients disconnect in the middle (key: $hasKey)',
  async ({ hasKey }) => {
    const folder = tempFolder();
    const keys = hasKey ? [randomBytes(32)] : undefined;
    const keyring = keys && new Keyring({ aead: nodeAead(), random: systemRandom(), keys });
    const cluster = await startCluster(folder.above, 3, {}, keyring);
    const connect = () => cluster.client(keys && { keys });
    try {
      const client = connect();
      const files = sizes.map((size) => ({ name: `file-${size}`, content: randomBytes(size) }));
      for (const { name, content } of files) await client.put(name, content);
      const readAll = (reader: typeof client) =>
        Array.from({ length: 32 }, () => files)
          .flat()
          .map(async ({ name, content }) => (await buffer(reader.get(name).stream)).equals(content));

      for (let round = 0; round < 5; round++) {
        const leaving = connect();
        const cutOff = readAll(leaving);
        const outcomes = Promise.allSettled(cutOff);
        const complete = Promise.all(readAll(client));
        await cutOff[0];
        await leaving.close();
        expect(await complete).not.toContain(false);
        expect(await outcomes).not.toContainEqual({ status: 'fulfilled', value: false });
      }
    } finally {
      await cluster.close();
      folder.remove();
    }
  },
);
