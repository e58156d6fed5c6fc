import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock, type Address } from '@grp/core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { ChatMachine } from '../src/chat-machine.ts';
import { ChatClient } from '../src/client/client.ts';
import { ChatOperations } from '../src/server/operations.ts';
import { createChatServer, type ChatServer } from '../src/server/server.ts';
import { LocalLog } from './local-log.ts';

// Three front doors to one state: what fails over here is the client, not the log.
const machine = new ChatMachine();
const logs = Array.from({ length: 3 }, () => new LocalLog(machine));
const ports = await freePorts(3);
let servers: ChatServer[] = [];
let client: ChatClient;

async function open(position: number): Promise<void> {
  const log = logs[position] as LocalLog;
  const bind = `127.0.0.1:${ports[position]}` as Address;
  const server = createChatServer({ bind, machine, log, clock: systemClock() });
  await server.start();
  servers[position] = server;
}

function newClient(): ChatClient {
  return new ChatClient({ servers: ports.map((port) => `127.0.0.1:${port}`), config: { timeoutMs: 10_000 } });
}

beforeAll(async () => {
  for (let position = 0; position < 3; position++) await open(position);
  client = newClient();
  await client.register('ann', 'password of ann');
  await client.login('ann', 'password of ann');
});
afterAll(async () => {
  client.close();
  await Promise.all(servers.map((server) => server.close(0)));
});

describe('a client of three servers', () => {
  test('follows the hint to the leader', async () => {
    for (const position of [0, 1]) logs[position]?.refuse('RAFT_NOT_LEADER', `127.0.0.1:${ports[2]}`);
    for (let number = 1; number <= 10; number++) {
      expect((await client.send('general', `number ${number}`)).sequence).toBe(number);
    }
    for (const position of [0, 1]) logs[position]?.accept();
  });

  test('continues when servers vanish, and sees every message once', async () => {
    const ended = new AbortController();
    const seen: string[] = [];
    const watching = (async () => {
      for await (const { text } of client.watch('storm', { signal: ended.signal })) seen.push(text);
    })();
    await client.join('storm');
    const wanted: string[] = [];
    for (let number = 1; number <= 60; number++) {
      if (number % 10 === 0) {
        const position = (number / 10) % 3;
        await servers[position]?.close(0);
        await open(position);
      }
      wanted.push(`message ${number}`);
      await client.send('storm', `message ${number}`);
    }
    await expect.poll(() => seen.length).toBe(60);
    expect(seen).toEqual(wanted);
    ended.abort();
    await watching;
    expect((await client.history('storm')).map(({ text }) => text)).toEqual(wanted);
  });

  test('says what the last server said when none of them can', async () => {
    servers = await Promise.all(servers.map(async (server) => (await server.close(0), server)));
    await expect(client.send('general', 'x', { timeoutMs: 500 })).rejects.toMatchObject({
      code: 'CHAT_UNREACHABLE',
      kind: 'unreachable',
      hint: expect.stringContaining('--bind'),
    });
    for (let position = 0; position < 3; position++) await open(position);
    expect(await client.users()).toEqual(['ann']);
  });

  test('what is refused is thrown with its code, at once', async () => {
    await expect(client.send('general', '')).rejects.toMatchObject({ code: 'CHAT_TEXT_EMPTY', kind: 'usage' });
    const anonymous = newClient();
    await expect(anonymous.rooms()).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN', kind: 'denied' });
    await expect(anonymous.watch('general').next()).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
    anonymous.close();
  });

  test('a history longer than a page comes whole', async () => {
    await client.join('long');
    for (let number = 1; number <= 1_100; number++) await client.send('long', `${number}`);
    const all = await client.history('long');
    expect(all.map(({ sequence }) => sequence)).toEqual(Array.from({ length: 1_100 }, (_, index) => index + 1));
    expect((await client.history('long', { limit: 3 })).map(({ text }) => text)).toEqual(['1098', '1099', '1100']);
    expect((await client.history('long', { from: 5, limit: 2 })).map(({ text }) => text)).toEqual(['5', '6']);
  });
});

describe('a room for invited people', () => {
  const people: Record<string, ChatClient> = {};
  const denied = { code: 'CHAT_ROOM_DENIED' };

  beforeAll(async () => {
    for (const name of ['bob', 'eve']) {
      const one = (people[name] = client.as(undefined));
      await one.register(name, `password of ${name}`);
      await one.login(name, `password of ${name}`);
    }
    await client.createRoom('ours');
    await client.addMember('ours', 'bob');
    await client.send('ours', 'Only for BOB and me');
  });
  const bob = () => people['bob'] as ChatClient;
  const eve = () => people['eve'] as ChatClient;

  test('is hidden from others in every read', async () => {
    expect((await bob().history('ours')).length).toBe(1);
    expect((await bob().rooms()).find(({ name }) => name === 'ours')).toMatchObject({ invitedOnly: true, unread: 1 });
    expect((await eve().rooms()).some(({ name }) => name === 'ours')).toBe(false);
    expect((await bob().search('bob ME')).messages.map(({ room }) => room)).toEqual(['ours']);
    expect(await eve().search('bob ME')).toEqual({ messages: [], more: false });
    await expect(eve().history('ours', { local: true })).rejects.toMatchObject(denied);
    await expect(eve().watch('ours').next()).rejects.toMatchObject(denied);
    await expect(eve().describeRoom('ours')).rejects.toMatchObject(denied);
    await expect(eve().unread()).resolves.toEqual([]);
  });

  test('ends the stream of somebody who is removed', async () => {
    await client.addMember('ours', 'eve');
    const watching = eve().watch('ours', { after: 1 });
    const next = watching.next();
    await client.send('ours', 'hello eve');
    expect(await next).toMatchObject({ value: { text: 'hello eve' } });
    const later = watching.next().catch((cause: unknown) => cause);
    await client.removeMember('ours', 'eve');
    await client.send('ours', 'she is gone');
    expect(await later).toMatchObject(denied);
  });

  test('is opened by an invitation, which says where it leads', async () => {
    const token = await client.invite('ours', Date.now() + 60_000);
    expect(await eve().as(undefined).findInvitation(token)).toMatchObject({ room: 'ours', from: 'ann' });
    await eve().join('', { invitation: token });
    const { id, members, invitations } = await eve().describeRoom('ours');
    expect({ id, members }).toEqual({ id: 'ours', members: ['ann', 'bob', 'eve'] });
    await client.uninvite(invitations[0]?.id ?? '');
    await expect(eve().findInvitation(token)).rejects.toMatchObject({ code: 'CHAT_INVITATION_ENDED' });
  });

  test('a conversation has one id for both sides, which others cannot use', async () => {
    const { id } = await client.describeRoom('@bob');
    expect(await bob().describeRoom('@ANN')).toMatchObject({ id });
    expect(await bob().describeRoom(id)).toMatchObject({ id });
    await expect(eve().describeRoom(id)).rejects.toMatchObject({ code: 'CHAT_ROOM_INVALID' });
    expect(await eve().whoAmI()).toBe('eve');
  });
});

test('a search finds the newest messages with all words, and says when there are more', async () => {
  for (const number of [0, 1, 2]) await client.join(`notes-${number}`);
  for (let number = 1; number <= 150; number++) await client.send(`notes-${number % 3}`, `Größe ${number} of a box`);
  const { messages, more } = await client.search('  BOX größe', { limit: 5 });
  expect(messages.map(({ text }) => text)).toEqual([150, 149, 148, 147, 146].map((n) => `Größe ${n} of a box`));
  expect(more).toBe(true);
  expect(await client.search('größe nowhere')).toEqual({ messages: [], more: false });
  expect(await client.search(' ')).toEqual({ messages: [], more: false });
});

test('a search that takes longer than the attempt of another call still ends', async () => {
  const slow = vi.spyOn(ChatOperations.prototype, 'search');
  slow.mockImplementation(() => sleep(2_200, { messages: [], more: true }));
  onTestFinished(() => slow.mockRestore());

  expect(await client.search('rare')).toEqual({ messages: [], more: true });
});

test('a search with a short timeout asks another server if the first one is silent', async () => {
  const silent = vi.spyOn(ChatOperations.prototype, 'search');
  silent.mockImplementationOnce(() => new Promise(() => {}));
  onTestFinished(() => silent.mockRestore());

  expect(await client.search('nowhere', { timeoutMs: 1_150 })).toEqual({ messages: [], more: false });
});
