// Nodes of two releases run the key-value store, the chat and the file store together, under writes. They lead in turn,
// and restore each other's snapshots. No node may find the replicas different.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { connectKv, type Kv } from '@grp/kv';
import { eventually } from '@grp/testkit/until';
import { addressOf, ask, Cluster, http, lead, nodes, timeoutMs, type Name } from './mixed-cluster.ts';
import type { Release } from './releases.ts';

const groups = ['kv', 'chat', 'dfs-meta'];
const longWait = { timeoutMs };

/** Commands of many kinds. Some are refused, which is an outcome, too. */
async function write(kv: Kv, chat: ChatClient, number: number): Promise<void> {
  const key = `key-${number % 7}`;
  const lease = number % 4 === 0 ? await kv.grantLease(2) : undefined;
  const revision = await kv.put(key, `${number}`, lease === undefined ? {} : { lease: lease.id });
  await kv.txn({ if: [{ key, value: `${number - (number % 2)}` }], do: [{ delete: `key-${number % 5}` }] });
  if (number % 20 === 19) await kv.compact(revision).catch(() => {});
  const room = `room-${number % 3}`;
  const { sequence } = await chat.send(room, `message ${number}`, longWait);
  if (number % 5 === 0) await chat.deleteMessage(room, sequence + (number % 2), longWait).catch(() => {});
  if (number % 7 === 0) await chat.markRead(room, sequence, longWait);
  const body = randomBytes(number % 2 === 0 ? 100 : 40_000);
  const file = (init: RequestInit) => http(nodes[number % 3] as Name, `/v1/dfs/files/file-${number % 6}`, init);
  await eventually(() => file({ method: 'PUT', body }));
  if (number % 5 === 0) await file({ method: 'DELETE' }).catch(() => {});
}

export async function compareReplicas(older: Release, today: Release): Promise<void> {
  const cluster = new Cluster('kv,chat,dfs');
  const kv = connectKv({ servers: nodes.map((name) => addressOf(name, 'http')), ...longWait });
  const chat = new ChatClient({ servers: nodes.map((name) => addressOf(name, 'chat')) });
  const writing = { count: 0, isOver: false };
  const releases = new Map<Name, Release>();
  let writer: Promise<void> | undefined;

  const restart = async (name: Name, release: Release, signal?: NodeJS.Signals): Promise<void> => {
    await cluster.stop(name, signal);
    cluster.launch(name, release);
    releases.set(name, release);
    await cluster.ready(name);
  };
  const snapshot = (name: Name) =>
    Promise.all(groups.map((group) => eventually(() => ask(name, '/v1/raft/snapshot', { group }))));

  /** Compares the states, which needs a leader of format level 4. Until then, the given node leads. */
  const check = async (what: string, leader: Name): Promise<void> => {
    for (const group of groups) await eventually(() => lead(leader, group));
    for (const until = writing.count + 10; writing.count < until;) await Promise.race([sleep(100), writer]);
    const comparing = nodes.filter((name) => (releases.get(name) as Release).level >= 4);
    for (const group of comparing.length === 0 ? [] : groups) {
      await eventually(async () => {
        await lead(comparing[0] as Name, group);
        const { digests } = await ask(comparing.at(-1) as Name, '/v1/raft/verify', { group });
        const compared = Object.values(digests as Record<string, string | null>).filter((digest) => digest !== null);
        assert.equal(new Set(compared).size, 1);
        if (compared.length !== comparing.length) throw new Error(`${group}: ${JSON.stringify(digests)}`);
      });
    }
    for (const name of nodes) assert.doesNotMatch(cluster.readLog(name), /replicas-differ|raft\.fault/);
    process.stdout.write(`${older.name} → today: ${what}: ${comparing.length} replicas of each store are equal\n`);
  };

  try {
    await Promise.all(nodes.map((name) => restart(name, older)));
    await chat.register('ann', 'correct horse battery', longWait);
    await chat.login('ann', 'correct horse battery', longWait);
    writer = (async () => {
      for (; !writing.isOver; await sleep(100)) await write(kv, chat, writing.count++);
    })();
    await check('all nodes have the older release', 'a');
    await snapshot('b');
    for (const name of ['b', 'c'] as const) await restart(name, today, 'SIGKILL');
    await check('b has restored an older snapshot, c has replayed its log, and the older release leads', 'a');
    await snapshot('c');
    await restart('c', older);
    await check("the older release has restored a snapshot of today's, which leads", 'b');
    for (const name of ['a', 'c'] as const) {
      await snapshot(name);
      await restart(name, today);
    }
    await check("all nodes have today's release, two with the state that the older one has built", 'c');
    writing.isOver = true;
    await writer;
  } catch (cause) {
    cluster.explain();
    throw cause;
  } finally {
    writing.isOver = true;
    writer?.catch(() => {}); // the error above is the first one
    chat.close();
    await kv.close();
    await cluster.remove();
  }
}
