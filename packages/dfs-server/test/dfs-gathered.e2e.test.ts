import { createHash } from 'node:crypto';
import { request, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { openStore } from './support/file-store.ts';

const names = Array.from({ length: 12 }, (_, index) => `f${index}`);
const content = Buffer.alloc(300_000, 'bytes of a small file ');

/** A put of two copies, both of which must be stored. With a length it can be taken in whole; without, it is a stream. */
async function put(url: string, name: string, hasLength: boolean): Promise<{ status: number; body: unknown }> {
  const headers = hasLength ? { 'content-length': content.length } : { 'transfer-encoding': 'chunked' };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = request(`${url}/v1/dfs/files/${name}?replicas=2`, { method: 'PUT', headers }, resolve);
    sent.on('error', reject);
    sent.end(content);
  });
  return { status: response.statusCode ?? 0, body: JSON.parse((await buffer(response)).toString('utf8')) as unknown };
}

test('a small file is taken in whole, and goes to another server where one has just gone', async () => {
  const { url, vanish } = await openStore();
  expect((await put(url, 'first', true)).status).toBe(201); // from now on the client knows the servers
  await vanish();
  const small = await Promise.all(names.map((name) => put(url, name, true)));
  const sha256 = createHash('sha256').update(content).digest('hex');
  for (const response of small) {
    expect(response).toMatchObject({ status: 201, body: { bytes: content.length, sha256 } });
  }
  const got = await fetch(`${url}/v1/dfs/files/f0`);
  expect(Buffer.from(await got.arrayBuffer()).equals(content)).toBe(true);
});

test('what comes as a stream has nothing that it could be sent again from, and says so', async () => {
  const { url, vanish } = await openStore();
  expect((await put(url, 'first', true)).status).toBe(201);
  await vanish();
  const responses = await Promise.all(names.map((name) => put(url, name, false)));
  // All of them on the two that live: once in half a million runs.
  expect(responses).toContainEqual(
    expect.objectContaining({ status: 503, body: { error: expect.objectContaining({ code: 'DFS_NO_QUORUM' }) } }),
  );
});
