// A deleted account stays in the state as a tombstone, so that nobody can register its name again. Servers before 0.1.0
// removed the account instead, so old messages may carry a name that has a new owner: see `FormerNames`.
import { decodeText, utf8 } from './fields.ts';
import type { Account, MessageRecord } from './model.ts';
import { foldName } from './names.ts';

/**
 * The password hash that marks a tombstone. It is a valid hash that no password has, so servers before 0.1.0, which do not
 * know its meaning, refuse every login.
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
