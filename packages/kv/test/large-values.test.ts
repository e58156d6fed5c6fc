// The store avoids copies of large values, in its state and in its snapshots.
import { randomBytes } from 'node:crypto';
import { create, equalBytes, joined } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { utf8 } from '../src/bytes.ts';
import { encodeBatch, encodeCommand, versionInParts, writeVersion } from '../src/codec.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { PutRequest } from '../src/messages.ts';
import { StoredVersion } from '../src/store.ts';

const putOf = (key: string, value: Uint8Array): Uint8Array =>
  encodeCommand({ case: 'put', value: create(PutRequest, { key: utf8(key), value }) });
const batchOf = (...commands: Uint8Array[]): Uint8Array => encodeBatch(commands, randomBytes(16));
const valueOf = (machine: KvMachine, key: string) => machine.state.store.get(key)?.value as Uint8Array;

test('a value stays in its command only if it nearly fills it', () => {
  const machine = new KvMachine();
  const value = randomBytes(300_000);
  const alone = batchOf(putOf('alone', value));
  machine.apply(alone);
  machine.apply(batchOf(putOf('a', value), putOf('b', value), putOf('short', value.subarray(0, 300))));

  expect(valueOf(machine, 'alone').buffer === alone.buffer).toBe(true);
  expect(['a', 'b', 'short'].map((key) => valueOf(machine, key).buffer.byteLength)).toEqual([300_000, 300_000, 300]);
  for (const key of ['alone', 'a', 'b']) expect(equalBytes(valueOf(machine, key), value)).toBe(true);
});

test.each([0n, 7n, -1n])('a version in parts has the bytes of a whole one, with the lease %i', (lease) => {
  const content = new Uint8Array(randomBytes(200_000));
  const stored = new StoredVersion(
    { key: 'k', content, lease, createdRevision: 2, revision: 300, version: 4 },
    undefined,
  );
  const writer = new ByteWriter();
  writeVersion(writer, stored);
  expect(equalBytes(joined(versionInParts(stored)), writer.finish())).toBe(true);
});

test('a snapshot with large and small values restores them, although the caller reuses its buffer', () => {
  const machine = new KvMachine();
  const values = [10, 131_072, 750_000, 131_071, 0, 500, 200_000].map((length) => randomBytes(length));
  for (const [at, value] of values.entries()) machine.apply(batchOf(putOf(`key${at}`, value)));

  const restored = new KvMachine();
  const pieces = [...machine.snapshot()];
  const reused = new Uint8Array(65_536);
  for (const [at, piece] of pieces.entries()) {
    reused.set(piece);
    restored.restore(reused.subarray(0, piece.length), { isFirst: at === 0, isLast: at === pieces.length - 1 });
  }
  reused.fill(0);
  for (const [at, value] of values.entries()) {
    expect([machine, restored].map((one) => equalBytes(valueOf(one, `key${at}`), value))).toEqual([true, true]);
  }
});
