import { createHash } from 'node:crypto';
import { request, type IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { openStore } from './support/file-store.ts';

const names = Array.from({ length: 12 }, (_, index) => `f${index}`);
const content = Buffer.alloc(300_000, 'bytes of a small file ');

/** Begins a put with two replicas, both of which must be stored. */
function beginPut(url: string, name: string) {
  const sent = request(`${url}/v1/dfs/files/${name}?replicas=2`, { method: 'PUT' });
  const response = new Promise<IncomingMessage>((resolve, reject) => sent.on('response', resolve).on('error', reject));
  const outcome = response.then(async (got) => ({ status: got.statusCode, body: await json(got) }));
  return { sent, outcome };
}

/** The request has a length, so the node can take the file in whole. */
function put(url: string, name: string) {
  const { sent, outcome } = beginPut(url, name);
  sent.end(content);
  return outcome;
}

test('a small file is taken in whole, and goes to another server where one has just gone', async () => {
  const { url, vanish } = await openStore();
  expect((await put(url, 'first')).status).toBe(201); // from now on the client knows the servers
  await vanish();
  const small = await Promise.all(names.map((name) => put(url, name)));
  const sha256 = createHash('sha256').update(content).digest('hex');
  for (const response of small) {
    expect(response).toMatchObject({ status: 201, body: { bytes: content.length, sha256 } });
  }
  const got = await fetch(`${url}/v1/dfs/files/f0`);
  expect(Buffer.from(await got.arrayBuffer()).equals(content)).toBe(true);
});

test('a stream that loses a server after its first window cannot be sent again, and says so', async () => {
  const { url, vanish } = await openStore();
  const puts = names.map((name) => beginPut(url, name));
  const start = Buffer.alloc(16 * 1_048_576); // more than the first window and the buffers of the connection
  await Promise.all(puts.map(({ sent }) => new Promise((resolve) => sent.write(start, resolve))));
  await vanish();
  for (const { sent } of puts) sent.end(content);
  const responses = await Promise.all(puts.map(({ outcome }) => outcome));
  // All of them on the two that live: once in half a million runs.
  expect(responses).toContainEqual(
    expect.objectContaining({ status: 503, body: { error: expect.objectContaining({ code: 'DFS_NO_QUORUM' }) } }),
  );
});
