import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock, systemRandom, type Aead, type Keyring, type Logger } from '@grp/core';
import { expect, test } from 'vitest';
import { ClientPorts } from '../src/clients/client-ports.ts';
import type { TlsFiles } from '../src/clients/tls-files.ts';
import { defineRole } from '../src/roles/define-role.ts';
import type { HostOptions } from '../src/host.ts';
import { secretsReload } from '../src/options/reload.ts';
import { resolveOptions } from '../src/options/resolve-options.ts';
import { nextCert, nextKey, testCertificate, testKey } from '@grp/testkit/certificate';
import { temporaryFolder } from '@grp/testkit/temporary-folder';

const aead: Aead = { seal: (_key, _nonce, plaintext) => plaintext, open: (_key, _nonce, sealed) => sealed };
const [first, second, third] = [1, 2, 3].map((fill) => Buffer.alloc(32, fill)) as [Buffer, Buffer, Buffer];

async function reloading(given: Partial<HostOptions>) {
  const idle = defineRole({ name: 'idle', summary: '', open: () => ({}) });
  const options = await resolveOptions({ roles: [idle()], ...given }, { aead, random: systemRandom() });
  const seen: TlsFiles[] = [];
  const clock = systemClock();
  const clients = new ClientPorts(options, clock, () => ({}));
  const roles = () => [{ reload: (tls: TlsFiles) => void seen.push(tls) }, {}];
  return { options, seen, clients, reload: secretsReload(options, { clients, clock, roles }) };
}

function secret(file: string, ...lines: (string | Buffer)[]): Promise<void> {
  const text = lines.map((line) => (typeof line === 'string' ? line : line.toString('base64'))).join('\n');
  return writeFile(file, text, { mode: 0o600 });
}

test('the keyring becomes what the key file says', async () => {
  const keyFile = join(await temporaryFolder(), 'key');
  await secret(keyFile, first);
  const { options, reload } = await reloading({ keyFile });
  const keys = () => options.keyring?.keys().map((key) => key[0]);
  await secret(keyFile, first, second);
  await reload();
  expect(keys()).toEqual([1, 2]);
  await secret(keyFile, second, first);
  await reload();
  expect(keys()).toEqual([2, 1]);
  await secret(keyFile, second);
  await reload();
  expect(keys()).toEqual([2]);
});

test('a full keyring is replaced by other keys', async () => {
  const keyFile = join(await temporaryFolder(), 'key');
  const many = (from: number) => Array.from({ length: 16 }, (_, index) => Buffer.alloc(32, from + index));
  await secret(keyFile, ...many(1));
  const { options, reload } = await reloading({ keyFile });
  await secret(keyFile, ...many(101));
  await reload();
  expect(options.keyring?.keys().map((key) => key[0])).toEqual(many(101).map((key) => key[0]));
});

test('keys that were rotated in the cluster stay while the key file is the same', async () => {
  const keyFile = join(await temporaryFolder(), 'key');
  await secret(keyFile, first);
  const { options, reload } = await reloading({ keyFile });
  const keyring = options.keyring as Keyring;
  keyring.install(third);
  keyring.use(third);
  keyring.remove(first);
  await reload();
  expect(keyring.keys().map((key) => key[0])).toEqual([3]);
});

test('a new token and a new certificate reach the roles', async () => {
  const folder = await temporaryFolder();
  const [tokenFile, tlsCert, tlsKey] = ['token', 'cert', 'key'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ];
  await secret(tokenFile, 'the-token-of-yesterday');
  await secret(tlsCert, testCertificate);
  await secret(tlsKey, testKey);
  const { seen, clients, reload } = await reloading({ tokenFile, tlsCert, tlsKey });
  await secret(tokenFile, 'the-token-of-today');
  await secret(tlsCert, nextCert.toString());
  await secret(tlsKey, nextKey.toString());
  await reload();
  expect(clients.tokens.own()).toBe('the-token-of-today');
  expect(clients.tls()?.cert).toEqual(nextCert);
  expect(seen).toEqual([clients.tls()]);
});

test('if the token file is wrong, nothing changes', async () => {
  const folder = await temporaryFolder();
  const [keyFile, tokenFile] = [join(folder, 'key'), join(folder, 'token')];
  await secret(keyFile, first);
  await secret(tokenFile, 'the-token-of-yesterday');
  const { options, clients, reload } = await reloading({ keyFile, tokenFile });
  await secret(keyFile, second);
  await secret(tokenFile, 'short');
  await expect(reload()).rejects.toMatchObject({ code: 'NODE_TOKEN_INVALID' });
  expect(options.keyring?.keys().map((key) => key[0])).toEqual([1]);
  expect(clients.tokens.own()).toBe('the-token-of-yesterday');
});

test.each([false, true])('a node with a key can lose its last token, and restart (insecure: %s)', async (insecure) => {
  const tokenFile = join(await temporaryFolder(), 'token');
  await secret(tokenFile, 'the-token-of-yesterday');
  const given = { keys: [first], tokenFile, insecure };
  const running = await reloading(given);
  await secret(tokenFile, '#the-token-of-yesterday');
  await running.reload();
  const restarted = await reloading(given);
  for (const { clients } of [running, restarted]) {
    expect(clients.tokens.refusalOf('the-token-of-yesterday', 'metrics')).toBe('wrong-token');
    expect(clients.tokens.refusalOf('#the-token-of-yesterday', 'metrics')).toBe('wrong-token');
    expect(clients.tokens.refusalOf(undefined, 'metrics')).toBe('no-token');
  }
  await secret(tokenFile, 'the-token-of-today');
  await restarted.reload();
  expect(restarted.clients.tokens.refusalOf('the-token-of-today', 'all')).toBeUndefined();
});

test('a node without a key refuses a file without tokens, which would let everybody in', async () => {
  const tokenFile = join(await temporaryFolder(), 'token');
  await secret(tokenFile, 'the-token-of-yesterday');
  const { clients, reload } = await reloading({ tokenFile });
  await secret(tokenFile);
  await expect(reload()).rejects.toMatchObject({ code: 'NODE_TOKEN_INVALID' });
  expect(clients.tokens.refusalOf(undefined, 'metrics')).toBe('no-token');
  await expect(reloading({ tokenFile })).rejects.toMatchObject({ code: 'NODE_TOKEN_INVALID' });
});

test.each(['keyFile', 'tlsCert'] as const)('a token is withdrawn although %s is invalid', async (broken) => {
  const folder = await temporaryFolder();
  const at = (name: string): string => join(folder, name);
  const files = { keyFile: at('key'), tokenFile: at('token'), tlsCert: at('cert'), tlsKey: at('tls-key') };
  await secret(files.keyFile, first);
  await secret(files.tokenFile, 'the-token-of-yesterday', 'the-token-of-today');
  await secret(files.tlsCert, testCertificate);
  await secret(files.tlsKey, testKey);
  const logged: unknown[] = [];
  const logger: Logger = { log: (_level, event, fields) => void logged.push([event, fields]) };
  const { options, seen, clients, reload } = await reloading({ ...files, logger });
  await secret(files.tokenFile, 'the-token-of-today');
  await secret(files.keyFile, second);
  await secret(files[broken], 'damaged');
  await expect(reload()).rejects.toThrow(files[broken]);
  expect(clients.tokens.refusalOf('the-token-of-yesterday', 'metrics')).toBe('wrong-token');
  expect(clients.tokens.refusalOf('the-token-of-today', 'all')).toBeUndefined();
  expect([options.keyring?.keys().map((key) => key[0]), seen]).toEqual([[1], []]);
  expect(logged).toContainEqual(['node.tokens-withdrawn', expect.objectContaining({ names: 'line-1' })]);
});
