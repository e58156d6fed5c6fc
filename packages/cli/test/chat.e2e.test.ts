import { randomBytes } from 'node:crypto';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChatClient, ChatMessage } from '@grp/chat';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { killNode, restartNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { untilLed } from '../src/commands/cluster/up.ts';
import { readState } from '../src/client/cluster-state.ts';
import type { RaftStatusDocument } from '@grp/node/api';
import { chatClient, judge, write } from '../src/commands/demo/chat-act.ts';
import { grpWith } from './support/grp-with.ts';
import { runGrp, startGrp } from './support/process.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-chat-'));
const here = ['--dir', dir];
const ids = ['n1', 'n2', 'n3', 'n4', 'n5'];
const password = 'password of ann';

async function fetchStatus(node: string): Promise<RaftStatusDocument> {
  const http = (await readState(dir))?.nodes.find(({ id }) => id === node)?.http ?? '';
  return NodeClient.local(http, 5_000).get<RaftStatusDocument>('/v1/raft/status');
}

/** All nodes of the state that run, and who leads them. */
async function led(nodes: readonly string[] = ids): Promise<string> {
  const state = await readState(dir);
  const targets = (state?.nodes ?? []).filter(({ id }) => nodes.includes(id));
  return untilLed(targets, { timeoutMs: 60_000 });
}

/** What one server has in its own copy. */
async function localHistory(node: string, room: string): Promise<readonly ChatMessage[]> {
  const one = await chatClient(dir, client.token, [node]);
  try {
    return await one.history(room, { local: true });
  } finally {
    one.close();
  }
}

/** Every server's own copy of a room is the same. */
async function untilEqual(room: string): Promise<void> {
  const copies = async () =>
    new Set((await Promise.all(ids.map((id) => localHistory(id, room)))).map((copy) => JSON.stringify(copy)));
  await expect.poll(async () => (await copies()).size).toBe(1);
}

/** Accounts and rooms stay, so each test uses its own. */
const unique = (name: string): string => `${name}-${randomBytes(4).toString('hex')}`;

async function roomWith(...texts: readonly string[]): Promise<string> {
  const room = unique('room');
  await client.join(room);
  for (const text of texts) await client.send(room, text);
  return room;
}

/** It is logged in as ann. The command is logged in, too. */
let client: ChatClient;

beforeAll(async () => {
  const up = await runGrp('cluster', 'up', '-n', '5', '--role', 'chat', '--base-port', '0', '--detach', ...here);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
  client = await chatClient(dir);
  await client.register('ann', password);
  await client.login('ann', password);
  const login = await grpWith(`${password}\n`, 'chat', 'login', 'ann', '--password-stdin', ...here);
  if (login.code !== 0) throw new Error(`chat login: ${JSON.stringify(login)}`);
}, 120_000);
afterAll(() => {
  client?.close();
  killClusterNow(dir);
});

describe('a chat of five processes', () => {
  test('people register, log in, talk and read, by the command line', async () => {
    const [name, room] = [unique('dan'), unique('room')];
    expect(await grpWith(`${password}\n`, 'chat', 'register', name, '--password-stdin', ...here)).toMatchObject({
      code: 0,
      document: { schema: 'grp.chat.register/1', name },
    });
    expect(
      (await grpWith(`${password}\n`, 'chat', 'register', name.toUpperCase(), '--password-stdin', ...here)).code,
    ).toBe(6);
    expect((await grpWith('a wrong password\n', 'chat', 'login', name, '--password-stdin', ...here)).code).toBe(4);
    expect((await grpWith(`${password}\n`, 'chat', 'login', name, '--password-stdin', ...here)).code).toBe(0);
    expect((await runGrp('chat', 'join', room, ...here)).code).toBe(0);
    const sent = await grpWith('one\ntwo\n', 'chat', 'send', room, '-', ...here);
    expect(sent).toMatchObject({ code: 0, document: { text: 'two', sequence: 2, count: 2 } });
    expect((await runGrp('chat', 'history', room, ...here)).documents[0]).toMatchObject({
      schema: 'grp.chat.history/1',
      messages: [
        {
          id: expect.any(String),
          room,
          from: name,
          text: 'one',
          at: expect.any(String),
          index: expect.any(Number),
        },
        { text: 'two' },
      ],
    });
    expect((await runGrp('chat', 'rooms', ...here)).documents[0]).toMatchObject({
      rooms: expect.arrayContaining([expect.objectContaining({ name: room })]),
    });
    expect((await runGrp('chat', 'users', 'a*', ...here)).documents[0]).toMatchObject({ users: ['ann'] });
  });

  test('an operator gives somebody a new password, and the old sessions end', async () => {
    const name = unique('bob');
    const bob = await chatClient(dir);
    await bob.register(name, 'forgotten');
    await bob.login(name, 'forgotten');
    // The leader executes it, whichever node is asked.
    for (const node of ['n1', 'n2']) {
      const { code, documents } = await runGrp('chat', 'reset-password', name, '--node', node, ...here);
      expect(code).toBe(0);
      await expect(bob.rooms()).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
      await expect(bob.login(name, 'forgotten')).rejects.toMatchObject({ code: 'CHAT_LOGIN_REFUSED' });
      await bob.login(name, String(documents[0]?.['password']));
    }
    bob.close();
    expect((await runGrp('chat', 'reset-password', 'nobody', ...here)).code).toBe(3);
  });

  test('an operator closes an account, and its sessions and links end', async () => {
    const name = unique('cleo');
    const cleo = await chatClient(dir);
    await cleo.register(name, 'a long password');
    await cleo.login(name, 'a long password');
    const link = await cleo.invite(unique('room'), Date.now() + 3_600_000);
    expect((await runGrp('chat', 'close-account', name, '--node', 'n1', ...here)).code).toBe(0);
    await expect(cleo.rooms()).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
    await expect(cleo.login(name, 'a long password')).rejects.toMatchObject({ code: 'CHAT_LOGIN_REFUSED' });
    await expect(cleo.findInvitation(link)).rejects.toMatchObject({ code: 'CHAT_INVITATION_ENDED' });
    cleo.close();
  });

  test('every server gives the same documents over HTTP, to everybody who is logged in', async () => {
    const room = await roomWith('one', 'two');
    const [history] = (await runGrp('chat', 'history', room, ...here)).documents;
    for (const { http } of (await readState(dir))?.nodes ?? []) {
      const get = async (what: string, headers = { 'grp-chat-token': client.token ?? '' }): Promise<unknown> =>
        (await fetch(`${http}/v1/chat/${what}`, { headers })).json();
      expect(await get(`history?room=${room}`)).toEqual({ ...history, more: false });
      expect(await get('users?pattern=a*')).toMatchObject({ users: ['ann'] });
      expect(await get('rooms', { 'grp-chat-token': 'x' })).toMatchObject({ error: { code: 'CHAT_NOT_LOGGED_IN' } });
    }
  });

  test('a watcher gets earlier and new messages', async () => {
    const room = await roomWith('one', 'two');
    const watcher = startGrp(['chat', 'watch', room, '--after', '0', '--count', '3', '--json', ...here]);
    await watcher.line(/"text":"two"/);
    expect((await runGrp('chat', 'send', room, 'three', ...here)).code).toBe(0);
    expect(await watcher.ended).toBe(0);
    const rows = watcher
      .stdout()
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { readonly text: string });
    expect(rows.map(({ text }) => text)).toEqual(['one', 'two', 'three']);
  });

  test('status reports who leads and who votes, and leadership can be handed over', async () => {
    const leader = await led();
    const status = (await runGrp('raft', 'status', '--node', leader, ...here))
      .documents[0] as unknown as RaftStatusDocument;
    // A node with an emptied disk has a server with another id.
    const servers = await Promise.all(ids.map(async (node) => (await fetchStatus(node)).id));
    const id = servers[ids.indexOf(leader)];
    expect(status).toMatchObject({ schema: 'grp.raft.status/1', id, role: 'leader', leader: id, learners: [] });
    expect(status.voters.toSorted()).toEqual(servers);
    expect(status.appliedIndex).toBeLessThanOrEqual(status.commitIndex);
    const [heir] = ids.filter((node) => node !== leader) as [string];
    expect((await runGrp('raft', 'transfer', heir, ...here)).code).toBe(0);
    // Any server passes it on to the leader.
    const follower = ids.find((node) => node !== leader && node !== heir) as string;
    expect((await runGrp('raft', 'transfer', heir, '--node', follower, ...here)).code).toBe(0);
  });

  test.runIf(isLong)(
    'two servers, the leader among them, die while ten people write: nothing acknowledged is lost or doubled',
    async () => {
      const room = await roomWith();
      const ended = new AbortController();
      const seen: { readonly text: string; readonly sequence: number }[] = [];
      const watching = (async () => {
        for await (const message of client.watch(room, { signal: ended.signal })) seen.push(message);
      })();
      const stop = new AbortController();
      const clients = await Promise.all(Array.from({ length: 10 }, () => chatClient(dir, client.token)));
      const writing = clients.map((one, index) => write(one, room, `w${index}`, stop.signal));
      await sleep(2_000);
      const leader = await led();
      const dead = [leader, ids.find((id) => id !== leader) as string];
      await Promise.all(dead.map((id) => killNode(dir, id)));
      await sleep(4_000);
      for (const id of dead) await restartNode(dir, id, { empty: false, timeoutMs: 60_000 });
      await sleep(4_000);
      stop.abort();
      const writers = await Promise.all(writing);
      for (const one of clients) one.close();
      expect(writers.flatMap(({ failed }) => failed)).toEqual([]);
      const count = writers.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0);
      expect(count).toBeGreaterThan(50);
      const history = await client.history(room);
      expect(judge(history, writers)).toEqual([]);
      await expect.poll(() => seen.length).toBe(history.length);
      expect(judge(seen, writers)).toEqual([]);
      ended.abort();
      await watching;
      await untilEqual(room);
      const [log, ...entries] = (await runGrp('raft', 'log', '--node', leader, '--limit', '5', ...here)).documents;
      expect(log).toMatchObject({ schema: 'grp.raft.log/1', group: 'chat', damage: null });
      expect(entries).toHaveLength(5);
      expect(entries.at(-1)).toMatchObject({ schema: 'grp.raft.entry/1', index: log?.['lastIndex'] });
    },
  );

  test('a minority refuses to write and to read, and says why; the majority continues; afterwards all are equal', async () => {
    const room = await roomWith('one');
    await untilEqual(room);
    onTestFinished(async () => void (await runGrp('cluster', 'heal', ...here)));
    expect((await runGrp('cluster', 'partition', 'n1,n2/n3,n4,n5', ...here)).code).toBe(0);
    await led(['n3', 'n4', 'n5']);
    await expect
      .poll(async () => [(await fetchStatus('n1')).leader, (await fetchStatus('n2')).leader])
      .toEqual([null, null]);
    for (const { http } of ((await readState(dir))?.nodes ?? []).slice(0, 2)) {
      const headers = { 'grp-chat-token': client.token ?? '' };
      const refused: unknown = await (await fetch(`${http}/v1/chat/history?room=${room}`, { headers })).json();
      expect(refused).toMatchObject({ error: { code: 'RAFT_NO_LEADER', hint: expect.stringMatching(/majority/) } });
    }
    // A client that is given one of them, and is not cut off itself, learns of the others from it.
    expect((await runGrp('chat', 'send', room, 'through n1', '--node', 'n1', ...here)).code).toBe(0);
    expect((await runGrp('chat', 'history', room, '--local', '--node', 'n2', ...here)).code).toBe(0);
    expect((await runGrp('chat', 'send', room, 'we go on', '--node', 'n4', ...here)).code).toBe(0);
    expect((await runGrp('cluster', 'heal', ...here)).code).toBe(0);
    await led();
    await untilEqual(room);
    expect(JSON.stringify(await localHistory('n1', room))).toContain('we go on');
    expect(JSON.stringify(await localHistory('n1', room))).toContain('through n1');
  });

  test.runIf(isLong)(
    'a server whose disk was emptied is a new one, which votes by itself; the commands for that still succeed',
    async () => {
      const room = await roomWith('one', 'two');
      expect((await runGrp('cluster', 'restart', 'n2', '--empty', ...here)).code).toBe(0);
      const { id } = await fetchStatus('n2');
      expect(id).toMatch(/^n2\.[0-9a-f]{8}$/);
      await expect.poll(async () => (await fetchStatus(await led())).voters).toContain(id);
      for (const words of [
        ['remove', 'n2'],
        ['add', 'n2'],
        ['promote', id],
      ]) {
        expect(await runGrp('raft', ...words, ...here)).toMatchObject({ code: 0 });
      }
      expect((await fetchStatus(await led())).voters).toContain(id);
      await untilEqual(room);
    },
  );
});
