// Hashes and verifies passwords with Argon2id. Hashes are stored as PHC strings: `$argon2id$PARAMETERS$SALT$HASH`.
//
// Node.js 24.7 and later compute the hash on the thread pool. On older versions, a WebAssembly implementation produces
// the same hash on the main thread. Hashing is expensive by design, so only a few hashes run concurrently, and a
// request that finds the queue full is refused with CHAT_BUSY.

// `argon2` is read from the default export, because a named import would fail to load before Node.js 24.7.
import crypto, { randomBytes, timingSafeEqual } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { checkOptions, is } from '@grp/core/internal';
import { argon2id } from 'hash-wasm';
import { chatError } from '../errors.ts';
import type { PasswordHasher } from '../ports.ts';

export interface PasswordHasherOptions {
  /** How many hashes are computed concurrently (default 2). Each needs 19 MiB and a core for about 30 ms. */
  readonly concurrencyMax?: number;
  /** How many requests may wait (default 64, about a second of work). Further ones fail with CHAT_BUSY. */
  readonly queueMax?: number;
}

const saltBytes = 16;
const hashBytes = 32;

/** OWASP Password Storage Cheat Sheet (2023): argon2id with 19 MiB, two passes, one lane. */
const memoryKib = 19_456;
const passes = 2;
const lanes = 1;
const prefix = `$argon2id$v=19$m=${memoryKib},t=${passes},p=${lanes}$`;

type Derive = (password: string, salt: Buffer) => Promise<Uint8Array>;

type Argon2 = (kind: 'argon2id', parameters: object, done: (error: Error | null, key: Buffer) => void) => void;

/** Hashes on the thread pool of Node.js. */
const deriveWith =
  (argon2: Argon2): Derive =>
  (password, salt) =>
    new Promise((resolve, reject) => {
      const parameters = { message: password, nonce: salt, parallelism: lanes, tagLength: hashBytes };
      argon2('argon2id', { ...parameters, memory: memoryKib, passes }, (error, key) =>
        error === null ? resolve(key) : reject(error),
      );
    });

/** Computes the same hash in WebAssembly. This is nearly as fast, but blocks the main thread for about 50 ms. */
export const deriveInWasm: Derive = (password, salt) =>
  argon2id({
    password,
    salt,
    memorySize: memoryKib,
    iterations: passes,
    parallelism: lanes,
    hashLength: hashBytes,
    outputType: 'binary',
  });

/** The pause before each WebAssembly hash. It lets due timers fire, and a heartbeat make its round trip. */
const pauseMs = 10;

/**
 * Hashes in WebAssembly, one password at a time. Without the pauses, all queued hashes would run back to back and
 * starve the event loop.
 */
function deriveWithPauses(): Derive {
  let last: Promise<unknown> = Promise.resolve();
  return (password, salt) => {
    const derived = last.then(() => pause(pauseMs)).then(() => deriveInWasm(password, salt));
    last = derived.catch(() => {});
    return derived;
  };
}

/** Creates a password hasher. Hashes are the same on all supported versions of Node.js. */
export function createPasswordHasher(options: PasswordHasherOptions = {}): PasswordHasher {
  const { concurrencyMax = 2, queueMax = 64 } = checkOptions('createPasswordHasher', options, {
    concurrencyMax: is.whole({ max: Infinity }),
    queueMax: is.whole({ max: Infinity }),
  });
  const { argon2 } = crypto as { readonly argon2?: Argon2 };
  const derive = argon2 === undefined ? deriveWithPauses() : deriveWith(argon2);
  // Passwords for unknown users are compared with this random hash, so that timing does not reveal who has an account.
  const nobody = { salt: randomBytes(saltBytes), hash: randomBytes(hashBytes) };
  const waiting: (() => void)[] = [];
  let running = 0;

  /** Runs `work` once one of the `concurrencyMax` slots is free. @throws GrpError CHAT_BUSY if the queue is full */
  async function withSlot<Value>(work: () => Promise<Value>): Promise<Value> {
    if (running >= concurrencyMax) {
      if (waiting.length >= queueMax) throw chatError('CHAT_BUSY', { context: { retryAfterMs: 1_000 } });
      await new Promise<void>((resolve) => waiting.push(resolve));
    }
    running++;
    try {
      return await work();
    } finally {
      running--;
      waiting.shift()?.();
    }
  }

  return {
    hash: (password) =>
      withSlot(async () => {
        const salt = randomBytes(saltBytes);
        return format(salt, await derive(password, salt));
      }),
    verify: (password, hash) =>
      withSlot(async () => {
        const { salt, hash: wanted } = hash === undefined ? nobody : parse(hash);
        // The WebAssembly implementation rejects an empty password, which no account can have anyway.
        if (password === '' && argon2 === undefined) return false;
        const found = await derive(password, salt);
        return timingSafeEqual(found, wanted) && hash !== undefined;
      }),
  };
}

function format(salt: Uint8Array, hash: Uint8Array): string {
  return `${prefix}${unpadded(salt)}$${unpadded(hash)}`;
}

function parse(text: string): { readonly salt: Buffer; readonly hash: Buffer } {
  const [salt, hash] = text.startsWith(prefix)
    ? text
        .slice(prefix.length)
        .split('$')
        .map((part) => Buffer.from(part, 'base64'))
    : [];
  // This server cannot check a hash with another scheme or other parameters. Say so, instead of claiming that the
  // password is wrong.
  if (salt === undefined || hash?.length !== hashBytes) throw chatError('CHAT_HASH_UNKNOWN');
  return { salt, hash };
}

function unpadded(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replaceAll('=', '');
}
