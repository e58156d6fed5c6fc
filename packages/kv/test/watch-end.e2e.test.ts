import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connectKv } from '../src/index.ts';

test('ending a watch closes its stream, and is no failed HTTP request', async () => {
  const line = { revision: 2, newest: 2, events: [{ kv: { key: btoa('a'), modRevision: '2' } }] };
  let closedCount = 0;
  const server = createServer((request, response) => {
    if (request.url !== '/v1/kv/watch') return void response.end('{}');
    response.on('close', () => closedCount++);
    return void response.write(`${JSON.stringify(line)}\n`);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const failures: unknown[] = [];
  const note = (failure: unknown): void => void failures.push(failure);
  subscribe('http.client.request.error', note);
  onTestFinished(() => {
    unsubscribe('http.client.request.error', note);
    server.close().closeAllConnections();
  });

  await using kv = connectKv({ servers: [`127.0.0.1:${(server.address() as AddressInfo).port}`] });
  const watch = kv.watch('a', { fromRevision: 2 });
  expect((await watch.next()).value).toMatchObject({ changes: [{ key: 'a' }] });
  await watch.return();
  await expect.poll(() => closedCount).toBe(1);
  expect(failures).toEqual([]);
});
