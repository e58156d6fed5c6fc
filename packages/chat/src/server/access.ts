// The rules of access that the state does not have. Log entries must apply as in all releases, so servers check these
// rules before they propose a command.
import { GrpError, isGranted } from '@grp/core';
import { chatError, specialErrors } from '../errors.ts';
import { ByteRange, keyOf } from '../fields.ts';
import type { Change, Command } from '../log-messages.ts';
import { grantsIn, type Invitation } from '../model.ts';
import { isDeleted } from '../deleted-accounts.ts';
import type { ChatView } from '../view.ts';

/** What the rules need to know of a command. */
export interface Intent {
  readonly case: Change['case'];
  /** In the form of `keyOf`. Undefined: it needs no session. */
  readonly tokenHash?: string | undefined;
  /** The room's name in the state. Undefined: it is about no room, or about a conversation. */
  readonly room?: string | undefined;
  /** The room that the client means. Undefined: any room of this name. */
  readonly incarnation?: string | undefined;
  /** The hash of the invitation that it uses, in the form of `keyOf`. */
  readonly invitation?: string | undefined;
  /** It closes the account. The state keeps the session that does this. */
  readonly isClosing?: boolean;
}

export function intentOf(change: Change | Command['change']): Intent {
  if (change.case === undefined) return { case: undefined };

  const { value } = change;
  const keyIn = (hash: Uint8Array | string): string => (typeof hash === 'string' ? hash : keyOf(new ByteRange(hash)));
  return {
    case: change.case,
    tokenHash: 'tokenHash' in value ? keyIn(value.tokenHash) : undefined,
    room: 'room' in value ? roomNameOf(value.room) : undefined,
    isClosing: change.case === 'changePassword' && isDeleted(change.value),
    incarnation: change.case === 'send' ? change.value.incarnation : undefined,
    invitation: change.case === 'join' ? change.value.invitation && keyIn(change.value.invitation) : undefined,
  };
}

/** `#plans` → `plans`. Undefined: it is a conversation, which is never deleted and has fixed members. */
export function roomNameOf(wanted: string): string | undefined {
  if (wanted.startsWith('@')) return undefined;
  return wanted.startsWith('#') ? wanted.slice(1) : wanted;
}

/**
 * Distinguishes a room from all others that had or will have its name. A restore sets the count of deletions back, and
 * the time of the log can stand still, so it has both. Empty: there is no such room.
 */
export function incarnationOf(view: ChatView, name: string): string {
  const room = view.room(name);
  return room === undefined ? '' : `${view.deletedRoom(name)?.count ?? 0}-${room.createdAtMs}`;
}

/** Whether this server remembers that the missing room of this name was private. */
export function isDeletedPrivate(view: ChatView, name: string): boolean {
  return view.room(name) === undefined && view.endings?.privateRooms.has(name) === true;
}

/** Whether the author of an invitation still has an account. */
export function isHonoured(view: ChatView, { from }: Invitation): boolean {
  const author = view.accountAt(from);
  return author === undefined || !isDeleted(author);
}

/** The steps of closing an account also need a session after it is closed. */
const closingCases: ReadonlySet<Intent['case']> = new Set(['login', 'changePassword', 'uninvite', 'logout']);

/** Why a command must not be proposed. Undefined: the state decides. */
export function refusalOf(view: ChatView, intent: Intent): GrpError | undefined {
  if (intent.tokenHash === undefined || closingCases.has(intent.case)) return undefined;

  const account = view.session(intent.tokenHash, 0)?.account;
  if (account !== undefined && isDeleted(account)) return chatError('CHAT_NOT_LOGGED_IN');

  const invitation = intent.invitation === undefined ? undefined : view.invitation(intent.invitation, 0);
  if (invitation !== undefined && !isHonoured(view, invitation)) return chatError('CHAT_INVITATION_ENDED');

  const { room: name, incarnation } = intent;
  if (name === undefined || !dependsOnRoom(intent)) return undefined;
  if (intent.case === 'deleteMessage') {
    const room = view.room(name);
    return room === undefined || account === undefined || isGranted('write', grantsIn(room, account))
      ? undefined
      : chatError('CHAT_ROOM_DENIED');
  }

  // The state would create a public room.
  const isGone = incarnation === undefined ? isDeletedPrivate(view, name) : incarnation !== incarnationOf(view, name);
  if (!isGone) return undefined;
  return account === undefined ? chatError('CHAT_NOT_LOGGED_IN') : new GrpError(specialErrors.roomDeleted);
}

/** Whether `refusalOf` reads the command's room. */
export function dependsOnRoom({ case: kind }: Intent): boolean {
  return kind === 'send' || kind === 'invite' || kind === 'deleteMessage';
}

/** The name of the room, or the hash of the session, whose access a command can end. Undefined: the state has none. */
export function endedBy(view: ChatView, { case: kind, room = '', tokenHash, isClosing }: Intent): string | undefined {
  if (isClosing === true) return tokenHash;
  if (kind !== 'deleteRoom' && kind !== 'purgeRoom' && kind !== 'setMember') return undefined;

  const name = (view.room(room) ?? view.deletedRoom(room))?.name;
  return name !== undefined && kind === 'setMember' ? membersKey(name) : name;
}

/** A change of the members has a key of its own, so that no message waits for it: the state checks who may write. */
export function membersKey(room: string): string {
  return `members of ${room}`;
}
