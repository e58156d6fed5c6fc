import { mkdir, rm, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { systemClock, type Address } from '@grp/core';
import { hostConfig } from '@grp/host';
import { PageFiles, pagePolicy, pageRoutes } from '@grp/http-server/api';
import { member } from '@grp/testkit/fake-swim';
import { settle } from '@grp/testkit/manual-clock';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { testApi, type TestApiOptions } from '@grp/testkit/test-api';
import { expect, test } from 'vitest';
import { ClusterEvents } from '../src/cluster/cluster-events.ts';
import { askedMax, ClusterView, type ClusterParts } from '../src/cluster/cluster.ts';
import type { PeerResponse } from '../src/cluster/peer-channel.ts';
import { peerOfMember, peerOfRole, peerOfServer, provePeer, urlOf } from '../src/cluster/peers.ts';
import { clusterEventRoutes, clusterRoutes, localDocuments } from '../src/routes.ts';

const token = 'a-token-of-decent-length';
const address = '127.0.0.1:7950' as Address;

async function builtPage(): Promise<string> {
  const folder = await temporaryFolder();
  await mkdir(join(folder, 'assets'));
  await writeFile(join(folder, 'index.html'), '<!doctype html><script type="module" src="/assets/app-1.js"></script>');
  await writeFile(join(folder, 'assets', 'app-1.js'), 'console.log(1)');
  await writeFile(join(folder, 'assets', 'secret.key'), 'not served: no type that a page has');
  return folder;
}

/** The API with a page and a cluster of what `parts` says. */
async function consoleApi(options: TestApiOptions = {}, parts: Partial<ClusterParts> = {}) {
  const folder = await builtPage();
  const api = testApi(options);
  const view = new ClusterView({
    clock: api.clock,
    channel: { ask: async () => ({ reach: 'ok', document: { documents: { some: 'thing' } } }) },
    peers: () => [],
    self: () => ({ name: 'ann', http: 'http://127.0.0.1:7953' }),
    local: (given) => localDocuments(api.server.app, { clock: systemClock(), token: given }),
    ...parts,
  });
  clusterRoutes(api.server.app, {
    readers: () => api.tokens.secretsWith('read'),
    mayChange: () => false,
    cluster: view,
    overview: undefined as never, // no request of these tests reaches it
    clock: systemClock(),
    token: () => options.token,
    name: () => 'ann',
    hub: api.hub,
    eventClientsMax: 64,
  });
  const events = new ClusterEvents({
    clock: api.clock,
    config: hostConfig.resolve({}),
    hub: api.hub,
    peers: () => [],
    self: () => ({ name: 'ann' }),
  });
  clusterEventRoutes(api.server.app, events, 64);
  pageRoutes(api.server.app, new PageFiles(folder));
  return { ...api, folder };
}

test('the page is served with a policy that lets it run its own scripts and ask its own node alone', async () => {
  const api = await consoleApi();
  const page = await api.get('/');
  expect([page.statusCode, page.headers['content-type']]).toEqual([200, 'text/html; charset=utf-8']);
  const policy = String(page.headers['content-security-policy']).split('; ');
  expect(policy).toEqual(
    expect.arrayContaining(["default-src 'none'", "script-src 'self'", "connect-src 'self'", "frame-ancestors 'none'"]),
  );
  expect(String(policy)).not.toMatch(/unsafe|https?:|\*/);
  expect(page.headers).toMatchObject({ 'x-content-type-options': 'nosniff', 'cache-control': 'no-store' });
  const script = await api.get('/assets/app-1.js');
  expect([script.body, script.headers['cache-control']]).toEqual([
    'console.log(1)',
    'private, max-age=31536000, immutable',
  ]);
});

test.each([
  '/assets/../index.html',
  '/assets/..%2f..%2fetc%2fpasswd',
  '/assets/%2e%2e/outside.js',
  '/assets/secret.key',
  '/assets/',
  '/index.html',
  '/assets/__proto__',
])('what is no file of the page, %s, is 404', async (url) => {
  const api = await consoleApi();
  const response = await api.get(url);
  expect([response.statusCode, response.json().error.code]).toEqual([404, 'NODE_ROUTE_UNKNOWN']);
});

test('the files of a page are sent compressed to a browser that accepts this', async () => {
  const api = await consoleApi();
  const script = 'console.log(1);'.repeat(100);
  await writeFile(join(api.folder, 'assets', 'app-2.js'), script);
  const response = await api.get('/assets/app-2.js', { 'accept-encoding': 'gzip, br' });
  expect([response.headers['content-encoding'], gunzipSync(response.rawPayload).toString()]).toEqual(['gzip', script]);
  expect((await api.get('/assets/app-2.js')).body).toBe(script);
});

test('before it is built the page is 404 and says so; built anew it is read again', async () => {
  const api = await consoleApi();
  const index = join(api.folder, 'index.html');
  await rm(index);
  const none = await api.get('/');
  expect([none.statusCode, none.json().error.code]).toEqual([404, 'NODE_CONSOLE_NONE']);
  for (const [version, time] of [
    ['one', 1_000],
    ['two', 2_000],
  ] as const) {
    await writeFile(index, version);
    await utimes(index, time, time);
    expect((await api.get('/')).body).toBe(version);
  }
});

test('cross-origin requests for the page and its data are refused', async () => {
  const api = await consoleApi();
  for (const url of [
    '/',
    '/assets/app-1.js',
    '/v1/cluster/nodes',
    '/v1/cluster/self',
    '/v1/cluster/events',
    '/v1/events',
  ]) {
    for (const headers of [{ origin: 'https://evil.example' }, { 'sec-fetch-site': 'cross-site' }]) {
      const response = await api.get(url, headers);
      expect([url, response.statusCode, response.json().error.code]).toEqual([url, 403, 'NODE_ORIGIN_REFUSED']);
      expect(response.headers['access-control-allow-origin']).toBeUndefined();
    }
  }
});

test('the page may ask other nodes whether they respond; a member whose address is no origin changes nothing', () => {
  const good = ['http://10.0.0.2:7953', 'https://n2.example:443', 'http://[::1]:7953'];
  const bad = ['http://x;script-src:1', 'http://x,y:1', 'http://*:80', 'javascript:alert(1)', 'http://ä:1'];
  expect(pagePolicy([...good, ...bad]).split('; ')).toContain(`connect-src 'self' ${good.join(' ')}`);
});

test('the page of another node may ask whether this one is there, and reads no response', async () => {
  const api = await consoleApi();
  const headers = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' };
  const response = await api.get('/livez', headers);
  expect([response.statusCode, response.headers['access-control-allow-origin']]).toEqual([200, undefined]);
});

test('a link to the page may be followed, and be neither framed nor fetched', async () => {
  const api = await consoleApi();
  const site = { 'sec-fetch-site': 'cross-site' };
  const link = { ...site, 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' };
  expect((await api.get('/', link)).statusCode).toBe(200);
  expect((await api.get('/v1/cluster/nodes', link)).statusCode).toBe(403);
  expect((await api.get('/', { ...link, 'sec-fetch-dest': 'iframe' })).statusCode).toBe(403);
  expect((await api.get('/', { ...site, 'sec-fetch-mode': 'no-cors', 'sec-fetch-dest': 'empty' })).statusCode).toBe(
    403,
  );
});

test('DNS rebinding: the page and its data respond to names of this machine alone', async () => {
  const api = await consoleApi();
  for (const url of ['/', '/assets/app-1.js', '/v1/cluster/nodes', '/v1/cluster/self', '/v1/cluster/events']) {
    const response = await api.get(url, { host: 'evil.example:7953' });
    expect([url, response.statusCode, response.json().error.code]).toEqual([url, 403, 'NODE_HOST_REFUSED']);
  }
});

test('missing token: the page opens, since it holds no data, and all data is refused', async () => {
  const api = await consoleApi({ token });
  expect((await api.get('/')).statusCode).toBe(200);
  expect((await api.get('/assets/app-1.js')).statusCode).toBe(200);
  for (const url of ['/v1/cluster/nodes', '/v1/cluster/self', '/v1/cluster/events', '/v1/events', '/v1/swim/members']) {
    expect([url, (await api.get(url)).statusCode]).toEqual([url, 401]);
  }
  const response = await api.get('/v1/cluster/self?members=true', { authorization: `Bearer ${token}` });
  expect(response.json()).toMatchObject({ documents: { 'swim.members': { self: 'ann#1000' } } });
});

test('the events of all nodes come as one stream, with the name of their node', async () => {
  const api = await consoleApi();
  const response = await api.ask({ method: 'GET', url: '/v1/cluster/events', payloadAsStream: true });
  expect([response.statusCode, response.headers['content-type']]).toEqual([200, 'text/event-stream; charset=utf-8']);
  let text = '';
  response.stream().on('data', (piece: Buffer) => (text += piece.toString('utf8')));
  api.hub.publish({ noun: 'gms', type: 'view' });
  await expect.poll(() => text).toContain('"noun":"cluster","type":"event","node":"ann","isSelf":true');
  response.stream().destroy();
});

test('without a token a page is read-only: what a browser sends changes nothing', async () => {
  const api = await consoleApi();
  for (const headers of [{ origin: 'http://127.0.0.1:7953' }, { 'sec-fetch-site': 'same-origin' }]) {
    const response = await api.ask({ method: 'POST', url: '/v1/node/stop', headers, payload: {} });
    expect([response.statusCode, response.json().error.code]).toEqual([403, 'NODE_PAGE_READ_ONLY']);
  }
  expect(api.state.stops).toEqual([]);
  expect((await api.post('/v1/node/stop', {})).statusCode).toBe(202); // a program may, as before
});

test('on a node without a token, a page may post to a route that only reads', async () => {
  const api = await consoleApi();
  api.server.app.post('/v1/some/range', { config: { summary: 'Read', right: 'read' } }, async () => ({}));
  const headers = { 'sec-fetch-site': 'same-origin' };
  expect((await api.ask({ method: 'POST', url: '/v1/some/range', headers, payload: {} })).statusCode).toBe(200);
});

test('names and messages with markup leave as JSON that no browser takes for a page', async () => {
  const api = await consoleApi();
  api.swim.others = [member('<script>alert(1)</script>')];
  const response = await api.get('/v1/cluster/self?members=true');
  expect(response.headers['content-type']).toMatch(/^application\/json/);
  expect(response.headers['x-content-type-options']).toBe('nosniff');
  expect(response.json().documents['swim.members'].members[1].name).toBe('<script>alert(1)</script>');
});

test('a document that takes too long is left out, and all others are there', async () => {
  const api = await consoleApi();
  api.server.app.get('/v1/dfs/files', () => new Promise(() => {}));
  const documents = localDocuments(api.server.app, { clock: api.clock, token: undefined });
  await api.clock.advance(0);
  for (let turn = 0; turn < 50; turn++) await settle();
  await api.clock.advance(500);
  expect(Object.keys(await documents)).toEqual(expect.arrayContaining(['node.status', 'swim.members']));
  expect(Object.keys(await documents)).not.toContain('dfs.files');
});

test('each node is asked once for all that it reports; what cannot be reached is reported with the reason', async () => {
  const asked: [string, string][] = [];
  const responses: Readonly<Record<string, PeerResponse>> = {
    bob: { reach: 'ok', document: { documents: { 'gms.view': 1 } } },
    cid: { reach: 'refused', reason: 'its process has ended' },
  };
  const place = { host: '127.0.0.1', address };
  const api = await consoleApi(
    {},
    {
      peers: () => [
        { ...place, name: 'bob', port: 10 },
        { ...place, name: 'cid', port: 20 },
      ],
      channel: {
        async ask({ name }, path) {
          asked.push([path, name]);
          return responses[name] as PeerResponse;
        },
      },
    },
  );
  const [first, second] = await Promise.all([api.get('/v1/cluster/nodes'), api.get('/v1/cluster/nodes')]);
  expect(first.json()).toEqual(second.json());
  expect(first.json().nodes.map(({ name, reach }: Record<string, unknown>) => [name, reach])).toEqual([
    ['ann', 'ok'],
    ['bob', 'ok'],
    ['cid', 'refused'],
  ]);
  expect(asked).toEqual([
    ['/v1/cluster/self?members=true', 'bob'],
    ['/v1/cluster/self?members=true', 'cid'],
  ]);
});

test('so many nodes are asked and no more; the rest are named', async () => {
  const api = await consoleApi(
    {},
    {
      peers: () =>
        Array.from({ length: 200 }, (_, index) => ({ name: `p${index}`, host: '127.0.0.1', port: index + 1, address })),
    },
  );
  const { nodes } = (await api.get('/v1/cluster/nodes')).json<{ nodes: { reach: string }[] }>();
  expect(nodes.length).toBe(201);
  expect(nodes.filter(({ reach }) => reach === 'skipped').length).toBe(200 - askedMax);
});

test('HTTP is seven above the base port, unless a member announces another one', () => {
  const places = [{}, { ports: 'gms:1,http:9000' }, { ports: 'http:0' }, { ports: 'http:x' }].map(
    (tags) => peerOfMember(member('bob', { tags })).port,
  );
  expect(places).toEqual([7_953, 9_000, 7_953, 7_953]);
  const server = { node: 'bob', peer: '127.0.0.1:7950', http: null };
  expect(peerOfServer(server)).toEqual({ name: 'bob', host: '127.0.0.1', port: 7_953, address });
  expect(peerOfServer({ ...server, http: '127.0.0.1:9000' })?.port).toBe(9_000);
  expect(peerOfServer({ ...server, peer: 'nonsense' })).toBeUndefined();
  const place = peerOfRole({ name: 'bob', address: '127.0.0.1:7947' as Address }, 1);
  expect(place).toEqual({ name: 'bob', host: '127.0.0.1', port: 7_953, address: '127.0.0.1:7947' });
  expect(urlOf({ name: 'bob', host: '::1', port: 80 }, 'https')).toBe('https://[::1]:80');
});

test('the recordings of all nodes are asked for by time, and only nodes that record have one', async () => {
  const text = '{"schema":"grp.node.recording/1"}\n';
  const asked: string[] = [];
  const api = await consoleApi(
    {},
    {
      peers: () => ['bob', 'eve'].map((name) => ({ name, host: '127.0.0.1', port: 7_953, address })),
      channel: {
        ask: async (_peer, path) => {
          asked.push(path);
          const isFirst = asked.length === 1;
          return isFirst
            ? { reach: 'ok', document: { documents: { recording: text } } }
            : { reach: 'failed', reason: '404' };
        },
      },
    },
  );
  const response = await api.get('/v1/cluster/recordings?from=1700000000000&to=1700000009000');
  expect(response.json()).toEqual({ schema: 'grp.cluster.recordings/1', recordings: [{ name: 'bob', text }] });
  expect(asked[0]).toBe('/v1/cluster/self/recording?from=1700000000000&to=1700000009000');
  expect((await api.get('/v1/cluster/recordings?from=x')).statusCode).toBe(400);
  expect((await api.get('/v1/cluster/self/recording')).statusCode).toBe(404);
});

test.each([
  ['self', 200],
  ['nodes', 200],
  ['recordings', 200],
  ['overview', 401],
  ['history', 401],
])('with the proof of another node instead of a token, /v1/cluster/%s responds with %i', async (name, status) => {
  const api = await consoleApi({ token });
  const path = `/v1/cluster/${name}`;
  const authorization = provePeer(token, { method: 'GET', path, node: 'ann' }, Date.now());
  expect((await api.get(path, { authorization })).statusCode).toBe(status);
});

test('the documents of the nodes are compressed for whoever accepts it', async () => {
  const api = await consoleApi({}, { peers: () => [{ name: 'bob', host: '127.0.0.1', port: 7_953, address }] });
  const response = await api.get('/v1/cluster/nodes', { 'accept-encoding': 'gzip, br' });
  expect(response.headers['content-encoding']).toBe('gzip');
  const { nodes } = JSON.parse(gunzipSync(response.rawPayload).toString('utf8')) as { nodes: { documents: object }[] };
  expect(nodes[1]?.documents).toEqual({ some: 'thing' });
});
