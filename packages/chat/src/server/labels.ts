// Translates between the names of rooms in the state and their "labels", the names that one account sees. The two
// differ only for a conversation between two accounts. The state names it after their indexes, such as `@3:17`, while
// each side knows it by the other's name, such as `@bob`.
import { isGranted } from '@grp/core/internal';
import { grantsIn, type Account, type Room } from '../model.ts';
import { formerName } from '../deleted-accounts.ts';
import { foldName, sidesOf } from '../names.ts';
import type { ChatView } from '../view.ts';
import { roomsOf } from './lists.ts';

/** How many messages `authorBeside` reads at most. */
const authorsMax = 1_000;

/** Returns the account's name for a room, such as `general` or `@bob`, or undefined if it may not read the room. */
export function labelOf(view: ChatView, account: Account, room: Room): string | undefined {
  if (!room.name.startsWith('@')) return isGranted('read', grantsIn(room, account)) ? room.name : undefined;
  const other = otherSide(room, account);
  if (other === undefined) return undefined;
  return `@${view.accountAt(other)?.name ?? formerName(authorBeside(room, account) ?? `account-${other}`)}`;
}

/**
 * Whether the room is a conversation whose other account was removed from the state (see deleted-accounts.ts). Commands
 * cannot refer to such a conversation any more.
 */
export function isFormer(view: ChatView, account: Account, room: Room): boolean {
  const other = otherSide(room, account);
  return other !== undefined && view.accountAt(other) === undefined;
}

/**
 * Finds a conversation with a removed account (see `isFormer`), and returns its name in the state. `wanted` can be
 * `@bob (deleted)` or just `@bob`, but callers try the latter only if no current account has that name.
 */
export function formerConversation(view: ChatView, account: Account, wanted: string): string | undefined {
  const names = [foldName(wanted), formerName(foldName(wanted))];
  const rooms = Array.from(roomsOf(view, account), ({ room }) => room).filter((room) => isFormer(view, account, room));
  return rooms.findLast((room) => names.includes(foldName(labelOf(view, account, room) ?? '')))?.name;
}

/**
 * Returns the index of the other account in a conversation, or the account's own index if it talks to itself. Returns
 * undefined if the room is not one of this account's conversations.
 */
export function otherSide({ name }: Pick<Room, 'name'>, { index }: Account): number | undefined {
  if (!name.startsWith('@')) return undefined;
  const sides = sidesOf(name);
  if (!sides.includes(index)) return undefined;
  return sides.find((side) => side !== index) ?? index;
}

/** Recovers the name of a removed account from the oldest messages of a conversation with it. */
function authorBeside({ messages }: Room, { name }: Account): string | undefined {
  let left = authorsMax;
  for (const { from } of messages) {
    if (foldName(from) !== foldName(name)) return from;
    if (--left === 0) break;
  }
  return undefined;
}
