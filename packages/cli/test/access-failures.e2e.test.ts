// Each place that decides about access, against each failure of what it depends on. Callers without the right try
// throughout the failure and the recovery, and never get in. Callers with the right get in afterwards.
//
// `back` has the chat, the tracker, and the only vote of each Raft group. `front` has the page and the port for S3.
// A tracker without a disk is in the tracker's `admission.test.ts`.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { silentLogger } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { TestClient, type Key } from '@grp/testkit/s3-client';
import { eventually } from '@grp/testkit/until';
import { openTrackerClient } from '@grp/tracker';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startGrp, type GrpProcess } from './support/process.ts';
import { greetRaft } from './support/raft-greeting.ts';

type Name = 'back' | 'front';

/** What a caller shows at each place. */
interface Caller {
  readonly session: string;
  readonly s3Key: Key;
  readonly token: string;
  readonly channelKey: string;
  readonly clusterKey: Uint8Array | undefined;
}

const folder = mkdtempSync(join(tmpdir(), 'grp-access-failures-'));
const password = 'a long password';
const tokens = { all: 'the-token-of-the-operator', metrics: 'the-token-of-the-scraper' };
const clusterKey = randomBytes(32);
const timeoutMs = 10_000;

const [backPort = 0, frontPort = 0] = await freePorts(2, 12);
const offsets = { swim: 0, tracker: 3, raft: 4, chat: 5, http: 7, kv: 8, s3: 10, web: 11 };
const portOf = (name: Name, port: keyof typeof offsets) => (name === 'back' ? backPort : frontPort) + offsets[port];
const at = (name: Name, port: keyof typeof offsets): string => `127.0.0.1:${portOf(name, port)}`;
const running = new Map<Name, GrpProcess>();

/** Each resolves with whether the caller gets in. An error counts as a refusal. */
const places: Readonly<Record<string, (caller: Caller) => Promise<boolean>>> = {
  page: ({ session }) =>
    isServed(`${at('front', 'web')}/v1/dfs/files/payroll/may`, { headers: { cookie: `grp-session=${session}.ann` } }),
  chat: ({ session }) => withChat(async (chat) => (await chat.as(session).history('plans', { timeoutMs })).length > 0),
  S3: async ({ s3Key }) =>
    (await new TestClient(portOf('front', 's3'), s3Key).send('GET', '/payroll/may')).status === 200,
  'HTTP API': ({ token }) =>
    isServed(`${at('front', 'http')}/v1/dfs/files/payroll/may`, { headers: { authorization: `Bearer ${token}` } }),
  "etcd's API": ({ token }) =>
    isServed(`${at('front', 'kv')}/v3/kv/range`, {
      method: 'POST',
      headers: { authorization: token, 'content-type': 'application/json' },
      body: '{"key":"YQ=="}',
    }),
  tracker: ({ channelKey }) => joinChannel(channelKey),
  "Raft's port": ({ clusterKey: key }) =>
    greetRaft(at('front', 'raft'), { group: 'kv', from: 'back', to: frontServer, key }),
};

interface Failure {
  /** Must call `withdraw`, which takes the rights of a caller. */
  begin(withdraw: () => Promise<void>): Promise<unknown>;
  end(): Promise<unknown>;
}

const signal = (name: NodeJS.Signals) => running.get('back')?.child.kill(name);
const freeze: Failure['begin'] = (withdraw) => withdraw().then(() => signal('SIGSTOP'));
const thawAfter = (ms: number) => sleep(ms).then(() => signal('SIGCONT'));

const failures: Readonly<Record<string, Failure>> = {
  'is late': { begin: freeze, end: () => thawAfter(3_500) },
  'is silent beyond all timeouts': { begin: freeze, end: () => thawAfter(timeoutMs + 2_000) },
  'resets its connections, and restarts': {
    begin: freeze,
    async end() {
      await sleep(500);
      await kill('back');
      start('back');
    },
  },
  'is silent only on the port of Raft, so that the front node keeps outdated rights': {
    async begin(withdraw) {
      await block([at('back', 'raft'), at('front', 'raft')]);
      await withdraw();
      await expect.poll(() => operate('front', 'GET /v1/raft/status?group=dfs-meta')).toMatchObject({ leader: null });
    },
    end: () => sleep(2_000).then(() => block([])),
  },
  'is late, and the front node restarts with outdated rights': {
    async begin(withdraw) {
      await kill('front');
      await freeze(withdraw);
      start('front');
    },
    async end() {
      await eventually(() => fetch(`http://${at('front', 'http')}/livez`));
      await thawAfter(3_500);
    },
  },
};

function start(name: Name): void {
  const own = {
    back: ['--role', 'chat,dfs,kv,tracker'],
    front: [
      '--role',
      'dfs,kv',
      '--s3',
      at(name, 's3'),
      '--web',
      at(name, 'web'),
      '--web-files',
      '--join',
      at('back', 'swim'),
    ],
  };
  const files = ['--data-dir', name, '--key-file', 'key', '--token-file', 'tokens'];
  const flags = ['--name', name, '--bind', at(name, 'swim'), '--dfs-replicas', '1', '--timeout', '0'];
  running.set(name, startGrp(['node', 'start', ...own[name], ...files, ...flags], {}, folder));
}

async function block(addresses: readonly string[]): Promise<void> {
  for (const name of running.keys()) await operate(name, 'POST /v1/node/faults', { block: addresses });
}

async function kill(name: Name): Promise<void> {
  running.get(name)?.child.kill('SIGKILL');
  await running.get(name)?.ended;
}

async function isServed(url: string, init: RequestInit = {}): Promise<boolean> {
  const response = await fetch(`http://${url}`, { ...init, signal: AbortSignal.timeout(timeoutMs) });
  await response.arrayBuffer();
  return response.ok;
}

async function operate<Result>(name: Name, route: string, body?: object): Promise<Result> {
  const [method = '', path] = route.split(' ');
  const headers = { authorization: `Bearer ${tokens.all}`, 'content-type': 'application/json' };
  const response = await fetch(`http://${at(name, 'http')}${path}`, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${route}: ${await response.text()}`);
  return (await response.json()) as Result;
}

function withChat<Result>(use: (chat: ChatClient) => Promise<Result>): Promise<Result> {
  const chat = new ChatClient({ servers: [at('back', 'chat')], logger: silentLogger });
  return use(chat).finally(() => chat.close());
}

/** Creates the channel if the tracker does not know it. */
async function joinChannel(key: string): Promise<boolean> {
  const nick = `guest${randomBytes(4).toString('hex')}`;
  await using client = await openTrackerClient({ tracker: at('back', 'tracker'), nick, address: '127.0.0.1:1' });
  return (await client.join('tea', { key, create: true })).view.members.length > 0;
}

/** The places that let a caller in. */
async function openTo(caller: Caller): Promise<readonly string[]> {
  const results = await Promise.all(Object.values(places).map((enter) => enter(caller).catch(() => false)));
  return Object.keys(places).filter((_, index) => results[index]);
}

const login = (name: string): Promise<string> => withChat((chat) => chat.login(name, password));
const newS3Key = (): Promise<Key> => operate('back', 'POST /v1/dfs/key', { user: 'admin' });
let ann: Caller;
let frontServer: string;

beforeAll(async () => {
  writeFileSync(join(folder, 'key'), clusterKey.toString('base64'), { mode: 0o600 });
  writeFileSync(join(folder, 'tokens'), `${tokens.all}\n${tokens.metrics} right=metrics`, { mode: 0o600 });
  start('back');
  await eventually(() => operate('back', 'GET /readyz'));
  for (const name of ['ann', 'bob']) await operate('back', 'POST /v1/chat/create-account', { name, password });
  await operate('back', 'POST /v1/dfs/bucket', { name: 'payroll', owner: 'admin', allow: { '@ann': 'read' } });
  await operate('back', 'PUT /v1/dfs/files/payroll/may', { ann: 100 });

  ann = { session: await login('ann'), s3Key: await newS3Key(), token: tokens.all, channelKey: 'sesame', clusterKey };
  await joinChannel(ann.channelKey);
  await withChat(async (chat) => {
    await chat.as(ann.session).createRoom('plans');
    await chat.as(ann.session).send('plans', 'secret');
  });
  start('front');
  await eventually(() => operate('front', 'GET /readyz'));
  frontServer = (await operate<{ id: string }>('front', 'GET /v1/raft/status?group=kv')).id;
}, 120_000);

afterAll(async () => {
  await Promise.all([kill('back'), kill('front')]);
  rmSync(folder, { recursive: true, force: true });
});

test.each(Object.entries(failures))(
  'nobody gets in without the right while the back node %s',
  { timeout: 120_000 },
  async (_, failure) => {
    const untilOpen = (caller: Caller, wanted: readonly string[]) =>
      expect.poll(() => openTo(caller), { timeout: 60_000, interval: 1_000 }).toEqual(wanted);
    onTestFinished(() => void signal('SIGCONT'));

    const former = {
      session: await login('bob'),
      s3Key: await newS3Key(),
      token: tokens.metrics,
      channelKey: 'wrong',
      clusterKey: undefined,
    };
    await withChat((chat) => chat.as(ann.session).addMember('plans', 'bob'));
    await untilOpen(former, ['chat', 'S3']);
    await newS3Key(); // with a later entry, the front node stores that the key is committed

    // The page remembers the first session, and would not ask the chat.
    const bob = { ...former, session: await login('bob') };
    await failure.begin(async () => {
      await withChat((chat) => chat.as(ann.session).removeMember('plans', 'bob'));
      await operate('back', 'POST /v1/dfs/revoke', { id: bob.s3Key.id });
      await sleep(2_000); // a revocation may take this long
    });

    const attempts = [openTo(bob)];
    const timer = setInterval(() => attempts.push(openTo(bob)), 1_500);
    onTestFinished(() => clearInterval(timer));
    await failure.end();
    await untilOpen(ann, Object.keys(places));
    clearInterval(timer);
    expect((await Promise.all([...attempts, openTo(bob)])).flat()).toEqual([]);
  },
);
