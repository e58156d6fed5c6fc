import { systemClock, type Address } from '@grp/core';
import { expect, onTestFinished, test } from 'vitest';
import { ChatClient, ChatMachine, createChatServer } from '../src/index.ts';
import { LocalLog } from './local-log.ts';
import { encode, requestId, tokenOf, type ChangeInit } from './support.ts';

test('a client lists all members of a room that has more than one response holds', async () => {
  const machine = new ChatMachine();
  const log = new LocalLog(machine);
  const server = createChatServer({ bind: '127.0.0.1:0' as Address, machine, log, clock: systemClock() });
  const client = new ChatClient({ servers: [`127.0.0.1:${(await server.start()).port}`] });
  onTestFinished(async () => {
    client.close();
    await server.close();
  });

  let count = 0;
  const propose = (change: ChangeInit) => log.propose(encode(requestId(++count), Date.now(), change));
  const names = Array.from({ length: 1_005 }, (_, at) => `user${at}`);
  for (const name of names) {
    await propose({ case: 'register', value: { name, passwordHash: 'hash' } });
    const index = machine.view.account(name)?.index ?? 0;
    const session = { tokenHash: tokenOf(name), expiresAtMs: Date.now() + 60_000 };
    await propose({ case: 'login', value: { name, ...session, accountIndex: index, passwordIndex: index } });
    await propose({ case: 'send', value: { tokenHash: tokenOf(name), room: 'general', text: 'hello' } });
  }

  await client.register('ann', 'a long password');
  await client.login('ann', 'a long password');
  expect(await client.members('general')).toEqual(names);
  const details = { id: 'general', invitedOnly: false, members: names.slice(0, 1_000), invitations: [] };
  expect(await client.describeRoom('general')).toEqual(details);
});
