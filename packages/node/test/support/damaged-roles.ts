// For each role with a data directory: how it gets data, and how to see whether one node has all of it.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Address } from '@grp/core';
import { ChatClient } from '@grp/chat';
import { createTrackerClient } from '@grp/tracker';
import { nodeCrypto } from '@grp/tracker/internal/node';
import { openNetwork } from '@grp/transport-udp';
import type { Node } from '../../src/node.ts';

export interface StoredData {
  /** Stores the item with this number. */
  write(nodes: readonly Node[], item: number): Promise<void>;
  /**
   * `refused`: the node cannot give the item, and its error names it. Anything but `whole` may end by itself, so ask again.
   * @param isAlone no other server has the data
   */
  read(node: Node, item: number, isAlone: boolean): Promise<'whole' | 'missing' | 'refused'>;
}

export async function ask(node: Node, path: string, body?: object): Promise<Record<string, unknown>> {
  const sent = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(node.http + path, sent);
  const document = (await response.json()) as Record<string, unknown>;
  if (!response.ok) throw new Error(`${path}: ${JSON.stringify(document)}`);
  return document;
}

const nameOf = (item: number): string => `item-${item}`;
const textOf = (item: number): string => `value-${item}-`.padEnd(900, 'v');
const verdict = (isWhole: boolean) => (isWhole ? 'whole' : 'missing');

function kv(): StoredData {
  return {
    write: async ([node], item) => void (await node?.kv?.put(nameOf(item), textOf(item))),
    read: async (node, item) => verdict((await node.kv?.get(nameOf(item), { local: true }))?.value === textOf(item)),
  };
}

function raft(): StoredData {
  return {
    async write(nodes, item) {
      const command = { type: 'put', key: nameOf(item), value: textOf(item) };
      await Promise.any(nodes.map((node) => ask(node, '/v1/raft/map', command)));
    },
    read: async (node, item) =>
      verdict((await ask(node, '/v1/raft/map', { type: 'get', key: nameOf(item) }))['value'] === textOf(item)),
  };
}

function chat(): StoredData {
  let token: string | undefined;
  const using = async <Result>(nodes: readonly Node[], use: (client: ChatClient) => Promise<Result>) => {
    const client = new ChatClient({ servers: nodes.map((node) => `127.0.0.1:${node.status().ports.chat}`), token });
    return use(client).finally(() => client.close());
  };
  return {
    write: (nodes, item) =>
      using(nodes, async (client) => {
        if (token === undefined) await client.register('ann', 'correct horse battery staple');
        token ??= await client.login('ann', 'correct horse battery staple');
        await client.send('general', textOf(item));
      }),
    async read(node, item) {
      const headers = { 'grp-chat-token': token ?? '' };
      const response = await fetch(`${node.http}/v1/chat/history?room=general&from=1&local=true`, { headers });
      return verdict((await response.text()).includes(textOf(item)));
    },
  };
}

/** Each of these sizes is stored in another kind of file. */
const fileBytes = [300, 9_000, 70_000];
export const dfsOptions = {
  store: { smallBlobBytesMax: 4_096, logBlobBytesMax: 65_536, aheadBytes: 8_192 },
  client: { getTimeoutMs: 1_000 },
};

function dfs(): StoredData {
  const contentOf = (item: number): string =>
    textOf(item)
      .repeat(80)
      .slice(0, fileBytes[item % fileBytes.length]);
  return {
    async write(nodes, item) {
      const url = `${nodes[0]?.http}/v1/dfs/files/${nameOf(item)}?replicas=${nodes.length}`;
      const response = await fetch(url, { method: 'PUT', body: Buffer.from(contentOf(item)) });
      if (!response.ok) throw new Error(await response.text());
      await response.body?.cancel();
    },
    async read(node, item, isAlone) {
      if (!isAlone) {
        const { replicas } = await ask(node, `/v1/dfs/stat?name=${nameOf(item)}&verify=true`);
        const live = (replicas as { state: string }[]).filter(({ state }) => state === 'live');
        if (live.length < 3) return 'missing';
      }
      const response = await fetch(`${node.http}/v1/dfs/files/${nameOf(item)}`);
      const text = await response.text();
      if (response.status >= 500 && text.includes(nameOf(item))) return 'refused';
      return verdict(text === contentOf(item));
    },
  };
}

function tracker(): StoredData {
  const crypto = nodeCrypto();
  const readKey = async (node: Node) =>
    (await readFile(join(node.status().disk?.folder ?? '', 'tracker', 'tracker.pub'), 'utf8')).trim();
  let key: string | undefined;
  return {
    async write(nodes, item) {
      const node = nodes[0] as Node;
      await using network = await openNetwork({ bind: '127.0.0.1:0' });
      const client = createTrackerClient({
        streams: network.streams,
        nick: `ann${item}`,
        address: network.self,
        crypto,
        tracker: `127.0.0.1:${node.status().ports.tracker}` as Address,
        signer: crypto.signer(crypto.digest(Buffer.from(nameOf(item)))),
      });
      await client.start({ timeoutMs: 20_000 });
      await client.request('create', { group: nameOf(item) }).finally(() => client.close());
      key ??= await readKey(node);
    },
    async read(node, item) {
      const groups = (await ask(node, '/v1/tracker/groups'))['groups'] as { group: string }[];
      return verdict(groups.some(({ group }) => group === nameOf(item)) && (await readKey(node)) === key);
    },
  };
}

export const storedData = { kv, raft, chat, dfs, tracker } as const;
export type StoringRole = keyof typeof storedData;
