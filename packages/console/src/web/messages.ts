import type { ChatMessage, ChatRoom, ChatRoomDetails } from '@grp/node/api';

export type { ChatInvitation as Invitation, ChatRoom as Room, ChatRoomDetails as RoomDetails } from '@grp/node/api';

/** A message from the node. */
export type Message = Omit<ChatMessage, 'id' | 'index'>;

export function peopleUrl(room: string): string {
  return `/api/rooms/people?${new URLSearchParams({ room })}`;
}

/** The beginning of the names of a room's files. */
export function folderOf({ id }: Pick<ChatRoomDetails, 'id'>): string {
  return `.rooms/${id}/`;
}

// To create a formatter takes longer than to use it, and a page shows hundreds of times.
const formats = {
  day: new Intl.DateTimeFormat(undefined, { dateStyle: 'full' }),
  date: new Intl.DateTimeFormat(undefined, { dateStyle: 'medium' }),
  time: new Intl.DateTimeFormat(undefined, { timeStyle: 'short' }),
  both: new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' }),
};

/** A time in the reader's language and time zone. */
export function timeText(format: keyof typeof formats, at: number | string): string {
  return formats[format].format(new Date(at));
}

/** Merges both lists in the order of the room. If both have a message, the one in `newer` counts. */
export function merged(known: readonly Message[], newer: readonly Message[]): readonly Message[] {
  const bySequence = new Map([...known, ...newer].map((message) => [message.sequence, message]));
  return [...bySequence.values()].toSorted((a, b) => a.sequence - b.sequence);
}

/**
 * The last message up to which the list has all: 2 of 1, 2, 9. The response to an own message can arrive before the
 * messages that precede it.
 */
export function lastBeforeGap(messages: readonly Message[]): Message | undefined {
  return messages.find(({ sequence }, index) => messages[index + 1]?.sequence !== sequence + 1);
}

/** Whether a list has this message. After a restore of the chat, another message can have its sequence. */
export function hasMessage(messages: readonly Message[], { sequence, at }: Message): boolean {
  return messages.some((one) => one.sequence === sequence && one.at === at);
}

/** A line in the list of rooms, or in that of people. */
export type Entry = Pick<ChatRoom, 'name' | 'unread' | 'invitedOnly'>;

/** The rooms, and a conversation with each other person. Both are sorted by name only, so that no line moves. */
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

/** Whether this is a conversation with a closed account. A new account may also be missing in `people`, but is a member. */
export function isWithClosedAccount(room: string, rooms: readonly ChatRoom[], people: readonly string[]): boolean {
  if (!room.startsWith('@') || people.length === 0) return false;
  const lacksMember = rooms.some(({ name, members }) => members < 2 && isSameRoom(name, room));
  return lacksMember && !people.some((name) => isSameRoom(`@${name}`, room));
}

/** The room to open if somebody has chosen none: a joined one if there is any, and `general` before others. */
export function firstRoom(rooms: readonly ChatRoom[]): string | undefined {
  const rank = ({ name, joined }: ChatRoom): number =>
    (joined ? 0 : 3) + (name === 'general' ? 0 : name.startsWith('@') ? 2 : 1);
  return rooms.toSorted((a, b) => rank(a) - rank(b) || (a.name < b.name ? -1 : 1))[0]?.name;
}

/** `ann` → `A`, `ann.lee` → `AL`. */
export function initialsOf(name: string): string {
  const words = name.toUpperCase().match(/[A-Z0-9]+/g) ?? [];
  return words
    .map((word) => word.charAt(0))
    .join('')
    .slice(0, 2);
}

/** The colour of a name, as an angle on the colour wheel. */
export function hueOf(name: string): number {
  let hash = 0;
  for (const letter of name.toLowerCase()) hash = (hash * 131 + letter.charCodeAt(0)) % 65_521;
  // Twelve colours that differ clearly, rather than many that look alike.
  return (hash % 12) * 30;
}

/** Whether both names stand for one room: the chat does not distinguish `@Bob` and `@bob`. */
export function isSameRoom(a: string | undefined, b: string | undefined): boolean {
  return a?.toLowerCase() === b?.toLowerCase();
}

/** The nearest name that a room can have: `Team Büro` → `team-buro`. Empty if nothing is left of the text. */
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
