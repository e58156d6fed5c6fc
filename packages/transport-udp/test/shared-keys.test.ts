import { randomUUID } from 'node:crypto';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { sharedKeyring } from '../src/shared-keys.ts';

const keyOf = (byte: number) => new Uint8Array(32).fill(byte);
const [old, next, third] = [keyOf(1), keyOf(2), keyOf(3)];

/** Returns a key file with the key `old`, whose keyring has switched to `next`. */
function rotated() {
  const file = `${randomUUID()}.key`;
  const keyring = sharedKeyring(file, [old]);
  keyring.install(next);
  keyring.use(next);
  return { file, keyring };
}

test('each file has one keyring, however its path is written', () => {
  const { file, keyring } = rotated();
  expect(sharedKeyring(`./${file}`, [old])).toBe(keyring);
  expect(sharedKeyring(pathToFileURL(file), [old])).toBe(keyring);
  expect(sharedKeyring(`other-${file}`, [old]).keys()).toEqual([old]);
});

test.for([
  ['an unchanged file undoes nothing', [old], [next, old]],
  ['an appended key does not undo a use', [old, next, third], [next, old, third]],
  ['a new first key becomes the primary key', [third, next], [third, next]],
  ['a key that the changed file lacks is dropped, even the primary key', [old, third], [old, third]],
] as const)('%s', ([, listed, expected]) => {
  const { file, keyring } = rotated();
  sharedKeyring(file, listed);
  expect(keyring.keys()).toEqual(expected);
});

test('a file with an invalid key changes nothing', () => {
  const { file, keyring } = rotated();
  expect(() => sharedKeyring(file, [third, new Uint8Array(5)])).toThrow('16, 24 or 32 bytes');
  expect(keyring.keys()).toEqual([next, old]);
});
