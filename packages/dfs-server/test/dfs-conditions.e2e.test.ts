import { expect, test } from 'vitest';
import { openStore } from './support/file-store.ts';

interface HttpResult {
  readonly status: number;
  readonly text: string;
  readonly headers: Headers;
}

/** The HTTP API of a store with three servers. */
async function openFiles() {
  const { url } = await openStore();
  const ask = async (method: string, name: string, headers: object = {}, body?: string): Promise<HttpResult> => {
    const init = { method, headers: headers as Record<string, string>, ...(body !== undefined && { body }) };
    const response = await fetch(`${url}/v1/dfs/files/${name}`, init);
    return { status: response.status, text: await response.text(), headers: response.headers };
  };
  const put = async (name: string, text: string): Promise<string> =>
    (await ask('PUT', name, {}, text)).headers.get('etag') ?? '';
  return { ask, put };
}

test('a download that is resumed after a change gets the whole new file', async () => {
  const { ask, put } = await openFiles();
  const old = await put('a', 'first version');
  expect(await ask('GET', 'a', { range: 'bytes=6-', 'if-range': old })).toMatchObject({ status: 206, text: 'version' });
  await put('a', 'the second one');
  const resumed = await ask('GET', 'a', { range: 'bytes=6-', 'if-range': old });
  expect(resumed).toMatchObject({ status: 200, text: 'the second one' });
  expect((await ask('GET', 'a', { range: 'bytes=6-', 'if-match': old })).status).toBe(412);
});

test('put and delete under a condition leave a file alone that has changed', async () => {
  const { ask, put } = await openFiles();
  const old = await put('a', 'one');
  const now = await put('a', 'two');
  const refused = await ask('PUT', 'a', { 'if-match': old }, 'three');
  expect([refused.status, JSON.parse(refused.text)]).toMatchObject([412, { error: { code: 'DFS_CONFLICT' } }]);
  expect((await ask('PUT', 'a', { 'if-none-match': '*' }, 'three')).status).toBe(412);
  expect((await ask('DELETE', 'a', { 'if-match': old })).status).toBe(412);
  expect((await ask('GET', 'a')).text).toBe('two');
  expect((await ask('PUT', 'a', { 'if-match': `"x", ${now}` }, 'three')).status).toBe(201);
  expect((await ask('DELETE', 'a', { 'if-match': '*' })).status).toBe(200);
  expect((await ask('DELETE', 'a', { 'if-match': now })).status).toBe(404);
  expect((await ask('PUT', 'a', { 'if-match': '*' }, 'four')).status).toBe(412);
  expect((await ask('PUT', 'a', { 'if-none-match': '*' }, 'four')).status).toBe(201);
});

test('of twenty writers who all saw the same version, one wins', async () => {
  const { ask, put } = await openFiles();
  const seen = await put('a', 'zero');
  const writers = Array.from({ length: 20 }, (_, index) => ask('PUT', 'a', { 'if-match': seen }, `writer ${index}`));
  const statuses = (await Promise.all(writers)).map(({ status }) => status);
  expect(statuses.toSorted((one, other) => one - other)).toEqual([201, ...Array.from({ length: 19 }, () => 412)]);
});

test('a put that is sent again under its name is told of its success, though its own change broke the condition', async () => {
  const { ask, put } = await openFiles();
  const seen = await put('a', 'one');
  const first = await ask('PUT', 'a?request-id=r1', { 'if-match': seen }, 'two');
  const again = await ask('PUT', 'a?request-id=r1', { 'if-match': seen }, 'two');
  expect([first.status, again.status, again.headers.get('grp-version')]).toEqual([
    201,
    201,
    first.headers.get('grp-version'),
  ]);
});

test('what has not changed is not sent again; its tag is', async () => {
  const { ask, put } = await openFiles();
  const tag = await put('a', 'one');
  for (const method of ['GET', 'HEAD']) {
    const same = await ask(method, 'a', { 'if-none-match': `W/${tag}` });
    expect([same.status, same.text, same.headers.get('etag')]).toEqual([304, '', tag]);
  }
  const { headers } = await ask('HEAD', 'a', { range: 'bytes=0-0' });
  expect([headers.get('content-length'), headers.get('accept-ranges')]).toEqual(['3', 'bytes']);
  expect((await ask('GET', 'a', { 'if-modified-since': headers.get('last-modified') ?? '' })).status).toBe(304);
});

test('ranges: another unit is ignored, one outside of the file is told how long the file is', async () => {
  const { ask, put } = await openFiles();
  await put('a', 'abc');
  await put('empty', '');
  expect(await ask('GET', 'a', { range: 'lines=1-1' })).toMatchObject({ status: 200, text: 'abc' });
  expect(await ask('GET', 'empty', { range: 'bytes=0-' })).toMatchObject({ status: 200, text: '' });
  const outside = await ask('GET', 'a', { range: 'bytes=3-' });
  expect([outside.status, outside.headers.get('content-range')]).toEqual([416, 'bytes */3']);
});
