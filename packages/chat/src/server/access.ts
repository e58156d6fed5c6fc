// The access rules that a server checks before it proposes a command, as opposed to those that the replicated state
// (../state.ts) enforces when it applies one. For example, a message must not create a public room if its room's
// name is mistyped, and the last session of a closed account must not be able to post.
//
// These rules cannot move into the state, because servers of different releases must apply each log entry in the same
// way. `Gate` (gate.ts) calls `refusalOf`, and makes sure that the replica it checks against is recent enough. See
// docs/adr/0018-rooms-for-invited-people.md.
//
// Hashes in this file are strings with one character per byte, as `keyOf` returns them. Sessions and invitations are
// looked up at time 0, which also finds expired ones, because the state checks expiry itself.
import { GrpError } from '@grp/core';
import { isGranted } from '@grp/core/internal';
import { chatError, specialErrors } from '../errors.ts';
import { ByteRange, keyOf } from '../fields.ts';
import type { Change, Command } from '../log-messages.ts';
import { grantsIn, type Invitation } from '../model.ts';
import { isDeleted } from '../deleted-accounts.ts';
import { parseRoom } from '../names.ts';
import type { ChatView } from '../view.ts';

/** The parts of a command that the access rules look at. */
export interface Intent {
  readonly case: Change['case'];
  /** The hash of the session's token. Undefined if the command needs no session. */
  readonly tokenHash?: string | undefined;
  /** The room's name in the state. Undefined if the command names no room, or names a conversation. */
  readonly room?: string | undefined;
  /** The room that the client means (see `incarnationOf`). If undefined, any room with this name will do. */
  readonly incarnation?: string | undefined;
  /** The hash of the invitation that a `join` uses. */
  readonly invitation?: string | undefined;
  /** Whether the command closes the account. The session that sends it stays valid in the state until it logs out. */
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

/**
 * Converts a client's name for a room to its name in the state, for example `#plans` to `plans`. Returns undefined for
 * a conversation between two accounts (`@bob`), which needs no checks because it cannot be deleted or joined by others.
 */
export function roomNameOf(wanted: string): string | undefined {
  if (wanted.startsWith('@')) return undefined;
  return wanted.startsWith('#') ? wanted.slice(1) : wanted;
}

/**
 * Returns the room's "incarnation", a string that distinguishes it from earlier and later rooms with the same name.
 * Returns '' if there is no such room.
 *
 * It combines the number of deleted rooms of this name with the creation time. Neither is enough alone: restoring a
 * backup sets the count back, and two rooms can be created at the same log time.
 */
export function incarnationOf(view: ChatView, name: string): string {
  const room = view.room(name);
  return room === undefined ? '' : `${view.deletedRoom(name)?.count ?? 0}-${room.createdAtMs}`;
}

/** Whether no room has this name now, and this server remembers that the last one was private. */
export function isDeletedPrivate(view: ChatView, name: string): boolean {
  return view.room(name) === undefined && view.endings?.privateRooms.has(name) === true;
}

/** Whether the name's room was deleted, and this server does not know that it was public. */
function mayHaveBeenPrivate(view: ChatView, name: string): boolean {
  const isDeletedRoom = view.room(name) === undefined && view.deletedRoom(name) !== undefined;
  return isDeletedRoom && view.endings?.publicRooms.has(name) === false;
}

/** Returns false if the invitation's author has been closed, which makes the invitation invalid. */
export function isHonoured(view: ChatView, { from }: Invitation): boolean {
  const author = view.accountAt(from);
  return author === undefined || !isDeleted(author);
}

/** The commands that are used to close an account (closing.ts). They must also pass once it is marked as closed. */
const closingCases: ReadonlySet<Intent['case']> = new Set(['login', 'changePassword', 'uninvite', 'logout']);

/** Returns the error with which a command must be refused, or undefined if it may be proposed. */
export function refusalOf(view: ChatView, intent: Intent): GrpError | undefined {
  if (intent.tokenHash === undefined || closingCases.has(intent.case)) return undefined;

  const account = view.session(intent.tokenHash, 0)?.account;
  if (account !== undefined && isDeleted(account)) return chatError('CHAT_NOT_LOGGED_IN');

  const invitation = intent.invitation === undefined ? undefined : view.invitation(intent.invitation, 0);
  if (invitation !== undefined && !isHonoured(view, invitation)) return chatError('CHAT_INVITATION_ENDED');

  const { room: name } = intent;
  if (name === undefined || !dependsOnRoom(intent)) return undefined;
  if (intent.case === 'deleteMessage') {
    const room = view.room(name);
    return room === undefined || account === undefined || isGranted('write', grantsIn(room, account))
      ? undefined
      : chatError('CHAT_ROOM_DENIED');
  }

  const refusal = roomRefusal(view, name, intent);
  if (refusal === undefined) return undefined;
  return account === undefined ? chatError('CHAT_NOT_LOGGED_IN') : new GrpError(specialErrors[refusal]);
}

/**
 * If the room of a `send` or `invite` does not exist, the state creates a public room with that name. This prevents that
 * if the client meant a particular incarnation, or if the deleted room may have been private. A message creates no room
 * but `general`, because the sender may have mistyped the name of a private one.
 */
function roomRefusal(view: ChatView, name: string, intent: Intent): 'roomDeleted' | 'roomMissing' | undefined {
  const { incarnation } = intent;
  const isGone = incarnation === undefined ? mayHaveBeenPrivate(view, name) : incarnation !== incarnationOf(view, name);
  if (isGone) return 'roomDeleted';
  const isMissing = intent.case === 'send' && view.room(name) === undefined && parseRoom(name) !== undefined;
  return isMissing && name !== 'general' ? 'roomMissing' : undefined;
}

/** Whether the result of `refusalOf` depends on the command's room. */
export function dependsOnRoom({ case: kind }: Intent): boolean {
  return kind === 'send' || kind === 'invite' || kind === 'deleteMessage';
}

/**
 * If a command can take access away, returns the key under which `Gate` tracks it until it is applied:
 * - the session's hash, if it closes an account;
 * - the room's name, if it deletes a room;
 * - the room's `membersKey`, if it changes the members.
 *
 * Returns undefined for other commands, and for a room that has never existed.
 */
export function endedBy(view: ChatView, { case: kind, room = '', tokenHash, isClosing }: Intent): string | undefined {
  if (isClosing === true) return tokenHash;
  if (kind !== 'deleteRoom' && kind !== 'purgeRoom' && kind !== 'setMember') return undefined;

  const name = (view.room(room) ?? view.deletedRoom(room))?.name;
  return name !== undefined && kind === 'setMember' ? membersKey(name) : name;
}

/**
 * The key for a pending change of a room's members. It differs from the key for a deletion so that messages need not
 * wait for such a change: the state itself checks who may write.
 */
export function membersKey(room: string): string {
  return `members of ${room}`;
}
