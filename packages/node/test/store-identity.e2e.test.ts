// Each client gets only the address of a tunnel, and learns the server's own. Then another store takes that address.
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { ChatClient } from '@grp/chat';
import type { Logger } from '@grp/core';
import { DfsClient } from '@grp/dfs/node';
import { connectKv, type KvTransport } from '@grp/kv';
import { httpTransport } from '@grp/kv/internal';
import { connectRaft, openRaft, recoverRaft } from '@grp/raft';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { goOnFromSurvivor } from '../src/recovery.ts';
import { startNode, untilReady } from './support/raft-nodes.ts';

interface Client {
  write(key: string, timeoutMs?: number): Promise<unknown>;
  has(key: string): Promise<boolean>;
  close(): unknown;
}

interface Store {
  /** Of the port for clients. */
  readonly offset: number;
  /** Starts a store, by default an empty one. Returns the function that stops it. */
  start(port: number, dataDir?: string): Promise<() => Promise<void>>;
  recover(port: number, dataDir: string): Promise<unknown>;
  connect(options: { readonly servers: string[]; readonly logger: Logger }): Client;
}

const local = (port: number): string => `127.0.0.1:${port}`;
const password = 'a long password';
const longWait = { timeout: 60_000 };
const succeeds = (call: Promise<unknown>): Promise<boolean> => call.then(() => true).catch(() => false);

/** A new group stores its id a moment after its start. Until then, clients cannot demand it. */
async function untilFinalId(dataDir: string): Promise<void> {
  await expect.poll(() => hasFinalId(dataDir)).toBe(true);
}

async function hasFinalId(dataDir: string): Promise<boolean> {
  const file = (await readdir(dataDir, { recursive: true })).find((path) => path.endsWith('group.json'));
  return file !== undefined && (await readFile(join(dataDir, file), 'utf8')).includes('"final"');
}

function nodeWith(role: 'kv' | 'chat' | 'dfs'): Store['start'] {
  return async (port, dataDir) => {
    dataDir ??= await temporaryFolder();
    const node = await startNode({ name: 'a', roles: [role], bind: local(port), http: local(port + 7), dataDir });
    await untilReady([node]);
    await untilFinalId(dataDir);
    return () => node.stop({ leave: false });
  };
}

const recoverNode: Store['recover'] = (_, dataDir) => goOnFromSurvivor({ dataDir, confirm: async () => {} });

function raftOptions(port: number, dataDir: string) {
  let keys: string[] = [];
  const stateMachine = {
    apply: (key: string) => keys.push(key),
    query: (key: string) => keys.includes(key),
    snapshot: () => keys,
    restore: (saved: string[]) => void (keys = saved),
  };
  return { id: 'a', servers: { a: local(port) }, dataDir, stateMachine };
}

const stores = {
  kv: {
    offset: 7,
    start: nodeWith('kv'),
    recover: recoverNode,
    connect(options) {
      const kv = connectKv(options);
      return {
        write: (key, timeoutMs) => kv.put(key, 'x', { timeoutMs }),
        has: async (key) => (await kv.get(key)) !== undefined,
        close: () => kv.close(),
      };
    },
  },
  dfs: {
    offset: 6,
    start: nodeWith('dfs'),
    recover: recoverNode,
    connect(options) {
      const files = new DfsClient({ ...options, replicas: 1 });
      return {
        // The content of the larger file goes to a file server, and that of the smaller one into the metadata.
        write: (key, timeoutMs = 20_000) =>
          Promise.any([1, 100_000].map((bytes) => files.put(key, new Uint8Array(bytes), { timeoutMs }))),
        has: (key) => succeeds(files.read(key)),
        close: () => files.close(),
      };
    },
  },
  chat: {
    offset: 5,
    start: nodeWith('chat'),
    recover: recoverNode,
    connect(options) {
      const chat = new ChatClient(options);
      return {
        write: (key, timeoutMs) => chat.register(key, password, { timeoutMs }),
        has: (key) => succeeds(chat.login(key, password)),
        close: () => chat.close(),
      };
    },
  },
  raft: {
    offset: 0,
    recover: (port, dataDir) => recoverRaft(raftOptions(port, dataDir), { acceptDataLoss: true }),
    async start(port, dataDir?: string) {
      dataDir ??= await temporaryFolder();
      const server = await openRaft(raftOptions(port, dataDir));
      onTestFinished(() => server.close());
      await server.ready();
      await untilFinalId(dataDir);
      return () => server.close();
    },
    connect(options) {
      const raft = connectRaft<string, number, string, boolean>(options);
      return {
        write: (key, timeoutMs = 20_000) => raft.propose(key, { timeoutMs }),
        has: (key) => raft.read(key),
        close: () => raft.close(),
      };
    },
  },
} satisfies Record<string, Store>;

async function openTunnel(from: number, to: number): Promise<() => void> {
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket);
    pipeline(socket, connect({ port: to, host: '127.0.0.1', noDelay: true }), socket, () => {});
  });
  await once(server.listen(from, '127.0.0.1'), 'listening');

  const close = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(close);
  return close;
}

function clientAt(store: Store, port: number, logger: Logger = recordingLogger()): Client {
  const client = store.connect({ servers: [local(port)], logger });
  onTestFinished(async () => void (await client.close()));
  return client;
}

/** Several writes, because a client learns the addresses beside its first one. */
async function writeSome(client: Client, prefix: string): Promise<void> {
  for (const number of [1, 2, 3]) await client.write(`${prefix}${number}`);
}

test.each(Object.entries<Store>(stores))(
  'the client of %s uses a learnt address only for the store at its given address',
  longWait,
  async (name, store) => {
    const [base = 0, given = 0] = await freePorts(2, 10);
    const learnt = base + store.offset;
    const logger = recordingLogger();
    const stop = await store.start(base);
    let closeTunnel = await openTunnel(given, learnt);
    const client = clientAt(store, given, logger);
    await writeSome(client, 'first');
    closeTunnel();
    await client.write('failover');
    expect(logger.lines).toContainEqual(
      expect.objectContaining({ event: `${name}.client-failover`, from: local(given), to: local(learnt) }),
    );

    await stop();
    await store.start(base);
    const direct = clientAt(store, learnt);
    const hasRefused = (): boolean => logger.events().includes(`${name}.client-other-store`);
    do expect(await succeeds(client.write('stray', 1_200))).toBe(false);
    while (!hasRefused());
    expect(await direct.has('stray')).toBe(false);
    expect(logger.events()).toContain(`${name}.client-retry`);

    // Now the given address leads to the second store, as after a restore.
    closeTunnel = await openTunnel(given, learnt);
    await client.write('second');
    expect(logger.events()).toContain(`${name}.client-store-changed`);
    closeTunnel();
    await client.write('followed');
    expect(await direct.has('followed')).toBe(true);
    expect(JSON.stringify(logger.lines)).not.toMatch(/stray|password/);
  },
);

test.each(Object.entries<Store>(stores))(
  'the client of %s stays with its store when its given address leads to another one',
  longWait,
  async (name, store) => {
    const [base = 0, trial = 0, given = 0] = await freePorts(3, 10);
    const logger = recordingLogger();
    await Promise.all([store.start(base), store.start(trial)]);
    const closeTunnel = await openTunnel(given, base + store.offset);
    const client = clientAt(store, given, logger);
    await writeSome(client, 'first');

    closeTunnel();
    await openTunnel(given, trial + store.offset);
    await writeSome(client, 'later');
    const direct = clientAt(store, base + store.offset);
    for (const key of ['later1', 'later2', 'later3']) expect(await direct.has(key)).toBe(true);
    expect(logger.events()).not.toContain(`${name}.client-store-changed`);
  },
);

test.each(Object.entries<Store>(stores))(
  'the client of %s follows its recovered store to a learnt address, and warns',
  longWait,
  async (name, store) => {
    const [base = 0, given = 0] = await freePorts(2, 10);
    const [logger, dataDir] = [recordingLogger(), await temporaryFolder()];
    const stop = await store.start(base, dataDir);
    const closeTunnel = await openTunnel(given, base + store.offset);
    const client = clientAt(store, given, logger);
    await writeSome(client, 'first');
    closeTunnel();
    await client.write('failover');

    await stop();
    await store.recover(base, dataDir);
    await store.recover(base, dataDir); // an operator may repeat it
    await store.start(base, dataDir);
    await client.write('followed', 30_000);
    expect(await client.has('first1')).toBe(true);
    expect(logger.events()).toContain(`${name}.client-store-changed`);
  },
);

test('the watches and the lease thread of kv do not use another store', longWait, async () => {
  const [base = 0, given = 0] = await freePorts(2, 10);
  const logger = recordingLogger();
  const stop = await stores.kv.start(base);
  const closeTunnel = await openTunnel(given, base + 7);
  await using kv = connectKv({ servers: [local(given)], logger });
  const watch = kv.watch('colour');
  const first = watch.next();
  await expect.poll(async () => Promise.race([first, kv.put('colour', 'blue')])).toMatchObject({ done: false });
  const seen: string[] = [];
  const watching = (async () => {
    for await (const event of watch) {
      seen.push(JSON.stringify(event, (_, value) => (typeof value === 'bigint' ? 0 : value)));
    }
  })();

  closeTunnel();
  await stop();
  await stores.kv.start(base);
  await using other = connectKv({ servers: [local(base + 7)] });
  for (let count = 0; count < 20; count++) await other.put('colour', 'red');
  await expect.poll(() => logger.events()).toContain('kv.client-other-store');
  expect(seen.join()).not.toContain('red');

  const lease = await kv.backend.leaseRoute?.();
  const { route } = (await import(lease?.module ?? '')) as { route: { connect(target: unknown): typeof kv.backend } };
  const ofThread = route.connect(structuredClone(lease?.target()));
  await expect(ofThread.leases({ timeoutMs: 1_000 })).rejects.toThrow('does not belong to the store');
  await ofThread.close();
  await kv.close();
  await watching.catch(() => {});
});

test(
  'the watches of kv leave a store that no longer responds, and report that its revisions are gone',
  longWait,
  async () => {
    const [first = 0, second = 0, given = 0] = await freePorts(3, 10);
    await Promise.all([stores.kv.start(first), stores.kv.start(second)]);
    const closeTunnel = await openTunnel(given, first + 7);
    // The first store becomes too busy for requests, but its streams continue.
    let isBusy = false;
    const http = httpTransport();
    const transport: KvTransport = {
      get: (server, ...rest) =>
        isBusy && server !== local(given) ? Promise.reject(new Error('busy')) : http.get(server, ...rest),
      post: (server, ...rest) =>
        isBusy && server !== local(given) ? Promise.reject(new Error('busy')) : http.post(server, ...rest),
    };
    await using kv = connectKv({ servers: [local(given)], transport });
    for (let count = 0; count < 20; count++) await kv.put('colour', 'blue');
    closeTunnel();
    const revision = await kv.put('colour', 'green');
    const watch = kv.watch('colour', { fromRevision: revision });
    await watch.next();
    const ended = watch.next().catch((cause: unknown) => cause);

    await openTunnel(given, second + 7);
    isBusy = true;
    await kv.put('colour', 'red');
    const wentBack = { code: 'KV_COMPACTED', context: { wentBack: true } };
    expect(await ended).toMatchObject(wentBack);
    await expect(kv.watch('colour', { fromRevision: revision + 1 }).next()).rejects.toMatchObject(wentBack);

    await using other = connectKv({ servers: [local(second + 7)] });
    const written = await other.put('colour', 'yellow');
    expect(await kv.watch('colour', { fromRevision: written }).next()).toMatchObject({ done: false });
  },
);

test('a raft client does not use its session in a group that has replaced its own', longWait, async () => {
  const [port = 0] = await freePorts(1);
  const stop = await stores.raft.start(port);
  const [early, late] = [clientAt(stores.raft, port), clientAt(stores.raft, port)];
  await early.write('old');
  await stop();

  // A new group begins with the same indexes, so `late` gets the session id that `early` had.
  await stores.raft.start(port);
  await writeSome(late, 'late');
  await writeSome(early, 'early');
  expect(await Promise.all(['early1', 'early2', 'early3'].map((key) => late.has(key)))).toEqual([true, true, true]);
});
