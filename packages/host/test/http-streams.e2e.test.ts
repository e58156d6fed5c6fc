import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { hostConfig } from '../src/config.ts';
import { HttpStreams, serverSentEvents } from '../src/http/streams.ts';

const soon = { timeout: 20_000 };

/** Sends requests on one connection, which reads nothing until the test does. */
async function asked(count = 1) {
  const responses: ServerResponse[] = [];
  const server = createServer((_, response) => responses.push(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {});
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  client.write('GET / HTTP/1.1\r\nhost: localhost\r\n\r\n'.repeat(count));
  await expect.poll(() => responses.length, soon).toBe(count);
  const clock = new ManualClock();
  return { client, clock, responses, raw: responses[0] as ServerResponse, streams: new HttpStreams(clock) };
}

test('a client that has left before its stream opens takes no place and no timer', async () => {
  const { client, clock, raw, streams } = await asked();
  client.destroy();
  await once(raw, 'close');
  const { signal } = streams.open({ raw }, serverSentEvents);
  expect([signal.aborted, streams.capacity().used, clock.pendingCount]).toEqual([true, 0, 0]);
});

test('pipelined streams end with their connection', async () => {
  const { client, responses, streams } = await asked(3);
  for (const raw of responses) streams.open({ raw }, serverSentEvents).begin();
  client.destroy();
  await expect.poll(() => streams.capacity().used, soon).toBe(0);
});

test('a quiet stream has the header for nginx, and gets heartbeats', async () => {
  const { client, clock, raw, streams } = await asked();
  let text = '';
  client.on('data', (chunk) => (text += String(chunk)));
  streams.open({ raw }, serverSentEvents).begin();
  await clock.advance(30_000);
  await expect.poll(() => text, soon).toMatch(/x-accel-buffering: no.*: ping/s);
});

test('a client that does not read gets no further text, and is disconnected', async () => {
  const { clock, raw, streams } = await asked();
  let count = 0;
  async function* texts() {
    while (++count < 5) yield 'x'.repeat(32_000_000);
  }
  const sent = streams.open({ raw }, serverSentEvents).send(texts());
  await clock.advance(75_000);
  await sent;
  expect([count, streams.capacity().used]).toEqual([1, 0]);
});

test('a low streamsMax holds, whatever connectionsMax is', () => {
  expect(new HttpStreams(new ManualClock(), hostConfig.resolve({ streamsMax: 3, connectionsMax: 9_000 })).max).toBe(3);
});
