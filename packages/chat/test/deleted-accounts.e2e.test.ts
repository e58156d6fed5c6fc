// What remains of an account when it is deleted: by a server of today, and by one of the first release.
import { afterEach, expect, test } from 'vitest';
import { decodeShape } from '@grp/core/internal';
import { ChatMachine } from '../src/chat-machine.ts';
import { ChatClient } from '../src/client/client.ts';
import { Command } from '../src/log-messages.ts';
import { hashOf } from '../src/server/operations.ts';
import { TestServer } from './calls.ts';
import { encode, requestId } from './support.ts';

const clients: ChatClient[] = [];
let server: TestServer;
afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await server.close();
});

async function open(...names: readonly string[]): Promise<readonly ChatClient[]> {
  server = await new TestServer().start();
  return Promise.all(names.map((name) => arrive(name)));
}

async function arrive(name: string): Promise<ChatClient> {
  const client = new ChatClient({ servers: [`127.0.0.1:${server.port}`] });
  clients.push(client);
  await client.register(name, `password of ${name}`);
  await client.login(name, `password of ${name}`);
  return client;
}

/** As a server of the first release does it: the account is removed, and its name is free. */
async function removeAsBefore({ token = '' }: ChatClient, number: number): Promise<void> {
  const change = { case: 'deleteAccount', value: { tokenHash: hashOf(token) } } as const;
  await server.log.propose(encode(requestId(number), 1, change));
}

const said = async (client: ChatClient, room: string) =>
  (await client.history(room)).map(({ from, text }) => `${from}: ${text}`);

test('the other side keeps the conversation, and nobody can write into it any more', async () => {
  const [ann, bob] = (await open('ann', 'bob')) as [ChatClient, ChatClient];
  await ann.send('@bob', 'a letter');
  await bob.send('@ann', 'an answer');
  await bob.send('general', 'hello');
  await bob.deleteAccount('password of bob');
  expect(await said(ann, '@bob')).toEqual(['ann: a letter', 'bob: an answer']);
  expect(await said(ann, 'general')).toEqual(['bob: hello']);
  expect(await ann.users()).toEqual(['ann']);
  expect(await ann.rooms()).toMatchObject([
    { name: '@bob', members: 1, unread: 1 },
    { name: 'general', members: 0 },
  ]);
  await ann.markRead('@bob', 2);
  expect(await ann.unread()).toEqual([]);
  await expect(ann.send('@bob', 'are you there?')).rejects.toMatchObject({ code: 'CHAT_USER_UNKNOWN' });
  await expect(arrive('BOB')).rejects.toMatchObject({ code: 'CHAT_NAME_TAKEN' });
});

test('servers of the first release execute a deletion in the same way: it consists of changes that they know', async () => {
  const [ann] = (await open('ann')) as [ChatClient];
  const commands: string[] = [];
  const propose = server.log.propose.bind(server.log);
  server.log.propose = (command) => {
    commands.push(decodeShape(Command, command)?.change.case ?? '');
    return propose(command);
  };
  await ann.deleteAccount('password of ann');
  expect(commands).toEqual(['changePassword', 'logout']);
});

test('a deletion whose response was lost is confirmed when it is asked for again', async () => {
  const [ann] = (await open('ann')) as [ChatClient];
  const { token = '' } = ann;
  const request = { requestId: requestId(77), password: 'password of ann' };
  await server.call('deleteAccount', request, { token });
  await server.call('deleteAccount', request, { token });
  expect((await server.failure('deleteAccount', { password: 'password of ann' }, { token }))[1]).toBe(
    'CHAT_NOT_LOGGED_IN',
  );
});

test('an account that a server of the first release has removed: its conversation and its name stay its own', async () => {
  const [ann, bob] = (await open('ann', 'bob')) as [ChatClient, ChatClient];
  await ann.send('@bob', 'a letter');
  await bob.send('@ann', 'an answer');
  await removeAsBefore(bob, 900);
  for (const room of ['@bob', '@Bob (deleted)']) {
    expect(await said(ann, room)).toEqual(['ann: a letter', 'bob: an answer']);
  }
  expect(await ann.rooms()).toMatchObject([{ name: '@bob (deleted)', unread: 0 }]);
  await expect(arrive('Bob')).rejects.toMatchObject({ code: 'CHAT_NAME_TAKEN' });
});

test('where somebody else has taken the name already, old messages are not shown as theirs', async () => {
  const [ann, bob] = (await open('ann', 'bob')) as [ChatClient, ChatClient];
  await ann.send('@bob', 'a letter');
  await bob.send('@ann', 'an answer');
  await bob.send('general', 'I promise');
  await removeAsBefore(bob, 900);
  const change = { case: 'register', value: { name: 'bob', passwordHash: 'x' } } as const;
  await server.log.propose(encode(requestId(901), 1, change)); // through a server of the first release
  const inGeneral = ['bob (deleted): I promise'];
  expect(await said(ann, 'general')).toEqual(inGeneral);
  expect(await said(ann, '@bob (deleted)')).toEqual(['ann: a letter', 'bob (deleted): an answer']);
  expect(await said(ann, '@bob')).toEqual([]);
  for await (const { from } of ann.watch('general')) {
    expect(from).toBe('bob (deleted)');
    break;
  }
  // A server that has started from a snapshot shows the same.
  const restored = new ChatMachine();
  const pieces = [...server.machine.snapshot()];
  for (const [at, piece] of pieces.entries()) {
    restored.restore(piece, { isFirst: at === 0, isLast: at === pieces.length - 1 });
  }
  const record = restored.view.room('general')?.messages.record(1);
  if (record === undefined) throw new Error('the message is there');
  expect(restored.view.withAuthor(record).from.length).toBe('bob (deleted)'.length);
});
