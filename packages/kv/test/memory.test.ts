// What the leader makes of commands when the memory of a server is full.
import type { Allowance } from '@grp/core';
import { expect, test } from 'vitest';
import { unwrapResult } from '../src/batcher.ts';
import { decodeBatchResults, encodeBatch, encodeCommand, type CommandRequest } from '../src/codec.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { apply, del, grant, keepAlive, op, put, revoke, txn } from './support.ts';

const none = { usedBytes: 9, maxBytes: 9, server: 'n2', problem: '', take: (bytes: number) => bytes <= 0 };
const requestId = new Uint8Array(16).fill(1);
const batchOf = (...requests: CommandRequest[]) =>
  encodeBatch(
    requests.map((one) => encodeCommand(one)),
    requestId,
  );

function store(): KvMachine {
  const machine = new KvMachine();
  for (const request of [put('a', 'long'), put('b', 'long'), grant(1n, 5)]) apply(machine, request);
  return machine;
}

function codeOf(result: Uint8Array): string {
  try {
    unwrapResult(result);
    return 'done';
  } catch (error) {
    return (error as { code: string }).code;
  }
}

test.each([
  ['a deletion', del('a')],
  ['a renewal', keepAlive(1n)],
  ['the end of a lease', revoke(1n)],
  ['a value that is no longer', put('a', 'four')],
  ['a transaction that deletes', txn([{}], [op(del('a'))], [op(del('b'))])],
])('%s passes', (_, request) => {
  expect(store().sized.admit(encodeCommand(request, requestId), none)).toBeUndefined();
});

test.each([
  ['a new key', put('c', '')],
  ['a longer value', put('a', 'longer')],
  ['a new lease', grant(2n, 5)],
  ['a put in an inner transaction', txn([], [], [op(txn([], [op(put('c', ''))]))])],
])('%s is refused without an entry, and the error names the server', (_, request) => {
  const shortfall = store().sized.admit(encodeCommand(request, requestId), none);
  expect(shortfall?.rest).toBeUndefined();
  expect(() => unwrapResult(shortfall?.answer?.(new Uint8Array(0)) as Uint8Array)).toThrow(
    expect.objectContaining({ code: 'KV_FULL', hint: expect.stringContaining('The memory of n2') }),
  );
});

test('deletions and renewals pass in a batch with refused puts, and a repetition gets the same responses', () => {
  const machine = store();
  const batch = batchOf(put('c', ''), del('a'), keepAlive(1n), put('b', 'tiny'), revoke(7n));
  const propose = (take: (bytes: number) => boolean) => {
    const { rest = batch, answer } = machine.sized.admit(batch, { ...none, take }) ?? {};
    return decodeBatchResults(answer?.(machine.apply(rest)) as Uint8Array)?.map(codeOf);
  };
  const codes = ['KV_FULL', 'done', 'done', 'done', 'KV_LEASE_NOT_FOUND'];
  expect([propose(none.take), propose(() => true)]).toEqual([codes, codes]);
  expect([...machine.state.store.live()].map(({ key, version }) => [key, version])).toEqual([['b', 2]]);
});

test('a request that has taken effect is known', () => {
  const [machine, command] = [store(), encodeCommand(put('c', ''), requestId)];
  expect(machine.sized.isRepeated?.(command)).toBe(false);
  machine.apply(command);
  expect(machine.sized.isRepeated?.(command)).toBe(true);
});

test.each([
  ['a lease', grant(2n, 5), true],
  ['the key of a lock', put('report/1', 'host', { lease: 1n }), true],
  ['a run of a job', txn([], [op(put('grp.jobs/runs/a/01', 'x')), op(del('a'))], []), true],
  ['another key with a lease', put('session/ann', '', { lease: 1n }), false],
  ['a lock with much data', put('report/1', 'x'.repeat(20_000), { lease: 1n }), false],
  ['data beside a lock', txn([], [op(put('report/1', '', { lease: 1n })), op(put('c', ''))], []), false],
])('the reserve is only for leases, locks and jobs: %s', (_, request, passes) => {
  const take: Allowance['take'] = (_bytes, how) => how?.isVital === true;
  expect(store().sized.admit(encodeCommand(request, requestId), { ...none, take }) === undefined).toBe(passes);
});

test('long values lie outside the heap, and the history gives way only to the limit that it reaches', () => {
  const machine = new KvMachine();
  const { sized } = machine;
  for (let count = 0; count < 101; count++) apply(machine, put('a', 'x'.repeat(9_669)));
  expect([sized.heapBytes?.(), sized.usedBytes()]).toEqual([331, 10_000]);
  expect(sized.tidying?.(1_010_000, 34_000)).toBeUndefined();
  expect(sized.lossOf?.(sized.tidying?.(1_010_000, 33_000) as Uint8Array).freedBytes).toBe(260_000);
  const command = sized.tidying?.(410_000) as Uint8Array;
  expect(sized.lossOf?.(command)).toEqual({ freedBytes: 700_000, what: 'the history of keys before revision 73' });
  machine.apply(command);
  expect([machine.state.store.memory.history.memoryBytes, sized.tidying?.(410_000)]).toEqual([300_000, undefined]);
});

test('new limits count at once, also for the responses that are kept', () => {
  const machine = new KvMachine();
  const commands = Array.from({ length: 20 }, (_, at) => encodeCommand(put('a', ''), new Uint8Array(16).fill(at)));
  for (const command of commands) machine.apply(command);
  machine.setLimits({ valueBytesMax: 1, requestsMax: 16 });
  expect(commands.filter((command) => machine.sized.isRepeated?.(command)).length).toBe(16);
  expect(() => apply(machine, put('a', 'xy'))).toThrow(expect.objectContaining({ code: 'KV_VALUE_TOO_LARGE' }));
});
