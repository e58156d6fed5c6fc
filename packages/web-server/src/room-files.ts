// Decides which files in a room's directory belong to that room. Such a file is "open" to the room's readers, and any
// other file is "closed". file-routes.ts enforces the result.
//
// The chat and the file store keep their data separately. If the chat is restored from a backup, it loses its newer
// rooms, but their files remain. Anybody can then create a room with the same id, and must not get those files.
//
// It is not enough to close all files that are older than the room. `general` is created by its first message, and the
// attachments of that message were uploaded before it.
import type { ChatMessage, ChatRoomDetails } from '@grp/chat';

/** A version of a file. */
export interface FileVersion {
  readonly name: string;
  readonly version: number;
  /** Unix ms. */
  readonly at: number;
  readonly author?: string | undefined;
}

/** A user who can read a room, together with what the chat knows about that room. */
export interface RoomVisit {
  readonly user: string;
  readonly room: ChatRoomDetails;
  /** Unix ms. */
  readonly nowMs: number;
  /** Returns the room's first `firstMessagesMax` messages. */
  readonly firstMessages: () => Promise<readonly Pick<ChatMessage, 'from' | 'text' | 'at'>[]>;
  /** Whether the account that currently has this name was registered at or before `byMs` (Unix ms). */
  readonly wasRegistered: (name: string, byMs: number) => Promise<boolean>;
}

export const firstMessagesMax = 1_000;
/** If a room's creation time is further in the future than this, it came from a wrong clock, and is ignored. */
const clockErrorMaxMs = 600_000;
/**
 * How far the file store's clock may lag behind the chat's. Restoring the chat and registering a name again takes
 * longer than this, so the tolerance does not let in a new account with an old name.
 */
const clockSkewMaxMs = 1_000;

/**
 * Whether a version with the time `at` was stored during the life of the room. If the room does not exist (`createdAt`
 * is 0), no version was. If it exists but its creation time is far in the future, every version passes.
 */
export function isSinceRoom({ room, nowMs }: RoomVisit, at: number): boolean {
  const { createdAt = 0 } = room;
  return createdAt > 0 && (at >= createdAt || createdAt > nowMs + clockErrorMaxMs);
}

/**
 * Whether a version of a file belongs to the room. That is the case if it was stored after the room was created, or
 * after any of the room's first messages. An older version is open only if its author's name still belongs to the same
 * account, and one of these holds:
 * - The chat was never restored, recovered or forked (`isOriginalChat`), so it cannot have lost a room.
 * - The user is the author.
 * - The author has attached this version to one of the room's first messages.
 *
 * For example, Cleo creates a room with the name of Ann's lost room, and names Ann's file in a message. The file stays
 * closed to Cleo, because she is not its author.
 *
 * A chat that was wiped and started afresh also reports `isOriginalChat`. The old files stay closed in that case,
 * because all its accounts are newer than they are.
 */
export async function isOpen(visit: RoomVisit, file: FileVersion): Promise<boolean> {
  if (isSinceRoom(visit, file.at)) return true;
  const needsNoMessage = visit.room.isOriginalChat === true || file.author === visit.user;
  if (needsNoMessage && (await hasSameAuthor(visit, file))) return true;

  // A message can be older than its room's `createdAt` if the clock was set back after the room was created.
  const messages = await visit.firstMessages();
  if (messages.some(({ at }) => at <= file.at)) return true;
  return (
    messages.some(({ from, text }) => from === file.author && isAttached(text, file)) && hasSameAuthor(visit, file)
  );
}

/**
 * Whether the account with the author's name already existed when the file was stored. A restore can lose accounts too,
 * and anybody can then register the same name.
 */
function hasSameAuthor({ wasRegistered }: RoomVisit, { author = '', at }: FileVersion): Promise<boolean> {
  return wasRegistered(author, Math.ceil(at) + clockSkewMaxMs);
}

/**
 * Whether a message has this version as an attachment. The page writes an attachment as a line `NAME (version 8, …)`.
 * Stored messages also have lines of the form `NAME` or `NAME 80x60`, which match any version.
 */
function isAttached(text: string, { name, version }: FileVersion): boolean {
  if (!text.includes(name)) return false;

  const facts = new RegExp(`^(?: \\(version ${version}[,)].*| \\d+x\\d+)?$`);
  return text.split('\n').some((line) => line.startsWith(name) && facts.test(line.slice(name.length)));
}
