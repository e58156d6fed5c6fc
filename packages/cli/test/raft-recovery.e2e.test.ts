// A chat of three processes is backed up while people write, restored under another name, and continues from one survivor.
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { killNode, restartNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { nodeFiles, readState } from '../src/client/cluster-state.ts';
import { chatClient, judge, write } from '../src/commands/demo/chat-act.ts';
import { runGrp, startGrp, type GrpProcess } from './support/process.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-recovery-'));
const here = ['--dir', dir];
const file = join(dir, 'chat.backup');
const password = 'password of ann';
const restarted = { empty: false, timeoutMs: 30_000 };
const others: GrpProcess[] = [];
let client: ChatClient;

beforeAll(async () => {
  const up = await runGrp('cluster', 'up', '-n', '3', '--role', 'chat', '--base-port', '0', '--detach', ...here);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
  client = await chatClient(dir);
  await client.register('ann', password);
  await client.login('ann', password);
}, 120_000);
afterAll(async () => {
  client?.close();
  for (const { child } of others) child.kill('SIGKILL');
  killClusterNow(dir);
  await Promise.all(others.map(({ ended }) => ended));
  rmSync(dir, { recursive: true, force: true });
});

/** What one server has in its own copy of the room. */
async function readCopy(node: string): Promise<readonly string[]> {
  const one = await chatClient(dir, client.token, [node]);
  try {
    return (await one.history('general', { local: true })).map(({ text }) => text);
  } finally {
    one.close();
  }
}

/** Starts the first server of a new chat, and logs in there. */
async function clientOfNew(data: string, name: string): Promise<ChatClient> {
  const node = ['node', 'start', '--role', 'chat', '--name', name, '--data-dir', data, '--bind', '127.0.0.1:0'];
  const started = startGrp([...node, '--http', '127.0.0.1:0', '--json']);
  others.push(started);
  const { ports } = JSON.parse(await started.line(/"ports"/)) as { readonly ports: { readonly chat: number } };
  const reader = new ChatClient({ servers: [`127.0.0.1:${ports.chat}`] });
  await reader.login('ann', password);
  return reader;
}

describe('a running chat', () => {
  test('is backed up while people write: everything acknowledged before is in the restored group', async () => {
    const writing = new AbortController();
    const writer = write(client, 'general', 'ann', writing.signal);
    await sleep(1_000);
    const before = await client.send('general', 'the last one before the backup');
    const backup = await runGrp('raft', 'backup', file, '--node', 'n2', ...here);
    writing.abort();
    const written = await writer;
    expect(backup).toMatchObject({ code: 0, documents: [{ schema: 'grp.raft.backup/1', group: 'chat' }] });
    expect(statSync(file).mode & 0o077).toBe(0);

    const data = join(dir, 'restored');
    const restored = await runGrp('raft', 'restore', file, '--data-dir', data, '--name', 'new1');
    expect(restored).toMatchObject({ code: 0, documents: [{ schema: 'grp.raft.restore/1', group: 'chat' }] });
    const reader = await clientOfNew(data, 'new1');
    try {
      const history = await reader.history('general');
      const acknowledged = written.acknowledged.filter(({ sequence }) => sequence < before.sequence);
      expect(acknowledged.length).toBeGreaterThan(5);
      expect(judge(history, [{ ...written, acknowledged: [...acknowledged, before] }])).toEqual([]);
      const { sequence, skipped = 0 } = await reader.send('general', 'the new group goes on');
      expect([sequence > 1e14, sequence - skipped]).toEqual([true, history.length + 1]);
      expect(await readCopy('n1')).not.toContain('the new group goes on');
    } finally {
      reader.close();
    }
  });

  test('is exported, and an import begins a new chat with the same history', async () => {
    const lines = join(dir, 'chat.jsonl');
    const exported = await runGrp('chat', 'export', lines, ...here);
    expect(exported).toMatchObject({ code: 0, documents: [{ accounts: 1, rooms: 1 }] });
    expect(statSync(lines).mode & 0o077).toBe(0);
    const data = join(dir, 'imported');
    const command = ['chat', 'import', lines, '--data-dir', data, '--name', 'new2'];
    expect(await runGrp(...command)).toMatchObject({ code: 0, documents: [{ accounts: 1, withoutPassword: 0 }] });
    expect((await runGrp(...command)).code).toBe(6); // twice is not double
    const reader = await clientOfNew(data, 'new2');
    try {
      expect(await reader.history('general')).toEqual(await client.history('general'));
    } finally {
      reader.close();
    }
  });

  test('has backups that say what is wrong with them', async () => {
    const whole = readFileSync(file);
    const check = async (bytes: Uint8Array): Promise<readonly unknown[]> => {
      writeFileSync(join(dir, 'other.backup'), bytes);
      const { code, documents } = await runGrp('raft', 'restore', join(dir, 'other.backup'), '--check');
      return [code, (documents[0] as { error?: { code: string } }).error?.code];
    };
    expect(await check(whole)).toEqual([0, undefined]);
    expect(await check(whole.subarray(0, -1))).toEqual([1, 'STORAGE_BACKUP_INCOMPLETE']);
    const altered = Buffer.from(whole);
    altered[altered.length >> 1] = (altered[altered.length >> 1] as number) ^ 1;
    expect(await check(altered)).toEqual([1, 'STORAGE_BACKUP_DAMAGED']);
    expect(await check(Buffer.from('no backup'))).toEqual([2, 'STORAGE_NO_BACKUP']);
    const again = await runGrp('raft', 'restore', file, '--data-dir', nodeFiles(dir, 'n1').data, '--name', 'n1');
    expect(again.code).toBe(6); // the directory is in use
  });
});

describe('a chat whose majority is gone permanently', () => {
  test('continues from the survivor; the servers of the old group come back and stay outside', async () => {
    const all = ['n1', 'n2', 'n3'];
    await client.send('general', 'everybody has this');
    for (const id of all) await expect.poll(() => readCopy(id)).toContain('everybody has this');
    for (const id of all) await killNode(dir, id);
    const recover = ['raft', 'recover', '--data-dir', nodeFiles(dir, 'n1').data];
    expect(await runGrp(...recover)).toMatchObject({
      code: 2,
      documents: [{ error: { code: 'RECOVERY_NOT_CONFIRMED' } }],
    });
    expect(await runGrp(...recover, '--accept-data-loss')).toMatchObject({
      code: 0,
      documents: [{ schema: 'grp.raft.recover/1', group: 'chat', id: 'n1', formerVoters: all }],
    });
    await restartNode(dir, 'n1', restarted);
    const survivor = await chatClient(dir, client.token, ['n1']);
    try {
      await survivor.send('general', 'the survivor goes on');
      // New accounts now have indexes of 15 digits, which name their direct conversations.
      for (const name of ['bob', 'eve']) await survivor.register(name, password);
      await survivor.login('bob', password);
      await survivor.send('@eve', 'hello');
      expect(await survivor.history('@eve')).toMatchObject([{ from: 'bob', text: 'hello' }]);
      for (const id of ['n2', 'n3']) await restartNode(dir, id, restarted);
      // Two of three are a majority: the survivor tells them to stop.
      for (const id of ['n2', 'n3']) {
        const { http = '' } = (await readState(dir))?.nodes.find((node) => node.id === id) ?? {};
        const reason = async () => (await fetch(`${http}/readyz?verbose`)).text();
        await expect.poll(reason).toContain('continues from another server');
      }
      const old = await chatClient(dir, client.token, ['n2', 'n3']);
      await expect(old.send('general', 'to the old group', { timeoutMs: 3_000 })).rejects.toMatchObject({
        code: expect.any(String),
      });
      old.close();
      await survivor.send('general', 'and is alone');
      const http = (await readState(dir))?.nodes.find(({ id }) => id === 'n1')?.http ?? '';
      expect((await runGrp('raft', 'status', '--node', http)).documents[0]).toMatchObject({ voters: ['n1'] });
    } finally {
      survivor.close();
    }
  });
});
