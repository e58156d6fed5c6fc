// Each option of `openRaft` and `connectRaft` takes effect, and a state with a Map survives. Real sockets and disks.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import type { GrpError } from '@grp/core';
import { levelMark } from '@grp/storage/internal/node';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { connectRaft, type ConnectRaftOptions } from '../src/nodejs/connect-raft.ts';
import { openRaft } from '../src/nodejs/open-raft.ts';
import type { OpenRaftOptions } from '../src/nodejs/program-options.ts';

type Options = OpenRaftOptions<unknown, unknown, unknown>;
const longWait = { timeout: 60_000 };

function machine(): Options['stateMachine'] {
  let state = new Map<unknown, bigint>();
  return {
    apply: (key) => (key === 'huge' ? new ArrayBuffer(2 ** 52) : state.set(key, BigInt(state.size)).size),
    query: (query) => (query === 'state' ? state : state.size),
    snapshot: () => state,
    restore: (saved: typeof state) => void (state = saved),
  };
}

async function group(...ids: string[]) {
  const [folder, ports] = await Promise.all([temporaryFolder(), freePorts(ids.length)]);
  const servers = Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${ports[at]}`]));
  const open = async (id: string, options: Partial<Options> = {}) => {
    const server = await openRaft({
      id,
      servers,
      dataDir: join(folder, id),
      stateMachine: machine(),
      timeoutMs: 20_000,
      ...options,
    });
    onTestFinished(() => server.close());
    return server;
  };
  const connect = (options: Partial<ConnectRaftOptions> = {}) => {
    const client = connectRaft({ servers: Object.values(servers), timeoutMs: 20_000, ...options });
    onTestFinished(() => client.close());
    return client;
  };
  return { folder, servers, open, connect };
}

test('keys, group, codec, config, logger and onError take effect', async () => {
  const { open, connect } = await group('a');
  const [first, second] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
  const [logger, errors] = [recordingLogger(), [] as GrpError[]];
  const common = {
    group: 'shop',
    codec: { encode: serialize, decode: deserialize },
    logger,
    onError: (error: GrpError) => errors.push(error),
  };
  const server = await open('a', {
    ...common,
    keys: [first, second.toString('base64')],
    config: { snapshotEntries: 2 },
  });
  const client = connect({ ...common, keys: [second] });
  for (const stop of [server.on('applied', () => JSON.parse('')), client.on('connected', () => JSON.parse(''))]) {
    onTestFinished(stop);
  }
  await client.propose(new Date(0));
  expect(await client.read('state')).toEqual(new Map([[new Date(0), 0n]]));
  await expect.poll(() => server.raft.status().snapshotIndex, longWait).toBeGreaterThan(0);
  expect(new Set(errors.map(({ message }) => message.split(' failed')[0])).size).toBe(2);
  expect(logger.events()).toEqual(expect.arrayContaining(['raft.client-connected', 'raft.error']));
  const unknownClients = [connect({ ...common, timeoutMs: 100 }), connect({ keys: [first], timeoutMs: 100 })];
  for (const one of unknownClients) await expect(one.propose(1)).rejects.toMatchObject({ code: 'RAFT_NO_LEADER' });
});

test('bind, onFault and closed take effect', async () => {
  const { servers, open, connect } = await group('a', 'spare');
  const faults: GrpError[] = [];
  const bind = servers['spare'] as string;
  const options = { servers: { a: servers['a'] as string }, bind, onFault: (error: GrpError) => faults.push(error) };
  const server = await open('a', options);
  const client = connect({ servers: [bind] });
  await client.propose('small');
  client.propose('huge').catch(() => {});
  expect([await server.closed]).toEqual(faults);
  await expect(server.propose(1)).rejects.toMatchObject({ code: 'RAFT_STOPPED' });
});

test('signal cancels the opening, and timeoutMs a call', async () => {
  const { open } = await group('a', 'b');
  const controller = new AbortController();
  const opening = open('a', { signal: controller.signal });
  controller.abort(new Error('enough'));
  await expect(opening).rejects.toThrow('enough');
  const server = await open('a', { timeoutMs: 50 }); // the port and the directory are free
  await expect(server.propose(1)).rejects.toMatchObject({ code: 'RAFT_NO_LEADER' });
  expect(() => connectRaft({ servers: ['127.0.0.1:1'], signal: controller.signal })).toThrow('enough');
});

test.each([
  [{ preset: 'WAN' }, 'ARGUMENT_INVALID'],
  [{ preset: 'wan', config: { quorumTimeoutMs: 500 } }, 'CONFIG_INVALID'], // valid with the timings of `lan`
  [{ timeoutMs: 'soon' }, 'ARGUMENT_INVALID'],
  [{ priority: 0.5 }, 'ARGUMENT_INVALID'],
  [{ dataDir: undefined }, 'ARGUMENT_INVALID'],
  [{ keys: [] }, 'ARGUMENT_INVALID'],
  [{ keys: null }, 'ARGUMENT_INVALID'],
  [{ key: new Uint8Array(16) }, 'OPTION_UNKNOWN'],
  [{ folder: 'data' }, 'OPTION_UNKNOWN'],
  [{ stateMachine: { ...machine(), version: '1.2.0' } }, 'ARGUMENT_INVALID'],
  [{ keys: ['c2hvcnQ='] }, 'KEY_SIZE'],
  [{ keyFile: 'key.txt' }, 'KEY_FILE_UNUSABLE'],
  [{ stateMachine: { ...machine(), apply: async () => 1 } }, 'ARGUMENT_INVALID'],
])('%j is refused before anything is written', async (options, code) => {
  const { folder, open } = await group('a');
  await expect(open('a', options as never)).rejects.toMatchObject({ code });
  expect(existsSync(join(folder, 'a'))).toBe(false);
});

test('connectRaft treats an undefined codec as absent', async () => {
  const { open, connect } = await group('a');
  await open('a');
  expect(await connect({ codec: undefined } as never).propose('ann')).toBe(1);
});

test('a runtime without TLS with pre-shared keys refuses a key', () => {
  Object.assign(process.versions, { bun: '1.5.0' });
  onTestFinished(() => void Reflect.deleteProperty(process.versions, 'bun'));
  const refusal = expect.objectContaining({ code: 'RAFT_KEYS_UNSUPPORTED' });
  expect(() => connectRaft({ servers: ['127.0.0.1:1'], keys: [Buffer.alloc(16)] })).toThrow(refusal);
});

test('a Map survives a snapshot of a follower, even if a founder is down', async () => {
  const { folder, open } = await group('a', 'b', 'c');
  const errors: GrpError[] = [];
  const [a, b] = await Promise.all([
    open('a', { priority: 9, config: { takeoverStableMs: 0 } }),
    open('b', { config: { trailingEntries: 0, takeoverStableMs: 0 }, onError: (error) => errors.push(error) }),
  ]);
  const c = await open('c');
  await Promise.all([a, b].map((server) => server.ready()));
  await c.close();
  await b.propose('ann');
  await expect.poll(() => a.raft.status().role, longWait).toBe('leader');
  await expect.poll(() => b.read('size', { isStale: true }), longWait).toBe(1);
  b.raft.snapshot();
  await expect.poll(() => b.raft.status().snapshotIndex, longWait).toBeGreaterThan(0);
  expect([errors, levelMark(join(folder, 'b')).read()]).toEqual([[], 6]);
  await b.close();
  const again = await open('b');
  ((await again.read('state', { isStale: true })) as Map<unknown, bigint>).clear();
  expect(await again.read('state', { isStale: true })).toEqual(new Map([['ann', 0n]]));
  expect(await again.propose('bob')).toBe(2);
});

test('a server beyond loopback needs keys or insecure, and otherwise leaves its directory alone', async () => {
  const { folder, open } = await group('a');
  const refusal = { code: 'PORT_UNPROTECTED', kind: 'usage' };
  await expect(open('a', { bind: '0.0.0.0:0' })).rejects.toMatchObject(refusal);
  await expect(open('a', { servers: { a: '0.0.0.0:0' } })).rejects.toMatchObject(refusal);
  expect(existsSync(join(folder, 'a'))).toBe(false);
  await (await open('a', { bind: '0.0.0.0:0', insecure: true })).close();
  await open('a', { bind: '0.0.0.0:0', keys: [new Uint8Array(32)] });
});
