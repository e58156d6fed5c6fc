import Fastify from 'fastify';
import { expect, test } from 'vitest';
import { admitOnlyProxies } from '../src/proxies.ts';

test.each([
  ['127.0.0.1', '/', undefined],
  ['10.0.0.5', '/', undefined],
  ['::ffff:10.0.0.5', '/', undefined],
  ['10.0.0.6', '/livez', undefined],
  ['10.0.0.6', '/', 'NODE_WEB_NOT_PROXY'],
])('%s that asks for %s in the name of the proxy gets the error %s', async (remoteAddress, url, code) => {
  const app = Fastify({ trustProxy: true });
  admitOnlyProxies(app, ['10.0.0.5']);
  app.get(url, async () => ({}));
  const response = await app.inject({ url, remoteAddress, headers: { 'x-forwarded-for': '10.0.0.5' } });
  expect(response.json().code).toBe(code);
});
