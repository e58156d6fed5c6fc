// The public clients of a cluster, with their default settings. They are closed at the end of the part.
import { ChatClient } from '@grp/chat';
import { DfsClient } from '@grp/dfs/node';
import { connectKv, type Kv } from '@grp/kv';
import { TestClient, type Key, type Reply } from '@grp/testkit/s3-client';
import { forEach, type Cluster, type Rig } from './rig.ts';

export const account = { name: 'ann', password: 'a long password' };

export function kvOf(rig: Rig, cluster: Cluster, servers = cluster.addresses('http')): Kv {
  const kv = connectKv({ servers });
  rig.defer(() => kv.close());
  return kv;
}

/** Writes the keys `PREFIX0000000` and so on, a hundred in each transaction. */
export async function putKeys(kv: Kv, prefix: string, [from, to]: readonly [number, number]): Promise<void> {
  const keyOf = (index: number): string => prefix + String(index).padStart(7, '0');
  await forEach([0, Math.ceil((to - from) / 100)], 16, (batch) => {
    const first = from + 100 * batch;
    const length = Math.min(100, to - first);
    return kv.txn({ do: Array.from({ length }, (_, index) => ({ put: keyOf(first + index), value: '' })) });
  });
}

export function dfsOf(rig: Rig, cluster: Cluster): DfsClient {
  const dfs = new DfsClient({ servers: cluster.addresses('dfs') });
  rig.defer(() => dfs.close());
  return dfs;
}

/** Logs in as `account`, which is created if the chat is new. */
export async function connectChatClient(rig: Rig, cluster: Cluster): Promise<ChatClient> {
  const chat = new ChatClient({ servers: cluster.addresses('chat') });
  rig.defer(() => chat.close());
  await chat.login(account.name, account.password).catch(async () => {
    await chat.register(account.name, account.password);
    await chat.login(account.name, account.password);
  });
  return chat;
}

export interface Bucket {
  readonly key: Key;
  /** Sends a request for an object of the bucket. @throws Error with the response, if that is a refusal */
  send(method: string, name: string, options?: Parameters<TestClient['send']>[2]): Promise<Reply>;
  /** Begins a multipart upload, and gives its id. */
  begin(name: string): Promise<string>;
}

/** Creates a bucket. @param flags of `grp dfs bucket` */
export async function openBucket(cluster: Cluster, bucket: string, ...flags: readonly string[]): Promise<Bucket> {
  const key = await cluster.grp<Key>('dfs', 'key', bucket);
  await cluster.grp('dfs', 'bucket', bucket, '--owner', bucket, ...flags);

  const client = new TestClient(cluster.nodes[0].ports.s3, key);
  const send: Bucket['send'] = async (method, name, options) => {
    const reply = await client.send(method, name === '' ? `/${bucket}` : `/${bucket}/${name}`, options);
    if (reply.status >= 300 || reply.text.includes('<Error>')) throw new Error(`${reply.status} ${reply.text}`);
    return reply;
  };
  const begin = async (name: string) => (await send('POST', name, { query: { uploads: '' } })).all('UploadId')[0] ?? '';
  return { key, send, begin };
}
