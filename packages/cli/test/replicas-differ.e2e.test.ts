// Three real nodes, of which one stores another text than it was sent, in each of its stores.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ChatClient, ChatMachine } from '@grp/chat';
import { DfsMeta } from '@grp/dfs';
import { connectKv, type Kv } from '@grp/kv';
import { KvMachine } from '@grp/kv/internal';
import { createNode, type Node } from '@grp/node';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test, vi } from 'vitest';
import { grp } from './support/run.ts';

const groups = ['chat', 'dfs-meta', 'kv'];
const longWait = { timeoutMs: 60_000 };

/** From now on, this machine reads `right` in a command as `wrong`. */
function plant(found: unknown): void {
  const machine = found as { apply(command: Uint8Array, index: number): Uint8Array };
  const apply = machine.apply.bind(machine);
  machine.apply = (command, index) =>
    apply(Buffer.from(Buffer.from(command).toString('latin1').replace('right', 'wrong'), 'latin1'), index);
}

async function ask(node: Node, path: string, body?: object): Promise<Record<string, unknown>> {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return (await (await fetch(node.http + path, body && post)).json()) as Record<string, unknown>;
}

const fetchText = async (node: Node, path: string): Promise<string> => (await fetch(node.http + path)).text();
const statusOf = (node: Node, group: string) => ask(node, `/v1/raft/status?group=${group}`);
const verify = (node: Node, group: string) => grp('raft', 'verify', '--group', group, '--node', node.http, '--json');
const alarms = async (node: Node) =>
  (await fetchText(node, '/metrics')).match(/^grp_raft_replicas_differ.* 1$/gm)?.length;

test('a node whose copies differ is quarantined, is reported, and is refilled by an operator', async () => {
  const folder = await temporaryFolder();
  const errors: string[] = [];
  const start = async (name: string, others: readonly Node[]): Promise<Node> => {
    const node = await createNode({
      roles: ['swim', 'kv', 'chat', 'dfs'],
      name,
      bind: '127.0.0.1:0',
      http: '127.0.0.1:0',
      dataDir: join(folder, name),
      join: others.map((other) => `127.0.0.1:${other.status().ports.swim}`),
      expect: 3,
      onError: ({ code }) => void errors.push(`${name} ${code}`),
    });
    onTestFinished(() => node.stop({ leave: false }));
    await node.start();
    return node;
  };
  const a = await start('a', []);
  const b = await start('b', [a]);
  const spies = [
    vi.spyOn(KvMachine.prototype, 'onApplied'),
    vi.spyOn(ChatMachine.prototype, 'onMessage'),
    vi.spyOn(DfsMeta.prototype, 'onApplied'),
  ];
  const c = await start('c', [a, b]);
  for (const spy of spies) {
    plant(spy.mock.contexts[0]);
    spy.mockRestore();
  }
  await expect.poll(() => [a, b, c].flatMap((node) => node.status().notReady)).toEqual([]);
  const [kv, oddKv] = [a.kv as Kv, c.kv as Kv];
  const chat = new ChatClient({ servers: [`127.0.0.1:${c.status().ports.chat}`] });
  onTestFinished(() => chat.close());
  await chat.register('ann', 'correct horse battery');
  await chat.login('ann', 'correct horse battery');
  const write = async (text: string): Promise<void> => {
    // Until its quarantine, c may respond. It then finds another text or name in its copy, and refuses the stored write.
    const isFirst = text === 'right-1';
    const sending = chat.send('general', text, longWait).catch((cause: unknown) => {
      if (!isFirst || (cause as { code?: string }).code !== 'CHAT_REQUEST_INVALID') throw cause;
    });
    await Promise.all([kv.put(text, text, longWait), sending]);
    await expect
      .poll(async () => (await fetch(`${a.http}/v1/dfs/files/${text}`, { method: 'PUT', body: 'x' })).status)
      .toBeOneOf(isFirst ? [201, 400] : [201]);
  };

  // The difference is found, on a node that leads at least at first.
  const events: string[] = [];
  const { body } = await fetch(`${a.http}/v1/events`);
  body
    ?.pipeTo(new WritableStream({ write: (bytes: Uint8Array) => void events.push(Buffer.from(bytes).toString()) }))
    .catch(() => {});
  await write('right-1');
  const everything = oddKv.watch({ prefix: '' }, { fromRevision: 1 });
  await everything.next();
  const followed = chat.watch('general');
  await followed.next();
  const refusal = { code: 1, stdout: expect.stringMatching(/between the entries.*disagrees with c/) as string };
  for (const group of groups) await expect.poll(() => verify(a, group)).toMatchObject(refusal);

  // Each node reports it.
  await expect.poll(() => c.status().notReady.map(({ code }) => code)).toEqual(groups.map(() => 'differs'));
  expect(c.status().notReady[0]?.reason).toContain(`grp raft refill --data-dir ${join(folder, 'c')}`);
  expect((await fetch(`${c.http}/readyz`)).status).toBe(503);
  await expect.poll(() => Promise.all([a, b, c].map(alarms))).toEqual([3, 3, 3]);
  expect(b.status().warnings?.filter(({ code }) => code === 'replicas')).toHaveLength(3);
  // A node that first hears only one other server tells it again when it knows the majority.
  expect([...new Set(errors)].toSorted()).toEqual(['a', 'b', 'c'].map((name) => `${name} RAFT_REPLICAS_DIFFER`));
  await expect.poll(() => events.join('')).toMatch(/"type":"differ".*"odd":\["c"\]/);

  // It gives nothing from its own copies, also not to those who follow them already.
  await write('right-2');
  const unavailable = { code: 'KV_UNAVAILABLE', message: expect.stringContaining('disagrees with c') as string };
  await expect(oddKv.get('right-1')).rejects.toMatchObject(unavailable);
  await expect(oddKv.get('right-1', { local: true })).rejects.toMatchObject(unavailable);
  await expect(everything.next()).rejects.toMatchObject(unavailable);
  expect(await ask(c, '/v1/kv/watch', { key: 'YQ==', fromRevision: 1 })).toMatchObject({ error: unavailable });
  const client = connectKv({ servers: [c.http, a.http] });
  onTestFinished(() => client.close());
  expect(await client.get('right-1')).toMatchObject({ value: 'right-1' });
  expect((await followed.next()).value).toMatchObject({ text: 'right-2' });
  for (const path of ['/v1/dfs/ls?local', '/v1/dfs/files/wrong-1?local']) {
    expect(await ask(c, path)).toMatchObject({ error: { code: 'RAFT_REPLICAS_DIFFER' } });
  }
  expect(await ask(c, '/v1/dfs/ls')).toMatchObject({ files: [{ name: 'right-1' }, { name: 'right-2' }] });

  // Without it, a would have no majority. It stores and votes, but does not lead.
  await b.stop({ leave: false });
  await write('right-3');
  for (const group of groups) {
    await expect.poll(() => statusOf(c, group)).toMatchObject({ role: 'follower', leader: 'a' });
  }
  const newB = await start('b', [a]);

  const refill = (group: string, ...more: string[]) =>
    grp('raft', 'refill', '--data-dir', join(folder, 'c'), '--group', group, '--json', ...more);
  expect((await refill('kv', '--accept-data-loss')).stdout).toContain('NODE_DATA_DIR_LOCKED');
  await expect.poll(() => newB.status().notReady).toEqual([]);
  await c.stop({ leave: false });
  expect((await refill('kv')).stdout).toContain('RECOVERY_NOT_CONFIRMED');
  for (const group of groups) {
    const { code, lines } = await refill(group, '--accept-data-loss');
    expect([code, existsSync(join(String(lines[0]?.['folder']), 'raft', group))]).toEqual([0, true]);
  }
  const newC = await start('c', [a, newB]);
  const nodes = [a, newB, newC];
  await expect.poll(() => nodes.flatMap((node) => node.status().notReady)).toEqual([]);
  await expect.poll(() => Promise.all(nodes.map(alarms))).toEqual([undefined, undefined, undefined]);
  for (const group of groups) {
    await expect.poll(async () => (await verify(newC, group)).lines).toMatchObject([{ isEqual: true }]);
  }
  expect(await newC.kv?.get('right-3', { local: true })).toMatchObject({ value: 'right-3' });
});
