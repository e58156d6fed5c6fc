// Imported as a whole, because versions of Node.js without this function (before 24.7) would otherwise not load the
// module.
import crypto, { randomBytes, timingSafeEqual } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { checkOptions, is } from '@grp/core/edge';
import { argon2id } from 'hash-wasm';
import { chatError } from '../errors.ts';
import type { PasswordHasher } from '../ports.ts';

export interface PasswordHasherOptions {
  /** Hashes at the same time (default 2). Each needs 19 MiB and a core for about 30 ms. */
  readonly concurrencyMax?: number;
  /** Waiting requests (default 64, about a second of work). More are refused. */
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

/** The same hash in WebAssembly. It is nearly as fast, but blocks the main thread for about 50 ms. */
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

/** Long enough for the timers, and for a heartbeat with its response. */
const pauseMs = 10;

/** Hashes in WebAssembly, one password at a time. Without the pauses, all waiting hashes would run before any timer. */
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
  // For a missing user, this hash is compared. It takes the same time, and no password matches it.
  const nobody = { salt: randomBytes(saltBytes), hash: randomBytes(hashBytes) };
  const waiting: (() => void)[] = [];
  let running = 0;

  async function turn<Value>(work: () => Promise<Value>): Promise<Value> {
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
      turn(async () => {
        const salt = randomBytes(saltBytes);
        return format(salt, await derive(password, salt));
      }),
    verify: (password, hash) =>
      turn(async () => {
        const { salt, hash: wanted } = hash === undefined ? nobody : parse(hash);
        // WebAssembly cannot hash the empty password, and no account has it.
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
  // The hash uses another scheme, which this server cannot check. So it must not respond that the password is wrong.
  if (salt === undefined || hash?.length !== hashBytes) throw chatError('CHAT_HASH_UNKNOWN');
  return { salt, hash };
}

function unpadded(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replaceAll('=', '');
}
