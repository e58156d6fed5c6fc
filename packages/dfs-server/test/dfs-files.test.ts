import type { Manifest } from '@grp/dfs';
import { expect, test } from 'vitest';
import { fileApi } from './support/file-api.ts';

const url = '/v1/dfs/files/a';
const manifest: Manifest = {
  name: 'a',
  version: 7,
  blob: '1'.repeat(32),
  bytes: 5,
  sha256: '0'.repeat(64),
  holders: ['n1'],
  replicas: 1,
  at: 0,
};

/** A store with one file. */
function withFile() {
  const api = fileApi();
  api.state.answer = { kind: 'found', manifest, holders: [] };
  return api;
}

test('a file that is replaced again and again while it is read is never said to be missing', async () => {
  const { app, state } = withFile();
  state.goneFor = 100;
  expect(await app.inject({ url })).toMatchObject({ statusCode: 200, body: 'xxxxx' });
  state.goneFor = Infinity;
  const refused = await app.inject({ url });
  expect([refused.statusCode, refused.json()]).toMatchObject([504, { error: { code: 'DFS_UNREADABLE' } }]);
  state.goneFor = Infinity;
  expect((await app.inject({ url: `${url}?version=7` })).json()).toMatchObject({ error: { code: 'DFS_NOT_FOUND' } });
});

test.each([
  ['content-range', 'bytes 3-4/5'],
  ['content-encoding', 'gzip'],
  ['content-encoding', 'identity, br'],
  ['transfer-encoding', 'gzip, chunked'],
  ['content-type', 'multipart/form-data; boundary=x'],
  ['grp-attributes', '%zz'],
])('a put with %s: %s replaces nothing', async (name, value) => {
  const { app, state } = withFile();
  const headers = { 'content-type': 'application/octet-stream', 'grp-objects': 'true', [name]: value };
  const response = await app.inject({ method: 'PUT', url, headers, payload: 'bytes' });
  expect([response.statusCode, response.json()]).toMatchObject([400, { error: { code: 'DFS_REQUEST_INVALID' } }]);
  expect(state.puts).toEqual([]);
});

test('a put may say that its content is not encoded', async () => {
  const { app } = withFile();
  const headers = { 'content-encoding': 'identity' };
  expect((await app.inject({ method: 'PUT', url, headers, payload: 'bytes' })).statusCode).toBe(201);
});
