// Commands that come at about the same time share one entry of the log.
import { create, toBinary } from '@bufbuild/protobuf';
import { systemClock } from '@grp/core';
import { encodeShape } from '@grp/core/internal';
import { expect, test } from 'vitest';
import { kvCalls, type UnaryCall } from '../src/etcd/calls.ts';
import type { Response } from '../src/etcd/responses.ts';
import {
  decodeBatchResults,
  decodeResult,
  commandsOfBatch,
  encodeBatch,
  encodeCommand,
  wantsPrevious,
} from '../src/codec.ts';
import { utf8 } from '../src/bytes.ts';
import { Command } from '../src/log-messages.ts';
import { PutRequestSchema, TxnRequestSchema } from './gen/grp/kv/v1/kv_pb.ts';
import type { KvServiceConfig } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';
import { aloneInCluster, localService } from './local-log.ts';
import { del, grant, op, put, range, snapshotBytes, txn } from './support.ts';

/** A store whose log takes entries and confirms reads when the test lets it. */
function open(config: Partial<KvServiceConfig> = {}) {
  let now = 0;
  const machine = new KvMachine();
  const entries: { command: Uint8Array; commit: () => void }[] = [];
  const barriers: (() => void)[] = [];
  const log = {
    propose: (command: Uint8Array) =>
      new Promise<Uint8Array>((resolve) => {
        entries.push({ command, commit: () => resolve(machine.apply(command)) });
      }),
    readBarrier: () => new Promise<void>((resolve) => barriers.push(resolve)),
    leading: true,
    serving: true,
  };
  const service = new KvService({ machine, log, clock: { ...systemClock(), now: () => now }, config });
  const wait = (ms: number): void => void (now += ms);
  const ask = (key: string, value = '', prevKv = false) =>
    service.executeEncoded(
      'put',
      toBinary(PutRequestSchema, create(PutRequestSchema, { key: utf8(key), value: utf8(value), prevKv })),
    );
  return { entries, barriers, service, ask, wait };
}

test('reads that come together ask the other servers once, and a later read asks again', async () => {
  const { barriers, service } = open();
  const isRead: string[] = [];
  const read = (name: string) => service.mayRead({ serializable: false }).then(() => isRead.push(name));
  const reads = [read('a'), read('b')];
  await new Promise(setImmediate);
  expect(barriers).toHaveLength(1);
  reads.push(read('later'));
  await new Promise(setImmediate);
  expect(barriers).toHaveLength(2);
  barriers[0]?.();
  await new Promise(setImmediate);
  expect(isRead).toEqual(['a', 'b']);
  barriers[1]?.();
  await Promise.all(reads);
});

test('commands that come together are one entry, and each has its own revision and its own error', async () => {
  const { entries, ask } = open();
  const results = Promise.allSettled(['a', '', 'b'].map((key) => ask(key)));
  await Promise.resolve();
  expect(entries).toHaveLength(1);
  entries[0]?.commit();
  expect(await results).toMatchObject([
    { value: { revision: 2 } },
    { reason: { code: 'KV_KEY_INVALID' } },
    { value: { revision: 3 } },
  ]);
});

test('a request for the value before is recognized, also with the id of a lease that uses all bits', () => {
  const request = create(PutRequestSchema, { key: utf8('a'), lease: 2n ** 62n + 1n, prevKv: true });
  expect(wantsPrevious('put', toBinary(PutRequestSchema, request))).toBe(true);
});

test('what comes while an entry is under way waits, and goes together into the next one', async () => {
  const { entries, ask, wait } = open();
  const results = [];
  for (const key of ['a', 'b', 'c']) {
    results.push(ask(key));
    await new Promise(setImmediate);
  }
  expect(entries).toHaveLength(1);
  entries[0]?.commit();
  await results[0];
  expect(entries).toHaveLength(2);
  // Over a long distance, the next entry does not wait for the response.
  wait(5);
  results.push(ask('d'));
  await Promise.resolve();
  expect(entries).toHaveLength(3);
  for (const { commit } of entries.slice(1)) commit();
  expect((await Promise.all(results)).map(({ revision }) => revision)).toEqual([2, 3, 4, 5]);
});

test('while the log does not respond, entries leave ever more rarely', async () => {
  const { entries, ask, wait } = open();
  const results = [];
  const counts = [];
  for (let ms = 1; ms <= 5_000; ms++) {
    results.push(ask('a'));
    await Promise.resolve();
    wait(1);
    if (ms === 100 || ms === 5_000) counts.push(entries.length);
  }
  expect(counts).toEqual([20, 237]);
  wait(100);
  results.push(ask('a'));
  await Promise.resolve();
  for (const { commit } of entries) commit();
  expect(await Promise.all(results)).toHaveLength(5_001);
});

test('an entry has at most its size, and more than may wait is refused', async () => {
  const { entries, ask, wait } = open({ commandBytesMax: 2_000, waitingBytesMax: 5_000 });
  const results = Promise.allSettled(Array.from({ length: 6 }, (_, index) => ask(`${index}`, 'x'.repeat(900))));
  await Promise.resolve();
  for (let at = 0; at < 3; at++) {
    await expect.poll(() => entries[at]?.command.length).toBeLessThanOrEqual(2_000);
    entries[at]?.commit();
    await new Promise(setImmediate);
    wait(20); // the last entry is smaller than the one before, and waits for more
  }
  expect((await results).map((result) => result.status === 'rejected' && result.reason.code)).toEqual([
    false,
    false,
    false,
    false,
    false,
    'KV_OVERLOADED',
  ]);
});

test('an entry has no more commands than a server executes quickly, and few that ask for values', async () => {
  for (const [prevKv, most] of [
    [false, 2_000],
    [true, 16],
  ] as const) {
    const { entries, ask } = open();
    const results = Promise.all(Array.from({ length: 3 * most }, (_, index) => ask(`${index}`, '', prevKv)));
    for (let at = 0; at < 3; at++) {
      await expect.poll(() => commandsOfBatch(entries[at]?.command ?? new Uint8Array(0))?.length).toBe(most);
      entries[at]?.commit();
    }
    expect(await results).toHaveLength(3 * most);
  }
});

test('a batch that is in the log twice takes effect once', () => {
  const machine = new KvMachine();
  const batch = encodeBatch([encodeCommand(put('a', '1')), encodeCommand(put('b', '2'))], new Uint8Array(16).fill(7));
  const result = machine.apply(batch);
  const state = snapshotBytes(machine);
  expect(machine.apply(batch)).toEqual(result);
  expect(snapshotBytes(machine)).toEqual(state);
});

test('a put of a batch does what it does alone', () => {
  const limits = { keyBytesMax: 10, valueBytesMax: 300, stateBytesMax: 1_500 };
  const [alone, together] = [new KvMachine(limits), new KvMachine(limits)];
  const requests = [
    grant(7n, 10),
    put('a', '1'),
    put('leased', '1', { lease: 7n }),
    put('leased', '2'),
    put('empty', ''),
    put('', 'no key'),
    put('a key that is too long', '1'),
    put('a', 'x'.repeat(301)),
    del('a'),
    put('a', 'x'.repeat(300), { prevKv: true }),
    ...[['b', 'c'], ['d', ''], ['d', 'd'], [], ['d', 'e', 'leased']].map((keys) => putsOf(keys)),
    ...['b', 'c', 'd', 'e'].map((key) => put(key, 'x'.repeat(200))), // the last ones have no room
    putsOf(['x', 'y', 'z']),
  ];
  const commands = requests.map((request) => encodeCommand(request));
  const results = commands.map((command) => Buffer.from(alone.apply(command)));
  const result = together.apply(encodeBatch(commands, new Uint8Array(0)));
  expect(decodeBatchResults(result)).toEqual(results);
  expect(snapshotBytes(together)).toEqual(snapshotBytes(alone));
  expect(results.filter((one) => one.includes('KV_FULL')).length).toBeGreaterThan(0);
});

/** A transaction with a put of each key. */
function putsOf(keys: readonly string[]) {
  return txn(
    [],
    keys.map((key) => op(put(key, key))),
  );
}

test('a batch holds its commands as the table encodes them, and its response holds their responses', () => {
  for (const count of [0, 1, 3, 200]) {
    const requests = Array.from({ length: count }, (_, index) => put(`key ${index}`, 'x'.repeat(index)));
    const requestId = new Uint8Array(16).fill(1);
    const bytes = encodeBatch(
      requests.map((request) => encodeCommand(request)),
      requestId,
    );
    for (const request of requests) {
      const general = encodeShape(Command, { requestId: new Uint8Array(0), request });
      expect(Buffer.from(encodeCommand(request))).toEqual(Buffer.from(general));
    }
    expect(commandsOfBatch(bytes)).toEqual(requests.map((request) => Buffer.from(encodeCommand(request))));
    expect(
      decodeBatchResults(new KvMachine().apply(bytes))?.map((result) => Number(decodeResult(result).revision)),
    ).toEqual(requests.map((_, index) => index + 2));
  }
});

test('a transaction of plain puts has the same response and the same errors as any other one', async () => {
  const respond = async (keys: readonly string[], compare: { readonly key: Uint8Array<ArrayBuffer> }[]) => {
    const { service } = localService();
    const calls = kvCalls({ service, cluster: aloneInCluster, tokens: undefined as never, scheme: 'http' });
    const success = keys.map((key) => ({
      request: { case: 'requestPut', value: { key: utf8(key), value: utf8('v') } } as const,
    }));
    const request = toBinary(TxnRequestSchema, create(TxnRequestSchema, { success, compare }));
    try {
      const { revision, body } = (await (calls['Txn'] as UnaryCall)(request, () => AbortSignal.any([]))) as Response;
      return `${revision} ${Buffer.from(body).toString('hex')}`;
    } catch (cause) {
      return String(cause);
    }
  };
  const isNew = { key: utf8('a') }; // true, and servers need the general decoder for it
  const many = Array.from({ length: 200 }, String);
  const found = [];
  for (const keys of [['a'], ['b', 'a', 'c'], ['a', 'b', 'a'], ['a', ''], many]) {
    found.push(await respond(keys, []));
    expect(found.at(-1)).toBe(await respond(keys, [isNew]));
  }
  expect(found.map((one) => one.startsWith('2 '))).toEqual([true, true, false, false, false]);
});

const allKeys = { rangeEnd: utf8('z') };

test.each([
  { reads: 'a key', request: txn([], [op(put('a', '')), op(range('b'))]), sizes: [16] },
  {
    reads: 'a count',
    request: txn([], [op(put('a', '')), op(range('b', { ...allKeys, countOnly: true }))]),
    sizes: [16],
  },
  {
    reads: 'four keys',
    request: txn([], [op(put('a', '')), op(range('b', { ...allKeys, limit: 4n }))]),
    sizes: [8, 8],
  },
  { reads: 'a range', request: txn([], [op(put('a', ''))], [op(txn([], [op(range('b', allKeys))]))]) },
  { reads: 'a deleted range', request: del('a', 'z', true) },
])('16 commands that return $reads leave at once, in entries whose responses fit into a frame', async (row) => {
  const { entries, service } = open();
  const results = Array.from({ length: 16 }, () => service.execute(row.request));
  await new Promise(setImmediate);
  expect(entries.map(({ command }) => commandsOfBatch(command)?.length)).toEqual(row.sizes ?? results.map(() => 1));
  for (const { commit } of entries.splice(0).toReversed()) commit();
  await Promise.all(results);

  const next = service.execute(put('a', ''));
  await new Promise(setImmediate);
  expect(entries).toHaveLength(1);
  entries[0]?.commit();
  await next;
  service.close();
});

test('plain writes stay in the entry of a command that returns a range', async () => {
  const { entries, service } = open();
  const [write, clear] = [put('a', ''), del('a', 'z', true)];
  const results = [write, clear, write, clear, write].map((request) => service.execute(request));
  await new Promise(setImmediate);
  expect(entries.map(({ command }) => commandsOfBatch(command)?.length)).toEqual([3, 2]);
  for (const { commit } of entries) commit();
  await Promise.all(results);
  service.close();
});
