import { randomUUID } from 'node:crypto';
import { pathToFileURL } from 'node:url';
import type { Keyring } from '@grp/core';
import { expect, test } from 'vitest';
import { keyringOf } from '../src/key-options.ts';
import { shareKeyring } from '../src/shared-keys.ts';

const keyOf = (byte: number) => new Uint8Array(32).fill(byte);
const [old, next, third] = [keyOf(1), keyOf(2), keyOf(3)];
const open = (file: string | URL, ...keys: Uint8Array[]) => shareKeyring(file, keyringOf(keys));

/** Returns a key file with the key `old`, whose keyring has switched to `next`. */
function rotated() {
  const file = `${randomUUID()}.key`;
  const { keyring, release } = open(file, old) as { keyring: Keyring; release: () => void };
  keyring.install(next);
  keyring.use(next);
  return { file, keyring, release };
}

test('each file has one keyring, however its path is written', () => {
  const { file, keyring } = rotated();
  expect(open(`./${file}`, old).keyring).toBe(keyring);
  expect(open(pathToFileURL(file), old).keyring).toBe(keyring);
  expect(open(`other-${file}`, old).keyring?.keys()).toEqual([old]);
});

test('a later opener adds the keys of the file, but undoes no step of this rotation or of the next', () => {
  const { file, keyring } = rotated();
  open(file, old);
  expect(keyring.keys()).toEqual([next, old]);

  keyring.remove(old);
  open(file, next, third);
  keyring.use(third);
  open(file, next);
  expect(keyring.keys()).toEqual([third, next]);
});

test('a file with another secret gets a keyring of its own, and leaves the running openers alone', () => {
  const { file, keyring, release } = rotated();
  const other = open(file, third).keyring;
  expect([keyring.keys(), other?.keys()]).toEqual([[next, old], [third]]);
  release();
  expect(open(file, third).keyring).toBe(other);
});

test('the file counts again when the last opener has closed', () => {
  const { file, keyring, release } = rotated();
  const second = open(file, old);
  release();
  const last = open(file, old);
  expect(last.keyring).toBe(keyring);
  second.release();
  last.release();
  expect(open(file, old).keyring?.keys()).toEqual([old]);
});
