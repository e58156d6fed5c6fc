import type { MetaRequest } from '@grp/dfs';
import { checkQuery, parseSwitch, parseWhole } from '@grp/host/internal';
import { expect, test } from 'vitest';
import { filesPath, nameInUrl } from '../src/http/file-names.ts';
import { repairText } from '../src/http/repair-text.ts';
import { fileApi } from './support/file-api.ts';

test.each([
  ['a%2Fb%20c', 'a/b c'],
  ['%C3%A4?version=3', 'ä'],
  ['100%25', '100%'],
  ['a%zz', 'a%zz'],
])('the name in %s', (text, name) => {
  expect(nameInUrl(`${filesPath}${text}`)).toBe(name);
});

test.each(['', '%2Fa', '..%2Fa', 'a%00', '%FF', '%ED%A0%80', 'x'.repeat(1_025)])('no name: %s', (text) => {
  expect(() => nameInUrl(`${filesPath}${text}`)).toThrow(expect.objectContaining({ code: 'DFS_NAME_INVALID' }));
});

test('values of a query are checked, and so are its names: a mistyped condition is no condition', () => {
  expect(parseWhole({ keep: '7' }, 'keep', 1, 10)).toBe(7);
  expect(parseWhole({}, 'keep', 1, 10)).toBeUndefined();
  for (const keep of ['0', '11', '-1', '1.5', 'x', '']) {
    expect(() => parseWhole({ keep }, 'keep', 1, 10)).toThrow(
      expect.objectContaining({ code: 'NODE_REQUEST_INVALID' }),
    );
  }
  expect([parseSwitch({ on: 'true' }, 'on'), parseSwitch({ on: '' }, 'on'), parseSwitch({}, 'on')]).toEqual([
    true,
    true,
    false,
  ]);
  expect(() => parseSwitch({ on: 'maybe' }, 'on')).toThrow(expect.objectContaining({ code: 'NODE_REQUEST_INVALID' }));
  expect(() => checkQuery({ 'if-versoin': '1' }, ['if-version'])).toThrow(/if-versoin/);
});

test.each([
  ['/v1/dfs/ls?limit=5', {}],
  ['/v1/dfs/ls?prefix=', {}],
  ['/v1/dfs/files?local', { local: true }],
  ['/v1/dfs/ls?local=0&after=a', {}],
])('%s lists files', async (url, more) => {
  const { app, state } = fileApi();
  state.answer = { kind: 'listed', files: [], more: false };
  const response = await app.inject({ method: 'GET', url });
  expect([response.statusCode, response.json()]).toEqual([200, { schema: 'grp.dfs.ls/1', files: [], ...more }]);
});

test.each([
  ['/v1/dfs/ls?lokal', 'NODE_REQUEST_INVALID', 'lokal'],
  ['/v1/dfs/ls?limit=10001', 'NODE_REQUEST_INVALID', 'from 1 to 10000'],
  ['/v1/dfs/ls?prefix=a&prefix=b', 'NODE_REQUEST_INVALID', 'prefix'],
  ['/v1/dfs/versions', 'NODE_REQUEST_INVALID', 'name'],
  ['/v1/dfs/versions?name=../a', 'DFS_NAME_INVALID', ''],
  ['/v1/dfs/stat?name=a&verify=maybe', 'NODE_REQUEST_INVALID', 'verify'],
  ['/v1/dfs/stat?name=a&local', 'NODE_REQUEST_INVALID', 'local'],
  ['/v1/dfs/repair?pretty', 'NODE_REQUEST_INVALID', 'pretty'],
  ['/v1/dfs/repair?local=true', 'NODE_REQUEST_INVALID', 'local must be false'],
  ['/v1/dfs/inventory?x', 'NODE_REQUEST_INVALID', 'x'],
  ['/v1/dfs/files/a?versoin=1', 'NODE_REQUEST_INVALID', 'versoin'],
])('%s is refused, and the response says why', async (url, code, part) => {
  const { app } = fileApi();
  const response = await app.inject({ method: 'GET', url });
  expect([response.statusCode, response.json().error]).toEqual([
    400,
    expect.objectContaining({ code, message: expect.stringContaining(part) }),
  ]);
});

test('a node whose replica lags catches up before it numbers a page of versions', async () => {
  const { app, state, part } = fileApi();
  const older: object[] = [];
  const read = async (query: () => unknown): Promise<unknown> => {
    older.push({ blob: 'b2' }, {}, { blob: 'b1' });
    return query();
  };
  Object.assign(part.meta.state, { files: { history: () => older } });
  Object.assign(part.group, { server: { read } });
  state.answer = { kind: 'versions-listed', versions: [{ version: 9, at: 0, blob: 'b3' }] } as never;
  const response = await app.inject({ method: 'GET', url: '/v1/dfs/versions?name=a&limit=1' });
  expect(response.json()).toMatchObject({ versions: [{ version: 9, order: 3 }], next: 9 });
});

test('a check begins on this node, and the state of the repair can be read', async () => {
  const { app, state } = fileApi();
  const begun = await app.inject({ method: 'POST', url: '/v1/dfs/repair', body: {} });
  expect([begun.statusCode, begun.json()]).toEqual([200, { schema: 'grp.dfs.repair-begun/1', node: 'n1' }]);
  state.answer = { kind: 'repair-status-reply', status: { idle: true, servers: [] } } as never;
  for (const url of ['/v1/dfs/repair', '/v1/dfs/repair?local=false', '/v1/dfs/repair?local=0']) {
    const status = await app.inject({ method: 'GET', url });
    expect([status.statusCode, status.json()]).toMatchObject([200, { idle: true, servers: [] }]);
  }
});

test('a check needs no body, but refuses an unknown field', async () => {
  const post = (body?: object) =>
    fileApi().app.inject({ method: 'POST', url: '/v1/dfs/repair', ...(body && { body }) });
  expect([(await post()).statusCode, (await post({ evrywhere: true })).statusCode]).toEqual([200, 400]);
});

test('a check of all servers names those that it could not ask', async () => {
  const begun = await fileApi().app.inject({ method: 'POST', url: '/v1/dfs/repair', body: { everywhere: true } });
  expect(begun.json()).toMatchObject({
    checking: ['n1', 'n2'],
    notAsked: [
      { node: 'n3', problem: 'silent' },
      { node: 'n4', problem: 'silent' },
      { node: 'n5', problem: 'down' },
    ],
  });
  const state = { ...begun.json<object>(), idle: true, servers: [], copyBytesDone: 0 };
  expect(repairText(state as never, { table: () => '' } as never)).toMatch(
    /^Now reading their replicas: n1, n2\.\nNOT checked: n3, .*\nNOT checked: n4, .*\nNOT checked: n5, because it is down/,
  );
});

test('an idle repair says how many servers can hold replicas', () => {
  const state = { idle: true, copyBytesDone: 0, servers: [{ up: true }, { up: true }, { up: false }] };
  expect(repairText(state as never, { table: () => '' } as never)).toContain('as far as 2 running file servers can');
});

test.each([3, 1_000, 1_001])('stat counts all %i versions of a file', async (count) => {
  const { app, part } = fileApi();
  const manifest = { name: 'a', version: count, bytes: 1, sha256: '', at: 0, blob: 'b', replicas: 1, holders: [] };
  const request = async (asked: MetaRequest) =>
    asked.kind === 'versions'
      ? { kind: 'versions-listed', versions: Array.from({ length: Math.min(count, asked.limit) }, () => manifest) }
      : { kind: 'found', manifest };
  Object.assign(part.client, { request });
  Object.assign(part.group, { server: { read: async (query: () => unknown) => query() } });
  Object.assign(part.meta.state, { files: { countOf: () => count } });
  const response = await app.inject({ method: 'GET', url: '/v1/dfs/stat?name=a' });
  expect(response.json()).toMatchObject({ versions: count });
});
