import { GrpError, type ErrorKind } from '@grp/core';
import { exitCodes, httpStatuses } from '@grp/core/internal';
import { testApi } from '@grp/testkit/test-api';
import { expect, test } from 'vitest';

const token = 'a-token-of-decent-length';

test('an unknown route is 404 in our form, also below v1', async () => {
  const api = testApi();
  for (const url of ['/', '/nope', '/v1/swim/nope?x=1', '/v1/node/status/more']) {
    const response = await api.get(url);
    expect([response.statusCode, response.json().error.code]).toEqual([404, 'NODE_ROUTE_UNKNOWN']);
  }
});

test('what belongs to a role that this node lacks is 404, and says which', async () => {
  const api = testApi();
  for (const [url, role] of [
    ['/v1/gms/view', 'gms'],
    ['/v1/raft/status?group=chat', 'raft'],
    ['/v1/dfs/ls', 'dfs'],
    ['/v1/chat/history?room=general', 'chat'],
    ['/v1/tracker/groups', 'tracker'],
  ] as const) {
    const response = await api.get(url);
    expect([response.statusCode, response.json().error.code]).toEqual([404, 'NODE_ROLE_ABSENT']);
    expect(response.json().error.hint).toContain(`--role ${role}`);
  }
});

test('a seed that is no address is refused before anybody is asked', async () => {
  const response = await testApi().post('/v1/swim/join', { seeds: ['127.0.0.1:7946', 'bad host:port'] });
  expect([response.statusCode, response.json().error.code]).toEqual([400, 'NODE_SEED_INVALID']);
});

test('a known path with the wrong method is 405 and says what it takes', async () => {
  const api = testApi();
  const response = await api.ask({ method: 'DELETE', url: '/v1/swim/tags?x' });
  expect([response.statusCode, response.json().error]).toEqual([
    405,
    {
      code: 'NODE_METHOD_WRONG',
      message: '/v1/swim/tags takes GET and POST, not DELETE.',
      hint: expect.stringContaining('POST'),
    },
  ]);
  expect((await api.get('/v1/node/stop')).json().error.message).toBe('/v1/node/stop takes POST, not GET.');
});

test.each(['127.0.0.1:7953', 'localhost', 'LOCALHOST:1', '[::1]:7953', '127.1.2.3:80'])(
  'Host %s is us',
  async (host) => {
    expect((await testApi().get('/livez', { host })).statusCode).toBe(200);
  },
);

test.each(['evil.example', 'evil.example:7953', 'localhost.evil.example', '10.0.0.1:7953', '127.0.0.1.evil.example'])(
  'Host %j on a loopback port is refused: DNS rebinding',
  async (host) => {
    const api = testApi();
    for (const url of ['/livez', '/v1/node/status', '/nope']) {
      const response = await api.get(url, { host });
      expect([response.statusCode, response.json().error.code]).toEqual([403, 'NODE_HOST_REFUSED']);
    }
  },
);

test('on a loopback port, only a valid token allows another Host, as a proxy passes it on', async () => {
  const fetchStatus = async (api: ReturnType<typeof testApi>, sent: string | undefined, url = '/v1/node/status') => {
    const headers = { host: 'grp.example', ...(sent !== undefined && { authorization: `Bearer ${sent}` }) };
    return (await api.get(url, headers)).statusCode;
  };
  const api = testApi({ token });

  expect(await fetchStatus(api, token)).toBe(200);
  expect(await fetchStatus(api, `${token}x`)).toBe(403);
  expect(await fetchStatus(api, undefined)).toBe(403);
  expect(await fetchStatus(api, undefined, '/readyz')).toBe(403);
  expect(await fetchStatus(testApi(), token)).toBe(403);
});

test('elsewhere any Host is fine: the token protects', async () => {
  const api = testApi({ host: '0.0.0.0', token });
  const response = await api.get('/v1/node/status', { host: 'node1.example', authorization: `Bearer ${token}` });
  expect(response.statusCode).toBe(200);
});

test.each([
  [{ origin: 'https://evil.example' }, 403],
  [{ origin: 'null' }, 403],
  [{ origin: 'http://127.0.0.1:9999' }, 403],
  [{ 'sec-fetch-site': 'cross-site' }, 403],
  [{ 'sec-fetch-site': 'same-site' }, 403],
  [{ 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' }, 403],
  [{ origin: 'http://127.0.0.1:7953', 'sec-fetch-site': 'same-origin' }, 200],
  [{ 'sec-fetch-site': 'none' }, 200],
])('a web page with %j gets %i', async (given, status) => {
  const api = testApi({ token });
  const headers = { ...given, authorization: `Bearer ${token}` };
  const response = await api.ask({ method: 'POST', url: '/v1/swim/reset', headers, payload: {} });
  expect(response.statusCode).toBe(status);
  expect(response.headers['access-control-allow-origin']).toBeUndefined();
});

test.each([undefined, 'Bearer wrong-token-of-length-24', 'Bearer', `Basic ${token}`, `Bearer ${token}x`, token])(
  'authorization %j does not open a node with a token',
  async (authorization) => {
    const api = testApi({ token });
    const headers = authorization === undefined ? {} : { authorization };
    for (const url of ['/v1/node/status', '/metrics', '/v1/events', '/nope']) {
      const response = await api.get(url, headers);
      expect([response.statusCode, response.json().error.code]).toEqual([401, 'NODE_TOKEN_REFUSED']);
      expect(response.headers['www-authenticate']).toMatch(/^Bearer/);
    }
  },
);

test('the token opens everything; the probes need none', async () => {
  const api = testApi({ token });
  expect((await api.get('/metrics', { authorization: `Bearer ${token}` })).statusCode).toBe(200);
  expect((await api.get('/v1/node/status', { authorization: `bearer ${token}` })).statusCode).toBe(200);
  expect((await api.get('/livez?from=kubelet')).statusCode).toBe(200);
  expect((await api.get('/readyz')).statusCode).toBe(200);
});

test('a body that is too long is 413', async () => {
  const api = testApi({ config: { bodyBytesMax: 1_024 } });
  const response = await api.post('/v1/swim/event', { name: 'x', payload: 'y'.repeat(2_000) });
  expect([response.statusCode, response.json().error]).toEqual([
    413,
    {
      code: 'NODE_BODY_TOO_LARGE',
      message: 'The body has more than 1024 bytes.',
      hint: expect.stringContaining('bodyBytesMax'),
    },
  ]);
  expect(api.swim.calls).toEqual([]);
});

test.each([
  ['application/json', '{"name":', 400, 'NODE_BODY_INVALID'],
  ['application/json', '', 400, 'NODE_BODY_INVALID'],
  ['application/json', 'null', 400, 'NODE_BODY_INVALID'],
  ['application/json', '[]', 400, 'NODE_BODY_INVALID'],
  ['application/json', '{"name":"x","__proto__":{"a":1}}', 400, 'NODE_BODY_INVALID'],
  ['text/plain', '{"name":"x"}', 415, 'NODE_MEDIA_TYPE'],
  ['application/x-www-form-urlencoded', 'name=x', 415, 'NODE_MEDIA_TYPE'],
  ['multipart/form-data; boundary=x', 'x', 415, 'NODE_MEDIA_TYPE'],
])('a body of %s, %j, is refused with %i', async (type, payload, status, code) => {
  const api = testApi();
  const headers = { 'content-type': type };
  const response = await api.ask({ method: 'POST', url: '/v1/swim/event', headers, payload });
  expect([response.statusCode, response.json().error.code]).toEqual([status, code]);
  expect(api.swim.calls).toEqual([]);
});

test('a post without a body changes nothing, so that no simple form of a web page can', async () => {
  const api = testApi();
  const response = await api.ask({ method: 'POST', url: '/v1/node/stop' });
  expect([response.statusCode, response.json().error.code]).toEqual([400, 'NODE_BODY_INVALID']);
  expect(api.state.stops).toEqual([]);
});

test('a URL that cannot be decoded is 400 in our form', async () => {
  const response = await testApi().get('/v1/%zz');
  expect([response.statusCode, response.json().error.code]).toEqual([400, 'NODE_REQUEST_INVALID']);
});

test('a failure of our own reports nothing to the client and everything to the log', async () => {
  const api = testApi();
  api.swim.health = () => {
    throw new TypeError('secret detail');
  };
  const response = await api.get('/v1/swim/health');
  expect([response.statusCode, response.json().error.code]).toEqual([500, 'NODE_INTERNAL']);
  expect(response.body).not.toContain('secret');
  const line = api.logger.lines.find(({ event }) => event === 'node.http-failed');
  expect(String(line?.['detail'])).toContain('secret detail');
});

test.each(Object.keys(exitCodes) as ErrorKind[])('an error of kind %s has the status of its kind', async (kind) => {
  const api = testApi();
  api.swim.health = () => {
    throw new GrpError({ code: 'SOME_CODE', kind, message: 'What.' });
  };
  const response = await api.get('/v1/swim/health');
  expect([response.statusCode, response.json()]).toEqual([
    httpStatuses[kind],
    { error: { code: 'SOME_CODE', message: 'What.', hint: expect.stringMatching(/^\S.*\.$/) } },
  ]);
});

test('405 names the allowed methods in its header', async () => {
  const response = await testApi().ask({ method: 'DELETE', url: '/v1/swim/health' });
  expect([response.statusCode, response.headers['allow']]).toEqual([405, 'GET, HEAD']);
});
