import { expect, onTestFinished, test, vi } from 'vitest';
import { keyBytes } from '../src/edge/index.ts';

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

test('a string with the length of a key counts as its bytes, as in 0.1.0, with a warning if it is also base64', () => {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  const plain = ['sixteen-letters!', '0123456789abcdef', 'a passphrase with 32 characters.'];
  const ambiguous = [
    'Passphrase'.repeat(3) + '42',
    '0123456789abcdef'.repeat(2),
    Buffer.alloc(16, 9).toString('base64'),
  ];
  for (const text of plain) expect(keyBytes(text)).toEqual(new TextEncoder().encode(text));
  expect(spy).not.toHaveBeenCalled();
  for (const text of ambiguous) expect(keyBytes(text)).toEqual(new TextEncoder().encode(text));
  expect(spy.mock.calls.map(([message]) => /\d+ characters/.exec(String(message))?.[0])).toEqual([
    '32 characters',
    '24 characters',
  ]);
});
