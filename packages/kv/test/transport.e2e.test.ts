import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { httpTransport, jsonFrom } from '../src/http/transport.ts';

// A server that stops ends its streams, and the program closes a watch in the same moment.
test.each([0, 1, 2])('an abort after %i lines of a complete response does not crash the program', async (count) => {
  const server = createServer((_, response) => response.end('first\nlast\n'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const uncaught: Error[] = [];
  process.setUncaughtExceptionCaptureCallback((error) => void uncaught.push(error));
  onTestFinished(() => {
    process.setUncaughtExceptionCaptureCallback(null);
    server.close().closeAllConnections();
  });

  const stop = new AbortController();
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const lines = (await httpTransport().get(address, '/', { signal: stop.signal }))[Symbol.asyncIterator]();
  for (let line = 0; line < count; line++) await lines.next();
  stop.abort();
  await sleep(100);
  expect(uncaught).toEqual([]);
});

test('a long request reports its connection, and the progress that the server sees for its attempt', async () => {
  let attempt: unknown;
  let respond = (): void => {};
  const server = createServer((request, response) => {
    const id = request.headers['grp-attempt'];
    if (request.url === '/v1/kv/status') response.end(JSON.stringify({ advances: id === attempt }));
    else {
      attempt = id ?? 'none';
      const { authorization, 'grp-position': position } = request.resume().headers;
      respond = () => void response.end(`${authorization} ${String(position)}\n`);
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());

  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  let connections = 0;
  const options = {
    signal: AbortSignal.timeout(10_000),
    position: 7,
    onConnect: () => void connections++,
    onProgress: () => respond(),
  };
  const lines = await httpTransport({ token: 'secret\n' }).post(address, '/', { value: 'x'.repeat(20_000) }, options);
  let text = '';
  for await (const line of lines) text += line;
  expect([text, connections]).toEqual(['Bearer secret 7\n', 1]);
});

test('a request whose token is rejected is sent again only if the token file has a new one', async () => {
  const tokens: unknown[] = [];
  const server = createServer((request, response) => {
    tokens.push(request.headers.authorization);
    if (request.headers.authorization === 'Bearer new') request.pipe(response);
    else response.writeHead(401).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const folder = mkdtempSync(join(tmpdir(), 'grp-token-'));
  onTestFinished(() => {
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });

  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const tokenFile = join(folder, 'token');
  writeFileSync(tokenFile, 'old\n');
  const transport = httpTransport({ tokenFile });
  const post = () => transport.post(address, '/', { key: 'a' }, { signal: AbortSignal.timeout(10_000) }).then(jsonFrom);
  await expect(post()).rejects.toMatchObject({ kind: 'denied' });
  writeFileSync(tokenFile, 'new\n');
  expect(await post()).toEqual({ key: 'a' });
  expect(tokens).toEqual(['Bearer old', 'Bearer old', 'Bearer new']);
});
