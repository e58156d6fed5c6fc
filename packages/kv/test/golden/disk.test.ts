// What the store writes into its log and its snapshots, as version 1 has it. A change that makes the bytes others needs a new
// version and golden files of its own; these stay, and must still give the same state. GRP_GOLDEN=write makes new ones.
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { countingReturned, encodeBatch, encodeCommand, encodeRelease, type CommandRequest } from '../../src/codec.ts';
import { KvMachine } from '../../src/kv-machine.ts';
import { compareTargets } from '../../src/bytes.ts';
import { compact, del, grant, keepAlive, op, put, range, revoke, snapshotBytes, txn } from '../support.ts';

const file = new URL('./disk-v1.json', import.meta.url);

interface Golden {
  /** Commands as they stand in the log, in base64. */
  readonly log: readonly string[];
  /** What they were answered with. */
  readonly answers: readonly string[];
  readonly snapshot: string;
}

const isNew = { key: new TextEncoder().encode('job'), target: compareTargets.create };
const requests: readonly CommandRequest[] = [
  put('colour', 'blue'),
  put('colour', 'grün', { prevKv: true }),
  grant(7n, 10),
  put('host/a', '10.0.0.1', { lease: 7n }),
  keepAlive(7n),
  grant(8n, 5),
  put('host/b', '10.0.0.2', { lease: 8n }),
  revoke(8n),
  { case: 'leaseExpiry', value: { ID: 7n, renewals: 0n } },
  txn([isNew], [op(put('job', '1')), op(range('colour'))], [op(del('job'))]),
  txn([isNew], [op(put('job', '1'))], [op(del('job', '', true)), op(txn([], [op(range('job'))]))]),
  compact(4),
  del('nobody'),
  put('nobody', '', { ignoreValue: true }),
];

function written(): Golden {
  const machine = new KvMachine();
  const log = requests.map((request, at) => encodeCommand(request, new Uint8Array(16).fill(at + 1)));
  const results = log.map((command) => machine.apply(command));
  return { log: log.map(base64), answers: results.map(base64), snapshot: base64(snapshotBytes(machine)) };
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

if (process.env['GRP_GOLDEN'] === 'write') writeFileSync(file, `${JSON.stringify(written(), null, 2)}\n`);
const golden = JSON.parse(readFileSync(file, 'utf8')) as Golden;

test('version 1 is written as it always was', () => {
  expect(written()).toEqual(golden);
});

test('a log of version 1 gives the same responses and the same state', () => {
  const machine = new KvMachine();
  expect(golden.log.map((command) => base64(machine.apply(Buffer.from(command, 'base64'))))).toEqual(golden.answers);
  expect(base64(snapshotBytes(machine))).toBe(golden.snapshot);
});

test('a snapshot of version 1 gives the state that was in it', () => {
  const machine = new KvMachine();
  machine.restore(Buffer.from(golden.snapshot, 'base64'), { isFirst: true, isLast: true });
  expect(base64(snapshotBytes(machine))).toBe(golden.snapshot);
  expect(machine.state.store.revision).toBe(8);
  expect([...machine.state.store.range({ from: '', to: undefined })].map(({ key }) => key)).toEqual([
    'colour',
    'host/a',
  ]);
});

test('the commands of format level 6 keep their bytes', () => {
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
  expect(hex(encodeRelease([0xe7b5n << 37n]))).toBe('6209088080808080d4bd0e');
  expect(hex(countingReturned(encodeCommand(txn([], []))))).toBe('22006801');
});

test('a batch and its response keep their bytes', () => {
  const batch = encodeBatch([encodeCommand(put('a', '1')), encodeCommand(del(''))], new Uint8Array(16).fill(1));
  expect(base64(batch)).toBe('ChABAQEBAQEBAQEBAQEBAQEBUg4KCBIGCgFhEgExCgIaAA==');
  expect(base64(new KvMachine().apply(batch))).toBe(
    'UjUKBAgCGgAKLQgCEikKDktWX0tFWV9JTlZBTElEEgoKBWJ5dGVzEgEwEgsKA21heBIENDA5Ng==',
  );
});

test('a snapshot of version 7 keeps its bytes, and only it allows the skip command', () => {
  const { snapshot, skip } = JSON.parse(readFileSync(new URL('./disk-v7.json', import.meta.url), 'utf8')) as Record<
    'snapshot' | 'skip',
    string
  >;
  const [usual, restored] = [new KvMachine(), new KvMachine()];
  usual.restore(Buffer.from(golden.snapshot, 'base64'), { isFirst: true, isLast: true });
  restored.restore(Buffer.from(snapshot, 'base64'), { isFirst: true, isLast: true });
  expect(base64(snapshotBytes(restored))).toBe(snapshot);
  for (const machine of [usual, restored, restored]) machine.apply(Buffer.from(skip, 'base64'));
  expect([usual.state.store.revision, restored.state.store.revision]).toEqual([8, 1e15]);
  usual.raiseLevel(7);
  expect(base64(snapshotBytes(usual))).toBe(snapshot);
});

test('a stored clock command sets the revision', () => {
  const machine = new KvMachine();
  machine.apply(Buffer.from('5880809aa6eaafe301', 'hex'));
  expect(machine.state.store.revision).toBe(1e15);
});
