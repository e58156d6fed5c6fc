// Nodes of release 0.1.0 and of today run the key-value store, the chat and the file store together, under writes. They
// lead in turn, and restore each other's snapshots. No node may find the replicas different.
//
//   npm run soak -- mixed-replicas [--checkout NAME=FOLDER]… [--cache FOLDER] [--base-port N]
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { packRelease, releaseIn, type Release } from './support/releases.ts';

const { values } = parseArgs({
  options: {
    checkout: { type: 'string', multiple: true, default: [] },
    cache: { type: 'string', default: join(tmpdir(), 'grp-releases') },
    'base-port': { type: 'string', default: '21700' },
  },
});
const checkouts = new Map(values.checkout.map((text) => text.split('=') as [string, string]));
const [older, today] = ['ceb86d0e', 'today'].map((name) => {
  const checkout = checkouts.get(name);
  return checkout === undefined ? packRelease(name, values.cache) : releaseIn(name, checkout);
}) as [Release, Release];

const nodes = ['a', 'b', 'c'];
const groups = ['kv', 'chat', 'dfs-meta'];
const offsets = { base: 0, chat: 5, http: 7 };
const patient = { timeoutMs: 120_000 };
const folder = mkdtempSync(join(tmpdir(), 'grp-mixed-'));
const running = new Map<string, { readonly child: ChildProcess; readonly release: Release }>();
const logOf = (name: string): string => join(folder, `${name}.log`);

function addressOf(name: string, port: keyof typeof offsets): string {
  return `127.0.0.1:${Number(values['base-port']) + 20 * nodes.indexOf(name) + offsets[port]}`;
}

/** Repeats `attempt` until it succeeds. A failed assertion ends the run at once. */
async function eventually<Value>(attempt: () => Promise<Value>): Promise<Value> {
  for (const deadline = Date.now() + patient.timeoutMs; ; await sleep(250))
    try {
      return await attempt();
    } catch (cause) {
      if (cause instanceof assert.AssertionError || Date.now() > deadline) throw cause;
    }
}

async function http(name: string, path: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(`http://${addressOf(name, 'http')}${path}`, init);
  const text = await response.text();
  assert.doesNotMatch(text, /RAFT_REPLICAS_DIFFER/);
  if (!response.ok) throw new Error(`${name} ${path}: ${response.status} ${text}`);
  return text;
}

async function ask(name: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return JSON.parse(await http(name, path, body && post)) as Record<string, unknown>;
}

async function stop(name: string, signal: NodeJS.Signals): Promise<void> {
  const child = running.get(name)?.child;
  if (child?.exitCode === null && child.kill(signal)) await once(child, 'exit');
  running.delete(name);
}

async function start(name: string, release: Release): Promise<void> {
  const [program, ...first] = release.command;
  const place = ['--name', name, '--bind', addressOf(name, 'base'), '--data-dir', join(folder, name)];
  const seeds = ['--join', nodes.map((one) => addressOf(one, 'base')).join(','), '--expect', '3'];
  const log = openSync(logOf(name), 'a');
  const args = [...first, 'node', 'start', '--role', 'kv,chat,dfs', ...place, ...seeds];
  running.set(name, { child: spawn(program, args, { cwd: folder, stdio: ['ignore', log, log] }), release });
  closeSync(log);
  await eventually(() => http(name, '/readyz'));
}

const snapshot = (name: string) =>
  Promise.all(groups.map((group) => eventually(() => ask(name, '/v1/raft/snapshot', { group }))));

async function lead(name: string, group: string): Promise<void> {
  const { id, role, leader } = await ask(name, `/v1/raft/status?group=${group}`);
  if (role === 'leader') return;
  await ask(String(leader).charAt(0), '/v1/raft/transfer', { group, id });
  throw new Error(`${name} does not lead ${group}`);
}

const kv = connectKv({ servers: nodes.map((name) => addressOf(name, 'http')), ...patient });
const chat = new ChatClient({ servers: nodes.map((name) => addressOf(name, 'chat')) });
const writing = { count: 0, isOver: false };

/** Commands of many kinds. Some are refused, which is an outcome, too. */
async function write(number: number): Promise<void> {
  const key = `key-${number % 7}`;
  const lease = number % 4 === 0 ? await kv.grantLease(2) : undefined;
  const revision = await kv.put(key, `${number}`, lease === undefined ? {} : { lease: lease.id });
  await kv.txn({ if: [{ key, value: `${number - (number % 2)}` }], do: [{ delete: `key-${number % 5}` }] });
  if (number % 20 === 19) await kv.compact(revision).catch(() => {});
  const room = `room-${number % 3}`;
  const { sequence } = await chat.send(room, `message ${number}`, patient);
  if (number % 5 === 0) await chat.deleteMessage(room, sequence + (number % 2), patient).catch(() => {});
  if (number % 7 === 0) await chat.markRead(room, sequence, patient);
  const body = randomBytes(number % 2 === 0 ? 100 : 40_000);
  const file = (init: RequestInit) => http([...running.keys()][0] ?? '', `/v1/dfs/files/file-${number % 6}`, init);
  await eventually(() => file({ method: 'PUT', body }));
  if (number % 5 === 0) await file({ method: 'DELETE' }).catch(() => {});
}

/** Compares the states, which needs a leader of today's release. Until then, the given node leads. */
async function check(what: string, leader: string): Promise<void> {
  for (const group of groups) await eventually(() => lead(leader, group));
  for (const until = writing.count + 10; writing.count < until;) await Promise.race([sleep(100), writer]);
  const newer = nodes.filter((name) => running.get(name)?.release === today);
  for (const group of newer.length === 0 ? [] : groups)
    await eventually(async () => {
      await lead(newer[0] ?? '', group);
      const { digests } = await ask(newer.at(-1) ?? '', '/v1/raft/verify', { group });
      const compared = Object.entries(digests as object).filter(([, digest]) => digest !== null);
      assert.equal(new Set(compared.map(([, digest]) => digest as string)).size, 1);
      if (compared.length !== newer.length) throw new Error(`${group}: ${JSON.stringify(digests)}`);
    });
  for (const name of nodes) assert.doesNotMatch(readFileSync(logOf(name), 'utf8'), /replicas-differ|raft\.fault/);
  console.log(`${what}: ${newer.length} copies of each store were compared, after ${writing.count} rounds of writes`);
}

let writer: Promise<void> | undefined;
try {
  await Promise.all(nodes.map((name) => start(name, older)));
  await chat.register('ann', 'correct horse battery', patient);
  await chat.login('ann', 'correct horse battery', patient);
  writer = (async () => {
    for (; !writing.isOver; await sleep(100)) await write(writing.count++);
  })();
  await check('all nodes have 0.1.0', 'a');
  await snapshot('b');
  for (const name of ['b', 'c']) {
    await stop(name, 'SIGKILL');
    await start(name, today);
  }
  await check('b has restored a snapshot of 0.1.0, c has replayed its log, and 0.1.0 leads', 'a');
  await snapshot('c');
  await stop('c', 'SIGTERM');
  await start('c', older);
  await check("0.1.0 has restored a snapshot of today's release, which leads", 'b');
  for (const name of ['a', 'c']) {
    await snapshot(name);
    await stop(name, 'SIGTERM');
    await start(name, today);
  }
  await check("all nodes have today's release, two with the state that 0.1.0 has built", 'c');
  writing.isOver = true;
  await writer;
} catch (cause) {
  for (const name of nodes) process.stderr.write(`--- ${name}\n${readFileSync(logOf(name), 'utf8').slice(-3_000)}\n`);
  throw cause;
} finally {
  writing.isOver = true;
  writer?.catch(() => {});
  chat.close();
  await kv.close();
  for (const name of nodes) await stop(name, 'SIGKILL');
  rmSync(folder, { recursive: true, force: true });
}
