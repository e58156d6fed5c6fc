import { expect, test } from 'vitest';
import type { PasswordHasher } from '../src/ports.ts';
import { isRightPassword, normalised } from '../src/server/operations.ts';

const plain: PasswordHasher = {
  hash: async (password) => password,
  verify: async (password, hash) => password === hash,
};
const composed = 'pass\u00E9 compos\u00E9'.normalize('NFC');
const decomposed = 'pass\u00E9 compos\u00E9'.normalize('NFD');

test('accents log in as the keyboard, the terminal or a file writes them', async () => {
  for (const typed of [composed, decomposed]) {
    expect(await isRightPassword(plain, typed, normalised(decomposed))).toBe(true);
    // Accounts of the first release have the hash of what was typed.
    for (const hashed of [composed, decomposed]) expect(await isRightPassword(plain, typed, hashed)).toBe(true);
  }
  expect(await isRightPassword(plain, 'passe compose', composed)).toBe(false);
});

test('a password in plain letters costs one hash, a wrong one with accents as many for a name that does not exist', async () => {
  let count = 0;
  const counting = { ...plain, verify: async () => (count++, false) };
  await isRightPassword(counting, 'plain letters', 'x');
  expect(count).toBe(1);
  for (const hash of ['x', undefined]) {
    count = 0;
    await isRightPassword(counting, composed, hash);
    expect(count).toBe(2);
  }
});
