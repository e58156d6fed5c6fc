// The table "Messages". Members of a group or a channel run in this process, on real sockets.
import assert from 'node:assert/strict';
import { Agent, get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { openMessenger } from '@grp/messenger';
import { createNode } from '@grp/node';
import { until } from '@grp/testkit/until';
import { openTracker, openTrackerClient } from '@grp/tracker';
import { openNetwork, openUdp } from '@grp/transport-udp';
import { freeBasePorts } from '../../../src/commands/cluster/up.ts';
import { account, connectChatClient } from './clients.ts';
import type { Part } from './page.ts';
import { forEach, type Cluster, type Rig } from './rig.ts';

async function openChat(rig: Rig, cluster: Cluster) {
  const chat = await connectChatClient(rig, cluster);
  return { cluster, chat, serves: () => rig.serves(() => chat.send('general', 'x')) };
}

async function chatMessage(rig: Rig, bytesMax: number): Promise<void> {
  const { chat, serves } = await openChat(rig, await rig.shared('chat'));
  const longest = 'ä'.repeat(bytesMax / 2);
  await chat.join('long');
  await chat.send('long', longest);
  assert.equal((await chat.history('long'))[0]?.text, longest);
  await serves();

  await rig.refuses(() => chat.send('long', `${longest}a`), /CHAT_TEXT_TOO_LONG/, /textBytesMax/);
}

async function browsers(rig: Rig, countMax: number): Promise<void> {
  const { cluster, chat, serves } = await openChat(rig, await rig.fresh({ role: 'chat', hasPage: true }));
  await chat.join('general');
  const page = `http://${cluster.addresses('web')[0]}`;
  const posted = { 'content-type': 'application/json', origin: page };
  const login = await fetch(`${page}/api/session`, { method: 'POST', headers: posted, body: JSON.stringify(account) });
  const headers = { cookie: login.headers.get('set-cookie')?.split(';')[0] ?? '' };

  // A browser keeps a stream of messages, and asks for its rooms on another connection, which stays open.
  const agent = new Agent({ keepAlive: true });
  rig.defer(() => agent.destroy());
  const ask = async (path: string, through: Agent): Promise<IncomingMessage> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(page + path, { headers, agent: through }, resolve).on('error', reject);
    });
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${await text(response)}`);
    return response.on('error', () => {});
  };
  const reached = new Set<number>();
  const openPage = async (index: number): Promise<void> => {
    const stream = await ask('/api/stream?room=general', agent);
    stream.on('data', (piece: Buffer) => piece.includes('to everybody') && reached.add(index));
    const own = new Agent({ keepAlive: true });
    rig.defer(() => own.destroy());
    await text(await ask('/api/rooms', own));
  };
  await forEach([0, countMax], 16, openPage);
  await chat.send('general', 'to everybody');
  await until(() => reached.size === countMax, 'each browser has the message', 120_000);
  await serves();

  await rig.refuses(() => openPage(countMax), /streamsMax/);
}

async function search(rig: Rig, countMax: number): Promise<void> {
  const { chat, serves } = await openChat(rig, await rig.fresh({ role: 'chat' }));
  const found = async (word: string): Promise<number> => (await chat.search(word)).messages.length;
  for (const room of ['team', 'builds-0', 'builds-1']) await chat.join(room);
  await chat.send('team', 'the invoice is paid');
  await forEach([2, countMax], 256, (index) => chat.send(`builds-${index % 2}`, 'build is green'));
  await serves();
  assert.equal(await found('invoice'), 1);

  await chat.send('team', 'the receipt is here');
  await chat.send('builds-0', 'build is green');
  assert.deepEqual(await chat.search('invoice'), { messages: [], more: true });
  assert.equal(await found('receipt'), 1);
}

async function multicast(rig: Rig, count: number): Promise<void> {
  await rig.close();
  const orders: string[][] = [];
  const nodes: Awaited<ReturnType<typeof createNode>>[] = [];
  rig.defer(() => Promise.all(nodes.map((node) => node.close())));
  for (const base of await freeBasePorts('127.0.0.1', count)) {
    const join = nodes.slice(0, 1).map((first) => `127.0.0.1:${first.status().ports.swim}`);
    const node = await createNode({ roles: ['swim', 'gms'], name: `n${base}`, bind: `127.0.0.1:${base}`, join });
    nodes.push(node);
    await node.start();
    await node.ready();
    const order: string[] = [];
    orders.push(order);
    node.gms?.on('message', ({ payload }) => order.push(Buffer.from(payload).toString()));
  }

  await Promise.all(
    nodes.map(({ gms }, sender) =>
      forEach([0, 10], 10, async (index) => gms?.multicast(Buffer.from(`${sender}/${index}`))),
    ),
  );
  await until(() => orders.every(({ length }) => length === 10 * count), 'each member has all messages', 120_000);
  for (const order of orders) assert.deepEqual(order, orders[0]);
  for (const { http } of nodes) for (const path of ['/readyz', '/metrics']) assert.ok((await fetch(http + path)).ok);
}

/** `join` adds a messenger to one channel. `occupy` takes a place in it, with a client that only speaks to the tracker. */
async function openChannel(rig: Rig) {
  await rig.close();
  const tracker = await openTracker({ bind: '127.0.0.1:0' });
  const closings: (() => Promise<void>)[] = [];
  rig.defer(() => Promise.all(closings.map((close) => close())).finally(() => tracker.close()));
  const occupy = async (nick: string): Promise<void> => {
    const client = await openTrackerClient({ tracker: tracker.address, nick });
    closings.push(() => client.close());
    await client.join('all');
  };
  const join = async (nick: string) => {
    const opened = await openMessenger({ tracker: tracker.address, nick });
    closings.push(() => opened.close());
    const { messenger } = opened;
    const heard: string[] = [];
    messenger.on('message', (message) => heard.push(message.text));
    await messenger.start();
    await messenger.join('all');
    return { messenger, heard };
  };
  return { join, occupy };
}

async function channel(rig: Rig, membersMax: number, bytesMax: number, keptCount: number): Promise<void> {
  const { join, occupy } = await openChannel(rig);
  const ann = await join('ann');
  const texts = Array.from({ length: keptCount + 1 }, (_, index) => `line ${index}`);
  for (const line of texts) ann.messenger.send('all', line);
  await until(() => ann.heard.length === texts.length, 'the sender has its messages', 120_000);
  const bob = await join('bob');
  await until(() => bob.heard.length >= keptCount, 'a new member has the last messages', 120_000);
  assert.deepEqual(bob.heard, texts.slice(1));

  const members = [ann, bob];
  const count = Math.ceil(membersMax / 10);
  await forEach([2, count], 1, async (index) => members.push(await join(`member${index}`)));
  await until(() => ann.messenger.group('all').state.members.length === count, 'the sender knows all members', 120_000);
  const longest = 'ä'.repeat(bytesMax / 2);
  ann.messenger.send('all', longest);
  await until(
    () => members.every(({ heard }) => heard.includes(longest)),
    'each member has the longest message',
    120_000,
  );
  await rig.serves(async () => {
    bob.messenger.send('all', 'x');
    await until(() => ann.heard.includes('x'), 'the message arrives', 120_000);
  });

  await rig.refuses(() => ann.messenger.send('all', `${longest}a`), /MESSENGER_TEXT_TOO_LONG/, /textBytesMax/);
  await Promise.all(members.slice(1).map(({ messenger }) => messenger.leave('all')));
  await forEach([1, membersMax], 4, (index) => occupy(`client${index}`));
  await rig.refuses(() => join('further'), /TRACKER_GROUP_FULL/);
}

async function traffic(rig: Rig, burstBytes: number, bytesPerSecond: number, heldBytesMax: number): Promise<void> {
  const { join } = await openChannel(rig);
  const [ann, bob] = [await join('ann'), await join('bob')];
  await until(
    () => ann.messenger.group('all').state.members.length === 2,
    'the sender knows the other member',
    120_000,
  );
  const line = 'x'.repeat(4_096);
  const from = performance.now();
  const secondsUntil = async (bytes: number): Promise<number> => {
    await until(() => bob.heard.length * line.length >= bytes, `${bytes} bytes have arrived`, 120_000);
    return Math.round(performance.now() - from) / 1_000;
  };

  // The headers of the messages count, too, so this leaves out a few lines.
  const send = (bytes: number): void => {
    for (let sent = 0; sent < bytes; sent += line.length) ann.messenger.send('all', line);
  };
  const bytes = burstBytes + heldBytesMax - 6 * line.length;
  const seconds = (bytes - burstBytes) / bytesPerSecond;
  send(bytes);
  await rig.refuses(() => send(heldBytesMax / 8), /MESSENGER_BUSY/, /heldBytesMax/);

  const [burstSeconds, allSeconds] = [await secondsUntil(burstBytes), await secondsUntil(bytes)];
  rig.note({ burstSeconds, allSeconds });
  assert.ok(burstSeconds < 2, `the burst takes ${burstSeconds} s`);
  assert.ok(allSeconds > 0.95 * seconds && allSeconds < 1.1 * seconds, `${seconds} s of traffic take ${allSeconds} s`);
}

async function datagram(rig: Rig, pathBytes: number, mtuBytes: number, loopbackBytes: number): Promise<void> {
  const [local, anywhere] = [
    await openNetwork({ bind: '127.0.0.1:0' }),
    await openNetwork({ bind: '0.0.0.0:0', advertise: '127.0.0.1' }),
  ];
  rig.defer(() => Promise.all([local.close(), anywhere.close()]));
  assert.deepEqual([anywhere.transport.pathPayloadBytes, local.transport.pathPayloadBytes], [pathBytes, loopbackBytes]);
  // The headers of IPv6 and UDP.
  assert.ok(pathBytes + 48 <= mtuBytes);

  const [sender, receiver] = [await openUdp({ bind: '127.0.0.1:0' }), await openUdp({ bind: '127.0.0.1:0' })];
  rig.defer(() => Promise.all([sender.close(), receiver.close()]));
  const heard: unknown[] = [];
  receiver.on('message', ({ message }) => heard.push(message));
  // As JSON, it has two more bytes.
  const longest = 'x'.repeat(loopbackBytes - 2);
  await sender.send(receiver.self, longest);
  await until(() => heard.includes(longest), 'the datagram arrives', 120_000);
  await rig.refuses(() => sender.send(receiver.self, `${longest}x`), /datagramBytesMax/);
}

export const messageParts: readonly Part[] = [
  { name: 'messages/chat', row: 'chat: a message', run: chatMessage },
  { name: 'messages/browsers', row: 'chat: browsers at one node', run: browsers },
  { name: 'messages/search', row: 'chat: a search', run: search },
  { name: 'messages/multicast', row: 'multicast group', run: multicast },
  { name: 'messages/channel', row: 'messenger: a channel', run: channel },
  { name: 'messages/traffic', row: 'messenger: traffic from one member', run: traffic },
  { name: 'messages/datagram', row: 'a datagram (`datagramBytesMax`)', run: datagram },
];
