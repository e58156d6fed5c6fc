// The `kv` commands send bytes, and print a long list page by page.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { Kv } from '@grp/kv';
import { answerBinaryRequest, answerKvRequest, binaryType } from '@grp/kv/internal';
import { memoryKv } from '@grp/kv/testing';
import { expect, onTestFinished, test } from 'vitest';
import { grp } from './support/run.ts';

/** More than one page. */
const keys = Array.from({ length: 10_100 }, (_, number) => `key/${10_000 + number}`);
const textOf = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');

/** Serves a store with `keys`. `afterRead` runs between reading a range and responding with it. */
async function serve({
  takesBytes = true,
  afterRead,
}: {
  takesBytes?: boolean;
  afterRead?: (kv: Kv) => Promise<unknown>;
}) {
  const kv = memoryKv();
  for (let from = 0; from < keys.length; from += 100) {
    await kv.txn({ do: keys.slice(from, from + 100).map((put) => ({ put, value: 'old' })) });
  }

  const seen: string[] = [];
  const server = createServer(async (request, response) => {
    const name = request.url?.slice('/v1/kv/'.length) ?? '';
    const body = await buffer(request);
    if (name === 'status') return void response.end('{}');
    const isBinary = request.headers['content-type'] === binaryType;
    seen.push(`${name} ${isBinary ? 'bytes' : 'json'}`);
    if (isBinary && !takesBytes) return void response.writeHead(415).end();
    try {
      const result = isBinary
        ? await answerBinaryRequest(kv.backend, { name, body }, {})
        : JSON.stringify(await answerKvRequest(kv.backend, { name, body: JSON.parse(body.toString()) }, {}));
      if (name === 'range') await afterRead?.(kv);
      return void response.setHeader('content-type', isBinary ? binaryType : 'application/json').end(result);
    } catch (error) {
      return void response.writeHead(404).end(JSON.stringify({ error }));
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(async () => {
    server.close().closeAllConnections();
    await kv.close();
  });
  const node = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { seen, run: (line: string) => grp('kv', ...line.split(' '), '--node', node) };
}

test('a long list comes as bytes and in pages, all at one revision', async () => {
  const { run, seen } = await serve({ afterRead: (kv) => kv.put(keys.at(-1) ?? '', 'new') });
  expect(await run('get key/ --prefix')).toMatchObject({ code: 0, stdout: textOf(keys.map((key) => `${key} old`)) });
  expect(seen).toEqual(['range bytes', 'range bytes']);
  expect((await run('ls --limit 10001')).stdout).toBe(textOf(keys.slice(0, 10_001)));
  expect(await run('ls none/')).toMatchObject({ code: 0, stdout: '', stderr: 'There are no such keys.\n' });
});

test('a proxy that refuses bytes gets JSON', async () => {
  const { run, seen } = await serve({ takesBytes: false });
  expect(await run('ls')).toMatchObject({ code: 0, stdout: textOf(keys) });
  expect(seen).toEqual(['range bytes', 'range json', 'range json']);
});

test('a compaction between two pages fails the text, but not the document of --json', async () => {
  const { run } = await serve({ afterRead: async (kv) => kv.compact(await kv.put('other', '')) });
  const { code, stdout, stderr } = await run('ls key/');
  expect([code, stdout]).toEqual([3, textOf(keys.slice(0, 10_000))]);
  expect(stderr).toContain('is incomplete');
  expect((await run('ls key/ --json')).lines).toEqual([{ schema: 'grp.kv.ls/1', keys }]);
});
