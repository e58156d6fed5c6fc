// The works of the benchmark `sweep` that use a package alone. All members run in this process, and each work opens its own.
import { join } from 'node:path';
import { openGroup } from '@grp/gms';
import { openOrdering } from '@grp/ordering';
import { openRaft } from '@grp/raft';
import { openSwim } from '@grp/swim';
import { openTracker, openTrackerClient } from '@grp/tracker';
import { openUdp } from '@grp/transport-udp';
import { manyAtOnce } from './local-cluster.ts';
import type { Topic } from './sweep-stores.ts';

const bind = '127.0.0.1:0';
const textOf = (number: number): string => `message ${number} ${'word '.repeat(number % 60)}`;

async function multicast(keyFile: string, count: number): Promise<void> {
  await using first = await openGroup({ bind, keyFile });
  await using second = await openGroup({ bind, keyFile });
  await first.join([]);
  await second.join([first.self.address]);
  await manyAtOnce(count, (number) => second.multicast(Buffer.from(textOf(number))));
}

async function order(keyFile: string, count: number): Promise<void> {
  await using first = await openOrdering({ bind, keyFile, order: 'total' });
  await using second = await openOrdering({ bind, keyFile, order: 'total' });
  const view = { number: 1, members: [first.self.address, second.self.address] };
  for (const member of [first, second]) await member.setView(view);
  for (let number = 1; number <= count; number++) {
    first.send(textOf(number));
    if (number % 100 === 0) await first.settled();
  }
}

async function exchange(keyFile: string, count: number): Promise<void> {
  await using server = await openUdp({ bind, keyFile });
  await using client = await openUdp({ bind, keyFile });
  server.on('message', ({ from, message }) => server.send(from, message));
  const responses = client.events();
  for (let number = 0; number < count; number++) {
    await client.send(server.self, textOf(number));
    await responses.next();
  }
}

async function propose(keyFile: string, dataDir: string, count: number): Promise<void> {
  let texts: string[] = [];
  const stateMachine = {
    apply: (text: string) => texts.push(text),
    snapshot: () => texts,
    restore: (saved: string[]) => void (texts = saved),
  };
  await using server = await openRaft({ id: 'a', servers: { a: bind }, dataDir, keyFile, stateMachine });
  await manyAtOnce(count, (number) => server.propose(textOf(number)));
}

async function changeTags(keyFile: string, count: number): Promise<void> {
  await using first = await openSwim({ bind, keyFile });
  await using second = await openSwim({ bind, keyFile });
  await first.join([]);
  await second.join([first.self.address]);
  for (let number = 0; number < count; number++) second.setTags({ load: String(number) });
}

async function joinGroup(count: number): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const tracker = stack.use(await openTracker({ bind }));
  for (let number = 0; number < count; number++) {
    const member = { nick: `member${number}`, address: `127.0.0.1:${7_100 + number}` };
    await stack.use(await openTrackerClient({ tracker: tracker.address, ...member })).join('tea', { create: true });
  }
}

export function libraryTopics(folder: string, keyFile: string): readonly Topic[] {
  const messages = (count: number) => [
    { name: 'openGroup multicast', run: () => multicast(keyFile, count) },
    { name: 'openOrdering send', run: () => order(keyFile, count) },
    { name: 'openUdp send', run: () => exchange(keyFile, count) },
    { name: 'openRaft propose', run: () => propose(keyFile, join(folder, `raft${count}`), count) },
  ];
  const changes = (count: number) => [
    { name: 'openSwim setTags', run: () => changeTags(keyFile, count) },
    { name: 'openTrackerClient join', run: () => joinGroup(count) },
  ];
  return [
    { things: 'messages of a package', smallCount: 100, worksFor: messages },
    { things: 'changes of a package', smallCount: 1, worksFor: changes },
  ];
}
