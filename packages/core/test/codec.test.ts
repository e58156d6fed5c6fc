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
  for (const value of [1n, Number.NaN, ring, () => 1, Symbol('a')]) {
    expect(() => jsonCodec.encode(value)).toThrow(expect.objectContaining({ code: 'VALUE_NOT_JSON' }));
  }
});

class Hidden {
  readonly #items = [1];
  get size(): number {
    return this.#items.length;
  }
}

const balances = new WeakMap<object, number>();
class Wallet {
  get balance(): number {
    return balances.get(this) ?? 0;
  }
}

test.each([
  ['a Map', new Map([[1, 2]])],
  ['a Map', runInNewContext('new Map()') as unknown],
  ['a Set', new Set()],
  ['a BigInt', 1n],
  ['a symbol', Symbol('a')],
  ['an iterable', { *[Symbol.iterator]() {} }],
  ['an object of the class Promise', Promise.resolve()],
  ['an object of the class Generator', (function* () {})()],
  ['an object of the class RegExp', /a/],
  ['an object of the class Error', Object.assign(new Error('a'), { code: 'A' })],
  ['an object of the class DataView', new DataView(new ArrayBuffer(1))],
  ['an object of the class Hidden', new Hidden()],
  ['an object of the class Heir', new (class Heir extends Hidden {})()],
  ['an object of the class Headers', new Headers({ a: 'b' })],
  [
    'an object of the class Marked',
    Object.assign(
      new (class Marked {
        mark(): void {}
      })(),
      { [Symbol('a')]: 1 },
    ),
  ],
  ['a Map', { toJSON: () => new Map() }],
  ['NaN', Number.NaN],
  ['Infinity', Infinity],
  ['an invalid Date', new Date('x')],
  ['a function', () => {}],
  ['a Uint8Array', Uint8Array.of(1)],
  ['an object of the class Wallet', new Wallet()],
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

test('an instance without any content is taken', () => {
  class Settings {
    colour(): string {
      return this.#usual();
    }
    #usual(): string {
      return '#fff';
    }
  }
  expect(jsonCodec.decode(jsonCodec.encode([new Settings(), new Settings()]))).toEqual([{}, {}]);
});

test('bytes that are no JSON are refused', () => {
  for (const bytes of [Uint8Array.of(0xff), Uint8Array.of(0x7b)]) {
    expect(() => jsonCodec.decode(bytes)).toThrow(/not valid|JSON/);
  }
});

test('the serializer of Node is a codec, for maps and dates', () => {
  const codec: Codec = { encode: serialize, decode: deserialize };
  const value = new Map([['since', new Date(0)]]);
  expect(codec.decode(codec.encode(value))).toEqual(value);
});
