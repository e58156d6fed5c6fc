import { createHost } from '@grp/host';
import { expect, test } from 'vitest';
import { webPage } from '../src/index.ts';

test('the page has no routes for operators, and says when it knows no chat server', async () => {
  await using host = await createHost({ roles: [webPage({ address: '127.0.0.1:0', page: 'none' })] });
  const url = `http://127.0.0.1:${host.status().ports['web']}`;
  expect((await fetch(`${url}/v1/node/status`)).status).toBe(404);
  const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
  const response = await fetch(`${url}/api/session`, {
    ...request,
    body: JSON.stringify({ name: 'ann', password: 'x' }),
  });
  expect(await response.json()).toMatchObject({ error: { code: 'NODE_WEB_NO_CHAT' } });
});

test('other hosts do not get a page without TLS', async () => {
  const roles = [webPage({ address: '0.0.0.0:0', page: 'none' })];
  await expect(createHost({ roles })).rejects.toMatchObject({ code: 'NODE_WEB_PLAIN' });
});

test('with a key, the page is served with TLS, or plainly behind a proxy', async () => {
  const keys = [Buffer.alloc(32, 1)];
  const page = (behindProxy: boolean) => [
    webPage({ address: '0.0.0.0:0', page: 'none', behindProxy, proxies: behindProxy ? ['10.0.0.0/8'] : [] }),
  ];
  await using direct = await createHost({ roles: page(false), keys, advertise: '198.51.100.7' });
  expect(direct.status()).toMatchObject({ web: expect.stringMatching(/^https:/) });
  await using proxied = await createHost({ roles: page(true), keys, advertise: '198.51.100.7' });
  expect(proxied.status()).toMatchObject({ web: expect.stringMatching(/^http:/) });

  await expect(createHost({ roles: page(false), keys, insecure: true })).rejects.toMatchObject({
    code: 'NODE_WEB_PLAIN',
  });
  await expect(createHost({ roles: page(true) })).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  await (await createHost({ roles: page(true), insecure: true })).close();
});

test.each([
  [{ address: '0.0.0.0:0', behindProxy: true }, 'NODE_WEB_PROXY_MISSING'],
  [{ address: '0.0.0.0:0', behindProxy: true, proxies: ['nginx'] }, 'NETWORK_CIDR_INVALID'],
  [{ address: '127.0.0.1:0', proxies: ['10.0.0.5'] }, 'NODE_OPTION_INVALID'],
])('%j is refused', async (options, code) => {
  const roles = [webPage({ ...options, page: 'none' })];
  await expect(createHost({ roles, insecure: true })).rejects.toMatchObject({ code });
});
