import { settle } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { fileApi } from './support/file-api.ts';

const file = '/v1/dfs/files/a';

test.each([
  ['put', { method: 'PUT', url: file, payload: 'bytes' }],
  ['rm', { method: 'DELETE', url: file }],
  ['get', { method: 'GET', url: file }],
  ['stat', { method: 'GET', url: '/v1/dfs/stat?name=a' }],
  ['versions', { method: 'GET', url: '/v1/dfs/versions?name=a' }],
  ['ls', { method: 'GET', url: '/v1/dfs/ls' }],
  ['repair --status', { method: 'GET', url: '/v1/dfs/repair' }],
] as const)('%s: whoever says how long it waits hears in time why nothing comes', async (_what, request) => {
  const { app, clock, state } = fileApi();
  const headers = { 'grp-timeout-ms': '2000', 'content-type': 'application/octet-stream' };
  for (const [leader, status, code] of [
    [undefined, 503, 'DFS_META_NO_QUORUM'],
    ['n1', 504, 'DFS_META_UNREACHABLE'],
  ] as const) {
    state.leader = leader;
    const injected = app.inject({ ...request, headers });
    const hasResponded = injected.then(() => true);
    await settle();
    await clock.advance(1_790);
    expect(await Promise.race([hasResponded, settle().then(() => false)])).toBe(false);
    await clock.advance(10);
    const response = await injected;
    expect({ status: response.statusCode, body: response.json<object>() }).toMatchObject({
      status,
      body: { error: { code } },
    });
  }
});

test('a timeout that is no positive whole number is refused', async () => {
  const { app } = fileApi();
  for (const text of ['0', '-1', '1.5', 'soon', '9999999999', '']) {
    const response = await app.inject({ method: 'GET', url: '/v1/dfs/ls', headers: { 'grp-timeout-ms': text } });
    expect([text, response.statusCode]).toEqual([text, 400]);
  }
});
