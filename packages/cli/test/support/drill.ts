// The cluster and the clients of the fire drill.
import { createHash } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { createNode, type Node } from '@grp/node';
import { dfsApi } from '@grp/node/api';
import { TestClient, type Key } from '@grp/testkit/s3-client';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished } from 'vitest';
import { NodeClient } from '../../src/client/http-client.ts';
import { filePath, getBytes, putBytes } from '../../src/commands/dfs/files.ts';
import { grp } from './run.ts';

const roles = ['swim', 'tracker', 'raft', 'kv', 'chat', 'dfs'] as const;
const timeoutMs = 60_000;
const anyPort = '127.0.0.1:0';

export type Cluster = Awaited<ReturnType<typeof startCluster>>;

/** Starts nodes with every role that stores data. With `backups`, it follows the steps that `grp restore` prints. */
export async function startCluster([first = '', ...others]: readonly string[], backups?: string) {
  const folder = await temporaryFolder();
  if (backups !== undefined) await succeed('restore', backups, '--data-dir', join(folder, first), '--name', first);

  const page = await temporaryFolder(); // the drill uses only the routes of the web page
  for (const file of ['web.html', 'index.html']) await writeFile(join(page, file), '');
  const start = async (name: string, seeds: readonly string[]): Promise<Node> => {
    const size = others.length === 0 ? { dfsReplicas: 1 } : { expect: 1 + others.length, join: seeds };
    const ports = { bind: anyPort, http: anyPort, s3: anyPort, web: anyPort };
    const node = await createNode({ ...ports, ...size, roles, name, console: page, dataDir: join(folder, name) });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    return node;
  };
  const head = await start(first, []);
  const nodes = [
    head,
    ...(await Promise.all(others.map((name) => start(name, [`127.0.0.1:${head.status().ports.swim}`])))),
  ];
  await expect.poll(() => nodes.flatMap((node) => node.status().notReady), { timeout: timeoutMs }).toEqual([]);

  const run = (...words: string[]) =>
    succeed(...words, '--node', nodes.map(({ http }) => http).join(','), '--timeout', '1m');

  const kv = connectKv({ servers: nodes.map(({ http }) => new URL(http).host), timeoutMs });
  const chat = new ChatClient({
    servers: nodes.map((node) => `127.0.0.1:${node.status().ports.chat}`),
    config: { timeoutMs },
  });
  const closeClients = () => kv.close().then(() => chat.close());
  onTestFinished(closeClients);
  const destroy = async (): Promise<void> => {
    await closeClients();
    await Promise.all(nodes.map((node) => node.stop({ leave: false })));
    await rm(folder, { recursive: true });
  };
  const { web, ports } = head.status();
  return { kv, chat, web, s3Port: ports.s3 ?? 0, http: NodeClient.local(head.http, timeoutMs), run, destroy };
}

async function succeed(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await grp(...words);
  expect(code, `${stdout}${stderr}`).toBe(0);
  return stdout;
}

/** By name, all that a client can know of an item: see `itemOf`. */
export type State = Readonly<Record<string, string>>;

/** One store, as its clients see it. */
export interface Store {
  /** Returns the numbers and ids that the store has given the item. */
  put(name: string, content: string): Promise<string>;
  remove(name: string): Promise<unknown>;
  read(): Promise<State>;
}

export function itemOf(identity: string, content: string): string {
  return `${identity} ${createHash('sha256').update(content).digest('hex').slice(0, 12)}`;
}

async function stateOf<Item>(
  items: readonly Item[],
  read: (item: Item) => Promise<readonly [string, string]>,
): Promise<State> {
  return Object.fromEntries(await Promise.all(items.map(read)));
}

export function kvStore({ kv }: Cluster): Store {
  return {
    put: async (name, content) => String(await kv.put(name, content)),
    remove: (name) => kv.delete(name),
    read: async () =>
      stateOf(await kv.list({ prefix: '' }), async ({ key, revision, value }) => [
        key,
        itemOf(String(revision), value),
      ]),
  };
}

export function fileStore({ http }: Cluster): Store {
  const prefix = 'files/';
  return {
    put: async (name, content) => String((await putBytes([http], prefix + name, Buffer.from(content))).version),
    remove: (name) => http.delete(filePath(prefix + name)),
    read: async () =>
      stateOf((await http.ask(dfsApi.ls, { prefix, limit: 1_000 })).files, async ({ name }) => {
        const { version, content } = await getBytes([http], name);
        return [name.slice(prefix.length), itemOf(String(version), content.toString())];
      }),
  };
}

export function bucketStore({ s3Port }: Cluster, key: Key, bucket: string): Store {
  const send = async (method: string, path: string, body?: string) => {
    const reply = await new TestClient(s3Port, key).send(
      method,
      `/${bucket}${path}`,
      body === undefined ? {} : { body, headers: { 'x-amz-meta-path': path } },
    );
    expect(reply.status, `${method} ${path}: ${reply.text}`).toBeLessThan(300);
    const fields = ['x-amz-version-id', 'etag', 'last-modified', 'x-amz-meta-path'];
    return { ...reply, identity: fields.map((name) => reply.headers.get(name)).join(' ') };
  };
  return {
    put: (name, content) =>
      send('PUT', `/${name}`, content).then(async () => (await send('HEAD', `/${name}`)).identity),
    remove: (name) => send('DELETE', `/${name}`),
    read: async () =>
      stateOf((await send('GET', '')).all('Key'), async (name) => {
        const { identity, text } = await send('GET', `/${name}`);
        return [name, itemOf(identity, text)];
      }),
  };
}

/** An item is a message with an attachment. As on the web page, the message names the version of the file. */
export function chatStore({ chat, web }: Cluster, { token, cookie }: { token: string; cookie: string }): Store {
  const ann = chat.as(token);
  const folder = `${web}/v1/dfs/files/.rooms/general`;
  const sequences = new Map<string, number>();
  return {
    async put(name, content) {
      const response = await fetch(`${folder}/${name}`, { method: 'PUT', headers: { cookie }, body: content });
      const text = await response.text();
      expect(response.status, `${name}: ${text}`).toBe(201);
      const { version } = JSON.parse(text) as { version: number };
      const { id, sequence, at } = await ann.send('general', `${name} ${version}`);
      sequences.set(name, sequence);
      return `${id} ${sequence} ${at}`;
    },
    remove: (name) => ann.deleteMessage('general', sequences.get(name) ?? 0),
    read: async () =>
      stateOf(
        (await ann.history('general')).filter(({ deleted }) => !deleted),
        async ({ id, sequence, at, text }) => {
          const [name = '', version] = text.split(' ');
          const response = await fetch(`${folder}/${name}?version=${version}`, { headers: { cookie } });
          return [name, itemOf(`${id} ${sequence} ${at}`, await response.text())];
        },
      ),
  };
}
