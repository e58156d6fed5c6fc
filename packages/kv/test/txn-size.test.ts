import { systemClock } from '@grp/core';
import { create, encodeShape } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { expect, onTestFinished, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { decodeBatchResults, decodeResult, encodeBatch, encodeCommand } from '../src/codec.ts';
import { kvConfig } from '../src/config.ts';
import { kvCalls, type CallParts } from '../src/etcd/calls.ts';
import { answerBinaryRequest, encodeBatchRequest } from '../src/http/binary.ts';
import { answerKvRequest, jsonObjectsMax, jsonOf } from '../src/http/documents.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { Compare, PutRequest, TxnRequest, type RequestOp } from '../src/messages.ts';
import { KvService } from '../src/service.ts';
import { bytesTag } from '../src/tags.ts';
import { largestTxn } from '../src/txn-size.ts';

function open(readBarrier: (machine: KvMachine) => void = () => {}) {
  const machine = new KvMachine();
  const proposed: number[] = [];
  const log = {
    async propose(command: Uint8Array) {
      proposed.push(command.length);
      return machine.apply(command);
    },
    readBarrier: async () => readBarrier(machine),
    leading: true,
    serving: true,
  };
  const service = new KvService({ machine, log, clock: systemClock() });
  onTestFinished(() => service.close());
  return { service, proposed };
}

const putOf = (key: string, bytes = 1) => create(PutRequest, { key: utf8(key), value: new Uint8Array(bytes) });
const puts = (count: number, bytes = 1): RequestOp[] =>
  Array.from({ length: count }, (_, at) => ({ request: { case: 'requestPut', value: putOf(`${at}`, bytes) } }));
const comparisons = (length: number): Compare[] => Array.from({ length }, () => create(Compare, { key: utf8('a') }));
const txn = (lists: Partial<TxnRequest>): TxnRequest => ({ compare: [], success: puts(1), failure: [], ...lists });
const around = (value: TxnRequest): TxnRequest => txn({ success: [{ request: { case: 'requestTxn', value } }] });

const ways: Readonly<Record<string, (service: KvService, value: TxnRequest) => Promise<unknown> | undefined>> = {
  'in the process': (service, value) => service.execute({ case: 'txn', value }),
  'as JSON': (service, value) => answerKvRequest(service, { name: 'txn', body: jsonOf(TxnRequest, value) }, {}),
  'over gRPC': (service, value) =>
    kvCalls({ service } as CallParts)['Txn']?.(encodeShape(TxnRequest, value), () => AbortSignal.abort()),
};

test.for(Object.entries(ways))('%s, only a transaction within the limits is proposed', async ([, send]) => {
  const { service, proposed } = open();
  const ofLength = (count: number): TxnRequest[] => [
    txn({ compare: comparisons(count) }),
    txn({ success: puts(count) }),
    txn({ failure: puts(count) }),
    around(txn({ compare: comparisons(count) })),
  ];
  for (const long of ofLength(129)) {
    await expect(send(service, long)).rejects.toMatchObject({ code: 'KV_TXN_TOO_LONG' });
  }
  await expect(send(service, around(around(txn({}))))).rejects.toMatchObject({ code: 'KV_TXN_TOO_DEEP' });
  expect(proposed).toEqual([]);

  for (const allowed of ofLength(128)) await send(service, allowed);
  expect(proposed).toHaveLength(4);
});

test('a replica that lags behind catches up with the limits before it refuses a transaction', async () => {
  const { service } = open(({ state }) => Object.assign(state, { config: { ...state.config, txnOpsMax: 200 } }));
  await expect(service.checkTxnSize({ ops: 200, depth: 1 })).resolves.toBeUndefined();
});

test('an oversized transaction in a batch is refused without being proposed, and the rest is applied', async () => {
  const { service, proposed } = open();
  const transactions = [txn({ compare: comparisons(50_000) }), around(around(txn({ success: puts(1, 200_000) })))];
  const commands = [
    ...[...transactions, txn({ success: puts(128, 200) })].map((value) => encodeCommand({ case: 'txn', value })),
    encodeCommand({ case: 'put', value: putOf('other') }),
  ];
  const results = decodeBatchResults(await service.batch(encodeBatch(commands, service.newRequestId()))) ?? [];
  const outcomes = results
    .map(decodeResult)
    .map(({ answer }) => (answer.case === 'refusal' ? answer.value.code : answer.case));
  expect(outcomes).toEqual(['KV_TXN_TOO_LONG', 'KV_TXN_TOO_DEEP', 'txn', 'put']);
  expect(Math.max(...proposed)).toBeLessThan(60_000);
});

const field = (number: number, ...parts: Uint8Array[]): Uint8Array =>
  new ByteWriter().u8(bytesTag(number)).bytes(Buffer.concat(parts)).finish();
const repeated = (count: number, bytes: Uint8Array): Uint8Array => Buffer.alloc(count * bytes.length, bytes);

// Each of these transactions has a single operation with several requests, of which the decoder keeps the last.
test.each([
  ['a long transaction', field(2, field(4, repeated(100_000, field(1))), field(4))],
  ['many short transactions', field(2, repeated(700, field(4, repeated(128, field(1)))))],
  ['many puts', field(2, repeated(100_000, field(2)))],
])('an operation cannot hide %s behind its last request', async (_, encoded) => {
  const { service, proposed } = open();
  const overGrpc = kvCalls({ service } as CallParts)['Txn']?.(encoded, () => AbortSignal.abort());
  await expect(overGrpc).rejects.toMatchObject({ code: 'KV_TXN_TOO_LONG' });

  const results = decodeBatchResults(await service.batch(encodeBatch([field(4, encoded)], service.newRequestId())));
  expect(results?.map(decodeResult)).toMatchObject([{ answer: { value: { code: 'KV_TXN_TOO_LONG' } } }]);
  expect(Math.max(...proposed)).toBeLessThan(60_000);
});

test.for<[string, (service: KvService, batch: Uint8Array) => Promise<unknown>]>([
  [
    'JSON',
    (service, batch) =>
      answerKvRequest(service, { name: 'batch', body: { commands: Buffer.from(batch).toString('base64') } }, {}),
  ],
  ['binary', (service, batch) => answerBinaryRequest(service, { name: 'batch', body: encodeBatchRequest(batch) }, {})],
])('the limit on objects applies to a %s batch as a whole', async ([, send]) => {
  const { service, proposed } = open();
  const batchOf = (length: number, command: Uint8Array): Uint8Array =>
    encodeBatch(
      Array.from({ length }, () => command),
      service.newRequestId(),
    );
  for (const batch of [
    batchOf(1, field(4, field(2, field(4, repeated(350_000, field(1))), field(4)))),
    batchOf(jsonObjectsMax / 100, field(4, repeated(100, field(1)))),
    batchOf(jsonObjectsMax / 1_000, field(4, field(2, repeated(1_000, field(2))))),
  ]) {
    await expect(send(service, batch)).rejects.toMatchObject({ code: 'KV_REQUEST_INVALID' });
  }
  expect(proposed).toEqual([]);

  await send(service, batchOf(50, encodeCommand({ case: 'txn', value: txn({ success: puts(128, 100) }) })));
  expect(service.revision).toBe(51);
});

test('no setting allows more than the largest transaction', () => {
  const { ops, depth } = largestTxn;
  expect(kvConfig.resolve({ txnOpsMax: ops, txnDepthMax: depth })).toMatchObject({ txnOpsMax: ops });
  expect(() => kvConfig.resolve({ txnOpsMax: ops + 1 })).toThrow('txnOpsMax');
  expect(() => kvConfig.resolve({ txnDepthMax: depth + 1 })).toThrow('txnDepthMax');
});
