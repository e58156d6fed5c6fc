import { encodeShape } from '@grp/core/internal';
import { ByteWriter } from '@grp/core/wire';
import { expect, test } from 'vitest';
import { decodeText, compareResults, compareTargets, sortOrders, sortTargets } from '../src/bytes.ts';
import { writeVersion } from '../src/codec.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { SnapshotRecord } from '../src/log-messages.ts';
import { keyValueOf, readRange } from '../src/reads.ts';
import { StoredVersion } from '../src/store.ts';
import { apply, clone, compact, del, grant, keepAlive, op, put, range, revoke, snapshotBytes, txn } from './support.ts';

const bytes = (text: string) => new TextEncoder().encode(text);
const code = (name: string) => expect.objectContaining({ code: name });

const changesFrom = (machine: KvMachine, revision: number) =>
  machine.state.store.changesWithin({ from: '', to: undefined }, revision, Infinity).found;

function keys(machine: KvMachine, request = range('', {})): string[] {
  const all = { ...request, key: request.key.length === 0 ? new Uint8Array(1) : request.key };
  const rangeEnd = request.rangeEnd.length === 0 ? new Uint8Array(1) : request.rangeEnd;
  return readRange(machine.state.store, { ...all, rangeEnd }, Infinity).kvs.map(
    ({ key, value }) => `${decodeText(key)}=${decodeText(value)}`,
  );
}

test('a put gives the key a revision, a version and the revision of its creation', () => {
  const machine = new KvMachine();
  expect(apply(machine, put('a', '1')).revision).toBe(2);
  expect(apply(machine, put('a', '2', { prevKv: true })).value.prevKv).toMatchObject({ modRevision: 2n, version: 1n });
  const [kv] = readRange(machine.state.store, range('a'), Infinity).kvs;
  expect(kv).toMatchObject({ createRevision: 2n, modRevision: 3n, version: 2n, value: bytes('2') });
  apply(machine, del('a'));
  apply(machine, put('a', '3'));
  expect(readRange(machine.state.store, range('a'), Infinity).kvs[0]).toMatchObject({
    createRevision: 5n,
    version: 1n,
  });
});

test('a command that changes nothing does not count as a revision', () => {
  const machine = new KvMachine();
  expect(apply(machine, del('nobody'))).toMatchObject({ revision: 1, value: { deleted: 0n } });
  expect(apply(machine, txn([], [op(range('a'))])).revision).toBe(1);
});

test('ranges are ordered by bytes, and cut, sorted, counted and filtered as asked', () => {
  const machine = new KvMachine();
  for (const key of ['b', 'é', 'a', 'ab', 'Z', '日']) apply(machine, put(key, key));
  expect(keys(machine)).toEqual(['Z=Z', 'a=a', 'ab=ab', 'b=b', 'é=é', '日=日']);
  const { store } = machine.state;
  const all = { rangeEnd: new Uint8Array(1) };
  expect(readRange(store, range('a', { rangeEnd: bytes('b') }), Infinity).count).toBe(2n);
  expect(readRange(store, range('a', { ...all, limit: 2n }), Infinity)).toMatchObject({ more: true, count: 5n });
  expect(readRange(store, range('a', { ...all, countOnly: true }), Infinity)).toMatchObject({ kvs: [], count: 5n });
  const newest = {
    ...all,
    sortOrder: sortOrders.descending,
    sortTarget: sortTargets.create,
    limit: 1n,
    keysOnly: true,
  };
  expect(readRange(store, range('a', newest), Infinity).kvs).toMatchObject([{ key: bytes('日'), value: bytes('') }]);
  expect(readRange(store, range('a', { ...all, minModRevision: 6n }), Infinity).kvs).toHaveLength(1);
});

test('a transaction compares first, takes one branch, and is one revision', () => {
  const machine = new KvMachine();
  apply(machine, put('a', '1'));
  const isOne = {
    key: bytes('a'),
    target: compareTargets.value,
    targetUnion: { case: 'value', value: bytes('1') },
  } as const;
  const swap = txn([isOne], [op(put('a', '2')), op(put('b', '2')), op(range('a'))], [op(range('a'))]);
  const first = apply(machine, swap);
  expect(first).toMatchObject({ revision: 3, value: { succeeded: true } });
  expect(first.value.responses[2]?.response.value).toMatchObject({ kvs: [{ value: bytes('2') }] });
  expect(apply(machine, swap)).toMatchObject({ revision: 3, value: { succeeded: false } });
});

test('an inner transaction is decided by the state before the outer one', () => {
  const machine = new KvMachine();
  const isNew = { key: bytes('a'), target: compareTargets.create, result: compareResults.equal };
  const inner = txn([isNew], [op(put('inner', 'new'))], [op(put('inner', 'old'))]);
  apply(machine, txn([], [op(put('a', '1')), op(inner)]));
  expect(keys(machine)).toEqual(['a=1', 'inner=new']);
});

test('a comparison of a range must hold for each of its keys', () => {
  const machine = new KvMachine();
  apply(machine, put('a1', 'x'));
  apply(machine, put('a2', 'y'));
  const allX = {
    key: bytes('a'),
    rangeEnd: bytes('b'),
    target: compareTargets.value,
    targetUnion: { case: 'value', value: bytes('x') },
  } as const;
  expect(apply(machine, txn([allX], [])).value.succeeded).toBe(false);
  apply(machine, del('a2'));
  expect(apply(machine, txn([allX], [])).value.succeeded).toBe(true);
});

test('a refused transaction changes nothing', () => {
  const machine = new KvMachine({ txnOpsMax: 3, answerBytesMax: 2_000 });
  const refused =
    (...ops: Parameters<typeof op>[0][]) =>
    () =>
      apply(machine, txn([], ops.map(op)));
  expect(refused(put('a', '1'), put('b', '1', { lease: 9n }))).toThrow(code('KV_LEASE_NOT_FOUND'));
  expect(refused(put('a', '1'), put('b', '', { ignoreValue: true }))).toThrow(code('KV_KEY_NOT_FOUND'));
  expect(refused(put('a', '1'), put('a', '2'))).toThrow(code('KV_KEY_TWICE'));
  expect(refused(put('a', '1'), del('a'))).toThrow(code('KV_KEY_TWICE'));
  expect(refused(put('a', '1'), range('b', { revision: 99n }))).toThrow(code('KV_REVISION_FUTURE'));
  expect(refused(put('a', 'x'.repeat(1_990)), range('a'))).toThrow(code('KV_ANSWER_TOO_LARGE'));
  expect(refused(...Array.from({ length: 4 }, (_, at) => put(`${at}`, '')))).toThrow(code('KV_TXN_TOO_LONG'));
  expect(refused(txn([], [op(txn([], []))]))).toThrow(code('KV_TXN_TOO_DEEP'));
  expect(keys(machine)).toEqual([]);
  expect(machine.state.store.revision).toBe(1);
});

test('both branches of an inner transaction may change one key', () => {
  const machine = new KvMachine();
  apply(machine, txn([], [op(txn([], [op(put('a', '1'))], [op(put('a', '2'))]))]));
  expect(keys(machine)).toEqual(['a=1']);
});

test('the keys of a lease go in one revision, when it is revoked or ends', () => {
  const machine = new KvMachine();
  apply(machine, grant(7n, 5));
  apply(machine, put('b', '', { lease: 7n }));
  apply(machine, put('a', '', { lease: 7n }));
  apply(machine, put('c', '', { lease: 7n }));
  apply(machine, put('c', 'stays'));
  const before = machine.state.store.revision;
  expect(apply(machine, revoke(7n)).revision).toBe(before + 1);
  expect(keys(machine)).toEqual(['c=stays']);
  expect(changesFrom(machine, before + 1).map(({ key }) => key)).toEqual(['a', 'b']);
  expect(apply(machine, keepAlive(7n)).value.TTL).toBe(0n);
});

test('an expiry does nothing when the lease was renewed before it', () => {
  const machine = new KvMachine();
  apply(machine, grant(7n, 5));
  const expiry = { case: 'leaseExpiry', value: { $typeName: 'grp.kv.v1.LeaseExpiry', ID: 7n, renewals: 0n } } as const;
  expect(apply(machine, keepAlive(7n)).value.TTL).toBe(5n);
  apply(machine, expiry as never);
  expect(machine.state.leases.get(7n)).toBeDefined();
  apply(machine, { ...expiry, value: { ...expiry.value, renewals: 1n } } as never);
  expect(machine.state.leases.get(7n)).toBeUndefined();
});

test('former revisions can be read until they are compacted', () => {
  const machine = new KvMachine();
  for (const value of ['1', '2', '3']) apply(machine, put('a', value));
  apply(machine, del('a'));
  const at = (revision: bigint) => readRange(machine.state.store, range('a', { revision }), Infinity).kvs[0]?.value;
  expect([2n, 3n, 4n, 5n].map(at)).toEqual([bytes('1'), bytes('2'), bytes('3'), undefined]);
  apply(machine, compact(3));
  expect(() => at(2n)).toThrow(code('KV_COMPACTED'));
  expect(at(3n)).toEqual(bytes('2'));
  expect(() => apply(machine, compact(3))).toThrow(code('KV_COMPACTED'));
  expect(() => apply(machine, compact(9))).toThrow(code('KV_REVISION_FUTURE'));
  apply(machine, compact(5));
  apply(machine, put('b', ''));
  apply(machine, compact(6));
  expect(machine.state.store.bytes).toBe(machine.state.store.liveBytes);
});

test('history is bounded by its changes and by its bytes', () => {
  const machine = new KvMachine({ historyChangesMax: 10 });
  for (let at = 0; at < 50; at++) apply(machine, put('a', `${at}`));
  expect(changesFrom(machine, machine.state.store.compactedRevision)).toHaveLength(10);
  const small = new KvMachine({ historyBytesMax: 2_000 });
  for (let at = 0; at < 50; at++) apply(small, put('a', 'x'.repeat(500)));
  expect(small.state.store.bytes - small.state.store.liveBytes).toBeLessThanOrEqual(2_000);
});

test('a full store refuses puts, takes deletions, and then puts again', () => {
  const machine = new KvMachine({ stateBytesMax: 3_000 });
  const value = 'x'.repeat(800);
  for (const key of ['a', 'b']) apply(machine, put(key, value));
  expect(() => apply(machine, put('c', value))).toThrow(code('KV_FULL'));
  apply(machine, put('a', value.slice(1))); // this is no more than before
  apply(machine, del('a'));
  apply(machine, put('c', value));
  expect(machine.state.store.keyCount).toBe(2);
});

test.each([
  ['a key', { keyBytesMax: 4 }, put('12345', ''), 'KV_KEY_INVALID'],
  ['an empty key', {}, put('', ''), 'KV_KEY_INVALID'],
  ['a value', { valueBytesMax: 4 }, put('a', '12345'), 'KV_VALUE_TOO_LARGE'],
  ['a time to live', { leaseTtlMax: 10 }, grant(1n, 11), 'KV_LEASE_TTL_INVALID'],
  ['the number of leases', { leasesMax: 1 }, grant(2n, 1), 'KV_LEASES_FULL'],
])('%s has a limit', (_, config, request, refusal) => {
  const machine = new KvMachine(config);
  apply(machine, grant(1n, 1));
  expect(() => apply(machine, request as ReturnType<typeof put>)).toThrow(code(refusal));
});

test('a request that is sent again changes nothing and gets the same response', () => {
  const machine = new KvMachine({ requestsMax: 16 });
  const id = new Uint8Array(16).fill(1);
  const first = apply(machine, put('a', '1'), id);
  const other = clone(machine, new KvMachine());
  for (const one of [machine, other]) {
    expect(apply(one, put('a', '1'), id)).toEqual(first);
    expect(one.state.store.revision).toBe(2);
  }
  for (let at = 2; at < 19; at++) apply(machine, put('b', ''), new Uint8Array(16).fill(at));
  apply(machine, put('a', '1'), id);
  expect(machine.state.store.revision).toBe(20);
});

test('a command of a later version is refused, on every server alike', () => {
  const machine = new KvMachine();
  expect(() => apply(machine, { case: undefined })).toThrow(code('KV_REQUEST_INVALID'));
  expect(machine.apply(new Uint8Array([255, 255]))).toEqual(machine.apply(new Uint8Array()));
});

test('a snapshot shows the moment of its call, while commands are applied and history is compacted', () => {
  const machine = new KvMachine({ historyChangesMax: 200 });
  apply(machine, grant(7n, 5));
  for (let at = 0; at < 300; at++) {
    apply(machine, put(`k${at % 40}`, `${at}`.repeat(300), { lease: at % 3 === 0 ? 7n : 0n }));
  }
  apply(machine, del('k3'));
  const expected = snapshotBytes(machine);
  const drawn = machine.snapshot()[Symbol.iterator]();
  const pieces = [drawn.next().value as Uint8Array];
  for (let at = 0; at < 400; at++) apply(machine, at % 5 === 0 ? del(`k${at % 40}`) : put(`n${at}`, 'new'));
  apply(machine, compact(machine.state.store.revision));
  for (let next = drawn.next(); next.done !== true; next = drawn.next()) pieces.push(next.value);
  expect(pieces.length).toBeGreaterThan(2);
  expect(Buffer.concat(pieces).equals(expected)).toBe(true);
  const other = new KvMachine({ historyChangesMax: 200 });
  for (const [at, piece] of pieces.entries()) {
    other.restore(piece, { isFirst: at === 0, isLast: at === pieces.length - 1 });
  }
  expect(snapshotBytes(other)).toEqual(expected);
  apply(other, revoke(7n));
  expect(other.state.store.keyCount).toBeLessThan(39);
});

test('a snapshot that begins while another one is read has the newest values', () => {
  const machine = new KvMachine();
  for (const request of [put('a', 'old'), put('a', 'new'), put('b', '')]) apply(machine, request);
  const first = machine.snapshot()[Symbol.iterator]();
  first.next();
  apply(machine, compact(4));
  const second = snapshotBytes(machine);
  first.return?.();
  expect(second).toEqual(snapshotBytes(machine));
});

test('a snapshot that is cut or corrupt is refused, and the state stays', () => {
  const machine = new KvMachine();
  apply(machine, put('a', '1'));
  const whole = snapshotBytes(machine);
  const restore = (piece: Uint8Array) => () => machine.restore(piece, { isFirst: true, isLast: true });
  const twice = Buffer.concat([whole, whole]);
  for (const broken of [
    twice,
    whole.subarray(0, -1),
    whole.subarray(20),
    new Uint8Array(),
    whole.map((byte) => byte ^ 0x55),
  ]) {
    expect(restore(broken)).toThrow(code('KV_SNAPSHOT_INVALID'));
  }
  expect(keys(machine)).toEqual(['a=1']);
});

test('a lease keeps its keys when somebody else asks for its id', () => {
  const machine = new KvMachine();
  apply(machine, grant(7n, 60));
  apply(machine, put('a', '1', { lease: 7n }));
  expect(() => apply(machine, grant(7n, 60))).toThrow(code('KV_LEASE_EXISTS'));
  apply(machine, revoke(7n));
  expect(keys(machine)).toEqual([]);
});

test.each([
  [99n, 'KV_REVISION_FUTURE'],
  [1n, 'KV_COMPACTED'],
])('a transaction that counts keys at the unreadable revision %d changes nothing', (revision, refusal) => {
  const machine = new KvMachine();
  apply(machine, put('a', '1'));
  apply(machine, compact(2));
  const count = op(range('a', { countOnly: true, revision }));
  expect(() => apply(machine, txn([], [op(put('b', '2')), count]))).toThrow(code(refusal));
  expect(keys(machine)).toEqual(['a=1']);
});

test('a transaction cannot delete a key and then put it', () => {
  const machine = new KvMachine();
  expect(() => apply(machine, txn([], [op(del('a')), op(put('a', '1'))]))).toThrow(code('KV_KEY_TWICE'));
});

test.each([
  ['a', 'version', 'equal', 2n, true],
  ['a', 'version', 'notEqual', 2n, false],
  ['a', 'version', 'greater', 1n, true],
  ['a', 'version', 'greater', 2n, false],
  ['a', 'version', 'less', 3n, true],
  ['a', 'version', 'less', 2n, false],
  ['a', 'create', 'equal', 2n, true],
  ['a', 'mod', 'equal', 3n, true],
  ['a', 'lease', 'equal', 7n, true],
  ['missing', 'version', 'equal', 0n, true],
  ['missing', 'value', 'equal', '', false],
  ['missing', 'value', 'notEqual', '', false],
] as const)('comparison: the key "%s", its %s, %s, %s: %s', (key, target, result, wanted, holds) => {
  const machine = new KvMachine();
  apply(machine, grant(7n, 5));
  for (const value of ['1', '2']) apply(machine, put('a', value, { lease: 7n }));
  const union = { version: 'version', create: 'createRevision', mod: 'modRevision', lease: 'lease' } as const;
  const targetUnion =
    target === 'value' ? { case: target, value: bytes(wanted) } : { case: union[target], value: wanted };
  const compare = { target: compareTargets[target], result: compareResults[result], targetUnion };
  for (const rangeEnd of ['', `${key}\0`]) {
    const { value } = apply(machine, txn([{ ...compare, key: bytes(key), rangeEnd: bytes(rangeEnd) }], []));
    expect(value.succeeded).toBe(holds);
  }
});

test('a lease ends exactly the keys that have it', () => {
  const machine = new KvMachine();
  apply(machine, grant(7n, 5));
  for (const key of ['again', 'kept']) apply(machine, put(key, '1', { lease: 7n }));
  apply(machine, del('again'));
  apply(machine, put('again', '2'));
  apply(machine, put('kept', '2', { ignoreLease: true }));
  apply(machine, revoke(7n));
  expect(keys(machine)).toEqual(['again=2']);
});

test('the fast writer of versions gives the bytes of the general encoder', () => {
  const contents = ['', 'a\u00ff\u0000', 'v'.repeat(256), new Uint8Array(20_000).fill(7)];
  for (const key of ['k', '\u00e9'.repeat(256), 'k'.repeat(257)]) {
    for (const content of contents) {
      for (const [number, lease] of [
        [0, 0n],
        [1, -1n],
        [2 ** 52, 2n ** 62n],
      ] as const) {
        const fields = { key, content, lease, revision: number, createdRevision: number, version: number };
        const stored = new StoredVersion(fields, undefined);
        const writer = new ByteWriter(8);
        writeVersion(writer, stored);
        const general = encodeShape(SnapshotRecord, { record: { case: 'version', value: keyValueOf(stored) } });
        expect(Buffer.compare(writer.finish(), general)).toBe(0);
      }
    }
  }
});
