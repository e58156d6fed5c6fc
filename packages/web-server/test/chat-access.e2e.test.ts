// A node without the role chat, which knows the chat servers from the members of its cluster.
import { ChatMachine, createChatServer } from '@grp/chat';
import { systemClock, type Address } from '@grp/core';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { createChatAccess } from '../src/chat-access.ts';

const password = 'password of ann';

test('the page follows a recovery on a server that came later, and ends the streams of the former chat', async () => {
  const [first = '', later = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const [machine, clock] = [new ChatMachine(), systemClock()];
  const serve = async (bind: string, storeName: string) => {
    const log = {
      serving: true,
      propose: async (command: Uint8Array) => machine.apply(command, machine.view.appliedIndex + 1),
      readBarrier: async () => {},
      leader: () => undefined,
      servers: () => [first, later],
      storeName: () => storeName,
    };
    const server = createChatServer({ bind: bind as Address, machine, log, clock });
    onTestFinished(() => server.close(0));
    await server.start();
    return server;
  };
  let known = [first];
  const chat = createChatAccess({
    servers: () => known,
    local: () => undefined,
    security: () => ({}),
    vouch: () => '',
    clock,
  });
  onTestFinished(() => chat.close());
  const lost = await serve(first, 'a+');
  await chat.as(undefined).register('ann', password);
  const session = { name: 'ann', token: await chat.as(undefined).login('ann', password) };
  const watch = chat.as(session).watch('general', { after: 0 });

  // Other lists do not disturb the streams while they have the first server, or none.
  for (known of [[first, later], []]) {
    const next = watch.next();
    await chat.as(session).send('general', 'hello');
    expect((await next).value?.text).toBe('hello');
  }

  const ended = watch.next();
  await lost.close(0);
  await serve(later, 'a+0000abcd');
  known = [later];
  expect(await chat.as(session).whoAmI({ timeoutMs: 5_000 })).toBe('ann');
  expect((await ended).done).toBe(true);
});

test('the page of a node with a chat server sends nothing to another chat, and follows its own server', async () => {
  const [bind = ''] = (await freePorts(1)).map((port) => `127.0.0.1:${port}`);
  const [machine, clock] = [new ChatMachine(), systemClock()];
  const log = {
    serving: true,
    propose: async (command: Uint8Array) => machine.apply(command, machine.view.appliedIndex + 1),
    readBarrier: async () => {},
    leader: () => undefined,
    storeName: () => 'b+',
  };
  const other = createChatServer({ bind: bind as Address, machine, log, clock });
  onTestFinished(() => other.close(0));
  await other.start();
  let ownStore = 'a+';
  const local = { ...other.local, isReady: () => false, ownStore: () => ownStore };
  const chat = createChatAccess({
    servers: () => [bind],
    local: () => local,
    security: () => ({}),
    vouch: () => '',
    clock,
  });
  onTestFinished(() => chat.close());

  const refused = chat.as(undefined).register('ann', password, { timeoutMs: 1_000 });
  await expect(refused).rejects.toThrow(/another|does not belong/);
  ownStore = 'b+';
  await chat.as(undefined).register('ann', password);
});
