import { writeFile } from 'node:fs/promises';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { provePeer } from '@grp/console-server/internal';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { createNode } from '../src/node.ts';
import { openBareNode } from './support/bare-nodes.ts';

test('after a reload, other nodes prove that they know the new token, and the old one proves nothing', async () => {
  const tokenFile = join(await temporaryFolder(), 'token');
  const renew = (token: string): Promise<void> => writeFile(tokenFile, token, { mode: 0o600 });
  await renew('the-token-of-yesterday');
  const node = await openBareNode({ name: 'ann', tokenFile });
  const path = '/v1/cluster/self';
  const ask = async (token: string): Promise<number> => {
    const authorization = provePeer(token, { method: 'GET', path, node: 'ann' }, Date.now());
    return (await fetch(`${node.http}${path}`, { headers: { authorization } })).status;
  };
  expect([await ask('the-token-of-yesterday'), await ask('the-token-of-today')]).toEqual([200, 401]);
  await renew('the-token-of-today');
  await node.reload();
  expect([await ask('the-token-of-yesterday'), await ask('the-token-of-today')]).toEqual([401, 200]);
});

test('after a reload, clients of etcd need the new token too', async () => {
  const folder = await temporaryFolder();
  const tokenFile = join(folder, 'token');
  const renew = (token: string): Promise<void> => writeFile(tokenFile, token, { mode: 0o600 });
  await renew('the-token-of-yesterday');
  const node = await createNode({ roles: ['kv'], bind: '127.0.0.1:0', dataDir: join(folder, 'data'), tokenFile });
  onTestFinished(() => node.stop());
  await node.start();
  const range = (token: string): Promise<string> => rangeStatus(node.status().ports.kv as number, token);
  await expect.poll(() => range('the-token-of-yesterday')).toBe('0');
  expect(await range('the-token-of-today')).not.toBe('0');
  await renew('the-token-of-today');
  await node.reload();
  expect(await range('the-token-of-today')).toBe('0');
  expect(await range('the-token-of-yesterday')).not.toBe('0');
});

/** The gRPC status of a request for the key `a`. */
function rangeStatus(port: number, token: string): Promise<string> {
  const client = connect(`http://127.0.0.1:${port}`);
  const request = client.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.KV/Range',
    'content-type': 'application/grpc',
    te: 'trailers',
    token,
  });
  return new Promise<string>((resolve, reject) => {
    const take = (headers: Readonly<Record<string, unknown>>): void => {
      const status = headers['grpc-status'];
      if (typeof status === 'string') resolve(status);
    };
    request.on('response', take).on('trailers', take).on('error', reject).resume();
    request.end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x61]));
  }).finally(() => client.close());
}
