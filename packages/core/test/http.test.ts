import http from 'node:http';
import { expect, onTestFinished, test, vi } from 'vitest';
import { bypassesProxy, httpModule } from '../src/edge/http.ts';

const own = ['localhost', 'A.localhost', '127.0.0.1', '127.8.0.1', '[::1]', '[::ffff:127.0.0.1]', '0.0.0.0', '[::]'];
const others = ['10.0.0.1', '127.example', 'localhost.example', '[::2]'];

test.each([...own, ...others])('a request to %s uses the global agent only if it leaves the machine', (host) => {
  const request = vi.spyOn(http, 'request').mockReturnValue(new http.OutgoingMessage() as never);
  onTestFinished(() => request.mockRestore());
  httpModule('http:').request(`http://${host}:1/`, {});
  const [[, { agent }]] = request.mock.calls as unknown as [[string, http.RequestOptions]];
  expect([bypassesProxy(host), agent instanceof http.Agent]).toEqual([own.includes(host), own.includes(host)]);
  expect(agent).not.toBe(http.globalAgent);
});
