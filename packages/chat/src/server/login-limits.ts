// Rate limits that slow down password guessing. `LoginLimits` counts wrong passwords by name and by client address. It
// is built on `AttemptWindows`, a fixed-window counter that server.ts also uses to limit registrations. The counts are
// kept in memory, and are not shared between servers.
import { checkOptions, is, required } from '@grp/core/internal';
import { chatError } from '../errors.ts';
import { isIP } from 'node:net';

export interface LoginLimitsOptions {
  /** How many wrong passwords are allowed per window for one name from one address. */
  readonly failuresMax: number;
  /** How many wrong passwords are allowed per window from one address for all names, or for one name from anywhere. */
  readonly failuresTotalMax: number;
  /** How long wrong passwords are counted, starting with the first one. */
  readonly windowMs: number;
  /** Reads a monotonic clock, in milliseconds. */
  readonly now: () => number;
}

/** Who is trying a password. */
export interface GuessKeys {
  /** The user's name, or a key for the session if a logged-in user is confirming their password. */
  readonly name: string;
  /** The client's address. */
  readonly address: string;
}

/** A generous estimate of how long a password check takes. Clients that get CHAT_BUSY are told to wait this long. */
const checkDurationMs = 200;

/**
 * Limits wrong passwords. After too many for one name from one address, further attempts with that combination are
 * refused until the window ends. Other users at the same address, and the same user at other addresses, are subject
 * only to `failuresTotalMax`. Correct passwords are refused too, so that a refusal reveals nothing about the password.
 */
export class LoginLimits {
  readonly #options: LoginLimitsOptions;
  readonly #failures: AttemptWindows;
  /**
   * The number of checks in progress, by key. They count towards the limit until their result is known, so that
   * concurrent guesses cannot exceed it.
   */
  readonly #inFlight = new Map<string, number>();

  constructor(options: LoginLimitsOptions) {
    const limit = required(is.number({ min: 0, max: Infinity }));
    const checks = { failuresMax: limit, failuresTotalMax: limit, windowMs: limit, now: required(is.function) };
    this.#options = checkOptions('new LoginLimits', options, checks);
    this.#failures = new AttemptWindows(options.windowMs, options.now);
  }

  /**
   * Runs `work` unless a limit has been reached, and returns its result. `work` must check the password, and throw
   * CHAT_LOGIN_REFUSED if it is wrong.
   * @throws GrpError CHAT_TOO_MANY_GUESSES after too many wrong passwords, CHAT_BUSY if too many are being checked
   */
  async guess<Value>({ name, address }: GuessKeys, work: () => Promise<Value>): Promise<Value> {
    const { failuresMax, failuresTotalMax } = this.#options;
    const byName = `name ${name.slice(0, 64).toLowerCase()}`;
    const byAddress = `address ${address}`;
    const both = `${byName} ${byAddress}`;
    this.#check(both, failuresMax);
    for (const key of [byName, byAddress]) this.#check(key, Math.max(failuresMax, failuresTotalMax));
    const keys = [both, byName, byAddress];
    for (const key of keys) this.#inFlight.set(key, (this.#inFlight.get(key) ?? 0) + 1);
    try {
      return await work();
    } catch (cause) {
      if ((cause as { readonly code?: unknown }).code === 'CHAT_LOGIN_REFUSED') {
        for (const key of keys) this.#failures.add(key);
      }
      throw cause;
    } finally {
      for (const key of keys) {
        const left = (this.#inFlight.get(key) ?? 1) - 1;
        if (left > 0) this.#inFlight.set(key, left);
        else this.#inFlight.delete(key);
      }
    }
  }

  #check(key: string, max: number): void {
    const { count, waitMs } = this.#failures.of(key);
    if (count >= max) {
      const seconds = Math.ceil(waitMs / 1_000);
      throw chatError('CHAT_TOO_MANY_GUESSES', { context: { seconds } });
    }
    if (count + (this.#inFlight.get(key) ?? 0) >= max) {
      throw chatError('CHAT_BUSY', { context: { retryAfterMs: checkDurationMs } });
    }
  }
}

/** The maximum number of keys in an `AttemptWindows`. Beyond this, the oldest windows are dropped early. */
const keysMax = 100_000;

/** Counts attempts by key. A key's window starts with its first attempt and lasts for `windowMs`. */
export class AttemptWindows {
  readonly #windowMs: number;
  /** Reads a monotonic clock, in milliseconds. */
  readonly #now: () => number;
  /** Ordered by start time, so that expired windows are at the front. */
  readonly #windows = new Map<string, { count: number; readonly endsAt: number }>();

  constructor(windowMs: number, now: () => number) {
    this.#windowMs = windowMs;
    this.#now = now;
  }

  /** Returns the number of attempts in the key's current window, and the time until that window ends. */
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
    // Delete the key first, so that `set` moves it to the end of the map.
    this.#windows.delete(key);
    this.#windows.set(key, { count: 1, endsAt: now + this.#windowMs });
    for (const [oldest, { endsAt }] of this.#windows) {
      if (endsAt > now && this.#windows.size <= keysMax) return;
      this.#windows.delete(oldest);
    }
  }
}

/**
 * Returns the key under which a client's address is rate-limited. This is the whole of an IPv4 address, but only the
 * first 64 bits of an IPv6 address, because one customer usually controls an entire /64.
 */
export function addressKey(host: string): string {
  // Strip the brackets and the zone, as in `[fe80::1%eth0]`.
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
