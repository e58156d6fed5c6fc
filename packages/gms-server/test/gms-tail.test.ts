import { hostConfig } from '@grp/host';
import { EventHub } from '@grp/host/api';
import { createServer } from '@grp/http-server/internal';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, onTestFinished, test } from 'vitest';
import { gmsRoutes } from '../src/role.ts';
import { messageBody, tailLines } from '../src/routes.ts';

function message(sequence: number, payload: string | Uint8Array) {
  const bytes = typeof payload === 'string' ? new TextEncoder().encode(payload) : payload;
  return messageBody({ sequence, view: 2, sender: 'ann#1', payload: bytes } as never, {
    colour: '#000000',
    founding: undefined,
  });
}

function open(given: Parameters<typeof hostConfig.resolve>[0] = {}) {
  const config = hostConfig.resolve(given);
  const clock = new ManualClock();
  const tail = new EventHub(clock, config, tailLines);
  const server = createServer({ config, clock, logger: recordingLogger() });
  gmsRoutes(server.app, {
    facts: {} as never,
    tail,
    tailClientsMax: config.eventClientsMax,
    sendQueueBytes: 4_194_304,
    multicastTimeoutMs: 1,
    crash: () => {},
  });
  onTestFinished(() => server.close(0));
  return { app: server.app, clock, tail };
}

test('the route sends one line of JSON for each delivery and each gap', async () => {
  const { app, clock, tail } = open();
  const injected = app.inject({ method: 'GET', url: '/v1/gms/tail' });
  await settle();
  tail.publish(message(7, 'to all'));
  await clock.advance(60_000); // what other streams say meanwhile is no JSON
  tail.publish(message(8, new Uint8Array([254])));
  tail.publish({ noun: 'gms', type: 'excluded', view: 3 });
  tail.close();
  const { statusCode, headers, payload } = await injected;
  expect([statusCode, headers['content-type']]).toEqual([200, 'application/x-ndjson; charset=utf-8']);
  expect(payload.split('\n').map((line) => (line === '' ? '' : (JSON.parse(line) as unknown)))).toEqual([
    { schema: 'grp.gms.tail/1', sequence: 7, view: 2, sender: 'ann#1', payload: 'to all' },
    { schema: 'grp.gms.tail/1', sequence: 8, view: 2, sender: 'ann#1', payloadBase64: '/g==' },
    { schema: 'grp.gms.tail/1', type: 'dropped', count: null, reason: 'excluded' },
    '',
  ]);
});

test('a slow reader gets the number of messages that it has missed', () => {
  const { tail } = open({ eventBufferMax: 1 });
  const lines: string[] = [];
  let room = 1;
  const write = (text: string): boolean => lines.push(text) > 0 && --room > 0;
  const reader = tail.subscribe({ write, end() {}, destroy() {} }, undefined);
  for (const sequence of [1, 2, 3, 4]) tail.publish(message(sequence, 'x'));
  room = 9;
  reader?.drained();
  expect(lines.map((line) => JSON.parse(line) as object)).toMatchObject([
    { sequence: 1 },
    { schema: 'grp.gms.tail/1', type: 'dropped', count: 2 },
    { sequence: 4 },
  ]);
});

test('the route refuses too many readers, an unknown parameter and POST', async () => {
  const { app, tail } = open({ eventClientsMax: 1 });
  tail.subscribe({ write: () => true, end() {}, destroy() {} }, undefined);
  expect((await app.inject({ method: 'GET', url: '/v1/gms/tail' })).statusCode).toBe(429);
  expect((await app.inject({ method: 'GET', url: '/v1/gms/tail?from=1' })).statusCode).toBe(400);
  expect((await app.inject({ method: 'POST', url: '/v1/gms/tail', payload: {} })).statusCode).toBe(405);
});
