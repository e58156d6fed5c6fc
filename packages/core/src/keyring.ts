// A set of symmetric keys with which nodes encrypt and authenticate their traffic. It holds several keys so that a
// cluster can rotate its key without downtime. The cipher is passed in as an `Aead`, so this file does not depend on
// Node.js (see docs/adr/0005-encryption-is-passed-in.md).
import { checkOptions, checkValue, is, required, secret, type OptionChecks } from './edge/checks.ts';
import { keyBytes, keyCheck } from './edge/keys.ts';
import { defineErrors } from './errors.ts';
import { guarded, warn } from './edge/guard.ts';
import type { Aead, Cancel, Random } from './ports.ts';
import { joined } from './wire/bytes.ts';

const keyError = defineErrors({
  KEY_SIZE: {
    kind: 'usage',
    message: 'A key must have 16, 24 or 32 bytes; this one has $size.',
    hint: 'To create one: head -c 32 /dev/urandom | base64',
  },
  KEY_UNKNOWN: { kind: 'not-found', message: 'This key is not in the keyring.', hint: 'Install it first.' },
  KEY_IN_USE: { kind: 'conflict', message: 'The primary key cannot be removed.', hint: 'Use another key first.' },
  KEY_LIMIT: {
    kind: 'conflict',
    message: 'The keyring already has $max keys, which is the limit.',
    hint: 'Remove a key that no member uses.',
  },
});

const keyringChecks: OptionChecks<KeyringOptions> = {
  aead: required(is.objectWith('seal', 'open')),
  random: required(is.objectWith('nextU32')),
  keys: required(secret(is.listOf(keyCheck))),
};

const nonceBytes = 12;
const keysMax = 16;

/** The options of a keyring. */
export interface KeyringOptions {
  readonly aead: Aead;
  /**
   * The source of nonces. Outside a simulation, it must be cryptographically secure (`systemRandom`), because reusing a
   * nonce with the same key breaks the encryption.
   */
  readonly random: Random;
  /** The initial keys, each of 16, 24 or 32 bytes. The first is the primary key, which is used for encryption. */
  readonly keys: readonly Uint8Array[];
}

/**
 * Encrypts with the primary key, and decrypts with any of its keys. To rotate a key without interruption, `install` the
 * new key on all nodes, then `use` it on all nodes, and finally `remove` the old key from all nodes.
 * @throws GrpError KEY_SIZE, KEY_LIMIT, from the constructor and from `install`
 */
export class Keyring {
  readonly #aead: Aead;
  readonly #random: Random;
  #keys: readonly Uint8Array[] = []; // the primary first, never empty
  readonly #listeners = new Set<() => void>();

  constructor(options: KeyringOptions) {
    const { aead, random, keys } = checkOptions('new Keyring', options, keyringChecks);
    this.#aead = aead;
    this.#random = random;
    for (const key of keys) this.install(key);
    if (keys.length === 0) throw keyError('KEY_SIZE', { context: { size: 0 } });
  }

  /**
   * Encrypts `plaintext`, and returns a 12-byte nonce followed by the ciphertext and a 16-byte tag. `additional` is
   * authenticated but not included in the result, so `open` needs the same bytes.
   */
  seal(plaintext: Uint8Array, additional: Uint8Array): Uint8Array {
    const nonce = new Uint8Array(nonceBytes);
    const view = new DataView(nonce.buffer);
    for (let offset = 0; offset < nonceBytes; offset += 4) view.setUint32(offset, this.#random.nextU32());
    return joined([nonce, this.#aead.seal(this.#keys[0] as Uint8Array, nonce, plaintext, additional)]);
  }

  /** Decrypts the output of `seal`, trying each key. Returns undefined if no key fits or the bytes were changed. */
  open(sealed: Uint8Array, additional: Uint8Array): Uint8Array | undefined {
    if (sealed.length < nonceBytes + 16) return undefined;
    const nonce = sealed.subarray(0, nonceBytes);
    for (const key of this.#keys) {
      const plaintext = this.#aead.open(key, nonce, sealed.subarray(nonceBytes), additional);
      if (plaintext !== undefined) return plaintext;
    }
    return undefined;
  }

  /** Copies of the keys, the primary first. */
  keys(): readonly Uint8Array[] {
    return this.#keys.map((key) => key.slice());
  }

  /** Adds a key for decryption. Adding it again changes nothing. */
  install(given: Uint8Array): void {
    const key = checkedKey('keyring.install', given);
    if (![16, 24, 32].includes(key.length)) throw keyError('KEY_SIZE', { context: { size: key.length } });
    if (this.#find(key) !== undefined) return;
    if (this.#keys.length >= keysMax) throw keyError('KEY_LIMIT', { context: { max: keysMax } });
    this.#replace([...this.#keys, key]);
  }

  /** Makes a key the primary one, which encrypts. @throws GrpError KEY_UNKNOWN */
  use(key: Uint8Array): void {
    const held = this.#find(checkedKey('keyring.use', key));
    if (held === undefined) throw keyError('KEY_UNKNOWN');
    if (held !== this.#keys[0]) this.#replace([held, ...this.#keys.filter((other) => other !== held)]);
  }

  /** Removes a key. @throws GrpError KEY_UNKNOWN, KEY_IN_USE */
  remove(key: Uint8Array): void {
    const held = this.#find(checkedKey('keyring.remove', key));
    if (held === undefined) throw keyError('KEY_UNKNOWN');
    if (held === this.#keys[0]) throw keyError('KEY_IN_USE');
    this.#replace(this.#keys.filter((other) => other !== held));
  }

  /**
   * Calls the listener after each `install`, `use` or `remove` that has changed the keyring, before that call returns.
   * Returns a function that removes the listener.
   */
  onChange(listener: () => void): Cancel {
    checkValue('keyring.onChange', 'the listener', listener, is.function);
    const safe = guarded(warn, 'A listener of a keyring', listener);
    this.#listeners.add(safe);
    return () => void this.#listeners.delete(safe);
  }

  #replace(keys: readonly Uint8Array[]): void {
    this.#keys = keys;
    for (const listener of Array.from(this.#listeners)) listener();
  }

  #find(key: Uint8Array): Uint8Array | undefined {
    return this.#keys.find((held) => held.length === key.length && held.every((byte, index) => byte === key[index]));
  }
}

/** Checks the type of a key and returns a copy of its bytes. `key.slice()` would not copy a Buffer. */
function checkedKey(call: string, key: Uint8Array): Uint8Array {
  checkValue(call, 'the key', key, keyCheck);
  return keyBytes(key);
}
