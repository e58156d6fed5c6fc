// A node, and a program that holds every kind of handle that lives long.
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { ChatClient } from '@grp/chat';
import { openJobs } from '@grp/jobs';
import { connectKv, type KvLock } from '@grp/kv';
import { openMessenger } from '@grp/messenger';
import { createNode, type Node } from '@grp/node';

/** Each kind of handle runs a timer at least once in this time. Where the period is longer, several handles take turns. */
export const turnMs = 500;
export const jobMs = 4 * turnMs;
/** Each of four leases is renewed three times in its life. */
const ttlMs = 4 * 3 * turnMs;
const copies = 5;
const config = { eventPingMs: turnMs, historyBytesMax: 65_536 };
const bind = '127.0.0.1:0';

/** The handles of one system. */
export interface Held {
  /** Calls that a program repeats all its life. They store nothing new. */
  readonly use?: () => Promise<unknown>;
  /** Does something that each quiet handle must report. */
  readonly wake: () => Promise<unknown>;
}

/** Returns the function that a handle calls whenever it reports something. */
export type Counter = (handle: string) => () => void;

/** Opens all handles. They end with the process. */
export async function openHandles(dataDir: string, counter: Counter): Promise<readonly Held[]> {
  const node = await createNode({
    name: 'node',
    roles: ['swim', 'gms', 'tracker', 'kv', 'chat'],
    bind,
    web: bind,
    console: dataDir,
    dataDir,
    config,
    // What a server keeps up to a limit must be full when the measuring begins.
    raft: { cacheBytesMax: 16_384, snapshotEntries: 200, trailingEntries: 20 },
    raftLog: {
      firstSegmentBytes: 65_536,
      segmentBytes: 65_536,
      batchBytesMax: 16_384,
      entryBytesMax: 16_384,
      cacheBytesMax: 16_384,
    },
    roleOptions: {
      kv: { limits: { historyChangesMax: 200, requestsMax: 200 } },
      tracker: { config: { beatMs: 2 * turnMs } },
    },
  });
  await node.start();
  await node.ready();

  const held: Held[] = [];
  for (const hold of [watches, locks, jobs, chat, group, messengers, operator]) held.push(await hold(node, counter));
  return held;
}

async function watches(node: Node, counter: Counter): Promise<Held> {
  const kv = connectKv({ servers: [node.http] });
  const { signal } = new AbortController();
  await kv.put('quiet', 'asleep');
  void follow(kv.watch('quiet', { signal }), counter('watch'));
  void follow(kv.observe({ prefix: 'quiet' }), counter('observe'));
  void follow(node.kv!.watch('quiet'), counter('watch in the node'));
  const body = JSON.stringify({ key: btoa('quiet') });
  void follow(await ask(`${node.http}/v1/kv/watch`, { body }), counter('watch of a released client'), '"value"');

  return {
    async use() {
      await kv.get('quiet', { signal, timeoutMs: 10_000 });
      const brief = kv.watch('busy', { signal, fromRevision: await kv.put('busy', 'yes') });
      await brief.next();
      await brief.return();
    },
    wake: () => kv.put('quiet', 'awake'),
  };
}

async function locks(node: Node, counter: Counter): Promise<Held> {
  const kv = connectKv({ servers: [node.http] });
  const election = kv.election('leader');
  const held = [await kv.lock('held', { ttlMs }), await election.campaign('ann', { ttlMs })];
  void kv.lock('held', { ttlMs }).then(counter('waiter for a lock'));
  void election.campaign('bob', { ttlMs }).then(counter('candidate'));
  void follow(election.observe(), counter('observer of an election'));

  // These overlap, and live through garbage collections.
  const brief: KvLock[] = [];
  let count = 0;
  return {
    async use() {
      brief.push(await kv.lock(`brief ${count++}`, { ttlMs: 3_600_000 }));
      if (brief.length > 15) await brief.shift()?.release();
    },
    async wake() {
      for (const lock of held) lock.check();
      for (const lock of held) await lock.release();
    },
  };
}

async function jobs(node: Node, counter: Counter): Promise<Held> {
  const kv = connectKv({ servers: [node.http] });
  // The thread that renews a lease during a run would have the real time.
  const hosts = Array.from({ length: copies }, (_, at) =>
    openJobs(kv, { host: `host${at}`, ttlMs: 120_000, blockLimitMs: 0 }),
  );
  hosts[0]?.schedule('often', { cron: `every ${jobMs / 1_000} seconds` }, counter('job'));
  for (const host of hosts) host.schedule('seldom', { cron: '0 0 29 2 *' }, () => {});
  return { wake: () => Promise.all(hosts.map((host) => host.ready())) };
}

async function chat(node: Node, counter: Counter): Promise<Held> {
  const { ports, web } = node.status();
  const servers = [`127.0.0.1:${ports.chat}`];
  const ann = new ChatClient({ servers });
  await ann.register('ann', 'a long password');
  const token = await ann.login('ann', 'a long password');
  await ann.join('general');

  for (let at = 1; at <= copies; at++) {
    void follow(new ChatClient({ servers, token }).watch('general'), counter(`chat stream ${at}`));
  }
  const browse = () => ask(`${web}/api/stream?room=general`, { cookie: `grp-session=${token}.ann` });
  void follow(await browse(), counter('chat stream of a browser'), 'awake');
  return { use: async () => (await browse()).destroy(), wake: () => ann.send('general', 'awake') };
}

async function group(node: Node, counter: Counter): Promise<Held> {
  const join = [`127.0.0.1:${node.status().ports.swim}`];
  const member = await createNode({ name: 'program', roles: ['swim', 'gms'], bind, join, config });
  await member.start();
  await member.ready();

  const { signal } = new AbortController();
  void follow(member.gms!.messages({ signal }), counter('group'));
  return { wake: () => member.gms!.multicast(Buffer.from('awake'), { signal }) };
}

async function messengers(node: Node, counter: Counter): Promise<Held> {
  const open = async (nick: string) => {
    const { messenger } = await openMessenger({ tracker: `127.0.0.1:${node.status().ports.tracker}`, nick });
    await messenger.start();
    await messenger.join('tea', { order: 'total' });
    return messenger;
  };
  const [ann, bob] = [await open('ann'), await open('bob')];
  bob.on('message', counter('messenger'));
  return { wake: async () => ann.send('tea', 'awake') };
}

/** The event stream, the console, and Prometheus. */
async function operator(node: Node, counter: Counter): Promise<Held> {
  void follow(await ask(`${node.http}/v1/events`), counter('event stream'), 'awake');
  void follow(await ask(`${node.http}/v1/cluster/events`), counter('console'), 'awake');
  return {
    async use() {
      for (const path of ['/v1/cluster/overview', '/metrics']) await (await ask(node.http + path)).toArray();
      (await ask(`${node.http}/v1/events`)).destroy();
    },
    wake: async () => node.swim!.setTags({ state: 'awake' }),
  };
}

/** @param text counts only the chunks that contain it, because heartbeats prove nothing */
async function follow(items: AsyncIterable<unknown>, count: () => void, text?: string): Promise<void> {
  for await (const item of items) if (text === undefined || String(item).includes(text)) count();
}

/** @throws Error the node refuses the request */
async function ask(url: string, { body, cookie = '' }: { body?: string; cookie?: string } = {}) {
  const headers = { cookie, 'content-type': 'application/json' };
  const sent = request(url, { method: body === undefined ? 'GET' : 'POST', headers, agent: false }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(`${url}: ${(await response.toArray()).join('')}`);
  return response;
}
