// Reads the lists of rooms and accounts through the state's indexes, so that a page costs only what it contains.
// `ChatState` always has these indexes. They are optional in `ChatView`, which programs may implement themselves.
import { hasWildcards, matchesPattern } from '../glob.ts';
import type { Account } from '../model.ts';
import { foldName } from '../names.ts';
import { RoomIndex, type PlacedRoom } from '../room-index.ts';
import { SortedNames } from '../sorted-names.ts';
import type { ChatView } from '../view.ts';

/** Returns the rooms that an account can read, in the order of their creation, starting at the position `from`. */
export function roomsOf(view: ChatView, account: Account, from = 0): Iterable<PlacedRoom> {
  return (view.roomIndex ?? new RoomIndex(view.rooms())).readableBy(account.index, from);
}

/**
 * Yields the accounts whose names match a pattern and sort after `after`, in alphabetical order. It includes closed
 * accounts. The empty pattern matches every name.
 */
export function* matchingAccounts(view: ChatView, pattern: string, after: string): Generator<Account, void, void> {
  if (pattern !== '' && !hasWildcards(pattern)) {
    const account = view.account(pattern);
    if (account !== undefined && foldName(account.name) > foldName(after)) yield account;
    return;
  }

  const names = view.accountNames ?? new SortedNames(Array.from(view.accounts(), ({ name }) => foldName(name)));
  for (const name of names.after(foldName(after))) {
    const account = pattern === '' || matchesPattern(pattern, name) ? view.account(name) : undefined;
    if (account !== undefined) yield account;
  }
}
