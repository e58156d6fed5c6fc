// A saved login stays with its chat, although one of its addresses leads to another chat.
import { ChatClient } from '@grp/chat';
import { createNode } from '@grp/node';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { keepLogin, readLogin } from '../src/commands/chat/logins.ts';
import { grp } from './support/run.ts';

async function startChat() {
  const [base = 0] = await freePorts(1, 10);
  const node = await createNode({
    roles: ['chat'],
    bind: `127.0.0.1:${base}`,
    http: '127.0.0.1:0',
    dataDir: await temporaryFolder(),
  });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  await node.ready();
  const address = `127.0.0.1:${base + 5}`;
  const client = new ChatClient({ servers: [address] });
  onTestFinished(() => client.close());
  await expect.poll(async () => (await client.servers(), client.storeId)).toBeDefined();
  return { address, client, storeId: client.storeId };
}

test('a saved login learns its store, stays with it, and follows its replacement', async () => {
  const [own, other, dir] = await Promise.all([startChat(), startChat(), temporaryFolder()]);
  await own.client.register('ann', 'a long password');
  const login = { name: 'ann', token: await own.client.login('ann', 'a long password') };
  const rooms = async (...flags: string[]) => {
    expect(await grp('chat', 'rooms', '--dir', dir, ...flags)).toMatchObject({ code: 0 });
    return (await readLogin(dir))?.storeId;
  };

  // A login of 0.10.0 has no id.
  await keepLogin(dir, { ...login, servers: [own.address] });
  expect(await rooms()).toBe(own.storeId);

  // A command begins at a random address, and the other chat would refuse the session.
  await keepLogin(dir, { ...login, servers: [other.address], learnt: [own.address], storeId: own.storeId });
  for (let count = 0; count < 12; count++) expect(await rooms()).toBe(own.storeId);

  // For this login, `own` is a copy: it accepts the session, but has another id. Naming it does not move the login.
  await keepLogin(dir, {
    ...login,
    servers: [own.address],
    learnt: [`127.0.0.1:${(await freePorts(1))[0]}`],
    storeId: 'lost+',
  });
  expect(await rooms('--servers', own.address)).toBe('lost+');
  expect(await rooms()).toBe(own.storeId);
});
