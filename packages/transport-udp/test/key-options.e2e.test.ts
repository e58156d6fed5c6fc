import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { openNetwork, openUdp, sealStreams } from '../src/index.ts';
import { clientSealing, dialStreams, keyringOf, keysOf } from '../src/internal.ts';

const keyOf = (byte: number): Uint8Array => new Uint8Array(32).fill(byte);
const base64Of = (byte: number): string => Buffer.from(keyOf(byte)).toString('base64');

function fileWith(content: string | Buffer): string {
  const folder = mkdtempSync(join(tmpdir(), 'grp-key-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'cluster.key');
  writeFileSync(file, content, { mode: 0o600 });
  return file;
}

test('a key file has the format of the nodes', () => {
  const text = `\uFEFF# new\r\n${base64Of(1)}\r\n\r\n${'02'.repeat(16)}\r\n`;
  for (const keyFile of [fileWith(text), pathToFileURL(fileWith(Buffer.from(text, 'utf16le')))]) {
    expect(keysOf('test', { keyFile })).toEqual([keyOf(1), keyOf(2).slice(16)]);
  }
});

test('an unusable key file is refused, without showing its content', async () => {
  const shared = fileWith(base64Of(1));
  chmodSync(shared, 0o644);
  for (const [keyFile, problem] of [
    [shared, 'other users have access to it, so give it the mode 600'],
    [fileWith(`${base64Of(1)}\nhunter2`), 'line 2 is not a key'],
    [fileWith(''), 'line 1 is not a key'],
    [fileWith('#'.repeat(65_537)), 'it is too large for a key file'],
  ]) {
    await expect(openUdp({ bind: '127.0.0.1:0', keyFile })).rejects.toMatchObject({
      code: 'KEY_FILE_UNUSABLE',
      message: `The key file ${keyFile} cannot be used: ${problem}.`,
    });
  }
  await expect(openUdp({ bind: '127.0.0.1:0', keyFile: `${shared}-missing` })).rejects.toThrow('cannot be read');
});

test.for([{ keyFile: null }, { keyFile: '' }, { keyFile: 'a', keys: [keyOf(1)] }])('%o is refused', async (options) => {
  await expect(openUdp({ bind: '127.0.0.1:0', ...(options as {}) })).rejects.toMatchObject({
    code: 'ARGUMENT_INVALID',
  });
});

test('a client follows more rotations than a keyring has room for, and keeps its key while the file is broken', async () => {
  const keyFile = fileWith(base64Of(0));
  const keyring = keyringOf([keyOf(0)]) as NonNullable<ReturnType<typeof keyringOf>>;
  const network = await openNetwork({ bind: '127.0.0.1:0' });
  const client = clientSealing('test', { keyFile })(dialStreams());
  onTestFinished(async () => void (await Promise.all([client.close(), network.close()])));
  sealStreams({ streams: network.streams, keyring }).onAccept(() => ({}));
  const connects = () =>
    new Promise((resolve) => client.dial(network.self, { onOpen: () => resolve(true), onClose: () => resolve(false) }));

  for (let number = 1; number <= 20; number++) {
    keyring.install(keyOf(number));
    keyring.use(keyOf(number));
    writeFileSync(keyFile, base64Of(number));
    keyring.remove(keyOf(number - 1));
    expect(await connects()).toBe(true);
  }
  writeFileSync(keyFile, '');
  expect(await connects()).toBe(true);
});
