import { GrpError, systemClock, type Address } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { ChatMachine, skipLostSequences } from '../src/chat-machine.ts';
import { ChatClient } from '../src/client/client.ts';
import { marksMax } from '../src/client/position.ts';
import { createChatServer } from '../src/server/server.ts';
import { LocalLog } from './local-log.ts';

/** One chat with two ports, so that the writer can continue while the reader is disconnected. */
async function openChat() {
  const machine = new ChatMachine();
  const clock = systemClock();
  const [front = '', back = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  // As in a restored group, the indexes of the log repeat.
  const propose = async (command: Uint8Array) => machine.apply(command, machine.view.appliedIndex + 1);
  const log = Object.assign(new LocalLog(machine), { propose });
  const serve = async (bind: string) => {
    const server = createChatServer({ bind: bind as Address, machine, log, clock });
    await server.start();
    return server;
  };
  const servers = await Promise.all([serve(front), serve(back)]);
  const writer = new ChatClient({ servers: [back] });
  await writer.register('ann', 'password of ann');
  const reader = new ChatClient({ servers: [front], token: await writer.login('ann', 'password of ann') });
  onTestFinished(async () => {
    for (const client of [reader, writer]) client.close();
    await Promise.all(servers.map((server) => server.close(0)));
  });

  return {
    machine,
    writer,
    async send(word: string, count: number): Promise<string[]> {
      const texts = Array.from({ length: count }, (_, at) => `${word} ${at}`);
      for (const text of texts) await writer.send('general', text);
      return texts;
    },
    watch(after: number): string[] {
      const seen: string[] = [];
      void (async () => {
        for await (const { text } of reader.watch('general', { after })) seen.push(text);
      })();
      return seen;
    },
    async whileDisconnected<Result>(work: () => Promise<Result>): Promise<Result> {
      await servers[0].close(0);
      const result = await work();
      servers[0] = await serve(front);
      return result;
    },
  };
}

test.each([
  { saved: 3, lost: 2, early: 0, after: 0 },
  { saved: 3, lost: 2, early: 2, after: 0 },
  { saved: 3, lost: 2, early: 5, after: 0 },
  { saved: 3, lost: 0, early: 1, after: 0 },
  { saved: 0, lost: 3, early: 1, after: 0 },
  { saved: 3, lost: 6, early: 2, after: 8 },
  { saved: 3, lost: marksMax + 9, early: 2, after: 0 },
])(
  'a watch after $after gets each new message once, if a restore keeps $saved and drops $lost, and $early are sent before it reconnects',
  async ({ saved, lost, early, after }) => {
    const chat = await openChat();
    const before = await chat.send('saved', saved);
    const backup = Buffer.concat([...chat.machine.snapshot()]);
    before.push(...(await chat.send('lost', lost)));
    const seen = chat.watch(after);
    await expect.poll(() => seen).toEqual(before.slice(after));

    const missed = await chat.whileDisconnected(() => {
      chat.machine.restore(backup, { isFirst: true, isLast: true });
      return chat.send('early', early);
    });
    await expect.poll(() => seen).toEqual([...before.slice(after), ...missed]);
    const late = await chat.send('late', 1);
    await expect.poll(() => seen).toEqual([...before.slice(after), ...missed, ...late]);
  },
);

test.each([0, 2])('a watch continues across skipped sequences, if %i are sent before it reconnects', async (early) => {
  const chat = await openChat();
  const before = await chat.send('saved', 3);
  const backup = Buffer.concat([...chat.machine.snapshot()]);
  before.push(...(await chat.send('lost', 3)));
  const running = chat.watch(0);
  await expect.poll(() => running).toEqual(before);

  const fresh = await chat.whileDisconnected(() => {
    chat.machine.restore(backup, { isFirst: true, isLast: true });
    skipLostSequences(chat.machine, () => 1e14);
    return chat.send('early', early);
  });
  const [restarted, fromStart] = [chat.watch(6), chat.watch(0)];
  fresh.push(...(await chat.send('late', 4)));
  await expect
    .poll(() => [running, restarted, fromStart])
    .toEqual([[...before, ...fresh], fresh, [...before.slice(0, 3), ...fresh]]);
});

test('history, search and the list of rooms work across skipped sequences', async () => {
  const chat = await openChat();
  const { machine, writer } = chat;
  await writer.register('bob', 'password of bob');
  const bob = writer.as(await writer.as(undefined).login('bob', 'password of bob'));
  await bob.join('general');
  const texts = await chat.send('first', 1_001);
  for (const floor of [1e14, 2e14]) {
    skipLostSequences(machine, () => floor);
    texts.push(...(await chat.send(`above ${floor}`, 2)));
  }

  const read = async (options: object) => (await bob.history('general', options)).map(({ text }) => text);
  expect(await read({})).toEqual(texts);
  for (const limit of [1, 2, 3, 5, 1_000, 1_003, 2_000]) expect(await read({ limit })).toEqual(texts.slice(-limit));
  expect(await read({ from: 5_000, limit: 3 })).toEqual(texts.slice(-4, -1));
  expect((await bob.history('general', { limit: 3 })).map(({ skipped }) => skipped)).toEqual([
    undefined,
    1e14 - 2,
    undefined,
  ]);
  expect((await bob.search('first 1000')).messages.map(({ sequence }) => sequence)).toEqual([1_001]);
  const room = { lastSequence: 2e14 + 2, skipped: 2e14 + 2 - 1_005, deletedMessages: 0 };
  expect(await bob.rooms()).toMatchObject([{ ...room, unread: 1_005 }]);
  await bob.markRead('general', 5_000);
  expect(await bob.unread()).toMatchObject([{ unread: 4 }]);
}, 60_000);

test('a watch waits for a sequence that the room has not reached, and takes a deleted message for no restore', async () => {
  const chat = await openChat();
  const seen = chat.watch(3);
  await chat.send('skipped', 2);
  await chat.whileDisconnected(() => chat.send('next', 2));
  await expect.poll(() => seen).toEqual(['next 1']);

  await chat.whileDisconnected(() => chat.writer.deleteMessage('general', 4));
  await chat.send('last', 1);
  await expect.poll(() => seen).toEqual(['next 1', 'last 0']);
});

test('a watch leaves a learnt server that is fenced, when the given address has a restored chat', async () => {
  const [given = '', learnt = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const serve = async (bind: string, machine: ChatMachine, storeName: string) => {
    const log = Object.assign(new LocalLog(machine), {
      propose: async (command: Uint8Array) => machine.apply(command, machine.view.appliedIndex + 1),
      servers: () => [learnt],
      storeName: () => storeName,
    });
    const server = createChatServer({ bind: bind as Address, machine, log, clock: systemClock() });
    onTestFinished(() => server.close(0));
    await server.start();
    return { server, log };
  };
  const [original, restored] = [new ChatMachine(), new ChatMachine()];
  const [first, remaining] = await Promise.all([serve(given, original, 'a+'), serve(learnt, original, 'a+')]);
  const client = new ChatClient({ servers: [given] });
  onTestFinished(() => client.close());
  await client.register('ann', 'password of ann');
  await client.login('ann', 'password of ann');
  await first.server.close(0);
  await client.send('general', 'saved');
  const watch = client.watch('general', { after: 0 });
  expect((await watch.next()).value?.text).toBe('saved');

  restored.restore(Buffer.concat([...original.snapshot()]), { isFirst: true, isLast: true });
  await serve(given, restored, 'a+0000abcd');
  remaining.log.storeName = () => '?a+';
  remaining.log.propose = () =>
    Promise.reject(new GrpError({ code: 'RAFT_NO_LEADER', kind: 'no-quorum', message: 'No server leads.' }));
  let next: string | undefined;
  void watch.next().then(({ value }) => (next = value?.text));
  await expect.poll(async () => (await client.send('general', 'restored'), next)).toBe('restored');
});
