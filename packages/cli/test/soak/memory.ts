// Memory under a constant load: starts three nodes for each role, and three programs that embed `openKv`, uses them for an hour, and
// compares what each process needs at the end with what it needed after a tenth of the time. Prints one JSON document; exit code 8: a
// process has grown.
//
//   npm run soak -- memory [--minutes 60] [--role ROLE,…] [--pause 20]
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connectKv, type Kv } from '@grp/kv';
import { openMessenger } from '@grp/messenger';
import { openKv } from '@grp/node';
import { readState, type ClusterNode } from '../../src/client/cluster-state.ts';
import { freeBasePorts, portStep } from '../../src/commands/cluster/up.ts';
import { chatClient } from '../../src/commands/demo/chat-act.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    role: { type: 'string', default: 'swim,gms,raft,kv,chat,dfs,tracker,embedded' },
    /** Milliseconds between two requests of a client. */
    pause: { type: 'string', default: '20' },
    embedded: { type: 'string' },
  },
});
const entry = fileURLToPath(new URL('../../bin/dev.ts', import.meta.url));
const megabyte = 1_048_576;
/** What a process may need more at the end: garbage collection is not regular. */
const growthMax = { share: 0.1, bytes: 12 * megabyte };
/** A message stays in the chat for ever, with its entry in the index of the room. */
const messageBytes = 600;
const pauseMs = Number(values.pause);
/**
 * Writes before the time begins, so that what each server keeps up to a limit is full: the last changes of keys, and the last
 * entries of the log. Three programs with `openKv` share a store.
 */
const writesBefore: Readonly<Record<string, number>> = { kv: 110_000, embedded: 40_000, raft: 40_000, dfs: 5_000 };
/** Single requests after those writes. They fill the log with many small entries, which need more memory than a few large ones. */
const turnsBefore: Readonly<Record<string, number>> = { embedded: 50_000 };

if (values.embedded === undefined) await measure();
else await embed(JSON.parse(values.embedded) as Parameters<typeof openKv>[0]);

interface Watched {
  readonly name: string;
  readonly pid: number;
  /** RSS at each sample. */
  readonly bytes: number[];
}

async function measure(): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'grp-memory-'));
  const embedded: ChildProcess[] = [];
  const watched: Watched[] = [];
  const counts: Record<string, number> = {};
  const errors: Record<string, number> = {};
  const until = new AbortController();
  const loads: Promise<void>[] = [];
  const roles = values.role.split(',');
  try {
    for (const role of roles) {
      const at = join(dir, role);
      if (role === 'embedded') {
        embedded.push(...(await startEmbedded(at)));
        watched.push(...embedded.map(({ pid = 0 }, index) => ({ name: `embedded ${index + 1}`, pid, bytes: [] })));
        continue;
      }
      const up = ['cluster', 'up', '-n', '3', '--role', role, '--base-port', '0', '--detach', '--dir', at, '--json'];
      execFileSync(process.execPath, [...process.execArgv, entry, ...up], { stdio: ['ignore', 'ignore', 'inherit'] });
      const nodes = (await readState(at))?.nodes ?? [];
      watched.push(...nodes.map(({ id, pid }) => ({ name: `${role} ${id}`, pid, bytes: [] })));
      const use = await openLoad(role, at, nodes);
      await fillCaches(role, use);
      loads.push(
        (async () => {
          for (let turn = 0; !until.signal.aborted; turn++) {
            counts[role] = turn;
            await use(turn).catch((cause: unknown) => {
              const said = `${role}: ${String(cause).slice(0, 120)}`;
              errors[said] = (errors[said] ?? 0) + 1;
            });
            await sleep(pauseMs);
          }
        })(),
      );
    }
    const sampleCount = Math.max(40, Number(values.minutes) * 6);
    for (let sample = 0; sample < sampleCount; sample++) {
      await sleep((Number(values.minutes) * 60_000) / sampleCount);
      for (const { pid, bytes } of watched) bytes.push(readMemory(pid));
      if (sample % 30 === 29) process.stderr.write(`${Math.round((100 * (sample + 1)) / sampleCount)} %\n`);
    }
  } finally {
    until.abort();
    await Promise.race([Promise.all(loads), sleep(10_000)]);
    for (const child of embedded) child.kill();
    for (const role of roles.filter((one) => one !== 'embedded')) {
      execFileSync(process.execPath, [...process.execArgv, entry, 'cluster', 'down', '--dir', join(dir, role)]);
    }
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  }
  const processes = watched.map(({ name, bytes }) => {
    const [before, after] = [leastOf(bytes, 0.1, 0.3), leastOf(bytes, 0.8, 1)];
    const kept = name.startsWith('chat') ? (counts['chat'] ?? 0) * messageBytes : 0;
    const isFlat = after <= before * (1 + growthMax.share) + growthMax.bytes + kept;
    return { name, beforeMB: Math.round(before / megabyte), afterMB: Math.round(after / megabyte), isFlat };
  });
  console.log(JSON.stringify({ minutes: Number(values.minutes), processes, requests: counts, errors }, null, 2));
  process.exit(processes.every(({ isFlat }) => isFlat) ? 0 : 8);
}

async function fillCaches(role: string, use: (turn: number) => Promise<unknown>): Promise<void> {
  let left = writesBefore[role] ?? 0;
  // Each third request is a write.
  const client = async (): Promise<void> => {
    while (left > 0) await use(3 * left--).catch(() => {});
  };
  await Promise.all(Array.from({ length: 64 }, client));
  for (let turn = 0; turn < (turnsBefore[role] ?? 0); turn++) await use(turn).catch(() => {});
}

/** Between two garbage collections, memory goes up and down. What a process really needs is the least of it. */
function leastOf(bytes: readonly number[], from: number, to: number): number {
  return Math.min(...bytes.slice(Math.floor(from * bytes.length), Math.ceil(to * bytes.length)));
}

/** @throws Error the process has ended */
function readMemory(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1_024;
}

/** One request after the other. What they store is replaced or deleted, so that it does not grow. */
async function openLoad(
  role: string,
  dir: string,
  nodes: readonly ClusterNode[],
): Promise<(turn: number) => Promise<unknown>> {
  const urls = nodes.map(({ http }) => http);
  const urlOf = (turn: number): string => urls[turn % urls.length] ?? '';
  const post = (turn: number, path: string, body: object): Promise<void> =>
    responded(
      fetch(`${urlOf(turn)}${path}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }),
    );
  switch (role) {
    case 'gms':
      return (turn) => post(turn, '/v1/gms/mcast', { payload: `message ${turn}` });
    case 'raft': {
      let leader = 0;
      return async (turn) => {
        const put = { type: 'put', key: `key ${turn % 500}`, value: 'x'.repeat(500) };
        await post(leader, '/v1/raft/map', put).catch((cause: unknown) => {
          leader++; // only the leader takes it
          throw cause;
        });
      };
    }
    case 'kv':
      return keyLoad(connectKv({ servers: urls.map((url) => new URL(url).host) }));
    case 'dfs':
      return async (turn) => {
        const url = `${urlOf(turn)}/v1/dfs/files/file${turn % 40}`;
        if (turn % 7 === 0) return responded(fetch(url, { method: 'DELETE' }), 404);
        if (turn % 3 > 0) return responded(fetch(url), 404);
        return responded(fetch(url, { method: 'PUT', body: randomBytes(turn % 10 === 0 ? megabyte : 4_096) }));
      };
    case 'chat': {
      const client = await chatClient(dir);
      await client.register('ann', 'password of ann');
      await client.login('ann', 'password of ann');
      return (turn) =>
        turn % 10 === 0 ? client.history('general', { limit: 100 }) : client.send('general', `text ${turn}`);
    }
    case 'tracker': {
      const tracker = `127.0.0.1:${nodes[0]?.ports['tracker']}`;
      return async (turn) => {
        const opened = await openMessenger({ tracker, nick: `m${turn % 100}` });
        await opened.messenger.start();
        await opened.messenger.join('tea', { order: 'total' });
        opened.messenger.send('tea', 'milk?');
        await opened.close();
      };
    }
    default: // membership needs no requests
      return (turn) => responded(fetch(`${urlOf(turn)}/v1/swim/members`));
  }
}

/** Reads the whole response. @throws Error a refusal with another status than `expected` */
async function responded(asked: Promise<Response>, expected?: number): Promise<void> {
  const response = await asked;
  const body = await response.arrayBuffer();
  if (!response.ok && response.status !== expected) {
    throw new Error(`${response.status} ${Buffer.from(body).toString()}`);
  }
}

/** Puts, gets, transactions, a watch, leases and locks. */
function keyLoad(kv: Kv): (turn: number) => Promise<unknown> {
  void (async () => {
    for await (const _ of kv.watch({ prefix: 'key' }));
  })().catch(() => {});
  return async (turn) => {
    const key = `key ${turn % 1_000}`;
    if (turn % 50 === 0) return (await kv.lock(`lock ${turn % 7}`, { ttlMs: 5_000 })).release();
    return turn % 3 === 0 ? kv.put(key, randomBytes(200).toString('hex')) : kv.get(key);
  };
}

async function startEmbedded(dir: string): Promise<readonly ChildProcess[]> {
  const binds = (await freeBasePorts('127.0.0.1', 3, portStep(['kv']))).map((port) => `127.0.0.1:${port}`);
  const children = binds.map((bind, index) => {
    const options = { name: `e${index + 1}`, bind, join: binds, expect: 3, dataDir: join(dir, String(index)) };
    const args = [
      ...process.execArgv,
      fileURLToPath(import.meta.url),
      '--pause',
      values.pause,
      '--embedded',
      JSON.stringify(options),
    ];
    return spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  });
  const isReady = (child: ChildProcess): Promise<unknown> =>
    Promise.race([
      once(child.stdout as NodeJS.ReadableStream, 'data'),
      once(child, 'exit').then(() => Promise.reject(new Error('a program with openKv has ended'))),
    ]);
  await Promise.all(children.map(isReady));
  return children;
}

/** A program that has the store in its own process. */
async function embed(options: Parameters<typeof openKv>[0]): Promise<void> {
  const use = keyLoad(await openKv(options));
  await fillCaches('embedded', use);
  console.log('ready');
  for (let turn = 0; ; turn++) {
    await use(turn).catch(() => {});
    await sleep(pauseMs);
  }
}
