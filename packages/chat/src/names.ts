import { decodeText, utf8 } from './fields.ts';
import type { Account, MessageRecord } from './model.ts';

/** 1 … 32 letters, digits, `.`, `_` or `-`. Only ASCII, so that different names do not look alike. */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,31}$/;
/** Like a name, but with up to 64 characters and in lower case. */
const roomPattern = /^[a-z0-9][a-z0-9._-]{0,63}$/;

/** Whether an account may have this name. */
export function isName(text: string): boolean {
  return namePattern.test(text);
}

/** Why an account may not have this name; undefined: it may. */
export function nameProblem(text: string): string | undefined {
  if (isName(text)) return undefined;
  if (text === '') return 'it is empty';
  const foreign = /[^A-Za-z0-9._-]/u.exec(text.normalize('NFC'))?.[0];
  if (foreign !== undefined) return `${JSON.stringify(foreign)} is not one of a-z, A-Z, 0-9, ".", "_" and "-"`;
  return text.length > 32 ? 'it has more than 32 characters' : `it begins with ${JSON.stringify(text[0])}`;
}

/** Returns the form for comparisons: `Ann` and `ann` are the same account. */
export function foldName(name: string): string {
  return name.toLowerCase();
}

/** A room in a request: `general`, or `@bob` for the conversation with bob. */
type RoomRequest =
  | { readonly type: 'room'; readonly name: string }
  | { readonly type: 'direct'; readonly with: string };

/** Reads a room name from a client; undefined if it is invalid. */
export function parseRoom(text: string): RoomRequest | undefined {
  if (text.startsWith('@')) return isName(text.slice(1)) ? { type: 'direct', with: text.slice(1) } : undefined;
  const name = text.startsWith('#') ? text.slice(1) : text;
  return roomPattern.test(name) ? { type: 'room', name } : undefined;
}

/**
 * Matches a pattern with `*` and `?`, as for file names and regardless of case. The time is proportional to both
 * lengths.
 */
export function matchesPattern(pattern: string, name: string): boolean {
  const wanted = pattern.toLowerCase();
  const text = name.toLowerCase();
  let at = 0;
  let star = -1;
  let resume = 0;
  let position = 0;
  while (position < text.length) {
    if (at < wanted.length && (wanted[at] === '?' || wanted[at] === text[position]) && wanted[at] !== '*') {
      at++;
      position++;
    } else if (wanted[at] === '*') {
      star = at++;
      resume = position;
    } else if (star >= 0) {
      at = star + 1;
      position = ++resume;
    } else {
      return false;
    }
  }
  while (wanted[at] === '*') at++;
  return at === wanted.length;
}

/**
 * Replaces the password hash of a deleted account, whose name stays reserved. It is a valid hash that no password has.
 * So servers before 0.1.0 that do not know its meaning refuse every login.
 */
export const deletedHash = `$argon2id$v=19$m=19456,t=2,p=1$ZGVsZXRlZCBhY2NvdW50IQ$${'A'.repeat(43)}`;

export function isDeleted({ passwordHash }: Pick<Account, 'passwordHash'>): boolean {
  return passwordHash === deletedHash;
}

/** The text that is shown instead of a name that may now belong to another account. No account can have such a name. */
export function formerName(name: string): string {
  return `${name} (deleted)`;
}

/**
 * Names of accounts that servers before 0.1.0 have removed from the state, so that others could
 * register them. The names are derived from the log and the messages. No outcome of a log entry depends on them.
 */
export class FormerNames {
  /** Folded. */
  readonly #names = new Set<string>();
  readonly #accountOf: (name: string) => Account | undefined;
  /** The author of the last message, because most messages of a room have few authors. */
  #last: { readonly name: string; readonly account: Account | undefined } | undefined;

  constructor(accountOf: (name: string) => Account | undefined) {
    this.#accountOf = accountOf;
  }

  has(name: string): boolean {
    return this.#names.has(foldName(name));
  }

  add(name: string): void {
    this.#names.add(foldName(name));
  }

  /** Stores the author of a message from a snapshot. Call it after all accounts were restored. */
  note({ from, index }: MessageRecord): void {
    const name = decodeText(from) ?? '';
    if (this.#last?.name !== name) this.#last = { name, account: this.#accountOf(name) };
    const { account } = this.#last;
    if (account === undefined || account.index > index) this.add(name);
  }

  /** Returns the message. If its author's name may now belong to another account, the name is marked. */
  withAuthor(message: MessageRecord): MessageRecord {
    if (this.#names.size === 0) return message;
    const name = decodeText(message.from) ?? '';
    const owner = this.has(name) ? this.#accountOf(name) : undefined;
    const isFormer = owner !== undefined && owner.index > message.index;
    return isFormer ? { ...message, from: utf8(formerName(name)) } : message;
  }
}
