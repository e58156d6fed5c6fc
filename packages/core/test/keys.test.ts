import { expect, test } from 'vitest';
import { keyBytes } from '../src/edge/keys.ts';

test.each([16, 24, 32])('a key of %i bytes is the same as base64, also with a line break', (length) => {
  const key = Buffer.alloc(length, 0xfb);
  expect(keyBytes(`${key.toString('base64')}\n`)).toEqual(new Uint8Array(key));
});

test.each(['base64url', 'hex'] as const)('a key is the same as %s', (encoding) => {
  const key = Buffer.alloc(32, 0xfb);
  expect(keyBytes(key.toString(encoding))).toEqual(new Uint8Array(key));
});

test('a Buffer is copied', () => {
  const key = Buffer.alloc(16, 1);
  const copy = keyBytes(key);
  key.fill(0);
  expect(copy).toEqual(new Uint8Array(16).fill(1));
});

test.each([
  'sixteen-letters!',
  'a passphrase with 32 characters.',
  '0123456789abcdef'.repeat(2),
  Buffer.alloc(16, 9).toString('base64'),
  Buffer.alloc(24, 9).toString('base64'),
])('refuses %j, which has the length of a key, and says how to keep the running key', (text) => {
  expect(() => keyBytes(text)).toThrow(
    expect.objectContaining({ code: 'KEY_AMBIGUOUS', hint: expect.stringContaining('Buffer.from(text) keeps') }),
  );
  expect(keyBytes(Buffer.from(text))).toEqual(new TextEncoder().encode(text));
});
