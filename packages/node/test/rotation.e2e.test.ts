// Three nodes whose certificate has only a DNS name and is only for servers. Their secrets change while clients work.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { cert, key } from '@grp/testkit/certificate';
import { freePorts } from '@grp/testkit/free-ports';
import { renewedPair, serverPair, teamCa } from '@grp/testkit/team-certificates';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import { ask, pageLogin, trusted } from './support/secure-clients.ts';

const folder = mkdtempSync(join(tmpdir(), 'grp-rotation-'));
const nodes: Node[] = [];
const [oldToken, newToken] = ['the-token-of-yesterday', 'the-token-of-today'];
const [oldKey, newKey] = [randomBytes(32).toString('base64'), randomBytes(32).toString('base64')];
const password = 'correct horse';

function file(name: string, ...lines: readonly (string | Buffer)[]): string {
  writeFileSync(join(folder, name), lines.join('\n'), { mode: 0o600 });
  return join(folder, name);
}

const portOf = (node: Node, name: 'http' | 'chat' | 'web' | 'swim'): number =>
  (node.status().ports as Readonly<Record<typeof name, number>>)[name];

beforeAll(async () => {
  mkdirSync(join(folder, 'page'));
  // With port 0, a member does not tell the others the port of its chat.
  const bases = await freePorts(3, 9);
  for (const [index, name] of ['a', 'b', 'c'].entries()) {
    const node = await createNode({
      name,
      roles: ['swim', 'kv', 'chat'],
      bind: `localhost:${bases[index]}`,
      join: nodes.map((other) => `localhost:${portOf(other, 'swim')}`),
      expect: 3,
      web: '127.0.0.1:0',
      console: join(folder, 'page'),
      dataDir: join(folder, name),
      keyFile: file(`${name}.keys`, oldKey),
      tokenFile: file(`${name}.tokens`, oldToken),
      tlsCert: file(`${name}.cert`, serverPair.cert),
      tlsKey: file(`${name}.key`, serverPair.key),
      tlsClientCa: file(`${name}.ca`, teamCa, cert),
    });
    nodes.push(node);
    await node.start();
  }
  await vi.waitUntil(() => nodes.every((node) => node.status().ready), 30_000);
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop({ leave: false })));
  rmSync(folder, { recursive: true, force: true });
});

test('each node serves the page and the commands for accounts, and leads clients to the leader', async () => {
  for (const node of nodes) {
    const name = `user-${node.name}`;
    const operate = (path: string, body: object) =>
      expect
        .poll(() => ask(portOf(node, 'http'), `POST /v1/chat/${path}`, { token: oldToken, body }))
        .toMatchObject({ status: 200 });
    const chat = new ChatClient({ servers: [`localhost:${portOf(node, 'chat')}`], tls: trusted });
    onTestFinished(() => chat.close());
    await chat.register(name, 'it is forgotten');
    await operate('password', { name, password });
    const headers = { cookie: await pageLogin(portOf(node, 'web'), name, password) };
    const body = { room: 'general', text: 'tea?', id: randomBytes(16).toString('hex') };
    expect(await ask(portOf(node, 'web'), 'POST /api/messages', { headers, body })).toMatchObject({ status: 200 });
    await operate('retention', { days: 365 });
    await operate('close-account', { name });
  }
});

test('no page creates a private room again while another node deletes it', async () => {
  const chat = new ChatClient({ servers: nodes.map((node) => `localhost:${portOf(node, 'chat')}`), tls: trusted });
  onTestFinished(() => chat.close());
  const name = `writer-${randomBytes(4).toString('hex')}`;
  await chat.register(name, password);
  const headers = { cookie: `grp-session=${await chat.login(name, password)}.${name}` };

  for (const deleting of nodes) {
    const room = `${name}-${deleting.name}`;
    await chat.createRoom(room);
    const write = async (node: Node): Promise<void> => {
      for (let count = 0; count < 200; count++) {
        const body = { room, text: 'secret', id: randomBytes(16).toString('hex') };
        const { status } = await ask(portOf(node, 'web'), 'POST /api/messages', { headers, body });
        if (status === 404) return;
        expect(status).toBe(200);
      }
    };
    const writers = Promise.all([...nodes, ...nodes, ...nodes].map(write));
    await vi.waitUntil(async () => (await chat.history(room)).length > 0, 30_000);

    await ask(portOf(deleting, 'http'), 'POST /v1/chat/close-room', { token: oldToken, body: { room } });
    await writers;
    expect(await chat.history(room)).toEqual([]);
  }
});

test('a node without the role chat serves the page', async () => {
  const [first] = nodes as [Node];
  const node = await createNode({
    roles: ['swim'],
    bind: 'localhost:0',
    join: [`localhost:${portOf(first, 'swim')}`],
    web: '127.0.0.1:0',
    console: join(folder, 'page'),
    keys: [oldKey],
    // The chat has mTLS, and trusts this certificate, which is also for clients.
    tlsCert: file('page.cert', cert),
    tlsKey: file('page.key', key),
    tlsTrust: file('page.trust', teamCa),
  });
  onTestFinished(() => node.stop());
  await node.start();
  const body = { name: 'nobody', password };
  await expect
    .poll(async () => (await ask(portOf(node, 'web'), 'POST /api/session', { body, ca: cert })).text)
    .toContain('CHAT_LOGIN_REFUSED');
});

test('each secret is rotated under writes, watches and a held lock, and no request fails', async () => {
  const tokenFile = file('client.token', oldToken);
  const clients = nodes.map((node) =>
    connectKv({ servers: [`localhost:${portOf(node, 'http')}`], tokenFile, tls: trusted }),
  );
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
  const [holder] = clients as [(typeof clients)[number]];
  const lock = await holder.lock('report', { ttlMs: 5_000 });
  const revision = await holder.put('begin', '');
  const isOver = new AbortController();
  const written = clients.map(() => 0);
  const seen = clients.map((): string[] => []);
  const writes = clients.map(async (client, index) => {
    while (!isOver.signal.aborted) {
      await client.put(`count/${index}`, String(written[index]));
      written[index] = (written[index] ?? 0) + 1;
    }
  });
  const watches = clients.map(async (client, index) => {
    for await (const { changes } of client.watch(`count/${index}`, { fromRevision: revision })) {
      for (const change of changes) {
        if (change.type !== 'put' || change.entry.value === 'end') return;
        seen[index]?.push(change.entry.value);
      }
    }
  });
  const failed = Promise.all([...writes, ...watches]);

  /** Changes files on one node after the other. Each client writes in between. */
  const onEach = async (files: Readonly<Record<string, readonly (string | Buffer)[]>>): Promise<void> => {
    for (const node of nodes) {
      for (const [kind, lines] of Object.entries(files)) file(`${node.name}.${kind}`, ...lines);
      await node.reload();
      const counts = [...written];
      const hasWritten = (): boolean => written.every((count, index) => count > (counts[index] ?? 0) + 1);
      await Promise.race([failed, vi.waitUntil(hasWritten, { interval: 5, timeout: 30_000 })]);
    }
  };
  await onEach({ tokens: [oldToken, newToken] });
  file('client.token', newToken);
  await onEach({ tokens: [newToken] });
  const withdrawnAt = Date.now();
  for (const keys of [[oldKey, newKey], [newKey, oldKey], [newKey]]) await onEach({ keys });
  await onEach({ cert: [renewedPair.cert], key: [renewedPair.key] });
  const ofOldCa = connect({ port: portOf(nodes[0] as Node, 'chat'), host: 'localhost', ca: teamCa, cert, key });
  await once(ofOldCa, 'data');
  const ended = new Promise((resolve) =>
    ofOldCa
      .on('error', () => {})
      .on('close', resolve)
      .resume(),
  );
  await onEach({ ca: [teamCa] });
  await ended;

  isOver.abort();
  await Promise.all(writes);
  for (const index of clients.keys()) await holder.put(`count/${index}`, 'end');
  await failed;
  expect(seen).toEqual(written.map((count) => Array.from({ length: count }, (_, index) => String(index))));
  // The lock is still there when a lease without renewals would have ended.
  await expect.poll(() => Date.now() - withdrawnAt, { timeout: 10_000 }).toBeGreaterThan(5_500);
  expect(lock.signal.aborted).toBe(false);
  expect(await holder.list({ prefix: 'report' })).toHaveLength(1);
});
