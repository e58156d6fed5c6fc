// The clients send a token or password to another host only over TLS. No test here opens a connection.
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GrpError } from '@grp/core';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { connectEtcd } from '../src/etcd-client/connect.ts';
import { connectKv } from '../src/http/connect.ts';
import { httpTransport } from '../src/http/transport.ts';

afterEach(() => vi.unstubAllEnvs());

const refusal = expect.objectContaining({ code: 'SECRET_UNENCRYPTED' });
const login = { user: 'app', password: 'secret' };

test('a secret for another host needs TLS', () => {
  expect(() => connectKv({ servers: ['localhost', 'server1'], token: 'secret' })).toThrow(refusal);
  expect(() => connectKv({ servers: ['https://server1'], token: 'secret', tls: false })).toThrow(refusal);
  expect(() => connectEtcd({ endpoints: ['localhost:2379', 'server1:2379'], ...login })).toThrow(refusal);
});

test('loopback, TLS, insecure and clients without a secret are not affected', async () => {
  const clients = [
    connectKv({ servers: ['localhost', '[::1]:7953'], token: 'secret' }),
    connectKv({ servers: ['https://server1'], token: 'secret' }),
    connectKv({ servers: ['server1'], token: 'secret', insecure: true }),
    connectKv({ servers: ['server1'] }),
    connectEtcd({ endpoints: ['127.0.0.1:2379'], ...login }),
    connectEtcd({ endpoints: ['https://server1:2379'], ...login }),
    connectEtcd({ endpoints: ['server1:2379'], ...login, insecure: true }),
    connectEtcd({ endpoints: ['server1:2379'] }),
  ];
  vi.stubEnv('GRP_INSECURE', '1');
  clients.push(connectKv({ servers: ['server1'], token: 'secret' }));
  await expect(Promise.all(clients.map((kv) => kv.close()))).resolves.toHaveLength(9);
});

test('a learnt server on another host counts as unreachable', async () => {
  const request = httpTransport({ token: 'secret' }).get('server1:7953', '/', { signal: AbortSignal.abort() });
  await expect(request).rejects.toThrow(/token was not sent/);
  await expect(request).rejects.not.toBeInstanceOf(GrpError);
});

test('keyFile must be a private file with keys, and the only login', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'grp-kv-key-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const keyFile = join(dir, 'key');
  const servers = ['localhost:1'];
  await using kv = connectKv({ servers, keyFile });
  await expect(kv.get('a')).rejects.toThrow(/cannot be read/);
  writeFileSync(keyFile, '# a comment\nnot a key\n', { mode: 0o600 });
  expect(() => connectKv({ servers, keyFile, token: 'secret' })).toThrow(/leave out token/);
  expect(() => connectKv({ servers, keyFile, tls: false })).toThrow(/leave out token/);
  await expect(kv.get('a')).rejects.toThrow(/line 2 is not a key/);
  chmodSync(keyFile, 0o644);
  await expect(kv.get('a')).rejects.toThrow(/mode 600/);
});
