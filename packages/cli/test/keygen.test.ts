// The commands that work on a key file alone: `keygen`, and `node ca` without a node.
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fingerprintOf } from '@grp/certificates/internal';
import { afterAll, expect, test } from 'vitest';
import { grp } from './support/run.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-keygen-'));
afterAll(() => rmSync(dir, { recursive: true }));

async function newKey(name: string): Promise<string> {
  const { code, stdout } = await grp('keygen', join(dir, name));
  const key = readFileSync(join(dir, name), 'utf8');
  expect(code).toBe(0);
  expect(stdout).not.toContain(key.trim());
  return key;
}

test('each key is new, has 32 bytes, and is private', async () => {
  const [first, second] = [await newKey('first'), await newKey('second')];
  expect(first).not.toBe(second);
  expect(Buffer.from(first, 'base64')).toHaveLength(32);
  expect(statSync(join(dir, 'first')).mode & 0o777).toBe(0o600);
});

test('neither a file nor the target of a link is written to', async () => {
  const key = await newKey('kept');
  symlinkSync(join(dir, 'target'), join(dir, 'link'));
  for (const name of ['kept', 'link']) {
    expect((await grp('keygen', join(dir, name), '--json')).lines).toMatchObject([
      { error: { code: 'CLI_KEY_FILE_EXISTS' } },
    ]);
  }
  expect(readFileSync(join(dir, 'kept'), 'utf8')).toBe(key);
  expect(existsSync(join(dir, 'target'))).toBe(false);
});

test('a place that is not a new file is refused', async () => {
  expect((await grp('keygen', '-')).stderr).toContain('Name a file');
  expect((await grp('keygen', join(dir, 'absent', 'key'))).stderr).toContain('cannot be written');
});

test('node ca prints one authority for each key of a file, without a node', async () => {
  const file = join(dir, 'both');
  writeFileSync(file, (await newKey('old')) + (await newKey('new')), { mode: 0o600 });
  const { stdout } = await grp('node', 'ca', '--key-file', file);
  const certificates = stdout.split(/(?=-----BEGIN)/).map((pem) => new X509Certificate(pem));
  expect(certificates.map(({ ca }) => ca)).toEqual([true, true]);
  expect((await grp('node', 'ca', '--key-file', file, '--fingerprint')).stdout).toBe(
    `${certificates.map(({ publicKey }) => fingerprintOf(publicKey)).join(',')}\n`,
  );
});
