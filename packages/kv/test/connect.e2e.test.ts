// What `connectKv` says about its options and its waits.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { expect, onTestFinished, test } from 'vitest';
import { connectKv, withDefaultPort } from '../src/http/connect.ts';

/** A server without leases, and the tokens that it has received. */
async function listen(): Promise<{ readonly address: string; readonly tokens: Set<unknown> }> {
  const tokens = new Set<unknown>();
  const server = createServer(({ headers }, response) => {
    tokens.add(headers.authorization);
    response.end('{"leases":[]}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, tokens };
}

test.each(['secret\n', 'secret\r\n'])('the token %j is sent without its line break', async (token) => {
  const { address, tokens } = await listen();
  await using kv = connectKv({ servers: [address], token });
  await kv.leases();
  expect([...tokens]).toEqual(['Bearer secret']);
});

test('a token with several lines is named as the cause, and is not shown', async () => {
  const { address } = await listen();
  await using kv = connectKv({ servers: [address], token: 'secret\nanother' });
  const message = expect.not.stringContaining('secret');
  await expect(kv.leases()).rejects.toMatchObject({ code: 'KV_OPTION_INVALID', context: { option: 'token' }, message });
});

test('a URL may end with a slash', async () => {
  const { address } = await listen();
  await using kv = connectKv({ servers: [`http://${address}/`] });
  expect(await kv.leases()).toEqual([]);
});

test('requests without progress give one warning, which names the server and its problem', async () => {
  const [clock, logger] = [new ManualClock(), recordingLogger()];
  const reset = (): Promise<never> => Promise.reject(new Error('reset'));
  const kv = connectKv({ servers: ['a:1'], transport: { post: reset, get: reset }, clock, logger });
  const calls = Promise.allSettled([kv.get('one'), kv.get('two')]);
  await clock.advance(11_000);
  await calls;

  const message = expect.stringContaining('a:1 cannot be reached (reset)');
  expect(logger.lines.filter(({ level }) => level === 'warn')).toMatchObject([{ code: 'NO_PROGRESS', message }]);
  await kv.close();
  expect(clock.pendingCount).toBe(0);
});

test('a host without a port is asked as it is, and then at the default port', () => {
  expect(withDefaultPort(['b'])).toEqual({ servers: ['b', 'b:7953'], first: 'b', store: { given: [['b', 'b:7953']] } });
  expect(withDefaultPort(['a:1', '[::1]:2'])).toEqual({ servers: ['a:1', '[::1]:2'] });
});

test('clients with hosts without a port begin at different ones of the given addresses', () => {
  const given = ['a:1', 'b', 'c'];
  expect(new Set(Array.from({ length: 200 }, () => withDefaultPort(given).first))).toEqual(new Set(given));
});
