import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { httpTransport } from '../src/http/transport.ts';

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
