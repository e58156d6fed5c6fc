import { deserialize, serialize } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { beforeEach, expect, test, vi } from 'vitest';
import { warned } from '../src/edge/guard.ts';
import { rememberedMax } from '../src/state-changes.ts';
import { checkPlainState, decodeCopy, jsonCodec } from '../src/values.ts';
import { decodeState, encodeState, longText } from '../src/wire/state-json.ts';

let warnings: string[] = [];
beforeEach(() => {
  warnings = [];
  warned.clear();
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)));
  return () => spy.mockRestore();
});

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
])('a snapshot warns once that %s, and a command does not', (text, value) => {
  const bytes = jsonCodec.encode(value);
  expect(warnings).toEqual([]);
  expect(encodeState(value).bytes).toEqual(bytes);
  encodeState(value);
  expect(warnings).toEqual([expect.stringContaining(text)]);

  warned.clear();
  checkPlainState(value);
  expect(warnings).toHaveLength(2);
});

test('a snapshot does not warn of constants, of its own toJSON, of another realm or of rows of a database', () => {
  const constant = Object.freeze({ limit: 1 });
  const converted = Object.assign(new Account(), { toJSON: () => 1 });
  const foreign: unknown = runInNewContext('[{ a: 1 }, new Map([[1, []]]), new Uint8Array(1)]');
  encodeState([constant, constant, converted, foreign, new Map([[undefined, undefined]]), new Set([undefined])]);
  encodeState([Object.create(null)], 1, { isExport: true });
  expect(warnings).toEqual([]);
});

test('each kind of change gets its warning, and a refused state none', () => {
  const ring: unknown[] = [];
  ring.push(ring);
  expect(() => encodeState(ring)).toThrow('circular');
  expect(warnings).toEqual([]);
  encodeState([{}, new Account(), undefined]);
  expect(warnings).toEqual([expect.stringContaining('Account'), expect.stringContaining('hole')]);
});

test('a second index is found behind more objects than the search remembers', () => {
  const events = Array.from({ length: 2 * rememberedMax }, () => ({}));
  const byId = new Map(Array.from({ length: 10 }, (_, id) => [id, { id }]));
  checkPlainState({ events, byId, byMail: new Map(byId) });
  expect(warnings).toEqual([expect.stringContaining('byMail')]);
});

test('a codec that returns views cannot change the bytes that it has decoded', () => {
  const bytes = serialize(Uint8Array.of(100));
  (decodeCopy(bytes, { encode: serialize, decode: deserialize }) as Uint8Array).fill(0);
  expect(deserialize(bytes)).toEqual(Uint8Array.of(100));
  expect(decodeCopy(bytes, { encode: serialize, decode: (own) => Buffer.isBuffer(own) })).toBe(true);
});
