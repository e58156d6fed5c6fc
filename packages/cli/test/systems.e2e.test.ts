// What `npm test` does with real processes: one path through each system and each role, across a crash.
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { TestClient, type Key } from '@grp/testkit/s3-client';
import { until } from '@grp/testkit/until';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { killClusterNow } from '../src/commands/cluster/control.ts';
import { readStateNow } from '../src/client/cluster-state.ts';
import { runGrp } from './support/process.ts';
import { membersOf, startTalker, TrackerNode } from './support/talker.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-systems-'));
const names = ['n1', 'n2', 'n3'];
const password = 'correct horse battery';
const longWait = { timeoutMs: 60_000 };
const content = randomBytes(400_000);

/** Runs a command of the cluster. A leader may change at any time, so it repeats the command until it succeeds. */
// oxlint-disable-next-line typescript/no-explicit-any -- the tests compare the fields that they read
async function grp(line: string, node?: string): Promise<Record<string, any>> {
  const [words = '', command] = line.split(' -- ');
  const flags = ['--dir', dir, ...(node === undefined ? [] : ['--node', node])];
  const argv = [...words.replace('DIR', dir).split(' '), ...flags, ...(command === undefined ? [] : ['--', command])];
  for (const deadline = performance.now() + 60_000; ; await sleep(200)) {
    const { code, documents, stderr } = await runGrp(...argv);
    if (code === 0) return documents.at(-1) ?? {};
    if (code === 2 || performance.now() > deadline) {
      throw new Error(`grp ${line} ended with ${code}: ${JSON.stringify(documents)} ${stderr}`);
    }
  }
}

function readPort(node: string, role: string): number {
  return readStateNow(dir)?.nodes.find(({ id }) => id === node)?.ports[role] as number;
}

let chat: ChatClient;
let s3Key: Key;

/** `write` stores a value through a node. `read` returns through a node what `write` has stored. */
interface Path {
  write(node: string, value: string): Promise<unknown>;
  read(node: string, value: string): Promise<unknown>;
}

const paths: Readonly<Record<string, Path>> = {
  'chat on raft': {
    write: (_, value) => chat.send('general', value, longWait),
    read: async (_, value) =>
      (await chat.history('general', longWait)).flatMap(({ text }) => (text === value ? text : [])).join(),
  },
  dfs: {
    write: (node, value) => grp(`dfs put DIR/sent ${value}`, node),
    async read(node, value) {
      await grp(`dfs get ${value} DIR/${node}-${value}`, node);
      return readFileSync(join(dir, `${node}-${value}`)).equals(content) && value;
    },
  },
  S3: {
    write: (node, value) =>
      expect.poll(() => s3(node).send('PUT', `/photos/${value}`, { body: value })).toMatchObject({ status: 200 }),
    read: async (node, value) => (await s3(node).send('GET', `/photos/${value}`)).text,
  },
  kv: {
    write: (node, value) => grp(`kv put ${value} ${value}`, node),
    read: async (node, value) => (await grp(`kv get ${value}`, node))['entries']?.[0]?.value,
  },
  jobs: {
    write: (node, value) => grp(`job once ${value} --cron @yearly -- true`, node),
    read: async (node, value) => (await grp(`job runs ${value}`, node))['runs']?.[0]?.result === 'ok' && value,
  },
  raft: {
    write: (node, value) => grp(`raft map put ${value} ${value}`, node),
    read: async (node, value) => (await grp(`raft map get ${value}`, node))['value'],
  },
};

function s3(node: string): TestClient {
  return new TestClient(readPort(node, 's3'), s3Key);
}

async function seenBy(node: string): Promise<object> {
  const members = (await grp('swim members', node))['members'] as { name: string; status: string }[];
  return Object.fromEntries(members.map(({ name, status }) => [name, status]));
}

/** Multicasts through each node. All of them must then have one view, and have delivered the same messages. Returns their hash. */
async function orderAmong(nodes: readonly string[]): Promise<unknown> {
  const views = () => Promise.all(nodes.map((node) => grp('gms view', node)));
  await expect
    .poll(async () => (await views()).map(({ view }) => view?.members.length))
    .toEqual(nodes.map(() => nodes.length));
  for (const node of nodes) await grp('gms mcast hello --count 20', node);
  await expect.poll(async () => new Set((await views()).map(({ delivered }) => delivered.orderHash)).size).toBe(1);
  return (await views())[0]?.['delivered'].orderHash;
}

describe('three nodes with all roles, of which the leader of the chat crashes', () => {
  let crashed: string;
  let survivors: [string, string];

  beforeAll(async () => {
    writeFileSync(join(dir, 'sent'), content);
    await grp('cluster up -n 3 --role swim,gms,raft,chat,dfs,kv --base-port 0 --detach --timeout 2m');
    chat = new ChatClient({ servers: names.map((node) => `127.0.0.1:${readPort(node, 'swim') + 5}`) });
    await chat.register('ann', password, longWait);
    await chat.login('ann', password, longWait);
    s3Key = (await grp('dfs key ann')) as Key;
    await grp('dfs bucket photos --owner ann');
  }, 300_000);
  afterAll(() => {
    chat?.close();
    killClusterNow(dir);
    rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  });

  test.each(Object.entries(paths))('%s: a write through one node is read through another', async (_, path) => {
    await path.write('n1', 'before');
    await expect.poll(() => path.read('n2', 'before')).toBe('before');
  });

  test('gms: all members deliver in one order', async () => expect(await orderAmong(names)).toBeTypeOf('string'));

  test('swim: the others find the crash', async () => {
    await expect
      .poll(async () => (crashed = (await grp('raft status --group chat'))['leader']?.slice(0, 2)))
      .toMatch(/^n/);
    survivors = names.filter((node) => node !== crashed) as [string, string];
    await grp(`cluster kill ${crashed}`);
    for (const node of survivors) {
      await expect.poll(() => seenBy(node)).toEqual({ n1: 'alive', n2: 'alive', n3: 'alive', [crashed]: 'down' });
    }
  });

  test('gms: the others continue in a view of two', async () =>
    expect(await orderAmong(survivors)).toBeTypeOf('string'));

  test.each(Object.entries(paths))('%s: the others have lost nothing, and take writes', async (_, path) => {
    await expect.poll(() => path.read(survivors[0], 'before')).toBe('before');
    await path.write(survivors[1], 'after');
  });

  test('swim and gms: the node returns', async () => {
    await grp(`cluster restart ${crashed}`);
    await expect.poll(() => seenBy(survivors[0])).toEqual({ n1: 'alive', n2: 'alive', n3: 'alive' });
    expect(await orderAmong(names)).toBeTypeOf('string');
  });

  test.each(Object.entries(paths))('%s: it serves what was written without it', async (_, path) => {
    await expect.poll(() => path.read(crashed, 'after')).toBe('after');
  });

  test('the console and the web page: it serves them, and a person logs in', async () => {
    const [console, web] = ['http', 'web'].map((role) => `http://127.0.0.1:${readPort(crashed, role)}`);
    for (const url of [console, web]) expect(await (await fetch(`${url}/`)).text()).toMatch(/<script /);
    const body = JSON.stringify({ name: 'ann', password });
    const logIn = () =>
      fetch(`${web}/api/session`, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
    await expect.poll(async () => (await logIn()).json()).toMatchObject({ name: 'ann' });
  });
});

test('messenger and tracker: two of three keep one total order after the tracker and the third have crashed', async () => {
  const tracker = new TrackerNode();
  onTestFinished(() => tracker.kill());
  await tracker.start();
  const all = ['ann', 'bob', 'eve'].map((nick) => startTalker(nick, tracker.address, '--order', 'total'));
  onTestFinished(() => all.forEach(({ child }) => void child.kill('SIGKILL')));
  const living = all.slice(0, 2);
  const talk = async (talkers: typeof all, countAfter: number): Promise<void> => {
    await until(() => talkers.every((one) => membersOf(one).length === talkers.length), `a view of ${talkers.length}`);
    for (const one of talkers) one.type(...Array.from({ length: 10 }, (_, index) => `line ${index}`));
    await until(() => talkers.every((one) => one.transcript().length === countAfter), `${countAfter} messages`);
    for (const one of talkers) expect(one.transcript()).toEqual(all[0]?.transcript());
  };
  await talk(all, 30);
  all[2]?.child.kill('SIGKILL');
  await talk(living, 50);
  await tracker.kill();
  await talk(living, 70);
});
