import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import { firstIdentity } from '@grp/raft/internal/node';
import { expect, test } from 'vitest';
import type { ResolvedOptions } from '../src/options/options.ts';
import { founderOptions } from '../src/raft/founder.ts';
import { groupFolder } from '../src/raft/identity.ts';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

const address = '127.0.0.1:7950' as Address;
const alone = { cluster: [], seeds: [], given: {} } as unknown as ResolvedOptions;

/** What a server does with its directory at the start. */
async function loadIdentity(folder: string, name: string) {
  const files = await groupFolder(folder, 'kv', folder);
  const identity = (await files.readIdentity()) ?? firstIdentity(founderOptions({ name, address }, alone), files);
  await files.writeIdentity(identity);
  return identity;
}

test('a server stays who it was, whatever it is called now', async () => {
  const folder = await temporaryFolder();
  const first = await loadIdentity(folder, 'n1');
  expect(first).toEqual({ id: 'n1', bootstrap: { voters: ['n1'], addresses: { n1: address } } });
  expect(await loadIdentity(folder, 'other')).toEqual(first);
});

test.each(['server.json', 'server-copy.json'])('rot in %s is seen, and repaired from the other', async (name) => {
  const folder = await temporaryFolder();
  const first = await loadIdentity(folder, 'n1');
  const file = join(folder, name);
  const text = await readFile(file, 'utf8');
  await writeFile(file, text.replace('"n1"', '"n0"'));
  expect(await loadIdentity(folder, 'other')).toEqual(first);
  expect(await readFile(file, 'utf8')).toBe(text);
  await truncate(file, 0);
  expect(await loadIdentity(folder, 'other')).toEqual(first);
  const bytes = Buffer.from(text);
  bytes[bytes.length - 9] = 0xb2; // no UTF-8
  await writeFile(file, bytes);
  expect(await loadIdentity(folder, 'other')).toEqual(first);
  expect(await readFile(file, 'utf8')).toBe(text);
});

test('rot in both is no new server', async () => {
  const folder = await temporaryFolder();
  await loadIdentity(folder, 'n1');
  for (const name of ['server.json', 'server-copy.json']) await truncate(join(folder, name), 9);
  await expect(loadIdentity(folder, 'n1')).rejects.toMatchObject({ code: 'NODE_DATA_DIR_UNUSABLE' });
});
