import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { readKeys } from '../src/key-options.ts';
import { requireUnlisted } from '../src/key-removal.ts';

const [first, second, third] = [1, 2, 3].map((fill) => Buffer.alloc(32, fill)) as [Buffer, Buffer, Buffer];

test('a key on any line of the key file must stay, and another may go', async () => {
  const file = join(await temporaryFolder(), 'cluster.key');
  await writeFile(file, `${first.toString('base64')}\n${second.toString('hex')}\n`, { mode: 0o600 });
  for (const key of [first, second]) {
    await expect(requireUnlisted(file, key, readKeys)).rejects.toThrow('still lists the key');
  }
  await expect(requireUnlisted(file, third, readKeys)).resolves.toBeUndefined();
});

test('a key must stay while the key file is missing or invalid', async () => {
  const file = join(await temporaryFolder(), 'cluster.key');
  await expect(requireUnlisted(file, first, readKeys)).rejects.toThrow('cannot be read');
  await writeFile(file, 'no key', { mode: 0o600 });
  await expect(requireUnlisted(file, first, readKeys)).rejects.toThrow('cannot be read');
});

test('a key file that is not a regular file stores no key', async () => {
  await expect(requireUnlisted('/dev/null', first, readKeys)).resolves.toBeUndefined();
});
