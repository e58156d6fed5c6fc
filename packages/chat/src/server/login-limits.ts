import { checkOptions, is, required } from '@grp/core/edge';
import { chatError } from '../errors.ts';
import { isIP } from 'node:net';

export interface LoginLimitsOptions {
  /** Wrong passwords for one name from one address. */
  readonly failuresMax: number;
  /** Wrong passwords from one address, or for one name from everywhere. */
  readonly failuresTotalMax: number;
  readonly windowMs: number;
  /** Monotonic ms. */
  readonly now: () => number;
}

/** The keys for which wrong passwords are counted. */
export interface GuessKeys {
  /** The user's name, or the session in which the password is requested. */
  readonly name: string;
  /** The client's address. */
  readonly address: string;
}

/** A password is checked within this time. */
const judgingMs = 200;

/**
 * Limits wrong passwords. After too many for one name from one address, further logins with both are refused until the
 * window ends. Other users at the same address, and the same user elsewhere, have a much higher limit. Correct
 * passwords are refused, too, so that a refusal reveals nothing. Each server counts separately.
 */
export class LoginLimits {
  readonly #options: LoginLimitsOptions;
  readonly #failures: AttemptWindows;
  /** Passwords that are being checked. Until then, they count as wrong. */
  readonly #open = new Map<string, number>();

  constructor(options: LoginLimitsOptions) {
    const limit = required(is.number({ min: 0, max: Infinity }));
    const checks = { failuresMax: limit, failuresTotalMax: limit, windowMs: limit, now: required(is.function) };
    this.#options = checkOptions('new LoginLimits', options, checks);
    this.#failures = new AttemptWindows(options.windowMs, options.now);
  }

  /**
   * Checks a password with `work`, which throws CHAT_LOGIN_REFUSED if it is wrong.
   * @throws GrpError CHAT_TOO_MANY_GUESSES after too many wrong ones, CHAT_BUSY if too many are being checked
   */
  async guess<Value>({ name, address }: GuessKeys, work: () => Promise<Value>): Promise<Value> {
    const { failuresMax, failuresTotalMax } = this.#options;
    const byName = `name ${name.slice(0, 64).toLowerCase()}`;
    const byAddress = `address ${address}`;
    const both = `${byName} ${byAddress}`;
    this.#check(both, failuresMax);
    for (const key of [byName, byAddress]) this.#check(key, Math.max(failuresMax, failuresTotalMax));
    const keys = [both, byName, byAddress];
    for (const key of keys) this.#open.set(key, (this.#open.get(key) ?? 0) + 1);
    try {
      return await work();
    } catch (cause) {
      if ((cause as { readonly code?: unknown }).code === 'CHAT_LOGIN_REFUSED') {
        for (const key of keys) this.#failures.add(key);
      }
      throw cause;
    } finally {
      for (const key of keys) {
        const left = (this.#open.get(key) ?? 1) - 1;
        if (left > 0) this.#open.set(key, left);
        else this.#open.delete(key);
      }
    }
  }

  #check(key: string, max: number): void {
    const { count, waitMs } = this.#failures.of(key);
    if (count >= max) {
      const seconds = Math.ceil(waitMs / 1_000);
      throw chatError('CHAT_TOO_MANY_GUESSES', { context: { seconds } });
    }
    if (count + (this.#open.get(key) ?? 0) >= max) {
      throw chatError('CHAT_BUSY', { context: { retryAfterMs: judgingMs } });
    }
  }
}

/** Stored keys. If there are more, the oldest are removed. */
const keysMax = 100_000;

/** Counts attempts by key, in windows of fixed length that start with the first attempt. */
export class AttemptWindows {
  readonly #windowMs: number;
  /** Monotonic ms. */
  readonly #now: () => number;
  /** Sorted by the start of the windows. */
  readonly #windows = new Map<string, { count: number; readonly endsAt: number }>();

  constructor(windowMs: number, now: () => number) {
    this.#windowMs = windowMs;
    this.#now = now;
  }

  /** Returns the attempts in the current window, and its remaining time. */
  of(key: string): { readonly count: number; readonly waitMs: number } {
    const window = this.#windows.get(key);
    const waitMs = (window?.endsAt ?? 0) - this.#now();
    return window === undefined || waitMs <= 0 ? { count: 0, waitMs: 0 } : { count: window.count, waitMs };
  }

  add(key: string): void {
    const now = this.#now();
    const window = this.#windows.get(key);
    if (window !== undefined && window.endsAt > now) {
      window.count++;
      return;
    }
    this.#windows.delete(key);
    this.#windows.set(key, { count: 1, endsAt: now + this.#windowMs });
    for (const [oldest, { endsAt }] of this.#windows) {
      if (endsAt > now && this.#windows.size <= keysMax) return;
      this.#windows.delete(oldest);
    }
  }
}

/**
 * The key for limits by address: an IPv4 address, or the first 64 bits of an IPv6 address, because one customer usually
 * has all addresses with these bits.
 */
export function addressKey(host: string): string {
  const address = host.replaceAll(/^\[|\]$|%.*$/g, '');
  const mapped = /^::ffff:([\d.]+)$/i.exec(address)?.[1];
  if (mapped !== undefined || isIP(address) !== 6) return mapped ?? address;
  const [front = '', back] = address.split('::');
  const groups = (text = ''): readonly string[] => (text === '' ? [] : text.split(':'));
  const before = groups(front);
  const after = groups(back);
  const zeros = back === undefined ? 0 : Math.max(0, 8 - before.length - after.length);
  const all = [...before, ...Array.from({ length: zeros }, () => '0'), ...after];
  return all
    .slice(0, 4)
    .map((group) => Number.parseInt(group, 16).toString(16))
    .join(':');
}
