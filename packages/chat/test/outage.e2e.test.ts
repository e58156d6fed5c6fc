import { spawn, type ChildProcess } from 'node:child_process';
import dns, { type LookupAddress } from 'node:dns';
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { systemClock, type Address } from '@grp/core';
import { isLong, busyMs } from '@grp/testkit/long';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { ManualClock } from '@grp/testkit/manual-clock';
import { slowProxy } from '@grp/testkit/slow-proxy';
import { Channels } from '../src/client/channels.ts';
import { Trust } from '../src/client/security.ts';
import { ChatMachine } from '../src/chat-machine.ts';
import { ChatClient } from '../src/client/client.ts';
import { createChatServer, type ChatServer } from '../src/server/server.ts';
import { cert, key } from '@grp/testkit/certificate';
import { LocalLog } from './local-log.ts';

/** What a test has begun; ended in reverse order. */
const endings: (() => unknown)[] = [];
afterEach(async () => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  for (const end of endings.splice(0).toReversed()) await end();
});

class KnownServers extends LocalLog {
  list: readonly string[] = [];

  servers(): readonly string[] {
    return this.list;
  }
}

/** A server whose log commits at once, on a free port unless given. */
async function serve(
  machine: ChatMachine,
  port = 0,
  host = '127.0.0.1',
): Promise<{ address: string; log: KnownServers; server: ChatServer }> {
  const log = new KnownServers(machine);
  const bind = `${host}:${port}` as Address;
  const server = createChatServer({ bind, machine, log, clock: systemClock() });
  const address = `${host}:${(await server.start()).port}`;
  endings.push(() => server.close(0));
  return { address, log, server };
}

function clientOf(servers: readonly string[], options: { readonly insecure?: boolean } = {}): ChatClient {
  const client = new ChatClient({ servers, ...options });
  endings.push(() => client.close());
  return client;
}

async function arrive(client: ChatClient, name = 'ann'): Promise<void> {
  await client.register(name, 'password of ann');
  await client.login(name, 'password of ann');
}

async function launch(args: readonly string[]): Promise<{ readonly child: ChildProcess; readonly port: number }> {
  const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  const child = spawn(process.execPath, [...flags, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  endings.push(() => child.kill('SIGKILL'));
  const [line] = (await once(child.stdout as NodeJS.ReadableStream, 'data')) as [Buffer];
  return { child, port: Number(String(line)) };
}

describe('a client that knows one server', () => {
  test('writes through it when another one leads', async () => {
    const machine = new ChatMachine();
    const first = await serve(machine);
    const leader = await serve(machine);
    first.log.refuse('RAFT_NOT_LEADER', leader.address);
    const client = clientOf([first.address]);
    await arrive(client);
    expect((await client.send('general', 'hello')).sequence).toBe(1);
  });

  test('finds the servers after all of them have moved', async () => {
    const machine = new ChatMachine();
    const old = await serve(machine, (await freePorts(1))[0]);
    const client = clientOf([old.address]);
    const moved = await serve(machine);
    old.log.list = [moved.address];
    await arrive(client); // hears of the new address meanwhile
    await client.users();
    await old.server.close(0);
    expect((await client.send('general', 'hello')).sequence).toBe(1);
  });
});

describe('the name of a server', () => {
  /** What the name `chat.test` stands for. */
  const resolve = (addresses: readonly string[]): void => {
    const all = addresses.map((address): LookupAddress => ({ address, family: 4 }));
    vi.spyOn(dns.promises, 'lookup').mockImplementation((async () => all) as never);
  };

  test('is resolved again for each connection', async () => {
    const machine = new ChatMachine();
    const [port] = await freePorts(1);
    const first = await serve(machine, port);
    resolve(['127.0.0.1']);
    const client = clientOf([`chat.test:${port}`], { insecure: true });
    await arrive(client);
    await first.server.close(0);
    await serve(machine, port, '127.0.0.2');
    resolve(['127.0.0.2']);
    expect((await client.send('general', 'hello')).sequence).toBe(1);
  });

  test('may stand for several addresses, of which one responds', async () => {
    const { address } = await serve(new ChatMachine(), 0, '127.0.0.2');
    resolve(['127.0.0.3', '127.0.0.2']);
    const client = clientOf([`chat.test:${address.split(':')[1]}`], { insecure: true });
    await arrive(client);
    expect(await client.users()).toEqual(['ann']);
  });

  test.each([
    ['[::1]', '[::1]'],
    ['127.0.0.1', 'localhost'],
  ])('of a server on %s may be written as %s', async (host, name) => {
    const { address } = await serve(new ChatMachine(), 0, host);
    const client = clientOf([`${name}:${address.split(':').at(-1)}`]);
    await arrive(client);
    expect(await client.users()).toEqual(['ann']);
  });
});

describe('a server without a response', () => {
  test('is no obstacle when it accepts connections and stays silent', async () => {
    const sockets: Socket[] = [];
    const silent: Server = createServer((socket) => void sockets.push(socket.on('error', () => {})));
    await once(silent.listen(0, '127.0.0.1'), 'listening');
    endings.push(() => {
      for (const socket of sockets) socket.destroy();
      silent.close();
    });
    const { port } = silent.address() as { readonly port: number };
    const { address } = await serve(new ChatMachine());
    for (let attempt = 0; attempt < 4; attempt++) {
      const client = clientOf([`127.0.0.1:${port}`, address]);
      await arrive(client, `ann${attempt}`);
      expect((await client.send('general', 'hello')).sequence).toBe(attempt + 1);
    }
  });

  test.runIf(isLong && process.platform === 'linux')(
    'is found again soon after its host dropped connections',
    async () => {
      // A full queue of connections that nobody accepts: the kernel drops further requests, as a cut network does.
      const [free] = await freePorts(1);
      const code = `const server = require('node:net').createServer((socket) => socket.on('error', () => {}));
      server.listen({ port: ${free}, host: '127.0.0.1', backlog: 1 }, () => console.log(server.address().port));`;
      const { child, port } = await launch(['-e', code]);
      child.kill('SIGSTOP');
      const fillers = Array.from({ length: 4 }, () => connect(port, '127.0.0.1').on('error', () => {}));
      endings.push(() => fillers.map((socket) => socket.destroy()));
      const client = clientOf([`127.0.0.1:${port}`]);
      const sent = client.register('ann', 'password of ann');
      await new Promise((resolve) => setTimeout(resolve, 6_000));
      const ended = once(child, 'exit');
      child.kill('SIGKILL');
      await ended;
      await serve(new ChatMachine(), port);
      const healedAt = performance.now();
      await sent;
      expect(performance.now() - healedAt).toBeLessThan(3_000 + busyMs);
    },
  );
});

test.runIf(isLong)('a pause under load does not end a client', { timeout: 60_000 }, async () => {
  const { child, port } = await launch([fileURLToPath(new URL('one-server.ts', import.meta.url))]);
  const client = clientOf([`127.0.0.1:${port}`]);
  await arrive(client);
  child.kill('SIGSTOP');
  const lost = Array.from({ length: 2_500 }, (_, index) => client.send('general', `${index}`, { timeoutMs: 1_500 }));
  const ends = await Promise.allSettled(lost);
  expect(ends.every(({ status }) => status === 'rejected')).toBe(true);
  child.kill('SIGCONT');
  for (let index = 0; index < 20; index++) await client.send('general', 'after the pause');
});

test('a proxy that knows nothing of the servers does not cut the client off', async () => {
  for (const name of ['http_proxy', 'https_proxy', 'grpc_proxy']) vi.stubEnv(name, 'http://127.0.0.1:9');
  for (const name of ['no_proxy', 'no_grpc_proxy']) vi.stubEnv(name, '');
  const { address } = await serve(new ChatMachine());
  const client = clientOf([address]);
  await arrive(client);
  expect(await client.users()).toEqual(['ann']);
});

test('a room is followed through a silent server, each message once', { timeout: 60_000 }, async () => {
  const machine = new ChatMachine();
  const servers = await Promise.all((await freePorts(2)).map((port) => serve(machine, port)));
  const client = clientOf(servers.map(({ address }) => address));
  await arrive(client);
  const seen: number[] = [];
  const stop = new AbortController();
  const watching = (async () => {
    for await (const { sequence } of client.watch('general', { signal: stop.signal })) seen.push(sequence);
  })();
  for (let round = 0; round < 10; round++) {
    await client.send('general', `${round}`);
    const { server, address } = servers[round % 2] as (typeof servers)[number];
    await server.close(0);
    servers[round % 2] = await serve(machine, Number(address.split(':')[1]));
  }
  await expect.poll(() => seen.length).toBe(10);
  expect(seen).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  stop.abort();
  await watching;
});

test('a server that wants a certificate from its clients is reported as that, at once', async () => {
  const machine = new ChatMachine();
  const tls = { cert, key, ca: cert };
  const bind = '127.0.0.1:0' as Address;
  const server = createChatServer({ bind, machine, log: new LocalLog(machine), clock: systemClock(), tls });
  const { port } = await server.start();
  endings.push(() => server.close(0));
  const ask = async (own: object): Promise<unknown> => {
    const client = new ChatClient({ servers: [`localhost:${port}`], tls: { ca: String(cert), ...own } });
    endings.push(() => client.close());
    return client.register('ann', 'password of ann');
  };
  const begun = performance.now();
  await expect(ask({})).rejects.toThrow(/certificate required/);
  expect(performance.now() - begun).toBeLessThan(8_000 + busyMs); // the client would wait for 30 s
  await expect(ask({ cert: String(cert), key: String(key) })).resolves.toBeUndefined();
});

test('an attempt outlasts its timeout while its response arrives', async () => {
  const { address } = await serve(new ChatMachine());
  const client = clientOf([address]);
  await arrive(client);
  for (let count = 0; count < 50; count++) await client.send('general', 'x'.repeat(4_000));

  // Time passes only after progress, so the speed of the machine does not matter.
  const clock = new ManualClock();
  const channels = new Channels(clock, new Trust({ servers: [] }));
  endings.push(() => channels.close());
  const line = await slowProxy(Number(address.split(':')[1]));
  let until = 0;
  const onProgress = (): void => {
    until = clock.now() + 400;
    line.isSlow = clock.now() < 1_000;
  };
  const ticking = setInterval(() => clock.now() < until && clock.advanceSync(20), 10);
  endings.push(() => clearInterval(ticking));

  const call = {
    server: line.address,
    method: 'history',
    request: { room: 'general', limit: 50 },
    token: client.token,
  } as const;
  const response = await channels.unary(call, { timeoutMs: 500, signal: new AbortController().signal, onProgress });
  expect([response, line.isSlow]).toMatchObject([{ messages: { length: 50 } }, false]);
});

test('logins that wait for a busy server delay no other request', async () => {
  const [port] = await freePorts(1);
  const paths: string[] = [];
  const busy = createHttp2Server(({ url }) => paths.push(url));
  busy.on('session', (session) => endings.push(() => session.destroy()));
  await once(busy.listen(port, '127.0.0.1'), 'listening');
  endings.push(() => busy.close());

  const client = new ChatClient({ servers: [`127.0.0.1:${port}`], config: { attemptMs: 30_000 } });
  endings.push(() => client.close());
  const over = new AbortController();
  endings.push(() => over.abort());
  const { signal } = over;
  const logins = Array.from({ length: 100 }, () => client.login('ann', 'p'.repeat(100), { signal }));
  void Promise.allSettled([...logins, client.send('general', 'hello', { signal })]);
  await vi.waitFor(() => expect(paths).toContainEqual(expect.stringContaining('/Send')), 20_000);
});
