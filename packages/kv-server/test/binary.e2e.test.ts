// The routes of a node take keys and values as bytes and as JSON.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientRequest } from 'node:http';
import { createHost } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { connectKv } from '@grp/kv';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { kv } from '../src/index.ts';

test('connectKv sends bytes to a node, and other clients read the same values as JSON', async () => {
  const [base] = await freePorts(1, 9);
  const roles = [swim(), kv(), httpApi()];
  await using host = await createHost({ bind: `127.0.0.1:${base}`, dataDir: await temporaryFolder(), roles });
  await host.start();
  await host.ready();
  const { http, ports } = host.status();

  const types = new Set<unknown>();
  const record = (event: unknown): void => {
    const { request } = event as { readonly request: ClientRequest };
    if (request.method === 'POST') types.add(request.getHeader('content-type'));
  };
  subscribe('http.client.request.start', record);
  onTestFinished(() => void unsubscribe('http.client.request.start', record));

  // As JSON, this many braces would exceed the limit on the objects in a body.
  const value = '{'.repeat(750_000);
  await using client = connectKv({ servers: [`127.0.0.1:${ports['http']}`], timeoutMs: 60_000 });
  await client.put('batched', value);
  await client.put('alone', value, { timeoutMs: 60_000 });
  // The server frees each response, which must affect neither other responses nor the stored value.
  const entries = await Promise.all(Array.from({ length: 8 }, () => client.get('batched')));
  expect(entries.map((entry) => entry?.value === value)).toEqual(Array.from({ length: 8 }, () => true));
  expect([...types]).toEqual(['application/x-protobuf']);

  const post = async (path: string, type: string, body: string) => {
    const response = await fetch(`${http}${path}`, { method: 'POST', headers: { 'content-type': type }, body });
    return (await response.json()) as { kvs?: { value: string }[]; error?: { code: string } };
  };
  const { kvs } = await post('/v1/kv/range', 'application/json', JSON.stringify({ key: btoa('alone') }));
  expect(kvs?.[0]?.value === btoa(value)).toBe(true);

  for (const [path, code] of [
    ['/v1/kv/put', 'KV_REQUEST_INVALID'],
    ['/v1/kv/watch', 'NODE_MEDIA_TYPE'],
    ['/v1/kv/leases', 'NODE_MEDIA_TYPE'],
    ['/v1/chat/rooms', 'NODE_ROLE_ABSENT'],
  ] as const) {
    expect((await post(path, 'application/x-protobuf', '\n')).error?.code).toBe(code);
  }
});
