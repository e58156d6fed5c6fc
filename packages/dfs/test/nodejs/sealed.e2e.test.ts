// The file servers' port with a key: who has it puts and gets, everybody else is cut off.
import { buffer } from 'node:stream/consumers';
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { Keyring, systemRandom } from '@grp/core';
import { nodeAead, sealStreams } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { startCluster } from './cluster.ts';
import { tempFolder } from './store-support.ts';

test('with a key, files go in and out for who has it; without, nobody hears anything', async () => {
  const folder = tempFolder();
  const key = randomBytes(32);
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [key] });
  const cluster = await startCluster(folder.above, 3, {}, keyring);
  const streams = sealStreams({ streams: dialStreams(), keyring });
  try {
    const client = cluster.client({ streams });
    const content = randomBytes(3_000_000);
    expect(await client.put('secret', content)).toMatchObject({ bytes: content.length });
    expect((await buffer(client.get('secret').stream)).equals(content)).toBe(true);
    for (const keys of [[key], [key.toString('base64')]]) {
      expect(await cluster.client({ keys }).stat('secret')).toMatchObject({ kind: 'found' });
    }
    const unknownPeer = cluster.client({ transfer: { requestMs: 300 } });
    await expect(unknownPeer.stat('secret')).rejects.toMatchObject({ code: 'DFS_META_UNREACHABLE' });
  } finally {
    await cluster.close();
    await streams.close();
    folder.remove();
  }
});

test('a put that begins after the switch to a new key survives the removal of the old key', async () => {
  const folder = tempFolder();
  const [oldKey, newKey] = [randomBytes(32), randomBytes(32)];
  const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [oldKey, newKey] });
  const cluster = await startCluster(folder.above, 3, {}, keyring);
  const streams = sealStreams({ streams: dialStreams(), keyring });
  try {
    const client = cluster.client({ streams });
    const part = randomBytes(1_000_000);
    await client.put('first', Buffer.concat([part, part, part])); // leaves connections with the old key for reuse
    keyring.use(newKey);
    // This source cannot be read again, so the put fails if its connections are cut.
    async function* source(): AsyncGenerator<Uint8Array> {
      for (let count = 0; count < 40; count++) {
        if (count === 30) keyring.remove(oldKey);
        yield Buffer.from(part);
      }
    }
    expect(await client.put('second', source())).toMatchObject({ bytes: 40_000_000 });
    await expect(cluster.client({ keys: [oldKey], transfer: { requestMs: 300 } }).stat('first')).rejects.toMatchObject({
      code: 'DFS_META_UNREACHABLE',
    });
  } finally {
    await cluster.close();
    await streams.close();
    folder.remove();
  }
});
