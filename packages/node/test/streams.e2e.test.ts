// The limit of streams, and the address of a visitor of the web page.
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import type { NodeOptions } from '../src/options.ts';

const soon = { timeout: 30_000 };
const password = 'correct horse';
const page = { web: '127.0.0.1:0', webBehindProxy: true, console: '/nowhere' };
const chat = { roles: ['swim', 'chat'], roleOptions: { chat: { config: { loginFailuresMax: 1 } } } } as const;

async function open(options: Partial<NodeOptions>): Promise<Node> {
  const node = await createNode({ roles: ['swim'], bind: '127.0.0.1:0', dataDir: await temporaryFolder(), ...options });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  await node.ready();
  return node;
}

function post(url: string, body: object, headers: object = {}): Promise<Response> {
  return fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
}

async function withAnn(node: Node): Promise<ChatClient> {
  const client = new ChatClient({ servers: [`127.0.0.1:${node.status().ports.chat}`] });
  onTestFinished(() => client.close());
  await client.register('ann', password);
  return client;
}

async function logIn(node: Node, chain: string, typed = password): Promise<string> {
  const response = await post(
    `${node.status().web}/api/session`,
    { name: 'ann', password: typed },
    { 'x-forwarded-for': chain },
  );
  return ((await response.json()) as { error?: { code: string } }).error?.code ?? 'ok';
}

test('a stream beyond the limit is told the setting, and requests still find room', async () => {
  const node = await open({ roles: ['kv'], config: { connectionsMax: 4, streamsMax: 6 } });
  await using kv = connectKv({ servers: [node.http] });
  const lease = await kv.grantLease({ ttlMs: 60_000 });
  const watch = () => post(`${node.http}/v1/kv/watch`, { key: 'YQ==' });
  const streams = await Promise.all(Array.from({ length: 6 }, watch));
  expect(streams.map(({ status }) => status)).toEqual(streams.map(() => 200));

  const hint = expect.stringContaining('host.streamsMax');
  expect(await (await watch()).json()).toMatchObject({ error: { code: 'KV_WATCHERS_FULL', hint } });
  expect(await (await fetch(`${node.http}/v1/events`)).json()).toMatchObject({
    error: { code: 'NODE_EVENTS_FULL', hint },
  });
  expect((await fetch(`${node.http}/readyz`)).status).toBe(200);
  expect(await kv.renewLease(lease.id)).toBe(60);

  const metrics = async () => (await fetch(`${node.http}/metrics`)).text();
  expect(await metrics()).toMatch(/^grp_node_limit_used\{.*"streams".*\} 6$/m);
  for (const { body } of streams) await body?.cancel();
  await expect.poll(metrics, soon).toMatch(/^grp_node_limit_used\{.*"streams".*\} 0$/m);
});

test.each([
  [1, ''],
  [2, ', 10.0.0.9'],
])(
  'behind %i proxies, visitors cannot choose their address, and a longer chain warns once',
  async (webProxyHops, rest) => {
    const logger = recordingLogger();
    const node = await open({ ...chat, ...page, logger, config: { webProxyHops } });
    await withAnn(node);
    const warnings = () => logger.events().filter((event) => event === 'web.proxy-chain');

    expect([await logIn(node, `192.0.2.1${rest}`, 'wrong'), warnings()]).toEqual(['CHAT_LOGIN_REFUSED', []]);
    expect(await logIn(node, `192.0.2.7, 192.0.2.1:4000${rest}`)).toBe('CHAT_TOO_MANY_GUESSES');
    expect(await logIn(node, `192.0.2.1, 192.0.2.2${rest}`)).toBe('ok');
    expect(warnings()).toHaveLength(1);
  },
);

test.each(['with', 'without'])(
  '%s a key, a chat server believes the page of another node, but no client',
  async (how) => {
    const keyFile = join(await temporaryFolder(), 'key');
    await writeFile(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    const key = how === 'with' && { keyFile };
    // Other nodes do not learn the chat's port if the system chooses it.
    const bind = `127.0.0.1:${(await freePorts(1, 10))[0]}`;
    const server = await open({ ...chat, ...key, name: 'server', bind });
    const client = await withAnn(server);
    const claim = (address: string) => client.as(undefined, { address, proof: 'a'.repeat(43) }).login('ann', 'wrong');
    await expect(claim('192.0.2.8')).rejects.toMatchObject({ code: 'CHAT_LOGIN_REFUSED' });
    await expect(claim('192.0.2.9')).rejects.toMatchObject({ code: 'CHAT_TOO_MANY_GUESSES' });

    const front = await open({ ...page, ...key, name: 'front', join: [bind] });
    await expect.poll(() => logIn(front, '192.0.2.1', 'wrong'), soon).toBe('CHAT_LOGIN_REFUSED');
    expect([await logIn(front, '192.0.2.1'), await logIn(front, '192.0.2.2')]).toEqual(['CHAT_TOO_MANY_GUESSES', 'ok']);
  },
);
