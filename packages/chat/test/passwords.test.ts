import crypto from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { createPasswordHasher, deriveInWasm } from '../src/server/passwords.ts';

const password = 'pässword 密码';

describe('the hash of a password', () => {
  test('is the same in WebAssembly as by the native function: accounts move between versions of Node', async () => {
    const hasher = createPasswordHasher();
    const text = await hasher.hash(password);
    const [salt = '', hash = ''] = text.split('$').slice(-2);
    const derived = await deriveInWasm(password, Buffer.from(salt, 'base64'));
    expect(Buffer.from(derived)).toEqual(Buffer.from(hash, 'base64'));
    expect(await hasher.verify(password, text)).toBe(true);
    expect(await hasher.verify('another password', text)).toBe(false);
  });

  test('by Node 24.21 in version 0.0.0 is still accepted', async () => {
    const stored = '$argon2id$v=19$m=19456,t=2,p=1$BwcHBwcHBwcHBwcHBwcHBw$PB6gZDh6g2Kdvh98PTD2Hy5px1nvmlIGDxz47CfwmnQ';
    expect(await createPasswordHasher().verify(password, stored)).toBe(true);
  });

  test('is refused with a message, not called wrong, when another scheme made it', async () => {
    const foreign = '$scrypt$ln=17,r=8,p=1$BwcHBwcHBwcHBwcHBwcHBw$BwcHBwcHBwcHBwcHBwcHBw';
    await expect(createPasswordHasher().verify(password, foreign)).rejects.toMatchObject({ code: 'CHAT_HASH_UNKNOWN' });
  });
});

describe('without argon2 in Node.js', () => {
  function hasherInWasm() {
    const native: unknown = Reflect.get(crypto, 'argon2');
    Reflect.set(crypto, 'argon2', undefined);
    const hasher = createPasswordHasher();
    Reflect.set(crypto, 'argon2', native);
    return hasher;
  }

  test('timers run between waiting hashes', async () => {
    const hasher = hasherInWasm();
    const steps: string[] = [];
    const verify = async (): Promise<void> => {
      await hasher.verify(password, undefined);
      steps.push('hash');
    };
    // This timer becomes due during each hash. One that is set afterwards would race with the hasher's own pause.
    const timer = setInterval(() => steps.at(-1) === 'hash' && steps.push('timer'), 1);
    await Promise.all([verify(), verify(), verify()]);
    clearInterval(timer);
    expect(steps).toEqual(['hash', 'timer', 'hash', 'timer', 'hash']);
  });

  test('an empty password is wrong', async () => {
    expect(await hasherInWasm().verify('', undefined)).toBe(false);
  });
});
