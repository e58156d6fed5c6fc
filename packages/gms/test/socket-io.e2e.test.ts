import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { Server } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { OpenedGroup } from '../src/api.ts';
import { openGroup } from '../src/nodejs/open.ts';
import { gmsAdapter } from '../src/nodejs/socket.io/index.ts';

interface Host {
  readonly group: OpenedGroup;
  readonly io: Server;
  readonly client: Socket;
}

const hosts: Host[] = [];

// Under Vitest, Socket.IO loads the ES module of `ws`, and does not find the class in it.
const fromAdapter = createRequire(createRequire(import.meta.url).resolve('socket.io-adapter'));
const { WebSocketServer: wsEngine } = fromAdapter('ws') as { readonly WebSocketServer: unknown };

async function startHost(name: string): Promise<Host> {
  const http = createServer();
  const io = new Server(http, { wsEngine });
  const group = await openGroup({ name, bind: '127.0.0.1:0', quorum: 'none' });
  // The adapter is ready before the group: its first messages wait.
  io.adapter(gmsAdapter(group));
  io.on('connection', (socket) => {
    socket.data = { host: name, tags: new Set([name]) };
    void socket.join(name);
  });
  await group.join(hosts.map((host) => host.group.self.address));
  await new Promise<void>((resolve) => void http.listen(0, '127.0.0.1', resolve));
  const client = connect(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, { transports: ['websocket'] });
  await new Promise<void>((resolve) => void client.once('connect', resolve));
  return { group, io, client };
}

/** What each client receives as the next event of this name. */
const received = (event: string, clients = hosts.map(({ client }) => client)): Promise<unknown[]> =>
  Promise.all(clients.map((client) => new Promise((resolve) => void client.once(event, resolve))));

const serversKnown = (io: Server, count: number): Promise<void> =>
  vi.waitFor(async () => {
    const known = await io.of('/').adapter.serverCount();
    if (known !== count) throw new Error(`The server knows ${known} servers.`);
  }, 20_000);

const host = (index: number): Host => hosts[index] as Host;

beforeAll(async () => {
  for (const name of ['ann', 'bob', 'eve']) hosts.push(await startHost(name));
  await Promise.all(hosts.map(({ io }) => serversKnown(io, 3)));
});

afterAll(async () => {
  for (const { client, io, group } of hosts) {
    client.close();
    await io.close();
    await group.close();
  }
});

test('the clients of all servers receive the same values', async () => {
  const all = received('news');
  host(0).io.emit('news', {
    bytes: Buffer.from([1, 2]),
    at: new Date(0),
    price: { toJSON: () => '2 €' },
    none: undefined,
  });
  const value = { bytes: Buffer.from([1, 2]), at: '1970-01-01T00:00:00.000Z', price: '2 €' };
  expect(await all).toEqual([value, value, value]);
});

test('a message can be longer than a message of the group', async () => {
  const all = received('file');
  const file = Buffer.alloc(5_000_000, 'grp');
  host(1).io.emit('file', file);
  for (const copy of await all) expect(file.equals(copy as Buffer)).toBe(true);
});

test('a message to a room reaches only its clients, in the order of sending', async () => {
  const heard: string[] = [];
  for (const { client } of hosts) client.on('line', (line: string) => void heard.push(line));
  const last = received('end');
  for (let line = 0; line < 1_000; line++) host(0).io.to('eve').emit('line', `line ${line}`);
  host(0).io.emit('end');
  await last;
  expect(heard).toEqual(Array.from({ length: 1_000 }, (_, line) => `line ${line}`));
});

test('a broadcast reaches the local clients of the moment, with the data of the moment, in order', async () => {
  const { io } = host(0);
  const [socket] = io.of('/').sockets.values();
  const heard = hosts.map(({ client }) => {
    const steps: unknown[] = [];
    client.on('step', (step: unknown) => void steps.push(step));
    return steps;
  });
  const last = received('end');

  io.to('team').emit('step', 'before joining');
  io.socketsJoin('team');
  const score = { goals: 1 };
  io.to('team').emit('step', score);
  score.goals = 2;
  socket?.emit('step', 'direct');
  io.local.to('team').emit('step', 'local');
  io.to('team').emit('step', 'before leaving');
  io.socketsLeave('team');
  io.to('team').emit('step', 'after leaving');
  io.emit('end');
  await last;

  const remote = [{ goals: 1 }, 'before leaving'];
  expect(heard).toEqual([[{ goals: 1 }, 'direct', 'local', 'before leaving'], remote, remote]);
});

test('a client gets a broadcast that is sent just before it is disconnected', async () => {
  const { io } = host(0);
  const guest = connect(`http://127.0.0.1:${(io.httpServer.address() as AddressInfo).port}`, {
    transports: ['websocket'],
    forceNew: true,
  });
  const heard: string[] = [];
  guest.onAny((event: string) => void heard.push(event));
  await received('connect', [guest]);
  const gone = received('disconnect', [guest]);
  io.to(guest.id as string).emit('kicked');
  io.in(guest.id as string).disconnectSockets();
  expect(io.of('/').sockets.size).toBe(1);
  await gone;
  expect(heard).toEqual(['kicked']);
});

test('a server finds the sockets of all servers, with their data', async () => {
  const sockets = await host(2).io.fetchSockets();
  expect(sockets.map(({ data }) => data as unknown)).toEqual(
    expect.arrayContaining(['ann', 'bob', 'eve'].map((name) => ({ host: name, tags: new Set([name]) }))),
  );
  expect(sockets).toHaveLength(3);
});

test('servers wait neither for a server that was closed nor for one that has crashed', async () => {
  const ann = host(0);
  const bob = host(1);
  const eve = host(2);
  bob.io.on('question', (respond: (text: string) => void) => respond('bob'));
  eve.io.on('question', () => void eve.group.close()); // for the others, it has crashed
  expect(await ann.io.serverSideEmitWithAck('question')).toEqual(['bob']);
  expect(await ann.io.fetchSockets()).toHaveLength(2);
  bob.client.close();
  await bob.io.close();
  await serversKnown(ann.io, 1);
  expect(await ann.io.fetchSockets()).toHaveLength(1);
});

// The last test: the long message blocks this process, so that servers would take each other for crashed.
test('a message that is too long is reported where it is sent', async () => {
  const warned = new Promise<Error>((resolve) => void process.once('warning', resolve));
  host(0).io.serverSideEmit('file', Buffer.alloc(70_000_000));
  expect(await warned).toMatchObject({ code: 'GMS_PAYLOAD_TOO_LARGE', message: expect.stringContaining('67108864') });
});
