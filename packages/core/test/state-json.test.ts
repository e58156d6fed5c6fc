import { deserialize, serialize } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { StateChanges } from '../src/state-changes.ts';
import { checkPlainState, decodeCopy, jsonCodec } from '../src/values.ts';
import { decodeState, encodeOlderState, encodeState, longText } from '../src/wire/state-json.ts';

test('a state is read at a depth that a writer reaches only with a larger stack', () => {
  const levels = 10_000;
  const text = `\u00ffgrp-state\u0004${'["$map",1,{"next":'.repeat(levels)}"$n7"${'}]'.repeat(levels)}`;
  let { state } = decodeState(Buffer.from(text, 'latin1'));
  for (let level = 0; level < levels; level++) state = (state as Map<number, { next: unknown }>).get(1)?.next;
  expect(state).toBe(7n);
});

test('a long text is decoded in pieces, which may end within a character', () => {
  const text = 'a日本\ufeff👋é'.repeat(40);
  const bytes = Buffer.from(text);
  for (const bytesMax of [16, 32, 80]) expect(longText(bytes, bytesMax)).toBe(text);
  expect(() => longText(bytes.subarray(0, -1), 16)).toThrow('not valid');
});

class Account {
  balance = 0;
}
class Stack extends Array {}
const account = { balance: 0 };
const frozenOutside = Object.freeze({ account });

test.each<[string, unknown]>([
  ['b is an object that is also in another place', { a: account, b: account }],
  ['1.account is an object that is also in another place', [frozenOutside, frozenOutside]],
  ['seats.0 is a hole', { seats: Object.assign([], { 2: 'ann' }) }],
  ['0 is an object of the class Account', [new Account()]],
  ['0 is an object of the class Stack', [new Stack()]],
  ['0 is an object of the class Date', [new Date(0)]],
  ['0 is an object of the class Buffer', [Buffer.of(1)]],
  ['0 is an object without a prototype', [Object.create(null)]],
  ['0 is an object that inherits', [Object.assign(Object.create(account), { id: 1 })]],
  ['0 is an array with the field total', [Object.assign([1], { total: 1 })]],
  ['0 is an object with the hidden field Symbol(id)', [{ [Symbol('id')]: 1 }]],
  ['0 is an object with the hidden field id', [Object.defineProperty({}, 'id', { value: 1 })]],
  ['0 is an object with the getter sum', [Object.defineProperty({}, 'sum', { get: () => 1, enumerable: true })]],
])('a snapshot fails because %s, and a command does not', (text, value) => {
  const refusal = {
    code: 'VALUE_NOT_JSON',
    message: expect.stringContaining(text),
    hint: expect.stringContaining('toJSON'),
  };
  expect(() => encodeState(value)).toThrow(expect.objectContaining(refusal));
  expect(() => checkPlainState(value)).toThrow(expect.objectContaining(refusal));
  expect(new TextDecoder().decode(jsonCodec.encode(value))).toBe(JSON.stringify(value));
});

test('the path into a Map names the key', () => {
  expect(() => encodeState({ users: new Map([['ann', { run() {} }]]) })).toThrow('users.ann.run is a function');
});

test('a snapshot takes constants, undefined fields, its own toJSON, another realm and the rows of a database', () => {
  class Day extends Date {
    override toJSON(): string {
      return 'today';
    }
  }
  const constant = Object.freeze({ limit: 1 });
  const converted = Object.assign(new Account(), { toJSON: () => 1 });
  const foreign: unknown = runInNewContext('[{ a: 1 }, new Map([[1, []]]), new Uint8Array(1)]');
  const collections = [new Map([[undefined, undefined]]), new Set([undefined])];
  const { bytes } = encodeState([constant, constant, { gone: undefined }, converted, new Day(), foreign, collections]);
  const local = [{ a: 1 }, new Map([[1, []]]), new Uint8Array(1)];
  expect(decodeState(bytes).state).toEqual([constant, constant, {}, 1, 'today', local, collections]);

  const row = Object.assign(Object.create(null) as object, { id: 1 });
  expect(decodeState(encodeState([row, row], 1, { isExport: true }).bytes).state).toEqual([{ id: 1 }, { id: 1 }]);
});

test('the older encoding drops functions and typed arrays only if it is told to', () => {
  const value = { account: new Account(), bits: Uint8Array.of(7), run() {} };
  expect(() => encodeOlderState(value)).toThrow('bits is a Uint8Array');
  expect(new TextDecoder().decode(encodeOlderState(value, { isQuiet: true }).bytes)).toBe(JSON.stringify(value));
});

test('a single shared object is found in a large state, also behind a full set', () => {
  const events = Array.from({ length: 100_000 }, () => ({}));
  expect(() => checkPlainState({ events, chosen: events[777] })).toThrow('chosen is an object that is also');

  const changes = new StateChanges({ setSizeMax: 2 });
  expect(events.slice(0, 5).map((event) => changes.inObject(event))).toEqual(Array.from({ length: 5 }));
  expect(changes.inObject(events[0] as object)).toContain('another place');
});

test('a codec that returns views cannot change the bytes that it has decoded', () => {
  const bytes = serialize(Uint8Array.of(100));
  (decodeCopy(bytes, { encode: serialize, decode: deserialize }) as Uint8Array).fill(0);
  expect(deserialize(bytes)).toEqual(Uint8Array.of(100));
  expect(decodeCopy(bytes, { encode: serialize, decode: (own) => Buffer.isBuffer(own) })).toBe(true);
});
