import { randomBytes } from 'node:crypto';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openBlobStore, type BlobStore } from '@grp/dfs/node';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openDfs } from '../src/open-dfs.ts';

/** The file stores outside this directory take no blob, so the log keeps the content of small files. */
async function failWritesOutside(directory: string): Promise<void> {
  await using store = await openBlobStore({ dataDir: await temporaryFolder() });
  const prototype = Object.getPrototypeOf(store) as BlobStore;
  const create = Reflect.get(prototype, 'create');
  const spy = vi.spyOn(prototype, 'create').mockImplementation(function (this: BlobStore, ...args) {
    if (!this.folder.startsWith(directory)) throw new Error('the disk takes no writes');
    return create.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
}

test('a server repairs the only replica of a small file from the log', async () => {
  const folder = await temporaryFolder();
  const seeds = (await freePorts(3, 9)).map((port) => `127.0.0.1:${port}`);
  const open = async (bind: string, index: number) => {
    const name = `n${index + 1}`;
    const config = { dfsScrubIntervalMs: 100 };
    const node = await openDfs({ name, bind, join: seeds, expect: 3, dataDir: join(folder, name), config });
    onTestFinished(() => node.host.stop({ leave: false }));
    return node;
  };
  const [files] = await Promise.all(seeds.map(open));
  await failWritesOutside(join(folder, 'n1'));

  const content = randomBytes(1_000);
  // The log takes content only when the master has a heartbeat of each server.
  await vi.waitFor(() => files?.put('a', content, { timeoutMs: 5_000 }), { timeout: 60_000, interval: 500 });
  const segmentsWithContent = () =>
    globSync(join(folder, 'n1/dfs/*.log')).filter((file) => readFileSync(file).includes(content));
  await expect.poll(segmentsWithContent).toHaveLength(1);

  const [segment = ''] = segmentsWithContent();
  const bytes = readFileSync(segment);
  const at = bytes.indexOf(content);
  writeFileSync(segment, bytes.fill(0, at, at + content.length), { flag: 'r+' });
  expect(segmentsWithContent()).toEqual([]);
  await expect.poll(segmentsWithContent).toHaveLength(1);
});
