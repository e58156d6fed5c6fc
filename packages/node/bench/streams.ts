// How many watches of one program, and how many browsers, a node with default settings serves:
// `npm run bench -- streams [--watches 100000] [--browsers 2000] [--json]`. Each counts if it reports a change.
// Exit code 8: one does not, or a quiet watch takes more than 10 kB of the server's heap and buffers.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { atLeast, atMost, endingWithUs, over, pause, report } from '@grp/testkit/bench/measuring';
import { turnOptions } from '@grp/testkit/bench/turns';
import type { Node } from '../src/node.ts';

type Status = ReturnType<Node['status']>;

const { values } = parseArgs({
  options: {
    ...turnOptions,
    watches: { type: 'string', default: '100000' },
    browsers: { type: 'string', default: '2000' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const plan = { watches: Number(values.watches), browsers: Number(values.browsers) };
const waitMs = 120_000;
const keysPerTxn = 100;

/** Waits until a count is reached or the time is over, and returns the count. */
async function reached(wanted: number, count: () => number | Promise<number>): Promise<number> {
  const end = performance.now() + waitMs;
  while ((await count()) < wanted && performance.now() < end) await pause(200);
  return count();
}

async function used(http: string, limit: string): Promise<number> {
  const metrics = await (await fetch(`${http}/metrics`)).text();
  const rows = metrics.matchAll(new RegExp(`^grp_node_limit_used\\{.*"${limit}".*\\} (\\d+)$`, 'gm'));
  return [...rows].reduce((sum, [, count]) => sum + Number(count), 0);
}

async function measureWatches({ http }: Status, memory: () => Promise<number>) {
  await using kv = connectKv({ servers: [http] });
  const keys = Array.from({ length: plan.watches }, (_, at) => `tenant/${at}`);
  const fromRevision = (await kv.put('first', '')) + 1;
  const before = await memory();

  let heard = 0;
  const follow = async (key: string): Promise<void> => {
    for await (const _ of kv.watch(key, { fromRevision })) heard++;
  };
  for (const key of keys) void follow(key);
  await reached(keys.length, () => used(http, 'watches'));
  await pause(3_000);
  const bytes = Math.round(((await memory()) - before) / keys.length);
  const connections = await used(http, 'streams');

  for (let at = 0; at < keys.length; at += keysPerTxn) {
    await kv.txn({ do: keys.slice(at, at + keysPerTxn).map((put) => ({ put, value: '' })) });
  }
  return { count: await reached(keys.length, () => heard), bytes, connections };
}

async function measureBrowsers({ web, ports }: Status): Promise<number> {
  const chat = new ChatClient({ servers: [`127.0.0.1:${ports.chat}`] });
  await chat.register('ann', 'a long password');
  const headers = { cookie: `grp-session=${await chat.login('ann', 'a long password')}.ann` };
  await chat.join('general');

  let heard = 0;
  const streams = [];
  for (let count = 0; count < plan.browsers; count++) {
    const request = get(`${web}/api/stream?room=general`, { headers, agent: false }, (response) =>
      response.on('data', (chunk: Buffer) => chunk.includes('hello') && heard++),
    );
    await once(request, 'response');
    streams.push(request);
  }

  await chat.send('general', 'hello');
  await reached(plan.browsers, () => heard);
  for (const stream of streams) stream.destroy();
  chat.close();
  return heard;
}

await report({ name: 'streams', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const execArgv = [...process.execArgv, '--expose-gc'];
  const node = endingWithUs(fork(new URL('./streams-node.ts', import.meta.url), [folder], { execArgv }));
  await once(node, 'message');
  const ask = async (type: string): Promise<unknown> => {
    node.send({ type });
    return (await once(node, 'message'))[0];
  };

  const status = (await ask('status')) as Status;
  const watches = await measureWatches(status, async () => ((await ask('memory')) as { bytes: number }).bytes);
  const browsers = await measureBrowsers(status);
  await over(node, () => node.disconnect());
  return {
    watches,
    table: [
      { what: 'Key-value store: quiet watches of one program', unit: 'watches', grp: [watches.count] },
      {
        what: "Key-value store: the server's memory for a quiet watch",
        unit: 'bytes',
        isLessBetter: true,
        grp: [watches.bytes],
      },
      { what: "Chat: browsers' streams at one node", unit: 'streams', grp: [browsers] },
    ],
    promises: [
      ...atLeast('quiet watches of one program', plan.watches, watches.count),
      ...atMost('bytes for a quiet watch', 10_000, watches.bytes),
      ...atLeast('browsers at one node', plan.browsers, browsers),
    ],
  };
});
