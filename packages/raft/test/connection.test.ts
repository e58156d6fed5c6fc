// The phases of a client's connection, on a stream that the test drives by hand.
import type { Address, ByteStream, StreamHandlers } from '@grp/core';
import { expect, test, vi } from 'vitest';
import { ClientConnection, type Asked } from '../src/client/connection.ts';
import { FrameSender, writeServers } from '../src/network/frames.ts';

const flush = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));

/** Returns a connection that is dialing, and has one query. */
function dialWithQuery() {
  const stream = { write: () => true, end: vi.fn<() => void>(), abort: vi.fn<() => void>() };
  let handlers: StreamHandlers = {};
  const reports: unknown[] = [];
  const connection = new ClientConnection(
    (_, given) => {
      handlers = given;
      return stream as unknown as ByteStream;
    },
    'server' as Address,
    { group: 'kv', checksStore: false },
    {
      settle: (_, response) => reports.push(response),
      gone: (_, wasOpen) => reports.push({ wasOpen }),
      learn() {},
      named() {},
      opened() {},
      oldKey() {},
    },
  );
  const payload = { type: 'query', query: new Uint8Array(1) } as Asked['payload'];
  const query: Asked = { payload, deadline: 0, isUncertain: false, generation: undefined, done() {}, fail() {} };
  connection.ask(query);

  const advanceTo = async (phase: string): Promise<void> => {
    if (phase !== 'dialing') handlers.onOpen?.();
    const server = new FrameSender((bytes) => {
      handlers.onData?.(bytes);
      return true;
    });
    if (phase === 'ready') server.frame((writer) => writeServers(writer, []));
    await flush();
  };
  return { connection, query, stream, handlers, reports, advanceTo };
}

const phases = [
  { phase: 'dialing', wasOpen: false, outcome: 'not-sent' },
  { phase: 'greeting', wasOpen: true, outcome: 'not-sent' },
  { phase: 'ready', wasOpen: true, outcome: { type: 'unknown' } },
];

test.each(phases)('a break in the phase $phase is reported once', async ({ phase, wasOpen, outcome }) => {
  const { handlers, reports, advanceTo } = dialWithQuery();
  await advanceTo(phase);
  if (wasOpen) handlers.onEnd?.();
  handlers.onClose?.('aborted');
  expect(reports).toEqual([{ wasOpen }, outcome]);
});

test.each(phases)('closing in the phase $phase is not reported as a break', async ({ phase, wasOpen, outcome }) => {
  const { connection, stream, handlers, reports, advanceTo } = dialWithQuery();
  await advanceTo(phase);
  connection.close();
  handlers.onClose?.('aborted');
  expect(reports).toEqual([outcome]);
  expect([stream.end.mock.calls.length, stream.abort.mock.calls.length]).toEqual(wasOpen ? [1, 0] : [0, 1]);
});

test.each(phases)('a query shared in the phase $phase can be resumed only if it was sent', async ({ phase }) => {
  const { connection, query, advanceTo } = dialWithQuery();
  await advanceTo(phase);
  expect(connection.shareQueries()).toEqual([query]);
  expect(connection.resume(query)).toBe(phase === 'ready');
});

test('a closed connection stays closed if its stream opens before the abort takes effect', () => {
  const { connection, handlers, reports } = dialWithQuery();
  connection.close();
  handlers.onOpen?.();
  handlers.onClose?.('aborted');
  expect(reports).toEqual(['not-sent']);
});
