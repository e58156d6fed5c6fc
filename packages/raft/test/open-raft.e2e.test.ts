// Servers and clients as a program uses them: one call each, values instead of bytes, real sockets and disks.
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemClock } from '@grp/core';
import { withResolvers } from '@grp/core/internal';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { openNetwork } from '@grp/transport-udp';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { createRaft, MapStateMachine, RaftClient, RaftNetwork, type TypedStateMachine } from '../src/index.ts';
import { connectRaft } from '../src/nodejs/connect-raft.ts';
import { openRaft, type RaftServer } from '../src/nodejs/open-raft.ts';
import type { OpenRaftOptions } from '../src/nodejs/program-options.ts';

interface Add {
  readonly name: string;
  readonly add: number;
}
type Named = Pick<Add, 'name'>;
type Server = RaftServer<Add, number, Named>;

let folder = '';
const ends: (() => void | Promise<void>)[] = [];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'grp-open-raft-'));
});
afterEach(async () => {
  for (const end of ends.splice(0).toReversed()) await end();
  rmSync(folder, { recursive: true, force: true });
});

/** Counters that may not fall below zero. */
function counters(): TypedStateMachine<Add, number, Named> {
  let values: Record<string, number> = {};
  return {
    apply({ name, add }) {
      const value = (values[name] ?? 0) + add;
      if (value < 0) throw new Error(`${name} would fall below zero`);
      return (values[name] = value);
    },
    query: ({ name }) => values[name] ?? 0,
    snapshot: () => values,
    restore: (saved: Record<string, number>) => void (values = saved),
  };
}

async function freeAddresses(ids: readonly string[]): Promise<Record<string, string>> {
  const ports = await freePorts(ids.length);
  return Object.fromEntries(ids.map((id, index) => [id, `127.0.0.1:${ports[index]}`]));
}

type Options = Partial<OpenRaftOptions<Add, number, Named>>;

async function open(id: string, servers: Record<string, string>, options: Options = {}): Promise<Server> {
  const own = { id, servers, dataDir: join(folder, id), stateMachine: counters(), timeoutMs: 20_000 };
  const server = await openRaft<Add, number, Named>({ ...own, ...options });
  ends.push(() => server.close());
  return server;
}

function connect(servers: Record<string, string>, key?: Uint8Array): RaftClient<Add, number, Named> {
  const options = { servers: Object.values(servers), timeoutMs: 20_000, ...(key && { keys: [key] }) };
  const client = connectRaft<Add, number, Named>(options);
  ends.push(() => client.close());
  return client;
}

test('every server takes commands and responds to queries, and one may go', async () => {
  const addresses = await freeAddresses(['a', 'b', 'c']);
  const servers = await Promise.all(['a', 'b', 'c'].map((id) => open(id, addresses)));
  for (const server of servers) await server.propose({ name: 'visits', add: 1 });
  for (const server of servers) expect(await server.read({ name: 'visits' })).toBe(3);
  const client = connect(addresses);
  const leader = servers.find(({ raft }) => raft.status().role === 'leader');
  const [, response] = await Promise.all([leader?.close(), client.propose({ name: 'visits', add: 1 })]);
  expect(response).toBe(4);
  expect(await client.read({ name: 'visits' })).toBe(4);
});

test('a server that starts again has its state', async () => {
  const addresses = await freeAddresses(['a']);
  const first = await open('a', addresses);
  await first.propose({ name: 'visits', add: 2 });
  first.raft.snapshot();
  await expect.poll(() => first.raft.status().snapshotIndex).toBeGreaterThan(0);
  await first.propose({ name: 'visits', add: 3 });
  await first.close();
  const second = await open('a', addresses);
  expect(await second.read({ name: 'visits' })).toBe(5);
});

test('a command that the state machine refuses says why, and the group continues', async () => {
  const addresses = await freeAddresses(['a']);
  const server = await open('a', addresses);
  const refused = { code: 'RAFT_COMMAND_REFUSED', message: expect.stringContaining('milk would fall below zero') };
  await expect(server.propose({ name: 'milk', add: -1 })).rejects.toMatchObject(refused);
  // A client with another codec writes bytes that are no JSON.
  const unknownClient = connectRaft({
    servers: [server.raft.status().configuration.addresses['a'] as string],
    codec: bytes,
  });
  await expect(unknownClient.propose(Uint8Array.of(0xff))).rejects.toMatchObject({ code: 'RAFT_COMMAND_REFUSED' });
  await unknownClient.close();
  expect(await server.propose({ name: 'milk', add: 1 })).toBe(1);
});

const bytes = { encode: (value: unknown) => value as Uint8Array, decode: (value: Uint8Array) => value };

test('more commands at a time than a session takes are all executed, each once', async () => {
  const addresses = await freeAddresses(['a']);
  await open('a', addresses);
  const client = connect(addresses);
  const responses = await Promise.all(Array.from({ length: 3_000 }, () => client.propose({ name: 'n', add: 1 })));
  expect(new Set(responses).size).toBe(3_000);
  expect(await client.read({ name: 'n' })).toBe(3_000);
});

test('without a majority only stale reads are served, and waiting can be ended', async () => {
  const addresses = await freeAddresses(['a', 'b']);
  const server = await open('a', addresses);
  const client = connect({ a: addresses['a'] as string });
  expect([
    await server.read({ name: 'n' }, { isStale: true }),
    await client.read({ name: 'n' }, { isStale: true }),
  ]).toEqual([0, 0]);
  const reason = new Error('enough');
  for (const one of [server, client]) {
    const controller = new AbortController();
    const waiting = [one.propose({ name: 'n', add: 1 }, controller), one.read({ name: 'n' }, controller)];
    setTimeout(() => controller.abort(reason), 100);
    for (const end of await Promise.allSettled(waiting)) expect(end).toEqual({ status: 'rejected', reason });
    await expect(one.propose({ name: 'n', add: 1 }, controller)).rejects.toBe(reason);
  }
  const hasty = connectRaft({ servers: [addresses['a'] as string], timeoutMs: 200 });
  const asked = { code: 'RAFT_NO_LEADER', message: expect.stringContaining(addresses['a'] as string) };
  await expect(hasty.propose(1)).rejects.toMatchObject(asked);
  await hasty.close();
});

test('a stale read that waits for a restore fails when the restore does', async () => {
  const addresses = await freeAddresses(['a', 'b', 'c']);
  const config = { snapshotEntries: 2, trailingEntries: 0 };
  const others = await Promise.all(['a', 'b', 'c'].map((id) => open(id, addresses, { config })));
  const [first, second, third] = others as [Server, Server, Server];
  await first.propose({ name: 'n', add: 1 });
  await third.close();
  const needed = Math.max(first.raft.status().lastIndex, second.raft.status().lastIndex) + 1;
  while ([first, second].some(({ raft }) => raft.status().firstIndex <= needed)) {
    await first.propose({ name: 'n', add: 1 });
  }
  await second.close();
  await first.close();
  const restoring = withResolvers<void>();
  const reached = withResolvers<void>();
  let isStarted = false;
  const restore = async (): Promise<void> => {
    if (!isStarted) return;
    reached.resolve();
    await restoring.promise;
  };
  const server = await open('c', addresses, { stateMachine: { ...counters(), restore }, onFault() {} });
  isStarted = true;
  await Promise.all(['a', 'b'].map((id) => open(id, addresses)));
  await reached.promise;
  const read = server.read({ name: 'n' }, { isStale: true });
  restoring.reject(new Error('half'));
  await expect(read).rejects.toMatchObject({ code: 'RAFT_STOPPED' });
});

test('servers with a key serve only those who have it', async () => {
  const addresses = await freeAddresses(['a']);
  const key = new Uint8Array(32).fill(7);
  const server = await open('a', addresses, { keys: [key] });
  expect(await server.propose({ name: 'n', add: 1 })).toBe(1);
  expect(await connect(addresses, key).propose({ name: 'n', add: 1 })).toBe(2);
  const unknownClient = connectRaft({ servers: Object.values(addresses), timeoutMs: 300 });
  await expect(unknownClient.propose({ name: 'n', add: 1 })).rejects.toMatchObject({ code: 'RAFT_NO_LEADER' });
  await unknownClient.close();
});

test('mistakes are named', async () => {
  const addresses = await freeAddresses(['a', 'b']);
  await open('a', addresses);
  const both = { code: 'DISK_LOCKED' };
  await expect(open('a', addresses)).rejects.toMatchObject(both);
  const taken = { code: 'NETWORK_PORT_IN_USE' };
  await expect(open('b', { a: addresses['b'] as string, b: addresses['a'] as string })).rejects.toMatchObject(taken);
  const unnamed = { code: 'RAFT_SERVER_UNNAMED', message: 'd is not one of the servers: a, b.' };
  await expect(open('d', addresses)).rejects.toMatchObject(unnamed);
  const owned = { code: 'RAFT_FOLDER_TAKEN', message: expect.stringContaining('the server b') };
  await expect(open('a', addresses, { dataDir: join(folder, 'b') })).rejects.toMatchObject(owned);
  expect(() => connectRaft({ servers: ['here'] })).toThrow(expect.objectContaining({ code: 'ADDRESS_INVALID' }));
  expect(() => connectRaft({ servers: [] })).toThrow(expect.objectContaining({ code: 'RAFT_SERVERS_MISSING' }));
});

test('a group that serves no clients says so, and so does a state machine without queries', async () => {
  const clock = systemClock();
  for (const clients of [false, true]) {
    const network = await openNetwork({ bind: '127.0.0.1:0' });
    const disk = nodeDisk(join(folder, String(clients)));
    const log = await openLog({ disk, clock });
    const none = new Uint8Array(0);
    const stateMachine = clients
      ? { apply: () => none, snapshot: () => none, restore: () => {} }
      : new MapStateMachine();
    const raft = createRaft(
      { log, network: new RaftNetwork({ streams: network.streams, clock, logger: silentLogger }) },
      { id: 'a', stateMachine, clients, bootstrap: { voters: ['a'], addresses: { a: network.self } } },
    );
    await raft.start();
    await expect.poll(() => raft.status().role).toBe('leader');
    const client = new RaftClient({ streams: network.streams, clock }, { servers: [network.self] });
    const code = clients ? 'RAFT_QUERIES_REFUSED' : 'RAFT_CLIENTS_REFUSED';
    await expect(client.read(Uint8Array.of(0))).rejects.toMatchObject({ code });
    await expect(client.propose('text' as never)).rejects.toMatchObject({ code: 'RAFT_COMMAND_NOT_BYTES' });
    await client.close();
    await raft.close();
    await network.close();
    await log.close();
    disk.close();
  }
});

test('a server whose directory has another group is refused, and keeps its data', async () => {
  const addresses = await freeAddresses(['a', 'b', 'c']);
  const alone = await open('a', { a: addresses['a'] as string });
  await alone.propose({ name: 'visits', add: 5 });
  await alone.close();
  const founder = await open('a', addresses, { dataDir: join(folder, 'founder') });
  const [b, c] = await Promise.all([open('b', addresses), open('c', addresses)]);
  await b.propose({ name: 'visits', add: 1 });
  await Promise.all([b.ready(), c.ready()]);
  await founder.close();
  const a = await open('a', addresses);
  const refusal = () => a.read({ name: 'visits' }, { isStale: true }).catch((cause: unknown) => cause);
  await expect
    .poll(refusal)
    .toMatchObject({ code: 'RAFT_OTHER_GROUP', message: expect.stringContaining(join(folder, 'a')) });
  expect(await connect(addresses).propose({ name: 'visits', add: 1 })).toBe(2);
  await a.close();
  expect(await (await open('a', await freeAddresses(['a']))).read({ name: 'visits' })).toBe(5);
});

test('with the option memory, a state that the heap cannot hold takes only commands that do not grow', async () => {
  let usedBytes = 0;
  const memory = { usedBytes: () => usedBytes, grows: ({ add }: Add) => add > 0 };
  const servers = await freeAddresses(['a']);
  await using server = await openRaft({ id: 'a', servers, dataDir: folder, stateMachine: counters(), memory });
  await server.propose({ name: 'tea', add: 2 });
  usedBytes = server.budget?.maxBytes ?? 0;
  await expect(server.propose({ name: 'tea', add: 1 })).rejects.toMatchObject({ code: 'RAFT_FULL' });
  expect(await server.propose({ name: 'tea', add: -1 })).toBe(1);
});

test('a copy of a directory stops beside its original, and counts as moved without it', async () => {
  const { copy: address = '', ...addresses } = await freeAddresses(['copy', 'a', 'b', 'c']);
  const [a, , c] = await Promise.all([open('a', addresses), open('b', addresses), open('c', addresses)]);
  await a.propose({ name: 'visits', add: 1 });
  await expect.poll(() => readFileSync(join(folder, 'c/group.json'), 'utf8')).toContain('final');
  await c.close();
  const copied = { dataDir: join(folder, 'copy'), onFault: () => {} };
  cpSync(join(folder, 'c'), copied.dataDir, { recursive: true });
  const original = await open('c', addresses);
  expect(await original.propose({ name: 'visits', add: 1 })).toBe(2);
  await expect.poll(() => original.raft.status().isCaughtUp).toBe(true);

  const copy = await open('c', { ...addresses, c: address }, copied);
  const leaders: unknown[] = [];
  copy.on('role', ({ leader }) => void leaders.push(...(leader === undefined ? [] : [leader])));
  expect(await copy.closed).toMatchObject({ code: 'RAFT_FOLDER_COPIED' });
  expect([leaders, await original.propose({ name: 'visits', add: 1 })]).toEqual([[], 3]);

  await original.close();
  const moved = await open('c', { ...addresses, c: address }, copied);
  await expect.poll(() => moved.read({ name: 'visits' }, { isStale: true })).toBe(3);
});

test('a leader reaches itself if nothing listens at its address in the list', async () => {
  const server = await open('a', await freeAddresses(['a']), { bind: '127.0.0.1:0' });
  expect(await server.propose({ name: 'visits', add: 1 })).toBe(1);
});

test.each<[string, (server: Server) => Promise<unknown>]>([
  ['propose', (server) => server.propose({ name: 'visits', add: 1 })],
  ['raft.read', (server) => server.raft.read(() => 0)],
])('a loop of %s at a closed server lets the event loop run', async (_, call) => {
  const server = await open('a', await freeAddresses(['a']));
  await server.close();
  const stop = new AbortController();
  setImmediate(() => stop.abort());
  for (let count = 0; count < 1_000 && !stop.signal.aborted; count++) await call(server).catch(() => {});
  expect(stop.signal.aborted).toBe(true);
});

test('a leader that is removed is not told that its directory has lost data', async () => {
  const servers = await freeAddresses(['a', 'b', 'c']);
  const warnings: unknown[] = [];
  const logger = { log: (level: string, ...rest: unknown[]) => void (level === 'warn' && warnings.push(rest)) };
  const all = await Promise.all(Object.keys(servers).map((id) => open(id, servers, { logger })));
  await Promise.all(all.map((server) => server.ready()));
  const leader = all.find(({ raft }) => raft.status().role === 'leader') as Server;
  const reasons = new Set<string | undefined>();
  const removal = leader.change([{ type: 'remove', id: leader.raft.status().id }]);
  const code = () => {
    reasons.add(leader.notReady()?.reason);
    return leader.notReady()?.code;
  };
  await expect.poll(code, { interval: 1, timeout: 20_000 }).toBe('removed');
  await removal;
  expect(JSON.stringify([warnings, ...reasons])).not.toContain('this directory lacks');
});
