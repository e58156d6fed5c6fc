// Which files in the directory of a room belong to it. After a restore of the chat, the directory can have the files of
// a lost room with the same id. But the files of a first message are older than their room, too.
import type { ChatMessage, ChatRoomDetails } from '@grp/chat';

/** A version of a file. */
export interface FileVersion {
  readonly name: string;
  readonly version: number;
  /** Unix ms. */
  readonly at: number;
  readonly author?: string | undefined;
}

/** A person who can read a room. */
export interface RoomVisit {
  readonly user: string;
  readonly room: ChatRoomDetails;
  /** Unix ms. */
  readonly nowMs: number;
  /** Returns the first `firstMessagesMax` messages. */
  readonly firstMessages: () => Promise<readonly Pick<ChatMessage, 'from' | 'text' | 'at'>[]>;
  /** Whether the account that has this name now was registered by this time. */
  readonly wasRegistered: (name: string, byMs: number) => Promise<boolean>;
}

export const firstMessagesMax = 1_000;
/** A room that begins further in the future was created by a wrong clock. */
const clockErrorMaxMs = 600_000;
/** The clock of the file store may be so far behind that of the chat. A restore and a registration take longer. */
const clockSkewMaxMs = 1_000;

/** Whether a version was stored since the room exists. */
export function isSinceRoom({ room, nowMs }: RoomVisit, at: number): boolean {
  const { createdAt, invitedOnly, members } = room;
  // Servers up to 0.4.0 do not send the time.
  if (createdAt === undefined) return invitedOnly || members.length > 0;
  return createdAt > 0 && (at >= createdAt || createdAt > nowMs + clockErrorMaxMs);
}

/**
 * Invariant: if the chat may have lost rooms, a version from before the room is open to others only if its own author has
 * sent it to this room. For example, cleo takes the name of ann's lost room, and names ann's file in a message. It stays
 * closed to her. A chat that was begun anew counts as an original, but all its accounts are younger than such files.
 */
export async function isOpen(visit: RoomVisit, file: FileVersion): Promise<boolean> {
  if (isSinceRoom(visit, file.at)) return true;
  const needsNoMessage = visit.room.isOriginalChat === true || file.author === visit.user;
  if (needsNoMessage && (await hasSameAuthor(visit, file))) return true;

  // A message is older than its room if the clock has been set back since.
  const messages = await visit.firstMessages();
  if (messages.some(({ at }) => at <= file.at)) return true;
  return (
    messages.some(({ from, text }) => from === file.author && isAttached(text, file)) && hasSameAuthor(visit, file)
  );
}

/** A restore can lose the author's account, too. Then anybody can register its name. */
async function hasSameAuthor({ room, wasRegistered }: RoomVisit, { author = '', at }: FileVersion): Promise<boolean> {
  return room.createdAt === undefined || wasRegistered(author, Math.ceil(at) + clockSkewMaxMs);
}

/** The page writes `NAME (version 8, …)`. Before 0.1.0, it wrote `NAME` or `NAME 80x60`. */
function isAttached(text: string, { name, version }: FileVersion): boolean {
  if (!text.includes(name)) return false;

  const facts = new RegExp(`^(?: \\(version ${version}[,)].*| \\d+x\\d+)?$`);
  return text.split('\n').some((line) => line.startsWith(name) && facts.test(line.slice(name.length)));
}
