// What a client gets from a server other than the one that it has reached first.
import { GrpError, type Address } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ChatClient, ChatMachine, createChatServer, type ReplicatedLog } from '../src/index.ts';
import { SimulatedChat } from './simulated-chat.ts';

/** The client knows the first server, which can be cut off. The second one has a web page. */
async function twoServers() {
  const clock = new ManualClock();
  const [first, second] = [new ChatMachine(), new ChatMachine()];
  const network = { isCut: false };
  const addresses: string[] = [];
  let index = 0;

  for (const machine of [first, second]) {
    const log: ReplicatedLog = {
      async propose(command) {
        await log.readBarrier({});
        index++;
        if (!network.isCut) first.apply(command, index);
        return second.apply(command, index);
      },
      async readBarrier() {
        if (network.isCut && machine === first) {
          throw new GrpError({ code: 'RAFT_NO_LEADER', kind: 'no-quorum', message: 'There is no leader.' });
        }
      },
      leader: () => undefined,
      servers: () => addresses,
      serving: true,
    };
    const webPage = () => (machine === second ? 'https://chat.example.org' : undefined);
    const server = createChatServer({ bind: '127.0.0.1:0' as Address, machine, log, clock, webPage });
    addresses.push(`127.0.0.1:${(await server.start()).port}`);
    onTestFinished(async () => {
      const closed = server.close(0);
      await clock.advance(1);
      await closed;
    });
  }

  const client = new ChatClient({ servers: addresses.slice(0, 1) });
  onTestFinished(() => client.close());
  return { clock, network, client };
}

test('a watch leaves a server that is cut off from the majority', async () => {
  const { clock, network, client } = await twoServers();
  await client.register('ann', 'a long password');
  await client.login('ann', 'a long password');
  await client.send('general', 'before');
  const watch = client.watch('general');
  expect((await watch.next()).value).toMatchObject({ text: 'before' });

  network.isCut = true;
  await client.send('general', 'after');
  await clock.advance(3_000);
  expect((await watch.next()).value).toMatchObject({ text: 'after' });
});

test('a client finds the web page of another server', async () => {
  const { client } = await twoServers();
  expect(await client.webPage()).toBe('https://chat.example.org');
});

test('a client that is closed before its first response starts no refresh of its servers', async () => {
  const client = new ChatClient({ servers: ['127.0.0.1:1'], local: new SimulatedChat(1).servers[0]?.local });
  const intervals = vi.spyOn(globalThis, 'setInterval');
  onTestFinished(() => intervals.mockRestore());

  client.close();
  await client.servers();
  expect(intervals).not.toHaveBeenCalled();
});
