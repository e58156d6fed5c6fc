import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { openDfs } from '../src/index.ts';

const content = Buffer.from('x');

test('the limits of a file store can rise, and earlier entries keep their results', async () => {
  const [port] = await freePorts(1, 9);
  const at = { bind: `127.0.0.1:${port}`, dataDir: await temporaryFolder(), service: { replicasDefault: 1 } };
  {
    await using files = await openDfs({ ...at, limits: { filesMax: 1 }, config: { transfersMax: 8 } });
    await files.put('a', content);
    await expect(files.put('b', content)).rejects.toMatchObject({ code: 'DFS_FULL' });
  }
  await using files = await openDfs({ ...at, limits: { filesMax: 2, keepVersions: 2 } });
  for (let count = 0; count < 3; count++) await files.put('c', content);
  await expect(files.stat('b')).rejects.toMatchObject({ kind: 'not-found' });
  expect((await files.versions('c')).length).toBe(2);
  expect(await files.stat('a')).toBeDefined();
  await files.close();
  expect(await files.closed).toBeUndefined();
});

test('to erase a file frees its room in the quota at once', async () => {
  const [port] = await freePorts(1, 9);
  const at = { bind: `127.0.0.1:${port}`, dataDir: await temporaryFolder(), service: { replicasDefault: 1 } };
  await using files = await openDfs({ ...at, limits: { quotaBytes: 1 } });
  await files.put('a', content);
  await files.remove('a');
  await expect(files.put('b', content)).rejects.toMatchObject({ code: 'DFS_FULL' });
  await files.remove('a', { erase: 0 });
  await files.put('b', content);
});

test('larger puts that exceed a limit do not end a running upload', async () => {
  const [port] = await freePorts(1, 9);
  const at = { bind: `127.0.0.1:${port}`, dataDir: await temporaryFolder(), service: { replicasDefault: 1 } };
  await using files = await openDfs({ ...at, limits: { filesMax: 1, tombstonesMax: 16 } });
  const larger = Buffer.alloc(100_000);
  await files.put('a', larger);

  async function* slowly() {
    yield Buffer.alloc(8_000_000);
    for (let count = 0; count < 30; count++) {
      await expect(files.put('b', larger)).rejects.toMatchObject({ code: 'DFS_FULL' });
    }
    yield content;
  }
  expect(await files.put('a', slowly())).toMatchObject({ bytes: 8_000_001 });
});
