// The column "In the state" of the table "Values" in docs/details/raft.md, for random states in each form of a
// snapshot.
import { deepStrictEqual } from 'node:assert';
import { runInNewContext } from 'node:vm';
import { jsonCodec } from '@grp/core';
import { digestOf } from '@grp/core/internal';
import { scaled } from '@grp/testkit/long';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { versionEntry } from '../src/managed/level/rules.ts';
import { copyOfResult } from '../src/state/callbacks.ts';
import { decodeValue, typedStateMachine, valueMachine } from '../src/state/value-machine.ts';

/** A value, what it returns as, and the format level that it needs. */
interface Sample {
  readonly given: unknown;
  readonly back: unknown;
  readonly level: number;
}

/** The level of a value that no snapshot may accept. */
const refused = Infinity;
const sample = (given: unknown, level = 1, back = given): Sample => ({ given, back, level });

class Instance {
  method(): void {}
}
class Bits extends Uint8Array {
  used = 3;
}
class Private {
  readonly #items = [1];
  static itemsOf(one: Private): readonly number[] {
    return one.#items;
  }
}
const ring: unknown[] = [];
ring.push(ring);

const arrayTypes = [
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];
const texts = fc.oneof(fc.string(), fc.constantFrom('$typed', '$map', '$n1', '$', '__proto__', '\ud800'));
const lossy = [
  Symbol('a'),
  Promise.resolve(),
  new Error('a'),
  /a/,
  ring,
  new Private(),
  new ArrayBuffer(1),
  new DataView(new ArrayBuffer(1)),
  new WeakMap(),
  new Date(0),
  Buffer.of(1),
  new Instance(),
  new Bits(99),
  Object.create({ inherited: 1 }),
  { run() {} },
  Object.assign(new Map(), { limit: 1 }),
  Object.assign(new Uint8Array(99), { pattern: /a/ }),
];

const leaves = fc.oneof(
  fc.oneof(texts, fc.boolean(), fc.constant(null)).map((value) => sample(value)),
  fc.double().map((number) => sample(number, Number.isFinite(number) ? 1 : 4, number + 0)),
  fc.oneof(fc.bigInt(), fc.constantFrom(Number.NaN, Infinity, -Infinity)).map((value) => sample(value, 4)),
  fc.string().map((text) => sample(Object.assign(new Instance(), { toJSON: () => text }), 1, text)),
  fc
    .tuple(fc.constantFrom(...arrayTypes), fc.uint8Array({ minLength: 64, maxLength: 64 }), fc.nat(8))
    .map(([Type, bytes, from]) => sample(new Type(new Uint8Array(bytes).buffer).subarray(from), 6)),
  // Each use gets a new array, because an object that is in two places is refused.
  fc
    .constantFrom<() => Sample>(
      () => sample(Object.assign(new Uint8Array(99), { used: 3 }), 6),
      () => sample(runInNewContext('Int16Array.of(-2)'), 6, Int16Array.of(-2)),
      () =>
        sample(
          Uint8Array.from({ length: 70_000 }, (_, at) => at % 251),
          6,
        ),
    )
    .map((make) => make()),
  fc.constantFrom(...lossy.map((value) => sample(value, refused))),
);

const samples = fc.letrec<{ any: Sample }>((tie) => {
  const around = (level: number, make: (entries: [string, unknown][]) => unknown) =>
    fc.uniqueArray(fc.tuple(texts, tie('any')), { maxLength: 3, selector: ([key]) => key }).map((entries) => ({
      given: make(entries.map(([key, { given }]) => [key, given])),
      back: make(entries.map(([key, { back }]) => [key, back])),
      level: Math.max(level, ...entries.map(([, one]) => one.level)),
    }));
  return {
    any: fc.oneof(
      { maxDepth: 3 },
      { arbitrary: leaves, weight: 5 },
      around(1, (entries) => entries),
      around(1, Object.fromEntries),
      around(refused, (entries) => Object.setPrototypeOf(Object.fromEntries(entries), Instance.prototype)),
      around(4, (entries) => new Map(entries)),
      around(4, (entries) => new Set(entries)),
    ),
  };
}).any;

/** Writes a snapshot and restores it on another server. */
async function roundTrip(form: string, value: unknown, logLevel = 1) {
  let back: unknown;
  const machine = {
    version: 2,
    apply() {},
    snapshot: () => (form === 'in parts' ? ['first', value].values() : ['first', value]),
    restore: (saved: unknown) => void (back = (saved as unknown[])[1]),
  };
  const open = () => valueMachine(machine, { codec: jsonCodec, report() {} });
  const [writer, reader] = [open(), open()];
  writer.leveled.raise(logLevel);
  if (form === 'with a version') writer.stateMachine.apply(versionEntry(2), 1);

  const written = writer.stateMachine.snapshot();
  const pieces: Uint8Array[] = [];
  for await (const piece of written instanceof Uint8Array ? [written] : written) pieces.push(piece);
  for (const [at, piece] of pieces.entries()) {
    reader.stateMachine.restore(piece, { isFirst: at === 0, isLast: at === pieces.length - 1 });
  }
  return { back, level: reader.leveled.level() };
}

describe.each([
  ['of one value', 1],
  ['with a version', 4],
  ['in parts', 4],
])('a snapshot %s', (form, least) => {
  test('returns each value as the guide says, at the lowest level, or fails', async () => {
    const outcomes = new Set<string>();
    const property = fc.asyncProperty(samples, async ({ given, back, level }) => {
      const result = await roundTrip(form, given).catch((cause: Error) => cause);
      const failure = result instanceof Error ? /as JSON|$/.exec(result.message)?.[0] : 'none';
      expect(failure).toBe(level === refused ? 'as JSON' : 'none');
      outcomes.add(`${level} ${failure}`);
      if (result instanceof Error) return;

      deepStrictEqual(result, { back, level: Math.max(least, level) });
      expect(digestOf(result.back, true)).toBe(digestOf(given, true));
    });
    await fc.assert(property, { seed: 6, numRuns: scaled(500) });
    expect(outcomes.size).toBe(4);
  });

  test('keeps the level of its log after the last typed array has gone', async () => {
    expect(await roundTrip(form, 1, 6)).toEqual({ back: 1, level: 6 });
  });
});

test('without format levels, a snapshot is plain JSON, and fails if that would change it', () => {
  const snapshotOf = (value: unknown) =>
    typedStateMachine({ apply() {}, snapshot: () => ({ value }), restore() {} }, jsonCodec).snapshot();
  expect(snapshotOf([7, { seats: 5 }])).toEqual(jsonCodec.encode({ value: [7, { seats: 5 }] }));
  for (const value of [Uint32Array.of(7), new Private(), Buffer.of(1), Number.NaN]) {
    expect(() => snapshotOf(value)).toThrow('value is');
  }
});

test('rows without a prototype are taken only from a database', () => {
  const snapshotOf = (isDatabase: boolean) => {
    const machine = { isDatabase, apply() {}, snapshot: () => [Object.create(null) as object], restore() {} };
    return valueMachine(machine, { codec: jsonCodec, report() {} }).stateMachine.snapshot();
  };
  expect(() => snapshotOf(true)).not.toThrow();
  expect(() => snapshotOf(false)).toThrow('without a prototype');
});

// Servers of different releases compare these digests. The first four are of what `JSON.stringify` writes.
test.each<[result: unknown, digest: number]>([
  [new Map([[1, 2]]), digestOf({}, false)],
  [{ mean: Number.NaN }, digestOf({ mean: null }, false)],
  [{ bits: Uint8Array.of(7) }, digestOf({ bits: { 0: 7 } }, false)],
  [{ id: 1, run() {} }, digestOf({ id: 1 }, false)],
  [1n, 2],
  [Promise.resolve(), 2],
])('the result %o is refused at the caller, and keeps its digest', (result, digest) => {
  const machine = { apply: () => result, query: () => result, snapshot() {}, restore() {} };
  const { stateMachine, checked } = valueMachine(machine, { codec: jsonCodec, report() {} });
  const response = stateMachine.apply(jsonCodec.encode(1), 1);
  expect(() => decodeValue(response, jsonCodec, 'command')).toThrow(
    expect.objectContaining({ code: 'RAFT_ANSWER_LOST' }),
  );
  expect(checked.outcome?.()).toBe(digest);
  expect(() => stateMachine.query?.(jsonCodec.encode(1))).toThrow(/as JSON|promise/);
});

// The lengths of responses decide when sessions are closed, so other lengths would change how a stored log is replayed.
test.each<[result: unknown, reason: string]>([
  [() => {}, 'such as a Map'],
  [new Map([[1, 2]]), 'such as a Map'],
  [{ text: 'é'.repeat(1_000), mean: Number.NaN }, 'mean is NaN'],
])('the refusal of a result is as long as the response with which stored logs were applied (%#)', (result, reason) => {
  const machine = { apply: () => result, snapshot() {}, restore() {} };
  const response = valueMachine(machine, { codec: jsonCodec, report() {} }).stateMachine.apply(jsonCodec.encode(1), 1);
  expect(response.length).toBe(1 + Buffer.byteLength(JSON.stringify(result) ?? ''));
  expect(() => decodeValue(response, jsonCodec, 'command')).toThrow(reason);
});

test.each(arrayTypes)('a read returns a copy of a %o', (Type) => {
  const state = new Type(2);
  const copy = copyOfResult(state);
  expect(copy).toStrictEqual(state);
  expect(copy.buffer).not.toBe(state.buffer);
});
