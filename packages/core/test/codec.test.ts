import { deserialize, serialize } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { jsonCodec, type Codec } from '../src/index.ts';

test.each([undefined, null, 0, '', 'Grüße 👋', [1, { a: null }], { '': false }])('JSON holds %j', (value) => {
  expect(jsonCodec.decode(jsonCodec.encode(value))).toEqual(value);
});

test('a value that JSON cannot hold is refused, with the reason', () => {
  const ring: { self?: object } = {};
  ring.self = ring;
  for (const value of [1n, ring, () => 1, Symbol('a')])
    expect(() => jsonCodec.encode(value)).toThrow(expect.objectContaining({ code: 'VALUE_NOT_JSON' }));
});

class Hidden {
  readonly #items = [1];
  get size(): number {
    return this.#items.length;
  }
}

test.each([
  ['a Map', new Map([[1, 2]])],
  ['a Map', runInNewContext('new Map()') as unknown],
  ['a Set', new Set()],
  ['a BigInt', 1n],
  ['NaN', Number.NaN],
  ['-Infinity', -Infinity],
  ['a function', () => 1],
  ['a symbol', Symbol('a')],
  ['an invalid Date', new Date('tomorrow')],
  ['an iterable', { *[Symbol.iterator]() {} }],
  ['an object of the class Promise', Promise.resolve()],
  ['an object of the class Generator', (function* () {})()],
  ['an object of the class RegExp', /a/],
  ['an object of the class Error', Object.assign(new Error('a'), { code: 'A' })],
  ['an object of the class Uint8Array', Uint8Array.of(1)],
  ['an object of the class Hidden', new Hidden()],
  ['a Map', { toJSON: () => new Map() }],
])('JSON would lose %s, so it is refused with its path', (what, value) => {
  const refusal = { code: 'VALUE_NOT_JSON', message: expect.stringContaining(`list.1.part is ${what}.`) };
  expect(() => jsonCodec.encode({ list: [0, { part: value }] })).toThrow(expect.objectContaining(refusal));
});

test('what JSON does visibly stays', () => {
  class Point {
    x = 1;
  }
  const shared = { a: 1 };
  const deep = Array.from({ length: 50 }).reduce<unknown>((inner) => [inner, shared], shared);
  const foreign: unknown = runInNewContext('({ empty: {} })');
  const value = [new Date(0), Buffer.of(1), new Point(), { gone: undefined }, undefined, Object(1), deep, foreign];
  expect(new TextDecoder().decode(jsonCodec.encode(value))).toBe(JSON.stringify(value));
});

test('bytes that are no JSON are refused', () => {
  for (const bytes of [Uint8Array.of(0xff), Uint8Array.of(0x7b)])
    expect(() => jsonCodec.decode(bytes)).toThrow(/not valid|JSON/);
});

test('the serializer of Node is a codec, for maps and dates', () => {
  const codec: Codec = { encode: serialize, decode: deserialize };
  const value = new Map([['since', new Date(0)]]);
  expect(codec.decode(codec.encode(value))).toEqual(value);
});
