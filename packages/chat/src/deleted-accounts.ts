// How the chat represents deleted (also called "closed") accounts.
//
// A deleted account stays in the state as a tombstone, so that nobody can register its name again. Stored logs can also
// contain the command `deleteAccount`, which "removes" the account from the state instead. An old message may therefore
// carry a name that now belongs to somebody else. `FormerNames` detects such messages.
import { decodeText, utf8 } from './fields.ts';
import type { Account, MessageRecord } from './model.ts';
import { foldName } from './names.ts';

/** The password hash that marks a tombstone. It is well-formed but matches no password. */
export const deletedHash = `$argon2id$v=19$m=19456,t=2,p=1$ZGVsZXRlZCBhY2NvdW50IQ$${'A'.repeat(43)}`;

export function isDeleted({ passwordHash }: Pick<Account, 'passwordHash'>): boolean {
  return passwordHash === deletedHash;
}

/** Returns the name to display for a removed account. It is not a valid account name, so no account can have it. */
export function formerName(name: string): string {
  return `${name} (deleted)`;
}

/**
 * The names of removed accounts. Snapshots do not store these names, so a restore derives them from the authors of the
 * messages. Servers can therefore have different sets, and the outcome of a log entry must not depend on them.
 */
export class FormerNames {
  /** The names in lower case (see `foldName`). */
  readonly #names = new Set<string>();
  readonly #accountOf: (name: string) => Account | undefined;
  /** Caches the last account lookup of `note`, because consecutive messages often have the same author. */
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

  /**
   * Inspects a message from a snapshot, and records its author's name if that account was removed: either no account
   * has the name, or the account that has it is newer than the message. Call this only after all accounts are restored.
   */
  note({ from, index }: MessageRecord): void {
    const name = decodeText(from) ?? '';
    if (this.#last?.name !== name) this.#last = { name, account: this.#accountOf(name) };
    const { account } = this.#last;
    if (account === undefined || account.index > index) this.add(name);
  }

  /** Returns the message for display. If a newer account has taken its author's name, `bob` becomes `bob (deleted)`. */
  withAuthor(message: MessageRecord): MessageRecord {
    if (this.#names.size === 0) return message;
    const name = decodeText(message.from) ?? '';
    const owner = this.has(name) ? this.#accountOf(name) : undefined;
    const isFormer = owner !== undefined && owner.index > message.index;
    return isFormer ? { ...message, from: utf8(formerName(name)) } : message;
  }
}
