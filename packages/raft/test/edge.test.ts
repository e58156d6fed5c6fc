// Mistakes of a program, on one simulated server with a client.
import { AsyncLocalStorage } from 'node:async_hooks';
import { jsonCodec, type Codec, type GrpError } from '@grp/core';
import { createWorld, type Host } from '@grp/sim';
import { openLog } from '@grp/storage';
import { describe, expect, test } from 'vitest';
import { copyOfResult } from '../src/state/callbacks.ts';
import { messageBytesMax } from '../src/checks.ts';
import {
  createRaft,
  encodeMapCommand,
  RaftClient,
  RaftNetwork,
  typedStateMachine,
  type RaftOptions,
  type StateMachine,
  type TypedStateMachine,
} from '../src/index.ts';
import { serveClient, type Serving } from '../src/server/serve-client.ts';

const port = 7_950;
const small = { segmentBytes: 65_536, firstSegmentBytes: 65_536, entryBytesMax: 4_096, batchBytesMax: 16_384 };
const fail = (thrown: unknown): never => {
  throw thrown;
};

async function serverWith(
  stateMachine: StateMachine,
  options: Partial<RaftOptions> = {},
  codec: Codec | null = jsonCodec,
) {
  const world = createWorld<Host>({ seed: 1, nodes: ['a', 'client'], start: (host) => host });
  const settle = async <Value>(promise: Promise<Value>): Promise<Value> => {
    let isOver = false;
    const over = (): void => void (isOver = true);
    promise.then(over, over);
    await world.runUntil(() => isOver, { withinMs: 20_000 });
    return promise;
  };
  const { clock, logger, random, disk } = world.host('a');
  const address = world.address('a', port);
  const errors: GrpError[] = [];
  const onError = (error: GrpError): void => void errors.push(error);
  const network = new RaftNetwork({ streams: world.host('a').streams(port), clock, logger });
  const open = async () => {
    const log = await settle(openLog({ disk, clock, config: small, exclusive: false }));
    const bootstrap = { voters: ['a'], addresses: { a: address } };
    const raft = createRaft(
      { log, network, clock, random },
      { id: 'a', stateMachine, bootstrap, clients: true, onError, ...options },
    );
    await settle(raft.start());
    await world.runUntil(() => raft.status().isCaughtUp, { withinMs: 5_000 });
    return { raft, log };
  };
  const { raft, log } = await open();
  const far = world.host('client');
  const client = new RaftClient<unknown, unknown>(
    { streams: far.streams(port), clock: far.clock, random: far.random },
    { servers: [address], onError, ...(codec && { codec }) },
  );
  const restart = async () => {
    await settle(raft.close());
    await settle(log.close());
    return open();
  };
  const errorOf = (promise: Promise<unknown>) =>
    settle(
      promise.then(
        () => undefined,
        (error: GrpError) => error,
      ),
    );
  return { world, raft, client, errors, settle, errorOf, restart };
}

const typed = (parts: Partial<TypedStateMachine>, codec = jsonCodec): StateMachine =>
  typedStateMachine({ apply: (command) => command, snapshot: () => 0, restore() {}, ...parts }, codec);
const noBytes = new Uint8Array(0);
const plain = (parts: Partial<StateMachine>): StateMachine => ({
  apply: () => noBytes,
  snapshot: () => noBytes,
  restore() {},
  ...parts,
});
const endless = (): number => endless() + 1;

describe('a command', () => {
  test.each([
    [() => new Date('tomorrow').toISOString(), { name: 'RangeError' }],
    [endless, { name: 'RangeError' }],
    [
      () => fail(Object.assign(new Error('a\nb', { cause: 'why' }), { code: 'SOLD_OUT' })),
      { message: 'a\nb', code: 'SOLD_OUT', cause: { message: 'why' } },
    ],
    [() => fail(undefined), { message: 'undefined' }],
    [() => fail(Object.create(null)), { message: 'a value that has no text' }],
    [() => fail('x'.repeat(9_000)), { message: 'x'.repeat(4_096) }],
  ])('for which apply throws is refused with the cause, and the server continues (%#)', async (mistake, cause) => {
    const { client, settle, errorOf } = await serverWith(
      typed({ apply: (command) => (command === 'bad' ? mistake() : command) }),
    );
    expect(await errorOf(client.propose('bad'))).toMatchObject({ code: 'RAFT_COMMAND_REFUSED', cause });
    expect(await settle(client.propose('good'))).toBe('good');
  });

  test('for which this server lacks memory stops it', async () => {
    const { raft, client, errors, errorOf } = await serverWith(typed({ apply: () => new ArrayBuffer(2 ** 52) }));
    expect(await errorOf(client.propose(1))).toMatchObject({ code: 'RAFT_OUTCOME_UNKNOWN' });
    expect(await raft.closed).toMatchObject({ code: 'RAFT_STOPPED', cause: { name: 'RangeError' } });
    expect(errors).toEqual([await raft.closed]);
  });

  test.each([
    [() => 1n, 'VALUE_NOT_JSON'],
    [() => new Map([[1, 2]]), 'VALUE_NOT_JSON'],
    [() => Promise.reject(new Error('later')), 'CALLBACK_ASYNC'],
  ])('whose response cannot be sent counts as applied (%#)', async (apply, code) => {
    const { client, errorOf } = await serverWith(typed({ apply }));
    expect(await errorOf(client.propose(1))).toMatchObject({ code: 'RAFT_ANSWER_LOST', cause: { code } });
  });

  test('whose response is no bytes counts as applied', async () => {
    const { raft, client, errors, errorOf } = await serverWith(plain({ apply: () => 'text' as never }), {}, null);
    for (const one of [raft, client]) {
      expect(await errorOf(one.propose(noBytes))).toMatchObject({ code: 'RAFT_ANSWER_LOST' });
    }
    expect(errors).toMatchObject([{ code: 'ARGUMENT_INVALID' }, { code: 'ARGUMENT_INVALID' }]);
  });

  test('that is too long is refused by the client, and by a server whose log allows less', async () => {
    const { raft, client, settle, errorOf } = await serverWith(plain({}), {}, null);
    const tooLong = (bytesMax: number) => ({ code: 'RAFT_COMMAND_TOO_LONG', context: { bytesMax } });
    expect(await errorOf(client.propose(new Uint8Array(1_000_001)))).toMatchObject(tooLong(1_000_000));
    expect(await errorOf(client.read(new Uint8Array(messageBytesMax + 1)))).toMatchObject(tooLong(messageBytesMax));
    for (const one of [raft, client]) {
      expect(await errorOf(one.propose(new Uint8Array(4_069)))).toMatchObject(tooLong(4_068));
      expect(await settle(one.propose(new Uint8Array(4_068)))).toHaveLength(0);
    }
  });

  test('and its response are not changed by a buffer that is filled again', async () => {
    const [command, response] = [Buffer.alloc(1), Buffer.alloc(1)];
    const passing = { encode: (value: unknown) => value as Uint8Array, decode: (bytes: Uint8Array) => bytes };
    const echo = plain({ apply: (bytes) => response.fill(bytes[0] ?? 0) });
    const own = await serverWith(echo, {}, null);
    const coded = await serverWith(typed({}, passing), {}, passing);
    for (const [{ settle }, one] of [
      [own, own.raft],
      [own, own.client],
      [coded, coded.client],
    ] as const) {
      const responses = await settle(Promise.all([1, 2, 3].map((byte) => one.propose(command.fill(byte)))));
      expect(responses.map((bytes) => (bytes as Uint8Array)[0])).toEqual([1, 2, 3]);
    }
  });
});

test('a response that does not fit into a frame is not sent', () => {
  const answer = new Uint8Array(messageBytesMax + 1);
  const replica = { propose: (_: unknown, done: (ended: object) => void) => done({ type: 'done', index: 1, answer }) };
  const server = {
    replica,
    proposer: replica,
    stateMachine: { query: () => answer },
    clients: true,
    mayServe: () => true,
    logger: { log() {} },
  };
  const responses: unknown[] = [];
  for (const payload of [{ type: 'register' }, { type: 'query', isStale: true, query: noBytes }] as const) {
    serveClient(server as unknown as Serving, payload, (response) => responses.push(response));
  }
  expect(responses).toMatchObject([{ reason: expect.stringMatching(/^applied-but/) }, { reason: 'query-failed' }]);
});

describe('a read', () => {
  test('whose function fails is the only one that fails', async () => {
    const cause = Object.assign(new Error('no such user'), { code: 'NO_USER' });
    const query = (kind: unknown) => (kind === 'async' ? Promise.reject(cause) : fail(cause));
    const { raft, client, settle, errorOf } = await serverWith(typed({ query }));
    for (const kind of ['sync', 'async']) {
      expect(await errorOf(raft.read(() => query(kind)))).toMatchObject({ code: 'CALLBACK_FAILED', cause });
    }
    expect(await errorOf(raft.read(() => new Promise(() => {})))).toMatchObject({ code: 'CALLBACK_FAILED' });
    expect(await errorOf(client.read('sync'))).toMatchObject({ code: 'RAFT_QUERY_FAILED', cause: { code: 'NO_USER' } });
    expect(await errorOf(client.read('async'))).toMatchObject({ cause: { code: 'CALLBACK_ASYNC' } });
    expect(await settle(raft.read(async () => 1))).toBe(1);
  });

  test('gives a copy that shares nothing with the state', () => {
    const list: unknown[] = [2, 1];
    const state = { list, map: new Map([['list', list]]), set: new Set([list]), at: new Date(0), bytes: Buffer.of(1) };
    list.push(state);
    const copy = copyOfResult(state);
    expect(copy).toStrictEqual(state);
    for (const key of ['list', 'map', 'set', 'at', 'bytes'] as const) expect(copy[key]).not.toBe(state[key]);
    expect(copy.map.get('list')).toBe(copy.list);
    copy.bytes.fill(9);
    expect(state.bytes[0]).toBe(1);
  });
});

describe('a snapshot', () => {
  test.each([
    ['throws', () => typed({ snapshot: () => fail(new Error('no')) }).snapshot()],
    ['is a promise', () => typed({ snapshot: () => Promise.reject(new Error('no')) }).snapshot()],
    ['is a generator of values', () => typed({ *snapshot() {} }).snapshot()],
    ['has a Map, in a group without levels', () => typed({ snapshot: () => new Map() }).snapshot()],
    ['is a text', () => 'text' as never],
    ['has a piece that is a text', () => [noBytes, 'text' as never]],
    [
      'fails after its first piece',
      function* () {
        yield noBytes;
        fail(new Error('no'));
      },
    ],
  ])('that %s keeps the log, is reported once, and is tried again', async (_, mistake) => {
    let isRepaired = false;
    const machine = plain({ snapshot: () => (isRepaired ? noBytes : mistake()) });
    const { world, raft, errors, settle } = await serverWith(machine, {
      config: { snapshotEntries: 5, trailingEntries: 0 },
    });
    for (let count = 0; count < 8; count++) await settle(raft.propose(noBytes));
    await world.run(6_000);
    expect(errors).toMatchObject([{ code: 'RAFT_SNAPSHOT_FAILED' }]);
    expect(raft.status()).toMatchObject({ snapshotIndex: 0, firstIndex: 1 });
    isRepaired = true;
    await world.runUntil(() => raft.status().firstIndex > 1, { withinMs: 6_000 });
  });

  test('is not taken of a machine without restore, which runs with a warning', async () => {
    const { world, raft, errors, settle } = await serverWith(plain({ restore: undefined as never }));
    await settle(raft.propose(noBytes));
    raft.snapshot();
    await world.run(100);
    expect(errors).toMatchObject([{ code: 'RAFT_MACHINE_INCOMPLETE' }, { code: 'RAFT_SNAPSHOT_FAILED' }]);
    expect(raft.status().snapshotIndex).toBe(0);
  });

  test('that a program has asked for is tried again, too', async () => {
    let tries = 0;
    const { world, raft } = await serverWith(
      plain({ snapshot: () => (++tries < 3 ? fail(new Error('no')) : noBytes) }),
    );
    raft.snapshot();
    await world.run(20_000);
    expect([tries, raft.status().snapshotIndex]).toEqual([3, raft.status().appliedIndex]);
  });

  test('that keeps failing is reported once a minute, and whenever the reason changes', async () => {
    let reason = 'first';
    const { world, raft, errors, settle } = await serverWith(plain({ snapshot: () => fail(new Error(reason)) }));
    await settle(raft.propose(noBytes));
    raft.snapshot();
    await world.run(55_000);
    expect(errors).toHaveLength(1);
    await world.run(15_000);
    expect(errors).toHaveLength(2);
    reason = 'second';
    await world.run(6_000);
    expect(errors.map(({ message }) => /first|second/.exec(message)?.[0])).toEqual(['first', 'first', 'second']);
  });

  test('is restored before the next command, also by an async function', async () => {
    let items: unknown[] = [];
    const restore = (saved: unknown[]): unknown =>
      new Promise<void>((resolve) => server.world.at(server.world.now + 2_000, resolve)).then(() => (items = saved));
    const server = await serverWith(typed({ apply: (item) => items.push(item), snapshot: () => items, restore }));
    await server.settle(server.client.propose('milk'));
    server.raft.snapshot();
    await server.world.run(100);
    await server.settle(server.client.propose('tea'));
    items = [];
    await server.restart();
    await server.world.run(3_000);
    expect(items).toEqual(['milk', 'tea']);
  });

  test('that cannot be restored fails the start', async () => {
    const cause = new Error('no');
    const { world, raft, restart } = await serverWith(typed({ restore: () => fail(cause) }));
    raft.snapshot();
    await world.run(100);
    await expect(restart()).rejects.toMatchObject({ code: 'CALLBACK_FAILED', cause });
  });
});

test('wrong values fail at the call, and the server continues', async () => {
  const { raft, client, settle } = await serverWith(typed({}));
  const calls: (() => unknown)[] = [
    () => raft.propose(noBytes, { timeoutMs: 'soon' as never }),
    () => raft.propose(noBytes, { session: { id: 1, sequence: Number.NaN, acknowledged: 1 } }),
    () => raft.read('text' as never),
    () => raft.read(() => 1, { mode: 'Lease' as never }),
    () => raft.change([{ type: 'add' as never, id: 'b' }]),
    () => raft.change([{ type: 'demote', id: 1 as never }]),
    () => raft.change(Array.from({ length: 65 }, () => ({ type: 'promote', id: 'b' }))),
    () => raft.transfer(1 as never),
    () => raft.on('leader' as never, () => {}),
    () => client.propose(1, { session: 'None' as never }),
    () => client.read(1, { isStale: {} as never }),
    () => client.openSession({ timeoutMs: Number.NaN }),
    () => typed({ apply: async () => 1 }),
    () => encodeMapCommand({ type: 'put', key: 'a', value: 1 as never }),
    () => encodeMapCommand({ type: 'get', key: '\ud800' }),
  ];
  for (const call of calls) await expect((async () => call())()).rejects.toMatchObject({ code: 'ARGUMENT_INVALID' });
  await expect(raft.propose('text' as never)).rejects.toMatchObject({ code: 'RAFT_COMMAND_NOT_BYTES' });
  await expect(client.propose({ tags: new Set() })).rejects.toMatchObject({ code: 'VALUE_NOT_JSON' });
  expect(await settle(client.propose(1))).toBe(1);
});

test('a deadline that has passed ends a call as a timeout', async () => {
  const { raft, settle } = await serverWith(typed({}));
  await expect(settle(raft.openSession({ timeoutMs: -5 }))).rejects.toMatchObject({ code: 'RAFT_OUTCOME_UNKNOWN' });
});

test('a server and a client listen and close by the convention', async () => {
  const { raft, client, errors, settle } = await serverWith(typed({}));
  const all = async (events: AsyncIterable<{ type: string }>): Promise<string[]> => {
    const types = new Set<string>();
    for await (const { type } of events) types.add(type);
    return [...types];
  };
  const seen = Promise.all([all(raft.events()), all(client.events())]);
  const cancel = raft.on('applied', () => (cancel(), fail(new Error('of the server'))));
  client.on('connected', () => fail(new Error('of the client')));
  await settle(client.propose(1));
  await settle(Promise.all([client.close(), raft.close()]));
  expect(await Promise.all([seen, raft.closed, client.closed])).toEqual([
    [['applied'], ['connected']],
    undefined,
    undefined,
  ]);
  expect(errors).toMatchObject([{ cause: { message: 'of the client' } }, { cause: { message: 'of the server' } }]);
  const closed = { code: 'RAFT_CLIENT_CLOSED', hint: expect.stringContaining('Nothing was changed') };
  await expect(client.read(1)).rejects.toMatchObject(closed);
  await expect(client.propose(1)).rejects.toMatchObject(closed);
});

test('onError has the async context of createRaft', async () => {
  const context = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const onError = (): void => void seen.push(context.getStore());
  const { client, errorOf } = await context.run('opener', () =>
    serverWith(plain({ apply: () => 'text' as never }), { onError }, null),
  );

  await errorOf(client.propose(noBytes));
  expect(seen).toEqual(['opener']);
});
