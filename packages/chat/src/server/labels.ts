// The names that an account has for rooms and conversations.
import { isGranted } from '@grp/core';
import { grantsIn, type Account, type Room } from '../model.ts';
import { formerName } from '../deleted-accounts.ts';
import { foldName, sidesOf } from '../names.ts';
import type { ChatView } from '../view.ts';
import { roomsOf } from './lists.ts';

/** Messages whose authors are checked to find the other side of a conversation. */
const authorsMax = 1_000;

/** The account's name for a room: `general`, or `@bob`. Undefined: the account cannot read it. */
export function labelOf(view: ChatView, account: Account, room: Room): string | undefined {
  if (!room.name.startsWith('@')) return isGranted('read', grantsIn(room, account)) ? room.name : undefined;
  const other = otherSide(room, account);
  if (other === undefined) return undefined;
  return `@${view.accountAt(other)?.name ?? formerName(authorBeside(room, account) ?? `account-${other}`)}`;
}

/** Whether a server before 0.1.0 has removed the other account, so that the conversation has no name any more. */
export function isFormer(view: ChatView, account: Account, room: Room): boolean {
  const other = otherSide(room, account);
  return other !== undefined && view.accountAt(other) === undefined;
}

/**
 * Finds the conversation with a removed account. Its name is `@bob (deleted)`, and also `@bob` while no other account
 * has this name.
 */
export function formerConversation(view: ChatView, account: Account, wanted: string): string | undefined {
  const names = [foldName(wanted), formerName(foldName(wanted))];
  const rooms = Array.from(roomsOf(view, account), ({ room }) => room).filter((room) => isFormer(view, account, room));
  return rooms.findLast((room) => names.includes(foldName(labelOf(view, account, room) ?? '')))?.name;
}

/** The index of the other account in a conversation. In a conversation with oneself, it is one's own. */
export function otherSide({ name }: Pick<Room, 'name'>, { index }: Account): number | undefined {
  if (!name.startsWith('@')) return undefined;
  const sides = sidesOf(name);
  if (!sides.includes(index)) return undefined;
  return sides.find((side) => side !== index) ?? index;
}

function authorBeside({ messages }: Room, { name }: Account): string | undefined {
  for (const { from } of messages.between(1, messages.forgotten + authorsMax + 1)) {
    if (foldName(from) !== foldName(name)) return from;
  }
  return undefined;
}
