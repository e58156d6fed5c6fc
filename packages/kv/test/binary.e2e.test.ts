// `connectKv` sends bytes, and JSON to a server that refuses them.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { create, equalBytes } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { expect, onTestFinished, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { kvError } from '../src/errors.ts';
import { answerBinaryRequest, binaryType, decodeResponse, encodeCommandRequest } from '../src/http/binary.ts';
import { answerKvRequest, commandDocument, jsonObjectsMax, type JsonObject } from '../src/http/documents.ts';
import { httpTransport } from '../src/http/transport.ts';
import { connectKv, type Kv } from '../src/index.ts';
import { PutRequest, TxnRequest } from '../src/messages.ts';
import { bytesTag } from '../src/tags.ts';
import { oneServer } from './support/one-server.ts';

/** A server that treats binary requests as `bytes` says. It records each request. */
async function serve(how: { bytes: 'taken' | 'refused' | 'page' | 'cut'; type?: string }) {
  const { service } = oneServer();
  const seen: string[] = [];
  const server = createServer(async (request, response) => {
    const name = request.url?.slice('/v1/kv/'.length) ?? '';
    const body = await buffer(request);
    if (name === 'status') {
      response.end('{}');
      return;
    }

    const isBinary = request.headers['content-type'] === binaryType;
    seen.push(`${name} ${isBinary ? 'bytes' : 'json'}`);
    try {
      if (!isBinary) {
        const document = JSON.parse(body.toString()) as JsonObject;
        response.end(JSON.stringify(await answerKvRequest(service, { name, body: document }, {})));
      } else if (how.bytes === 'refused') response.writeHead(415).end();
      else if (how.bytes === 'page') response.setHeader('content-type', 'text/html').end();
      else if (how.bytes === 'cut') response.setHeader('content-type', binaryType).end();
      else {
        const bytes = await answerBinaryRequest(service, { name, body }, {});
        response.setHeader('content-type', how.type ?? binaryType).end(bytes);
      }
    } catch (error) {
      response.writeHead(409).end(JSON.stringify({ error }));
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { servers: [`127.0.0.1:${(server.address() as AddressInfo).port}`], seen };
}

/** Writes a value in a batch and on its own, and reads it back. */
async function writeAndRead(kv: Kv): Promise<void> {
  const value = randomBytes(750_000);
  await kv.put('a', value);
  const revision = await kv.put('b', value, { timeoutMs: 20_000 });
  const entry = await kv.get('b');
  expect(entry?.revision).toBe(revision);
  expect(entry?.bytes.constructor).toBe(Uint8Array);
  expect(equalBytes(entry?.bytes as Uint8Array, value)).toBe(true);
}

test.each([
  { bytes: 'taken', requests: ['range bytes', 'batch bytes', 'put bytes', 'range bytes'] },
  { bytes: 'refused', requests: ['range bytes', 'range json', 'batch json', 'put json', 'range json'] },
] as const)('a client begins with bytes, and works if they are $bytes', async ({ bytes, requests }) => {
  const { servers, seen } = await serve({ bytes });
  await using kv = connectKv({ servers });
  expect(await kv.get('none')).toBeUndefined();
  await writeAndRead(kv);
  expect(seen).toEqual(requests);
  await expect(kv.get('a', { revision: 99 })).rejects.toMatchObject({ code: 'KV_REVISION_FUTURE' });
  await expect(kv.put('a', '', { lease: 5n })).rejects.toMatchObject({ code: 'KV_LEASE_NOT_FOUND' });
});

test('a client reads a response to whose content type a proxy has added a charset', async () => {
  const { servers, seen } = await serve({ bytes: 'taken', type: `${binaryType}; charset=utf-8` });
  await using kv = connectKv({ servers });
  await writeAndRead(kv);
  expect(seen).toEqual(['batch bytes', 'put bytes', 'range bytes']);
});

test.each([
  { what: 'the empty page of a proxy', bytes: 'page' },
  { what: 'a response that has lost its body', bytes: 'cut' },
] as const)('$what is not taken for a missing key', async ({ bytes }) => {
  const { servers } = await serve({ bytes });
  await using kv = connectKv({ servers });
  await expect(kv.get('a', { timeoutMs: 300 })).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' });
});

test("an application's transport gets JSON, even if it wraps the default one", async () => {
  const { servers, seen } = await serve({ bytes: 'taken' });
  await using kv = connectKv({ servers, transport: { ...httpTransport() } });
  await writeAndRead(kv);
  expect(seen).toEqual(['batch json', 'put json', 'range json']);
});

const put = { case: 'put', value: create(PutRequest, { key: utf8('a'), value: utf8('1') }) } as const;

test('the bytes of a request and of its response stay as they are', async () => {
  const body = encodeCommandRequest(put, new Uint8Array(16).fill(0xaa));
  expect(Buffer.from(body).toString('hex')).toBe(`1210${'aa'.repeat(16)}0a060a0161120131`);
  const backend = Object.create(null, {
    position: { value: 9 },
    execute: { value: async () => ({ revision: 2, value: {} }) },
  });
  const response = await answerBinaryRequest(backend, { name: 'put', body }, {});
  expect(Buffer.from(response).toString('hex')).toBe('100218090a00');
});

test('a write that is repeated in the other form takes effect once', async () => {
  const { service } = oneServer();
  const id = randomBytes(16);
  const first = await answerBinaryRequest(service, { name: 'put', body: encodeCommandRequest(put, id) }, {});
  const second = await answerKvRequest(service, { name: 'put', body: { ...commandDocument(put, id) } }, {});
  expect([decodeResponse(first).revision, second, service.revision]).toEqual([2, { revision: 2 }, 2]);
});

test('a binary response says that a position is too old, and gives a newer one', async () => {
  const tooOld = kvError('KV_POSITION_TOO_OLD', { context: { position: 9 } });
  const backend = Object.create(oneServer().service, {
    position: { value: 9 },
    execute: { value: () => Promise.reject(tooOld) },
  });
  const body = encodeCommandRequest(put, randomBytes(16));
  const response = decodeResponse(await answerBinaryRequest(backend, { name: 'put', body }, { position: 1 }));
  expect(response).toMatchObject({ isTooOld: true, position: 9 });
});

test('a server refuses malformed bytes, a wrong request id and an oversized transaction', async () => {
  const { service } = oneServer();
  const success = Array.from({ length: 20_000 }, () => ({ request: { case: undefined } }));
  const txn = encodeCommandRequest({ case: 'txn', value: create(TxnRequest, { success }) }, randomBytes(16));
  for (const [name, body, code] of [
    ['put', encodeCommandRequest(put, randomBytes(16)).subarray(0, -1), 'KV_REQUEST_INVALID'],
    ['put', encodeCommandRequest(put, randomBytes(3)), 'KV_REQUEST_INVALID'],
    ['batch', encodeCommandRequest(put, randomBytes(16)), 'KV_REQUEST_INVALID'],
    ['leases', new Uint8Array(0), 'KV_REQUEST_INVALID'],
    ['txn', txn, 'KV_TXN_TOO_LONG'],
  ] as const) {
    await expect(answerBinaryRequest(service, { name, body }, {})).rejects.toMatchObject({ code });
  }
  expect(service.revision).toBe(1);
});

test('a binary transaction may have as many objects as one in JSON, even if no list is too long', async () => {
  const { service } = oneServer();
  const field = (number: number, ...parts: Uint8Array[]): Uint8Array =>
    new ByteWriter().u8(bytesTag(number)).bytes(Buffer.concat(parts)).finish();
  service.checkTxnSize = () => undefined; // as if the limits had been raised
  const ask = (comparisons: number): Promise<Uint8Array> => {
    const nested = field(2, field(4, Buffer.alloc(2 * comparisons, field(1))));
    return answerBinaryRequest(service, { name: 'txn', body: field(1, Buffer.alloc(50 * nested.length, nested)) }, {});
  };
  expect(decodeResponse(await ask(0)).revision).toBe(1);
  await expect(ask(jsonObjectsMax / 50)).rejects.toThrow(`more than ${jsonObjectsMax} comparisons and operations`);
});
