// Pure helpers for the chat's web page (page/web). They maintain the list of a room's messages, build the sidebar's
// lists of rooms and people, and format names and times.
//
// Each message has a `sequence`, which numbers the messages of its room consecutively, except that a restore of the
// chat skips numbers. A "conversation" is a room for the direct messages between two people. Each of them knows it by
// the other's name, such as `@bob`.
import type { ChatMessage, ChatRoom, ChatRoomDetails } from '@grp/node/api';

export type { ChatInvitation as Invitation, ChatRoom as Room, ChatRoomDetails as RoomDetails } from '@grp/node/api';

/** A message as the node sends it to the page. */
export type Message = Omit<ChatMessage, 'id' | 'index'>;

export function peopleUrl(room: string): string {
  return `/api/rooms/people?${new URLSearchParams({ room })}`;
}

/** Returns the directory that holds the files that were shared in a room. */
export function folderOf({ id }: Pick<ChatRoomDetails, 'id'>): string {
  return `.rooms/${id}/`;
}

// The formatters are reused, because creating one is much slower than using it and a page shows hundreds of timestamps.
const formats = {
  day: new Intl.DateTimeFormat(undefined, { dateStyle: 'full' }),
  date: new Intl.DateTimeFormat(undefined, { dateStyle: 'medium' }),
  time: new Intl.DateTimeFormat(undefined, { timeStyle: 'short' }),
  both: new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' }),
};

/** Formats a time for the reader's language and time zone. */
export function timeText(format: keyof typeof formats, at: number | string): string {
  return formats[format].format(new Date(at));
}

/** Merges two lists of messages, sorted by sequence. If both have the same sequence, the message in `newer` wins. */
export function merged(known: readonly Message[], newer: readonly Message[]): readonly Message[] {
  const bySequence = new Map([...known, ...newer].map((message) => [message.sequence, message]));
  return [...bySequence.values()].toSorted((a, b) => a.sequence - b.sequence);
}

/** Returns the sequence of the message before this one in its room, or 0 if there is none. */
export function sequenceBefore(message: Message | undefined): number {
  return message === undefined ? 0 : message.sequence - (message.skipped ?? 0) - 1;
}

/**
 * Returns the last message before the first one that is missing. For the sequences 1, 2, 9, that is message 2, unless 3
 * to 8 were skipped. Such a gap arises when the response to the user's own message overtakes the messages before it.
 */
export function lastBeforeGap(messages: readonly Message[]): Message | undefined {
  return messages.find(({ sequence }, index) => sequenceBefore(messages[index + 1]) !== sequence);
}

/**
 * Whether a list contains this message. The time is compared too, because after the chat is imported from an export, a
 * different message can get the same sequence.
 */
export function hasMessage(messages: readonly Message[], { sequence, at }: Message): boolean {
  return messages.some((one) => one.sequence === sequence && one.at === at);
}

/** An entry in the sidebar's list of rooms or of people. */
export type Entry = Pick<ChatRoom, 'name' | 'unread' | 'invitedOnly'>;

/**
 * Returns the sidebar's two lists. The list of people has an entry for everyone but `self`, even if there is no
 * conversation with them yet. Both are sorted by name alone, so that entries don't jump around when messages arrive.
 */
export function listsOf(
  rooms: readonly ChatRoom[],
  people: readonly string[],
  self: string,
): { readonly rooms: readonly Entry[]; readonly people: readonly Entry[] } {
  const possible = people.filter((name) => name !== self).map((name) => ({ name: `@${name}`, unread: 0 }));
  const byName = new Map<string, Entry>([...possible, ...rooms].map((entry) => [entry.name.toLowerCase(), entry]));
  const all = [...byName].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, entry]) => entry);
  return {
    rooms: all.filter(({ name }) => !name.startsWith('@')),
    people: all.filter(({ name }) => name.startsWith('@')),
  };
}

/**
 * Whether `room` is a conversation with someone whose account has been closed. It is not enough that the name is
 * missing from `people`, because that list may not include a new account yet. The conversation must also lack a member.
 */
export function isWithClosedAccount(room: string, rooms: readonly ChatRoom[], people: readonly string[]): boolean {
  if (!room.startsWith('@') || people.length === 0) return false;
  const lacksMember = rooms.some(({ name, members }) => members < 2 && isSameRoom(name, room));
  return lacksMember && !people.some((name) => isSameRoom(`@${name}`, room));
}

/**
 * Returns the room to open if the user has not chosen one. Rooms that the user has joined come first. After that,
 * `general` is preferred to other rooms, and rooms are preferred to conversations.
 */
export function firstRoom(rooms: readonly ChatRoom[]): string | undefined {
  const rank = ({ name, joined }: ChatRoom): number =>
    (joined ? 0 : 3) + (name === 'general' ? 0 : name.startsWith('@') ? 2 : 1);
  return rooms.toSorted((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1))[0]?.name;
}

/** Returns up to two initials, such as `A` for `ann` and `AL` for `ann.lee`. */
export function initialsOf(name: string): string {
  const words = name.toUpperCase().match(/[A-Z0-9]+/g) ?? [];
  return words
    .map((word) => word.charAt(0))
    .join('')
    .slice(0, 2);
}

/** Derives a colour from a name, and returns its hue in degrees. */
export function hueOf(name: string): number {
  let hash = 0;
  for (const letter of name.toLowerCase()) hash = (hash * 131 + letter.charCodeAt(0)) % 65_521;
  // Twelve colours that differ clearly, rather than many that look alike.
  return (hash % 12) * 30;
}

/** Whether two names refer to the same room. The chat does not distinguish between `@Bob` and `@bob`. */
export function isSameRoom(a: string | undefined, b: string | undefined): boolean {
  return a?.toLowerCase() === b?.toLowerCase();
}

/**
 * Turns any text into a valid room name: `Team Büro` becomes `team-buro`. The result is empty if nothing usable is
 * left.
 */
export function nearestRoom(text: string): string {
  return text
    .toLowerCase()
    .replaceAll('ß', 'ss')
    .normalize('NFKD')
    .replaceAll(/\p{M}/gu, '')
    .replaceAll(/[^a-z0-9._-]+/g, '-')
    .replace(/^[^a-z0-9]+/, '')
    .slice(0, 64)
    .replace(/-+$/, '');
}
