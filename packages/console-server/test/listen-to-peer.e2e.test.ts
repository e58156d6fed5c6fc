import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { isProvenPeer, peerListener, type Credentials } from '../src/cluster/peers.ts';

async function listened(response: RequestListener, credentials?: Credentials) {
  const server = createServer(response);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  const received: string[] = [];
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const cancel = peerListener({})(
    { url, credentials },
    {
      opened: () => received.push('opened'),
      event: (json) => received.push(json),
      closed: () => received.push('closed'),
    },
  );
  onTestFinished(cancel);
  return { received, cancel };
}

test('events come whole, whatever the pieces, and the end is reported once', async () => {
  const { received } = await listened(
    (request, response) => {
      expect([request.url, request.headers.authorization]).toEqual(['/v1/events', 'Bearer secret']);
      response.write(': open\nretry: 1000\n\ndata: {"a"');
      setImmediate(() => response.end(':1}\n\n: ping\n\ndata: {"b":2}\n\ndata: never whole'));
    },
    { token: 'secret', sendsToken: true, node: 'bob' },
  );
  await expect.poll(() => received).toEqual(['opened', '{"a":1}', '{"b":2}', 'closed']);
});

test('a refusal is no stream, and a line without an end is the end', async () => {
  const refused = await listened((_request, response) => response.writeHead(401).end());
  await expect.poll(() => refused.received).toEqual(['closed']);
  const endless = await listened((_request, response) => {
    for (let piece = 0; piece < 20; piece++) response.write('x'.repeat(20_000));
  });
  await expect.poll(() => endless.received).toEqual(['opened', 'closed']);
});

test('after a cancel nothing is reported any more', async () => {
  const { received, cancel } = await listened((_request, response) => response.write('data: 1\n\n'));
  await expect.poll(() => received).toEqual(['opened', '1']);
  cancel();
  const other = await listened((_request, response) => response.end());
  await expect.poll(() => other.received).toEqual(['opened', 'closed']);
  expect(received).toEqual(['opened', '1']);
});

test('a node on another host gets a proof, with the time of its own clock', async () => {
  const behindMs = 86_400_000;
  const request = { method: 'GET', path: '/v1/cluster/self/events', node: 'bob' };
  let refusals = 0;
  const respond: RequestListener = ({ url, headers: { authorization } }, response) => {
    const now = Date.now() - behindMs;
    expect(url).toBe(request.path);
    expect(authorization).not.toContain('secret');
    response.setHeader('date', new Date(now).toUTCString());
    if (isProvenPeer(authorization, 'secret', request, now)) response.end('data: 1\n');
    else response.writeHead(401).end(String(refusals++));
  };
  const { received } = await listened(respond, { token: 'secret', sendsToken: false, node: 'bob' });
  await expect.poll(() => received).toEqual(['opened', '1', 'closed']);
  expect(refusals).toBe(1);
});
