import { decodeState, encodeState } from '@grp/core/internal';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const head = Buffer.from('ff6772702d737461746504', 'hex');
const golden = Buffer.concat([
  head,
  Buffer.from(readFileSync(new URL('state-v4.txt', import.meta.url), 'utf8').trim()),
]);
const users = new Map<unknown, unknown>([
  ['ann', { cents: -12_345_678_901_234_567_890n, tags: new Set(['$map', undefined]) }],
  [new Set([1]), undefined],
]);
const state = { users, text: '$n1', list: ['$set', null], since: new Date(0).toISOString() };

test('a state of level 4 is written and read as in the golden file', () => {
  expect(Buffer.from(encodeState(state).bytes)).toEqual(golden);
  expect(decodeState(golden)).toEqual({ state, level: 4 });
});

test('a state of level 6 is written and read as in the golden file, and the level stays', () => {
  const text = readFileSync(new URL('state-v6.txt', import.meta.url), 'utf8').trim();
  const bytes = Buffer.concat([head.subarray(0, -1), Buffer.of(6), Buffer.from(text)]);
  const arrays = [Uint16Array.of(1, 258), Object.assign(Uint8Array.of(255), { used: 1n })];
  expect(Buffer.from(encodeState(arrays).bytes)).toEqual(bytes);
  expect(decodeState(bytes)).toEqual({ state: arrays, level: 6 });
  expect([5, 6].map((level) => encodeState({}, level).level)).toEqual([4, 6]);
});

test('a plain state stays plain JSON until the level has risen', () => {
  const plain = { text: '$n1' };
  expect(encodeState(plain)).toEqual({ bytes: new TextEncoder().encode('{"text":"$n1"}'), level: 1 });
  expect(decodeState(encodeState(plain).bytes)).toEqual({ state: plain, level: 1 });
  for (const value of [plain, undefined]) {
    expect(decodeState(encodeState(value, 4).bytes)).toEqual({ state: value, level: 4 });
  }
});

test('NaN and Infinity survive, and need level 4', () => {
  const numbers = { least: Infinity, others: new Set([Number.NaN, -Infinity]) };
  const text = '{"least":"$fInfinity","others":["$set","$fNaN","$f-Infinity"]}';
  expect(Buffer.from(encodeState(numbers).bytes)).toEqual(Buffer.concat([head, Buffer.from(text)]));
  expect(decodeState(encodeState(numbers).bytes).state).toEqual(numbers);
  expect(encodeState([Number.NaN]).level).toBe(4);
});

test('a state is refused if a part would be lost, and so is a snapshot of a newer level', () => {
  const ring = new Map<string, unknown>();
  ring.set('self', ring);
  for (const value of [new Map([['a', /a/]]), new Set([Symbol('a')]), ring]) {
    expect(() => encodeState(value)).toThrow(expect.objectContaining({ code: 'VALUE_NOT_JSON' }));
  }
  expect(() => decodeState(Uint8Array.of(...head.subarray(0, -1), 5, 0x31))).toThrow('format level 5');
});
