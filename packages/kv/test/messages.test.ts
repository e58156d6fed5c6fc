// The tables in src say the same as the schemas in proto/.
import { fromBinary, toBinary, type DescMessage } from '@bufbuild/protobuf';
import { create, decodeShape, encodeShape } from '@grp/core/internal';
import type { Field, Shape } from '@grp/core/wire';
import { seededRandom } from '@grp/sim/internal';
import { expect, test } from 'vitest';
import * as etcd from '../src/etcd/messages.ts';
import { jsonOf, messageOfJson } from '../src/http/documents.ts';
import * as kv from '../src/messages.ts';
import * as etcdSchemas from './gen/grp/kv/v1/etcd_pb.ts';
import * as kvSchemas from './gen/grp/kv/v1/kv_pb.ts';

const random = seededRandom('messages');
const numbers = [0n, 1n, 127n, 128n, 2n ** 49n - 1n, 2n ** 49n, 2n ** 53n, 2n ** 63n - 1n];

function pick<Item>(items: readonly Item[]): Item {
  return items[random.nextU32() % items.length] as Item;
}

/** Values for some of the fields; at most three messages inside each other. */
function randomMessage(shape: Pick<Shape<unknown>, 'fields'>, depth = 0): object {
  const { fields = {} } = shape;
  const values: Record<string, unknown> = {};
  const isMapEntry = Object.keys(fields).join() === 'key,value';
  if (isMapEntry) return { key: `k${random.nextU32()}`, value: pick(['', 'Grüße']) };
  for (const [name, field] of Object.entries(fields)) {
    if (random.nextU32() % 3 === 0 || (depth >= 3 && (field.shape ?? field.cases) !== undefined)) continue;
    if (field.cases !== undefined) {
      const kind = pick(Object.keys(field.cases));
      values[name] = { case: kind, value: randomContent(field.cases[kind] as Field<unknown>, depth) };
    } else if (field.repeated) values[name] = [randomContent(field, depth), randomContent(field, depth)];
    else values[name] = randomContent(field, depth);
  }
  return create(shape as Shape<object>, values);
}

function randomContent({ shape, empty }: Field<unknown>, depth: number): unknown {
  if (shape !== undefined) return randomMessage(shape, depth + 1);
  if (empty instanceof Uint8Array) return new Uint8Array(random.nextU32() % 2).fill(random.nextU32() % 2);
  if (typeof empty === 'bigint') return pick(numbers);
  if (typeof empty === 'number') return random.nextU32() % 300;
  return typeof empty === 'boolean' ? true : pick(['', 'Grüße']);
}

const tables = Object.entries({ ...kv, ...etcd }) as [string, Shape<object>][];
const schemas = { ...kvSchemas, ...etcdSchemas } as unknown as Readonly<Record<string, DescMessage>>;

test.each(tables)('%s', (name, shape) => {
  const schema = schemas[`${name}Schema`] as DescMessage;
  for (let count = 0; count < 200; count++) {
    const message = randomMessage(shape);
    const bytes = encodeShape(shape, message);
    const same = toBinary(schema, fromBinary(schema, bytes, { readUnknownFields: false }));
    // The library packs lists of numbers. Readers must accept both forms.
    const isPacked = name.startsWith('Watch');
    expect(isPacked ? encodeShape(shape, decodeShape(shape, same)) : same).toEqual(bytes);
    expect(decodeShape(shape, bytes)).toEqual(message);
  }
});

test.each(Object.entries(kv) as [string, Shape<object>][])('%s as JSON', (_, shape) => {
  for (let count = 0; count < 100; count++) {
    const message = randomMessage(shape);
    expect(messageOfJson(shape, JSON.parse(JSON.stringify(jsonOf(shape, message))), false)).toEqual(message);
  }
});

test('JSON may have the names of the schema, and says what is wrong with it', () => {
  const read = (json: object): object => messageOfJson(kv.RangeRequest, { ...json }, false);
  expect(read({ key: 'YQ==', range_end: 'Yg', limit: 5, revision: '7', keysOnly: null })).toEqual(
    create(kv.RangeRequest, { key: Uint8Array.of(97), rangeEnd: Uint8Array.of(98), limit: 5n, revision: 7n }),
  );
  expect(() => read({ key: 5 })).toThrow('key must be base64');
  expect(() => read({ limit: 'many' })).toThrow('limit must be a whole number');
  expect(() => read({ keysOnly: 'yes' })).toThrow('keysOnly must be a boolean');
  expect(() => read({ constructor: 1 })).toThrow('there is no field constructor');
  expect(() => messageOfJson(kv.TxnRequest, { compare: 1 }, false)).toThrow('compare must be a list');
  expect(() => messageOfJson(kv.TxnRequest, { compare: [1] }, false)).toThrow('compare must be an object');
});

test('transactions inside each other without end are not read', () => {
  let bytes = new Uint8Array(0);
  for (let depth = 0; depth < 60; depth++) {
    const value = { compare: [], success: [], failure: [] };
    const op = encodeShape(kv.RequestOp, { request: { case: 'requestTxn', value } }).subarray(0, 1);
    const inner = Buffer.concat([op, lengthOf(bytes), bytes]);
    bytes = new Uint8Array(Buffer.concat([Buffer.from([0x12]), lengthOf(inner), inner]));
  }
  expect(decodeShape(kv.TxnRequest, bytes)).toBeUndefined();
});

function lengthOf(bytes: Uint8Array): Uint8Array {
  return bytes.length < 128
    ? Uint8Array.of(bytes.length)
    : Uint8Array.of((bytes.length & 127) | 128, bytes.length >> 7);
}
