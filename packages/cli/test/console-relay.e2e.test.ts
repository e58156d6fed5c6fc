import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http';
import { connect } from 'node:net';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { Access } from '../src/client/access.ts';
import { openRelay } from '../src/commands/console/relay.ts';

/** @param handle replaces the echo of the request's body */
async function node(name: string, handle: RequestListener = (request, response) => request.pipe(response)) {
  const seen: IncomingHttpHeaders[] = [];
  const server = createServer((request, response) => {
    seen.push(request.headers);
    handle(request, response.setHeader('x-node', name));
  });
  const [port] = await freePorts(1);
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  const stop = (): void => {
    server.closeAllConnections();
    server.close();
  };
  onTestFinished(stop);
  return { url: `http://127.0.0.1:${port}`, seen, stop };
}

async function relayed() {
  const [ann, bob] = [await node('ann'), await node('bob')];
  const moves: string[][] = [];
  const relay = await openRelay({
    urls: [ann.url, bob.url],
    access: new Access({}),
    onMoved: (...move) => void moves.push(move),
  });
  onTestFinished(() => relay.close());
  return { ann, bob, relay, moves };
}

test('the console continues through the next node, and says so once', async () => {
  const { ann, bob, relay, moves } = await relayed();
  const ask = async (): Promise<string | null> => (await fetch(`${relay.url}/v1/cluster/nodes`)).headers.get('x-node');
  expect(await ask()).toBe('ann');
  ann.stop();
  expect([await ask(), await ask()]).toEqual(['bob', 'bob']);
  expect(moves).toEqual([[ann.url, bob.url]]);
  bob.stop();
  expect((await fetch(relay.url)).status).toBe(502);
});

async function relayTo(...urls: readonly string[]) {
  const relay = await openRelay({ urls, access: new Access({}), onMoved: () => {} });
  onTestFinished(() => relay.close());
  return (path: string, method = 'GET'): Promise<Response> => fetch(relay.url + path, { method });
}

test('the relay continues at the nodes of the overview that respond and may get a token', async () => {
  const [bob, silent] = [await node('bob'), await node('silent')];
  // This address leads to the same server, but does not count as loopback.
  const exposed = silent.url.replace('127.0.0.1', '0.0.0.0');
  const nodes = [
    { reach: 'silent', http: silent.url },
    { reach: 'ok', http: exposed },
    { reach: 'ok', http: bob.url },
  ];
  const ann = await node('ann', (_request, response) => response.end(JSON.stringify({ nodes })));
  const ask = await relayTo(ann.url);
  expect(await (await ask('/v1/cluster/overview')).json()).toEqual({ nodes });
  ann.stop();
  expect((await ask('/v1/jobs')).headers.get('x-node')).toBe('bob');
  expect(silent.seen).toEqual([]);
});

test('the relay says so if it knows no other node', async () => {
  const ann = await node('ann');
  ann.stop();
  expect(await (await (await relayTo(ann.url))('/v1/jobs')).text()).toContain('knows no other node');
});

test('a change goes to the next node only if it cannot have arrived, but a read always does', async () => {
  const [dying, bob] = [await node('dying', (request) => request.socket.destroy()), await node('bob')];
  const post = async (path: string): Promise<Response> => (await relayTo(dying.url, bob.url))(path, 'POST');
  expect(await (await post('/v1/jobs/report/run')).text()).toContain('may or may not be stored');
  expect(bob.seen).toEqual([]);
  expect((await post('/v1/kv/range')).headers.get('x-node')).toBe('bob');
  dying.stop();
  expect((await post('/v1/jobs/report/run')).headers.get('x-node')).toBe('bob');
});

test('what the page sends reaches the node as if it had served the page', async () => {
  const { ann, relay } = await relayed();
  const headers = { authorization: 'Bearer secret', origin: relay.url };
  const response = await fetch(`${relay.url}/v1/node/faults`, { method: 'POST', body: 'a body', headers });
  expect(await response.text()).toBe('a body');
  expect(ann.seen[0]).toMatchObject({ authorization: 'Bearer secret', origin: ann.url, host: ann.url.slice(7) });
});

test('the page comes from here if the nodes do not have it, and all else from them', async () => {
  const ann = await node('ann');
  const page: RequestListener = (asked, reply) => void reply.end(`page ${asked.url}`);
  const relay = await openRelay({ urls: [ann.url], access: new Access({}), page, onMoved: () => {} });
  onTestFinished(() => relay.close());
  const ask = async (path: string): Promise<string> => {
    const response = await fetch(relay.url + path);
    return response.headers.get('x-node') ?? (await response.text());
  };
  expect(await ask('/')).toBe('page /');
  expect(await ask('/assets/a.js')).toBe('page /assets/a.js');
  expect([await ask('/v1/cluster/overview'), await ask('/livez')]).toEqual(['ann', 'ann']);
});

test('other pages do not get through, and no request leaves for another host', async () => {
  const { ann, relay } = await relayed();
  expect((await fetch(relay.url, { headers: { origin: 'http://evil.example' } })).status).toBe(403);
  expect((await fetch(relay.url.replace('127.0.0.1', 'localhost'))).status).toBe(403);
  expect((await fetch(`${relay.url}//127.0.0.9:1/`)).status).toBe(502);
  expect(ann.seen).toEqual([]);
});

test('the relay survives a request that the browser aborts in the middle of its body', async () => {
  const { ann, relay } = await relayed();
  const { host, port } = new URL(relay.url);
  const socket = connect(Number(port), '127.0.0.1');
  socket.write(`POST /v1/node/faults HTTP/1.1\r\nhost: ${host}\r\ncontent-length: 9\r\nexpect: 100-continue\r\n\r\nx`);
  await once(socket, 'data');
  socket.destroy();
  // Vitest fails the run if the aborted request causes an unhandled rejection.
  expect((await fetch(relay.url)).status).toBe(200);
  expect(ann.seen).toHaveLength(1);
});
